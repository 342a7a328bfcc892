/* Tests for the advice about a sandboxed upstream's errors, and for the registries that it
 * inherits. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/registries.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/advice.h"

/* Last, because cmocka defines fail(), which is also a member in provider.h. */
#include "testing.h"

/* An entry's command and arguments, separated by spaces. */
static struct upstream_config *new_config(const char *command_line)
{
	static struct upstream_set set = {.options.sandbox.homes = "/data/homes"};
	static const struct upstream_file file = {.set = &set};
	struct upstream_config *config = calloc(1, sizeof *config);
	char words[256];
	char *rest = words;

	assert_non_null(config);
	queue_init(&config->link);
	config->file = &file;
	config->sandbox = json_object();
	(void)snprintf(words, sizeof words, "%s", command_line);
	for (size_t i = 0; rest != NULL; i++)
		config->argv[i] = strdup(strsep(&rest, " "));
	return config;
}

/* expected is a part of the advice, or NULL if there must be none. */
static void assert_advice(const char *command_line, struct advice_evidence evidence,
                          const char *expected)
{
	struct upstream_config *config = new_config(command_line);
	char advice[240] = "";

	evidence.config = config;
	evidence.len = strlen(evidence.text);
	if (advice_find(&evidence, advice, sizeof advice) != (expected != NULL) ||
	    (expected != NULL && strstr(advice, expected) == NULL))
		fail_msg("the advice for \"%s\" is \"%s\"", evidence.text, advice);
	assert_true(strlen(advice) < sizeof advice - 1);
	upstream_config_free(config);
}

#define EVIDENCE(...) ((struct advice_evidence){__VA_ARGS__})

TEST(a_write_to_an_installation_needs_a_copy)
{
	static const char code[] =
	    "EACCES: permission denied, open '/data/homes/.packages/a-b-1/files/x'";
	static const char link[] = "[Errno 13] Permission denied: '/data/homes/0123/home/.tool/db'";
	static const char database[] = "Error: unable to open database file";

	assert_advice("npx a", EVIDENCE(.text = code, .is_installed = true), "\"install\": false");
	assert_advice("npx a", EVIDENCE(.text = code, .is_installed = true, .is_success = true),
	              "\"install\": false");
	assert_advice("npx a", EVIDENCE(.text = link, .is_installed = true), "\"install\": false");
	assert_advice("npx a", EVIDENCE(.text = database, .is_installed = true),
	              "\"install\": false");
	assert_advice("a", EVIDENCE(.text = database), NULL);
	assert_advice("npx a",
	              EVIDENCE(.text = "cat: /srv/a/b: Permission denied", .is_installed = true),
	              "/srv/a/b; to allow it");
}

TEST(only_a_personal_installation_lacks_the_hosts_credentials)
{
	static const char text[] = "npm error code E401";
	struct upstream_config *config = new_config("npx a");
	const struct advice_evidence evidence = {
	    .config = config, .text = text, .len = strlen(text)};
	char advice[240] = "";

	assert_false(advice_find(&evidence, advice, sizeof advice));
	config->skips_install = true;
	assert_true(advice_find(&evidence, advice, sizeof advice));
	assert_non_null(strstr(advice, "registry credentials"));
	upstream_config_free(config);
}

TEST(data_that_matters_belongs_in_a_write_path)
{
	static const char graph[] =
	    "EACCES: permission denied, open "
	    "'/data/homes/.packages/a/server-memory/dist/memory.jsonl.1f.tmp'";
	static const char other[] = "EACCES: permission denied, open '/data/homes/.packages/a/x'";

	assert_advice("npx a", EVIDENCE(.text = graph, .is_installed = true), "MEMORY_FILE_PATH");
	assert_advice("npx a", EVIDENCE(.text = other, .is_installed = true),
	              "sandbox.write, or if the data may be lost");
}

TEST(shared_directories_are_named_as_such)
{
	assert_advice("a", EVIDENCE(.text = "java.nio.file.X: /tmp/x123.tmp (Permission denied)"),
	              "add /tmp to sandbox.write, where all users");
	assert_advice("a", EVIDENCE(.text = "open /dev/shm/x: permission denied"),
	              "add /dev/shm to sandbox.write, where all users");
	assert_advice("a", EVIDENCE(.text = "spawn /opt/browser/run EACCES"),
	              "sandbox.write, which all users share");
}

TEST(python_without_a_path_means_shared_memory)
{
	static const char error[] = "PermissionError: [Errno 13] Permission denied";

	assert_advice("a", EVIDENCE(.text = error), "/dev/shm");
	assert_advice("a", EVIDENCE(.text = error, .is_success = true), "/dev/shm");
	assert_advice("a", EVIDENCE(.text = error, .has_socket_denial = true), NULL);
	assert_advice("a", EVIDENCE(.text = "[Errno 13] Permission denied: 'relative'"), NULL);
	assert_advice("a", EVIDENCE(.text = "cat: /srv/a: Permission denied", .is_success = true),
	              NULL);
}

TEST(only_the_line_of_the_denial_names_the_path)
{
	static const char traceback[] = "  File \\\"/usr/lib/python3/socket.py\\\", line 1\\n"
	                                "PermissionError: [Errno 13] Permission denied";

	assert_advice("a", EVIDENCE(.text = traceback, .has_socket_denial = true), NULL);
	assert_advice("a", EVIDENCE(.text = "at /usr/a.js\ncat: /srv/b: Permission denied"),
	              "/srv/b;");
	assert_advice(
	    "a", EVIDENCE(.text = "mkdir: cannot create \u2018/srv/c\u2019: Permission denied"),
	    "/srv/c;");
}

TEST(a_missing_login_is_explained)
{
	assert_advice("a",
	              EVIDENCE(.text = "OAuth keys file not found in /data/homes/01/home/.mail"),
	              "HOME is private");
	assert_advice("a", EVIDENCE(.text = "ENOENT: /data/homes/01/home/.mail/cache"), NULL);
	assert_advice("a", EVIDENCE(.text = "saved /data/homes/01/home/.mail/token"), NULL);
}

static bool is_redacted(const char *name, const char *value)
{
	json_auto_t *secrets = NULL;

	assert_true(secrets_add(&secrets, name, value, false));
	return json_object_get(secrets, value) != NULL;
}

TEST(a_name_does_not_make_ordinary_text_secret)
{
	assert_false(is_redacted("GOOGLE_APPLICATION_CREDENTIALS", "/etc/mail/absent.json"));
	assert_false(is_redacted("KEY_FILE", "./key.pem"));
	assert_false(is_redacted("AUTH_MODE", "oauth"));
	assert_false(is_redacted("MAX_TOKENS", "4096"));
	assert_false(is_redacted("GIT_AUTHOR_NAME", "Alice"));
	assert_false(is_redacted("TOKEN_URL", "https://login.test/token"));
	assert_true(is_redacted("TOKEN_URL", "https://login.test/token?key=hush"));
	assert_true(is_redacted("API_TOKENS", "1234567890"));
	assert_true(is_redacted("Authorization", "hush"));
	assert_true(is_redacted("KEY_FILE", "contents"));
	assert_true(is_redacted("PASSWORD", "/hush-hush/1"));
	assert_true(is_redacted("secret", "/etc/passwd"));
}

TEST(terminals_are_named_as_shared)
{
	assert_advice("a", EVIDENCE(.text = "OSError: out of pty devices"),
	              "each other's terminals");
	assert_advice(
	    "a", EVIDENCE(.text = "os.openpty()\nPermissionError: [Errno 13] Permission denied"),
	    "/dev/ptmx");
}

TEST(each_browser_server_gets_its_own_option)
{
	static const char error[] = "Protocol error (Target.setDiscoverTargets): Target closed";

	assert_advice("npx chrome-devtools-mcp@1", EVIDENCE(.text = error),
	              "--chromeArg=--no-sandbox");
	assert_advice("npx chrome-devtools-mcp --chromeArg=--no-sandbox", EVIDENCE(.text = error),
	              NULL);
	assert_advice("npx @playwright/mcp", EVIDENCE(.text = "Chromium sandboxing failed!"),
	              "add --no-sandbox");
	assert_advice("other", EVIDENCE(.text = "No usable sandbox!"),
	              "start it with --no-sandbox");
}

/* Return the variables of an entry, separated by "|", given one variable of the node and
 * optionally one of the entry. */
static const char *inherit(const char *command_line, const char *own, const char *name,
                           const char *value)
{
	static char text[1024];
	char **const own_environment = environ;
	char variable[256];
	struct upstream_config *config = new_config(command_line);
	enum status st;
	size_t len = 0;

	(void)snprintf(variable, sizeof variable, "%s=%s", name, value);
	environ = (char *[]){variable, NULL};
	config->env[0] = own == NULL ? NULL : strdup(own);
	st = registries_inherit(config, (char[UPSTREAM_REASON_MAX]){""});
	environ = own_environment;
	assert_int_equal(st, ST_OK);
	assert_int_equal(config->n_own_variables, own != NULL);
	text[0] = '\0';
	for (char *const *item = config->env; *item != NULL; item++)
		len += (size_t)snprintf(text + len, sizeof text - len, "%s%s", len > 0 ? "|" : "",
		                        *item);
	upstream_config_free(config);
	return text;
}

TEST(registries_lose_their_credentials)
{
	static const char *const cases[][2] = {
	    {"https://r.example/simple/", "https://r.example/simple/"},
	    {"https://me:hush@r.example:8443/a", "https://r.example:8443/a"},
	    {"https://hush@r.example", "https://r.example"},
	    {"https://me@corp:hu@sh@r.example/", "https://r.example/"},
	    {"https://me:hu/sh@r.example/", "https://r.example/"},
	    {"https://me@corp:hu#sh@r.example/", "https://r.example/"},
	    {"https://me:/hush@r.example/", "https://r.example/"},
	    {"me:hush@r.example/a", "r.example/a"},
	    {"https://me:hush@a.example/,https://hush@b.example",
	     "https://a.example/,https://b.example"},
	    {"https://r.example/a?token=hush#hush", "https://r.example/a"},
	    {"https://r.example:8443/feed@Local/", "https://r.example:8443/feed@Local/"},
	    {"http://[::1]/feed@Local/", "http://[::1]/feed@Local/"},
	    {"a=https://me:hush@a.example/  https://hush@b.example ",
	     "a=https://a.example/  https://b.example "},
	    {"https://me:hush@a.example/\thttps://hush@b.example\nhttps://hush@c.example",
	     "https://a.example/\thttps://b.example\nhttps://c.example"},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
		assert_string_equal(inherit("uvx a", NULL, "UV_INDEX", cases[i][0]) +
		                        strlen("UV_INDEX="),
		                    cases[i][1]);
	assert_string_equal(inherit("uvx a", NULL, "UV_INDEX_CORP_PASSWORD", "hush"), "");
	assert_string_equal(inherit("npx a", NULL, "npm_config__authToken", "hush"), "");
}

TEST(registries_are_inherited_without_a_sandbox)
{
	struct upstream_config *config = new_config("npx a");
	char **const own_environment = environ;
	char variable[] = "npm_config_registry=http://a";
	enum status st;

	json_decref(config->sandbox);
	config->sandbox = NULL;
	environ = (char *[]){variable, NULL};
	st = registries_inherit(config, (char[UPSTREAM_REASON_MAX]){""});
	environ = own_environment;
	assert_int_equal(st, ST_OK);
	assert_non_null(config->env[0]);
	assert_string_equal(config->env[0], variable);
	upstream_config_free(config);
}

TEST(the_entry_chooses_the_registry)
{
	assert_string_equal(inherit("/usr/bin/npx a", NULL, "NPM_CONFIG_REGISTRY", "http://a"),
	                    "NPM_CONFIG_REGISTRY=http://a");
	assert_string_equal(inherit("npx a", "npm_config_registry=b", "NPM_CONFIG_REGISTRY", "a"),
	                    "npm_config_registry=b");
	assert_string_equal(inherit("uvx a", "UV_INDEX_URL=b", "UV_DEFAULT_INDEX", "a"),
	                    "UV_INDEX_URL=b");
	assert_string_equal(inherit("uvx --index-url b a", NULL, "UV_DEFAULT_INDEX", "a"), "");
	assert_string_equal(inherit("python3 a", NULL, "PIP_INDEX_URL", "a"), "");
}

TEST(all_other_variables_are_inherited)
{
	static const char *const kept[] = {
	    "npm_config_min_release_age", "NPM_CONFIG_IGNORE_SCRIPTS", "npm_config_@token:registry",
	    "UV_EXCLUDE_NEWER",           "UV_TLS_CA_STORE",           "UV_KEYRING_PROVIDER"};
	static const char *const dropped[] = {"npm_config_//r.example/:_password",
	                                      "npm_config_key",
	                                      "npm_config_api_key",
	                                      "UV_INDEX_CORP_USERNAME",
	                                      "UV_GITHUB_TOKEN",
	                                      "npm_config_cache",
	                                      "UV_PYTHON_INSTALL_DIR",
	                                      "UV_CONFIG_FILE",
	                                      "UV_ENV_FILE",
	                                      "npm_config_userconfig",
	                                      "npm_config_package"};

	for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
		assert_string_equal(strchr(inherit("npx a", NULL, kept[i], "7"), '='), "=7");
	for (size_t i = 0; i < sizeof dropped / sizeof dropped[0]; i++)
		assert_string_equal(inherit("npx a", NULL, dropped[i], "7"), "");
}

static void assert_copy(bool is_npmrc, bool keeps_credentials, const char *text,
                        const char *expected)
{
	struct registry_settings settings = {.keeps_credentials = keeps_credentials};
	struct upstream_config *config = new_config("npx a");
	AUTO_BUF copy = buf_with_limit(SIZE_MAX);

	config->env[config->n_own_variables++] = strdup("OWN_TOKEN=1");
	if (is_npmrc)
		registry_settings_filter_npmrc(&settings, config, text, &copy);
	else
		registry_settings_filter_toml(&settings, text, &copy);
	assert_string_equal(buf_text(&copy), expected);
	registry_settings_close(&settings);
	upstream_config_free(config);
}

TEST(an_npmrc_loses_only_credentials_and_locations)
{
	static const char *const cases[][3] = {
	    /* the line, its copy, and its copy for a download */
	    {" min-release-age = 7 ; days\r", "min-release-age=\"7\"\n", NULL},
	    {"always-auth=true", "always-auth=\"true\"\n", NULL},
	    {"ignore-scripts", "ignore-scripts=\"true\"\n", NULL},
	    {"allow-scripts[]='a;b'", "allow-scripts[]=\"a;b\"\n", NULL},
	    {"cafile=~/ca.pem", "cafile=\"/srv/lab/ca.pem\"\n", NULL},
	    {"@a:registry=http://${MIRROR}/", "@a:registry=\"http://m.example/\"\n", NULL},
	    {"//r/:_authToken=${OWN_TOKEN}", "//r/:_authToken=\"${OWN_TOKEN}\"\n", NULL},
	    {"; _authToken=hush\n#_auth=hush\ncache=/a\nprefix=/b\n[other]\nc=hush", "", NULL},
	    {"//r/:_authToken=${NPM_TOKEN}", "", "//r/:_authToken=\"hush\"\n"},
	    {"\"_auth\" = hush", "", "_auth=\"hush\"\n"},
	    {"other=${NPM_TOKEN}", "other=\"${NPM_TOKEN}\"\n", "other=\"hush\"\n"},
	    {"registry=\"https://me:hush@r/?a=hush\"", "registry=\"https://r/\"\n", NULL},
	    {"https-proxy=http://me:hush@p:1", "", "https-proxy=\"http://me:hush@p:1\"\n"},
	    {"a=://,://@", "a=\"://\"\n", "a=\"://,://@\"\n"},
	};

	assert_int_equal(setenv("HOME", "/srv/lab", 1), 0);
	assert_int_equal(setenv("MIRROR", "m.example", 1), 0);
	assert_int_equal(setenv("NPM_TOKEN", "hush", 1), 0);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_copy(true, false, cases[i][0], cases[i][1]);
		assert_copy(true, true, cases[i][0],
		            cases[i][2] != NULL ? cases[i][2] : cases[i][1]);
	}
}

TEST(so_does_a_uv_toml)
{
	assert_copy(false, false,
	            "# hush\ncache-dir = '/a'\nno-build = true\n"
	            "find-links = ['http://me:hush@a:1',\"http://me:hu'sh@b/c?hush\"]",
	            "\n\nno-build = true\nfind-links = ['http://a:1',\"http://b/c\"]\n");
}
