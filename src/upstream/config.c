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
#include "upstream/internal.h"

enum {
	MS_MIN = 10000,         /* a "timeout" of at least this is in milliseconds */
	TIME_S = 300,           /* default call timeout */
	TIME_MAX_S = 24 * 3600, /* largest configurable call timeout */
	VARIABLE_MAX = 128,     /* buffer size for a variable name */
	TEXT_MAX = 128 * 1024,  /* kernel limit on the size of one argument */
};

enum status servers_wrong(char *why, const char *what, const char *which)
{
	(void)snprintf(why, SERVERS_WHY_MAX, "%s%.200s", what, which);
	return ST_INVALID;
}

static const char not_set[] = "this variable is not set where the node runs: ";
static const char not_known[] = "only ${NAME} and ${NAME:-instead} are known, not ";

/* --- Variable expansion: ${NAME}, ${env:NAME}, ${NAME:-default} ------------------------------ */

static size_t name_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || text[n] == '_')
		n++;
	return n < VARIABLE_MAX ? n : 0;
}

/* Append the value of the variable reference from `at` ("${") to `close` ("}"). Returns false with
 * a reason if the syntax is unsupported, or if the variable is unset and has no default. */
static bool put_variable(struct buf *b, const char *at, const char *close, char *why)
{
	/* syntax used by editors */
	const char *begin = at + (strncmp(at, "${env:", 6) == 0 ? 6 : 2);
	const size_t len = name_length(begin);
	const char *rest = begin + len;
	char name[VARIABLE_MAX] = "";
	const char *value;

	if (len == 0 || (rest != close && strncmp(rest, ":-", 2) != 0)) {
		(void)snprintf(why, SERVERS_WHY_MAX, "%s%.*s", not_known, (int)(close - at) + 1,
		               at);
		return false;
	}
	memcpy(name, begin, len);
	value = getenv(name);
	if (value != NULL && (value[0] != '\0' || rest == close)) {
		buf_bytes(b, value, strlen(value));
	} else if (rest != close) {
		buf_bytes(b, rest + 2, (size_t)(close - rest - 2));
	} else {
		(void)!servers_wrong(why, not_set, name);
		return false;
	}
	return true;
}

char *servers_expand(const char *text, bool expands, char *why)
{
	char *ret = NULL;
	const char *open;
	const char *close;
	struct buf b;

	buf_init(&b, TEXT_MAX);
	while (expands && (open = strstr(text, "${")) != NULL &&
	       (close = strchr(open, '}')) != NULL) {
		buf_bytes(&b, text, (size_t)(open - text));
		if (!put_variable(&b, open, close, why))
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

static enum status read_command(struct server *s, const json_t *entry, bool expands, char *why)
{
	const json_t *args = json_object_get(entry, "args");
	const char *word = json_string_value(json_object_get(entry, "command"));
	const size_t n = json_array_size(args);

	if (word == NULL || word[0] == '\0')
		return servers_wrong(why, "it needs a command, the program to be started, or a url",
		                     "");
	if ((args != NULL && !json_is_array(args)) || n >= SERVER_WORDS_MAX)
		return servers_wrong(why, "args must be an array of at most 255 texts", "");
	for (size_t i = 0; i <= n; i++) {
		if (i > 0)
			word = json_string_value(json_array_get(args, i - 1));
		if (word == NULL)
			return servers_wrong(why, "args must be texts", "");
		s->argv[i] = servers_expand(word, expands, why);
		if (s->argv[i] == NULL)
			return why[0] == '\0' ? ST_NOMEM : ST_INVALID;
	}
	return ST_OK;
}

/* Build the process environment from the entry's "env" and an allowlist of the node's non-secret
 * variables, such as those that locate programs, proxies and certificates. */
static enum status read_env(struct server *s, json_t *env, bool expands, char *why)
{
	static const char *const ours[] = {"PATH",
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
	enum { OURS = sizeof ours / sizeof ours[0] };
	const char *name;
	json_t *value;
	size_t n = 0;

	if (env != NULL &&
	    (!json_is_object(env) || json_object_size(env) > SERVER_WORDS_MAX - OURS))
		return servers_wrong(why, "env must be an object with at most 200 variables", "");
	for (size_t i = 0; i < OURS; i++) {
		if (getenv(ours[i]) != NULL && json_object_get(env, ours[i]) == NULL &&
		    asprintf(&s->env[n++], "%s=%s", ours[i], getenv(ours[i])) < 0)
			return ST_NOMEM;
	}
	json_object_foreach (env, name, value) {
		char *text;

		if (!json_is_string(value))
			return servers_wrong(why, "a variable in env must be a text: ", name);
		text = servers_expand(json_string_value(value), expands, why);
		if (text == NULL)
			return why[0] == '\0' ? ST_NOMEM : ST_INVALID;
		if (asprintf(&s->env[n], "%s=%s", name, text) < 0)
			s->env[n] = NULL;
		free(text);
		if (s->env[n++] == NULL)
			return ST_NOMEM;
	}
	return ST_OK;
}

/* Some clients specify "timeout" in seconds and others in milliseconds. The magnitude decides,
 * since timeouts of about three hours or more, or of less than ten seconds, are unlikely. */
static enum status read_time(struct server *s, const json_t *entry, char *why)
{
	const json_t *timeout = json_object_get(entry, "timeout");
	const double seconds = json_number_value(timeout);

	s->time_ms = (int64_t)TIME_S * 1000;
	if (seconds > 0 && seconds < MS_MIN)
		s->time_ms = (int64_t)(seconds * 1000);
	else if (seconds >= MS_MIN && seconds <= TIME_MAX_S * 1000.0)
		s->time_ms = (int64_t)seconds;
	else if (timeout != NULL && (!json_is_number(timeout) || seconds != 0))
		return servers_wrong(why,
		                     "\"timeout\" must be a positive number without quotes or a "
		                     "unit: seconds, or milliseconds from 10000 up to 86400000",
		                     "");
	return ST_OK;
}

static enum status read_memory(struct server *s, const json_t *entry, char *why)
{
	const json_t *memory = json_object_get(entry, "memory");

	if (memory == NULL)
		return ST_OK;
	if (!json_is_integer(memory) || json_integer_value(memory) < 1 ||
	    json_integer_value(memory) > INT32_MAX)
		return servers_wrong(why, "memory must be a number of MiB", "");
	s->memory_max = (uint64_t)json_integer_value(memory) << 20;
	return ST_OK;
}

/* Tool names may contain only letters, digits, "_", "-" and ".", so other characters become "_". */
static enum status read_prefix(struct server *s, const json_t *entry, char *why)
{
	const json_t *prefix = json_object_get(entry, "prefix");

	if (prefix != NULL && !json_is_string(prefix))
		return servers_wrong(why, "prefix must be a text", "");
	if (prefix != NULL)
		s->prefix = strdup(json_string_value(prefix));
	else if (asprintf(&s->prefix, "%s_", s->name) < 0)
		s->prefix = NULL;
	for (char *at = s->prefix; at != NULL && *at != '\0'; at++) {
		if (!isalnum((unsigned char)*at) && *at != '-' && *at != '.')
			*at = '_';
	}
	return s->prefix == NULL ? ST_NOMEM : ST_OK;
}

bool servers_is_state(const char *text)
{
	return strcmp(text, "session") == 0 || strcmp(text, "user") == 0 ||
	       strcmp(text, "shared") == 0 || strcmp(text, "cluster") == 0;
}

static enum status read_state(struct server *s, const json_t *entry, char *why)
{
	const struct servers_options *options = &s->all->options;
	const json_t *state = json_object_get(entry, "state");
	const char *text = json_string_value(state);

	if (state == NULL)
		text = options->default_state == NULL ? "session" : options->default_state;
	if (text == NULL || !servers_is_state(text))
		return servers_wrong(
		    why, "state must be \"session\", \"user\", \"shared\" or \"cluster\"", "");
	s->per_user = strcmp(text, "user") == 0;
	s->common = strcmp(text, "cluster") == 0;
	s->shared = s->common || strcmp(text, "shared") == 0;
	if (s->per_user && !options->local)
		return servers_wrong(
		    why,
		    "state \"user\" is available only with erlmcp serve and erlmcp stdio, "
		    "because anonymous clients and holders of mcp_token are not one user. "
		    "Use \"session\" to isolate clients, or \"shared\" or \"cluster\" to let "
		    "all of them share an instance",
		    "");
	return ST_OK;
}

/* Servers such as server-filesystem replace their configured directories with the client's roots.
 * That is safe by default only if the client is the user who started the node. */
static enum status read_forward_roots(struct server *s, const json_t *entry, char *why)
{
	const json_t *forward = json_object_get(entry, "forwardRoots");

	if (s->shared && json_is_true(forward))
		return servers_wrong(why,
		                     "\"forwardRoots\" cannot be used when all clients share the "
		                     "upstream; remove it or change \"state\"",
		                     "");
	s->forward_roots = forward == NULL ? s->all->options.local : json_is_true(forward);
	return ST_OK;
}

static enum status read_program(struct server *s, const json_t *entry, bool expands, char *why)
{
	const char *dir = json_string_value(json_object_get(entry, "cwd"));
	enum status st = read_command(s, entry, expands, why);

	if (st == ST_OK)
		st = read_env(s, json_object_get(entry, "env"), expands, why);
	if (st == ST_OK && dir != NULL) {
		s->dir = servers_expand(dir, expands, why);
		st = s->dir != NULL ? ST_OK : why[0] == '\0' ? ST_NOMEM : ST_INVALID;
	}
	return st;
}

static enum status read_server(struct server *s, json_t *entry, char *why)
{
	const bool expands = !json_is_false(json_object_get(entry, "expand"));
	enum status st = server_url(entry) != NULL ? server_read_url(s, entry, expands, why)
	                                           : read_program(s, entry, expands, why);

	if (st == ST_OK)
		st = read_prefix(s, entry, why);
	if (st == ST_OK)
		st = read_state(s, entry, why);
	if (st == ST_OK)
		st = read_forward_roots(s, entry, why);
	if (st == ST_OK)
		st = read_memory(s, entry, why);
	if (st == ST_OK)
		st = read_time(s, entry, why);
	return st;
}

/* --- Configuration file ---------------------------------------------------------------------- */

static enum status add(struct servers *all, const char *name, json_t *entry, char *why)
{
	struct server *s = calloc(1, sizeof *s);
	enum status st;

	if (s == NULL)
		return ST_NOMEM;
	s->all = all;
	s->name = strdup(name);
	s->entry = json_incref(entry);
	s->times.scale = SCALE_REQUEST;
	queue_init(&s->instances);
	queue_push(&all->servers, &s->link);
	if (s->name == NULL)
		return ST_NOMEM;
	if (!json_is_object(entry))
		return servers_wrong(why, "it must be an object", "");
	if (strlen(name) > SERVER_NAME_MAX)
		return servers_wrong(why, "its name may have 128 bytes", "");
	if (json_is_true(json_object_get(entry, "disabled")) ||
	    json_is_false(json_object_get(entry, "enabled")) ||
	    json_is_false(json_object_get(entry, "isActive")) ||
	    json_is_false(json_object_get(entry, "active"))) {
		server_free(s);
		return ST_OK;
	}
	st = server_check_keys(s, why);
	if (st == ST_OK)
		st = read_server(s, entry, why);
	/* Editors define their own variables. If one cannot be expanded, skip only this
	 * upstream. */
	if (st != ST_INVALID || (strncmp(why, not_set, sizeof not_set - 1) != 0 &&
	                         strncmp(why, not_known, sizeof not_known - 1) != 0))
		return st;
	server_log(s, SERVERS_WARNING, "left out: %s", why);
	why[0] = '\0';
	server_free(s);
	return ST_OK;
}

enum status servers_load(struct servers *s, const char *path, char why[SERVERS_WHY_MAX])
{
	s->path = strdup(path);
	if (s->path == NULL)
		return ST_NOMEM;
	s->file = json_file_load(path, why, SERVERS_WHY_MAX);
	return s->file == NULL ? ST_INVALID : ST_OK;
}

enum status servers_read(struct servers *s, char why[SERVERS_WHY_MAX])
{
	const char *root = json_object_get(s->file, "servers") != NULL ? "servers" : "mcpServers";
	json_t *entries = json_object_get(s->file, root);
	const char *filter = servers_find_global_filter(s->file);
	char reason[SERVERS_WHY_MAX] = "";
	const char *name;
	json_t *entry;

	if (!json_is_object(entries)) {
		(void)snprintf(why, SERVERS_WHY_MAX,
		               "%s: it must have an object \"mcpServers\", or \"servers\"",
		               s->path);
		return ST_INVALID;
	}
	if (filter != NULL) {
		(void)snprintf(
		    why, SERVERS_WHY_MAX,
		    "%s: the filter in top-level key \"%s\" would not be enforced; remove it, and "
		    "set \"tools\", \"disabledTools\" or \"disabled\" in each server's entry",
		    s->path, filter);
		return ST_INVALID;
	}
	json_object_foreach (entries, name, entry) {
		const enum status st = add(s, name, entry, reason);

		if (st == ST_OK)
			continue;
		(void)snprintf(why, SERVERS_WHY_MAX, "%s: %.64s: %.512s", s->path, name,
		               reason[0] == '\0' ? status_text(st) : reason);
		return st;
	}
	return ST_OK;
}

void server_free(struct server *s)
{
	queue_remove(&s->link);
	for (size_t i = 0; i < SERVER_WORDS_MAX; i++) {
		free(s->argv[i]);
		free(s->env[i]);
	}
	free(s->name);
	json_decref(s->entry);
	free(s->dir);
	free(s->url);
	credentials_free(s->credentials);
	free(s->prefix);
	json_decref(s->told);
	json_decref(s->instructions);
	json_decref(s->hidden);
	free(s);
}
