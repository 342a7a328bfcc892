/* What waits while the peer link is full. */
#include "gateway/call/backlog.h"

#include <stdlib.h>

#include "gateway/call/call.h"
#include "gateway/call/forwarded.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { PEER = 2, ALICE = 1, BOB = 2, MIB = 1 << 20, MESSAGE_MAX = 16 * MIB };

static struct call_table table;
static struct gateway gateway = {.calls = &table};
static bool link_is_full;
static unsigned sent;
static unsigned warnings;

/* NOLINTBEGIN(misc-use-internal-linkage,readability-identifier-naming): for the linker's --wrap */
enum status __wrap_frontend_peer_send(struct frontend *f, uint64_t process,
                                      struct bytes_view header, struct bytes_view payload);
void __wrap_frontend_log(struct frontend *f, enum log_level level, const char *format, ...);

enum status __wrap_frontend_peer_send(struct frontend *f, uint64_t process,
                                      struct bytes_view header, struct bytes_view payload)
{
	(void)f;
	(void)process;
	(void)header;
	(void)payload;
	sent += !link_is_full;
	return link_is_full ? ST_LIMIT : ST_OK;
}

void __wrap_frontend_log(struct frontend *f, enum log_level level, const char *format, ...)
{
	(void)f;
	(void)format;
	warnings += level == LOG_WARNING;
}

/* NOLINTEND(misc-use-internal-linkage,readability-identifier-naming) */

static bool send_message(enum peer_message_type type, size_t len, uint8_t group)
{
	static uint8_t payload[MESSAGE_MAX];
	const struct forwarded_message message = {.type = type, .payload = {payload, len}};

	return backlog_send_for(&gateway, PEER, &message, group);
}

static int setup(void **state)
{
	(void)state;
	queue_init(&table.backlog.messages);
	link_is_full = true;
	sent = warnings = 0;
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	backlog_clear(&gateway);
	return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(results_do_not_displace_notifications)
{
	unsigned results = 0;

	while (send_message(FORWARD_RESPONSE, MESSAGE_MAX, ALICE))
		results++;
	assert_true(send_message(FORWARD_NOTIFY, 100, ALICE));
	assert_true(send_message(FORWARD_NOTIFY, MESSAGE_MAX, BOB));
	link_is_full = false;
	backlog_flush(&gateway);
	assert_int_equal(sent, results + 2);
	assert_int_equal(warnings, 0);
}

TEST(flood_that_does_not_pause_is_limited_and_reported)
{
	for (unsigned flood = 1; flood <= 2; flood++) {
		link_is_full = true;
		while (send_message(FORWARD_NOTIFY, MIB, ALICE))
			continue;
		assert_false(send_message(FORWARD_NOTIFY, MIB, ALICE));
		assert_int_equal(warnings, flood);
		assert_true(send_message(FORWARD_RESPONSE, MESSAGE_MAX, ALICE));
		assert_true(send_message(FORWARD_NOTIFY, MIB, BOB));
		link_is_full = false;
		backlog_flush(&gateway);
	}
}
