#include "node/feature/account/failure_search.h"

#include <sys/param.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/gaps.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "telemetry/audit/line_filter.h"

/* A peer message has its type, the search's u64 ID, and JSON. FAILURES_QUERY has {"user": NAME},
 * and "gaps": true for release 0.11.0. FAILURES_REPLY has an array of records, which ends with an
 * object from record_gap_encode(). */
enum {
	MESSAGE_BYTES_MAX = 1 << 20,
	SEARCH_TIMEOUT_US = 1000000,
};

static const char *record_time(const json_t *record)
{
	return json_get_str(record, "time");
}

/* Insert a record into an array of the newest ones, unless it is there already. */
static void keep_newest(json_t *records, json_t *record)
{
	size_t position = 0;
	json_t *other;
	size_t i;

	json_array_foreach (records, i, other) {
		if (json_equal(other, record) == 1)
			return;
		if (strcmp(record_time(other), record_time(record)) > 0)
			position = i + 1;
	}
	(void)json_array_insert(records, position, record);
	(void)json_array_remove(records, FAILURES_MAX);
}

/* Return a new array with this node's reply. */
static json_t *find_local(struct frontend *f, const char *user)
{
	json_auto_t *filter =
	    json_pack("{s:s, s:b, s:i}", "user", user, "unsuccessful", 1, "limit", FAILURES_MAX);
	json_t *records = json_array();
	AUTO_BUF lines = buf_with_limit(SIZE_MAX);
	struct record_gap gap;

	if (filter != NULL) /* NULL would match every user */
		gateway_find_recent_calls(gateway_of(f), filter, &lines);
	for (size_t at = 0; at < lines.len;) {
		const uint8_t *end = memchr(lines.base + at, '\n', lines.len - at);
		const size_t len = end == NULL ? lines.len - at : (size_t)(end - lines.base) - at;
		json_auto_t *record = audit_line_parse((struct bytes_view){lines.base + at, len});

		keep_newest(records, record);
		at += len + 1;
	}
	gap = gateway_find_gap_in_memory(gateway_of(f), filter);
	(void)json_array_append_new(records, record_gap_encode(&gap));
	return records;
}

static void add_records(struct failure_search *search, const json_t *reply)
{
	json_t *item;
	size_t i;

	json_array_foreach (reply, i, item) {
		if (json_object_get(item, "before_ms") == NULL)
			keep_newest(search->records, item);
		search->gap_before_ms = MAX(search->gap_before_ms, json_get_int(item, "before_ms"));
	}
	search->n_silent--;
}

/* Takes ownership of body. A message that cannot be sent makes its search time out. */
static void send_message(struct frontend *f, uint64_t process, uint8_t type, uint64_t id,
                         json_t *body)
{
	AUTO_BUF message = buf_with_limit(MESSAGE_BYTES_MAX);

	buf_u8(&message, type);
	buf_u64(&message, id);
	json_write(&message, body);
	if (buf_status(&message) == ST_OK)
		(void)!frontend_peer_send(f, process, buf_view(&message), (struct bytes_view){0});
}

static void finish(struct failure_search *search)
{
	queue_remove(&search->round.link);
	search->on_done(search);
}

void failure_search_start(struct frontend *f, struct failure_search *search, const char *user)
{
	struct failure_searches *searches = frontend_service_arg(f, failure_search_service.name);
	const size_t n_members = gateway_count_record_keepers(gateway_of(f));
	json_auto_t *own = find_local(f, user);
	struct peer_set *asked = &search->round.awaited;

	search->round.id = frontend_random(f);
	search->round.deadline_us = frontend_now_us(f) + SEARCH_TIMEOUT_US;
	search->records = json_array();
	asked->n = frontend_peer_list(f, asked->processes, MEMBERS_MAX);
	search->n_silent = MAX(n_members, asked->n + 1); /* only serving ones are asked */
	add_records(search, own);
	queue_push(&searches->open, &search->round.link);
	for (size_t i = 0; i < asked->n; i++)
		send_message(f, asked->processes[i], FAILURES_QUERY, search->round.id,
		             json_pack("{s:s, s:b}", "user", user, "gaps", true));
	if (asked->n == 0)
		finish(search);
}

void failure_search_close(struct failure_search *search)
{
	queue_remove(&search->round.link);
	json_decref(search->records);
}

static void on_peer_message(void *arg, uint64_t from, struct bytes_view message)
{
	struct failure_searches *searches = arg;
	const enum peer_message_type type = (enum peer_message_type)message.at[0];
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	struct failure_search *search;
	const char *user;
	json_auto_t *body = NULL;
	uint64_t id;

	if (cursor_u64(&c, &id) != ST_OK || message.len > MESSAGE_BYTES_MAX)
		return;
	body = json_loadb((const char *)c.at, c.left, 0, NULL);
	user = json_opt_str(body, "user");
	if (type == FAILURES_QUERY && user != NULL)
		send_message(searches->frontend, from, FAILURES_REPLY, id,
		             find_local(searches->frontend, user));
	search = type == FAILURES_REPLY ? peer_round_take_reply(&searches->open, id, from) : NULL;
	if (search == NULL)
		return;
	add_records(search, body);
	if (search->round.awaited.n == 0)
		finish(search);
}

static void finish_overdue(void *arg)
{
	struct failure_searches *searches = arg;
	struct frontend *f = searches->frontend;
	struct peer_set serving;

	serving.n = frontend_peer_list(f, serving.processes, MEMBERS_MAX);
	QUEUE_EACH (struct failure_search, search, &searches->open, round.link) {
		if (peer_round_is_over(&search->round, &serving, frontend_now_us(f)))
			finish(search);
	}
}

static enum status open_searches(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct failure_searches *searches = arg;

	(void)loop;
	searches->frontend = f;
	queue_init(&searches->open);
	return ST_OK;
}

const struct frontend_service_ops failure_search_service = {
    .name = "failure_search",
    .open = open_searches,
    .tick = finish_overdue,
    .on_peer_message = {[PEER_HANDLER_FAILURES] = on_peer_message}};
