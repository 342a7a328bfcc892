#include "node/config_check.h"

#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "config/drop_ins.h"
#include "config/settings.h"
#include "config/weak_cookie.h"
#include "gateway/revision/checks.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/text.h"
#include "lib/http/io/client.h"
#include "lib/net/tls.h"
#include "lib/os/text_file.h"
#include "node/exposure_check.h"
#include "node/feature/feature.h"
#include "node/feature/problems.h"
#include "node/feature/signed_identity/issuer.h"
#include "node/identity_file.h"
#include "node/sandbox_options.h"
#include "node/watch/tls_watch.h"
#include "replication/cluster/cluster.h"
#include "replication/cluster/start_rules.h"
#include "upstream/check.h"
#include "upstream/config/pins.h"
#include "upstream/document.h"
#include "upstream/provider/jsonc.h"
#include "upstream/signed_identity.h"

static_assert((int)TLS_ERROR_MAX <= (int)CONFIG_MESSAGE_MAX,
              "loaders write their messages to buffers of this size");

/* --- Settings -------------------------------------------------------------------------------- */

/* Return the first line of a sys.config that has the tuple of a key outside a comment, or 0. */
static unsigned find_sys_config_line(const char *path, const char *key)
{
	AUTO_BUF file = buf_with_limit(CONFIG_FILE_MAX);
	const char *cause;
	char *rest;

	if (text_file_read(path, &file, &cause) != ST_OK)
		return 0;
	rest = (char *)file.base;
	for (unsigned line = 1; rest != NULL; line++) {
		const char *text = strsep(&rest, "\n");
		const char *comment = text + strcspn(text, "%");

		for (const char *at = text; (at = strchr(at, '{')) != NULL && at < comment;) {
			at += 1 + strspn(at + 1, " \t'");
			if (text_starts_with(at, key) && strchr(", \t'", at[strlen(key)]) != NULL)
				return line;
		}
	}
	return 0;
}

static void add_diagnostic(json_t *list, const struct config_diagnostic *d)
{
	const struct config_problems p = {.list = list,
	                                  .file = d->file,
	                                  .suggestion =
	                                      "`erlmcp config --help` describes every setting"};
	const char *key = json_string_value(json_array_get(d->error.path, 0));
	struct error error = d->error;

	if (key != NULL && d->file != NULL && error.line == 0)
		error.line = find_sys_config_line(d->file, key);
	config_problems_add_error(
	    &p, d->severity == DIAGNOSTIC_ERROR ? PROBLEM_ERROR : PROBLEM_WARNING, &error);
}

static void check_settings(json_t *list, const struct config *c)
{
	const struct config_problems p = {.list = list};

	for (size_t i = 0; i < c->n_diagnostics; i++) {
		if (c->diagnostics[i].severity != DIAGNOSTIC_NOTE)
			add_diagnostic(list, &c->diagnostics[i]);
	}

	if (c->n_dropped > 0)
		config_problems_add(&p, c->n_errors > 0 ? PROBLEM_ERROR : PROBLEM_WARNING, 0,
		                    "the settings have more problems than can be listed; fix these "
		                    "and check again");
}

/* name is that of a boolean or text setting. */
static bool is_set(const struct node_config *values, const char *name)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (strcmp(config_keys[i].name, name) == 0)
			return ((const char *)values)[config_keys[i].offset] != 0;
	}
	return false;
}

/* Host names and trusted proxies are the only signs that clients arrive through a proxy. */
static void check_remote_access(json_t *list, const struct node_config *values)
{
	const struct config_problems p = {
	    .list = list,
	    .setting = "mcp_allow_anonymous",
	    .suggestion =
	        "set mcp_api_keys, or mcp_allow_anonymous if the proxy authenticates them"};

	if ((is_set(values, "mcp_allowed_hosts") || is_set(values, "http_trusted_proxies")) &&
	    !is_set(values, "mcp_allow_anonymous") && !is_set(values, "mcp_token") &&
	    !is_set(values, "mcp_api_keys") && !is_set(values, "oauth_issuer") &&
	    !is_set(values, "account_url"))
		config_problems_add(&p, PROBLEM_WARNING, 0,
		                    "no credential is configured, so remote clients are rejected, "
		                    "even through a proxy on this host");
}

static void check_cookie_strength(json_t *list, const struct node_config *values)
{
	struct config_problems p = {.list = list};
	struct weak_cookie weak;

	if (!weak_cookie_find(values, &weak) || !weak.is_exposed)
		return;
	p.setting = weak.setting;
	p.suggestion = weak.remedy;
	config_problems_add(&p, PROBLEM_WARNING, 0, weak.problem);
}

static void check_quorum_size(json_t *list, const struct node_config *values)
{
	const struct config_problems p = {.list = list,
	                                  .setting = "quorum_size",
	                                  .suggestion = "see doc/operations/membership.md"};
	char message[CONFIG_MESSAGE_MAX];

	if (config_quorum_warning(values, message, sizeof message) &&
	    !identity_may_be_member(values->data_dir))
		config_problems_add(&p, PROBLEM_WARNING, 0, message);
}

static void check_election_limit(json_t *list, const struct config *c)
{
	const struct config_problems p = {
	    .list = list,
	    .setting = "election_max_ms",
	    .suggestion =
	        "lower election_max_ms, or the setting that `erlmcp config` derives it from"};
	char message[CONFIG_MESSAGE_MAX];
	struct parse_error fault;
	struct cluster_config cluster;
	struct identity id;

	config_to_cluster_config(&c->values, &cluster);
	if (identity_load(c->values.data_dir, &id, &fault) != ST_OK ||
	    start_allows_promise(&id, cluster.promise_max_us))
		return;
	(void)snprintf(
	    message, sizeof message,
	    "election_max_ms is %u, but this cluster was bootstrapped with a limit of %u",
	    c->values.election_max_ms, id.promise_max_ms / 2);
	config_problems_add(&p, PROBLEM_ERROR, 0, message);
}

/* --- Upstreams ------------------------------------------------------------------------------- */

/* Return a new reference to the document in the servers file, or NULL. */
static json_t *read_servers_file(const char *path, struct error_list *errors)
{
	json_t *document = jsonc_read_file(path, errors);

	(void)json_object_del(document, BASE_REVISION_KEY);
	pins_read_files(document, path, errors);
	return document;
}

/* The caller releases sandbox.protected_paths. */
static struct upstream_set_options read_upstream_options(const struct node_config *c)
{
	struct upstream_set_options options = {.local = c->local,
	                                       .has_sign_in = is_set(c, "account_url"),
	                                       .default_state = c->default_state,
	                                       .optional = c->upstreams_optional};

	sandbox_options_init(c, &options.sandbox);
	return options;
}

json_t *config_check_needs(const struct node_config *c, json_t *servers, json_t *rules,
                           json_t *shared_secrets)
{
	struct upstream_set_options options = read_upstream_options(c);
	AUTO_ERROR_LIST reported_by_validate = {0};
	json_auto_t *own = NULL;
	json_auto_t *settings = NULL;
	json_t *needs;

	if (servers == NULL && c->mcp_servers_file[0] != '\0')
		servers = own = read_servers_file(c->mcp_servers_file, &reported_by_validate);
	options.shared_secrets = shared_secrets;
	needs = upstream_check_needs(c->mcp_servers_file, servers, &options);
	json_decref(options.sandbox.protected_paths);
	settings = revision_check_settings(servers, rules, signed_identity_issuer(c) != NULL,
	                                   is_set(c, "oidc_issuer") && !is_set(c, "oidc_allow"));
	for (size_t i = 0; i < json_array_size(settings); i++)
		upstream_needs_add(needs, NULL, json_string_value(json_array_get(settings, i)),
		                   NULL, true);
	return needs;
}

void config_check_servers(json_t *list, const struct node_config *c, json_t *document,
                          const char *label, bool online)
{
	struct http_guard guard = {
	    .proxy = is_set(c, "fetch_proxy") ? config_get_text(c, "fetch_proxy") : NULL};
	const bool checks_logins =
	    online && is_set(c, "account_url") &&
	    address_ranges_parse(config_get_text(c, "fetch_allowed_networks"), &guard.allowed);
	struct config_problems problems = {list, "mcp_servers_file", label,
	                                   "see doc/reference/servers.md"};
	struct upstream_set_options options = read_upstream_options(c);
	AUTO_ERROR_LIST errors = {0};
	AUTO_ERROR_LIST warnings = {0};
	json_auto_t *servers = document != NULL ? json_incref(document)
	                                        : read_servers_file(c->mcp_servers_file, &errors);

	if (servers != NULL)
		upstream_check_document(c->mcp_servers_file, servers, &options,
		                        checks_logins ? &guard : NULL, &errors, &warnings);
	json_decref(options.sandbox.protected_paths);
	config_problems_add_errors(&problems, &errors);
	if (signed_identity_issuer(c) == NULL && upstream_document_needs_signing(servers))
		config_problems_add(&problems, PROBLEM_ERROR, 0, IDENTITY_TOKEN_SETTINGS_MESSAGE);
	problems.suggestion = "remove it, unless an MCP client that shares the file needs it";
	config_problems_add_warnings(&problems, &warnings);
	if (document == NULL)
		exposure_check_file(list, c, servers);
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

/* --- Results --------------------------------------------------------------------------------- */

json_t *config_check_files(const struct node_config *values, bool online)
{
	const struct node_config *c = values;
	json_t *list = json_array();

	check_tls(list, "http_tls_cert_file", TLS_HTTP_SERVER,
	          &(struct tls_files){c->http_tls_cert_file, c->http_tls_key_file, NULL, NULL});
	check_tls(list, "dist_tls_cert_file", TLS_PEER,
	          &(struct tls_files){c->dist_tls_cert_file, c->dist_tls_key_file,
	                              c->dist_tls_ca_file, tls_watch_peer_host(c)});
	if (c->http_port == 0) /* the node then reads none of the others */
		return list;
	if (c->mcp_servers_file[0] != '\0')
		config_check_servers(list, c, NULL, c->mcp_servers_file, online);
	features_validate(list, c);
	return list;
}

static void check_drop_ins(json_t *list, const char *data_dir)
{
	struct config *found = xcalloc(1, sizeof *found);

	config_check_drop_ins(found, data_dir);
	for (size_t i = 0; i < found->n_diagnostics; i++)
		add_diagnostic(list, &found->diagnostics[i]);
	config_close(found);
	free(found);
}

json_t *config_check(const struct config *config, bool online)
{
	json_t *list = json_array();
	json_auto_t *files = config_check_files(&config->values, online);

	check_settings(list, config);
	if (online)
		check_drop_ins(list, config->values.data_dir);
	(void)json_array_extend(list, files);
	check_remote_access(list, &config->values);
	check_cookie_strength(list, &config->values);
	check_quorum_size(list, &config->values);
	check_election_limit(list, config);
	return list;
}

bool config_problem_is_error(const json_t *problem)
{
	return strcmp(json_opt_str(problem, "severity"), "error") == 0;
}

void config_problem_describe(const json_t *problem, struct buf *b)
{
	const char *file = json_opt_str(problem, "file");
	const json_int_t line = json_get_int(problem, "line");

	if (file != NULL)
		printable_text(b, file);
	if (line > 0)
		buf_printf(b, ":%" JSON_INTEGER_FORMAT, line);
	buf_printf(b, "%s", file == NULL ? "" : ": ");
	printable_text(b, json_opt_str(problem, "message"));
}
