#include <string.h>

#include "erlang/dist/etf.h"
#include "erlang/dist/limits.h"
#include "testing.h"

static const char *const atoms[] = {"ok", "erlmcp"};
static const struct etf_atom_refs refs = {atoms, 2};

static enum status copy_term(const void *bytes, size_t len, struct buf *out)
{
	struct cursor c = cursor_of(bytes, len);
	enum status st;

	buf_reset(out);
	st = etf_copy_term(&c, &refs, out);
	if (st == ST_OK)
		assert_int_equal(c.left, 0);
	return st;
}

#define ASSERT_COPY(in, expected)                                             \
	do {                                                                  \
		assert_int_equal(copy_term(in, sizeof(in) - 1, &out), ST_OK); \
		assert_int_equal(out.len, sizeof(expected) - 1);              \
		assert_memory_equal(out.base, expected, out.len);             \
	} while (0)

TEST(only_atom_cache_references_are_rewritten)
{
	struct buf out;

	buf_init(&out, 1 << 16);
	ASSERT_COPY("R\0", "\x83w\2ok");
	ASSERT_COPY("h\2R\1a\7", "\x83h\2w\6erlmcpa\7");
	ASSERT_COPY("l\0\0\0\1R\0j", "\x83l\0\0\0\1w\2okj");
	ASSERT_COPY("t\0\0\0\1R\0m\0\0\0\3abc", "\x83t\0\0\0\1w\2okm\0\0\0\3abc");
	ASSERT_COPY("XR\0\0\0\0\1\0\0\0\2\0\0\0\3", "\x83Xw\2ok\0\0\0\1\0\0\0\2\0\0\0\3");
	ASSERT_COPY("Z\0\1R\0\0\0\0\1\0\0\0\2", "\x83Z\0\1w\2ok\0\0\0\1\0\0\0\2");
	ASSERT_COPY("qR\0R\1a\1", "\x83qw\2okw\6erlmcpa\1");
	ASSERT_COPY("n\1\0\1", "\x83n\1\0\1");
	ASSERT_COPY("M\0\0\0\1\3\xe0", "\x83M\0\0\0\1\3\xe0");
	buf_close(&out);
}

/* A fun's size field includes itself and must grow when atom cache references are expanded. */
TEST(fun_size_is_recomputed)
{
	static const char in[] = "p\0\0\0\x30\0"
	                         "0123456789abcdef"
	                         "\0\0\0\1"
	                         "\0\0\0\1"
	                         "R\1a\1a\2"
	                         "XR\0\0\0\0\1\0\0\0\2\0\0\0\3"
	                         "R\0";
	struct buf out;

	buf_init(&out, 1 << 16);
	assert_int_equal(copy_term(in, sizeof in - 1, &out), ST_OK);
	/* The size excludes the version and tag bytes. */
	assert_int_equal(out.base[5], out.len - 2);
	buf_close(&out);
}

TEST(incorrect_sizes_are_malformed)
{
	static const struct {
		const char *bytes;
		size_t len;
	} wrong[] = {{"", 0},
	             {"R\2", 2},
	             {"h\2a\1", 4},
	             {"l\xff\xff\xff\xffj", 6},
	             {"t\x7f\xff\xff\xff", 5},
	             {"m\xff\xff\xff\xff", 5},
	             {"Xa\1", 3},
	             {"Z\0\6R\0", 5},
	             {"\xff", 1},
	             {"p\0\0\0\1", 5}};
	struct buf out;

	buf_init(&out, 1 << 16);
	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
		assert_int_equal(copy_term(wrong[i].bytes, wrong[i].len, &out), ST_MALFORMED);
	buf_close(&out);
}

TEST(deep_nesting_does_not_overflow_stack)
{
	static uint8_t deep[200000];
	struct buf out;

	for (size_t i = 0; i + 2 < sizeof deep; i += 2) {
		deep[i] = 'h';
		deep[i + 1] = 1;
	}
	deep[sizeof deep - 2] = 'a';
	buf_init(&out, 1 << 20);
	assert_int_equal(copy_term(deep, sizeof deep, &out), ST_OK);
	buf_close(&out);
}
