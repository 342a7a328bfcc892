/* Tests for the upstream configuration file (which entries are accepted, ignored or rejected), tool
 * name filters and the assignment of processes to clients. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/patterns.h"
#include "mcp/capabilities.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/config/config.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/state.h"
#include "upstream/login.h"
#include "upstream/reload.h"
#include "upstream/transport/stdio.h"

#include "list_helpers.h"
#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { IDLE_TIMEOUT_MS = 1800000 };

struct loaded_config {
	struct upstream_set *upstreams;
	char error[UPSTREAM_REASON_MAX];
	char log[2048];
};

static void on_log(void *arg, enum upstream_log_level level, const char *text)
{
	struct loaded_config *r = arg;
	const size_t len = strlen(r->log);

	(void)snprintf(r->log + len, sizeof r->log - len, "%d %s\n", (int)level, text);
}

static int64_t stopped_clock(void *arg)
{
	(void)arg;
	return 0;
}

static enum status load_with_options(struct loaded_config *r, const char *text,
                                     const struct upstream_set_options *options)
{
	const struct upstream_set_ops ops = {.arg = r, .log = on_log, .now_us = stopped_clock};
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	const int fd = mkstemp(path);
	enum status st;

	memset(r, 0, sizeof *r);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	(void)close(fd);
	st = upstream_set_open(path, options, &ops, &r->upstreams, r->error);
	(void)unlink(path);
	/* Strip the file name from the start of the error message. */
	if (strstr(r->error, path) != NULL)
		memmove(r->error, r->error + strlen(path), strlen(r->error) - strlen(path) + 1);
	return st;
}

static enum status load_config(struct loaded_config *r, const char *text)
{
	const struct upstream_set_options options = {.idle_timeout_ms = IDLE_TIMEOUT_MS,
	                                             .has_sign_in = true};

	return load_with_options(r, text, &options);
}

static const struct upstream *first_upstream(const struct loaded_config *r)
{
	return CONTAINER_OF(r->upstreams->upstreams.next, struct upstream, link);
}

static bool has_env_var(const struct upstream_config *s, const char *text)
{
	for (size_t i = 0; s->env[i] != NULL; i++) {
		if (strcmp(s->env[i], text) == 0)
			return true;
	}
	return false;
}

TEST(desktop_client_config_is_accepted_unmodified)
{
	const struct upstream *web;
	struct loaded_config r;

	assert_int_equal(setenv("FOLDER", "/data", 1), 0);
	assert_int_equal(setenv("ERLANG_COOKIE", "secret", 1), 0);
	assert_int_equal(
	    load_config(&r,
	                "{\"mcpServers\": {\"my files\": {\"type\": \"stdio\", \"command\": "
	                "\"npx\", \"args\": [\"-y\", \"${FOLDER}/a\", \"${NONE:-b}c\"], \"env\": "
	                "{\"KEY\": \"<${env:FOLDER}>\"}, \"autoApprove\": [], \"timeout\": 600000},"
	                "\"off\": {\"command\": \"x\", \"disabled\": true},"
	                "\"web\": {\"type\": \"sse\", \"url\": \"http://${NONE:-a}/mcp\","
	                "\"headers\": {\"X-Key\": \"${ERLANG_COOKIE}\"},"
	                "\"oauth\": {\"clientId\": \"x\"}}}, \"theme\": \"dark\"}"),
	    ST_OK);
	assert_string_equal(first_upstream(&r)->config->argv[2], "/data/a");
	assert_string_equal(first_upstream(&r)->config->argv[3], "bc");
	assert_null(first_upstream(&r)->config->argv[4]);
	assert_string_equal(first_upstream(&r)->config->prefix, "my_files_");
	assert_int_equal(first_upstream(&r)->config->timeout_ms, 600000);
	assert_true(has_env_var(first_upstream(&r)->config, "KEY=</data>"));
	assert_false(has_env_var(first_upstream(&r)->config, "ERLANG_COOKIE=secret"));
	web = CONTAINER_OF(first_upstream(&r)->link.next, struct upstream, link);
	assert_string_equal(web->config->url, "http://a/mcp");
	assert_int_equal(web->config->kind, MCP_HTTP_LEGACY_SSE);
	assert_string_equal(credentials_config(web->config->credentials)->headers,
	                    "X-Key: secret\n");
	assert_ptr_equal(web->link.next, &r.upstreams->upstreams);
	assert_string_equal(
	    r.log,
	    "1 ignoring unknown top-level key \"theme\"\n"
	    "1 my files: ignoring unknown key \"autoApprove\"\n"
	    "2 web: ignoring \"clientId\" in \"oauth\": each user's login requires \"issuer\", "
	    "and the client credentials grant \"tokenUrl\" without \"authorizationUrl\"\n");
	upstream_set_free(r.upstreams);
}

static int64_t no_time(void *arg)
{
	(void)arg;
	return 0;
}

TEST(login_is_never_used_by_a_shared_instance)
{
	static const char *const names[] = {"plain", "shared", "header"};
	struct upstream_login login;
	struct loaded_config r;

	assert_int_equal(load_config(&r,
	                             "{\"mcpServers\": {\"plain\": {\"url\": \"http://a\"}, "
	                             "\"shared\": {\"url\": \"http://a\", \"state\": \"shared\"}, "
	                             "\"header\": {\"url\": \"http://a\", \"headers\": "
	                             "{\"authorization\": \"x\"}}}}"),
	                 ST_OK);
	r.upstreams->options.default_state = "cluster";
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
		assert_int_equal(
		    json_object_set_new(r.upstreams->logins, names[i], json_string("")), 0);
	r.upstreams->ops.now_us = no_time;
	upstream_set_apply_logins(r.upstreams);
	assert_true(upstream_set_login_at(r.upstreams, 0, &login));
	assert_string_equal(login.name, "plain");
	assert_true(login.provider->affinity->per_user && !login.provider->affinity->cluster_wide);
	assert_false(upstream_set_login_at(r.upstreams, 1, &login));
	upstream_set_free(r.upstreams);
}

TEST(required_login_follows_from_the_entry_alone)
{
	static const struct {
		struct upstream_set_options options;
		const char *oauth; /* its value, and any further keys */
		bool needs_login;
		bool has_problem;
	} cases[] = {
	    {{.has_sign_in = true}, "{}", true, false},
	    {{.has_sign_in = true}, "true", true, false},
	    {{.has_sign_in = true}, "false", false, false},
	    {{.has_sign_in = true}, "null", false, false},
	    {{.has_sign_in = true}, "\"required\"", true, false},
	    {{.has_sign_in = true}, "1", true, false},
	    {{.has_sign_in = false}, "[{}]", false, true},
	    {{.has_sign_in = true, .default_state = "shared"}, "{}", true, false},
	    {{.has_sign_in = true}, "{}, \"state\": \"shared\"", false, true},
	    {{.has_sign_in = false}, "{}", false, true},
	    {{.has_sign_in = false},
	     "{\"tokenUrl\": \"http://a\", \"clientId\": \"b\", \"clientSecret\": \"c\"}",
	     false,
	     false},
	    {{.has_sign_in = true},
	     "{\"tokenUrl\": \"http://a\", \"clientId\": \"b\", \"clientSecret\": \"c\", "
	     "\"authorizationUrl\": \"http://a\"}",
	     true,
	     false},
	    {{.local = true}, "{}", false, false},
	    {{.local = true}, "{}, \"headers\": {\"Authorization\": \"b\"}", false, false},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *text = json_sprintf(
		    "{\"mcpServers\": {\"a\": {\"url\": \"http://a\", \"oauth\": %s}}}",
		    cases[i].oauth);
		const struct upstream_config *config;
		struct loaded_config r;

		assert_int_equal(load_with_options(&r, json_string_value(text), &cases[i].options),
		                 ST_OK);
		config = first_upstream(&r)->config;
		assert_int_equal(config->needs_login, cases[i].needs_login);
		assert_int_equal(config->login_problem != NULL, cases[i].has_problem);
		upstream_set_free(r.upstreams);
	}
}

TEST(misspelled_keys_get_a_suggestion)
{
	struct loaded_config r;

	assert_int_equal(
	    load_config(
	        &r,
	        "{\"toolsets\": {}, \"servers\": {\"web\": {\"url\": \"http://a/\", \"oauth\": {"
	        "\"tokenUrl\": \"http://a/t\", \"clientId\": \"x\", "
	        "\"clientSecret\": \"y\", \"client_id\": \"x\"}}}}"),
	    ST_OK);
	assert_non_null(strstr(r.log, "\"toolsets\"; did you mean \"toolSets\"?"));
	assert_non_null(strstr(r.log, "\"client_id\" in \"oauth\"; did you mean \"clientId\"?"));
	upstream_set_free(r.upstreams);
}

TEST(editor_config_may_contain_comments)
{
	struct loaded_config r;

	assert_int_equal(
	    load_config(&r, "\xef\xbb\xbf// mine\n{\"servers\": { /* , */\n\"a\": "
	                    "{\"command\": \"a//\\\",}/*\", \"args\": [\"/*\", \"b\" // c\n,]"
	                    ", }\n,},} /**/ //"),
	    ST_OK);
	assert_string_equal(first_upstream(&r)->config->argv[0], "a//\",}/*");
	assert_string_equal(first_upstream(&r)->config->argv[1], "/*");
	assert_string_equal(first_upstream(&r)->config->argv[2], "b");
	assert_null(first_upstream(&r)->config->argv[3]);
	assert_string_equal(r.log, "");
	upstream_set_free(r.upstreams);
}

TEST(upstream_with_unset_variable_is_skipped)
{
	struct loaded_config r;

	assert_int_equal(load_config(&r,
	                             "{\"mcpServers\": {\"a\": {\"command\": \"${NOT_SET}\"},"
	                             "\"b\": {\"command\": \"x\", \"args\": [\"${input:no-key}\"]},"
	                             "\"c\": {\"command\": \"x\"}}}"),
	                 ST_OK);
	assert_string_equal(first_upstream(&r)->config->name, "c");
	assert_ptr_equal(first_upstream(&r)->link.next, &r.upstreams->upstreams);
	assert_string_equal(
	    r.log,
	    "2 a: skipping this upstream: environment variable is not set on this node: NOT_SET; "
	    "set it and restart the node, or use ${secret:NAME}, which needs no restart\n"
	    "2 b: skipping this upstream: ${input:no-key} has no value; set the environment "
	    "variable INPUT_NO_KEY. Also, x: no such program in this node's PATH; install it, or "
	    "give its full path\n");
	upstream_set_free(r.upstreams);
}

TEST(long_reason_for_a_skip_is_cut_between_its_causes)
{
	static struct upstream_stats stats[UPSTREAMS_MAX];
	struct loaded_config r;

	/* The name of the program must not pass for the start of another cause. */
	assert_int_equal(
	    load_config(&r,
	                "{\"mcpServers\": {\"b\": {\"args\": [\"${input:no-key}\"], \"command\": "
	                "\"x. Also, a name that is so long that the whole reason does not fit in "
	                "the statistics of an upstream\"}}}"),
	    ST_OK);
	assert_int_equal(upstream_set_get_stats(r.upstreams, stats), 1);
	assert_string_equal(stats[0].last_error,
	                    "skipped: ${input:no-key} has no value; set the environment variable "
	                    "INPUT_NO_KEY. `doctor` on that node shows the rest");
	upstream_set_free(r.upstreams);
}

TEST(invalid_config_reports_specific_error)
{
	static const struct {
		const char *text;
		const char *why;
	} wrong[] = {
	    {"{", ", line 1: "},
	    {"[mcp_servers.a]\ncommand = \"a\"", ", line 1: the file must be a JSON object; TOML"},
	    {"mcpServers:\n  a: {}", ", line 1: the file must be a JSON object; TOML and YAML"},
	    {"{\"mcpServer\": {}}",
	     ": unknown top-level key \"mcpServer\"; did you mean \"mcpServers\"?"},
	    {"{\"a\": \"\\u0000\"}", ", line 1: a string contains a NUL character"},
	    {"{\"other\": {}}", ": missing top-level object \"mcpServers\" or \"servers\""},
	    {"{\"mcpServers\": {\"a\": {}}, \"servers\": {\"b\": {}}}",
	     ": both \"servers\" and \"mcpServers\" list servers; move all entries into one"},
	    {"{\"mcp.servers\": {\"a\": {}}, \"servers\": {}, \"mcp\": {\"servers\": {\"b\": {}}}}",
	     ": both \"mcp\": {\"servers\"} and \"mcp.servers\" list servers"},
	    {"{\"a\": 1, // one\n/* two\nthree */ \"b\"}", ", line 3: ':' expected"},
	    {"{\"a\": 1 /* two", ", line 1: '}' expected"},
	    {"{\"mcpServers\": {\"a\": 1}}", ": a: entry must be a JSON object"},
	    {"{\"mcpServers\": {\"a\": {}}}", ": a: entry must have a \"command\" or a \"url\""},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"a/mcp\"}}}",
	     ": a: url must begin with http:// or https:// and have a valid host, port and path"},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"http://a\", \"headers\": {\"K\": \"a\\nb\"}}}}",
	     ": a: invalid name or value for HTTP header K"},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"http://a\", \"oauth\": {\"tokenUrl\": "
	     "\"http://b\"}}}}",
	     ": a: \"oauth\" requires a valid tokenUrl, clientId and clientSecret"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"args\": [[]]}}}",
	     ": a: expected a string, number or boolean in args"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"env\": {\"K\": {}}}}}",
	     ": a: expected a string, number or boolean in K"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"state\": \"always\"}}}",
	     ": a: state must be \"session\", \"user\", \"shared\" or \"cluster\""},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"tools\": \"read_*\"}}}",
	     ": a: \"tools\" must be an array of tool name patterns, such as [\"read_*\"]"},
	};
	struct loaded_config r;

	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		assert_int_equal(load_config(&r, wrong[i].text), ST_INVALID);
		assert_memory_equal(r.error, wrong[i].why, strlen(wrong[i].why));
	}
}

TEST(invalid_policy_is_rejected)
{
	static const char *const cases[][2] = {
	    {"\"timeout\": 0", "number of seconds"},
	    {"\"timeout\": \"5\"", "number of seconds"},
	    {"\"headers\": {\"\": \"a\"}", "a header name"},
	    {"\"headers\": {\"Authorization: Bearer hunter\": \"\"}", "a header name"},
	    {"\"headers\": {\"content-LENGTH\": \"0\"}", "the gateway sets itself"},
	    {"\"headers\": {\"A\": \"hunter\\r\\nB: b\"}", "printable ASCII"},
	    {"\"headers\": []", "object of names and values"}};
	struct loaded_config r;
	char text[256];

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		(void)snprintf(text, sizeof text,
		               "{\"mcpServers\": {\"a\": {\"command\": \"x\", "
		               "\"policy\": {\"url\": \"http://engine\", %s}}}}",
		               cases[i][0]);
		assert_int_equal(load_config(&r, text), ST_INVALID);
		assert_non_null(strstr(r.error, cases[i][1]));
		assert_null(strstr(r.error, "hunter"));
	}
}

TEST(upstream_is_not_served_without_the_url_of_its_policy)
{
	struct loaded_config r;

	assert_int_equal(load_config(&r, "{\"mcpServers\": {\"a\": {\"command\": \"x\", "
	                                 "\"policy\": {\"url\": \"${ERLMCP_TEST_UNSET}\"}}}}"),
	                 ST_OK);
	assert_null(upstream_set_find(r.upstreams, "a", 1));
	upstream_set_free(r.upstreams);
}

static bool matches(const char *patterns, const char *name)
{
	json_t *list = json_loads(patterns, 0, NULL);
	const bool matched = patterns_match(list, name);

	json_decref(list);
	return matched;
}

/* --- Assignment of processes to clients ------------------------------------------------------ */

/* A shell script that implements an MCP server with one tool, which returns the server's PID.
 * It ignores pings, so its version must be one in which no probe follows the handshake. */
static const char pid_server_script[] =
    "while read -r line; do\n"
    "  id=${line#*'\"id\":'}\n"
    "  case $line in\n"
    "  *'\"initialize\"'*) r='\"protocolVersion\":\"2025-06-18\",\"capabilities\":{\"tools\":{}}' "
    ";;\n"
    "  *tools/list*) r='\"tools\":[{\"name\":\"t\",\"inputSchema\":{\"type\":\"object\"}}]' ;;\n"
    "  *tools/call*) r='\"content\":[{\"type\":\"text\",\"text\":\"'$$'\"}]' ;;\n"
    "  *) continue ;;\n"
    "  esac\n"
    "  echo '{\"jsonrpc\":\"2.0\",\"id\":'${id%%,*}',\"result\":{'\"$r\"'}}'\n"
    "done";

struct fixture {
	struct loaded_config config;
	struct catalog *catalog;
	uv_loop_t loop;
	int64_t now_ms;
	json_t *capabilities;  /* of every client; NULL for the defaults */
	bool stores_overrides; /* the test reports the outcome of each store_overrides() */
	unsigned store_attempts;
	size_t published_tools; /* their number in the latest publish_lists() */
	struct call call;
	char result[512]; /* empty until the call completes */
};

static int64_t fixture_now_us(void *arg)
{
	const struct fixture *w = arg;

	return w->now_ms * 1000;
}

static void on_changed(void *arg, const struct provider *p, const char *list)
{
	(void)p;
	(void)arg;
	(void)list;
}

static void on_placement(void *arg, struct provider *p, bool here)
{
	(void)arg;
	(void)p;
	(void)here;
}

static void on_lists(void *arg, struct provider *p, json_t *lists)
{
	struct fixture *w = arg;

	(void)p;
	w->published_tools = json_array_size(json_object_get(lists, "tools"));
}

static bool on_store_overrides(void *arg, struct provider *p, const struct affinity_key *owner,
                               bool is_lister, const struct overrides *overrides)
{
	struct fixture *w = arg;

	(void)is_lister;
	(void)p;
	(void)owner;
	(void)overrides;
	w->store_attempts++;
	return w->stores_overrides;
}

static json_t *get_capabilities(void *arg, struct provider *p, const struct affinity_key *owner)
{
	const struct fixture *w = arg;

	(void)p;
	(void)owner;
	return w->capabilities;
}

static const struct catalog_entry *find_tool(const struct fixture *w)
{
	return catalog_find(upstream_entries(first_upstream(&w->config)), CATALOG_TOOL, "t");
}

static void discard_log(void *arg, enum upstream_log_level level, const char *text)
{
	(void)arg;
	(void)level;
	(void)text;
}

static void on_end(struct call *c, struct bytes_view result)
{
	struct fixture *w = CONTAINER_OF(c, struct fixture, call);

	assert_in_range(result.len, 1, sizeof w->result - 1);
	memcpy(w->result, result.at, result.len);
}

static void setup_with_script(struct fixture *w, const char *script)
{
	const struct upstream_set_ops ops = {.arg = w,
	                                     .log = discard_log,
	                                     .on_list_changed = on_changed,
	                                     .poll_cluster = on_placement,
	                                     .publish_lists = on_lists,
	                                     .store_overrides = on_store_overrides,
	                                     .client_capabilities = get_capabilities,
	                                     .now_us = fixture_now_us};

	json_t *file = json_pack("{s:{s:{s:s, s:[s, s], s:s, s:b}}}", "mcpServers", "s", "command",
	                         "sh", "args", "-c", script, "prefix", "", "expand", false);
	char *text = json_dumps(file, 0);

	memset(w, 0, sizeof *w);
	w->now_ms = 1000;
	assert_int_equal(load_config(&w->config, text), ST_OK);
	free(text);
	json_decref(file);
	w->catalog = catalog_new();
	assert_int_equal(uv_loop_init(&w->loop), 0);
	upstream_set_start(w->config.upstreams, &w->loop, &ops, w->catalog);
	upstream_set_tick(w->config.upstreams);
	while (find_tool(w) == NULL)
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
}

static void setup(struct fixture *w)
{
	setup_with_script(w, pid_server_script);
}

/* Start a call of the tool as the client whose ID starts with the bytes client and sub_id. */
static void start_call(struct fixture *w, uint8_t client, uint8_t sub_id)
{
	static const struct call_ops ops = {.complete = on_end};
	const struct catalog_entry *entry = find_tool(w);

	memset(w->result, 0, sizeof w->result);
	w->call = (struct call){.entry = entry,
	                        .method = "tools/call",
	                        .affinity_key = {.id = {client, sub_id}},
	                        .ops = &ops};
	entry->provider->start(entry->provider, &w->call);
}

/* Call the tool and return the PID of the process that served it. *ret_restarted is set to whether
 * the result contains a restart notice. */
static long call_tool(struct fixture *w, uint8_t client, uint8_t sub_id, bool *ret_restarted)
{
	start_call(w, client, sub_id);
	while (w->result[0] == '\0')
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
	*ret_restarted = strstr(w->result, "was restarted") != NULL;
	return strtol(strstr(w->result, "\"text\":\"") + 8, NULL, 10);
}

static void teardown(struct fixture *w)
{
	upstream_set_close(w->config.upstreams);
	assert_int_equal(uv_run(&w->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	catalog_free(w->catalog);
	upstream_set_free(w->config.upstreams);
}

/* Detach a client from the first upstream, as when its session ends or moves to another node. */
static void detach_client(const struct loaded_config *r, const struct affinity_key *c)
{
	struct upstream *s = CONTAINER_OF(r->upstreams->upstreams.next, struct upstream, link);

	s->affinity.detach(&s->provider, c);
}

TEST(outdated_instance_is_not_evicted_for_its_own_successor)
{
	const struct affinity_key key = {.id = {1}};
	struct instance *outdated;
	struct upstream *up;
	struct fixture w;
	bool restarted;
	long pid;

	setup(&w);
	up = CONTAINER_OF(w.config.upstreams->upstreams.next, struct upstream, link);
	pid = call_tool(&w, 1, 0, &restarted);
	outdated = upstream_find_instance(up, &key);
	/* Its last call ended after a new revision, and all other slots are busy. */
	outdated->disposal = INSTANCE_RESTART;
	up->set->committed = true;
	up->n_instances += UPSTREAM_INSTANCES_MAX - 1;
	start_call(&w, 1, 0);
	assert_non_null(strstr(w.result, "are busy; retry later. The call did not run"));
	up->n_instances -= UPSTREAM_INSTANCES_MAX - 1;
	assert_int_not_equal(call_tool(&w, 1, 0, &restarted), pid);
	assert_true(restarted);
	teardown(&w);
}

TEST(each_client_keeps_its_process_until_idle_timeout)
{
	const struct affinity_key first_one = {.id = {1}};
	struct fixture w;
	bool restarted;
	long one;
	long two;

	setup(&w);
	one = call_tool(&w, 1, 0, &restarted);
	two = call_tool(&w, 2, 0, &restarted);
	assert_int_not_equal(one, two);
	/* Once a process has responded to these calls, it has also responded to all of its startup
	 * requests. */
	assert_int_equal(call_tool(&w, 1, 0, &restarted), one);
	assert_int_equal(call_tool(&w, 2, 0, &restarted), two);
	w.now_ms += IDLE_TIMEOUT_MS - 1;
	upstream_set_tick(w.config.upstreams);
	assert_int_equal(call_tool(&w, 2, 0, &restarted), two);
	w.now_ms++;
	upstream_set_tick(w.config.upstreams);
	assert_int_equal(call_tool(&w, 2, 0, &restarted), two);
	assert_false(restarted);
	assert_int_not_equal(call_tool(&w, 1, 0, &restarted), one);
	assert_true(restarted);
	(void)call_tool(&w, 1, 0, &restarted);
	assert_false(restarted); /* the restart is reported only once */
	/* After its session ends, a client gets a new process without a restart notice. */
	one = call_tool(&w, 1, 0, &restarted);
	detach_client(&w.config, &first_one);
	assert_int_not_equal(call_tool(&w, 1, 0, &restarted), one);
	assert_false(restarted);
	teardown(&w);
}

TEST(starting_instance_is_active_but_not_warm)
{
	const struct affinity_key key = {.id = {2}};
	struct provider *provider;
	struct fixture w;
	bool restarted;

	setup(&w);
	provider = find_tool(&w)->provider;
	(void)call_tool(&w, 1, 0, &restarted); /* uses the spare */
	assert_false(provider->affinity->is_active(provider, &key));
	start_call(&w, 2, 0);
	assert_true(provider->affinity->is_active(provider, &key));
	assert_false(provider->affinity->is_warm(provider, &key));
	while (w.result[0] == '\0')
		assert_int_not_equal(uv_run(&w.loop, UV_RUN_ONCE), 0);
	assert_false(provider->affinity->is_active(provider, &key));
	assert_true(provider->affinity->is_warm(provider, &key));
	((struct upstream *)provider)->config->scope =
	    UPSTREAM_SCOPE_CLUSTER; /* its process alone makes it active */
	assert_true(provider->affinity->is_active(provider, &key));
	((struct upstream *)provider)->config->scope = UPSTREAM_SCOPE_SESSION;
	teardown(&w);
}

/* The clock is frozen, so a call that had to wait for upstream_set_tick() would never return. */
TEST(requested_responses_are_not_throttled)
{
	char script[1024];
	struct fixture w;
	bool restarted;

	/* Each response is padded to 100 kB and comes with a log line. */
	(void)snprintf(script, sizeof script, "%s\n%s",
	               "echo() { printf 'log\\n' >&2; printf '%100000s\\n' \"$1\"; }",
	               pid_server_script);
	setup_with_script(&w, script);
	for (int i = 0; i < 300; i++)
		assert_true(call_tool(&w, 1, 0, &restarted) > 0);
	teardown(&w);
}

TEST(unsolicited_responses_are_throttled_until_the_next_tick)
{
	const struct instance *r;
	char script[1024];
	struct fixture w;
	bool restarted;

	/* The response to the first call is repeated forever. */
	(void)snprintf(
	    script, sizeof script, "%s\n%s",
	    "echo() { case $1 in *content*) yes \"$1\" ;; esac; printf '%s\\n' \"$1\"; }",
	    pid_server_script);
	setup_with_script(&w, script);
	(void)call_tool(&w, 1, 0, &restarted);
	r = CONTAINER_OF(first_upstream(&w.config)->instances.prev, struct instance, link);
	for (int tick = 0; tick < 3; tick++) {
		size_t charged;

		while (r->throttle.bytes <= r->throttle.budget)
			assert_int_not_equal(uv_run(&w.loop, UV_RUN_ONCE), 0);
		charged = r->throttle.bytes;
		for (int i = 0; i < 1000; i++)
			(void)uv_run(&w.loop, UV_RUN_NOWAIT);
		assert_int_equal(r->throttle.bytes, charged);
		assert_int_equal(r->throttle.budget, THROTTLE_BUDGET_MAX >> tick);
		upstream_set_tick(w.config.upstreams);
	}
	teardown(&w);
}

static unsigned logs_received;
static bool call_has_congestion;

static void count_log(struct call *c, json_t *params)
{
	(void)c;
	json_decref(params);
	logs_received++;
}

static bool report_congestion(struct call *c)
{
	(void)c;
	return call_has_congestion;
}

/* Start a call whose result follows `count` log messages, and return its instance. */
static const struct instance *start_burst(struct fixture *w, unsigned count, bool is_congested)
{
	static const struct call_ops ops = {
	    .complete = on_end, .log = count_log, .is_congested = report_congestion};
	static const char log[] = "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/message\","
	                          "\"params\":{\"level\":\"info\",\"data\":1}}";
	char script[2048];

	(void)snprintf(script, sizeof script,
	               "echo() { case $1 in *content*) yes '%s' | head -n %u ;; esac; "
	               "printf '%%s\\n' \"$1\"; }\n%s",
	               log, count, pid_server_script);
	setup_with_script(w, script);
	logs_received = 0;
	call_has_congestion = is_congested;
	start_call(w, 1, 0);
	w->call.ops = &ops;
	return ((const struct upstream_call *)w->call.provider_data)->instance;
}

static void run_until_paused(struct fixture *w, const struct instance *inst)
{
	unsigned received;

	while (!inst->throttle.is_paused)
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
	received = logs_received;
	for (int i = 0; i < 1000; i++)
		(void)uv_run(&w->loop, UV_RUN_NOWAIT);
	assert_int_equal(logs_received, received);
	assert_string_equal(w->result, "");
}

static void finish_burst(struct fixture *w, unsigned count)
{
	while (w->result[0] == '\0')
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
	assert_int_equal(logs_received, count);
	teardown(w);
}

TEST(a_burst_before_a_result_waits_for_no_tick)
{
	struct fixture w;

	(void)start_burst(&w, 20000, false);
	finish_burst(&w, 20000);
}

TEST(a_flood_before_a_result_waits_for_the_credit_to_return)
{
	struct fixture w;

	run_until_paused(&w, start_burst(&w, 55000, false));
	assert_in_range(logs_received, 40000, 50000);
	w.now_ms += 1000;
	upstream_set_tick(w.config.upstreams);
	finish_burst(&w, 55000);
}

TEST(a_congested_call_pauses_its_upstream_until_it_is_resumed)
{
	struct fixture w;
	const struct instance *inst = start_burst(&w, 5000, true);
	struct provider *provider = w.call.entry->provider;

	run_until_paused(&w, inst);
	upstream_set_tick(w.config.upstreams);
	assert_true(inst->throttle.is_paused);
	call_has_congestion = false;
	provider->resume(provider, &w.call);
	finish_burst(&w, 5000);
}

TEST(patterns_include_and_exclude_names)
{
	assert_false(matches("[]", "any"));
	assert_true(matches("[\"read_*\", \"list\"]", "list"));
	assert_true(matches("[\"read_*\", \"list\"]", "read_file"));
	assert_false(matches("[\"read_*\", \"list\"]", "write_file"));
	assert_true(matches("[\"!write_*\"]", "read_file"));
	assert_false(matches("[\"!write_*\"]", "write_file"));
	assert_false(matches("[\"*\", \"!write_*\"]", "write_file"));
	assert_false(matches("[\"!write_*\", \"*\"]", "write_file"));
}

TEST(repeated_failures_back_off_exponentially)
{
	static const int64_t delays_ms[] = {0, 1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000};
	struct upstream_backoff r = {0};

	for (size_t i = 0; i < sizeof delays_ms / sizeof delays_ms[0]; i++) {
		upstream_backoff_record_failure(&r, 5000, "why");
		assert_int_equal(r.retry_at_ms, 5000 + delays_ms[i]);
	}
	assert_string_equal(r.reason, "why");
}

TEST(expired_failure_of_cluster_upstream_is_still_advertised)
{
	struct upstream *up;
	struct fixture w;

	setup(&w);
	up = CONTAINER_OF(w.config.upstreams->upstreams.next, struct upstream, link);
	up->config->scope = UPSTREAM_SCOPE_CLUSTER;
	assert_int_equal(upstream_get_capacity(&up->provider), UPSTREAM_HAS_ROOM);
	upstream_backoff_record_failure(&up->backoff, w.now_ms, "why");
	assert_int_equal(upstream_get_capacity(&up->provider), UPSTREAM_FAILED_EARLIER);
	upstream_backoff_record_failure(&up->backoff, w.now_ms, "why");
	assert_int_equal(upstream_get_capacity(&up->provider), UPSTREAM_START_FAILING);
	w.now_ms = up->backoff.retry_at_ms;
	assert_int_equal(upstream_get_capacity(&up->provider), UPSTREAM_FAILED_EARLIER);
	teardown(&w);
}

TEST(lists_that_arrive_while_an_upstream_is_removed_are_kept)
{
	json_t *lists = json_pack("{s:[{s:s}, {s:s}]}", "tools", "name", "a", "name", "b");
	struct upstream *up;
	struct fixture w;

	setup(&w);
	up = CONTAINER_OF(w.config.upstreams->upstreams.next, struct upstream, link);
	up->removed = true;
	upstream_rebuild_catalog(up);
	upstream_import_lists(&up->provider, lists);
	assert_int_equal(catalog_count(upstream_entries(up), CATALOG_TOOL), 0);
	up->removed = false;
	upstream_rebuild_catalog(up);
	assert_int_equal(catalog_count(upstream_entries(up), CATALOG_TOOL), 2);
	json_decref(lists);
	teardown(&w);
}

TEST(connect_tool_of_a_slower_node_does_not_replace_known_tools)
{
	json_auto_t *lists = json_pack("{s:[{s:s}, {s:s}]}", "tools", "name", "a", "name", "b");
	json_auto_t *placeholder = NULL;
	struct upstream *up;
	struct fixture w;

	setup(&w);
	up = CONTAINER_OF(w.config.upstreams->upstreams.next, struct upstream, link);
	up->config->allows_login = true;
	placeholder = json_pack("{s:[o]}", "tools", upstream_connect_tool_new(up));
	assert_true(sync_publication(up, lists));
	w.published_tools = 0;
	assert_false(sync_publication(up, placeholder));
	assert_non_null(catalog_find(upstream_entries(up), CATALOG_TOOL, "b"));
	assert_int_equal(w.published_tools, 2);
	teardown(&w);
}

TEST(spare_is_handed_over_only_if_its_capabilities_match)
{
	for (int match = 0; match < 2; match++) {
		struct fixture w;
		const struct instance *spare;
		bool restarted;
		long pid;

		setup(&w);
		spare =
		    CONTAINER_OF(first_upstream(&w.config)->instances.next, struct instance, link);
		pid = transport_stdio_pid(spare->transport);
		w.capabilities = capabilities_default(CAPABILITIES_TYPICAL);
		/* Roots do not count, because they are not forwarded. */
		(void)json_object_del(w.capabilities, match ? "roots" : "extensions");
		assert_int_equal(call_tool(&w, 1, 0, &restarted) == pid, match);
		assert_false(restarted);
		assert_int_equal(first_upstream(&w.config)->n_instances, 1);
		json_decref(w.capabilities);
		teardown(&w);
	}
}

static void advance(struct fixture *w, int64_t ms)
{
	w->now_ms += ms;
	upstream_set_tick(w->config.upstreams);
}

/* Storing fails while the node is fenced. The result must not wait long after that has ended. */
TEST(overrides_are_retried_promptly_while_a_result_waits)
{
	const struct affinity_key client = {.id = {1}};
	const struct upstream_call *uc;
	const struct instance *inst;
	struct provider *provider;
	struct fixture w;

	setup(&w);
	provider = find_tool(&w)->provider;
	inst = CONTAINER_OF(first_upstream(&w.config)->instances.next, struct instance, link);
	w.stores_overrides = true;
	provider->affinity->attach(provider, &client, true);
	upstream_overrides_stored(provider, &client, false, true);
	advance(&w, 100);
	assert_int_equal(w.store_attempts, 1); /* no call is waiting */

	start_call(&w, 1, 0);
	uc = CONTAINER_OF(inst->calls.next, struct upstream_call, link);
	while (uc->result == NULL)
		assert_int_not_equal(uv_run(&w.loop, UV_RUN_ONCE), 0);
	advance(&w, 100);
	assert_int_equal(w.store_attempts, 2);
	upstream_overrides_stored(provider, &client, false, true);
	assert_int_equal(w.store_attempts, 2); /* not in a busy loop */
	advance(&w, 100);
	assert_int_equal(w.store_attempts, 3);
	assert_string_equal(w.result, "");
	upstream_overrides_stored(provider, &client, false, false);
	assert_string_not_equal(w.result, "");
	teardown(&w);
}

BEFORE_ALL_TESTS()
{
	(void)signal(SIGPIPE, SIG_IGN);
}
