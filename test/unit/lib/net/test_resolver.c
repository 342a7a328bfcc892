/* Tests for asynchronous name resolution, including a resolver that hangs.
 *
 * The getaddrinfo() in this file overrides the one in libc. */
#include <assert.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "lib/base/address.h"
#include "lib/net/resolver.h"
#include "testing.h"

enum { TIMEOUT_MS = 10000 };

static sem_t release_lookup; /* each lookup blocks on this semaphore */
static sem_t lookup_done;    /* posted by each lookup once it is released */

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
	struct addrinfo *found = calloc(1, sizeof *found + sizeof(union address));
	union address *address = (union address *)(found + 1);

	assert(found != NULL && service == NULL && hints->ai_family == AF_UNSPEC);
	while (sem_wait(&release_lookup) != 0)
		;
	sem_post(&lookup_done);
	if (strcmp(name, "known") != 0) {
		free(found);
		return EAI_NONAME;
	}
	*address = address_loopback(1, 0);
	found->ai_family = AF_INET;
	found->ai_addr = &address->any;
	*ret = found;
	return 0;
}

void freeaddrinfo(struct addrinfo *found)
{
	free(found);
}

struct lookup_result {
	unsigned calls;
	struct address_list found;
};

static void on_resolved(void *arg, const struct address_list *found)
{
	struct lookup_result *a = arg;

	a->calls++;
	if (found != NULL)
		a->found = *found;
}

static int setup(void **state)
{
	(void)state;
	return sem_init(&release_lookup, 0, 0) != 0 || sem_init(&lookup_done, 0, 0) != 0;
}

static int teardown(void **state)
{
	(void)state;
	return sem_destroy(&release_lookup) != 0 || sem_destroy(&lookup_done) != 0;
}

TEST_FIXTURE(setup, teardown);

/* Resolve host: start the lookup, unblock the fake resolver and run the loop to completion. */
static struct lookup_result resolve_host(const char *host)
{
	struct lookup_result result = {0};
	struct net_resolve *lookup;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(net_resolve_start(&loop, host, on_resolved, &result, &lookup), ST_OK);
	assert_int_equal(result.calls, 0);
	sem_post(&release_lookup);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(result.calls, 1);
	return result;
}

TEST(result_is_delivered_on_the_event_loop)
{
	struct lookup_result result = resolve_host("known");

	assert_int_equal(result.found.n, 1);
	assert_true(address_is_loopback(&result.found.addrs[0]));
	assert_int_equal(resolve_host("unknown").found.n, 0);
}

/* A node must be able to shut down while its DNS server is unreachable. */
TEST(canceled_lookup_does_not_keep_the_loop_alive)
{
	struct lookup_result result = {0};
	struct net_resolve *lookup;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(net_resolve_start(&loop, "known", on_resolved, &result, &lookup), ST_OK);
	net_resolve_cancel(lookup);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	sem_post(&release_lookup); /* the late result is discarded */
	while (sem_wait(&lookup_done) != 0)
		;
	assert_int_equal(result.calls, 0);
}

static void on_timeout(uv_timer_t *timer)
{
	*(bool *)timer->data = true;
}

/* A job for libuv's thread pool. It represents work, such as log writes, that a hung resolver must
 * not block. */
static void run_job(uv_work_t *work)
{
	*(bool *)work->data = true;
}

static void on_job_done(uv_work_t *work, int status)
{
	(void)work;
	assert_int_equal(status, 0);
}

TEST(hung_resolver_does_not_block_the_thread_pool)
{
	enum { LOOKUPS = 8 }; /* more than the number of pool threads */
	struct lookup_result results[LOOKUPS] = {0};
	struct net_resolve *lookups[LOOKUPS];
	bool expired = false;
	bool done = false;
	uv_timer_t timer = {.data = &expired};
	uv_work_t job = {.data = &done};
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	for (size_t i = 0; i < LOOKUPS; i++)
		assert_int_equal(
		    net_resolve_start(&loop, "known", on_resolved, &results[i], &lookups[i]),
		    ST_OK);
	assert_int_equal(uv_queue_work(&loop, &job, run_job, on_job_done), 0);
	assert_int_equal(uv_timer_init(&loop, &timer), 0);
	assert_int_equal(uv_timer_start(&timer, on_timeout, TIMEOUT_MS, 0), 0);
	while (!done && !expired)
		uv_run(&loop, UV_RUN_ONCE);
	assert_true(done);
	uv_close((uv_handle_t *)&timer, NULL);
	for (size_t i = 0; i < LOOKUPS; i++)
		sem_post(&release_lookup);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	for (size_t i = 0; i < LOOKUPS; i++)
		assert_true(results[i].calls == 1 && results[i].found.n == 1);
}
