/* When the write-ahead record of a logged call is deleted. The tests play the store and the disk.
 */
#include "gateway/audit/write_ahead.h"

#include "gateway/audit/log.h"
#include "gateway/core/state.h"
#include "lib/os/line_writer.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

static constexpr int64_t tick_us = 100000;

static struct gateway gateway;
static struct audit_log audit;
static int64_t now_us;
static uint64_t lines; /* appended to the file */
static struct state_write *pending_put;
static unsigned deletions;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

#define WRAP(type, name, parameters)   \
	type __wrap_##name parameters; \
	type __wrap_##name parameters

#define UNUSED __attribute__((unused))

/* NOLINTBEGIN(misc-use-internal-linkage): the linker needs these functions */
WRAP(int64_t, frontend_now_us, (UNUSED const struct frontend *f))
{
	return now_us;
}

/* A process without an ID does not look for the records of others. */
WRAP(uint64_t, frontend_process_id, (UNUSED const struct frontend *f))
{
	return 0;
}

WRAP(uint32_t, frontend_state_version, (UNUSED const struct frontend *f))
{
	return STATE_VERSION_0_12;
}

WRAP(bool, frontend_is_draining, (UNUSED const struct frontend *f))
{
	return false;
}

WRAP(struct state *, frontend_state, (UNUSED struct frontend * f))
{
	return NULL;
}

WRAP(struct bytes_view, audit_log_format,
     (UNUSED struct audit_log * log, UNUSED const struct call_record *record))
{
	return text_view("{}\n");
}

WRAP(struct line_writer_status, line_writer_status, (UNUSED struct line_writer * writer))
{
	return (struct line_writer_status){.appended = lines};
}

WRAP(void, state_put,
     (UNUSED struct state * s, struct state_write *write, UNUSED const struct command_key *key,
      UNUSED struct bytes_view value))
{
	pending_put = write;
}

WRAP(void, state_unset,
     (UNUSED struct state * s, UNUSED struct state_write *write,
      UNUSED const struct command_key *key))
{
	deletions++;
}

/* NOLINTEND(misc-use-internal-linkage) */

static void on_stored(UNUSED void *arg, bool may_run)
{
	assert_true(may_run);
}

static void run_call(void)
{
	struct audit_entry *entry =
	    write_ahead_begin(&audit, &(struct call_record){0}, on_stored, NULL);

	pending_put->done(pending_put, ST_OK, &(struct store_reply){.result = RESULT_OK});
	lines++;
	write_ahead_finish(entry, true);
}

/* Run a tick half an interval from now, by which time this many lines are durable. */
static void tick(uint64_t durable)
{
	now_us += tick_us / 2;
	audit.files[AUDIT_MAIN].durable = durable;
	write_ahead_tick(&audit);
}

static int setup(UNUSED void **state)
{
	audit = (struct audit_log){.gateway = &gateway};
	audit.files[AUDIT_MAIN].writer = (struct line_writer *)&lines;
	write_ahead_init(&audit.write_ahead);
	now_us = 100 * tick_us;
	lines = deletions = 0;
	return 0;
}

static int teardown(UNUSED void **state)
{
	write_ahead_close(&audit.write_ahead);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* The leader is then still holding the record of the call's delivery. */
TEST(record_of_an_isolated_call_is_deleted_on_the_next_tick)
{
	for (unsigned calls = 1; calls <= 3; calls++) {
		run_call();
		tick(lines);
		assert_int_equal(deletions, calls);
		now_us += 10 * tick_us;
	}
}

TEST(record_is_kept_until_its_line_is_durable)
{
	run_call();
	for (unsigned i = 0; i < 10; i++)
		tick(0);
	assert_int_equal(deletions, 0);
	tick(lines);
	assert_int_equal(deletions, 1);
}

TEST(deletions_of_frequent_calls_share_the_commit_of_the_next_record)
{
	run_call();
	tick(lines);
	for (unsigned i = 0; i < 10; i++) {
		run_call();
		assert_int_equal(deletions, lines - 1);
		tick(lines);
		assert_int_equal(deletions, lines - 1);
	}
	for (unsigned i = 0; i < 4; i++)
		tick(lines);
	assert_int_equal(deletions, lines);
}
