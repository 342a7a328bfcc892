/* Tests for the asynchronous writer, with a fake disk that the test can stall. */
#include <pthread.h>

#include "os/async_writer.h"
#include "testing.h"

struct piece {
	unsigned number;
	char rest[1020];
};

struct disk {
	pthread_mutex_t frozen;
	unsigned in_order; /* number of blocks received in sequence */
};

static void on_write(void *arg, const void *piece, size_t len)
{
	const struct piece *p = piece;
	struct disk *d = arg;

	pthread_mutex_lock(&d->frozen);
	d->in_order += len == sizeof *p && p->number == d->in_order;
	pthread_mutex_unlock(&d->frozen);
}

TEST(a_frozen_disk_holds_up_nobody_and_gets_all_in_order_later)
{
	struct disk d = {.frozen = PTHREAD_MUTEX_INITIALIZER};
	struct piece p = {.number = 0};
	struct write_behind *w;

	assert_int_equal(write_behind_new(on_write, &d, &w), ST_OK);
	pthread_mutex_lock(&d.frozen);
	for (; p.number < WRITE_BEHIND_BYTES_MAX / sizeof p; p.number++)
		assert_int_equal(write_behind_put(w, &p, sizeof p), ST_OK);
	assert_int_equal(write_behind_put(w, &p, sizeof p), ST_LIMIT);
	pthread_mutex_unlock(&d.frozen);
	write_behind_flush(w);
	assert_int_equal(d.in_order, p.number);
	assert_int_equal(write_behind_put(w, &p, sizeof p), ST_OK);
	write_behind_free(w);
	assert_int_equal(d.in_order, p.number + 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_frozen_disk_holds_up_nobody_and_gets_all_in_order_later),
	};

	return RUN_TESTS(tests);
}
