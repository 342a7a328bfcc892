#include "upstream/sandbox/tar_stream.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <tar.h>

/* The offsets and sizes of the fields of a header. */
enum {
	MODE_AT = 100,
	MODE_SIZE = 8,
	LENGTH_AT = 124,
	LENGTH_SIZE = 12,
	CHECKSUM_AT = 148,
	CHECKSUM_SIZE = 8,
	TYPE_AT = 156,
	MAGIC_AT = 257,
};

static bool parse_octal(const uint8_t *field, size_t size, uint64_t *ret)
{
	size_t n = 0;

	for (*ret = 0; n < size && field[n] >= '0' && field[n] <= '7'; n++)
		*ret = *ret * 8 + (uint64_t)(field[n] - '0');
	return n > 0 && n < size && (field[n] == '\0' || field[n] == ' ');
}

static unsigned compute_checksum(const uint8_t header[TAR_BLOCK_BYTES])
{
	unsigned sum = 0;

	for (size_t i = 0; i < TAR_BLOCK_BYTES; i++)
		sum += i >= CHECKSUM_AT && i < CHECKSUM_AT + CHECKSUM_SIZE ? ' ' : header[i];
	return sum;
}

static void set_mode(uint8_t header[TAR_BLOCK_BYTES], uint64_t mode)
{
	const unsigned needed = header[TYPE_AT] == DIRTYPE ? S_IRWXU : S_IRUSR;

	(void)snprintf((char *)header + MODE_AT, MODE_SIZE, "%07o",
	               ((unsigned)mode | needed) & ACCESSPERMS);
	(void)snprintf((char *)header + CHECKSUM_AT, CHECKSUM_SIZE, "%06o",
	               compute_checksum(header) & 0777777U);
	header[CHECKSUM_AT + CHECKSUM_SIZE - 1] = ' ';
}

bool tar_stream_pass(struct tar_stream *stream, uint8_t block[TAR_BLOCK_BYTES])
{
	static const uint8_t zeros[TAR_BLOCK_BYTES];
	uint64_t checksum;
	uint64_t length;
	uint64_t mode;

	if (stream->data_blocks > 0) {
		stream->data_blocks--;
		stream->bytes += TAR_BLOCK_BYTES;
		return true;
	}
	if (memcmp(block, zeros, sizeof zeros) == 0) {
		stream->has_ended = true;
		return true;
	}
	if (stream->has_ended || memcmp(block + MAGIC_AT, TMAGIC, strlen(TMAGIC)) != 0)
		return false;
	if (!parse_octal(block + CHECKSUM_AT, CHECKSUM_SIZE, &checksum) ||
	    !parse_octal(block + LENGTH_AT, LENGTH_SIZE, &length) ||
	    !parse_octal(block + MODE_AT, MODE_SIZE, &mode) || checksum != compute_checksum(block))
		return false;
	stream->data_blocks = (length + TAR_BLOCK_BYTES - 1) / TAR_BLOCK_BYTES;
	stream->bytes += TAR_BLOCK_BYTES;
	if (block[TYPE_AT] <= CONTTYPE) /* the letters stand for extensions, such as a long name */
		stream->n_members++;
	set_mode(block, mode);
	return true;
}
