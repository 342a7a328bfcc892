#include "upstream/secrets.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/payload.h"
#include "upstream/internal.h"

/* Lengths in bytes. */
enum {
	NAMED_SECRET_MIN = 4,   /* if its name says that it is a secret */
	UNNAMED_SECRET_MIN = 8, /* for any other substituted value */
	TRUNCATED_MIN = 4,      /* for the beginning of a secret at the end of a text */
};

static const char replacement[] = "[redacted]";

/* --- Collecting ------------------------------------------------------------------------------ */

static bool is_secret_name(const char *name)
{
	static const char *const words[] = {"token", "key",    "secret",    "pass",
	                                    "auth",  "cookie", "credential"};

	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
		if (strcasestr(name, words[i]) != NULL)
			return true;
	}
	return false;
}

static bool add_form(struct upstream *up, const void *text, size_t len)
{
	if (up->secrets == NULL)
		up->secrets = json_object();
	return json_object_setn_new_nocheck(up->secrets, text, len, json_true()) == 0;
}

/* Remember a secret as it is, as it appears in a JSON string, and percent-encoded. */
static bool add_secret(struct upstream *up, const char *text, size_t len, size_t len_min)
{
	struct buf escaped;
	struct buf encoded;
	bool ok;

	if (len < len_min)
		return true;
	buf_init(&escaped, SIZE_MAX);
	buf_init(&encoded, SIZE_MAX);
	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)text[i];

		if (c == '"' || c == '\\')
			buf_u8(&escaped, '\\');
		buf_u8(&escaped, c);
		if (isalnum(c) || strchr("-._~", c) != NULL)
			buf_u8(&encoded, c);
		else
			buf_printf(&encoded, "%%%02X", c);
	}
	ok = buf_status(&escaped) == ST_OK && buf_status(&encoded) == ST_OK &&
	     add_form(up, text, len) && add_form(up, escaped.base, escaped.len) &&
	     add_form(up, encoded.base, encoded.len);
	buf_close(&escaped);
	buf_close(&encoded);
	return ok;
}

/* Drivers often print the password of a connection string by itself. */
static bool add_url_password(struct upstream *up, const char *value)
{
	const char *scheme_end = strstr(value, "://");
	const char *user = scheme_end == NULL ? "" : scheme_end + strlen("://");
	const char *at = memrchr(user, '@', strcspn(user, "/"));
	const char *colon = at == NULL ? NULL : memchr(user, ':', (size_t)(at - user));

	return colon == NULL ||
	       add_secret(up, colon + 1, (size_t)(at - colon - 1), NAMED_SECRET_MIN);
}

bool secrets_add(struct upstream *up, const char *name, const char *value, bool substituted)
{
	const bool named =
	    is_secret_name(name) && strcmp(value, "true") != 0 && strcmp(value, "false") != 0;
	bool ok = add_url_password(up, value);

	/* Error messages are of little use without the paths in them. */
	if (!named && (!substituted || value[0] == '/'))
		return ok;
	if (strncmp(value, "Bearer ", strlen("Bearer ")) == 0)
		value += strlen("Bearer ");
	/* Output is redacted line by line, so each line of a private key is a secret. */
	while (ok && *value != '\0') {
		const size_t len = strcspn(value, "\r\n");

		ok = add_secret(up, value, len, named ? NAMED_SECRET_MIN : UNNAMED_SECRET_MIN);
		value += len + strspn(value + len, "\r\n");
	}
	return ok;
}

/* --- Redacting ------------------------------------------------------------------------------- */

/* Set the bytes of mask that correspond to a secret in text. Marking first handles secrets that
 * overlap. Returns true if any was found. */
static bool mark_secrets(const struct upstream *up, const char *text, size_t len, uint8_t *mask)
{
	bool found = false;
	const char *secret;
	json_t *unused;

	json_object_foreach (up->secrets, secret, unused) {
		const size_t n = strlen(secret);

		for (const char *at = text;
		     (at = memmem(at, (size_t)(text + len - at), secret, n)) != NULL; at += n) {
			memset(mask + (at - text), 1, n);
			found = true;
		}
	}
	return found;
}

static void mark_truncated_secret(const struct upstream *up, const char *text, size_t len,
                                  uint8_t *mask)
{
	const char *secret;
	json_t *unused;

	json_object_foreach (up->secrets, secret, unused) {
		size_t n = strnlen(secret, len);

		while (n >= TRUNCATED_MIN && memcmp(text + len - n, secret, n) != 0)
			n--;
		if (n >= TRUNCATED_MIN)
			memset(mask + len - n, 1, n);
	}
}

static void append_masked(struct buf *b, const char *text, size_t len, const uint8_t *mask)
{
	for (size_t i = 0, end; i < len; i = end) {
		const uint8_t *next = memchr(mask + i, !mask[i], len - i);

		end = next == NULL ? len : (size_t)(next - mask);
		if (mask[i] != 0)
			buf_bytes(b, replacement, sizeof replacement - 1);
		else
			buf_bytes(b, text + i, end - i);
	}
}

void secrets_redact(const struct upstream *up, char *text, size_t cap)
{
	const size_t len = strlen(text);
	uint8_t *mask;
	struct buf b;

	if (up->secrets == NULL)
		return;
	mask = calloc(len + 1, 1);
	buf_init(&b, SIZE_MAX);
	if (mask != NULL) {
		(void)mark_secrets(up, text, len, mask);
		mark_truncated_secret(up, text, len, mask);
		append_masked(&b, text, len, mask);
	}
	(void)snprintf(text, cap, "%s",
	               mask == NULL || buf_text(&b) == NULL ? replacement : buf_text(&b));
	buf_close(&b);
	free(mask);
}

/* Extend the mask to whole escape sequences in the JSON string whose contents begin at start, and
 * return the position of its closing quote. */
static size_t align_to_escapes(const char *text, size_t start, uint8_t *mask)
{
	size_t i = start;

	while (text[i] != '"') {
		const size_t n = text[i] != '\\' ? 1 : text[i + 1] == 'u' ? 6 : 2;

		if (n > 1 && memchr(mask + i, 1, n) != NULL)
			memset(mask + i, 1, n);
		i += n;
	}
	return i;
}

/* Keep the mask only inside the string values of valid, NUL-terminated JSON, so that replacing the
 * marked bytes changes neither its syntax nor its keys. */
static void confine_to_strings(const char *text, size_t len, uint8_t *mask)
{
	for (size_t i = 0; i < len; i++) {
		size_t end;

		mask[i] = 0;
		if (text[i] != '"')
			continue;
		end = align_to_escapes(text, i + 1, mask);
		if (text[end + 1 + strspn(text + end + 1, " \t")] == ':')
			memset(mask + i, 0, end - i);
		mask[end] = 0;
		i = end;
	}
}

json_t *secrets_redact_json(const struct upstream *up, json_t *value)
{
	const struct payload_shape shape = {
	    .mode = payload_is_opaque(value) ? PAYLOAD_OPAQUE : PAYLOAD_EXACT, .levels = 1};
	json_t *ret = NULL;
	struct buf redacted;
	struct buf text;
	uint8_t *mask;

	if (up->secrets == NULL || value == NULL)
		return json_incref(value);
	buf_init(&text, SIZE_MAX);
	buf_init(&redacted, SIZE_MAX);
	payload_write(&text, value);
	mask = buf_text(&text) == NULL ? NULL : calloc(text.len + 1, 1);
	if (mask != NULL && !mark_secrets(up, buf_text(&text), text.len, mask)) {
		ret = json_incref(value);
	} else if (mask != NULL) {
		confine_to_strings(buf_text(&text), text.len, mask);
		append_masked(&redacted, buf_text(&text), text.len, mask);
		if (buf_status(&redacted) == ST_OK)
			ret = payload_parse(buf_view(&redacted), &shape, PAYLOAD_TREE_BYTES_MAX,
			                    NULL);
	}
	free(mask);
	buf_close(&redacted);
	buf_close(&text);
	return ret;
}

json_t *secrets_redact_result(const struct upstream *up, json_t *result)
{
	const struct bytes_view text = payload_bytes(result);
	struct bytes_view is_error;

	/* Searching is much faster than scanning, and most results have no such member. */
	if (up->secrets != NULL && text.len > 0 &&
	    memmem(text.at, text.len, "isError", strlen("isError")) != NULL &&
	    payload_find(text, "isError", &is_error) && is_error.at[0] == 't')
		return secrets_redact_json(up, result);
	return json_incref(result);
}
