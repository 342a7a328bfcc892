#include "upstream/config/forward_headers.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/http/head.h"
#include "upstream/config/config.h"
#include "upstream/config/http.h"

enum { NAMES_MAX = 16, NAME_SIZE = 128 };

/* Store the lowercase form of a JSON string in ret. Returns false if it is not a header name. */
static bool normalize_name(const json_t *name, char ret[NAME_SIZE])
{
	const struct http_text text = {json_string_value(name), json_string_length(name)};

	if (text.len >= NAME_SIZE || !http_text_is_token(&text))
		return false;
	for (size_t i = 0; i <= text.len; i++)
		ret[i] = (char)tolower((unsigned char)text.at[i]);
	return true;
}

/* Return why a header must not be forwarded, or NULL if it may be. */
static const char *find_objection(const json_t *entry, const char *name)
{
	static const char credentials[] = "it holds the client's credentials for the gateway";
	static const char hop[] = "it describes the connection or message, which is not forwarded";
	static const char mcp[] = "the gateway sets or consumes it as part of MCP";
	static const struct {
		const char *pattern;
		const char *objection;
	} refused[] = {
	    {"authorization", credentials},
	    {"cookie", credentials},
	    {"connection", hop},
	    {"keep-alive", hop},
	    {"proxy-*", hop},
	    {"te", hop},
	    {"trailer", hop},
	    {"transfer-encoding", hop},
	    {"upgrade", hop},
	    {"http2-settings", hop},
	    {"host", hop},
	    {"expect", hop},
	    {"content-*", hop},
	    {"accept-encoding", hop},
	    {"accept", mcp},
	    {"mcp-*", mcp},
	    {"last-event-id", mcp},
	    {"idempotency-key", mcp},
	    {"erlmcp-attempt", hop},
	};
	const char *configured;
	json_t *value;

	if (strchr(name, '*') != NULL)
		return "patterns are not supported; list each header";
	for (size_t i = 0; i < ARRAY_LEN(refused); i++) {
		if (fnmatch(refused[i].pattern, name, 0) == 0)
			return refused[i].objection;
	}
	json_object_foreach (json_object_get(entry, "headers"), configured, value) {
		if (strcasecmp(configured, name) == 0)
			return "\"headers\" also sets it";
	}
	return NULL;
}

void forward_headers_check(const json_t *entry, struct error_list *errors)
{
	const json_t *names = json_object_get(entry, "forwardHeaders");
	const json_t *name;
	size_t i;
	ERRORS_IN_MEMBER(errors, "forwardHeaders");

	if (names == NULL)
		return;
	if (upstream_config_url(entry) == NULL)
		error_add(errors, NULL,
		          "\"forwardHeaders\" applies only to an upstream with a \"url\"");
	if (!json_is_array(names) || json_array_size(names) > NAMES_MAX)
		error_add(errors, NULL,
		          "\"forwardHeaders\" must be an array of at most 16 header names");
	json_array_foreach (names, i, name) {
		char lowercase[NAME_SIZE];
		const char *objection;
		ERRORS_IN_ELEMENT(errors, i);

		if (!normalize_name(name, lowercase))
			error_add(
			    errors, NULL,
			    "\"forwardHeaders\" must contain header names, such as \"X-Tenant\"");
		else if ((objection = find_objection(entry, lowercase)) != NULL)
			error_add(errors, NULL, "\"forwardHeaders\" cannot include %s: %s",
			          json_string_value(name), objection);
	}
}

static bool is_printable(const char *text, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		if ((text[i] < ' ' || text[i] > '~') && text[i] != '\t')
			return false;
	}
	return true;
}

/* Append the values of all headers with this name to b. Returns false if it is hop-by-hop. */
static bool join_values(struct buf *b, const struct http_head *head, const char *name)
{
	for (size_t i = 0; i < head->n_headers; i++) {
		const struct http_header *header = &head->headers[i];

		if (http_text_iequals(&header->name, "connection") &&
		    http_list_contains(&header->value, name))
			return false;
		if (header->value.len > 0 && http_text_iequals(&header->name, name))
			buf_printf(b, "%s%.*s", b->len == 0 ? "" : ", ", (int)header->value.len,
			           header->value.at);
	}
	return true;
}

/* An unprintable value becomes null, which forward_headers_validate() rejects if it is needed. */
static enum status collect_header(const struct http_head *head, const char *name, json_t **headers)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	json_t *member = json_null();

	if (!join_values(&value, head, name) || (value.len == 0 && buf_status(&value) == ST_OK))
		return ST_OK;
	if (is_printable((const char *)value.base, value.len))
		member = json_string(buf_text(&value));
	if (*headers == NULL)
		*headers = json_object();
	return json_object_set_new(*headers, name, member) == 0 ? ST_OK : ST_NOMEM;
}

enum status forward_headers_add(const json_t *names, const struct http_head *head, json_t **headers)
{
	enum status st = ST_OK;
	char name[NAME_SIZE];

	for (size_t i = 0; st == ST_OK && i < json_array_size(names); i++) {
		if (normalize_name(json_array_get(names, i), name) &&
		    json_object_get(*headers, name) == NULL)
			st = collect_header(head, name, headers);
	}
	return st;
}

enum status forward_headers_validate(const json_t *names, const json_t *headers,
                                     char reason[UPSTREAM_REASON_MAX])
{
	char name[NAME_SIZE];

	for (size_t i = 0; i < json_array_size(names); i++) {
		if (normalize_name(json_array_get(names, i), name) &&
		    json_is_null(json_object_get(headers, name))) {
			(void)snprintf(
			    reason, UPSTREAM_REASON_MAX,
			    "the value of a forwarded header must be printable ASCII: %s", name);
			return ST_INVALID;
		}
	}
	return ST_OK;
}

static bool is_listed_before(const json_t *names, size_t index, const char *name)
{
	for (size_t i = 0; i < index; i++) {
		if (strcasecmp(json_string_value(json_array_get(names, i)), name) == 0)
			return true;
	}
	return false;
}

void forward_headers_write(struct buf *b, const json_t *names, const json_t *headers)
{
	const json_t *name;
	size_t i;

	if (headers == NULL)
		return;
	json_array_foreach (names, i, name) {
		char key[NAME_SIZE];
		const char *value = normalize_name(name, key) ? json_opt_str(headers, key) : NULL;

		if (value != NULL && is_printable(value, strlen(value)) &&
		    !is_listed_before(names, i, key))
			buf_printf(b, "%s: %s\n", json_string_value(name), value);
	}
}
