#include "lib/http/forwarding.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/address_range.h"
#include "lib/base/array.h"

enum { NAME_SIZE = 64 }; /* longer than the name of any forwarding header */

/* Each vendor has its own header, such as CF-Connecting-IP or X-Envoy-External-Address. */
static bool lists_addresses(const struct http_text *name)
{
	static const char *const patterns[] = {
	    "*forwarded?for", "x?forwarded",    "*real?ip",          "*client?ip",
	    "*clientip",      "*connecting?ip", "*connecting?ipv6",  "*originating?ip",
	    "*remote?ip",     "*remote?addr",   "*external?address", "*viewer?address"};
	char text[NAME_SIZE];

	(void)snprintf(text, sizeof text, "%.*s", (int)name->len, name->at);
	for (size_t i = 0; i < ARRAY_LEN(patterns); i++) {
		if (fnmatch(patterns[i], text, FNM_CASEFOLD) == 0)
			return true;
	}
	return false;
}

/* Remove the first word from *rest and return it. It is empty at the end. Quotes only separate
 * words, so that a client cannot hide what a proxy appends by leaving one open. */
static struct http_text next_word(struct http_text *rest)
{
	struct http_text word = {rest->at, 0};

	for (; rest->len > 0; rest->at++, rest->len--) {
		if (strchr(",;=\" \t", *rest->at) == NULL)
			word.len++;
		else if (word.len == 0)
			word.at++;
		else
			break;
	}
	return word;
}

static bool is_loopback(const struct http_text *word)
{
	union address address;

	return http_text_iequals(word, "localhost") ||
	       (address_parse_forwarded(word->at, word->len, &address) &&
	        address_is_loopback(&address));
}

/* If has_parameters is set, only the values of "for" are addresses. */
static bool names_remote_client(struct http_text value, bool has_parameters)
{
	bool is_address = !has_parameters;

	for (struct http_text word; (word = next_word(&value)).len > 0;) {
		if (is_address && !is_loopback(&word))
			return true;
		is_address = !has_parameters || http_text_iequals(&word, "for");
	}
	return false;
}

bool http_is_forwarded_from_remote(const struct http_head *head)
{
	for (size_t i = 0; i < head->n_headers; i++) {
		const struct http_header *header = &head->headers[i];
		const bool is_standard = http_text_iequals(&header->name, "forwarded");

		if ((is_standard || lists_addresses(&header->name)) &&
		    names_remote_client(header->value, is_standard))
			return true;
	}
	return false;
}
