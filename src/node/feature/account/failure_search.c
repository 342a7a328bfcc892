#include "node/feature/account/failure_search.h"

#include <sys/param.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/gaps.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "telemetry/audit/line_filter.h"

/* A peer message has its type, the search's u64 ID, and JSON: {"user": NAME} in FAILURES_QUERY, and
 * an array of records in FAILURES_REPLY. If the query has "gaps": true, the array ends with an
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
static json_t *find_local(struct frontend *f, const char *user, bool with_gap)
{
	json_auto_t *filter =
	    json_pack("{s:s, s:b, s:i}", "user", user, "unsuccessful", 1, "limit", FAILURES_MAX);
	json_t *records = json_array();
	AUTO_BUF lines = buf_with_limit(SIZE_MAX);

	if (filter != NULL) /* NULL would match every user */
		gateway_find_recent_calls(gateway_of(f), filter, &lines);
	for (size_t at = 0; at < lines.len;) {
		const uint8_t *end = memchr(lines.base + at, '\n', lines.len - at);
		const size_t len = end == NULL ? lines.len - at : (size_t)(end - lines.base) - at;
		json_auto_t *record = audit_line_parse((struct bytes_view){lines.base + at, len});

		keep_newest(records, record);
		at += len + 1;
	}
	if (with_gap) {
		const struct record_gap gap = gateway_find_gap_in_memory(gateway_of(f), filter);

		(void)json_array_append_new(records, record_gap_encode(&gap));
	}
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
	queue_remove(&search->link);
	search->on_done(search);
}

void failure_search_start(struct frontend *f, struct failure_search *search, const char *user)
{
	struct failure_searches *searches = frontend_service_arg(f, failure_search_service.name);
	const size_t n_members = gateway_count_record_keepers(gateway_of(f));
	json_auto_t *own = find_local(f, user, true);

	search->id = frontend_random(f);
	search->deadline_us = frontend_now_us(f) + SEARCH_TIMEOUT_US;
	search->records = json_array();
	search->n_waiting = frontend_peer_list(f, search->waiting, MEMBERS_MAX);
	search->n_silent = MAX(n_members, search->n_waiting + 1); /* only serving ones are asked */
	add_records(search, own);
	queue_push(&searches->open, &search->link);
	for (size_t i = 0; i < search->n_waiting; i++)
		send_message(f, search->waiting[i], FAILURES_QUERY, search->id,
		             json_pack("{s:s, s:b}", "user", user, "gaps", true));
	if (search->n_waiting == 0)
		finish(search);
}

void failure_search_close(struct failure_search *search)
{
	queue_remove(&search->link);
	json_decref(search->records);
}

static void add_reply(struct failure_search *search, uint64_t from, const json_t *records)
{
	for (size_t node = 0; node < search->n_waiting; node++) {
		if (search->waiting[node] != from)
			continue;
		add_records(search, records);
		search->waiting[node] = search->waiting[--search->n_waiting];
		if (search->n_waiting == 0)
			finish(search);
		return;
	}
}

static void on_peer_message(void *arg, uint64_t from, struct bytes_view message)
{
	struct failure_searches *searches = arg;
	const enum peer_message_type type = (enum peer_message_type)message.at[0];
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	const char *user;
	json_auto_t *body = NULL;
	uint64_t id;

	if (cursor_u64(&c, &id) != ST_OK || message.len > MESSAGE_BYTES_MAX)
		return;
	body = json_loadb((const char *)c.at, c.left, 0, NULL);
	user = json_opt_str(body, "user");
	if (type == FAILURES_QUERY && user != NULL)
		send_message(searches->frontend, from, FAILURES_REPLY, id,
		             find_local(searches->frontend, user, json_get_bool(body, "gaps")));
	QUEUE_EACH (struct failure_search, search, &searches->open, link) {
		if (type == FAILURES_REPLY && search->id == id) {
			add_reply(search, from, body);
			break;
		}
	}
}

static void finish_overdue(void *arg)
{
	struct failure_searches *searches = arg;
	struct failure_search *oldest;

	while ((oldest = QUEUE_FIRST(struct failure_search, &searches->open, link)) != NULL) {
		if (oldest->deadline_us > frontend_now_us(searches->frontend))
			return;
		finish(oldest);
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
