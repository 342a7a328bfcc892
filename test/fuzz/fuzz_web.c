/* Fuzz the parsers of forms and cookies, and check that no text escapes from HTML or a form. */
#include <assert.h>
#include <stdlib.h>

#include "lib/web/cookie.h"
#include "lib/web/csrf.h"
#include "lib/web/form.h"
#include "lib/web/html.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_form(struct http_text form)
{
	char value[64];
	char copy[sizeof value];
	struct buf encoded;

	if (form_field(form, "a", value, sizeof value) != ST_OK) {
		assert(value[0] == '\0');
		return;
	}
	buf_init(&encoded, SIZE_MAX);
	form_append(&encoded, "b", value);
	form_append(&encoded, "a", value);
	assert(form_field((struct http_text){(const char *)encoded.base, encoded.len}, "a", copy,
	                  sizeof copy) == ST_OK);
	assert(strcmp(value, copy) == 0);
	buf_close(&encoded);
}

static void check_headers(struct http_text text)
{
	const struct http_request request = {
	    .head = {.method = HTTP_METHOD_POST,
	             .n_headers = 2,
	             .headers = {{{"Cookie", 6}, text},
	                         {{"Content-Type", 12},
	                          {"application/x-www-form-urlencoded", 33}}}},
	    .body = (const uint8_t *)text.at,
	    .body_len = text.len};
	char value[64];

	if (cookie_value(&request.head, "a", value, sizeof value) == ST_OK)
		assert(value[0] != '\0' && strpbrk(value, "; \"\r\n") == NULL);
	assert(!csrf_accepts(&request, ""));
}

static void check_html(struct http_text text)
{
	char *string = strndup(text.at, text.len);
	struct buf html;

	buf_init(&html, SIZE_MAX);
	html_printf(&html, ".%s", string);
	assert(strpbrk(buf_text(&html), "<>\"'\r") == NULL);
	buf_close(&html);
	free(string);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct http_text text = {size == 0 ? "" : (const char *)data, size};

	check_form(text);
	check_headers(text);
	check_html(text);
	return 0;
}
