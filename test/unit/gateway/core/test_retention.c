/* The gateway writes data with the lifetimes that SECURITY.md states. The store's tests show that
 * it honors them, and the simulator checks those of call journals. */
#include <string.h>

#include "auth/identity/tables.h"
#include "gateway/auth/last_use.h"
#include "gateway/catalog/changes.h"
#include "gateway/core/append.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/placement/notice.h"
#include "gateway/transport/legacy_sse.h"
#include "gateway/transport/request.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

#define NOW_MS          1766000000000LL
#define FIVE_MINUTES_MS (5 * 60 * 1000)
#define YEAR_MS         (365 * 24 * 3600 * 1000LL)

static struct lifetime appended; /* the lifetime of the last event */
static struct table_request put; /* the last write to a table; its pointers are invalid */
static unsigned n_puts;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

int64_t __wrap_frontend_now_us(const struct frontend *f);
int64_t __wrap_frontend_agreed_wall_ms(const struct frontend *f);
bool __wrap_frontend_is_serving(const struct frontend *f);
void __wrap_frontend_table_submit(struct frontend *f, struct replica_request *req,
                                  const struct table_request *request);
void __wrap_append_begin(struct append *a);
size_t __wrap_append_backlog(const struct gateway *gw, const struct session_id *session,
                             uint32_t stream);

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return 1;
}

int64_t __wrap_frontend_agreed_wall_ms(const struct frontend *f)
{
	(void)f;
	return NOW_MS;
}

bool __wrap_frontend_is_serving(const struct frontend *f)
{
	(void)f;
	return true;
}

void __wrap_frontend_table_submit(struct frontend *f, struct replica_request *req,
                                  const struct table_request *request)
{
	(void)f;
	(void)req;
	put = *request;
	n_puts++;
}

void __wrap_append_begin(struct append *a)
{
	appended = a->lifetime;
	queue_init(&a->retry_link);
	append_free(a);
}

size_t __wrap_append_backlog(const struct gateway *gw, const struct session_id *session,
                             uint32_t stream)
{
	(void)gw;
	(void)session;
	(void)stream;
	return 0;
}

/* --- Tests ----------------------------------------------------------------------------------- */

static void assert_lasts_five_minutes(struct lifetime *lifetime)
{
	assert_int_equal(lifetime->kind, LIFETIME_EVENT);
	assert_int_equal(lifetime->value, FIVE_MINUTES_MS);
	lifetime->value = 0;
}

TEST(legacy_sse_message_lasts_five_minutes)
{
	static const char message[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"result\":{}}";
	struct gateway gateway = {.process = 1};
	struct mcp_request request = {.gateway = &gateway};
	struct response_sink *sink = legacy_sse_open_sink(&request);

	sink->send(sink, (struct bytes_view){(const uint8_t *)message, strlen(message)});
	sink->end(sink);
	assert_lasts_five_minutes(&appended);
}

TEST(notification_lasts_five_minutes)
{
	struct gateway gateway = {.process = 1};

	catalog_changes_new(&gateway, NULL);
	catalog_change_broadcast(&gateway, NULL, "file:///updated");
	catalog_changes_free(gateway.changes);
	assert_lasts_five_minutes(&appended);
}

TEST(notice_of_a_subscription_lasts_five_minutes)
{
	struct append append = {.gateway = NULL};

	notice_prepare_append(&append, NULL, &(struct session_id){{1}},
	                      &(struct notice){.type = NOTICE_SUBSCRIBE});
	buf_close(&append.event);
	assert_lasts_five_minutes(&append.lifetime);
}

TEST(last_use_lasts_a_year)
{
	struct last_use uses;

	last_use_init(&uses, NULL, &last_use_table);
	last_use_note(&uses, "alice", &(struct caller){.identity.user = "alice"});
	last_use_close(&uses);
	assert_int_equal(put.lifetime_ms, YEAR_MS);
	assert_int_equal(put.expires_ms, NOW_MS + YEAR_MS);
}

TEST(key_use_lasts_14_days)
{
	const int64_t kept_ms = 14 * 86400000LL;
	struct last_use uses;

	last_use_init(&uses, NULL, &key_uses_table);
	last_use_note(&uses, "0123456789ab", NULL);
	last_use_close(&uses);
	assert_int_equal(put.lifetime_ms, kept_ms);
	assert_int_equal(put.expires_ms, NOW_MS + kept_ms);
}

TEST(last_uses_of_a_crowd_are_written_one_per_tick)
{
	enum { USERS = 100, BURST = 64 };
	const struct ipc_reply written = {.st = ST_OK};
	struct last_use uses;

	n_puts = 0;
	last_use_init(&uses, NULL, &key_uses_table);
	for (unsigned i = 0; i < USERS; i++) {
		last_use_note(&uses, (char[]){(char)(i + 1), '\0'}, NULL);
		if (n_puts > i)
			uses.write.on_reply(&uses.write, &written);
	}
	for (unsigned i = BURST; i < USERS; i++) {
		assert_int_equal(n_puts, i);
		last_use_tick(&uses);
		uses.write.on_reply(&uses.write, &written);
	}
	assert_int_equal(n_puts, USERS);
	last_use_close(&uses);
}
