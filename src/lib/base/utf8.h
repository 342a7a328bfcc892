/* UTF-8 encoding and decoding of single code points. Surrogates and overlong forms are invalid. */
#ifndef LIB_BASE_UTF8_H
#define LIB_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* The replacement character U+FFFD, substituted for invalid UTF-8 bytes. */
#define UTF8_REPLACEMENT "\xef\xbf\xbd"

/* Return true if v is a Unicode scalar value: U+0000 to U+10FFFF, excluding surrogates. */
static inline bool utf8_is_code_point(int64_t v)
{
	return (v >= 0 && v < 0xd800) || (v > 0xdfff && v <= 0x10ffff);
}

/* Return the length of a code point's UTF-8 encoding, from 1 to 4 bytes. */
static inline size_t utf8_width(uint32_t code)
{
	if (code < 0x80)
		return 1;
	if (code < 0x800)
		return 2;
	return code < 0x10000 ? 3 : 4;
}

/* Encode a code point into dst, which must hold at least utf8_width(code) bytes. Returns the number
 * of bytes written. */
static inline size_t utf8_write(uint8_t *dst, uint32_t code)
{
	size_t width = utf8_width(code);
	static const uint8_t lead[] = {0, 0, 0xc0, 0xe0, 0xf0};

	for (size_t i = width - 1; i > 0; i--) {
		dst[i] = (uint8_t)(0x80 | (code & 0x3f));
		code >>= 6;
	}
	dst[0] = (uint8_t)(lead[width] | code);
	return width;
}

/* Decode the first code point of src into *ret. Returns the number of bytes consumed, or 0 if the
 * input is empty, truncated or invalid. */
static inline size_t utf8_read(const uint8_t *src, size_t len, uint32_t *ret)
{
	size_t width;
	uint32_t code;

	if (len == 0)
		return 0;
	if (src[0] < 0x80) {
		*ret = src[0];
		return 1;
	}
	if (src[0] < 0xc2 || src[0] > 0xf4)
		return 0;
	if (src[0] < 0xe0)
		width = 2;
	else
		width = src[0] < 0xf0 ? 3 : 4;
	if (len < width)
		return 0;
	code = src[0] & (0x7fu >> width);
	for (size_t i = 1; i < width; i++) {
		if ((src[i] & 0xc0) != 0x80)
			return 0;
		code = code << 6 | (src[i] & 0x3f);
	}
	if (utf8_width(code) != width || !utf8_is_code_point(code))
		return 0;
	*ret = code;
	return width;
}

#endif
