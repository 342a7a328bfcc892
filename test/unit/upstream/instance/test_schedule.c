/* How much work idle instances cause in a tick, also when one event concerns all of them. */
#include "upstream/instance/schedule.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <uv.h>

#include "lib/base/json_text.h"
#include "mcp/client/client.h"
#include "upstream/catalog.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/instance.h"
#include "upstream/instance/lists.h"
#include "upstream/instance/pinning.h"
#include "upstream/instance/state.h"
#include "upstream/reload.h"
#include "upstream/stats.h"
#include "upstream/transport/http.h"
#include "upstream/transport/transport.h"
#include "upstream/upstream.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

#define UNUSED __attribute__((unused))

enum { HERD = 100, TICK_MS = 100, TICKS_PER_S = 10 };

/* An instance, and the server's side of its session. */
struct session {
	struct transport transport; /* must be first */
	struct instance *inst;
	uint64_t tools_id; /* of the unanswered request for that list, or 0 */
	uint64_t prompts_id;
};

static struct fixture {
	uv_loop_t loop;
	struct upstream_set *set;
	struct catalog *own;
	struct upstream *popular;
	struct session sessions[HERD + 1]; /* the last one is with another upstream */
	const char *tools;
	json_t *overrides; /* stored last */
	int64_t now_ms;
	bool is_denied;
	unsigned checks;
	unsigned ticks;
	unsigned lists;
	unsigned stops;
} f;

static int64_t get_time_us(UNUSED void *arg)
{
	return f.now_ms * 1000;
}

static void on_log(UNUSED void *arg, UNUSED enum upstream_log_level level, UNUSED const char *text)
{
}

static void on_poll(UNUSED void *arg, UNUSED struct provider *provider, UNUSED bool placed_here)
{
}

static void on_publish(UNUSED void *arg, UNUSED struct provider *provider, UNUSED json_t *lists)
{
}

static bool has_lost_access(UNUSED void *arg, UNUSED const struct caller *owner,
                            UNUSED const char *upstream)
{
	f.checks++;
	return f.is_denied;
}

static bool on_overrides(UNUSED void *arg, UNUSED struct provider *provider,
                         UNUSED const struct affinity_key *owner, UNUSED bool is_lister,
                         const struct overrides *overrides)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	overrides_encode(&text, overrides);
	json_decref(f.overrides);
	f.overrides = json_loadb((const char *)text.base, text.len, 0, NULL);
	return false;
}

static void on_send(struct transport *transport, const struct mcp_outgoing *message)
{
	if (strcmp(message->rpc.method, "prompts/list") == 0)
		((struct session *)transport)->prompts_id = message->request_id;
	if (strcmp(message->rpc.method, "tools/list") == 0) {
		((struct session *)transport)->tools_id = message->request_id;
		f.lists++;
	}
}

static void on_tick(UNUSED struct transport *transport)
{
	f.ticks++;
}

static bool has_state(UNUSED const struct transport *transport)
{
	return true;
}

static void on_close(UNUSED struct transport *transport)
{
	f.stops++;
}

static void receive(const struct session *session, const char *text)
{
	const struct mcp_incoming message = {.text = {(const uint8_t *)text, strlen(text)}};

	mcp_client_feed_message(session->inst->client, f.now_ms, &message);
	instance_process_events(session->inst);
}

static void respond(const struct session *session, uint64_t *id, const char *result)
{
	char text[256];

	if (*id == 0)
		return;
	(void)snprintf(text, sizeof text, "{\"jsonrpc\":\"2.0\",\"id\":%d,\"result\":%s}", (int)*id,
	               result);
	*id = 0;
	receive(session, text);
}

static void announce_change(size_t sessions)
{
	for (size_t i = 0; i < sessions; i++)
		receive(&f.sessions[i],
		        "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/tools/list_changed\"}");
}

static void tick(void)
{
	f.now_ms += TICK_MS;
	upstream_set_tick(f.set);
}

/* Run ticks and answer all requests. Returns the most that *counter has grown in one of them. */
static unsigned run(unsigned ticks, const unsigned *counter)
{
	unsigned most = 0;

	for (unsigned i = 0; i < ticks; i++) {
		const unsigned before = *counter;

		tick();
		for (struct session *session = f.sessions; session <= f.sessions + HERD;
		     session++) {
			respond(session, &session->tools_id, f.tools);
			respond(session, &session->prompts_id, "{\"prompts\":[]}");
		}
		most = MAX(most, *counter - before);
	}
	return most;
}

static void start(struct upstream *up, uint8_t number)
{
	static const struct transport_type type = {on_send, NULL, on_tick, has_state, on_close};
	const struct mcp_client_config config = {.timeout_ms = 60000};
	struct instance *inst =
	    upstream_assign_instance(up, &(struct affinity_key){.id = {1, number}});

	f.sessions[number] = (struct session){.transport = {&type}, .inst = inst};
	instance_set_principal(inst, "user:alice");
	inst->client = mcp_client_new(&config, f.now_ms);
	inst->transport = &f.sessions[number].transport;
	inst->state = INSTANCE_STARTING;
	respond(
	    &f.sessions[number], &(uint64_t){1},
	    "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{\"tools\":{},\"prompts\":{}}}");
}

/* Start the instances, and let them doze off. */
static int setup(UNUSED void **state)
{
	static const struct upstream_set_ops ops = {.log = on_log,
	                                            .now_us = get_time_us,
	                                            .poll_cluster = on_poll,
	                                            .publish_lists = on_publish,
	                                            .has_lost_access = has_lost_access,
	                                            .store_overrides = on_overrides};
	const struct upstream_set_options options = {.idle_timeout_ms =
	                                                 2 * (int64_t)UPSTREAM_REFRESH_MS};
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	FILE *file = fdopen(mkstemp(path), "w");
	char error[UPSTREAM_REASON_MAX];
	enum status st;

	assert_non_null(file);
	(void)fputs("{\"mcpServers\": {\"other\": {\"url\": \"http://127.0.0.1:1\"}, "
	            "\"popular\": {\"url\": \"http://127.0.0.1:1\", \"type\": \"sse\", "
	            "\"pins\": {\"tools\": {}}}}}",
	            file);
	assert_int_equal(fclose(file), 0);
	f = (struct fixture){.now_ms = 1000000, .tools = "{\"tools\":[]}"};
	st = upstream_set_open(path, &options, &ops, &f.set, error);
	(void)remove(path);
	assert_int_equal(st, ST_OK);
	assert_int_equal(uv_loop_init(&f.loop), 0);
	f.own = catalog_new();
	upstream_set_start(f.set, &f.loop, &ops, f.own);
	f.set->held = true; /* so it starts no spares */
	f.popular = (struct upstream *)upstream_set_find(f.set, "popular", strlen("popular"));
	for (unsigned i = 0; i < HERD; i++)
		start(f.popular, (uint8_t)i);
	start((struct upstream *)upstream_set_find(f.set, "other", strlen("other")), HERD);
	(void)run(3 * TICKS_PER_S, &f.ticks);
	f.ticks = f.lists = 0;
	return 0;
}

static int teardown(UNUSED void **state)
{
	upstream_set_close(f.set);
	(void)uv_run(&f.loop, UV_RUN_DEFAULT);
	upstream_set_free(f.set);
	catalog_free(f.own);
	json_decref(f.overrides);
	return uv_loop_close(&f.loop);
}

TEST_FIXTURE(setup, teardown);

/* Look up the instance as a call does. */
static struct instance *assign(size_t number)
{
	return upstream_assign_instance(f.popular, &f.sessions[number].inst->owner);
}

TEST(idle_instance_gets_one_tick_per_second)
{
	(void)run(5 * TICKS_PER_S, &f.ticks);
	assert_int_equal(f.ticks, 5 * (HERD + 1));
}

TEST(late_tick_does_not_wake_all_instances)
{
	f.now_ms += 2 * DOZE_MS;
	assert_in_range(run(TICKS_PER_S, &f.ticks), 1, HERD / 3);
	assert_int_equal(f.ticks, HERD + 1);
}

TEST(dozing_instance_loses_access_after_four_checks)
{
	f.is_denied = true;
	(void)run(4 * TICKS_PER_S, &f.stops);
	assert_int_equal(f.stops, HERD + 1);
}

TEST(idle_session_is_checked_every_ten_seconds)
{
	(void)run(25 * TICKS_PER_S, &f.checks);
	f.checks = f.ticks = 0;
	(void)run(20 * TICKS_PER_S, &f.checks);
	assert_int_equal(f.checks, 2 * (HERD + 1));
	assert_int_equal(f.ticks, 2 * (HERD + 1));
	f.is_denied = true;
	(void)run(13 * TICKS_PER_S, &f.stops);
	assert_int_equal(f.stops, HERD + 1);
}

static void fall_asleep(void)
{
	(void)run(25 * TICKS_PER_S, &f.ticks);
	assert_int_equal(f.popular->n_sleeping, HERD);
	f.ticks = 0;
}

static unsigned count_sessions(void)
{
	struct upstream_stats stats;

	upstream_get_stats(f.popular, &stats);
	assert_int_equal(stats.clients, stats.processes);
	return stats.clients;
}

TEST(sleeping_session_is_counted_and_ends_at_once)
{
	fall_asleep();
	assert_int_equal(count_sessions(), HERD);
	instance_retire(f.sessions[0].inst);
	instance_detach(f.sessions[1].inst);
	tick();
	assert_int_equal(f.stops, 2);
	assert_int_equal(count_sessions(), HERD - 2);
}

TEST(change_of_roots_wakes_a_session)
{
	fall_asleep();
	upstream_roots_changed(&f.popular->provider, &f.sessions[0].inst->owner);
	assert_int_equal(f.popular->n_sleeping, HERD - 1);
}

static bool is_serving(UNUSED void *arg)
{
	return false;
}

TEST(sessions_do_not_sleep_without_a_quorum)
{
	fall_asleep();
	f.set->ops.is_serving = is_serving;
	(void)run(2 * TICKS_PER_S, &f.ticks);
	assert_int_equal(f.popular->n_sleeping, 0);
}

TEST(streams_are_released_in_turns_unless_they_have_subscriptions)
{
	struct instance *subscribed = f.sessions[HERD].inst;

	for (unsigned round = 0; round < 2; round++) {
		unsigned released = 0;

		tick();
		for (size_t i = 0; i < HERD; i++)
			released += schedule_take_release(f.sessions[i].inst);
		assert_int_equal(released, 20);
	}
	assert_false(schedule_take_release(subscribed));
	json_decref(subscribed->subscriptions);
	subscribed->subscriptions = json_pack("{s:b}", "file:///a", true);
	assert_true(schedule_take_release(subscribed));
}

TEST(single_change_is_fetched_in_the_next_tick)
{
	for (int i = 0; i < 2; i++) {
		announce_change(1);
		assert_int_equal(run(1, &f.lists), 1);
		assert_int_equal(run(3 * TICKS_PER_S, &f.lists), 0);
	}
}

TEST(announced_change_is_fetched_in_turns)
{
	announce_change(HERD);
	assert_int_equal(run(HERD, &f.lists), CHORE_COST_PER_TICK / CHORE_REFRESH);
	assert_int_equal(f.lists, HERD);
}

static bool is_busy(UNUSED void *arg)
{
	return true;
}

TEST(busy_node_fetches_one_list_per_tick)
{
	f.set->ops.is_busy = is_busy;
	announce_change(HERD);
	assert_int_equal(run(2 * HERD, &f.lists), 1);
	assert_int_equal(f.lists, HERD);
}

TEST(expired_lists_are_fetched_in_turns)
{
	f.now_ms += UPSTREAM_REFRESH_MS;
	assert_int_equal(run(HERD, &f.lists), CHORE_COST_PER_TICK / CHORE_REFRESH);
	assert_int_equal(f.lists, HERD + 1);
}

TEST(other_upstream_does_not_wait_for_a_herd)
{
	announce_change(HERD);
	tick();
	announce_change(HERD + 1);
	tick();
	tick();
	assert_int_not_equal(f.sessions[HERD].tools_id, 0);
}

TEST(common_change_expires_the_catalog)
{
	f.popular->refreshed_ms = f.now_ms - UPSTREAM_REFRESH_MS / 2;
	f.tools = "{\"tools\":[{\"name\":\"new\"}]}";
	announce_change(HERD);
	(void)run(1, &f.lists);
	assert_int_equal(f.now_ms - f.popular->refreshed_ms, UPSTREAM_REFRESH_MS);
}

TEST(pinned_call_waits_for_a_postponed_list)
{
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .read_only = true};

	announce_change(HERD);
	(void)run(2, &f.lists);
	assert_false(pinning_lacks_list(assign(CHORE_COST_PER_TICK / CHORE_REFRESH), &tool, false));
	assert_true(pinning_lacks_list(assign(HERD - 1), &tool, false));
}

TEST(outdated_sessions_end_in_turns_or_before_a_call)
{
	upstream_retire_instances(f.popular, true);
	assert_int_equal(f.stops, CHORE_COST_PER_TICK / CHORE_STOP);
	assert_int_equal(assign(HERD - 1)->state, INSTANCE_STOPPED);
	instance_end(f.sessions[HERD - 2].inst);
	assert_int_equal(run(HERD, &f.stops), CHORE_COST_PER_TICK / CHORE_STOP);
	assert_int_equal(f.stops, HERD);
}

static uint8_t get_group(UNUSED void *arg, UNUSED uint64_t request)
{
	return 0;
}

static bool is_shared(UNUSED void *arg)
{
	return false;
}

/* A new HTTP+SSE transport has a stream to open. Nothing is sent, because the loop does not run. */
TEST(streams_are_opened_in_turns)
{
	const struct transport_ops ops = {.request_group = get_group, .is_shared = is_shared};
	char reason[UPSTREAM_REASON_MAX];

	QUEUE_EACH (struct instance, inst, &f.popular->instances, link) {
		assert_int_equal(transport_open_http(f.popular, instance_get_owner(inst),
		                                     remote_session_get(inst), &ops,
		                                     &inst->transport, reason),
		                 ST_OK);
		schedule_wake(inst);
	}
	for (unsigned expected = 0; expected <= HERD;
	     expected += CHORE_COST_PER_TICK / CHORE_RECONNECT) {
		unsigned opened = 0;

		QUEUE_EACH (struct instance, inst, &f.popular->instances, link)
			opened +=
			    !mcp_http_get_backlog(transport_http_state(inst->transport)).needs_tick;
		assert_int_equal(opened, expected);
		tick();
	}
}

TEST(restart_keeps_the_stored_overrides_of_a_list_until_it_arrives)
{
	struct session *session = &f.sessions[0];

	instance_end(session->inst);
	/* Its session and its slot are released at once, and its memory by the next tick. */
	assert_int_equal(f.stops, 1);
	assert_int_equal(f.popular->n_instances, HERD - 1);
	assert_null(upstream_find_instance(f.popular, &session->inst->owner));
	assert_ptr_equal(queue_front(&f.popular->instances), &session->inst->link);
	tick();
	assert_ptr_equal(queue_front(&f.popular->instances), &f.sessions[1].inst->link);
	assert_int_equal(f.popular->n_instances, HERD - 1);
	start(f.popular, 0);
	respond(session, &session->tools_id, f.tools);
	assert_true(json_is_null(json_object_get(f.overrides, "prompts")));
	respond(session, &session->prompts_id, "{\"prompts\":[]}");
	assert_null(json_object_get(f.overrides, "prompts"));
}

TEST(postponed_list_can_withdraw_a_read_only_hint)
{
	const struct catalog_entry tool = {.kind = CATALOG_TOOL, .name = "t", .read_only = true};
	const struct instance *inst;

	f.tools = "{\"tools\":[{\"name\":\"t\"}]}";
	announce_change(HERD);
	(void)run(2, &f.lists);
	inst = assign(HERD - 1);
	assert_true(instance_checks_hints(inst));
	assert_true(instance_awaits_tools(inst));
	(void)run(HERD, &f.lists);
	assert_true(instance_contradicts_hint(inst, &tool, false));
	assert_false(instance_checks_hints(assign(HERD - 1)));
}

TEST(sessions_with_a_withdrawn_url_end_at_once)
{
	upstream_retire_instances(f.popular, false);
	assert_int_equal(f.stops, HERD);
}

TEST(catalog_instance_waits_if_a_tick_has_started_enough)
{
	f.set->held = false;
	for (int i = 0; i < DISCOVERIES_PER_TICK; i++)
		assert_true(schedule_take_discovery(f.popular));
	upstream_tick(f.popular, f.now_ms);
	assert_int_equal(f.popular->n_instances, HERD);
	tick();
	assert_int_equal(f.popular->n_instances, HERD + 1);
}
