#include "node/revision_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "gateway/access/joined_names.h"
#include "gateway/access/rules.h"
#include "gateway/access/trimmed_rules.h"
#include "gateway/revision/checks.h"
#include "gateway/revision/store.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "lib/os/lockfile.h"
#include "node/config_check.h"
#include "node/confinement_check.h"
#include "node/exposure_check.h"
#include "node/feature/problems.h"
#include "node/feature/secrets/key_file.h"
#include "node/identity_file.h"
#include "replication/store/store.h"
#include "upstream/config/pins.h"
#include "upstream/provider/jsonc.h"

enum { REQUEST_TIMEOUT_MS = 15000 };

/* --- Fetching the revision: each function returns NULL, or the cause of its failure ----------- */

static const char *fetch_export(const char *data_dir, struct buf *ret)
{
	const struct control_request request = {data_dir, "export-revision", NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};

	if (control_call(&request, &result) != ST_OK)
		return "the node is not running, or runs as another user";
	if (result.exit_code != 0)
		return "the node cannot export it";
	buf_bytes(ret, result.out.base, result.out.len);
	return NULL;
}

static const char *fetch_revision(const struct node_config *config, uint64_t *ret_number,
                                  json_t *ret_parts[REVISION_PARTS])
{
	AUTO_BUF exported = buf_with_limit(SIZE_MAX);
	const char *cause = fetch_export(config->data_dir, &exported);
	struct keyring keyring;
	struct buf key_text;
	enum status st;

	if (cause != NULL)
		return cause;
	st =
	    key_file_read(config_get_text(config, "secrets_key_file"), &key_text, &keyring, &cause);
	st = revision_import(buf_view(&exported), st == ST_OK ? &keyring : NULL, ret_number,
	                     ret_parts);
	key_file_wipe(&key_text, &keyring);
	if (st == ST_UNSUPPORTED)
		return "its key is not in secrets_key_file";
	return st == ST_OK ? NULL : status_text(st);
}

uint32_t revision_check_state_version(const struct node_config *config)
{
	AUTO_BUF exported = buf_with_limit(SIZE_MAX);

	if (fetch_export(config->data_dir, &exported) != NULL)
		return STATE_VERSION_NONE;
	return revision_exported_state_version(buf_view(&exported));
}

/* --- Checking -------------------------------------------------------------------------------- */

/* label is the file or revision. config_check() has already reported the syntax errors of a file.
 */
static void check_rules(json_t *list, const struct node_config *config, const char *label,
                        json_t *const parts[REVISION_PARTS], bool is_file)
{
	const struct config_problems problems = {list, "mcp_rules_file", label,
	                                         "see doc/guides/access-control.md"};
	json_auto_t *rules = trimmed_rules(parts[REVISION_RULES]);
	const char *sign_in_error =
	    revision_check_sign_in(rules, config_get_text(config, "oidc_issuer")[0] != '\0' &&
	                                      config_get_text(config, "oidc_allow")[0] == '\0');
	struct access_rules *parsed = NULL;
	json_auto_t *warnings = NULL;
	char error[ACCESS_ERROR_MAX];

	if (!json_is_null(rules) && access_rules_parse(rules, &parsed, error) != ST_OK) {
		if (!is_file)
			config_problems_add(&problems, PROBLEM_ERROR, 0, error);
		return;
	}
	access_rules_free(parsed);
	if (sign_in_error != NULL)
		config_problems_add(&problems, PROBLEM_ERROR, 0, sign_in_error);
	warnings = revision_check_rules(rules, parts[REVISION_SERVERS]);
	for (size_t i = 0; i < json_array_size(warnings); i++)
		config_problems_add(&problems, PROBLEM_WARNING, 0,
		                    json_string_value(json_array_get(warnings, i)));
}

static void check_size(json_t *list, const char *setting, const char *path, enum revision_part part,
                       const json_t *document)
{
	AUTO_ERROR error = {0};

	if (revision_check_size(part, document, &error) != ST_OK)
		config_problems_add(&(struct config_problems){list, setting, path, error.fix},
		                    PROBLEM_ERROR, 0, error.message);
}

/* The revision stays in force, but `apply` refuses its rules. */
static void warn_about_commas(json_t *list, const char *label, json_t *rules)
{
	const struct config_problems problems = {
	    .list = list, .setting = "mcp_rules_file", .file = label};
	AUTO_ERROR_LIST errors = {0};

	joined_names_find(rules, &errors);
	for (size_t i = 0; i < errors.n; i++)
		config_problems_add_error(&problems, PROBLEM_WARNING, &errors.items[i]);
}

/* A stopped node has nothing in force. Beside a running one, the check must not pass unmade. */
static enum config_problem_kind severity_of_unchecked(const struct node_config *config)
{
	pid_t pid;

	return lockfile_holder(config->data_dir, &pid) == ST_NOT_FOUND ? PROBLEM_WARNING
	                                                               : PROBLEM_ERROR;
}

static uint64_t check_revision(json_t *list, const struct node_config *config,
                               json_t *const files[REVISION_PARTS])
{
	const struct config_problems problems = {
	    .list = list, .suggestion = "run this command on a running member, as the node's user"};
	json_t *parts[REVISION_PARTS] = {NULL, NULL};
	uint64_t number = 0;
	const char *cause = fetch_revision(config, &number, parts);
	const bool servers_differ = !json_equal(parts[REVISION_SERVERS], files[REVISION_SERVERS]);
	char text[CONFIG_MESSAGE_MAX];

	if (cause != NULL) {
		(void)snprintf(text, sizeof text, "cannot check the revision in force: %s", cause);
		config_problems_add(&problems, severity_of_unchecked(config), 0, text);
	} else if (number > 0) {
		(void)snprintf(text, sizeof text, "revision %" PRIu64, number);
		if (servers_differ && !json_is_null(parts[REVISION_SERVERS]))
			config_check_servers(list, config, parts[REVISION_SERVERS], text, true);
		if (servers_differ || !json_equal(parts[REVISION_RULES], files[REVISION_RULES]))
			check_rules(list, config, text, parts, false);
		warn_about_commas(list, text, parts[REVISION_RULES]);
	}
	if (cause == NULL) {
		json_t *servers = (number > 0 ? parts : files)[REVISION_SERVERS];

		confinement_check(list, config->data_dir);
		exposure_check_in_force(list, config, servers, number > 0 ? text : NULL);
	}
	json_decref(parts[REVISION_SERVERS]);
	json_decref(parts[REVISION_RULES]);
	return cause == NULL ? number : 0;
}

void revision_check_applied_servers(json_t *list, const struct node_config *config)
{
	json_t *parts[REVISION_PARTS] = {NULL, NULL};
	uint64_t number = 0;

	if (fetch_revision(config, &number, parts) == NULL &&
	    json_is_object(parts[REVISION_SERVERS]))
		config_check_servers(list, config, parts[REVISION_SERVERS], "the revision in force",
		                     false);
	json_decref(parts[REVISION_SERVERS]);
	json_decref(parts[REVISION_RULES]);
}

uint64_t revision_check_node(json_t *list, const struct node_config *config, bool online)
{
	const char *rules_file = config_get_text(config, "mcp_rules_file");
	char unused[CONFIG_MESSAGE_MAX];
	json_auto_t *servers =
	    pins_load_servers_file(config->mcp_servers_file, unused, sizeof unused);
	json_auto_t *rules = jsonc_load_without_base(rules_file, unused, sizeof unused);
	json_t *const files[REVISION_PARTS] = {servers, rules};
	uint64_t number = 0;

	if (config->http_port == 0)
		return 0;
	if (!config->local) { /* `erlmcp serve` has no revisions */
		check_size(list, "mcp_servers_file", config->mcp_servers_file, REVISION_SERVERS,
		           servers);
		check_size(list, "mcp_rules_file", rules_file, REVISION_RULES, rules);
	}
	check_rules(list, config, rules_file, files, true);
	if (online && identity_may_be_member(config->data_dir))
		number = check_revision(list, config, files);
	return number;
}

const char *revision_check_note_on_files(const json_t *list, const struct node_config *config)
{
	const char *rules_file = config_get_text(config, "mcp_rules_file");
	const bool concerns_files = json_find(list, "file", config->mcp_servers_file) != NULL ||
	                            json_find(list, "file", rules_file) != NULL;

	if (!concerns_files || !identity_may_be_member(config->data_dir))
		return NULL;
	return "a cluster that has a revision does not use a node's servers and rules files, which "
	       "may be outdated; `erlmcp-admin show` prints what is in force";
}
