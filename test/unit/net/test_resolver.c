/* Tests for asynchronous name resolution, including a resolver that hangs.
 *
 * The getaddrinfo() in this file overrides the one in libc. */
#include <assert.h>
#include <netdb.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/address.h"
#include "net/resolver.h"
#include "testing.h"

enum { PATIENCE_MS = 10000 };

static sem_t answer_now; /* each lookup blocks on this semaphore */
static sem_t answered;   /* posted by each lookup once it is released */

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret)
{
	struct addrinfo *found = calloc(1, sizeof *found + sizeof(union address));
	union address *address = (union address *)(found + 1);

	assert(found != NULL && service == NULL && hints->ai_family == AF_UNSPEC);
	while (sem_wait(&answer_now) != 0)
		;
	sem_post(&answered);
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

struct answer {
	unsigned times;
	struct address_list found;
};

static void on_answer(void *arg, const struct address_list *found)
{
	struct answer *a = arg;

	a->times++;
	if (found != NULL)
		a->found = *found;
}

static int setup(void **state)
{
	(void)state;
	return sem_init(&answer_now, 0, 0) != 0 || sem_init(&answered, 0, 0) != 0;
}

static int teardown(void **state)
{
	(void)state;
	return sem_destroy(&answer_now) != 0 || sem_destroy(&answered) != 0;
}

/* Resolve host: start the lookup, unblock the fake resolver and run the loop to completion. */
static struct answer ask(const char *host)
{
	struct answer answer = {0};
	struct net_resolve *question;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(net_resolve_start(&loop, host, on_answer, &answer, &question), ST_OK);
	assert_int_equal(answer.times, 0);
	sem_post(&answer_now);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(answer.times, 1);
	return answer;
}

static void the_answer_comes_in_the_loop(void **state)
{
	struct answer answer = ask("known");

	(void)state;
	assert_int_equal(answer.found.n, 1);
	assert_true(address_is_loopback(&answer.found.at[0]));
	assert_int_equal(ask("unknown").found.n, 0);
}

/* A node must be able to shut down while its DNS server is unreachable. */
static void nobody_waits_for_a_question_that_was_given_up(void **state)
{
	struct answer answer = {0};
	struct net_resolve *question;
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(net_resolve_start(&loop, "known", on_answer, &answer, &question), ST_OK);
	net_resolve_cancel(question);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	sem_post(&answer_now); /* the late result is discarded */
	while (sem_wait(&answered) != 0)
		;
	assert_int_equal(answer.times, 0);
}

static void late(uv_timer_t *timer)
{
	*(bool *)timer->data = true;
}

/* A job for libuv's thread pool. It represents work, such as log writes, that a hung resolver must
 * not block. */
static void work(uv_work_t *work)
{
	*(bool *)work->data = true;
}

static void worked(uv_work_t *work, int status)
{
	(void)work;
	assert_int_equal(status, 0);
}

static void a_silent_resolver_holds_up_nothing_else(void **state)
{
	enum { QUESTIONS = 8 }; /* more than the number of pool threads */
	struct answer answers[QUESTIONS] = {0};
	struct net_resolve *questions[QUESTIONS];
	bool expired = false;
	bool done = false;
	uv_timer_t timer = {.data = &expired};
	uv_work_t job = {.data = &done};
	uv_loop_t loop;

	(void)state;
	assert_int_equal(uv_loop_init(&loop), 0);
	for (size_t i = 0; i < QUESTIONS; i++)
		assert_int_equal(
		    net_resolve_start(&loop, "known", on_answer, &answers[i], &questions[i]),
		    ST_OK);
	assert_int_equal(uv_queue_work(&loop, &job, work, worked), 0);
	assert_int_equal(uv_timer_init(&loop, &timer), 0);
	assert_int_equal(uv_timer_start(&timer, late, PATIENCE_MS, 0), 0);
	while (!done && !expired)
		uv_run(&loop, UV_RUN_ONCE);
	assert_true(done);
	uv_close((uv_handle_t *)&timer, NULL);
	for (size_t i = 0; i < QUESTIONS; i++)
		sem_post(&answer_now);
	assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	for (size_t i = 0; i < QUESTIONS; i++)
		assert_true(answers[i].times == 1 && answers[i].found.n == 1);
}

#define RESOLVER_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
	    RESOLVER_TEST(the_answer_comes_in_the_loop),
	    RESOLVER_TEST(nobody_waits_for_a_question_that_was_given_up),
	    RESOLVER_TEST(a_silent_resolver_holds_up_nothing_else),
	};

	return RUN_TESTS(tests);
}
