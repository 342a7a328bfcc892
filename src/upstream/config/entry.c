#include "upstream/config/entry.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/fnv.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/os/path_io.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/entry_keys.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/forward_headers.h"
#include "upstream/config/home_paths.h"
#include "upstream/config/http.h"
#include "upstream/config/keys.h"
#include "upstream/config/layout.h"
#include "upstream/config/pins.h"
#include "upstream/config/policy.h"
#include "upstream/config/registries.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/secret_mask.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/stdio.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"
#include "upstream/core/state.h"

enum {
	TIMEOUT_MS_THRESHOLD = 10000,        /* a "timeout" of at least this is in milliseconds */
	TIMEOUT_DEFAULT_S = 300,             /* default call timeout */
	TIMEOUT_MAX_S = 24 * 3600,           /* largest configurable call timeout */
	IDLE_TIMEOUT_MAX_S = 30 * 24 * 3600, /* the longest life of an idle session */
	PROCESSES_DEFAULT = 256,             /* of "maxProcesses" */
	PROCESSES_MAX = 4096,                /* largest "maxProcesses" */
	DEFAULT_PREFIX_MAX = 24,             /* bytes; leaves 40 of a 64-character tool name */
	PREFIX_STEM_MAX = 16, /* bytes of the name in a prefix that ends with a hash */
};

/* Cursor accepts a whole command line in "command". A first word with a slash is not split off,
 * because it may be a path that contains spaces. */
static void split_command_line(json_t *entry)
{
	const char *line = json_opt_str(entry, "command");
	const size_t len = line == NULL ? 0 : strcspn(line, " /$");
	json_t *args;

	if (len == 0 || line[len] != ' ' || strpbrk(line, "\"'\\") != NULL ||
	    json_array_size(json_object_get(entry, "args")) > 0 ||
	    json_is_false(json_object_get(entry, "expand")))
		return;
	args = json_array();
	for (const char *at = line + len; *(at += strspn(at, " ")) != '\0'; at += strcspn(at, " "))
		(void)json_array_append_new(args, json_stringn(at, strcspn(at, " ")));
	(void)json_object_set_new(entry, "args", args);
	(void)json_object_set_new(entry, "command", json_stringn(line, len));
}

/* Set key to the value that was written under the name alias, unless it has a value already. */
static void set_alias(const struct upstream_config *config, const char *alias, const char *key,
                      json_t *value)
{
	const json_t *existing = json_object_get(config->entry, key);

	if (existing == NULL)
		(void)json_object_set(config->entry, key, value);
	else if (json_equal(existing, value) != 1)
		upstream_config_warn(config, UPSTREAM_LOG_NOTICE, alias, "remove one of them",
		                     "ignoring \"%.64s\", because the entry itself sets \"%.64s\"",
		                     alias, key);
}

/* Rewrite the other forms in which clients write the same settings. */
static void normalize_entry(const struct upstream_config *config)
{
	static const char *const type_keys[] = {"transportType", "transport"};
	json_t *entry = config->entry;
	json_t *command = json_incref(json_object_get(entry, "command"));
	const char *key;
	json_t *value;

	/* Zed: {"command": {"path": ..., "args": ..., "env": ...}} */
	if (json_is_string(json_object_get(command, "path"))) {
		(void)json_object_set(entry, "command", json_object_get(command, "path"));
		(void)json_object_del(command, "path");
		json_object_foreach (command, key, value)
			set_alias(config, key, key, value);
	}
	json_decref(command);
	for (size_t i = 0; i < ARRAY_LEN(type_keys); i++) {
		json_t *type = json_object_get(entry, type_keys[i]);

		if (!json_is_string(type))
			continue;
		set_alias(config, type_keys[i], "type", type);
		(void)json_object_del(entry, type_keys[i]);
	}
	split_command_line(entry);
	upstream_remove_null_keys(entry);
}

/* Return a new, normalized copy of an entry that a file has under the name of config. */
static json_t *normalize_copy(const struct upstream_config *config, const json_t *entry)
{
	const struct upstream_config other = {
	    .file = config->file, .name = config->name, .entry = json_deep_copy(entry)};

	normalize_entry(&other);
	return other.entry;
}

bool upstream_config_has_entry(const struct upstream_config *config, const json_t *entry)
{
	json_auto_t *copy = normalize_copy(config, entry);

	return json_equal(config->entry, copy) == 1;
}

bool upstream_config_gains_login(const struct upstream_config *config, const json_t *entry)
{
	json_auto_t *copy = normalize_copy(config, entry);

	return upstream_config_requires_login(copy) &&
	       !upstream_config_requires_login(config->entry);
}

/* Some clients specify "timeout" in seconds and others in milliseconds. The magnitude decides,
 * since timeouts of about three hours or more, or of less than ten seconds, are unlikely. */
static void read_timeout(struct upstream_config *config, struct error_list *errors)
{
	const json_t *timeout = json_object_get(config->entry, "timeout");
	const double seconds = json_number_value(timeout);

	config->timeout_ms = (int64_t)TIMEOUT_DEFAULT_S * 1000;
	if (seconds > 0 && seconds < TIMEOUT_MS_THRESHOLD)
		config->timeout_ms = (int64_t)(seconds * 1000);
	else if (seconds >= TIMEOUT_MS_THRESHOLD && seconds <= TIMEOUT_MAX_S * 1000.0)
		config->timeout_ms = (int64_t)seconds;
	else if (timeout != NULL && (!json_is_number(timeout) || seconds != 0))
		error_add(errors, "timeout",
		          "\"timeout\" must be a positive number without quotes or a "
		          "unit: seconds, or milliseconds from 10000 up to 86400000");
}

static void read_memory_limit(struct upstream_config *config, struct error_list *errors)
{
	const json_t *memory = json_object_get(config->entry, "memory");

	if (memory == NULL)
		return;
	if (!json_is_integer(memory) || json_integer_value(memory) < 1 ||
	    json_integer_value(memory) > INT32_MAX)
		error_add(errors, "memory", "memory must be a number of MiB");
	else
		config->memory_max = (uint64_t)json_integer_value(memory) << 20;
}

static void read_process_limits(struct upstream_config *config, struct error_list *errors)
{
	const json_t *processes = json_object_get(config->entry, "maxProcesses");
	const json_t *idle = json_object_get(config->entry, "idleTimeout");

	if (processes != NULL &&
	    (json_integer_value(processes) < 1 || json_integer_value(processes) > PROCESSES_MAX))
		error_add(errors, "maxProcesses",
		          "\"maxProcesses\" must be an integer from 1 to 4096");
	if (idle != NULL && (!json_is_number(idle) || json_number_value(idle) < 0 ||
	                     json_number_value(idle) > IDLE_TIMEOUT_MAX_S)) {
		error_add(errors, "idleTimeout",
		          "\"idleTimeout\" must be a number of seconds up to 30 "
		          "days, without quotes or a unit, or 0 for never");
		return;
	}
	config->processes_max =
	    processes == NULL ? PROCESSES_DEFAULT : (uint32_t)json_integer_value(processes);
	config->idle_timeout_ms = idle == NULL ? config->file->set->options.idle_timeout_ms
	                                       : (int64_t)(json_number_value(idle) * 1000);
}

void upstream_config_index_names(struct upstream_file *file)
{
	char plain[DEFAULT_PREFIX_MAX + 1];
	const char *name;
	json_t *entry;

	(void)json_object_clear(file->plain_names);
	json_object_foreach (upstream_config_entries(file->json), name, entry) {
		(void)snprintf(plain, sizeof plain, "%s", name);
		upstream_sanitize_prefix(plain);
		(void)json_object_set_new(file->plain_names, plain,
		                          json_integer(json_get_int(file->plain_names, plain) + 1));
	}
}

/* Return whether the sanitized name is short, and identifies the upstream among the file's entries.
 * A name that sanitizing does not change always keeps its prefix. */
static bool name_is_usable_as_prefix(const struct upstream_config *config)
{
	char plain[DEFAULT_PREFIX_MAX];

	for (size_t i = 0; config->name[i] != '\0'; i++) {
		if (i == DEFAULT_PREFIX_MAX - 1 || !isascii((unsigned char)config->name[i]))
			return false;
	}
	(void)snprintf(plain, sizeof plain, "%s", config->name);
	upstream_sanitize_prefix(plain);
	return strcmp(plain, config->name) == 0 ||
	       json_get_int(config->file->plain_names, plain) <= 1;
}

/* Return the words of the name's last path segment followed by a hash (FNV-1a) of the whole name,
 * as in "chrome-devtools-1a2b3c_". It depends on nothing else, so it is the same on every node and
 * after every reload. The caller frees it. */
static char *hashed_prefix(const char *name)
{
	const char *slash = strrchr(name, '/');
	char stem[PREFIX_STEM_MAX + 2];
	const uint32_t hash = fnv32_text(FNV32_BASIS, name);
	size_t n = 0;

	for (const char *at = slash == NULL ? name : slash + 1; *at != '\0' && n < PREFIX_STEM_MAX;
	     at++) {
		if (isalnum((unsigned char)*at))
			stem[n++] = *at;
		else if (n > 0 && stem[n - 1] != '-')
			stem[n++] = '-';
	}
	n -= n > 0 && stem[n - 1] == '-';
	stem[n] = '\0';
	/* Some models require a tool name to start with a letter. */
	return xasprintf("%s-%06x_", n == 0 ? "server" : stem,
	                 (unsigned)((hash >> 24 ^ hash) & 0xffffff));
}

static void read_prefix(struct upstream_config *config, struct error_list *errors)
{
	const json_t *prefix = json_object_get(config->entry, "prefix");

	if (prefix != NULL && !json_is_string(prefix)) {
		error_add(errors, "prefix", "prefix must be a string");
		return;
	}
	if (prefix != NULL)
		config->prefix = xstrdup(json_string_value(prefix));
	else if (!name_is_usable_as_prefix(config))
		config->prefix = hashed_prefix(config->name);
	else
		config->prefix = xasprintf("%s_", config->name);
	upstream_sanitize_prefix(config->prefix);
}

char *upstream_config_prefix(const struct upstream_file *file, const char *name)
{
	struct upstream_config config = {
	    .file = file,
	    .name = xstrdup(name),
	    .entry = json_object_get(upstream_config_entries(file->json), name)};
	AUTO_ERROR_LIST errors = {0};

	read_prefix(&config, &errors);
	free(config.name);
	return config.prefix;
}

static void read_state(struct upstream_config *config, struct error_list *errors)
{
	const struct upstream_set_options *options = &config->file->set->options;
	const json_t *state = json_object_get(config->entry, "state");
	const char *text = json_string_value(state);

	if (state == NULL)
		text = options->default_state == NULL ? "session" : options->default_state;
	if (text == NULL || !upstream_is_valid_scope(text))
		error_add(errors, "state",
		          "state must be \"session\", \"user\", \"shared\" or \"cluster\"");
	else if (strcmp(text, "user") == 0)
		config->scope = UPSTREAM_SCOPE_USER;
	else if (strcmp(text, "shared") == 0)
		config->scope = UPSTREAM_SCOPE_NODE;
	else if (strcmp(text, "cluster") == 0)
		config->scope = UPSTREAM_SCOPE_CLUSTER;
	else
		config->scope = UPSTREAM_SCOPE_SESSION;
}

static const char *find_login_conflict(const struct upstream_config *config)
{
	if (!config->allows_login)
		return "\"oauth\" requires each user's login, which cannot be combined with an "
		       "Authorization header, tokenFile or ${user:...}; remove one or the other "
		       "from the server's entry";
	if (json_object_get(config->entry, "state") != NULL && upstream_config_is_shared(config))
		return "\"oauth\" requires each user's login, which cannot be combined with a "
		       "shared "
		       "state; remove one or the other from the server's entry";
	return NULL;
}

static const char *find_login_problem(const struct upstream_config *config, const char *conflict)
{
	if (!upstream_config_requires_login(config->entry))
		return NULL;
	if (upstream_config_url(config->entry) == NULL)
		return "\"oauth\" requires each user's login, which cannot be combined with a "
		       "command; remove \"oauth\" from the server's entry, or use a \"url\"";
	if (conflict != NULL || config->file->set->options.has_sign_in)
		return conflict;
	return "\"oauth\" requires each user's login, but sign-in is off; set account_url on every "
	       "node, or remove \"oauth\" from the server's entry";
}

/* An upstream needs a login if its entry says so, or else if it has asked for one. It then gets
 * instances per user, unless its entry has a "state". On a local node, the entry's other
 * credentials belong to the only user, so they can take the place of a login. */
static void apply_login(struct upstream_config *config)
{
	const struct upstream_set *set = config->file->set;
	const bool has_state = json_object_get(config->entry, "state") != NULL;
	const bool has_asked = json_is_string(json_object_get(set->logins, config->name));
	const char *conflict = find_login_conflict(config);
	const char *problem = find_login_problem(config, conflict);

	if (!set->options.local)
		config->login_problem = problem;
	else if (config->login != NULL && conflict != NULL)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "oauth", NULL,
		    "ignoring \"oauth\": each user's login cannot be combined with other "
		    "credentials or a shared \"state\"");
	config->allows_login = conflict == NULL && problem == NULL;
	config->needs_login = config->allows_login && (config->login != NULL || has_asked);
	if (!config->needs_login)
		return;
	if (!has_state)
		config->scope = UPSTREAM_SCOPE_USER;
	config->user_templates = json_object();
}

/* Servers such as server-filesystem replace their configured directories with the client's roots.
 * That is safe by default only if the client is the user who started the node. */
static void read_forward_roots(struct upstream_config *config, struct error_list *errors)
{
	const json_t *forward = json_object_get(config->entry, "forwardRoots");

	if (upstream_config_is_shared(config) && json_is_true(forward)) {
		error_add(errors, "forwardRoots",
		          "\"forwardRoots\" cannot be used when all clients share the upstream");
		error_add_fix(errors, "remove it or change \"state\"");
	}
	config->forward_roots =
	    forward == NULL ? config->file->set->options.local : json_is_true(forward);
}

static void read_settings(struct upstream_config *config, struct error_list *errors)
{
	char reason[UPSTREAM_REASON_MAX] = "out of memory";

	if (upstream_config_url(config->entry) != NULL)
		upstream_read_http_config(config, errors);
	else
		upstream_read_stdio_config(config, errors);
	read_prefix(config, errors);
	read_state(config, errors);
	apply_login(config);
	user_values_finish_config(config, errors);
	read_forward_roots(config, errors);
	forward_headers_check(config->entry, errors);
	pins_check(config->entry, errors);
	read_memory_limit(config, errors);
	read_timeout(config, errors);
	read_process_limits(config, errors);
	upstream_read_sandbox_config(config, errors);
	home_paths_resolve(config);
	upstream_read_policy_config(config, errors);
	if (errors->n == 0 && registries_inherit(config, reason) != ST_OK)
		upstream_config_add_missing(errors, "command", reason);
}

bool upstream_config_is_disabled(const json_t *entry)
{
	return json_get_bool(entry, "disabled") ||
	       json_is_false(json_object_get(entry, "enabled")) ||
	       json_is_false(json_object_get(entry, "isActive")) ||
	       json_is_false(json_object_get(entry, "active"));
}

/* Zed lists the settings of its extensions among the servers. Only Zed knows their commands. */
static bool is_editor_extension(const json_t *entry)
{
	if (json_object_get(entry, "command") != NULL || upstream_config_url(entry) != NULL)
		return false;
	return json_is_str(json_object_get(entry, "source"), "extension") ||
	       json_is_object(json_object_get(entry, "settings"));
}

static void read_entry(struct upstream_config *config, struct error_list *errors)
{
	const char *excluder = upstream_config_find_excluder(config->file->json, config->name);
	AUTO_ERROR exclusion = {0};

	if (secret_mask_occurs(config->entry)) {
		error_add(errors, NULL, SECRET_MASK_MESSAGE);
		return;
	}
	if (excluder != NULL) {
		error_set(&exclusion, ST_REFUSED, "excluded by top-level key \"%s\"", excluder);
		error_add_copy(errors, NULL, &exclusion);
		return;
	}
	if (is_editor_extension(config->entry)) {
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, NULL,
		                     "add its \"command\" or \"url\"",
		                     "ignoring this entry, which is for an extension of Zed");
		error_set(&exclusion, ST_REFUSED,
		          "it is an extension of Zed, without a \"command\"");
		error_add_copy(errors, NULL, &exclusion);
		return;
	}
	if (!json_is_object(config->entry)) {
		error_add(errors, NULL, "entry must be a JSON object");
		return;
	}
	if (strlen(config->name) > UPSTREAM_NAME_MAX)
		error_add(errors, NULL, "upstream name must be at most 128 bytes");
	if (strcmp(config->name, UPSTREAM_RESERVED_NAME) == 0) {
		error_add(errors, NULL, UPSTREAM_RESERVED_MESSAGE);
		error_add_fix(errors, "rename the upstream, and set its prefix to server-card_ to "
		                      "keep the names of its tools");
	}
	normalize_entry(config);
	upstream_check_keys(config, errors);
	read_settings(config, errors);
	upstream_config_read_plain_settings(config);
}

/* Messages quote URLs and arguments, such as the URL of a package in a private repository. */
static bool collect_credentials(struct upstream_config *config)
{
	json_t **secrets = &config->secrets;
	bool ok = config->url == NULL || secret_text_collect_credentials(secrets, "", config->url);

	for (size_t i = 0; ok && config->url == NULL && config->argv[i] != NULL; i++) {
		const char *previous = i == 0 ? "" : config->argv[i - 1];

		ok = secrets_add(secrets, "args", config->argv[i], false) &&
		     secret_text_collect_credentials(secrets, previous, config->argv[i]);
	}
	if (ok && config->policy != NULL && config->policy->url != NULL)
		ok = secret_text_collect_credentials(secrets, "", config->policy->url);
	secrets_merge(&config->rotation.secrets, config->secrets);
	secrets_merge(&config->rotation.secrets, config->personal_secrets);
	return ok;
}

/* A whole line may have been pasted as a name, as in {"X-Key: 1234": ""}. An error quotes the name,
 * or only its start if it is long. */
static void redact_pasted_names(json_t *object, char **text)
{
	const char *name;
	json_t *unused;

	if (*text == NULL)
		return;
	json_object_foreach (object, name, unused) {
		const size_t kept = strcspn(name, "=: ") + 1;
		char *old = *text;
		const char *quoted =
		    kept < strlen(name) ? memmem(old, strlen(old), name, kept + 1) : NULL;
		size_t len = kept;

		if (quoted == NULL)
			continue;
		while (name[len] != '\0' && quoted[len] == name[len])
			len++;
		*text =
		    xasprintf("%.*s[redacted]%s", (int)(quoted + kept - old), old, quoted + len);
		free(old);
	}
}

static void redact_errors(const struct upstream_config *config, struct error_list *errors)
{
	static const char *const keys[] = {"headers", "env", "discovery"};

	for (size_t i = 0; i < errors->n; i++) {
		for (size_t k = 0; k < ARRAY_LEN(keys); k++) {
			json_t *object = json_object_get(config->entry, keys[k]);

			redact_pasted_names(object, &errors->items[i].message);
			redact_pasted_names(object, &errors->items[i].fix);
		}
	}
}

static void warn_about_commas(const struct upstream_config *config, const char *key)
{
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(config->entry, key), i, item) {
		if (json_is_string(item) && strstr(json_string_value(item), ", ") != NULL)
			upstream_config_warn(config, UPSTREAM_LOG_WARNING, key,
			                     "write each name as a string of its own",
			                     "\"%.128s\" in \"%s\" is a single name, not a list",
			                     json_string_value(item), key);
	}
}

static void trim_filters(struct upstream_config *config)
{
	for (const struct entry_key *key = entry_keys; key->name != NULL; key++) {
		const bool has_patterns =
		    key->type == KEY_PATTERNS || key->type == KEY_ALLOW_LIST ||
		    key->type == KEY_DENY_LIST || key->type == KEY_ENTRY_FILTER;

		if (!has_patterns)
			continue;
		if (patterns_trim(json_object_get(config->entry, key->name)))
			upstream_config_warn(
			    config, UPSTREAM_LOG_NOTICE, key->name, "write the name without them",
			    "ignoring the spaces around a name in \"%s\"", key->name);
		warn_about_commas(config, key->name);
	}
}

/* Some clients write "local", "remote" or "url", which say no more than "command" or "url" does. */
static void warn_about_type(const struct upstream_config *config)
{
	const char *type = json_opt_str(config->entry, "type");
	const bool has_url = upstream_config_url(config->entry) != NULL;

	if (type == NULL ||
	    fnmatch("@(stdio|http|streamable*|sse|local|remote|url)", type, FNM_EXTMATCH) == 0)
		return;
	upstream_config_warn(
	    config, UPSTREAM_LOG_WARNING, "type",
	    has_url ? "write \"http\" or \"sse\", or remove \"type\" so that both are tried"
	            : "write \"stdio\", or remove \"type\"",
	    "ignoring \"type\": \"%.64s\" is not a supported transport", type);
}

/* Takes ownership of the members of files. */
static struct upstream_config *parse_entry(const struct upstream_file *file, const char *name,
                                           json_t *entry, struct entry_files files,
                                           struct error_list *errors)
{
	const uint64_t timeouts = path_io_history()->timeouts;
	struct upstream_config *config = xcalloc(1, sizeof *config);
	AUTO_ERROR hang = {0};

	queue_init(&config->link);
	config->file = file;
	config->files = files;
	config->name = xstrdup(name);
	config->entry = json_deep_copy(entry);
	config->input_defaults = variables_input_defaults(file->json, entry);
	trim_filters(config);
	read_entry(config, errors);
	warn_about_type(config);
	upstream_config_require(errors, collect_credentials(config));
	/* A file that hangs must not pass for a missing one, which can select a default. */
	if (path_io_history()->timeouts != timeouts) {
		error_set(&hang, ST_TIMEOUT, "cannot read %s: %s", path_io_history()->path,
		          PATH_IO_NOT_RESPONDING);
		error_list_clear(errors);
		error_add_copy(errors, NULL, &hang);
	}
	redact_errors(config, errors);
	return config;
}

struct upstream_config *upstream_config_parse(const struct upstream_file *file, const char *name,
                                              json_t *entry, struct error_list *errors)
{
	const struct entry_files unread = {json_object(), json_object(), json_object()};

	return parse_entry(file, name, entry, unread, errors);
}

enum status upstream_config_reparse(const struct upstream_config *config,
                                    const struct entry_files *files, struct upstream_config **ret,
                                    char *reason)
{
	const struct entry_files copy = {json_copy(files->credentials), json_copy(files->settings),
	                                 json_copy(files->env_files)};
	AUTO_ERROR_LIST errors = {0};
	struct upstream_config *next =
	    parse_entry(config->file, config->name, config->entry, copy, &errors);

	if (errors.n == 0)
		*ret = next;
	else
		upstream_config_free(next);
	return error_list_format(&errors, NULL, reason, UPSTREAM_REASON_MAX);
}
