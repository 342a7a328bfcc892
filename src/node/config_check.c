#include "node/config_check.h"

#include <errno.h>
#include <libgen.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/address_range.h"
#include "base/printable.h"
#include "config/config.h"
#include "gateway/access/rules.h"
#include "gateway/auth/oauth.h"
#include "net/tls.h"
#include "node/config_problems.h"
#include "node/sandbox_options.h"
#include "os/regular_file.h"
#include "provider/exec_config.h"
#include "provider/jsonc.h"
#include "provider/skills.h"
#include "upstream/check.h"

enum { LABEL_MAX = 128, SYS_CONFIG_LINES_MAX = 100000 };

_Static_assert((int)UPSTREAM_REASON_MAX <= (int)CONFIG_MESSAGE_MAX &&
                   (int)EXEC_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX &&
                   (int)SKILLS_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX &&
                   (int)ACCESS_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX &&
                   (int)TLS_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX,
               "loaders write their messages to buffers of this size");

/* --- Settings -------------------------------------------------------------------------------- */

/* Return the first line of a sys.config that has the tuple of a key outside a comment, or 0. */
static unsigned find_sys_config_line(const char *path, const char *key)
{
	FILE *f = fopen(path, "re");
	char text[CONFIG_MESSAGE_MAX];
	unsigned found = 0;

	for (unsigned line = 1; f != NULL && found == 0 && line < SYS_CONFIG_LINES_MAX &&
	                        fgets(text, sizeof text, f) != NULL;
	     line += strchr(text, '\n') != NULL) {
		const char *comment = text + strcspn(text, "%");

		for (const char *at = text; (at = strchr(at, '{')) != NULL && at < comment;) {
			at += 1 + strspn(at + 1, " \t'");
			if (strncmp(at, key, strlen(key)) == 0 &&
			    strchr(", \t'", at[strlen(key)]) != NULL)
				found = line;
		}
	}
	if (f != NULL)
		(void)fclose(f);
	return found;
}

/* Diagnostics give their position as "FILE:LINE:COLUMN" or "FILE {APPLICATION,[{KEY,...}]}", either
 * at the start or in parentheses. */
static void add_diagnostic(json_t *list, const regex_t *position, const struct config_diagnostic *d)
{
	struct config_problems p = {.list = list,
	                            .suggestion = "`erlmcp config --help` describes every setting"};
	const char *text = d->text;
	char file[CONFIG_PATH_MAX];
	char key[LABEL_MAX];
	unsigned line = 0;
	regmatch_t m[6];

	if (regexec(position, text, 6, m, 0) == 0) {
		(void)snprintf(file, sizeof file, "%.*s", m[2].rm_eo - m[2].rm_so,
		               text + m[2].rm_so);
		p.file = file;
	}
	if (p.file != NULL && m[4].rm_so >= 0) {
		line = (unsigned)strtoul(text + m[4].rm_so, NULL, 10);
		if (m[2].rm_so == 0)
			text += m[0].rm_eo + (regoff_t)strspn(text + m[0].rm_eo, ": ");
	} else if (p.file != NULL) {
		(void)snprintf(key, sizeof key, "%.*s", m[5].rm_eo - m[5].rm_so, text + m[5].rm_so);
		line = find_sys_config_line(file, key);
	}
	config_problems_add(&p, d->severity == DIAGNOSTIC_ERROR ? PROBLEM_ERROR : PROBLEM_WARNING,
	                    line, text);
}

static bool check_settings(json_t *list, const struct config *c)
{
	const struct config_problems p = {.list = list};
	regex_t position;

	if (regcomp(&position,
	            "(^|[(])([^(:\"=]+)(:([0-9]+):[0-9]+|:? [{][a-z]+,[[][{]([^,]+),[.][.][.])",
	            REG_EXTENDED) != 0)
		return false;
	for (size_t i = 0; i < c->n_diagnostics; i++) {
		if (c->diagnostics[i].severity != DIAGNOSTIC_NOTE)
			add_diagnostic(list, &position, &c->diagnostics[i]);
	}
	regfree(&position);
	if (c->n_dropped > 0)
		config_problems_add(&p, c->n_errors > 0 ? PROBLEM_ERROR : PROBLEM_WARNING, 0,
		                    "the settings have more problems than can be listed; fix these "
		                    "and check again");
	return true;
}

/* --- JSON files ------------------------------------------------------------------------------ */

/* Return the fix for an error message from jsonc_load_file(). */
static const char *suggest_for_load_error(const char *error)
{
	if (strstr(error, "duplicate object key") != NULL)
		return "remove or rename one of the two keys";
	if (strstr(error, "contains a NUL character") != NULL)
		return "remove that character";
	if (strstr(error, ", line ") != NULL)
		return "look for a missing or extra comma, quote or bracket here or just before";
	if (strstr(error, "the file is empty") != NULL)
		return "restore its contents, which must be a JSON object";
	if (strstr(error, REGULAR_FILE_WRONG_TYPE) != NULL)
		return "save the contents in a file; pipes and devices are not supported";
	return "correct the path, or make the file readable by the node's user";
}

/* Add an error about a file as a whole, at the top-level key that it names, if any. */
static void add_file_error(const struct config_problems *p, const char *message)
{
	char error[CONFIG_MESSAGE_MAX] = "";
	json_t *top = json_array();
	const struct config_entry file = {.path = top,
	                                  .value = jsonc_load_file(p->file, error, sizeof error)};
	struct config_problems with_fix = *p;

	if (file.value == NULL)
		with_fix.suggestion = suggest_for_load_error(error);
	config_problems_add(&with_fix, PROBLEM_ERROR,
	                    file.value == NULL ? 0 : config_problems_locate(p, &file, message),
	                    message);
	json_decref(file.value);
	json_decref(top);
}

struct upstream_check {
	struct config_problems problems;
	struct upstream_set *set;
	const char *name;
	struct config_entry entry;
	json_t *logged; /* set of messages, since an entry can be loaded several times */
};

static void on_upstream_log(void *arg, enum upstream_log_level level, const char *text)
{
	const struct upstream_check *u = arg;
	struct config_problems p = u->problems;

	(void)level;
	if (json_object_get(u->logged, text) != NULL)
		return;
	(void)json_object_set_new_nocheck(u->logged, text, json_true());
	p.suggestion = "remove it, or start its name with \"_\"";
	config_problems_add(&p, PROBLEM_WARNING, config_problems_locate(&p, &u->entry, text), text);
}

static enum status load_upstream(void *arg, json_t *value, char *message)
{
	const struct upstream_check *u = arg;

	return upstream_check_entry(u->set, u->name, value, message);
}

static void check_upstream_entries(struct upstream_check *u)
{
	json_t *section = upstream_check_entries_path(u->set);

	json_object_foreach (upstream_check_entries(u->set), u->name, u->entry.value) {
		json_t *path = json_copy(section);

		(void)json_array_append_new(path, json_string(u->name));
		u->entry.label = u->name;
		u->entry.path = path;
		config_problems_check_entry(&u->problems, &u->entry);
		json_decref(path);
	}
	json_decref(section);
}

static bool has_error(const json_t *list, size_t from)
{
	while (from < json_array_size(list) && !config_problem_is_error(json_array_get(list, from)))
		from++;
	return from < json_array_size(list);
}

static void check_upstreams(json_t *list, const struct node_config *c)
{
	struct upstream_check u = {.problems = {list, "mcp_servers_file", c->mcp_servers_file,
	                                        "see doc/guides/upstream-servers.md"},
	                           .entry = {.load = load_upstream, .arg = &u},
	                           .logged = json_object()};
	struct upstream_set_options options = {.local = c->local,
	                                       .default_state = c->default_state};
	const struct upstream_set_ops ops = {.arg = &u, .log = on_upstream_log};
	char message[CONFIG_MESSAGE_MAX] = "out of memory";
	const size_t before = json_array_size(list);

	if (sandbox_options_init(c, &options.sandbox))
		u.set = upstream_check_open(c->mcp_servers_file, &options, &ops, message);
	if (u.set != NULL)
		check_upstream_entries(&u);
	if (u.set == NULL || upstream_check_file(u.set, !has_error(list, before), message) != ST_OK)
		add_file_error(&u.problems, message);
	upstream_set_free(u.set);
	json_decref(options.sandbox.protected_paths);
	json_decref(u.logged);
}

/* Remove what a loader has put before the cause, up to the end of prefix. */
static void strip_prefix(char *message, const char *prefix)
{
	const size_t len = strlen(prefix);

	if (strncmp(message, prefix, len) == 0)
		memmove(message, message + len, strlen(message + len) + 1);
}

/* arg is the entry's path, [SECTION, NAME]. */
static enum status load_tool(void *arg, json_t *value, char *message)
{
	const char *section = json_string_value(json_array_get(arg, 0));
	const char *name = json_string_value(json_array_get(arg, 1));
	struct exec_provider *provider = NULL;
	struct catalog *catalog = NULL;
	char prefix[2 * LABEL_MAX];
	enum status st = catalog_new(&catalog);

	(void)snprintf(message, CONFIG_MESSAGE_MAX, "out of memory");
	if (st == ST_OK)
		st = exec_provider_new(&provider);
	if (st == ST_OK)
		st = exec_provider_add(provider, json_pack("{s:{s:O}}", section, name, value), "",
		                       catalog, message);
	(void)snprintf(prefix, sizeof prefix, ": %.64s, %.128s: ", section, name);
	strip_prefix(message, prefix);
	catalog_free(catalog);
	exec_provider_free(provider);
	return st == ST_OK ? ST_OK : ST_INVALID;
}

static void check_tool_entries(const struct config_problems *p)
{
	char unused[CONFIG_MESSAGE_MAX];
	json_t *file = jsonc_load_file(p->file, unused, sizeof unused);
	struct config_entry entry = {.load = load_tool};
	const char *section;
	json_t *entries;

	json_object_foreach (file, section, entries) {
		json_object_foreach (entries, entry.label, entry.value) {
			json_t *path = json_pack("[s, s]", section, entry.label);

			entry.path = entry.arg = path;
			if (path != NULL)
				config_problems_check_entry(p, &entry);
			json_decref(path);
		}
	}
	json_decref(file);
}

/* The tools and the skills share a catalog, in which their names can conflict. */
static void check_catalog(json_t *list, const struct node_config *c)
{
	const struct config_problems tools = {list, "mcp_tools_file", c->mcp_tools_file,
	                                      "see doc/guides/custom-tools.md"};
	const struct config_problems skill_files = {list, "mcp_skills", c->mcp_skills,
	                                            "correct the skill, or unset mcp_skills"};
	const size_t before = json_array_size(list);
	char message[CONFIG_MESSAGE_MAX] = "out of memory";
	struct exec_provider *provider = NULL;
	struct catalog *catalog = NULL;
	struct skills *skills = NULL;

	if (catalog_new(&catalog) != ST_OK || exec_provider_new(&provider) != ST_OK) {
		config_problems_add(&tools, PROBLEM_ERROR, 0, message);
		catalog_free(catalog);
		return;
	}
	if (tools.file[0] != '\0' &&
	    exec_provider_load(provider, tools.file, catalog, message) != ST_OK) {
		check_tool_entries(&tools);
		if (json_array_size(list) == before ||
		    strstr(message, ": invalid section ") != NULL)
			add_file_error(&tools, message);
	}
	if (c->mcp_skills[0] != '\0' &&
	    skills_open(c->mcp_skills, catalog, &skills, message) != ST_OK)
		config_problems_add(&skill_files, PROBLEM_ERROR, 0, message);
	catalog_free(catalog);
	exec_provider_free(provider);
	skills_free(skills);
}

static enum status load_rules(json_t *file, char *message)
{
	struct access_rules *rules = NULL;
	const enum status st = access_rules_parse(file, &rules, message);

	access_rules_free(rules);
	return st;
}

static enum status load_rule(void *arg, json_t *value, char *message)
{
	json_t *file = json_pack("{s:[O]}", "rules", value);
	const enum status st = load_rules(file, message);

	(void)arg;
	if (st != ST_OK)
		strip_prefix(message, "rule 1: ");
	json_decref(file);
	return st;
}

static void check_rules(json_t *list, const struct node_config *c)
{
	const struct config_problems p = {list, "mcp_rules_file", c->mcp_rules_file,
	                                  "see doc/guides/access-control.md"};
	char message[CONFIG_MESSAGE_MAX];
	json_t *file = jsonc_load_file(p.file, message, sizeof message);
	char label[LABEL_MAX];
	struct config_entry entry = {.label = label, .load = load_rule};
	size_t i;

	if (file == NULL ||
	    (load_rules(file, message) != ST_OK && strncmp(message, "rule ", strlen("rule ")) != 0))
		add_file_error(&p, message);
	json_array_foreach (json_object_get(file, "rules"), i, entry.value) {
		json_t *path = json_pack("[s, I]", "rules", (json_int_t)i);

		(void)snprintf(label, sizeof label, "rule %zu", i + 1);
		entry.path = path;
		config_problems_check_entry(&p, &entry);
		json_decref(path);
	}
	json_decref(file);
}

/* --- Other files ----------------------------------------------------------------------------- */

/* An incomplete set of files is an error in the settings. */
static void check_tls(json_t *list, const char *setting, enum tls_role role,
                      const struct tls_files *files)
{
	const struct config_problems p = {list, setting, files->cert, "see doc/guides/tls.md"};
	struct tls_context *context = NULL;
	char message[CONFIG_MESSAGE_MAX] = "out of memory";

	if (files->cert[0] == '\0' || files->key[0] == '\0' ||
	    (files->ca != NULL && files->ca[0] == '\0'))
		return;
	if (tls_context_open(role, files, &context, message) != ST_OK)
		config_problems_add(&p, PROBLEM_ERROR, 0, message);
	tls_context_free(context);
}

static void check_oauth(json_t *list, const struct node_config *c)
{
	const struct config_problems p = {list, "oauth_ca_file", c->oauth.ca_file,
	                                  "use the identity provider's CA certificates"};

	if (!oauth_ca_file_is_usable(&c->oauth))
		config_problems_add(
		    &p, PROBLEM_ERROR, 0,
		    "oauth_ca_file is not a regular file with readable PEM certificates");
}

/* The node creates the file, so it need not exist. It also creates its own directories first. */
static void check_audit_log(json_t *list, const struct node_config *c)
{
	const struct config_problems file = {
	    list, "audit_log", c->audit_log,
	    "use a directory that exists and that the node's user can write to"};
	const struct config_problems proxies = {list, "http_trusted_proxies", NULL,
	                                        "write a list such as 10.0.0.5,192.168.0.0/16"};
	char message[CONFIG_MESSAGE_MAX];
	struct address_ranges ranges;
	char path[CONFIG_PATH_MAX];
	const char *dir;

	if (!address_ranges_parse(c->http_trusted_proxies, &ranges))
		config_problems_add(&proxies, PROBLEM_ERROR, 0,
		                    "http_trusted_proxies has an invalid address, or too many");
	if (c->audit_log[0] == '\0' || strcmp(c->audit_log, "stdout") == 0 ||
	    strcmp(c->audit_log, "-") == 0 || access(c->audit_log, W_OK) == 0)
		return;
	memcpy(path, c->audit_log, sizeof path);
	dir = dirname(path);
	if (errno == ENOENT && (strcmp(dir, c->data_dir) == 0 || strcmp(dir, c->log_dir) == 0 ||
	                        access(dir, W_OK) == 0))
		return;
	(void)snprintf(message, sizeof message, "audit_log cannot be written: %s", strerror(errno));
	config_problems_add(&file, PROBLEM_UNRESOLVED, 0, message);
}

/* --- Results --------------------------------------------------------------------------------- */

json_t *config_check_files(const struct node_config *values)
{
	const struct node_config *c = values;
	json_t *list = json_array();

	check_tls(list, "http_tls_cert_file", TLS_HTTP_SERVER,
	          &(struct tls_files){c->http_tls_cert_file, c->http_tls_key_file, NULL});
	check_tls(
	    list, "dist_tls_cert_file", TLS_PEER,
	    &(struct tls_files){c->dist_tls_cert_file, c->dist_tls_key_file, c->dist_tls_ca_file});
	if (c->http_port == 0) /* the node then reads none of the others */
		return list;
	check_oauth(list, c);
	check_audit_log(list, c);
	if (c->mcp_servers_file[0] != '\0')
		check_upstreams(list, c);
	check_catalog(list, c);
	if (c->mcp_rules_file[0] != '\0')
		check_rules(list, c);
	return list;
}

json_t *config_check(const struct config *config)
{
	json_t *list = json_array();
	json_t *files = config_check_files(&config->values);
	const bool ok = check_settings(list, config) && json_array_extend(list, files) == 0;

	json_decref(files);
	if (ok)
		return list;
	json_decref(list);
	return NULL;
}

bool config_problem_is_error(const json_t *problem)
{
	return strcmp(json_string_value(json_object_get(problem, "severity")), "error") == 0;
}

void config_problem_describe(const json_t *problem, struct buf *b)
{
	const char *file = json_string_value(json_object_get(problem, "file"));
	const json_int_t line = json_integer_value(json_object_get(problem, "line"));

	if (file != NULL)
		printable_text(b, file);
	if (line > 0)
		buf_printf(b, ":%" JSON_INTEGER_FORMAT, line);
	buf_printf(b, "%s", file == NULL ? "" : ": ");
	printable_text(b, json_string_value(json_object_get(problem, "message")));
}
