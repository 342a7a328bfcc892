#include "lib/web/html.h"

#include "lib/base/printable.h"
#include "lib/base/utf8.h"
#include "lib/web/csrf.h"

static void append_escaped(struct buf *html, const char *text)
{
	for (size_t left = text == NULL ? 0 : strlen(text); left > 0;) {
		uint32_t code = 0;
		size_t width = utf8_read((const uint8_t *)text, left, &code);

		if (width == 0 || (printable_is_control(code) && code != '\n' && code != '\t'))
			buf_printf(html, UTF8_REPLACEMENT);
		else if (code < 0x80 && strchr("&<>\"'", (int)code) != NULL)
			buf_printf(html, "&#%u;", (unsigned)code);
		else
			buf_bytes(html, text, width);
		width = width == 0 ? 1 : width;
		text += width;
		left -= width;
	}
}

void html_printf(struct buf *html, const char *markup, ...)
{
	va_list args;

	va_start(args, markup);
	while (*markup != '\0' && html->st == ST_OK) {
		size_t len = strcspn(markup, "%");

		if (len > 0) {
			buf_bytes(html, markup, len);
		} else if (markup[1] == 's') {
			append_escaped(html, va_arg(args, const char *));
			len = 2;
		} else if (markup[1] == 'u') {
			buf_printf(html, "%u", va_arg(args, unsigned));
			len = 2;
		} else if (markup[1] == 'z' && markup[2] == 'u') {
			buf_printf(html, "%zu", va_arg(args, size_t));
			len = 3;
		} else {
			html->st = ST_INVALID;
		}
		markup += len;
	}
	va_end(args);
}

void html_begin_form(struct buf *html, const char *action, const char *token)
{
	html_printf(html, "<form method=\"post\" action=\"%s\">", action);
	html_hidden_field(html, CSRF_FIELD, token);
}

void html_hidden_field(struct buf *html, const char *name, const char *value)
{
	html_printf(html, "<input type=\"hidden\" name=\"%s\" value=\"%s\">", name, value);
}
