/* Parser for the upstream configuration file: the "mcpServers" format of desktop MCP clients,
 * extended with erlmcp's own keys. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/subprocess_watchdog.h"
#include "provider/jsonc.h"
#include "upstream/credentials.h"
#include "upstream/forward_headers.h"
#include "upstream/internal.h"

enum {
	TIMEOUT_MS_THRESHOLD = 10000,        /* a "timeout" of at least this is in milliseconds */
	TIMEOUT_DEFAULT_S = 300,             /* default call timeout */
	TIMEOUT_MAX_S = 24 * 3600,           /* largest configurable call timeout */
	IDLE_TIMEOUT_MAX_S = 30 * 24 * 3600, /* the longest life of an idle session */
	VARIABLE_NAME_MAX = 128,             /* buffer size for a variable name */
	EXPANDED_BYTES_MAX = 128 * 1024,     /* kernel limit on the size of one argument */
};

enum status upstream_config_error(char *reason, const char *message, const char *detail)
{
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s%.200s", message, detail);
	return ST_INVALID;
}

static const char err_unset[] = "environment variable is not set on this node: ";
static const char err_syntax[] = "expected ${NAME} or ${NAME:-default}, got ";

/* --- Variable expansion: ${NAME}, ${env:NAME}, ${NAME:-default} ------------------------------ */

static size_t variable_name_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || text[n] == '_')
		n++;
	return n < VARIABLE_NAME_MAX ? n : 0;
}

/* Append the value of the variable reference from `at` ("${") to `close` ("}"). Returns false with
 * a reason if the syntax is unsupported, or if the variable is unset and has no default. */
static bool expand_variable(struct buf *b, const char *at, const char *close, char *reason)
{
	/* syntax used by editors */
	const char *begin = at + (strncmp(at, "${env:", 6) == 0 ? 6 : 2);
	const size_t len = variable_name_length(begin);
	const char *rest = begin + len;
	char name[VARIABLE_NAME_MAX] = "";
	const char *value;

	if (len == 0 || (rest != close && strncmp(rest, ":-", 2) != 0)) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s%.*s", err_syntax,
		               (int)(close - at) + 1, at);
		return false;
	}
	memcpy(name, begin, len);
	value = getenv(name);
	if (value != NULL && (value[0] != '\0' || rest == close)) {
		buf_bytes(b, value, strlen(value));
	} else if (rest != close) {
		buf_bytes(b, rest + 2, (size_t)(close - rest - 2));
	} else {
		(void)!upstream_config_error(reason, err_unset, name);
		return false;
	}
	return true;
}

char *upstream_config_expand(const char *text, bool expand, char *reason)
{
	char *ret = NULL;
	const char *open;
	const char *close;
	struct buf b;

	buf_init(&b, EXPANDED_BYTES_MAX);
	while (expand && (open = strstr(text, "${")) != NULL &&
	       (close = strchr(open, '}')) != NULL) {
		buf_bytes(&b, text, (size_t)(open - text));
		if (!expand_variable(&b, open, close, reason))
			goto out;
		text = close + 1;
	}
	buf_bytes(&b, text, strlen(text));
	if (buf_text(&b) != NULL)
		ret = strdup((const char *)b.base);
out:
	buf_close(&b);
	return ret;
}

/* --- Upstream entries ------------------------------------------------------------------------ */

static enum status read_command(struct upstream *up, const json_t *entry, bool expand, char *reason)
{
	const json_t *args = json_object_get(entry, "args");
	const char *arg = json_string_value(json_object_get(entry, "command"));
	const size_t n = json_array_size(args);

	if (arg == NULL || arg[0] == '\0')
		return upstream_config_error(reason, "entry must have a \"command\" or a \"url\"",
		                             "");
	if ((args != NULL && !json_is_array(args)) || n >= UPSTREAM_ARGS_MAX)
		return upstream_config_error(reason, "args must be an array of at most 255 strings",
		                             "");
	for (size_t i = 0; i <= n; i++) {
		if (i > 0)
			arg = json_string_value(json_array_get(args, i - 1));
		if (arg == NULL)
			return upstream_config_error(reason, "args must contain only strings", "");
		up->argv[i] = upstream_config_expand(arg, expand, reason);
		if (up->argv[i] == NULL)
			return reason[0] == '\0' ? ST_NOMEM : ST_INVALID;
	}
	return ST_OK;
}

/* Build the process environment from the entry's "env" and an allowlist of the node's non-secret
 * variables, such as those that locate programs, proxies and certificates. */
static enum status read_env(struct upstream *up, json_t *env, bool expand, char *reason)
{
	static const char *const inherited[] = {"PATH",
	                                        "HOME",
	                                        "USER",
	                                        "LOGNAME",
	                                        "SHELL",
	                                        "TERM",
	                                        "LANG",
	                                        "LC_ALL",
	                                        "TZ",
	                                        "TMPDIR",
	                                        "HTTP_PROXY",
	                                        "http_proxy",
	                                        "NO_PROXY",
	                                        "HTTPS_PROXY",
	                                        "https_proxy",
	                                        "no_proxy",
	                                        "ALL_PROXY",
	                                        "all_proxy",
	                                        "SSL_CERT_FILE",
	                                        "NODE_EXTRA_CA_CERTS",
	                                        "XDG_CACHE_HOME"};
	enum { N_INHERITED = sizeof inherited / sizeof inherited[0] };
	const char *name;
	json_t *value;
	size_t n = 0;

	if (env != NULL &&
	    (!json_is_object(env) || json_object_size(env) > UPSTREAM_ARGS_MAX - N_INHERITED))
		return upstream_config_error(
		    reason, "env must be an object with at most 235 variables", "");
	for (size_t i = 0; i < N_INHERITED; i++) {
		if (getenv(inherited[i]) != NULL && json_object_get(env, inherited[i]) == NULL &&
		    asprintf(&up->env[n++], "%s=%s", inherited[i], getenv(inherited[i])) < 0)
			return ST_NOMEM;
	}
	json_object_foreach (env, name, value) {
		char *text;

		if (!json_is_string(value))
			return upstream_config_error(reason,
			                             "value in \"env\" must be a string: ", name);
		text = upstream_config_expand(json_string_value(value), expand, reason);
		if (text == NULL)
			return reason[0] == '\0' ? ST_NOMEM : ST_INVALID;
		if (asprintf(&up->env[n], "%s=%s", name, text) < 0)
			up->env[n] = NULL;
		free(text);
		if (up->env[n++] == NULL)
			return ST_NOMEM;
	}
	return ST_OK;
}

/* Some clients specify "timeout" in seconds and others in milliseconds. The magnitude decides,
 * since timeouts of about three hours or more, or of less than ten seconds, are unlikely. */
static enum status read_timeout(struct upstream *up, const json_t *entry, char *reason)
{
	const json_t *timeout = json_object_get(entry, "timeout");
	const double seconds = json_number_value(timeout);

	up->timeout_ms = (int64_t)TIMEOUT_DEFAULT_S * 1000;
	if (seconds > 0 && seconds < TIMEOUT_MS_THRESHOLD)
		up->timeout_ms = (int64_t)(seconds * 1000);
	else if (seconds >= TIMEOUT_MS_THRESHOLD && seconds <= TIMEOUT_MAX_S * 1000.0)
		up->timeout_ms = (int64_t)seconds;
	else if (timeout != NULL && (!json_is_number(timeout) || seconds != 0))
		return upstream_config_error(
		    reason,
		    "\"timeout\" must be a positive number without quotes or a "
		    "unit: seconds, or milliseconds from 10000 up to 86400000",
		    "");
	return ST_OK;
}

static enum status read_memory_limit(struct upstream *up, const json_t *entry, char *reason)
{
	const json_t *memory = json_object_get(entry, "memory");

	if (memory == NULL)
		return ST_OK;
	if (!json_is_integer(memory) || json_integer_value(memory) < 1 ||
	    json_integer_value(memory) > INT32_MAX)
		return upstream_config_error(reason, "memory must be a number of MiB", "");
	up->memory_max = (uint64_t)json_integer_value(memory) << 20;
	return ST_OK;
}

static enum status read_process_limits(struct upstream *up, const json_t *entry, char *reason)
{
	const json_t *processes = json_object_get(entry, "maxProcesses");
	const json_t *idle = json_object_get(entry, "idleTimeout");

	if (processes != NULL && (json_integer_value(processes) < 1 ||
	                          json_integer_value(processes) > UPSTREAM_INSTANCES_MAX))
		return upstream_config_error(
		    reason, "\"maxProcesses\" must be an integer from 1 to 4096", "");
	if (idle != NULL && (!json_is_number(idle) || json_number_value(idle) < 0 ||
	                     json_number_value(idle) > IDLE_TIMEOUT_MAX_S))
		return upstream_config_error(reason,
		                             "\"idleTimeout\" must be a number of seconds up to 30 "
		                             "days, without quotes or a unit, or 0 for never",
		                             "");
	up->processes_max =
	    processes == NULL ? UPSTREAM_PROCESSES_MAX : (uint32_t)json_integer_value(processes);
	up->idle_timeout_ms = idle == NULL ? up->set->options.idle_timeout_ms
	                                   : (int64_t)(json_number_value(idle) * 1000);
	return ST_OK;
}

/* Tool names may contain only letters, digits, "_", "-" and ".", so other characters become "_". */
static enum status read_prefix(struct upstream *up, const json_t *entry, char *reason)
{
	const json_t *prefix = json_object_get(entry, "prefix");

	if (prefix != NULL && !json_is_string(prefix))
		return upstream_config_error(reason, "prefix must be a string", "");
	if (prefix != NULL)
		up->prefix = strdup(json_string_value(prefix));
	else if (asprintf(&up->prefix, "%s_", up->name) < 0)
		up->prefix = NULL;
	for (char *at = up->prefix; at != NULL && *at != '\0'; at++) {
		if (!isalnum((unsigned char)*at) && *at != '-' && *at != '.')
			*at = '_';
	}
	return up->prefix == NULL ? ST_NOMEM : ST_OK;
}

bool upstream_is_valid_scope(const char *text)
{
	return strcmp(text, "session") == 0 || strcmp(text, "user") == 0 ||
	       strcmp(text, "shared") == 0 || strcmp(text, "cluster") == 0;
}

static enum status read_state(struct upstream *up, const json_t *entry, char *reason)
{
	const struct upstream_set_options *options = &up->set->options;
	const json_t *state = json_object_get(entry, "state");
	const char *text = json_string_value(state);

	if (state == NULL)
		text = options->default_state == NULL ? "session" : options->default_state;
	if (text == NULL || !upstream_is_valid_scope(text))
		return upstream_config_error(
		    reason, "state must be \"session\", \"user\", \"shared\" or \"cluster\"", "");
	up->per_user = strcmp(text, "user") == 0;
	up->cluster_wide = strcmp(text, "cluster") == 0;
	up->shared = up->cluster_wide || strcmp(text, "shared") == 0;
	if (up->per_user && !options->local)
		return upstream_config_error(
		    reason,
		    "state \"user\" is available only with erlmcp serve and erlmcp stdio, "
		    "because anonymous clients and holders of mcp_token are not one user. "
		    "Use \"session\" to isolate clients, or \"shared\" or \"cluster\" to let "
		    "all of them share an instance",
		    "");
	return ST_OK;
}

/* Servers such as server-filesystem replace their configured directories with the client's roots.
 * That is safe by default only if the client is the user who started the node. */
static enum status read_forward_roots(struct upstream *up, const json_t *entry, char *reason)
{
	const json_t *forward = json_object_get(entry, "forwardRoots");

	if (up->shared && json_is_true(forward))
		return upstream_config_error(
		    reason,
		    "\"forwardRoots\" cannot be used when all clients share the "
		    "upstream; remove it or change \"state\"",
		    "");
	up->forward_roots = forward == NULL ? up->set->options.local : json_is_true(forward);
	return ST_OK;
}

static enum status read_stdio_config(struct upstream *up, const json_t *entry, bool expand,
                                     char *reason)
{
	const char *dir = json_string_value(json_object_get(entry, "cwd"));
	enum status st = read_command(up, entry, expand, reason);

	if (st == ST_OK)
		st = read_env(up, json_object_get(entry, "env"), expand, reason);
	if (st == ST_OK && dir != NULL) {
		up->cwd = upstream_config_expand(dir, expand, reason);
		st = up->cwd != NULL ? ST_OK : reason[0] == '\0' ? ST_NOMEM : ST_INVALID;
	}
	return st;
}

static enum status read_upstream(struct upstream *up, json_t *entry, char *reason)
{
	const bool expand = !json_is_false(json_object_get(entry, "expand"));
	enum status st = upstream_config_url(entry) != NULL
	                     ? upstream_read_http_config(up, entry, expand, reason)
	                     : read_stdio_config(up, entry, expand, reason);

	if (st == ST_OK)
		st = read_prefix(up, entry, reason);
	if (st == ST_OK)
		st = read_state(up, entry, reason);
	if (st == ST_OK)
		st = read_forward_roots(up, entry, reason);
	if (st == ST_OK)
		st = forward_headers_check(entry, reason);
	if (st == ST_OK)
		st = read_memory_limit(up, entry, reason);
	if (st == ST_OK)
		st = read_timeout(up, entry, reason);
	if (st == ST_OK)
		st = read_process_limits(up, entry, reason);
	return st;
}

/* --- Configuration file ---------------------------------------------------------------------- */

static enum status add_upstream(struct upstream_set *set, const char *name, json_t *entry,
                                char *reason)
{
	struct upstream *up = calloc(1, sizeof *up);
	enum status st;

	if (up == NULL)
		return ST_NOMEM;
	up->set = set;
	up->name = strdup(name);
	up->entry = json_incref(entry);
	up->latency.scale = SCALE_REQUEST;
	queue_init(&up->instances);
	queue_push(&set->upstreams, &up->link);
	if (up->name == NULL)
		return ST_NOMEM;
	if (!json_is_object(entry))
		return upstream_config_error(reason, "entry must be a JSON object", "");
	if (strlen(name) > UPSTREAM_NAME_MAX)
		return upstream_config_error(reason, "upstream name must be at most 128 bytes", "");
	if (json_is_true(json_object_get(entry, "disabled")) ||
	    json_is_false(json_object_get(entry, "enabled")) ||
	    json_is_false(json_object_get(entry, "isActive")) ||
	    json_is_false(json_object_get(entry, "active"))) {
		upstream_free(up);
		return ST_OK;
	}
	st = upstream_check_keys(up, reason);
	if (st == ST_OK)
		st = read_upstream(up, entry, reason);
	/* Editors define their own variables. If one cannot be expanded, skip only this
	 * upstream. */
	if (st != ST_INVALID || (strncmp(reason, err_unset, sizeof err_unset - 1) != 0 &&
	                         strncmp(reason, err_syntax, sizeof err_syntax - 1) != 0))
		return st;
	upstream_log(up, UPSTREAM_LOG_WARNING, "skipping this upstream: %s", reason);
	reason[0] = '\0';
	upstream_free(up);
	return ST_OK;
}

enum status upstream_config_load(struct upstream_set *set, const char *path,
                                 char reason[UPSTREAM_REASON_MAX])
{
	set->path = strdup(path);
	if (set->path == NULL)
		return ST_NOMEM;
	set->file = jsonc_load_file(path, reason, UPSTREAM_REASON_MAX);
	return set->file == NULL ? ST_INVALID : ST_OK;
}

enum status upstream_config_parse(struct upstream_set *set, char reason[UPSTREAM_REASON_MAX])
{
	const char *root = json_object_get(set->file, "servers") != NULL ? "servers" : "mcpServers";
	json_t *entries = json_object_get(set->file, root);
	const char *filter = upstream_config_find_global_filter(set->file);
	char cause[UPSTREAM_REASON_MAX] = "";
	const char *name;
	json_t *entry;

	if (!json_is_object(entries)) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "%s: missing top-level object \"mcpServers\" or \"servers\"",
		               set->path);
		return ST_INVALID;
	}
	if (filter != NULL) {
		(void)snprintf(
		    reason, UPSTREAM_REASON_MAX,
		    "%s: the filter in top-level key \"%s\" would not be enforced; remove it, and "
		    "set \"tools\", \"disabledTools\" or \"disabled\" in each server's entry",
		    set->path, filter);
		return ST_INVALID;
	}
	json_object_foreach (entries, name, entry) {
		const enum status st = add_upstream(set, name, entry, cause);

		if (st == ST_OK)
			continue;
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s: %.64s: %.512s", set->path, name,
		               cause[0] == '\0' ? status_text(st) : cause);
		return st;
	}
	return ST_OK;
}

void upstream_free(struct upstream *up)
{
	queue_remove(&up->link);
	for (size_t i = 0; i < UPSTREAM_ARGS_MAX; i++) {
		free(up->argv[i]);
		free(up->env[i]);
	}
	free(up->name);
	json_decref(up->entry);
	free(up->cwd);
	free(up->url);
	credentials_unref(up->credentials);
	free(up->prefix);
	json_decref(up->lists);
	json_decref(up->instructions);
	json_decref(up->unlisted);
	free(up);
}
