#include "upstream/auth/secrets.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "auth/identity/signer.h"
#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "lib/base/utf8.h"
#include "lib/os/path_io.h"
#include "mcp/payload.h"
#include "mcp/protocol.h"
#include "telemetry/audit/redact.h"

/* Lengths in bytes. */
enum {
	NAMED_SECRET_MIN = 4,   /* if its name suggests a secret */
	UNNAMED_SECRET_MIN = 8, /* for any other substituted value */
	URL_TOKEN_MIN = 20,     /* for a URL's user without a password, where Git accepts a token */
};

/* A diagnostic often quotes a JSON document, whose escapes are then escaped again. */
enum { ESCAPE_LEVELS_MAX = 3 };

static const char replacement[] = "[redacted]";

/* --- Collecting ------------------------------------------------------------------------------ */

static bool add_form(json_t **secrets, const void *text, size_t len)
{
	if (*secrets == NULL)
		*secrets = json_object();
	return json_object_setn_new_nocheck(*secrets, text, len, json_true()) == 0;
}

/* Remember a secret percent-encoded, except for letters, digits and the characters in kept. If kept
 * includes the space, it is written as a plus sign (application/x-www-form-urlencoded). */
static bool add_encoded_form(json_t **secrets, const char *text, size_t len, const char *kept)
{
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)text[i];

		if (isalnum(c) || strchr(kept, c) != NULL)
			buf_u8(&encoded, c == ' ' ? '+' : c);
		else
			buf_printf(&encoded, "%%%02X", c);
	}
	return buf_status(&encoded) == ST_OK && add_form(secrets, encoded.base, encoded.len);
}

/* Remember a secret as it is, as it appears in a JSON string, and percent-encoded. Encoders
 * differ in the characters that they keep. */
static bool add_secret(json_t **secrets, const char *text, size_t len, size_t len_min)
{
	static const char *const kept[] = {
	    "-._~",  /* RFC 3986 */
	    "-._~/", /* Python's quote() */
	    "-._~ ", /* forms in Python and Go */
	    "-._* ", /* forms in JavaScript and Java */
	};
	AUTO_BUF escaped = buf_with_limit(SIZE_MAX);
	bool ok;

	if (len < len_min)
		return true;
	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)text[i];

		if (c == '"' || c == '\\')
			buf_u8(&escaped, '\\');
		buf_u8(&escaped, c);
	}
	ok = buf_status(&escaped) == ST_OK && add_form(secrets, text, len) &&
	     add_form(secrets, escaped.base, escaped.len);
	for (size_t i = 0; ok && i < ARRAY_LEN(kept); i++)
		ok = add_encoded_form(secrets, text, len, kept[i]);
	return ok;
}

/* Drivers often print the password of a connection string by itself. */
static bool add_url_password(json_t **secrets, const char *value)
{
	const struct url_span user = url_find_credentials(value, strlen(value));
	const char *colon;

	if (user.at == NULL)
		return true;
	colon = memchr(user.at, ':', user.len);
	if (colon == NULL)
		return add_secret(secrets, user.at, user.len, URL_TOKEN_MIN);
	return add_secret(secrets, colon + 1, (size_t)(user.at + user.len - colon - 1),
	                  NAMED_SECRET_MIN);
}

/* Whether the first component of an absolute path exists. Users may control the others. */
static bool has_top_directory(const char *path)
{
	const char *first = path + strspn(path, "/");
	char directory[NAME_MAX + 2];

	(void)snprintf(directory, sizeof directory, "/%.*s", (int)strcspn(first, "/"), first);
	return path_io_access(directory, F_OK) == 0;
}

/* One base64 value in 64 starts with a slash. Unlike a path such as /Users/me, it does not start
 * with a directory that exists. */
bool secrets_is_path(const char *value)
{
	static const char base64[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	                             "0123456789+/=\r\n";

	if (value[0] != '/')
		return false;
	if (value[strspn(value, base64)] != '\0' ||
	    strpbrk(value, "ABCDEFGHIJKLMNOPQRSTUVWXYZ+=") == NULL)
		return true;
	return has_top_directory(value);
}

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

bool secrets_is_ordinary_text(const char *name, const char *value)
{
	static const struct {
		const char *name;
		const char *value;
	} settings[] = {
	    {"*_@(path|file|dir)", "@(.|..|~)/*"},
	    {"*[-_]@(mode|type|method|scheme|provider|algorithm|scope|scopes|enabled)", "*"},
	    {"*_@(tokens|limit|ttl|timeout)", "[0-9][0-9][0-9][0-9]?([0-9])?([0-9])"},
	    {"?(*_)author?(_name|_email)", "*"},
	    {"*@(auth|token)_@(url|endpoint)", "http?(s)://*/@(token|authorize)"},
	};

	if (strcmp(value, "true") == 0 || strcmp(value, "false") == 0)
		return true;
	if (matches("@(secret|token)", name) || strlen(value) >= PATH_MAX ||
	    strpbrk(value, "\r\n") != NULL)
		return false;
	for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
		if (matches(settings[i].name, name) && matches(settings[i].value, value))
			return true;
	}
	return matches("/[a-z]*/*", value) && has_top_directory(value);
}

bool secrets_add(json_t **secrets, const char *name, const char *value, bool substituted)
{
	const bool named = redact_is_secret_name(name) && !secrets_is_ordinary_text(name, value);
	bool ok = add_url_password(secrets, value);

	/* Error messages are of little use without the paths in them. */
	if (!named && (!substituted || secrets_is_path(value)))
		return ok;
	if (text_starts_with(value, "Bearer "))
		value += strlen("Bearer ");
	/* Output is redacted line by line, so each line of a private key is a secret. */
	while (ok && *value != '\0') {
		const size_t len = strcspn(value, "\r\n");

		ok = add_secret(secrets, value, len, named ? NAMED_SECRET_MIN : UNNAMED_SECRET_MIN);
		value += len + strspn(value + len, "\r\n");
	}
	return ok;
}

void secrets_merge(json_t **secrets, json_t *more)
{
	if (more != NULL && *secrets == NULL)
		*secrets = json_object();
	(void)json_object_update(*secrets, more);
}

/* --- Redacting ------------------------------------------------------------------------------- */

static bool hides_session_id(struct secret_set secrets)
{
	return secrets.session_id != NULL && strlen(secrets.session_id) >= UNNAMED_SECRET_MIN;
}

static bool is_empty(struct secret_set secrets)
{
	return secrets.configured == NULL && secrets.personal == NULL &&
	       secrets.transient == NULL && !hides_session_id(secrets);
}

/* Return the length of the JWT at text, of which len bytes are available. */
static size_t jwt_length(const char *text, size_t len)
{
	size_t n = 0;

	while (n < len && (isalnum((unsigned char)text[n]) || text[n] == '-' || text[n] == '_' ||
	                   text[n] == '.'))
		n++;
	return n;
}

/* Every request has a new identity token, so their common prefix stands for all of them. */
static bool mark_literal(const char *secret, const char *text, size_t len, uint8_t *mask)
{
	const bool is_prefix = strcmp(secret, IDENTITY_TOKEN_PREFIX) == 0;
	const size_t n = strlen(secret);
	bool found = false;
	size_t marked;

	for (const char *at = text; (at = memmem(at, (size_t)(text + len - at), secret, n)) != NULL;
	     at += marked) {
		marked = is_prefix ? jwt_length(at, (size_t)(text + len - at)) : n;
		memset(mask + (at - text), 1, marked);
		found = true;
	}
	return found;
}

/* Set the bytes of mask that correspond to a secret in text. Marking first handles secrets that
 * overlap. Returns true if any was found. */
static bool mark_literal_secrets(struct secret_set secrets, const char *text, size_t len,
                                 uint8_t *mask)
{
	const char *secret;
	json_t *unused;
	bool found;

	if (text == NULL)
		return false;
	found = hides_session_id(secrets) && mark_literal(secrets.session_id, text, len, mask);
	json_object_foreach (secrets.configured, secret, unused)
		found = mark_literal(secret, text, len, mask) || found;
	json_object_foreach (secrets.transient, secret, unused)
		found = mark_literal(secret, text, len, mask) || found;
	json_object_foreach (secrets.personal, secret, unused)
		found = mark_literal(secret, text, len, mask) || found;
	return found;
}

/* Read the UTF-16 code unit of a \uXXXX escape. Returns false if text does not start with one. */
static bool read_code_unit(const char *text, size_t len, uint32_t *ret)
{
	char digits[5] = "";

	if (len < 6 || text[0] != '\\' || text[1] != 'u')
		return false;
	memcpy(digits, text + 2, 4);
	*ret = (uint32_t)strtoul(digits, NULL, 16);
	return strspn(digits, "0123456789abcdefABCDEF") == 4;
}

/* Decode the JSON escape (RFC 8259, 7) or single byte at the start of text into *ret_len bytes at
 * ret, and return the number of bytes consumed, which is never less. An escape that is cut off by
 * the end of text decodes to nothing. */
static size_t unescape_next(const char *text, size_t len, char *ret, size_t *ret_len)
{
	static const char names[] = "\"\\/bfnrt";
	static const char values[] = "\"\\/\b\f\n\r\t";
	const char *name;
	uint32_t code;
	uint32_t low;

	ret[0] = text[0];
	*ret_len = 1;
	if (text[0] != '\\')
		return 1;
	if (len == 1 || (text[1] == 'u' && len < 6)) {
		*ret_len = 0;
		return len;
	}
	if (!read_code_unit(text, len, &code)) {
		name = memchr(names, text[1], sizeof names - 1);
		if (name == NULL)
			return 1;
		ret[0] = values[name - names];
		return 2;
	}
	if (code >> 10 == 0x36 && read_code_unit(text + 6, len - 6, &low) && low >> 10 == 0x37) {
		code = 0x10000 + ((code & 0x3ff) << 10) + (low & 0x3ff);
		*ret_len = utf8_write((uint8_t *)ret, code);
		return 12;
	}
	*ret_len = utf8_write((uint8_t *)ret, code);
	return 6;
}

/* A text after some rounds of unescaping, and which of its bytes belong to a secret. */
struct escape_level {
	const char *text;
	size_t len;
	uint8_t *mask;
};

/* The caller frees ret->mask, which also holds the text. Returns false if out of memory. */
static bool unescape_level(const struct escape_level *from, struct escape_level *ret)
{
	uint8_t *memory = calloc(2, from->len);
	size_t len = 0;
	char *text;

	if (memory == NULL)
		return false;
	text = (char *)memory + from->len;
	for (size_t i = 0, n; i < from->len; len += n)
		i += unescape_next(from->text + i, from->len - i, text + len, &n);
	*ret = (struct escape_level){text, len, memory};
	return true;
}

/* Mark the bytes of `escaped` that the marked bytes of `decoded` came from. */
static void propagate_mask(const struct escape_level *decoded, const struct escape_level *escaped)
{
	char unused[4];

	for (size_t i = 0, at = 0, n; i < escaped->len; at += n) {
		const size_t used = unescape_next(escaped->text + i, escaped->len - i, unused, &n);

		if (memchr(decoded->mask + at, 1, n) != NULL)
			memset(escaped->mask + i, 1, used);
		i += used;
	}
}

/* Mark the secrets in a text, however they are JSON-escaped. Marks everything if memory runs out.
 * Returns true if it marked anything. */
static bool mark_secrets(struct secret_set secrets, struct escape_level original)
{
	struct escape_level levels[ESCAPE_LEVELS_MAX + 1] = {original};
	bool found = false;
	size_t depth = 0;

	for (;; depth++) {
		const struct escape_level *level = &levels[depth];

		found =
		    mark_literal_secrets(secrets, level->text, level->len, level->mask) || found;
		if (depth == ESCAPE_LEVELS_MAX || level->len == 0 ||
		    memchr(level->text, '\\', level->len) == NULL)
			break;
		if (!unescape_level(level, &levels[depth + 1])) {
			memset(level->mask, 1, level->len);
			found = true;
			break;
		}
	}
	for (; depth > 0; depth--) {
		if (found)
			propagate_mask(&levels[depth], &levels[depth - 1]);
		free(levels[depth].mask);
	}
	return found;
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

void secrets_redact(struct secret_set secrets, char *text, size_t cap)
{
	const size_t len = strlen(text);
	uint8_t *mask;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (is_empty(secrets))
		return;
	mask = calloc(len + 1, 1);
	if (mask != NULL) {
		(void)mark_secrets(secrets, (struct escape_level){text, len, mask});
		append_masked(&b, text, len, mask);
	}
	(void)snprintf(text, cap, "%s",
	               mask == NULL || buf_text(&b) == NULL ? replacement : buf_text(&b));
	free(mask);
}

/* Return the length of the JSON escape sequence at text, or 1 for any other byte. */
static size_t json_unit_length(const char *text)
{
	if (text[0] != '\\')
		return 1;
	return text[1] == 'u' ? 6 : 2;
}

/* Extend the mask to whole escape sequences in the JSON string whose contents begin at start, and
 * return the position of its closing quote. */
static size_t align_to_escapes(const char *text, size_t start, uint8_t *mask)
{
	size_t i = start;

	while (text[i] != '"') {
		const size_t n = json_unit_length(text + i);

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

/* A changed value is decoded to the given number of levels. */
static json_t *redact_value(struct secret_set secrets, json_t *value, unsigned levels)
{
	const struct payload_shape shape = {
	    .mode = payload_is_opaque(value) ? PAYLOAD_OPAQUE : PAYLOAD_EXACT, .levels = levels};
	json_t *ret = NULL;
	AUTO_BUF redacted = buf_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	uint8_t *mask;

	if (is_empty(secrets) || value == NULL)
		return json_incref(value);
	payload_write(&text, value);
	mask = buf_text(&text) == NULL ? NULL : calloc(text.len + 1, 1);
	if (mask != NULL &&
	    !mark_secrets(secrets, (struct escape_level){buf_text(&text), text.len, mask})) {
		ret = json_incref(value);
	} else if (mask != NULL) {
		confine_to_strings(buf_text(&text), text.len, mask);
		append_masked(&redacted, buf_text(&text), text.len, mask);
		if (buf_status(&redacted) == ST_OK)
			ret = payload_parse(buf_view(&redacted), &shape, PAYLOAD_TREE_BYTES_MAX,
			                    NULL);
	}
	free(mask);
	return ret;
}

json_t *secrets_redact_json(struct secret_set secrets, json_t *value)
{
	return redact_value(secrets, value, 1);
}

json_t *secrets_redact_definitions(json_t *personal, json_t *value)
{
	return redact_value((struct secret_set){.personal = personal}, value, PAYLOAD_DEPTH_MAX);
}

json_t *secrets_redact_result(struct secret_set secrets, json_t *result)
{
	if (!is_empty(secrets) && mcp_result_is_error(payload_bytes(result)))
		return secrets_redact_json(secrets, result);
	return json_incref(result);
}
