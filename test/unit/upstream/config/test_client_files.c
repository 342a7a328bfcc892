/* Configuration files in the styles of MCP clients, default prefixes and redaction. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "mcp/payload.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/keys.h"
#include "upstream/config/tool_sets.h"
#include "upstream/core/state.h"
#include "upstream/upstream.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

static char project[] = "/tmp/erlmcp-project-XXXXXX";
static struct upstream_set *set;

static char warnings[4096]; /* of the latest load() */

static void keep_warning(void *arg, enum upstream_log_level level, const char *text)
{
	const size_t len = strlen(warnings);

	(void)arg;
	if (level == UPSTREAM_LOG_WARNING)
		(void)snprintf(warnings + len, sizeof warnings - len, "%s\n", text);
}

/* Write text to a file, with each backtick replaced by a double quote. */
static void write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "we");

	assert_non_null(file);
	for (; *text != '\0'; text++)
		(void)fputc(*text == '`' ? '"' : *text, file);
	assert_int_equal(fclose(file), 0);
}

static void load(const char *path, const char *text)
{
	const struct upstream_set_ops ops = {.log = keep_warning};
	char reason[UPSTREAM_REASON_MAX] = "";

	upstream_set_free(set);
	set = NULL;
	warnings[0] = '\0';
	write_file(path, text);
	if (upstream_set_open(path, &(struct upstream_set_options){0}, &ops, &set, reason) != ST_OK)
		fail_msg("%s", reason);
	(void)unlink(path);
}

static struct upstream_config *find(const char *name)
{
	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link) {
		if (strcmp(upstream->config->name, name) == 0)
			return upstream->config;
	}
	return NULL;
}

static const char *env_of(const struct upstream_config *up, const char *name)
{
	for (char *const *at = up->env; *at != NULL; at++) {
		if (strncmp(*at, name, strlen(name)) == 0 && (*at)[strlen(name)] == '=')
			return *at + strlen(name) + 1;
	}
	return "(unset)";
}

static void assert_args(const char *name, const char *expected)
{
	char text[1024] = "";

	for (char *const *at = find(name)->argv; *at != NULL; at++)
		(void)snprintf(text + strlen(text), sizeof text - strlen(text), "<%s>", *at);
	assert_string_equal(text, expected);
}

TEST(scalars_become_strings)
{
	load("mcp.json",
	     "{`mcpServers`: {`a`: {`command`: `x`, `env`: {`N`: 128000, `HOME`: null},"
	     " `args`: [0.2, 1.0, 100000.0, -3, true, 0.30000000000000004]},"
	     "`b`: {`url`: `http://b`, `transportType`: `sse`, `headers`: {`V`: 2, `W`: null}}}}");
	assert_args("a", "<x><0.2><1><100000><-3><true><0.30000000000000004>");
	assert_string_equal(env_of(find("a"), "N"), "128000");
	assert_string_equal(env_of(find("a"), "HOME"), "(unset)");
	assert_null(find("a")->cwd);
	assert_string_equal(credentials_config(find("b")->credentials)->headers, "V: 2\n");
	assert_int_equal(find("b")->kind, MCP_HTTP_LEGACY_SSE);
}

TEST(editor_variables_are_resolved)
{
	char expected[256];

	assert_int_equal(setenv("HOME", "/users/u", 1) | setenv("INPUT_API_KEY", "one", 1) |
	                     setenv("TEAM_ID", "two", 1),
	                 0);
	load(".vscode/mcp.json",
	     "{`inputs`: [{`id`: `path`, `default`: `/d`}], `servers`: {"
	     "`a`: {`command`: `${workspaceFolder}${/}x`, `args`: [`${workspaceFolderBasename}`],"
	     " `cwd`: `sub`, `gallery`: true, `version`: `1`, `dev`: {}},"
	     "`b`: {`command`: `~/x`, `args`: [`${userHome}`, `${input:api-key}`, "
	     "`${input:team.id}`,"
	     " `${input:path}`, `${NONE:-<${NONE:-${TEAM_ID}}>}}`, `$TEAM_ID`, `a $TEAM_ID`, "
	     "`$none`,"
	     " `${`]},"
	     "`c`: {`command`: `x`, `args`: [`${command:pick}`]},"
	     "`d`: {`command`: `x`, `args`: [`${env:NONE}/`]}}}");
	(void)snprintf(expected, sizeof expected, "<%s/x><%s>", project, strrchr(project, '/') + 1);
	assert_args("a", expected);
	(void)snprintf(expected, sizeof expected, "%s/sub", project);
	assert_string_equal(find("a")->cwd, expected);
	assert_args("b",
	            "</users/u/x></users/u><one><two></d><<two>}><two><a $TEAM_ID><$none><${>");
	assert_true(find("c") == NULL && find("d") == NULL);
}

TEST(env_file_is_read)
{
	const struct upstream_config *up;

	write_file(".env", "# A=no\r\nexport A = one # two\r\nB=`x\\n\\`y\\` # z`\nC='p\nq'\n"
	                   "; note\nD=a#b\nE=\nF=file");
	load(".cursor/mcp.json",
	     "{`mcpServers`: {`a`: {`command`: `x`, `envFile`: `.env`, `env`: {`F`: `entry`}},"
	     "`b`: {`command`: `x`, `envFile`: `${workspaceFolder}/none`},"
	     "`c`: {`command`: `x`, `envFile`: `/dev/zero`}}}");
	(void)unlink(".env");
	up = find("a");
	assert_string_equal(env_of(up, "A"), "one");
	assert_string_equal(env_of(up, "B"), "x\n\"y\" # z");
	assert_string_equal(env_of(up, "C"), "p\nq");
	assert_string_equal(env_of(up, "D"), "a#b");
	assert_string_equal(env_of(up, "E"), "");
	assert_string_equal(env_of(up, "F"), "entry");
	assert_true(find("b") == NULL && find("c") == NULL);
}

static void assert_skipped(const char *name, const char *cause)
{
	assert_null(find(name));
	assert_non_null(strstr(skipped_reason(json_object_get(set->file->skipped, name)), cause));
}

TEST(a_server_never_gets_other_values_than_were_written)
{
	write_file("marked", "\xef\xbb\xbf"
	                     "A=1\r\n");
	write_file("latin1", "A=caf\xe9");
	write_file("colon", "A=1\nREAD_ONLY: true\n");
	load("mcp.json",
	     "{`mcpServers`: {"
	     "`mark`: {`command`: `x`, `envFile`: `marked`, `args`: [`${file:marked}`, `$1`, `$`]},"
	     "`encoding`: {`command`: `x`, `envFile`: `latin1`},"
	     "`default`: {`command`: `x`, `args`: [`${file:latin1:-other}`]},"
	     "`line`: {`command`: `x`, `envFile`: `colon`},"
	     "`unset`: {`url`: `http://a`, `headers`: {`Authorization`: `Bearer $NO_PAT`}}}}");
	assert_int_equal(unlink("marked") | unlink("latin1") | unlink("colon"), 0);
	assert_args("mark", "<x><A=1><$1><$>");
	assert_string_equal(env_of(find("mark"), "A"), "1");
	assert_skipped("encoding", "latin1: not UTF-8 text");
	assert_skipped("default", "latin1: not UTF-8 text");
	assert_skipped("line", "line 2 of colon: it is not an assignment");
	assert_skipped("unset", "not set on this node: NO_PAT");
}

TEST(an_empty_env_file_counts_as_missing)
{
	write_file("empty", "\n");
	write_file("comment", "# none\n");
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `x`, `envFile`: `empty`},"
	                 "`b`: {`command`: `x`, `envFile`: `comment`}}}");
	assert_int_equal(unlink("empty") | unlink("comment"), 0);
	assert_skipped("a", "empty is empty");
	assert_non_null(find("b"));
}

TEST(an_invisible_space_after_a_token_is_dropped)
{
	write_file("token", "caf\u00e0\u00a0\r\n");
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `x`, `env`: {`A`: `${file:token}`}}}}");
	assert_int_equal(unlink("token"), 0);
	assert_string_equal(env_of(find("a"), "A"), "caf\u00e0");
}

TEST(an_argument_keeps_a_reference_to_its_own_env)
{
	assert_int_equal(setenv("BOTH", "node", 1) | setenv("PASSED", "node", 1), 0);
	load("mcp.json",
	     "{`mcpServers`: {`a`: {`command`: `mcp-remote`,"
	     "`env`: {`OWN`: `1`, `MINE`: `${user:name}`, `BOTH`: `2`, `PASSED`: `${PASSED}`},"
	     "`args`: [`K:${OWN}`, `${MINE}`, `${BOTH}`, `${env:BOTH}`, `${PASSED}`, "
	     "`${OWN:-x}`]}}}");
	assert_args("a", "<mcp-remote><K:${OWN}><${MINE}><${BOTH}><node><node><x>");
	assert_non_null(strstr(warnings, "PASSED in args is expanded"));
	assert_non_null(strstr(warnings, "OWN in args is expanded"));
	assert_null(strstr(warnings, "BOTH"));
	assert_null(strstr(warnings, "literally"));
}

TEST(only_a_header_of_mcp_remote_keeps_a_variable_that_is_passed_on)
{
	assert_int_equal(setenv("TEAM", "node", 1), 0);
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `npx`, `env`: {`TEAM`: `${TEAM}`},"
	                 "`args`: [`mcp-remote`, `${env:TEAM}`, `--header`, `X:${TEAM}`]}}}");
	assert_args("a", "<npx><mcp-remote><node><--header><X:${TEAM}>");
	assert_string_equal(warnings, "");
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `x`, `env`: {`TEAM`: `mine`},"
	                 "`args`: [`$TEAM`]}}}");
	assert_args("a", "<x><node>");
	assert_non_null(strstr(warnings, "TEAM in args is expanded"));
}

TEST(a_foreign_rate_limit_is_reported)
{
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `x`, `rateLimit`: 3}}}");
	assert_non_null(find("a"));
	assert_non_null(strstr(warnings, "callsPerMinute"));
	load("mcp.json", "{`mcpServers`: {`a`: {`command`: `x`, `requestsPerMinute`: 3}}}");
	assert_non_null(find("a"));
	assert_non_null(strstr(warnings, "callsPerMinute"));
}

TEST(text_like_a_reference_is_reported)
{
	static const struct {
		const char *members;
		bool is_reported;
	} cases[] = {
	    {"`env`: {`A`: `pg://app:$DB_HUSH@db`}", true},
	    {"`env`: {`A`: `$hush`}", true},
	    {"`env`: {`A`: `${HUSH`}", true},
	    {"`args`: [`--root=x$KNOWN/docs`]", true},
	    {"`args`: [`${A}`], `env`: {`A`: `hush`}", true},
	    {"`env`: {`A`: `${secret:hush}`}, `expand`: false", true},
	    {"`envFile`: `nested`", true},
	    {"`env`: {`A`: `${NOPE:-~/hush}`}", true},
	    {"`args`: [`--f=~/hush`]", true},
	    {"`args`: [`~`]", true},
	    {"`args`: [`~/a`, `a=~b`, `b@~1.2`]", false},
	    {"`env`: {`A`: `k9$Qx#7$Lm2`, `B`: `$2b$12$a`, `C`: `${KNOWN}`}", false},
	    {"`args`: [`-c`, `exec y $KNOWN/docs`]", false},
	    {"`args`: [`${KNOWN}`], `expand`: false", false},
	};

	assert_int_equal(setenv("KNOWN", "1", 1), 0);
	write_file("nested", "URL=${HUSH}/api");
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char text[256];

		(void)snprintf(text, sizeof text, "{`mcpServers`: {`a`: {`command`: `x`, %s}}}",
		               cases[i].members);
		load("mcp.json", text);
		assert_int_equal(strstr(warnings, "passed on literally") != NULL,
		                 cases[i].is_reported);
		assert_null(strcasestr(warnings, "hush"));
	}
	assert_int_equal(unlink("nested"), 0);
}

TEST(filters_survive_stray_spaces_and_old_line_ends)
{
	load("mcp.json",
	     "{`mcpServers`: {`a`: {`command`: `x`, // note\r`disabledTools`: [` delete\\u00a0`],\n"
	     "`tools`: [` ! drop `, `!kept\\\\ `]}},"
	     "`toolSets`: {`s`: {`upstreams`: {`a`: {`tools`: [`!read `]}}}}}");
	assert_false(upstream_allows(find("a"), CATALOG_TOOL, "delete"));
	assert_false(upstream_allows(find("a"), CATALOG_TOOL, "drop"));
	assert_false(upstream_allows(find("a"), CATALOG_TOOL, "kept "));
	assert_true(upstream_allows(find("a"), CATALOG_TOOL, "kept"));
	assert_true(json_has_str(
	    json_object_get(json_object_get(tool_set_selections(set->file, "s"), "a"), "tools"),
	    "!read"));
}

TEST(other_layouts_are_understood)
{
	load("settings.json",
	     "{`context_servers`: {`extension`: {`source`: `extension`, `settings`: {}},"
	     "`old`: {`command`: {`path`: `x`, `args`: [`y`], `env`: null}, `settings`: {}},"
	     "`line`: {`command`: `npx  -y @a/b `}, `path`: {`command`: `/My App/x`}}}");
	assert_skipped("extension", "extension of Zed");
	assert_int_equal(skipped_status(json_object_get(set->file->skipped, "extension")),
	                 ST_REFUSED);
	assert_args("old", "<x><y>");
	assert_args("line", "<npx><-y><@a/b>");
	assert_args("path", "</My App/x>");
	load("settings.json", "{`mcp`: {`servers`: {`a`: {`command`: `x`}}}}");
	assert_non_null(find("a"));
	load("mcp.json",
	     "{`servers`: {}, `mcpServers`: {`a`: {`command`: `x`}}, `mcp.servers`: {}}");
	assert_non_null(find("a"));
}

TEST(faulty_or_excluded_entries_are_not_served)
{
	load("settings.json",
	     "{`mcp`: {`allowed`: [`ok`, `typo`, `type`, `denied`], `excluded`: [`DEN*`]},"
	     "`mcpServers`: {`ok`: {`command`: `x`, `trust`: true}, `unlisted`: {`command`: `x`},"
	     "`typo`: {`command`: `x`, `tool`: []}, `type`: {`command`: `x`, `tools`: [{}]},"
	     "`denied`: {`command`: `x`}}}");
	assert_non_null(find("ok"));
	assert_int_equal(json_object_size(set->file->skipped), 4);
	assert_ptr_equal(set->upstreams.next, set->upstreams.prev);
}

TEST(default_prefixes_are_short_and_distinct)
{
	static const char long_name[] = "io.github.ChromeDevTools/chrome-devtools-mcp";

	load("mcp.json",
	     "{`servers`: {`地图`: {`command`: `x`}, `天气`: {`command`: `x`}, `a b`: {`command`: "
	     "`x`},"
	     "`a_b`: {`command`: `x`}, `a/b`: {`command`: `x`}, `c d`: {`command`: `x`},"
	     "`abcdefghijklmnopqrstuvwxy1`: {`command`: `x`},"
	     "`abcdefghijklmnopqrstuvwxy2`: {`command`: `x`},"
	     "`io.github.ChromeDevTools/chrome-devtools-mcp`: {`command`: `x`,"
	     " `disabledTools`: [`io.github.ChromeDevTools_chrome-devtools-mcp_click`]}}}");
	for (struct queue *a = set->upstreams.next; a != &set->upstreams; a = a->next) {
		const char *prefix = CONTAINER_OF(a, struct upstream, link)->config->prefix;

		assert_in_range(strlen(prefix), 2, 24);
		for (struct queue *b = a->next; b != &set->upstreams; b = b->next)
			assert_string_not_equal(
			    prefix, CONTAINER_OF(b, struct upstream, link)->config->prefix);
	}
	assert_string_equal(find("a_b")->prefix, "a_b_");
	assert_string_equal(find("c d")->prefix, "c_d_");
	assert_string_equal(find(long_name)->prefix, "chrome-devtools-047ede_");
	assert_false(upstream_allows(find(long_name), CATALOG_TOOL, "click"));
}

static void assert_redacted(const char *original, const char *expected)
{
	char text[128];

	(void)snprintf(text, sizeof text, "%s", original);
	upstream_redact(find("a"), text, sizeof text);
	assert_string_equal(text, expected);
}

static void assert_result(const char *original, const char *expected)
{
	json_t *result =
	    payload_new((struct bytes_view){(const uint8_t *)original, strlen(original)});
	json_t *redacted =
	    secrets_redact_result((struct secret_set){.configured = find("a")->secrets}, result);

	assert_int_equal(payload_bytes(redacted).len, strlen(expected));
	assert_memory_equal(payload_bytes(redacted).at, expected, strlen(expected));
	json_decref(redacted);
	json_decref(result);
}

TEST(secrets_are_redacted_from_diagnostics)
{
	assert_int_equal(setenv("DSN", "pg://u:hunter2@db/x", 1) | setenv("PIN", "12345678", 1) |
	                     setenv("ODD", "n\"quoted value", 1) | setenv("DIR", "/srv/files", 1),
	                 0);
	load("mcp.json", "{`servers`: {`a`: {`command`: `x`, `env`: {`API_KEY`: `literal`},"
	                 "`args`: [`${DSN}`, `${PIN}`, `${ODD}`, `${DIR}`]}}}");
	assert_redacted("to pg://u:hunter2@db/x: /srv/files", "to [redacted]: /srv/files");
	assert_redacted("hunter2 literal n%22quoted%20value.", "[redacted] [redacted] [redacted].");
	assert_redacted("q=n%22quoted+value&x=1", "q=[redacted]&x=1");
	assert_redacted("a guess: 12345", "a guess: 12345");
	assert_result("{\"12345678\":12345678,\"isError\":true,\"t\":\"\\n\\\"quoted value!\"}",
	              "{\"12345678\":12345678,\"isError\":true,\"t\":\"[redacted]!\"}");
	assert_result("{\"t\":\"12345678\",\"isError\":false}",
	              "{\"t\":\"12345678\",\"isError\":false}");
}

TEST(plain_names_in_an_env_file_are_not_redacted)
{
	write_file("values", "PROJECT=PLATFORM\nSMTP_PW=sunshine\nOTHER=Zr8Kq2Lm9Xv4");
	load("mcp.json", "{`servers`: {`a`: {`command`: `x`, `envFile`: `values`}}}");
	assert_int_equal(unlink("values"), 0);
	assert_redacted("PLATFORM-12 sunshine Zr8Kq2Lm9Xv4", "PLATFORM-12 [redacted] [redacted]");
}

TEST(literal_credentials_in_urls_and_arguments_are_redacted)
{
	load("mcp.json", "{`servers`: {`a`: {`command`: `x --token first`,"
	                 "`env`: {`API_URL`: `http://h/?key=second`, `REGION`: `us-east-1`}}}}");
	assert_redacted("first second us-east-1", "[redacted] [redacted] us-east-1");
	load("mcp.json", "{`servers`: {`a`: {`url`: `http://h/?key=first`,"
	                 "`policy`: {`url`: `http://u:second@h/`}, `oauth`: {`clientId`: `c`,"
	                 "`clientSecret`: `s`, `tokenUrl`: `https://h/?key=third`}}}}");
	assert_redacted("first second third", "[redacted] [redacted] [redacted]");
	assert_result("{\"t\":\"first\"}", "{\"t\":\"first\"}");
}

TEST(secrets_are_redacted_in_any_json_spelling)
{
	assert_int_equal(setenv("ODD", "a/b&\xc3\xa4\xf0\x9f\x94\x91z", 1) |
	                     setenv("SIGNING", "/9xQabcDEF+64", 1) |
	                     setenv("DIR", "/tmp/MyFiles", 1),
	                 0);
	load("mcp.json",
	     "{`servers`: {`a`: {`command`: `x`, `args`: [`${ODD}`, `${SIGNING}`, `${DIR}`]}}}");
	assert_redacted("/9xQabcDEF+64 \\/9xQabcDEF\\u002B64 /tmp/MyFiles \\q\\",
	                "[redacted] [redacted] /tmp/MyFiles \\q\\");
	assert_redacted("/9xQabcDEF%2B64 %2F9xQabcDEF%2B64.", "[redacted] [redacted].");
	assert_redacted("a guess: a\\/b\\u0026\\u00", "a guess: a\\/b\\u0026\\u00");
	assert_result("{\"isError\":true,\"t\":\"\\/a\\/b\\u0026\\u00E4\\ud83d\\uDD11z\\ud83d\"}",
	              "{\"isError\":true,\"t\":\"\\/[redacted]\\ud83d\"}");
	assert_result("{\"isError\":true,\"t\":\"\\\"a\\\\/b&\\\\u00e4\\\\ud83d\\\\udd11z\\\"\"}",
	              "{\"isError\":true,\"t\":\"\\\"[redacted]\\\"\"}");
}

BEFORE_ALL_TESTS()
{
	assert_non_null(mkdtemp(project));
	assert_int_equal(chdir(project), 0);
	assert_int_equal(mkdir(".vscode", 0700) | mkdir(".cursor", 0700), 0);
}

AFTER_ALL_TESTS()
{
	upstream_set_free(set);
	assert_int_equal(rmdir(".vscode") | rmdir(".cursor"), 0);
	assert_int_equal(chdir("/") | rmdir(project), 0);
}
