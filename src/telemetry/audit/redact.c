#include "telemetry/audit/redact.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_scan.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "telemetry/audit/call_record.h"

enum {
	/* Bytes of a string that are searched. This is far more than is kept, so that a secret that
	 * straddles the end of the kept part is still recognized. */
	SEARCHED_MAX = 4096,
	/* Bytes of a text that are searched for known secrets, and the longest form of a secret
	 * that is safe from being cut off there. */
	EXCERPT_SEARCHED_MAX = 64 * 1024,
	EXCERPT_SECRET_MAX = 32 * 1024,
	TOKEN_MIN = 16, /* length of a credential that is recognized by its prefix */
	LITERAL_MIN = 4,
	NAME_BYTES_MAX = 128,
	NUMBER_MAX = 40,
};

#define REPLACEMENT "[redacted]"

struct redactor {
	struct json_scanner scanner;
	struct buf *out;
	size_t out_end; /* length of out at which no further value is started */
	redact_cb redact_known;
	const void *arg;
	char text[SEARCHED_MAX]; /* the current string, decoded */
};

bool redact_is_secret_name(const char *name)
{
	static const char *const words[] = {"token", "key",    "secret",    "pass",
	                                    "auth",  "cookie", "credential"};

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (strcasestr(name, words[i]) != NULL)
			return true;
	}
	return false;
}

void redact_literal(char *text, const char *secret)
{
	const size_t len = secret == NULL ? 0 : strlen(secret);

	if (len < LITERAL_MIN)
		return;
	for (char *at = text; (at = strstr(at, secret)) != NULL; at += len)
		memset(at, '*', len);
}

void redact_excerpt(redact_cb redact_known, const void *arg, const char *text, size_t len,
                    char *ret, size_t cap)
{
	const size_t searched = len < EXCERPT_SEARCHED_MAX ? len : EXCERPT_SEARCHED_MAX;
	const size_t room = 3 * searched + sizeof REPLACEMENT; /* a secret may be shorter */
	char *copy = malloc(room);
	size_t kept;

	ret[0] = '\0';
	if (copy == NULL)
		return;
	if (searched > 0)
		memcpy(copy, text, searched);
	copy[searched] = '\0';
	if (redact_known != NULL)
		redact_known(arg, copy, room);
	kept = strlen(copy);
	/* The end is dropped whatever it contains, so that the result does not confirm a guess. */
	if (searched < len || kept == room - 1)
		kept = kept > EXCERPT_SECRET_MAX ? kept - EXCERPT_SECRET_MAX : 0;
	kept = kept < cap ? kept : cap - 1;
	memcpy(ret, copy, kept);
	ret[kept] = '\0';
	free(copy);
}

/* --- Credentials within text ----------------------------------------------------------------- */

/* As an environment variable, PWD is not a secret. As an argument, it usually is. */
static bool is_secret_argument(const char *name)
{
	return redact_is_secret_name(name) || strcasestr(name, "pwd") != NULL ||
	       strcasestr(name, "signature") != NULL;
}

static size_t word_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || text[n] == '_' || text[n] == '-' ||
	       text[n] == '.')
		n++;
	return n;
}

bool redact_is_token(const char *word, size_t len)
{
	static const char *const prefixes[] = {
	    "erlmcp_", "eyJ",         "ghp_",   "gho_", "ghu_",     "ghs_",
	    "ghr_",    "github_pat_", "glpat-", "sk-",  "sk_live_", "rk_live_",
	    "xox",     "AKIA",        "ASIA",   "AIza", "ya29.",    "npm_"};

	for (size_t i = 0; len >= TOKEN_MIN && i < ARRAY_LEN(prefixes); i++) {
		if (text_starts_with(word, prefixes[i]))
			return true;
	}
	return false;
}

static bool is_auth_scheme(const char *text)
{
	return strncasecmp(text, "Bearer ", 7) == 0 || strncmp(text, "Basic ", 6) == 0;
}

/* If a word introduces a secret, as in "Bearer X", "password=X", "--token X" or "\"key\": \"X\"",
 * return the length of the separator that follows it. Otherwise return 0. */
static size_t secret_separator(const char *word, size_t len)
{
	const size_t separator = strspn(word + len, " \t\"'=:\\");
	char name[NAME_BYTES_MAX];

	if (separator == 0 || is_auth_scheme(word))
		return separator;
	if (word[0] != '-' && memchr(word + len, '=', separator) == NULL &&
	    memchr(word + len, ':', separator) == NULL)
		return 0;
	(void)snprintf(name, sizeof name, "%.*s", (int)len, word);
	return is_secret_argument(name) ? separator : 0;
}

/* A quoted value extends to its closing quote. */
static size_t value_length(const char *value)
{
	const char quote[] = {value[-1], '\0'};
	const size_t scheme = is_auth_scheme(value) ? strcspn(value, " ") + 1 : 0;

	if (quote[0] == '"' || quote[0] == '\'')
		return strcspn(value, quote);
	return scheme + strcspn(value + scheme, " \t\r\n&;\"'");
}

/* Examine the word or character at text. Returns the number of bytes to keep, and stores the length
 * of the secret that follows them in *ret_secret. At least one of the two is positive. */
static size_t next_piece(const char *text, size_t *ret_secret)
{
	const size_t len = word_length(text);
	const size_t separator = len == 0 ? 0 : secret_separator(text, len);

	*ret_secret = 0;
	if (strncmp(text, "://", 3) == 0) {
		*ret_secret = url_find_credentials(text, strcspn(text, " \t\r\n")).len;
		return 3;
	}
	if (strncmp(text, "-----BEGIN", 10) == 0 || redact_is_token(text, len)) {
		*ret_secret = text[0] == '-' ? strlen(text) : len;
		return 0;
	}
	if (separator > 0)
		*ret_secret = value_length(text + len + separator);
	return len == 0 ? 1 : len + separator;
}

static void put_text(struct redactor *r)
{
	AUTO_BUF kept = buf_with_limit(SIZE_MAX);
	size_t secret;

	for (const char *at = r->text; *at != '\0' && kept.len < (size_t)2 * CALL_RECORD_TEXT_MAX;
	     at += secret) {
		const size_t n = next_piece(at, &secret);

		buf_bytes(&kept, at, n);
		buf_bytes(&kept, REPLACEMENT, secret > 0 ? strlen(REPLACEMENT) : 0);
		at += n;
	}
	call_record_put_string(r->out, buf_text(&kept) == NULL ? REPLACEMENT : buf_text(&kept));
}

/* --- JSON ------------------------------------------------------------------------------------ */

/* Decode the beginning of a scanned string into r->text, through redact_known unless it is NULL. */
static void load_text(struct redactor *r, struct bytes_view string, redact_cb redact_known)
{
	AUTO_BUF decoded = buf_with_limit(SIZE_MAX);

	(void)json_string_unescape(&decoded, string);
	for (size_t i = 0; i < decoded.len && i < EXCERPT_SEARCHED_MAX; i++) {
		if (decoded.base[i] == 0)
			decoded.base[i] = 0xff;
	}
	redact_excerpt(redact_known, r->arg, (const char *)decoded.base, decoded.len, r->text,
	               sizeof r->text);
}

/* Write the next value without descending into it. */
static void put_leaf(struct redactor *r, bool secret)
{
	struct bytes_view value;

	if (!json_scan_value(&r->scanner, &value) || secret) {
		call_record_put_string(r->out, REPLACEMENT);
	} else if (value.at[0] == '"') {
		load_text(r, value, r->redact_known);
		put_text(r);
	} else if (value.at[0] == '{' || value.at[0] == '[' || value.len > NUMBER_MAX) {
		call_record_put_string(r->out, "...");
	} else {
		buf_bytes(r->out, value.at, value.len);
	}
}

/* Advance to the next value in the container that `closer` ends, and write what precedes it.
 * Returns false if there is none, or no room for it. */
static bool next_value(struct redactor *r, uint8_t closer, bool first, bool *ret_secret)
{
	struct bytes_view key;

	if (r->scanner.error != NULL)
		return false;
	if (closer == '}' && !json_scan_next_member(&r->scanner, &key))
		return false;
	if (closer != '}' && !json_scan_next_element(&r->scanner))
		return false;
	if (!first)
		buf_u8(r->out, ',');
	if (r->out->len >= r->out_end) {
		buf_printf(r->out, closer == '}' ? "\"...\":\"...\"" : "\"...\"");
		r->scanner.error = "the output is full";
		return false;
	}
	*ret_secret = false;
	if (closer == '}') {
		load_text(r, key, NULL);
		*ret_secret = is_secret_argument(r->text);
		load_text(r, key, r->redact_known);
		put_text(r);
		buf_u8(r->out, ':');
	}
	return true;
}

void redact_arguments(struct buf *b, struct bytes_view text, redact_cb redact_known,
                      const void *arg)
{
	struct redactor r = {json_scanner_of(text), b,   b->len + REDACTED_BYTES,
	                     redact_known,          arg, ""};
	uint8_t closers[REDACTED_DEPTH_MAX];
	bool secret = false;
	size_t depth = 0;

	do {
		const uint8_t opener = json_scan_peek(&r.scanner);
		bool first = !secret && depth < REDACTED_DEPTH_MAX &&
		             (opener == '{' || opener == '[') &&
		             json_scan_enter(&r.scanner, opener);

		if (first) {
			buf_u8(b, opener);
			closers[depth++] = opener == '{' ? '}' : ']';
		} else {
			put_leaf(&r, secret);
		}
		for (; depth > 0 && !next_value(&r, closers[depth - 1], first, &secret);
		     first = false)
			buf_u8(b, closers[--depth]);
	} while (depth > 0);
}
