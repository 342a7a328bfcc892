/* Tests for the asynchronous writer, with a fake disk that the test can stall. */
#include <pthread.h>

#include "lib/os/async_writer.h"
#include "testing.h"

struct block {
	unsigned number;
	char padding[1020];
};

struct fake_disk {
	pthread_mutex_t stall_lock;
	unsigned in_order; /* number of blocks received in sequence */
};

static void on_write(void *arg, const void *data, size_t len)
{
	const struct block *p = data;
	struct fake_disk *d = arg;

	pthread_mutex_lock(&d->stall_lock);
	d->in_order += len == sizeof *p && p->number == d->in_order;
	pthread_mutex_unlock(&d->stall_lock);
}

TEST(stalled_disk_neither_blocks_the_caller_nor_reorders_writes)
{
	struct fake_disk d = {.stall_lock = PTHREAD_MUTEX_INITIALIZER};
	struct block p = {.number = 0};
	struct async_writer *w;

	assert_int_equal(async_writer_new(on_write, &d, &w), ST_OK);
	pthread_mutex_lock(&d.stall_lock);
	for (; p.number < ASYNC_WRITER_BYTES_MAX / sizeof p; p.number++)
		assert_int_equal(async_writer_enqueue(w, &p, sizeof p), ST_OK);
	assert_int_equal(async_writer_enqueue(w, &p, sizeof p), ST_LIMIT);
	pthread_mutex_unlock(&d.stall_lock);
	async_writer_flush(w);
	assert_int_equal(d.in_order, p.number);
	assert_int_equal(async_writer_enqueue(w, &p, sizeof p), ST_OK);
	async_writer_free(w);
	assert_int_equal(d.in_order, p.number + 1);
}
