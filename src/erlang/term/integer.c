#include "erlang/term/integer.h"

#include "erlang/term/repr.h"

#define ORDER(x, y) (((x) > (y)) - ((x) < (y)))

const struct term *integer_from_bytes(struct arena *a, const uint8_t *bytes, size_t len,
                                      bool negative)
{
	uint64_t low = 0;
	struct term *t;

	while (len > 0 && bytes[len - 1] == 0)
		len--;
	for (size_t i = 0; i < len && i < sizeof low; i++)
		low |= (uint64_t)bytes[i] << (8 * i);
	if (len <= sizeof low && low <= (uint64_t)INT64_MAX + negative)
		return term_int(a, (int64_t)(negative ? 0 - low : low));
	t = term_alloc(a, TERM_BIG, 1, 1 + len / 32);
	if (t == NULL)
		return NULL;
	t->big = (struct term_big){(const uint8_t *)arena_copy(a, bytes, len), len, negative};
	return t->big.magnitude == NULL ? NULL : t;
}

void integer_print_big(struct buf *b, const struct term *t)
{
	size_t i = t->big.len - 1;

	buf_printf(b, "%s16#%X", t->big.negative ? "-" : "", t->big.magnitude[i]);
	while (i-- > 0 && buf_status(b) == ST_OK)
		buf_printf(b, "%02X", t->big.magnitude[i]);
}

/* Return -1 or 1 for a negative or positive TERM_BIG, and 0 for a TERM_INT, which lies between. */
static int size_class(const struct term *t)
{
	if (t->type == TERM_INT)
		return 0;
	return t->big.negative ? -1 : 1;
}

static int compare_integers(const struct term *x, const struct term *y)
{
	int order;

	if (size_class(x) != size_class(y))
		return ORDER(size_class(x), size_class(y));
	if (x->type == TERM_INT)
		return ORDER(x->integer, y->integer);
	order = ORDER(x->big.len, y->big.len);
	for (size_t i = x->big.len; order == 0 && i-- > 0;)
		order = ORDER(x->big.magnitude[i], y->big.magnitude[i]);
	return order * size_class(x);
}

/* A long double represents every int64_t exactly. A TERM_BIG is rounded, or becomes infinite. */
static long double approximate(const struct term *t)
{
	long double value = 0;

	if (t->type != TERM_BIG)
		return t->type == TERM_INT ? (long double)t->integer : (long double)t->real;
	for (size_t i = t->big.len; i-- > 0;)
		value = value * 256 + t->big.magnitude[i];
	return t->big.negative ? -value : value;
}

int integer_compare_numbers(const struct term *x, const struct term *y, bool exact)
{
	if (x->type != TERM_FLOAT && y->type != TERM_FLOAT)
		return compare_integers(x, y);
	if (exact && x->type != y->type)
		return x->type == TERM_FLOAT ? 1 : -1;
	return ORDER(approximate(x), approximate(y));
}
