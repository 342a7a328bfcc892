#include "node/cli/terminal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/base/utf8.h"

#define CSI "\x1b["

enum { RANDOM_BYTES = 8, UTF8_WIDTH_MAX = 4 };

struct filter {
	FILE *destination;
	struct buf pending; /* the end of a write, if the next one decides what it means */
};

static char own_csi[sizeof CSI + (size_t)2 * RANDOM_BYTES] = CSI;

const char *terminal_csi(void)
{
	return own_csi;
}

/* Return true if the len bytes at text may be the start of own_csi, of CR LF or of a character. */
static bool is_incomplete(const uint8_t *text, size_t len)
{
	uint32_t code;

	if (len < strlen(own_csi) && memcmp(text, own_csi, len) == 0)
		return true;
	if (len == 1 && text[0] == '\r')
		return true;
	return len < UTF8_WIDTH_MAX && text[0] >= 0xc0 && text[len - 1] >= 0x80 &&
	       utf8_read(text, len, &code) == 0;
}

static size_t complete_length(const struct buf *text)
{
	size_t len = text->len > sizeof own_csi ? text->len - sizeof own_csi : 0;

	while (len < text->len && !is_incomplete(text->base + len, text->len - len))
		len++;
	return len;
}

static ssize_t write_escaped(void *arg, const char *text, size_t len)
{
	struct filter *filter = arg;
	AUTO_BUF escaped = buf_with_limit(SIZE_MAX);
	const uint8_t *own;
	const uint8_t *end;
	const uint8_t *at;

	buf_bytes(&filter->pending, text, len);
	if (len == 0 || buf_status(&filter->pending) != ST_OK)
		return 0;
	at = filter->pending.base;
	end = at + complete_length(&filter->pending);
	while ((own = memmem(at, (size_t)(end - at), own_csi, strlen(own_csi))) != NULL) {
		printable_lines(&escaped, (struct bytes_view){at, (size_t)(own - at)});
		buf_printf(&escaped, CSI);
		at = own + strlen(own_csi);
	}
	printable_lines(&escaped, (struct bytes_view){at, (size_t)(end - at)});
	buf_consume(&filter->pending, (size_t)(end - filter->pending.base));
	if (buf_text(&escaped) == NULL || fputs(buf_text(&escaped), filter->destination) == EOF)
		return 0;
	return fflush(filter->destination) == 0 ? (ssize_t)len : 0;
}

static FILE *open_filter(struct filter *filter, FILE *destination, int buffering)
{
	FILE *stream = fopencookie(filter, "w", (cookie_io_functions_t){.write = write_escaped});

	if (stream == NULL)
		abort_for_lack_of_memory();
	*filter = (struct filter){destination, buf_with_limit(SIZE_MAX)};
	(void)setvbuf(stream, NULL, buffering, 0);
	return stream;
}

void terminal_protect(void)
{
	static struct filter errors;
	static struct filter output;
	uint8_t random[RANDOM_BYTES];

	if (getentropy(random, sizeof random) != 0)
		abort();
	hex_encode(random, sizeof random, own_csi + strlen(CSI));
	stderr = open_filter(&errors, stderr, _IONBF);
	stdout = open_filter(&output, stdout, isatty(STDOUT_FILENO) ? _IOLBF : _IOFBF);
}
