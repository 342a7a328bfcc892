/* Tests for the upstream configuration file (which entries are accepted, ignored or rejected), tool
 * name filters and the assignment of processes to clients. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "upstream/credentials.h"
#include "upstream/internal.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

struct reading {
	struct servers *servers;
	char why[SERVERS_WHY_MAX];
	char log[2048];
};

static void on_log(void *arg, enum servers_weight weight, const char *text)
{
	struct reading *r = arg;
	const size_t len = strlen(r->log);

	(void)snprintf(r->log + len, sizeof r->log - len, "%d %s\n", (int)weight, text);
}

static enum status read_text(struct reading *r, const char *text)
{
	const struct servers_ops ops = {.arg = r, .log = on_log};
	char path[] = "/tmp/erlmcp-servers-XXXXXX";
	const int fd = mkstemp(path);
	enum status st;

	memset(r, 0, sizeof *r);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	(void)close(fd);
	st = servers_open(path, &(struct servers_options){0}, &ops, &r->servers, r->why);
	(void)unlink(path);
	/* Strip the file name from the start of the error message. */
	if (strstr(r->why, path) != NULL)
		memmove(r->why, r->why + strlen(path), strlen(r->why) - strlen(path) + 1);
	return st;
}

static const struct server *first(const struct reading *r)
{
	return CONTAINER_OF(r->servers->servers.next, struct server, link);
}

static bool has_variable(const struct server *s, const char *text)
{
	for (size_t i = 0; s->env[i] != NULL; i++) {
		if (strcmp(s->env[i], text) == 0)
			return true;
	}
	return false;
}

TEST(a_file_of_desktop_clients_is_taken_as_it_is)
{
	const struct server *web;
	struct reading r;

	assert_int_equal(setenv("FOLDER", "/data", 1), 0);
	assert_int_equal(setenv("ERLANG_COOKIE", "secret", 1), 0);
	assert_int_equal(
	    read_text(&r,
	              "{\"mcpServers\": {\"my files\": {\"type\": \"stdio\", \"command\": "
	              "\"npx\", \"args\": [\"-y\", \"${FOLDER}/a\", \"${NONE:-b}c\"], \"env\": "
	              "{\"KEY\": \"<${env:FOLDER}>\"}, \"autoApprove\": [], \"timeout\": 600000},"
	              "\"off\": {\"command\": \"x\", \"disabled\": true},"
	              "\"web\": {\"type\": \"sse\", \"url\": \"http://${NONE:-a}/mcp\","
	              "\"headers\": {\"X-Key\": \"${ERLANG_COOKIE}\"},"
	              "\"oauth\": {\"clientId\": \"x\"}}}, \"theme\": \"dark\"}"),
	    ST_OK);
	assert_string_equal(first(&r)->argv[2], "/data/a");
	assert_string_equal(first(&r)->argv[3], "bc");
	assert_null(first(&r)->argv[4]);
	assert_string_equal(first(&r)->prefix, "my_files_");
	assert_int_equal(first(&r)->time_ms, 600000);
	assert_true(has_variable(first(&r), "KEY=</data>"));
	assert_false(has_variable(first(&r), "ERLANG_COOKIE=secret"));
	web = CONTAINER_OF(first(&r)->link.next, struct server, link);
	assert_string_equal(web->url, "http://a/mcp");
	assert_int_equal(web->kind, MCP_HTTP_EVENTS);
	assert_string_equal(credentials_config(web->credentials)->headers, "X-Key: secret\n");
	assert_ptr_equal(web->link.next, &r.servers->servers);
	assert_string_equal(
	    r.log,
	    "1 my files: ignoring unknown key \"autoApprove\"\n"
	    "2 web: oauth is passed over: nobody can log in here, and for a token of its own it "
	    "needs tokenUrl, clientId and clientSecret\n");
	servers_free(r.servers);
}

TEST(a_file_of_an_editor_may_have_comments)
{
	struct reading r;

	assert_int_equal(
	    read_text(&r, "\xef\xbb\xbf// mine\n{\"servers\": { /* , */\n\"a\": "
	                  "{\"command\": \"a//\\\",}/*\", \"args\": [\"/*\", \"b\" // c\n,]"
	                  ", }\n,},} /**/ //"),
	    ST_OK);
	assert_string_equal(first(&r)->argv[0], "a//\",}/*");
	assert_string_equal(first(&r)->argv[1], "/*");
	assert_string_equal(first(&r)->argv[2], "b");
	assert_null(first(&r)->argv[3]);
	assert_string_equal(r.log, "");
	servers_free(r.servers);
}

TEST(who_needs_a_variable_that_nobody_has_is_left_out)
{
	struct reading r;

	assert_int_equal(read_text(&r, "{\"mcpServers\": {\"a\": {\"command\": \"${NOT_SET}\"},"
	                               "\"b\": {\"command\": \"x\", \"args\": [\"${input:key}\"]},"
	                               "\"c\": {\"command\": \"x\"}}}"),
	                 ST_OK);
	assert_string_equal(first(&r)->name, "c");
	assert_ptr_equal(first(&r)->link.next, &r.servers->servers);
	assert_string_equal(
	    r.log,
	    "2 a: left out: this variable is not set where the node runs: NOT_SET\n"
	    "2 b: left out: only ${NAME} and ${NAME:-instead} are known, not ${input:key}\n");
	servers_free(r.servers);
}

TEST(mistakes_are_named)
{
	static const struct {
		const char *text;
		const char *why;
	} wrong[] = {
	    {"{", ", line 1: "},
	    {"{\"server\": {}}", ": it must have an object \"mcpServers\", or \"servers\""},
	    {"{\"a\": 1, // one\n/* two\nthree */ \"b\"}", ", line 3: ':' expected"},
	    {"{\"a\": 1 /* two", ", line 1: '}' expected"},
	    {"{\"mcpServers\": {\"a\": 1}}", ": a: it must be an object"},
	    {"{\"mcpServers\": {\"a\": {}}}",
	     ": a: it needs a command, the program to be started, or a url"},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"a/mcp\"}}}",
	     ": a: url must begin with http:// or https://, and a host"},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"http://a\", \"headers\": {\"K\": \"a\\nb\"}}}}",
	     ": a: it has a place in no request, the header K"},
	    {"{\"mcpServers\": {\"a\": {\"url\": \"http://a\", \"oauth\": {\"tokenUrl\": \"b\"}}}}",
	     ": a: oauth needs tokenUrl, a URL, with clientId and clientSecret"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"args\": [1]}}}",
	     ": a: args must be texts"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"env\": {\"K\": 1}}}}",
	     ": a: a variable in env must be a text: K"},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"state\": \"always\"}}}",
	     ": a: state must be \"session\", \"user\", \"shared\" or \"cluster\""},
	    {"{\"mcpServers\": {\"a\": {\"command\": \"x\", \"tools\": \"read_*\"}}}",
	     ": a: \"tools\" must be an array of tool name patterns, such as [\"read_*\"]"},
	};
	struct reading r;

	for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
		assert_int_equal(read_text(&r, wrong[i].text), ST_INVALID);
		assert_memory_equal(r.why, wrong[i].why, strlen(wrong[i].why));
	}
}

static bool fits(const char *patterns, const char *name)
{
	json_t *list = json_loads(patterns, 0, NULL);
	const bool does = server_fits(list, name);

	json_decref(list);
	return does;
}

/* --- Assignment of processes to clients ------------------------------------------------------ */

/* A shell script that implements an MCP server with one tool, which returns the server's PID. */
static const char teller[] =
    "while read -r line; do\n"
    "  id=${line#*'\"id\":'}\n"
    "  case $line in\n"
    "  *'\"initialize\"'*) r='\"protocolVersion\":\"2025-11-25\",\"capabilities\":{\"tools\":{}}' "
    ";;\n"
    "  *tools/list*) r='\"tools\":[{\"name\":\"t\",\"inputSchema\":{\"type\":\"object\"}}]' ;;\n"
    "  *tools/call*) r='\"content\":[{\"type\":\"text\",\"text\":\"'$$'\"}]' ;;\n"
    "  *) continue ;;\n"
    "  esac\n"
    "  echo '{\"jsonrpc\":\"2.0\",\"id\":'${id%%,*}',\"result\":{'\"$r\"'}}'\n"
    "done";

struct world {
	struct reading reading;
	struct catalog *catalog;
	uv_loop_t loop;
	int64_t now_ms;
	struct call call;
	char said[512]; /* empty until the call completes */
};

static int64_t world_now(void *arg)
{
	const struct world *w = arg;

	return w->now_ms * 1000;
}

static void on_changed(void *arg, const char *list)
{
	(void)arg;
	(void)list;
}

static void on_settle(void *arg, struct provider *p, const char *name, bool here)
{
	(void)arg;
	(void)p;
	(void)name;
	(void)here;
}

static void on_told(void *arg, const char *name, json_t *lists)
{
	(void)arg;
	(void)name;
	(void)lists;
}

static void on_world_log(void *arg, enum servers_weight weight, const char *text)
{
	(void)arg;
	(void)weight;
	(void)text;
}

static void on_end(struct call *c, struct bytes_view result)
{
	struct world *w = CONTAINER_OF(c, struct world, call);

	assert_in_range(result.len, 1, sizeof w->said - 1);
	memcpy(w->said, result.at, result.len);
}

static void begin_with_script(struct world *w, const char *script)
{
	const struct servers_ops ops = {.arg = w,
	                                .log = on_world_log,
	                                .changed = on_changed,
	                                .settle = on_settle,
	                                .told = on_told,
	                                .now_us = world_now};

	json_t *file = json_pack("{s:{s:{s:s, s:[s, s], s:s, s:b}}}", "mcpServers", "s", "command",
	                         "sh", "args", "-c", script, "prefix", "", "expand", false);
	char *text = json_dumps(file, 0);

	memset(w, 0, sizeof *w);
	w->now_ms = 1000;
	assert_int_equal(read_text(&w->reading, text), ST_OK);
	free(text);
	json_decref(file);
	assert_int_equal(catalog_new(&w->catalog), ST_OK);
	assert_int_equal(uv_loop_init(&w->loop), 0);
	servers_run_on(w->reading.servers, &w->loop, &ops, w->catalog);
	servers_tick(w->reading.servers);
	while (catalog_count(w->catalog, OFFER_TOOL) == 0)
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
}

static void begin(struct world *w)
{
	begin_with_script(w, teller);
}

/* Call the tool as the client whose ID starts with the bytes client and sub_id, and return the PID
 * of the process that served it. *ret_restarted is set to whether the result contains a restart
 * notice. */
static long call(struct world *w, uint8_t client, uint8_t more, bool *ret_noted)
{
	static const struct call_ops ops = {.end = on_end};
	const struct offer *offer = catalog_find(w->catalog, OFFER_TOOL, "t");

	memset(w->said, 0, sizeof w->said);
	w->call = (struct call){
	    .offer = offer, .method = "tools/call", .owner = {.id = {client, more}}, .ops = &ops};
	offer->provider->begin(offer->provider, &w->call);
	while (w->said[0] == '\0')
		assert_int_not_equal(uv_run(&w->loop, UV_RUN_ONCE), 0);
	*ret_noted = strstr(w->said, "began anew") != NULL;
	return strtol(strstr(w->said, "\"text\":\"") + 8, NULL, 10);
}

static void end(struct world *w)
{
	servers_close(w->reading.servers);
	assert_int_equal(uv_run(&w->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&w->loop), 0);
	catalog_free(w->catalog);
	servers_free(w->reading.servers);
}

/* Detach a client from the first upstream, as when its session ends or moves to another node. */
static void forget(const struct reading *r, const struct call_owner *c)
{
	struct server *s = CONTAINER_OF(r->servers->servers.next, struct server, link);

	s->memory.leave(&s->provider, c);
}

TEST(each_client_has_a_process_until_he_leaves_it_alone)
{
	const struct call_owner first_one = {.id = {1}};
	struct world w;
	bool noted;
	long one;
	long two;

	begin(&w);
	one = call(&w, 1, 0, &noted);
	two = call(&w, 2, 0, &noted);
	assert_int_not_equal(one, two);
	/* Once a process has responded to these calls, it has also responded to all of its startup
	 * requests. */
	assert_int_equal(call(&w, 1, 0, &noted), one);
	assert_int_equal(call(&w, 2, 0, &noted), two);
	w.now_ms += SERVER_IDLE_MS - 1;
	servers_tick(w.reading.servers);
	assert_int_equal(call(&w, 2, 0, &noted), two);
	w.now_ms++;
	servers_tick(w.reading.servers);
	assert_int_equal(call(&w, 2, 0, &noted), two);
	assert_false(noted);
	assert_int_not_equal(call(&w, 1, 0, &noted), one);
	assert_true(noted);
	(void)call(&w, 1, 0, &noted);
	assert_false(noted); /* the restart is reported only once */
	/* After its session ends, a client gets a new process without a restart notice. */
	one = call(&w, 1, 0, &noted);
	forget(&w.reading, &first_one);
	assert_int_not_equal(call(&w, 1, 0, &noted), one);
	assert_false(noted);
	end(&w);
}

static int n_processes(const struct world *w)
{
	const struct server *s = first(&w->reading);
	int n = 0;

	for (struct queue *q = s->instances.next; q != &s->instances; q = q->next)
		n += instance_runs(CONTAINER_OF(q, struct instance, link));
	return n;
}

/* The clock is frozen, so a call that had to wait for servers_tick() would never return. */
TEST(requested_responses_are_not_throttled)
{
	char script[1024];
	struct world w;
	bool noted;

	/* Each response is padded to 100 kB and comes with a log line. */
	(void)snprintf(script, sizeof script, "%s\n%s",
	               "echo() { printf 'log\\n' >&2; printf '%100000s\\n' \"$1\"; }", teller);
	begin_with_script(&w, script);
	for (int i = 0; i < 300; i++)
		assert_true(call(&w, 1, 0, &noted) > 0);
	end(&w);
}

TEST(unsolicited_responses_are_throttled_until_the_next_tick)
{
	const struct instance *r;
	char script[1024];
	struct world w;
	bool noted;

	/* The response to the first call is repeated forever. */
	(void)snprintf(
	    script, sizeof script, "%s\n%s",
	    "echo() { case $1 in *content*) yes \"$1\" ;; esac; printf '%s\\n' \"$1\"; }", teller);
	begin_with_script(&w, script);
	(void)call(&w, 1, 0, &noted);
	r = CONTAINER_OF(first(&w.reading)->instances.prev, struct instance, link);
	for (int tick = 0; tick < 3; tick++) {
		size_t charged;

		while (r->said <= r->may_say)
			assert_int_not_equal(uv_run(&w.loop, UV_RUN_ONCE), 0);
		charged = r->said;
		for (int i = 0; i < 1000; i++)
			(void)uv_run(&w.loop, UV_RUN_NOWAIT);
		assert_int_equal(r->said, charged);
		assert_int_equal(r->may_say, SERVER_SAID_MAX >> tick);
		servers_tick(w.reading.servers);
	}
	end(&w);
}

TEST(there_are_not_more_processes_than_may_be)
{
	struct world w;
	bool noted;
	long one;

	begin(&w);
	one = call(&w, 1, 0, &noted);
	for (int i = 1; i < SERVER_INSTANCES_MAX; i++)
		(void)call(&w, 2, (uint8_t)i, &noted);
	assert_int_equal(call(&w, 1, 0, &noted), one);
	assert_int_equal(n_processes(&w), SERVER_INSTANCES_MAX);
	(void)call(&w, 3, 0, &noted); /* evicts the least recently used process */
	assert_int_equal(n_processes(&w), SERVER_INSTANCES_MAX);
	assert_int_equal(call(&w, 1, 0, &noted), one);
	assert_false(noted);
	(void)call(&w, 2, 1, &noted);
	assert_true(noted); /* the evicted client gets a restart notice */
	end(&w);
}

TEST(patterns_allow_and_take_back)
{
	assert_false(fits("[]", "any"));
	assert_true(fits("[\"read_*\", \"list\"]", "list"));
	assert_true(fits("[\"read_*\", \"list\"]", "read_file"));
	assert_false(fits("[\"read_*\", \"list\"]", "write_file"));
	assert_true(fits("[\"!write_*\"]", "read_file"));
	assert_false(fits("[\"!write_*\"]", "write_file"));
	assert_false(fits("[\"*\", \"!write_*\"]", "write_file"));
	assert_false(fits("[\"!write_*\", \"*\"]", "write_file"));
}

TEST(who_fails_again_and_again_is_tried_less_and_less)
{
	static const int64_t pauses_ms[] = {0, 1000, 2000, 4000, 8000, 16000, 32000, 60000, 60000};
	struct retry r = {0};

	for (size_t i = 0; i < sizeof pauses_ms / sizeof pauses_ms[0]; i++) {
		retry_failed(&r, 5000, "why");
		assert_int_equal(r.again_ms, 5000 + pauses_ms[i]);
	}
	assert_string_equal(r.why, "why");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_file_of_desktop_clients_is_taken_as_it_is),
	    cmocka_unit_test(a_file_of_an_editor_may_have_comments),
	    cmocka_unit_test(who_needs_a_variable_that_nobody_has_is_left_out),
	    cmocka_unit_test(mistakes_are_named),
	    cmocka_unit_test(each_client_has_a_process_until_he_leaves_it_alone),
	    cmocka_unit_test(requested_responses_are_not_throttled),
	    cmocka_unit_test(unsolicited_responses_are_throttled_until_the_next_tick),
	    cmocka_unit_test(there_are_not_more_processes_than_may_be),
	    cmocka_unit_test(patterns_allow_and_take_back),
	    cmocka_unit_test(who_fails_again_and_again_is_tried_less_and_less),
	};

	(void)signal(SIGPIPE, SIG_IGN);
	return RUN_TESTS(tests);
}
