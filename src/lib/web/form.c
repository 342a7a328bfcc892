#include "lib/web/form.h"

#include <curl/curl.h>
#include <openssl/crypto.h>

#include "lib/base/utf8.h"

struct http_text form_of_query(const struct http_head *head)
{
	return head->query;
}

struct http_text form_of_body(const struct http_request *request)
{
	if (!http_content_type_is(&request->head, "application/x-www-form-urlencoded"))
		return (struct http_text){"", 0};
	return (struct http_text){(const char *)request->body, request->body_len};
}

static bool is_text(const char *bytes, size_t len)
{
	for (size_t at = 0; at < len;) {
		uint32_t code = 0;
		const size_t width = utf8_read((const uint8_t *)bytes + at, len - at, &code);

		if (width == 0 || code == 0)
			return false;
		at += width;
	}
	return true;
}

/* Decode a nonempty value. It may be a secret, so the copies are erased. */
static enum status decode_value(struct http_text value, char *ret, size_t cap)
{
	enum status st = ST_OK;
	char *spaced;
	char *decoded;
	int len = 0;

	if (value.len / 3 >= cap || value.len > HTTP_BODY_MAX)
		return ST_LIMIT;
	spaced = OPENSSL_memdup(value.at, value.len);
	if (spaced == NULL)
		return ST_NOMEM;
	for (size_t i = 0; i < value.len; i++) {
		if (spaced[i] == '+')
			spaced[i] = ' ';
	}
	decoded = curl_easy_unescape(NULL, spaced, (int)value.len, &len);
	OPENSSL_clear_free(spaced, value.len);
	if (decoded == NULL)
		return ST_NOMEM;
	if ((size_t)len >= cap)
		st = ST_LIMIT;
	else if (!is_text(decoded, (size_t)len))
		st = ST_MALFORMED;
	else
		memcpy(ret, decoded, (size_t)len + 1);
	OPENSSL_cleanse(decoded, (size_t)len);
	curl_free(decoded);
	return st;
}

static enum status read_field(struct http_text form, const char *name, bool may_repeat, char *ret,
                              size_t cap)
{
	const size_t name_len = strlen(name);
	struct http_text value = {0};

	ret[0] = '\0';
	for (size_t at = 0; at < form.len;) {
		const char *field = form.at + at;
		const char *end = memchr(field, '&', form.len - at);
		const size_t len = end == NULL ? form.len - at : (size_t)(end - field);

		if (len > name_len && field[name_len] == '=' &&
		    memcmp(field, name, name_len) == 0) {
			const struct http_text next = {field + name_len + 1, len - name_len - 1};

			if (value.at != NULL && (!may_repeat || next.len != value.len ||
			                         memcmp(next.at, value.at, next.len) != 0))
				return ST_MALFORMED;
			value = next;
		}
		at += len + 1;
	}
	return value.len == 0 ? ST_NOT_FOUND : decode_value(value, ret, cap);
}

enum status form_field(struct http_text form, const char *name, char *ret, size_t cap)
{
	return read_field(form, name, false, ret, cap);
}

enum status form_repeatable_field(struct http_text form, const char *name, char *ret, size_t cap)
{
	return read_field(form, name, true, ret, cap);
}

static void append_field(struct buf *out, const char *separator, const char *name,
                         const char *value)
{
	char *encoded;

	if (value == NULL || out->st != ST_OK)
		return;
	encoded = curl_easy_escape(NULL, value, 0);
	if (encoded == NULL) {
		out->st = ST_NOMEM;
		return;
	}
	buf_printf(out, "%s%s=%s", separator, name, encoded);
	curl_free(encoded);
}

void form_append(struct buf *form, const char *name, const char *value)
{
	append_field(form, form->len > 0 ? "&" : "", name, value);
}

void form_append_query(struct buf *url, const char *name, const char *value)
{
	const bool has_query = url->len > 0 && memchr(url->base, '?', url->len) != NULL;

	append_field(url, has_query ? "&" : "?", name, value);
}
