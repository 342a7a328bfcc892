/* Lifecycle and event handling of an upstream instance: one stdio process or one HTTP session. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "mcp/client/client.h"
#include "os/subprocess_watchdog.h"
#include "upstream/internal.h"
#include "upstream/transport.h"

enum {
	NOTE_MAX = 255,   /* bytes of a stderr line that are logged */
	LINE_COST = 4096, /* per-line processing overhead, charged in bytes */
	/* Log and progress output that may accompany each response without counting as a flood. */
	RESPONSE_ALLOWANCE = 16 * LINE_COST,
};

/* --- Subscriptions and backoff --------------------------------------------------------------- */

static void watch(struct instance *r, const char *uri, bool wanted)
{
	const struct server *s = r->server;

	mcp_client_watch(r->client, uri, wanted, servers_now_ms(s->all) + s->time_ms);
}

void instance_watch(struct instance *r, const char *uri, bool wanted)
{
	if (wanted)
		(void)json_object_set_new(r->watched, uri, json_true());
	else
		(void)json_object_del(r->watched, uri);
	if (!r->ready)
		return;
	watch(r, uri, wanted);
	instance_turn(r);
}

void retry_failed(struct retry *r, int64_t now_ms, const char *why)
{
	const unsigned doublings = r->failures == 0 ? 0 : r->failures - 1;
	int64_t pause_ms = r->failures == 0 ? 0 : SERVER_PAUSE_MAX_MS;

	if (r->failures > 0 && doublings < 6)
		pause_ms = (int64_t)1000 << doublings;
	r->failures++;
	r->again_ms = now_ms + pause_ms;
	(void)snprintf(r->why, sizeof r->why, "%s", why);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

void instance_stop(struct instance *r)
{
	if (r->transport != NULL)
		transport_leave(r->transport);
	mcp_client_free(r->client);
	json_array_clear(r->questions);
	r->transport = NULL;
	r->client = NULL;
	r->ready = false;
	r->abandoned_until_ms = 0;
	r->forgot = r->forgot || (r->remembers && !r->server->shared);
	r->remembers = r->outdated = false;
}

/* Resend a call that is read-only or was not executed, restarting the instance if necessary. A call
 * is retried at most once, and not while an input request is pending. Returns true if it was
 * resent. */
static bool go_on(struct work *w, bool asks)
{
	struct instance *r = w->instance;
	char why[SERVERS_WHY_MAX];

	if (w->again || asks || (!w->call->offer->read_only && !w->undone) ||
	    (r->transport == NULL && !instance_start(r, why)))
		return false;
	w->again = true;
	w->undone = false;
	return work_send(w);
}

void instance_go_on(struct instance *r, bool came_up, const char *why)
{
	struct queue *front;
	struct queue works;

	queue_init(&works);
	while ((front = queue_front(&r->works)) != NULL) {
		queue_remove(front);
		queue_push(&works, front);
	}
	while ((front = queue_front(&works)) != NULL) {
		struct work *w = CONTAINER_OF(front, struct work, link);
		const bool asks = w->question != 0;

		w->question = 0;
		w->undone = w->undone || !came_up;
		queue_remove(front);
		queue_push(&r->works, front);
		if (w->result != NULL)
			work_end(w);
		else if (!came_up || !go_on(w, asks))
			work_lose(w, why);
	}
}

/* Handle an instance that exited or became unusable: stop it, then retry or fail its calls. */
static void over(struct instance *r, const char *why)
{
	struct server *s = r->server;
	const bool came_up = r->ready;

	server_log(s, SERVERS_WARNING, "%s", why);
	(void)snprintf(s->why, sizeof s->why, "%s", why);
	s->restarts++;
	retry_failed(came_up ? &r->retry : &s->retry, servers_now_ms(s->all), why);
	if (s->url != NULL) {
		s->own = false;
		s->looked_ms -= SERVER_LOOK_MS;
	}
	instance_stop(r);
	instance_go_on(r, came_up, why);
}

/* Stop reading while unsolicited output exceeds the budget, so that a flooding upstream cannot
 * monopolize the HTTP thread. */
static void update_throttle(struct instance *r)
{
	const bool over_budget = r->said > r->may_say;

	if (r->transport == NULL || over_budget == r->throttled)
		return;
	r->throttled = over_budget;
	transport_pause(r->transport, over_budget);
}

/* The current message answers a pending request. Clients determine the rate of those, so it does
 * not count against the budget. */
static void refund_response(struct instance *r)
{
	const size_t refund = r->message_cost + RESPONSE_ALLOWANCE;

	r->said -= r->said < refund ? r->said : refund;
	r->message_cost = 0;
}

/* Start a new throttling interval. The budget is halved for as long as the upstream exceeds it,
 * because the HTTP thread has other connections to serve. */
static void hear_again(struct instance *r)
{
	const bool too_much = r->said > r->may_say;

	r->said = 0;
	if (too_much && r->may_say > SERVER_SAID_MIN)
		r->may_say /= 2;
	else if (!too_much && r->may_say < SERVER_SAID_MAX)
		r->may_say *= 2;
	update_throttle(r);
}

static void on_said(void *arg, const char *line, size_t len, uint64_t origin)
{
	struct instance *r = arg;

	/* A sessionless upstream was replaced by one with sessions. Stop before the handshake
	 * completes and releases the queued calls. */
	if (instance_would_share_session(r)) {
		r->server->sessionless = false;
		mcp_client_fail(r->client, SERVER_SESSION_REQUIRED);
	}
	r->message_cost = len + LINE_COST;
	r->said += r->message_cost;
	if (!r->ready && !transport_remembers(r->transport))
		mcp_client_has_no_session(r->client);
	mcp_client_response_line(r->client, servers_now_ms(r->server->all), line, len, origin);
	instance_turn(r);
	r->message_cost = 0;
	update_throttle(r);
}

/* Log a line of upstream output, subject to a rate limit. */
static void log_line(struct server *s, const char *before, const char *line, size_t len)
{
	const int64_t now_ms = servers_now_ms(s->all);

	if (now_ms - s->lines_ms >= SERVER_LINES_MS) {
		s->lines_ms = now_ms;
		s->lines = 0;
	}
	if (++s->lines < SERVER_LINES_MAX)
		server_log(s, SERVERS_INFO, "%s%.*s", before, (int)len, line);
	else if (s->lines == SERVER_LINES_MAX)
		server_log(s, SERVERS_INFO, "it says more than is written here");
}

/* An MCP server logs to stderr, sometimes heavily, so stderr counts against the output budget. */
static void on_line(void *arg, const char *line, size_t len)
{
	struct instance *r = arg;
	struct server *s = r->server;
	const size_t n = len < NOTE_MAX ? len : NOTE_MAX;

	r->said += len + LINE_COST;
	update_throttle(r);
	if (strspn(line, " \t\r") < len)
		(void)snprintf(s->said, sizeof s->said, "%.*s", (int)n, line);
	log_line(s, "", line, n);
}

static void on_lost(void *arg, uint64_t request, const char *why, bool undone)
{
	struct instance *r = arg;

	mcp_client_lose(r->client, servers_now_ms(r->server->all), request, why, undone);
	instance_turn(r);
}

static void on_ended(void *arg, const char *why, uint64_t undone)
{
	struct instance *r = arg;
	struct work *w = undone == 0 ? NULL : instance_find_work(r, undone);
	const bool turning = r->turning;

	r->transport = NULL;
	if (w != NULL)
		w->undone = true;
	r->turning = true;
	over(r, why);
	r->turning = turning;
	instance_turn(r);
}

static bool is_read_only_request(void *arg, uint64_t request)
{
	const struct work *w = instance_find_work(arg, request);

	return w != NULL && w->call->offer->read_only;
}

static const char *is_too_soon(const struct instance *r, int64_t now_ms)
{
	if (r->server->common && now_ms - r->server->all->lived_ms >= CHILD_GUARD_PATIENCE_MS)
		return "this node stood still: another one may have it now";
	if (now_ms < r->retry.again_ms)
		return r->retry.why;
	return now_ms < r->server->retry.again_ms ? r->server->retry.why : NULL;
}

bool instance_start(struct instance *r, char ret_why[SERVERS_WHY_MAX])
{
	struct server *s = r->server;
	const int64_t now_ms = servers_now_ms(s->all);
	const struct transport_ops ops = {.arg = r,
	                                  .said = on_said,
	                                  .noted = on_line,
	                                  .lost = on_lost,
	                                  .ended = on_ended,
	                                  .is_read_only = is_read_only_request};
	const struct mcp_client_config client = {
	    .asks = !s->shared, .roots = s->forward_roots, .patience_ms = s->time_ms};
	const char *before = is_too_soon(r, now_ms);
	enum status st;

	if (before != NULL) {
		(void)snprintf(ret_why, SERVERS_WHY_MAX, "%s", before);
		return false;
	}
	(void)snprintf(ret_why, SERVERS_WHY_MAX, "%s", status_text(ST_NOMEM));
	st = mcp_client_new(&client, now_ms, &r->client);
	if (st == ST_OK)
		st = s->url != NULL ? transport_open_http(s, &ops, &r->transport, ret_why)
		                    : transport_open_process(s, &ops, &r->transport, ret_why);
	if (st == ST_OK) {
		r->began_ms = now_ms;
		r->said = 0;
		r->may_say = SERVER_SAID_MAX;
		r->throttled = false;
		return true;
	}
	mcp_client_free(r->client);
	r->client = NULL;
	(void)snprintf(s->why, sizeof s->why, "%s", ret_why);
	retry_failed(&s->retry, now_ms, ret_why);
	server_log(s, SERVERS_WARNING, "%s", ret_why);
	return false;
}

/* Each resource update reaches all nodes through the Raft log, so updates are coalesced and
 * published once per tick (ten times per second). */
static void tell_updated(struct instance *r)
{
	const struct servers_ops *ops = &r->server->all->ops;
	const char *uri;
	json_t *value;

	json_object_foreach (r->updated, uri, value)
		ops->updated(ops->arg, uri);
	json_object_clear(r->updated);
}

void instance_tick(struct instance *r, int64_t now_ms)
{
	if (r->client == NULL)
		return;
	hear_again(r);
	tell_updated(r);
	instance_end_held(r, now_ms);
	mcp_client_tick(r->client, now_ms);
	instance_turn(r);
	if (r->transport != NULL)
		transport_tick(r->transport);
	if (r->transport != NULL && queue_empty(&r->works) &&
	    (r->outdated || (!r->server->shared && now_ms - r->used_ms >= SERVER_IDLE_MS)))
		instance_stop(r);
}

/* --- Events from the upstream ---------------------------------------------------------------- */

static void tell_progress(struct call *c, json_t *params)
{
	const json_t *total = json_object_get(params, "total");

	call_progress(c, json_number_value(json_object_get(params, "progress")),
	              json_is_number(total) ? json_number_value(total) : -1,
	              json_string_value(json_object_get(params, "message")));
}

/* Deliver a log message through the recipient's newest call, or drop it if there is none. */
static void tell_log(struct instance *r, const struct mcp_client_event *e)
{
	const char *level = json_string_value(json_object_get(e->value, "level"));
	const uint64_t client = instance_find_recipient(r, e->origin);
	json_t *data = json_object_get(e->value, "data");

	for (struct queue *pos = r->works.prev; pos != &r->works && data != NULL; pos = pos->prev) {
		const struct work *w = CONTAINER_OF(pos, struct work, link);

		if (w->client != client)
			continue;
		call_log(w->call, level == NULL ? "info" : level, json_incref(data));
		return;
	}
}

/* The recipient is fixed on arrival, because the calls in flight may change while it is queued. */
static void queue_question(struct instance *r, const struct mcp_client_event *e)
{
	const uint64_t client = instance_find_recipient(r, e->origin);
	const char *method = json_string_value(json_object_get(e->value, "method"));

	if (client == CLIENT_UNKNOWN && !queue_empty(&r->works))
		log_line(r->server,
		         "rejected a request that cannot be attributed to one client: ", method,
		         strnlen(method, NOTE_MAX));
	(void)json_array_append_new(r->questions,
	                            json_pack("{s:I, s:I, s:O}", "number", (json_int_t)e->request,
	                                      "client", (json_int_t)client, "asked", e->value));
}

static void take_instructions(struct server *s, json_t *text)
{
	json_decref(s->instructions);
	s->instructions = NULL;
	if (json_string_length(text) > SERVER_INSTRUCTIONS_MAX)
		server_log(s, SERVERS_NOTICE, "its instructions are too long: passed over");
	else if (json_string_length(text) > 0)
		s->instructions = json_incref(text);
}

/* Handle a completed handshake. init_result is the upstream's result for initialize. */
static void on_ready(struct instance *r, const json_t *hello)
{
	const char *version =
	    json_string_value(json_object_get(json_object_get(hello, "serverInfo"), "version"));
	const char *uri;
	json_t *wanted;

	json_object_foreach (r->watched, uri, wanted)
		watch(r, uri, true);
	(void)snprintf(r->server->version, sizeof r->server->version, "%s",
	               version == NULL ? "" : version);
	r->ready = true;
	if (instance_runs(r))
		r->server->sessionless = !transport_remembers(r->transport);
	take_instructions(r->server, json_object_get(hello, "instructions"));
	r->server->retry.failures = 0;
	server_log(r->server, SERVERS_INFO, "up after %" PRId64 " ms",
	           servers_now_ms(r->server->all) - r->began_ms);
}

/* Deliver progress, a result or an error to a call. uc is NULL if the call has already finished. */
static void act_on_work(struct work *w, const struct mcp_client_event *e)
{
	if (w == NULL)
		return;
	if (e->type == MCP_SERVER_PROGRESS)
		tell_progress(w->call, e->value);
	else if (e->type == MCP_SERVER_ANSWERS)
		work_take_result(w, e->value);
	else
		work_refuse(w, e->value);
}

static void take_lists(struct instance *r, json_t *lists)
{
	struct server *s = r->server;
	const struct servers_ops *ops = &s->all->ops;

	s->own = true;
	(void)json_object_set_new(lists, "version", json_string(s->version));
	(void)json_object_set_new(lists, "sessionless", json_boolean(s->sessionless));
	if (server_listed(s, lists, r->taken))
		ops->told(ops->arg, s->name, lists);
}

/* Handle a request whose response will never arrive. A read-only call is retried on the same
 * transport. */
static void lose(struct work *w, const struct mcp_client_event *e)
{
	if (w == NULL)
		return;
	w->undone = e->undone;
	if (!e->undone)
		work_mark_abandoned(w);
	if (e->undone || !go_on(w, w->question != 0))
		work_lose(w, e->why);
}

static void act(struct instance *r, const struct mcp_client_event *e)
{
	switch (e->type) {
	case MCP_SERVER_IS_TOLD:
		transport_say(r->transport, e->text.at, e->text.len);
		break;
	case MCP_SERVER_READY:
		on_ready(r, e->value);
		break;
	case MCP_SERVER_LISTS:
		take_lists(r, e->value);
		break;
	case MCP_SERVER_ANSWERS:
	case MCP_SERVER_REFUSES:
		refund_response(r);
		act_on_work(instance_find_work(r, e->request), e);
		break;
	case MCP_SERVER_PROGRESS:
		act_on_work(instance_find_work(r, e->request), e);
		break;
	case MCP_SERVER_LOSES:
		lose(instance_find_work(r, e->request), e);
		break;
	case MCP_SERVER_LOGS:
		tell_log(r, e);
		break;
	case MCP_SERVER_ASKS:
		queue_question(r, e);
		break;
	case MCP_SERVER_UPDATES:
		if (json_object_get(r->watched, json_string_value(e->value)) != NULL)
			(void)json_object_set_new(r->updated, json_string_value(e->value),
			                          json_true());
		break;
	case MCP_SERVER_NOISE:
		log_line(r->server, "no message of MCP: ", e->why, strlen(e->why));
		break;
	case MCP_SERVER_FAILED:
		over(r, e->why);
		break;
	}
}

void instance_turn(struct instance *r)
{
	struct mcp_client_event e;

	if (r->turning)
		return;
	r->turning = true;
	while (r->client != NULL) {
		if (mcp_client_next(r->client, &e))
			act(r, &e);
		else if (!instance_ask_next(r))
			break;
	}
	r->turning = false;
}
