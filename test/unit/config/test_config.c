#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/config.h"
#include "config/weak_cookie.h"
#include "node/features.h"
#include "reference.h"
#include "testing.h"

/* A machine with the name host1, which resolves to its only address, 10.0.0.1. */
static enum status fake_hostname(void *arg, char *ret, size_t cap)
{
	(void)arg;
	(void)snprintf(ret, cap, "host1");
	return ST_OK;
}

static bool fake_resolve(void *arg, const char *host, char *ret, size_t cap)
{
	(void)arg;
	(void)snprintf(ret, cap, "10.0.0.1");
	return strncmp(host, "host1", 5) == 0;
}

static bool fake_is_local(void *arg, const char *address)
{
	(void)arg;
	return strcmp(address, "10.0.0.1") == 0;
}

static const struct config_host_ops fake_host = {NULL, fake_hostname, fake_resolve, fake_is_local};

/* Inputs and results of one config_load() call. The files are written to a temporary directory. */
struct config_fixture {
	char dir[64];
	const char *vm_args;
	const char *sys_config;
	char *environment[12];
	char *options[8];
	struct config c;
	char text[16384]; /* diagnostics, one per line */
};

static void write_file(const char *path, const char *text)
{
	FILE *f = fopen(path, "w");

	assert_non_null(f);
	assert_true(fputs(text, f) >= 0);
	assert_int_equal(fclose(f), 0);
}

static enum status load_with(struct config_fixture *s, bool create_cookie)
{
	char vm_args[128];
	char sys_config[128];
	char home[128];
	struct config_input in = {.host = &fake_host, .create_cookie = create_cookie};
	char *environment[16] = {home};
	enum status st;

	(void)snprintf(s->dir, sizeof s->dir, "/tmp/erlmcp-config-XXXXXX");
	assert_non_null(mkdtemp(s->dir));
	(void)snprintf(home, sizeof home, "HOME=%s", s->dir);
	(void)snprintf(vm_args, sizeof vm_args, "%s/vm.args", s->dir);
	(void)snprintf(sys_config, sizeof sys_config, "%s/sys.config", s->dir);
	if (s->vm_args != NULL) {
		write_file(vm_args, s->vm_args);
		in.vm_args = vm_args;
	}
	if (s->sys_config != NULL) {
		write_file(sys_config, s->sys_config);
		in.sys_config = sys_config;
	}
	memcpy(environment + 1, s->environment, sizeof s->environment);
	in.environment = environment;
	in.options = s->options;
	while (s->options[in.n_options] != NULL)
		in.n_options++;
	st = config_load(&in, &s->c);
	s->text[0] = '\0';
	for (size_t i = 0; i < s->c.n_diagnostics; i++) {
		strcat(s->text, config_severity_name(s->c.diagnostics[i].severity));
		strcat(s->text, ": ");
		strcat(s->text, s->c.diagnostics[i].text);
		strcat(s->text, "\n");
	}
	(void)unlink(vm_args);
	(void)unlink(sys_config);
	return st;
}

static enum status load(struct config_fixture *s)
{
	return load_with(s, false);
}

static void teardown(struct config_fixture *s)
{
	char cookie[128];

	(void)snprintf(cookie, sizeof cookie, "%s/.erlang.cookie", s->dir);
	(void)unlink(cookie);
	assert_int_equal(rmdir(s->dir), 0);
	config_close(&s->c);
}

static void assert_diagnostic(const struct config_fixture *s, const char *expected)
{
	const bool found = strstr(s->text, expected) != NULL;

	if (!found) {
		(void)fputs("expected: ", stderr);
		(void)fputs(expected, stderr);
		(void)fputs("\nfound:\n", stderr);
		(void)fputs(s->text, stderr);
	}
	assert_true(found);
}

static const char *origin_of(const struct config_fixture *s, const char *name)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (strcmp(config_keys[i].name, name) == 0)
			return s->c.origins[i].location;
	}
	fail();
	return "";
}

static char *mutable_copy(const char *text)
{
	static char slots[16][256];
	static size_t next;
	char *slot = slots[next++ % 16];

	(void)snprintf(slot, sizeof slots[0], "%s", text);
	return slot;
}

TEST(sources_override_in_precedence_order)
{
	struct config_fixture s = {
	    .sys_config = "[{erlmcp,[{heartbeat_ms,11},{detection_ms,110},{election_ms,210},"
	                  "{log_level,error}]}].\n",
	    .vm_args = "-erlmcp detection_ms 120 election_ms 220 log_level warning\n",
	    .environment = {mutable_copy("ERLMCP_ELECTION_MS=230"),
	                    mutable_copy("ERLMCP_LOG_LEVEL=notice")},
	    .options = {mutable_copy("--log-level"), mutable_copy("debug")},
	};

	assert_int_equal(load(&s), ST_OK);
	assert_int_equal(s.c.values.peer_idle_timeout_ms, 3000);
	assert_int_equal(s.c.values.heartbeat_ms, 11);
	assert_int_equal(s.c.values.detection_ms, 120);
	assert_int_equal(s.c.values.election_ms, 230);
	assert_int_equal(s.c.values.log_level, 0);
	assert_string_equal(origin_of(&s, "peer_idle_timeout_ms"), "");
	assert_non_null(
	    strstr(origin_of(&s, "heartbeat_ms"), "sys.config {erlmcp,[{heartbeat_ms,..."));
	assert_non_null(strstr(origin_of(&s, "detection_ms"), "vm.args:1:22"));
	assert_string_equal(origin_of(&s, "election_ms"), "environment ERLMCP_ELECTION_MS");
	assert_string_equal(origin_of(&s, "log_level"), "command line --log-level");
	teardown(&s);
}

TEST(sys_config_accepts_all_erlang_value_types)
{
	struct config_fixture s = {
	    .sys_config = "%% a comment\n"
	                  "[{erlmcp,[{seed_nodes,['erlmcp@b',erlmcp@a]},{force_shutdown,true},\n"
	                  "          {data_dir,\"/var/lib/x\"},{log_format,<<\"json\">>},\n"
	                  "          {dist_interface,{10,0,0,1}}]},\n"
	                  " {kernel,[{net_ticktime,15},{logger_level,info}]},\n"
	                  " {sasl,[]}].\n",
	};

	assert_int_equal(load(&s), ST_OK);
	assert_int_equal(s.c.values.n_seeds, 2);
	assert_string_equal(s.c.values.seeds[0], "erlmcp@b");
	assert_true(s.c.values.force_shutdown);
	assert_string_equal(s.c.values.data_dir, "/var/lib/x");
	assert_int_equal(s.c.values.log_format, LOG_FORMAT_JSON);
	assert_string_equal(s.c.values.dist_interface, "10.0.0.1");
	assert_int_equal(s.c.values.net_ticktime_s, 15);
	assert_diagnostic(&s, "note: ");
	assert_diagnostic(&s, "settings of sasl are not used");
	teardown(&s);
}

TEST(a_syntax_error_in_sys_config_has_line_and_column)
{
	struct config_fixture s = {.sys_config = "[{erlmcp,[\n  {quorum_size 3}\n]}].\n"};

	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(&s, "sys.config:2:");
	teardown(&s);
}

TEST(invalid_sys_config_structure_is_explained)
{
	struct config_fixture s = {.sys_config = "{erlmcp,[]}.\n"};
	struct config_fixture pair = {.sys_config = "[{erlmcp,[quorum_size]}].\n"};
	struct config_fixture key = {.sys_config = "[{erlmcp,[{quorum_sise,3}]}].\n"};

	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(&s, "must hold one list that ends with a dot");
	teardown(&s);
	assert_int_equal(load(&pair), ST_INVALID);
	assert_diagnostic(&pair, "is not a {key,Value} pair");
	teardown(&pair);
	assert_int_equal(load(&key), ST_INVALID);
	assert_diagnostic(&key, "did you mean quorum_size?");
	teardown(&key);
}

TEST(no_seeds_or_quorum_size_means_single_node_cluster)
{
	struct config_fixture s = {.vm_args = ""};

	assert_int_equal(load(&s), ST_OK);
	assert_true(s.c.values.standalone);
	assert_int_equal(s.c.values.quorum_size, 1);
	assert_int_equal(s.c.values.n_expected, 1);
	assert_string_equal(s.c.values.node_name, "erlmcp@host1");
	assert_true(s.c.values.short_names);
	assert_string_equal(s.c.values.expected[0], "erlmcp@host1");
	assert_diagnostic(&s, "note: neither seed_nodes nor quorum_size is set");
	teardown(&s);
}

TEST(seeds_may_contain_spaces_duplicates_and_own_name)
{
	struct config_fixture s = {
	    .environment = {mutable_copy("ERLMCP_NODE_NAME=erlmcp@b.example.com"),
	                    mutable_copy(
	                        "ERLMCP_SEED_NODES= erlmcp@c.example.com,erlmcp@b.example.com ,, "
	                        "erlmcp@c.example.com, erlmcp@a.example.com,")},
	};

	assert_int_equal(load(&s), ST_OK);
	assert_int_equal(s.c.values.n_seeds, 3);
	assert_int_equal(s.c.values.n_expected, 3);
	assert_string_equal(s.c.values.expected[0], "erlmcp@a.example.com");
	assert_string_equal(s.c.values.expected[2], "erlmcp@c.example.com");
	assert_false(s.c.values.short_names);
	assert_false(s.c.values.standalone);
	assert_int_equal(s.c.values.quorum_size, 3);
	assert_true(s.c.values.quorum_size_is_default);
	assert_null(strstr(s.text, "warning"));
	teardown(&s);
}

TEST(quorum_size_mismatch_warns)
{
	struct config_fixture s = {
	    .environment = {mutable_copy("ERLMCP_SEED_NODES=erlmcp@a,erlmcp@b,erlmcp@c"),
	                    mutable_copy("ERLMCP_NODE_NAME=erlmcp@a"),
	                    mutable_copy("ERLMCP_QUORUM_SIZE=6")},
	};
	struct config_fixture few = {.environment = {mutable_copy("ERLMCP_QUORUM_SIZE=3")}};
	char warning[512];

	assert_int_equal(load(&s), ST_OK);
	assert_true(config_quorum_warning(&s.c.values, warning, sizeof warning));
	assert_non_null(strstr(warning,
	                       "ERLMCP_QUORUM_SIZE is 6, but 3 members are expected: this "
	                       "node can never reach a quorum of that size and will not serve"));
	teardown(&s);
	assert_int_equal(load(&few), ST_OK);
	assert_false(few.c.values.standalone);
	assert_false(few.c.values.quorum_size_is_default);
	assert_true(config_quorum_warning(&few.c.values, warning, sizeof warning));
	assert_non_null(strstr(warning, "ERLMCP_QUORUM_SIZE is 3, but 1 member is expected"));
	assert_null(strstr(warning, "to 1"));
	teardown(&few);
}

TEST(invalid_value_error_has_value_origin_rule_and_fix)
{
	struct config_fixture s = {
	    .vm_args = "\n  -kernel net_ticktime soon\n",
	    .environment = {mutable_copy("ERLMCP_QUORUM_SIZE=seventeen"),
	                    mutable_copy("SHUTDOWN_DELAY=-1"), mutable_copy("FORCE_SHUTDOWN=maybe"),
	                    mutable_copy("ERLMCP_SEED_NODES=host2"),
	                    mutable_copy("ERLMCP_LOG_LEVEL=loud")},
	};

	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(
	    &s, "error: quorum_size = \"seventeen\" (environment ERLMCP_QUORUM_SIZE): must be "
	        "a whole number of nodes from 1 to 16; correct it, or remove it for the "
	        "default 3");
	assert_diagnostic(&s, "vm.args:2:24): must be a whole number of seconds from 1 to 3600");
	assert_diagnostic(
	    &s, "shutdown_delay = \"-1\" (environment SHUTDOWN_DELAY): must be a number of "
	        "seconds from 0 to 86400");
	assert_diagnostic(
	    &s, "force_shutdown = \"maybe\" (environment FORCE_SHUTDOWN): must be true or "
	        "false");
	assert_diagnostic(&s, "contains \"host2\", which must be a node name such as");
	assert_diagnostic(&s, "must be one of debug, info, notice, warning, error");
	teardown(&s);
}

TEST(vm_args_error_has_line_and_column)
{
	static const struct {
		const char *text;
		const char *words;
	} cases[] = {
	    {"hello world\n", "vm.args:1:1: expected a flag, found a value"},
	    {"-name a@b.c\nhello world\n",
	     "vm.args:2:1: unexpected extra value \"hello\" for -name"},
	    {"+P 100\nhello\n", "vm.args:2:1: expected a flag, found \"hello\""},
	    {"-name\n", "vm.args:1:1: -name has no value"},
	    {"-kernel net_ticktime\n", "vm.args:1:9: -kernel net_ticktime has no value"},
	    {"-kernel\n", "vm.args:1:1: -kernel needs a parameter and a value"},
	    {"-setcookie \"abc\n", "vm.args:1:12: unterminated quote"},
	    {"-name no@body@here\n", "vm.args:1:7): must be a node name"},
	    {"-sname a@b.c\n", "vm.args:1:8: -sname a@b.c: a short name's host part has no dot"},
	    {"-env X\n", "vm.args:1:1: -env needs a name and a value"},
	    {"-kernel inet_dist_use_interface {1,2,3}\n", "must be an IPv4 or IPv6 address"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct config_fixture s = {.vm_args = cases[i].text};

		assert_int_equal(load(&s), ST_INVALID);
		assert_diagnostic(&s, cases[i].words);
		teardown(&s);
	}
}

TEST(unknown_setting_suggests_closest_match)
{
	struct config_fixture s = {
	    .vm_args = "-nmae a@b.c\n-kernel net_tiktime 60\n-erlmcp quorumsize 3\n-xyzzy\n",
	    .environment = {mutable_copy("ERLMCP_SEED_NODE=a@b"),
	                    mutable_copy("ERLMCP_FORCE_SHUTDOWN=true"),
	                    mutable_copy("ERLMCP_SERVICE_HOST=10.0.0.9"),
	                    mutable_copy("ERLMCP_ROOT=/opt/erlmcp")},
	};

	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(&s, "vm.args:1:1: flag -nmae is unknown; did you mean -name?");
	assert_diagnostic(
	    &s, "vm.args:2:9: -kernel net_tiktime is unknown; did you mean net_ticktime?");
	assert_diagnostic(&s, "-erlmcp quorumsize is unknown; did you mean quorum_size?");
	assert_diagnostic(&s, "flag -xyzzy is unknown and is ignored");
	assert_diagnostic(
	    &s, "unknown environment variable ERLMCP_SEED_NODE; did you mean ERLMCP_SEED_NODES?");
	assert_diagnostic(
	    &s, "unknown environment variable ERLMCP_FORCE_SHUTDOWN; did you mean FORCE_SHUTDOWN?");
	assert_null(strstr(s.text, "SERVICE_HOST"));
	assert_null(strstr(s.text, "ERLMCP_ROOT"));
	teardown(&s);
}

/* The tuning example from runbook RB-010, verbatim. */
TEST(runbook_vm_args_is_accepted_with_warnings)
{
	struct config_fixture s = {
	    .vm_args = "# vm.args - distribution settings\n"
	               "## Heartbeat\n"
	               "-kernel net_ticktime 60\n"
	               "\n"
	               "## Connection setup\n"
	               "-kernel inet_dist_use_interface {172,28,0,1}\n"
	               "-kernel inet_dist_listen_min 9100\n"
	               "-kernel inet_dist_listen_max 9105\n"
	               "\n"
	               "## Monitoring\n"
	               "-kernel net_setup intensely\n",
	};

	assert_int_equal(load(&s), ST_OK);
	assert_string_equal(s.c.values.dist_interface, "172.28.0.1");
	assert_diagnostic(&s, "vm.args:11:9: -kernel net_setup intensely: Erlang has no kernel "
	                      "parameter net_setup. Fast failure detection is always enabled");
	assert_diagnostic(&s,
	                  "warning: dist_interface 172.28.0.1 (inet_dist_use_interface) is not an "
	                  "address of this machine");
	assert_diagnostic(&s, "the node listens on its own address");
	teardown(&s);
}

TEST(addresses_accept_standard_and_erlang_syntax)
{
	static const char *const texts[][2] = {
	    {"10.0.0.1", "10.0.0.1"},
	    {"{ 10, 0,0 ,1 }", "10.0.0.1"},
	    {"::", "::"},
	    {"FD00:0::1", "fd00::1"},
	    {"{64768,0,0,0,0,0,0,1}", "fd00::1"},
	    {"{16#fd00,0,0,0,0,0,0,16#1}", "fd00::1"},
	    {"{10,0,0,256}", NULL},
	    {"{10,0,0,0,1}", NULL},
	    {"{1,2,3,4,5,6,7,8,9}", NULL},
	    {"{10,0,0,1", NULL},
	    {"{10,0,0,1}1", NULL},
	    {"[::1]", NULL},
	    {"host1", NULL},
	};

	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		struct config_fixture s = {
		    .options = {mutable_copy("--http-interface"), mutable_copy(texts[i][0])}};

		assert_int_equal(load(&s), texts[i][1] == NULL ? ST_INVALID : ST_OK);
		assert_string_equal(s.c.values.http_interface,
		                    texts[i][1] == NULL ? "" : texts[i][1]);
		teardown(&s);
	}
}

TEST(names_are_completed_as_erlang_does)
{
	struct config_fixture s = {.vm_args = "-sname erlmcp\n"};
	struct config_fixture full = {
	    .environment = {mutable_copy("ERLMCP_NODE_NAME=erlmcp@10.0.0.1")}};
	struct config_fixture bare = {.environment = {mutable_copy("ERLMCP_NODE_NAME=other")}};

	assert_int_equal(load(&s), ST_OK);
	assert_string_equal(s.c.values.node_name, "erlmcp@host1");
	teardown(&s);
	assert_int_equal(load(&full), ST_OK);
	assert_false(full.c.values.short_names);
	teardown(&full);
	assert_int_equal(load(&bare), ST_OK);
	assert_string_equal(bare.c.values.node_name, "other@host1");
	teardown(&bare);
}

TEST(cookie_file_is_created_and_cookie_is_redacted)
{
	struct config_fixture s = {.vm_args = ""};
	char path[128];
	struct stat info;
	struct buf b;

	assert_int_equal(load_with(&s, true), ST_OK);
	assert_int_equal(strlen(s.c.values.cookie), 20);
	(void)snprintf(path, sizeof path, "%s/.erlang.cookie", s.dir);
	assert_int_equal(stat(path, &info), 0);
	assert_int_equal(info.st_mode & 0777, 0400);
	buf_init(&b, 1 << 20);
	config_print(&s.c, &b);
	config_print_json(&s.c, &b);
	assert_null(strstr(buf_text(&b), s.c.values.cookie));
	assert_non_null(strstr(buf_text(&b), "(set, fingerprint "));
	assert_null(strstr(s.text, s.c.values.cookie));
	buf_close(&b);
	teardown(&s);
}

TEST(invalid_cookie_is_rejected_and_redacted)
{
	static char variable[400] = "ERLANG_COOKIE=";
	struct config_fixture s = {.environment = {variable}};
	struct config_fixture option = {
	    .options = {mutable_copy("--cookie"), mutable_copy("secret")}};

	memset(variable + strlen(variable), 'x', 300);
	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(
	    &s, "error: cookie (environment ERLANG_COOKIE): must be shorter than 256 bytes");
	assert_null(strstr(s.text, "xxx"));
	teardown(&s);
	assert_int_equal(load(&option), ST_INVALID);
	assert_true(option.c.bad_options);
	assert_diagnostic(&option, "does not belong on the command line");
	assert_null(strstr(option.text, "= \"secret\""));
	teardown(&option);
}

TEST(weak_cookies_are_recognized)
{
	static const struct {
		const char *cookie;
		bool is_weak;
	} cases[] = {
	    {"", false},
	    {"SECRET", true},
	    {"9f86d081884c7d6", true},
	    {"9f86d081884c7d65", false},
	    {"testtesttesttesttest", true},
	    {"replace-with-your-secret", true},
	    {"$(openssl rand -hex 32)", true},
	    {"QXZKWRTBNMAHGFDLPOEU", false},
	};
	static struct node_config current;
	static struct node_config rotating = {.cookie = "QXZKWRTBNMAHGFDLPOEU"};
	struct weak_cookie weak;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		(void)snprintf(current.cookie, CONFIG_COOKIE_MAX, "%s", cases[i].cookie);
		(void)snprintf(rotating.previous_cookie, CONFIG_COOKIE_MAX, "%s", cases[i].cookie);
		assert_int_equal(weak_cookie_find(&current, &weak), cases[i].is_weak);
		assert_int_equal(weak_cookie_find(&rotating, &weak), cases[i].is_weak);
	}
}

TEST(weak_cookie_is_exposed_except_on_loopback)
{
	static const struct {
		const char *interface;
		bool is_exposed;
	} cases[] = {{"", true},         {"0.0.0.0", true},    {"::", true},
	             {"10.0.0.1", true}, {"127.0.0.2", false}, {"::1", false}};
	static struct node_config config = {.cookie = "a"};
	struct weak_cookie weak;

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		(void)snprintf(config.dist_interface, CONFIG_ADDRESS_MAX, "%s", cases[i].interface);
		assert_true(weak_cookie_find(&config, &weak));
		assert_int_equal(weak.is_exposed, cases[i].is_exposed);
	}
}

/* A shell script or an editor can leave trailing whitespace, which makes the cookie differ from
 * that of the other nodes. */
TEST(cookie_with_trailing_whitespace_warns_and_is_redacted)
{
	struct config_fixture line_end = {
	    .environment = {mutable_copy("ERLANG_COOKIE=secretsecret\n")}};
	struct config_fixture quoted = {.vm_args = "-setcookie \"secretsecret \"\n"};
	struct config_fixture valid = {
	    .environment = {mutable_copy("ERLANG_COOKIE=secret secret")}};

	assert_int_equal(load(&line_end), ST_OK);
	assert_diagnostic(&line_end,
	                  "warning: cookie (environment ERLANG_COOKIE) ends with a newline");
	assert_null(strstr(line_end.text, "secret"));
	teardown(&line_end);
	assert_int_equal(load(&quoted), ST_OK);
	assert_diagnostic(&quoted, "warning: cookie (");
	assert_diagnostic(&quoted, "vm.args:1:12) ends with a whitespace character");
	assert_null(strstr(quoted.text, "secret"));
	teardown(&quoted);
	assert_int_equal(load(&valid), ST_OK);
	assert_null(strstr(valid.text, "cookie"));
	teardown(&valid);
}

TEST(conflicting_settings_are_reported)
{
	struct config_fixture s = {
	    .options = {mutable_copy("--dist-listen-min=9200"),
	                mutable_copy("--dist-listen-max=9105"), mutable_copy("--heartbeat-ms=200"),
	                mutable_copy("--election-ms=250"), mutable_copy("--election-max-ms=100")},
	};
	struct config_fixture indirect = {
	    .options = {mutable_copy("--heartbeat-ms=300"), mutable_copy("--election-max-ms=100")},
	};

	assert_int_equal(load(&s), ST_INVALID);
	assert_diagnostic(&s, "dist_listen_min is above dist_listen_max");
	assert_diagnostic(&s, "heartbeat_ms is more than a fifth of election_ms");
	assert_diagnostic(&s, "election_ms is above election_max_ms");
	teardown(&s);
	assert_int_equal(load(&indirect), ST_INVALID);
	assert_diagnostic(&indirect,
	                  "election_ms is 1500 (derived from heartbeat_ms, election_max_ms)");
	teardown(&indirect);
}

TEST(one_end_of_the_port_range_is_enough)
{
	static const struct {
		const char *option;
		uint32_t min;
		uint32_t max;
	} cases[] = {{"--dist-listen-min=9200", 9200, 9200},
	             {"--dist-listen-max=9000", 9000, 9000},
	             {"--dist-listen-min=9000", 9000, 9105},
	             {"--dist-listen-max=9200", 9100, 9200}};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		struct config_fixture s = {.options = {mutable_copy(cases[i].option)}};

		assert_int_equal(load(&s), ST_OK);
		assert_int_equal(s.c.values.dist_listen_min, cases[i].min);
		assert_int_equal(s.c.values.dist_listen_max, cases[i].max);
		teardown(&s);
	}
}

enum { HEARTBEAT, DETECTION, IDLE, ELECTION, ELECTION_MAX, GUARD, TIMINGS, UNSET = -1 };

/* The defaults and ranges when each timeout is set on its own. */
static const struct {
	const char *name;
	int initial;
	int min;
	int max;
} timings[TIMINGS] = {{"heartbeat_ms", 50, 5, 1000},
                      {"detection_ms", 1000, 50, 30000},
                      {"peer_idle_timeout_ms", 3000, 200, 60000},
                      {"election_ms", 1000, 50, 30000},
                      {"election_max_ms", 1000, 50, 60000},
                      {"lease_guard_ms", 10, 0, 1000}};

/* The rules that lease safety relies on. */
static bool timing_is_valid(const int t[TIMINGS])
{
	return 5 * t[HEARTBEAT] <= t[ELECTION] && 3 * t[HEARTBEAT] <= t[DETECTION] &&
	       t[ELECTION] <= t[ELECTION_MAX] && 2 * t[GUARD] <= t[ELECTION] &&
	       t[DETECTION] <= t[IDLE];
}

/* Return whether any values for the unset settings are valid, by trying the most lenient ones. */
static bool timing_is_solvable(const int given[TIMINGS])
{
	int t[TIMINGS];

	for (int i = 0; i < TIMINGS; i++) {
		const int lenient = i == HEARTBEAT || i == GUARD ? timings[i].min : timings[i].max;

		t[i] = given[i] == UNSET ? lenient : given[i];
	}
	if (given[ELECTION] == UNSET && t[ELECTION] > t[ELECTION_MAX])
		t[ELECTION] = t[ELECTION_MAX];
	if (given[DETECTION] == UNSET && t[DETECTION] > t[IDLE])
		t[DETECTION] = t[IDLE];
	return timing_is_valid(t);
}

static enum status load_timing(const int given[TIMINGS], struct config *c, int ret[TIMINGS])
{
	char text[TIMINGS][48];
	char *options[TIMINGS];
	char *environment[] = {(char[]){"ERLANG_COOKIE=cookie"}, NULL};
	struct config_input in = {
	    .host = &fake_host, .options = options, .environment = environment};
	const struct node_config *v = &c->values;
	enum status st;

	for (int i = 0; i < TIMINGS; i++) {
		(void)snprintf(text[i], sizeof text[i], "--%s=%d", timings[i].name, given[i]);
		if (given[i] != UNSET)
			options[in.n_options++] = text[i];
	}
	st = config_load(&in, c);
	ret[HEARTBEAT] = (int)v->heartbeat_ms;
	ret[DETECTION] = (int)v->detection_ms;
	ret[IDLE] = (int)v->peer_idle_timeout_ms;
	ret[ELECTION] = (int)v->election_ms;
	ret[ELECTION_MAX] = (int)v->election_max_ms;
	ret[GUARD] = (int)v->lease_guard_ms;
	config_close(c);
	return st;
}

TEST(one_timing_setting_derives_the_others)
{
	static const struct {
		int setting;
		int expected[TIMINGS];
	} cases[] = {
	    {ELECTION, {50, 2000, 6000, 2000, 2000, 10}},
	    {ELECTION, {10, 100, 3000, 100, 1000, 10}},
	    {ELECTION, {50, 500, 3000, 500, 1000, 10}},
	    {DETECTION, {50, 4000, 12000, 1000, 1000, 10}},
	    {DETECTION, {25, 250, 3000, 1000, 1000, 10}},
	    {DETECTION, {5, 50, 3000, 1000, 1000, 10}}, /* the lease stays as long */
	    {HEARTBEAT, {200, 1000, 3000, 1000, 1000, 10}},
	    {HEARTBEAT, {500, 5000, 15000, 5000, 5000, 10}},
	    {IDLE, {20, 200, 200, 1000, 1000, 10}},
	    {IDLE, {50, 750, 750, 1000, 1000, 10}},
	    {ELECTION_MAX, {10, 100, 3000, 100, 100, 10}},
	    {ELECTION_MAX,
	     {50, 500, 3000, 500, 500, 10}}, /* an existing cluster with a low limit */
	    {GUARD, {50, 2400, 7200, 2400, 2400, 600}},
	};
	static struct config_fixture s;

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		int given[TIMINGS] = {UNSET, UNSET, UNSET, UNSET, UNSET, UNSET};
		int got[TIMINGS];
		char derived[64];

		given[cases[i].setting] = cases[i].expected[cases[i].setting];
		assert_int_equal(load_timing(given, &s.c, got), ST_OK);
		assert_memory_equal(got, cases[i].expected, sizeof got);
		(void)snprintf(derived, sizeof derived, "derived from %s",
		               timings[cases[i].setting].name);
		for (int k = 0; k < TIMINGS; k++) {
			if (given[k] == UNSET)
				assert_string_equal(origin_of(&s, timings[k].name),
				                    got[k] == timings[k].initial ? "" : derived);
		}
	}
}

static void check_timing(const int given[TIMINGS])
{
	static struct config c;
	int before[TIMINGS];
	int got[TIMINGS];
	const enum status st = load_timing(given, &c, got);

	for (int i = 0; i < TIMINGS; i++) {
		before[i] = given[i] == UNSET ? timings[i].initial : given[i];
		assert_in_range(got[i], timings[i].min, timings[i].max);
		if (given[i] != UNSET || i == GUARD)
			assert_int_equal(got[i], before[i]);
	}
	assert_int_equal(st == ST_OK, timing_is_solvable(given));
	assert_int_equal(st == ST_OK, timing_is_valid(got));
	if (given[DETECTION] == UNSET)
		assert_true(got[DETECTION] <= got[ELECTION]);
	if (!timing_is_valid(before) ||
	    (given[DETECTION] == UNSET && before[DETECTION] > before[ELECTION]))
		return;
	if (given[HEARTBEAT] == UNSET)
		before[HEARTBEAT] = MIN(before[HEARTBEAT], MIN(got[DETECTION], got[ELECTION]) / 10);
	assert_memory_equal(got, before, sizeof got);
}

/* Every combination of the ends of each range and of values on both sides of each rule. */
TEST(timing_is_derived_only_if_needed_and_whenever_possible)
{
	enum { CHOICES = 6 };
	static const int choices[TIMINGS][CHOICES] = {
	    [HEARTBEAT] = {UNSET, 5, 50, 200, 201, 1000},
	    [DETECTION] = {UNSET, 50, 75, 3000, 3001, 30000},
	    [IDLE] = {UNSET, 200, 999, 1000, 3000, 60000},
	    [ELECTION] = {UNSET, 50, 124, 1000, 1001, 30000},
	    [ELECTION_MAX] = {UNSET, 50, 999, 1000, 2000, 60000},
	    [GUARD] = {UNSET, 0, 125, 500, 501, 1000},
	};

	for (int n = 0; n < CHOICES * CHOICES * CHOICES * CHOICES * CHOICES * CHOICES; n++) {
		int given[TIMINGS];

		for (int i = 0, rest = n; i < TIMINGS; i++, rest /= CHOICES)
			given[i] = choices[i][rest % CHOICES];
		check_timing(given);
	}
}

TEST(empty_variable_is_treated_as_unset)
{
	struct config_fixture s = {.environment = {mutable_copy("ERLMCP_QUORUM_SIZE="),
	                                           mutable_copy("ERLMCP_SEED_NODES="),
	                                           mutable_copy("ERLMCP_CLIENT_PORT=")}};

	assert_int_equal(load(&s), ST_OK);
	for (size_t i = 0; i < s.c.n_diagnostics; i++)
		assert_null(strstr(s.c.diagnostics[i].text, "ERLMCP_CLIENT_PORT"));
	assert_true(s.c.values.standalone);
	teardown(&s);
}

TEST(http_interface_accepts_ipv6)
{
	static const char v6[] = "2001:db8:1234:5678:9abc:def0:1234:5678";
	struct config_fixture s = {
	    .environment = {
	        mutable_copy("ERLMCP_HTTP_INTERFACE=2001:db8:1234:5678:9abc:def0:1234:5678")}};

	assert_int_equal(load(&s), ST_OK);
	assert_string_equal(s.c.values.http_interface, v6);
	teardown(&s);
}

TEST(durations_and_sizes_have_units)
{
	struct config_fixture s = {.options = {mutable_copy("--shutdown-delay=250ms"),
	                                       mutable_copy("--start-period=2m"),
	                                       mutable_copy("--log-file-size=2M")}};
	struct buf b;

	assert_int_equal(load(&s), ST_OK);
	assert_int_equal(s.c.values.shutdown_delay_ms, 250);
	assert_int_equal(s.c.values.start_period_ms, 120000);
	assert_int_equal(s.c.values.log_file_bytes, 2 * 1024 * 1024);
	buf_init(&b, 1 << 20);
	config_print(&s.c, &b);
	assert_non_null(strstr(buf_text(&b), "shutdown_delay             = 250ms"));
	assert_non_null(strstr(buf_text(&b), "log_file_size              = 2M"));
	buf_close(&b);
	teardown(&s);
}

TEST(every_setting_has_help_and_environment_variable)
{
	struct buf b;

	buf_init(&b, 1 << 20);
	config_help(&b);
	for (size_t i = 0; i < config_n_keys; i++) {
		assert_true(strlen(config_keys[i].help) > 20);
		assert_non_null(strstr(buf_text(&b), config_keys[i].name));
		assert_non_null(config_keys[i].env);
	}
	buf_close(&b);
}

TEST(reference_documentation_matches_settings_table)
{
	assert_doc_up_to_date("CONFIG_REFERENCE", config_help_markdown,
	                      "erlmcp config --help --markdown");
}

TEST(diagnostics_over_limit_are_counted)
{
	static char text[(CONFIG_DIAGNOSTICS_MAX + 10) * 8 + 1];
	struct config_fixture s = {.vm_args = text};

	for (size_t i = 0; i < CONFIG_DIAGNOSTICS_MAX + 10; i++)
		memcpy(text + i * 8, "-nonono\n", 8);
	assert_int_equal(load(&s), ST_OK);
	assert_int_equal(s.c.n_diagnostics, CONFIG_DIAGNOSTICS_MAX);
	assert_true(s.c.n_dropped >= 10);
	teardown(&s);
}

TEST(unknown_setting_is_an_error)
{
	struct config_fixture cases[] = {
	    {.environment = {mutable_copy("ERLMCP_MCP_RULE_FILE=a")}},
	    {.environment = {mutable_copy("ERLMCP_MCP_RULES=a")}},
	    {.vm_args = "-env ERLMCP_MCP_RULE_FILE a"},
	    {.vm_args = "-erlmcp mcp_rule_file a"},
	    {.sys_config = "[{erlmcp,[{mcp_rule_file,a}]}]."},
	    {.environment = {mutable_copy("ERLMCP_HTP_PORT=80")}},
	    {.environment = {mutable_copy("ERLMCP_PORTS=80")}},
	    {.environment = {mutable_copy("ERLMCP_A_NAME_THAT_IS_LONGER_THAN_THAT_OF_ANY_SETTING_"
	                                  "AND_THAN_64_BYTES=1")}},
	};
	static const char *const expected[] = {"did you mean ERLMCP_MCP_RULES_FILE?",
	                                       "did you mean ERLMCP_MCP_RULES_FILE?",
	                                       "did you mean ERLMCP_MCP_RULES_FILE?",
	                                       "did you mean mcp_rules_file?",
	                                       "did you mean mcp_rules_file?",
	                                       "did you mean ERLMCP_HTTP_PORT?",
	                                       "unknown environment variable ERLMCP_PORTS",
	                                       "64_BYTES; remove or rename it"};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_int_equal(load(&cases[i]), ST_INVALID);
		assert_diagnostic(&cases[i], expected[i]);
		teardown(&cases[i]);
	}
}

TEST(variables_that_kubernetes_injects_are_accepted)
{
	static const char *const variables[] = {
	    "ERLMCP_SERVICE_HOST=10.0.0.9",          "ERLMCP_PORT=tcp://10.0.0.9:80",
	    "ERLMCP_PORT_80_TCP_ADDR=10.0.0.9",      "ERLMCP_HAPROXY_SERVICE_HOST=10.0.0.9",
	    "ERLMCP_HAPROXY_SERVICE_PORT=80",        "ERLMCP_HAPROXY_SERVICE_PORT_HTTP=80",
	    "ERLMCP_HAPROXY_PORT=tcp://10.0.0.9:80", "ERLMCP_HAPROXY_PORT_80_TCP=tcp://10.0.0.9:80",
	    "ERLMCP_HAPROXY_PORT_80_TCP_PROTO=tcp",  "ERLMCP_HAPROXY_PORT_53_UDP_PORT=53"};

	for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
		struct config_fixture s = {.environment = {mutable_copy(variables[i])}};

		assert_int_equal(load(&s), ST_OK);
		teardown(&s);
	}
}

BEFORE_ALL_TESTS()
{
	node_register_features();
}
