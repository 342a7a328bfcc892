/* Process limits, eviction and the start queue, with real processes and a simulated clock. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/queue.h"
#include "upstream/catalog.h"
#include "upstream/process/pool.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { CLIENTS_MAX = 16, MIB = 1 << 20 };

/* An MCP server. Its tool "pid" returns the process ID, "hang" never responds, and "grow" starts a
 * child in another session that allocates 96 MiB. %s runs before each handshake but the first. */
#define SERVER_SCRIPT                                                                            \
	"if [ -e \"$0\" ]; then %s; fi\n"                                                        \
	"tool() { printf '{\"name\":\"%%s\",\"inputSchema\":{\"type\":\"object\"}}' $1; }\n"     \
	"while read -r line; do\n"                                                               \
	"  id=${line#*'\"id\":'}\n"                                                              \
	"  case $line in\n"                                                                      \
	"  *'\"initialize\"'*) r='\"protocolVersion\":\"2025-06-18\",'\\\n"                      \
	"'\"capabilities\":{\"tools\":{}}' ;;\n"                                                 \
	"  *tools/list*) r='\"tools\":['$(tool pid),$(tool hang),$(tool grow)']' ;;\n"           \
	"  *'\"grow\"'*) sleep 60 | setsid sh -c '(head -c 96M /dev/zero; cat) <&0 | tail' ;;\n" \
	"  *'\"pid\"'*) r='\"content\":[{\"type\":\"text\",\"text\":\"'$$'\"}]' ;;\n"            \
	"  *) continue ;;\n"                                                                     \
	"  esac\n"                                                                               \
	"  echo '{\"jsonrpc\":\"2.0\",\"id\":'${id%%%%,*}',\"result\":{'\"$r\"'}}'\n"            \
	"done"

struct client {
	struct call call;
	const char *principal;
	bool in_flight;
	char result[1024];
};

static struct {
	struct upstream_set *set;
	struct catalog *catalog;
	uv_loop_t loop;
	int64_t now_ms;
	char path[64]; /* of the configuration file, which exists again once discovery is done */
	struct client clients[CLIENTS_MAX];
} f;

static int64_t now_us(void *arg)
{
	(void)arg;
	return f.now_ms * 1000;
}

static void ignore_log(void *arg, enum upstream_log_level level, const char *text)
{
	(void)arg, (void)level, (void)text;
}

static void ignore_change(void *arg, const struct provider *p, const char *list)
{
	(void)arg, (void)p, (void)list;
}

static void ignore_poll(void *arg, struct provider *p, bool here)
{
	(void)arg, (void)p, (void)here;
}

static void ignore_lists(void *arg, struct provider *p, json_t *lists)
{
	(void)arg, (void)p, (void)lists;
}

static bool ignore_overrides(void *arg, struct provider *p, const struct affinity_key *owner,
                             bool is_lister, const struct overrides *overrides)
{
	(void)is_lister;
	(void)arg, (void)p, (void)owner, (void)overrides;
	return false;
}

static json_t *default_capabilities(void *arg, struct provider *p, const struct affinity_key *owner)
{
	(void)arg, (void)p, (void)owner;
	return NULL;
}

static const struct catalog_entry *find_tool(const char *name)
{
	struct catalog_view view = upstream_set_view(f.set, f.catalog, NULL);
	const struct catalog_entry *entry = catalog_view_find(&view, CATALOG_TOOL, name).entry;

	free(view.sources);
	return entry;
}

static bool has_tools(const char *upstream)
{
	struct catalog_view view = upstream_set_view(f.set, NULL, upstream);
	const bool listed = view.sources[0].unknown_kinds == 0;

	free(view.sources);
	return listed;
}

static void run_once(void)
{
	assert_int_not_equal(uv_run(&f.loop, UV_RUN_ONCE), 0);
}

static void advance(int64_t ms)
{
	f.now_ms += ms;
	upstream_set_tick(f.set);
}

static json_t *server(const char *startup, int processes_max)
{
	return json_pack("{s:s, s:[s, o, s], s:b, s:i}", "command", "sh", "args", "-c",
	                 json_sprintf(SERVER_SCRIPT, startup), f.path, "expand", false,
	                 "maxProcesses", processes_max);
}

static struct upstream_stats stats_of_a(void)
{
	static struct upstream_stats stats[UPSTREAMS_MAX];

	assert_int_equal(upstream_set_get_stats(f.set, stats), 2);
	return stats[0];
}

/* Start the upstreams "a", with this startup command and process limit, and "b". Each keeps its
 * discovery process as a spare. */
static void setup(struct upstream_limits limits, const char *startup, int processes_max)
{
	const struct upstream_set_ops ops = {.log = ignore_log,
	                                     .on_list_changed = ignore_change,
	                                     .poll_cluster = ignore_poll,
	                                     .publish_lists = ignore_lists,
	                                     .store_overrides = ignore_overrides,
	                                     .client_capabilities = default_capabilities,
	                                     .now_us = now_us};
	const struct upstream_set_options options = {.limits = limits};
	char reason[UPSTREAM_REASON_MAX];
	json_t *file;

	memset(&f, 0, sizeof f);
	f.now_ms = 1000;
	(void)snprintf(f.path, sizeof f.path, "/tmp/erlmcp-pool-XXXXXX");
	(void)close(mkstemp(f.path));
	file = json_pack("{s:{s:o, s:o}}", "mcpServers", "a", server(startup, processes_max), "b",
	                 server(":", 256));
	assert_int_equal(json_dump_file(file, f.path, 0), 0);
	assert_int_equal(upstream_set_open(f.path, &options, &ops, &f.set, reason), ST_OK);
	(void)unlink(f.path);
	f.catalog = catalog_new();
	assert_int_equal(uv_loop_init(&f.loop), 0);
	upstream_set_start(f.set, &f.loop, &ops, f.catalog);
	advance(0);
	while (!has_tools("a") || !has_tools("b"))
		run_once();
	assert_int_equal(json_dump_file(file, f.path, 0), 0);
	json_decref(file);
}

static void cancel(int client)
{
	struct call *c = &f.clients[client].call;

	if (f.clients[client].in_flight)
		c->entry->provider->cancel(c->entry->provider, c);
	f.clients[client].in_flight = false;
}

static void teardown(void)
{
	for (int i = 0; i < CLIENTS_MAX; i++)
		cancel(i);
	upstream_set_close(f.set);
	assert_int_equal(uv_run(&f.loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f.loop), 0);
	catalog_free(f.catalog);
	upstream_set_free(f.set);
	(void)unlink(f.path);
}

static void on_complete(struct call *c, struct bytes_view result)
{
	struct client *client = CONTAINER_OF(c, struct client, call);

	client->in_flight = false;
	(void)snprintf(client->result, sizeof client->result, "%.*s", (int)result.len,
	               (const char *)result.at);
}

static void on_fail(struct call *c, json_t *error)
{
	char *text = json_dumps(error, JSON_COMPACT);

	on_complete(c, (struct bytes_view){(const uint8_t *)text, strlen(text)});
	free(text);
	json_decref(error);
}

static void begin(int number, const char *tool)
{
	static const struct call_ops ops = {.complete = on_complete, .fail = on_fail};
	const struct catalog_entry *entry = find_tool(tool);
	struct client *client = &f.clients[number];

	client->in_flight = true;
	client->call =
	    (struct call){.entry = entry,
	                  .method = "tools/call",
	                  .affinity_key = {.id = {(uint8_t)(number + 1)}},
	                  .context = {.caller.principal =
	                                  client->principal == NULL ? "anyone" : client->principal},
	                  .ops = &ops};
	entry->provider->start(entry->provider, &client->call);
}

static const char *await(int client)
{
	while (f.clients[client].in_flight)
		run_once();
	return f.clients[client].result;
}

/* Call a "pid" tool, let the instance become idle, and return the process ID. */
static long call_pid(int client, const char *tool)
{
	long pid;

	begin(client, tool);
	pid = strtol(strstr(await(client), "\"text\":\"") + 8, NULL, 10);
	assert_true(pid > 0);
	advance(POOL_IDLE_MIN_MS);
	return pid;
}

static long establish(int client)
{
	(void)call_pid(client, "a_pid");
	advance(POOL_ESTABLISHED_MS);
	return call_pid(client, "a_pid");
}

TEST(flood_evicts_its_own_newest_half)
{
	long established;
	long early;

	setup((struct upstream_limits){0}, ":", 4);
	early = call_pid(0, "a_pid");
	(void)call_pid(1, "a_pid");
	established = establish(2);
	for (int i = 3; i < 10; i++)
		(void)call_pid(i, "a_pid");
	assert_int_equal(stats_of_a().processes, 4);
	assert_int_equal(stats_of_a().evictions, 6);
	assert_int_equal(call_pid(0, "a_pid"), early);
	assert_int_equal(call_pid(2, "a_pid"), established);
	(void)call_pid(3, "a_pid");
	assert_non_null(strstr(f.clients[3].result, "was restarted"));
	teardown();
}

TEST(established_session_is_spared_until_it_is_abandoned)
{
	const struct provider *provider;

	setup((struct upstream_limits){0}, ":", 1);
	(void)establish(0);
	provider = f.clients[0].call.entry->provider;
	assert_int_equal(upstream_get_capacity(provider), UPSTREAM_NO_ROOM);
	begin(1, "a_pid");
	advance(POOL_STALL_MS - 1);
	assert_int_equal(stats_of_a().queued, 1);
	advance(1);
	assert_non_null(strstr(await(1), "(maxProcesses: 1)"));
	assert_non_null(strstr(await(1), "The call did not run"));
	assert_null(strstr(await(1), "Outcome unknown"));
	assert_int_equal(stats_of_a().rejections, 1);
	advance(POOL_RECENT_MS);
	assert_int_equal(upstream_get_capacity(provider), UPSTREAM_WOULD_EVICT);
	(void)call_pid(1, "a_pid");
	teardown();
}

TEST(heaviest_principal_is_evicted_first)
{
	long light;

	setup((struct upstream_limits){.processes = 4}, ":", 256);
	f.clients[0].principal = "light";
	f.clients[4].principal = "newcomer";
	light = call_pid(0, "a_pid");
	for (int i = 1; i < 4; i++)
		(void)establish(i);
	(void)call_pid(4, "a_pid");
	assert_int_equal(stats_of_a().processes, 4);
	assert_int_equal(call_pid(0, "a_pid"), light);
	teardown();
}

TEST(principal_limit_covers_spares_and_affects_no_one_else)
{
	setup((struct upstream_limits){.principal_processes = 1}, ":", 256);
	f.clients[2].principal = "other";
	begin(0, "a_hang");
	begin(1, "b_pid");
	(void)call_pid(2, "a_pid");
	advance(POOL_STALL_MS);
	assert_non_null(strstr(await(1), "(upstream_principal_processes_max: 1)"));
	teardown();
}

TEST(user_gets_half_of_the_processes_by_default)
{
	setup((struct upstream_limits){0}, ":", 2);
	f.clients[0].principal = f.clients[1].principal = "user:mallory";
	f.clients[2].principal = "user:alice";
	begin(0, "a_hang");
	begin(1, "a_hang");
	(void)call_pid(2, "a_pid");
	advance(0);
	advance(POOL_STALL_MS);
	assert_non_null(strstr(await(1), "\"limit\":\"principal_processes\""));
	assert_true(f.clients[0].in_flight);
	teardown();
}

TEST(queued_call_runs_when_a_process_becomes_idle)
{
	setup((struct upstream_limits){0}, ":", 1);
	begin(0, "a_hang");
	begin(1, "a_pid");
	begin(2, "a_pid");
	cancel(1);
	assert_int_equal(stats_of_a().queued, 1);
	cancel(0);
	advance(POOL_IDLE_MIN_MS);
	assert_null(strstr(await(2), "isError"));
	teardown();
}

TEST(spinning_start_delays_only_its_own_upstream_and_only_briefly)
{
	setup((struct upstream_limits){.starts = 1}, "while :; do :; done", 256);
	(void)call_pid(0, "b_pid");
	for (int i = 0; i < 4; i++)
		begin(i, "a_pid"); /* the first takes the spare */
	(void)call_pid(4, "b_pid");
	assert_int_equal(stats_of_a().queued, 2);
	advance(POOL_SLOW_START_MS);
	assert_int_equal(stats_of_a().queued, 1);
	teardown();
}

TEST(sleeping_starts_hold_neither_the_queue_nor_the_last_slot)
{
	setup((struct upstream_limits){.starts = 1, .processes = 5}, "exec sleep 600", 256);
	begin(0, "a_hang");
	begin(1, "b_hang");
	for (int i = 2; i < 5; i++)
		begin(i, "a_pid");
	while (stats_of_a().queued > 0)
		run_once();
	advance(POOL_SLOW_START_MS);
	(void)call_pid(5, "b_pid");
	assert_non_null(strstr(await(2), "slow to start"));
	teardown();
}

TEST(process_tree_over_budget_is_killed_alone)
{
	long bystanders[4];

	setup((struct upstream_limits){.memory = 64 * MIB}, ":", 256);
	for (int i = 0; i < 4; i++)
		bystanders[i] = call_pid(i + 2, "a_pid");
	begin(1, "a_grow");
	assert_non_null(strstr(await(1), "(upstream_memory_max: 64 MiB)"));
	assert_non_null(strstr(await(1), "Outcome unknown"));
	assert_int_equal(stats_of_a().memory_kills, 1);
	for (int i = 0; i < 4; i++)
		assert_int_equal(call_pid(i + 2, "a_pid"), bystanders[i]);
	teardown();
}

BEFORE_ALL_TESTS()
{
	(void)signal(SIGPIPE, SIG_IGN);
}
