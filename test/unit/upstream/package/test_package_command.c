/* Tests for the recognition of npx and uvx command lines. */
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "testing.h"
#include "upstream/package/command.h"
#include "upstream/package/engines.h"

/* expected is "REQUIREMENT|NAME|PROGRAM|OPTIONS|ARGS", or NULL if line is not recognized. */
static void assert_parsed(const char *line, const char *expected)
{
	struct package_command command;
	char *argv[64] = {NULL};
	char text[1024];
	char *rest = text;
	struct buf b;

	(void)snprintf(text, sizeof text, "%s", line);
	for (size_t n = 0; rest != NULL; n++)
		argv[n] = strsep(&rest, " ");
	if (package_command_parse(argv, &command) != (expected != NULL))
		fail_msg("%s: %s", line, expected == NULL ? "recognized" : "not recognized");
	if (expected == NULL)
		return;
	buf_init(&b, sizeof text);
	buf_printf(&b, "%s|%s|%s|", command.requirement, command.name, command.program);
	for (size_t i = 0; i < command.n_options; i++)
		buf_printf(&b, "%s,", command.options[i]);
	buf_printf(&b, "|");
	for (char *const *arg = command.args; *arg != NULL; arg++)
		buf_printf(&b, "%s,", *arg);
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
}

TEST(common_npx_forms_are_recognized)
{
	assert_parsed("npx -y @scope/server /srv -y", "@scope/server|@scope/server|||/srv,-y,");
	assert_parsed("/usr/bin/npx server@latest", "server@latest|server|||");
	assert_parsed("npx --yes -q -- @a/b@^1.2 --", "@a/b@^1.2|@a/b|||--,");
	assert_parsed("npx -p server@1 run x", "server@1|server|run||x,");
	assert_parsed("npx --package=server --registry=http://r run",
	              "server|server|run|--registry,http://r,|");
}

TEST(common_uvx_forms_are_recognized)
{
	assert_parsed("uvx mcp-time --zone UTC", "mcp-time||mcp-time||--zone,UTC,");
	assert_parsed("uvx a.b-c@latest", "a.b-c@latest||a.b-c||");
	assert_parsed("uvx tool[extra]==1.0", "tool[extra]==1.0||tool||");
	assert_parsed("uvx -p 3.12 --with x>1 --from git+https://h/r run",
	              "git+https://h/r||run|-p,3.12,--with,x>1,|");
}

TEST(other_forms_are_left_alone)
{
	static const char *const lines[] = {"node server.js",
	                                    "./npx server",
	                                    "pnpx server",
	                                    "npx",
	                                    "npx -y",
	                                    "npx --",
	                                    "npx -p",
	                                    "npx -p server",
	                                    "npx --offline server",
	                                    "npx --yes=false a",
	                                    "npx -c script",
	                                    "npx -p a -p b run",
	                                    "npx ./server",
	                                    "npx /srv/server",
	                                    "npx server.tgz",
	                                    "npx user/repo",
	                                    "npx github:a/b",
	                                    "npx a@npm:b",
	                                    "npx a@..",
	                                    "npx @scope",
	                                    "npx @scope/",
	                                    "npx @/a",
	                                    "npx @a/../b",
	                                    "npx -p a ../run",
	                                    "npx -- -g",
	                                    "npx -p --global a",
	                                    "uvx -y tool",
	                                    "uvx python -m a",
	                                    "uvx python@3.12",
	                                    "uvx --from a python3 -m b",
	                                    "uvx --from . run",
	                                    "uvx --from /srv a",
	                                    "uvx --with /srv/a b",
	                                    "uvx a.whl",
	                                    "uvx --from a b*",
	                                    "uvx --refresh tool"};
	char line[1024] = "npx ";

	for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
		assert_parsed(lines[i], NULL);
	memset(line + 4, 'a', PACKAGE_NAME_MAX);
	assert_parsed(line, NULL);
	for (size_t i = 0, len = 0; i <= PACKAGE_OPTIONS_MAX / 2; i++)
		len +=
		    (size_t)snprintf(line + len, sizeof line - len, "%s --with=a%s",
		                     i == 0 ? "uvx" : "", i == PACKAGE_OPTIONS_MAX / 2 ? " b" : "");
	assert_parsed(line, NULL);
}

TEST(variables_are_classified)
{
	assert_true(package_variable_is_setting("NPM_CONFIG_REGISTRY=x"));
	assert_true(package_variable_is_setting("UV_INDEX"));
	assert_false(package_variable_is_setting("TOKEN=UV_"));
	assert_true(package_variable_is_location("HOME=/srv"));
	assert_true(package_variable_is_location("npm_config_cache"));
	assert_false(package_variable_is_location("HOMEPAGE=x"));
}

TEST(nodejs_is_too_old_only_below_every_alternative)
{
	assert_true(package_engines_is_too_old("v18.20.4", ">=20"));
	assert_true(package_engines_is_too_old("v20.9.0", "^20.19.0 || ^22.12.0 || >= v23"));
	assert_true(package_engines_is_too_old("v18.20.4", "20.x - 22"));
	assert_false(package_engines_is_too_old("v20.19.0", "^22.12.0||^20.19.0"));
	assert_false(package_engines_is_too_old("v26.1.0", ">=18 <23"));
	assert_false(package_engines_is_too_old("v18.20.4", "<20"));
	assert_false(package_engines_is_too_old("v18.20.4", "*"));
	assert_false(package_engines_is_too_old("v18.20.4", ">=20 ||"));
	assert_false(package_engines_is_too_old("unknown", ">=20"));
}
