#include "upstream/config/variables.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/alloc.h"
#include "lib/base/env_parser.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/reference.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/shared_secret.h"
#include "upstream/config/unexpanded.h"
#include "upstream/core/state.h"
#include "upstream/sandbox/sandbox.h"

enum { REAL_DIGITS_MAX = 17 }; /* enough to identify any double */

/* What a value is expanded for. */
enum use {
	USE_SETTING,
	USE_ARGUMENT,
	USE_CREDENTIAL,
	USE_FOR_SERVER,
};

/* The expansion of one value. */
struct expansion {
	struct upstream_config *config;
	enum use use;
	struct buf *text;
	const json_t *value; /* as it was written */
};

/* OpenSSL, Go and uv read the first two. The last four select the system's trust store. */
#define CERTIFICATE_VARIABLES                                                                  \
	"SSL_CERT_FILE", "SSL_CERT_DIR", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE",               \
	    "HTTPLIB2_CA_CERTS", "WEBSOCKET_CLIENT_CA_BUNDLE", "PIP_CERT", "CONDA_SSL_VERIFY", \
	    "NODE_EXTRA_CA_CERTS", "npm_config_cafile", "NPM_CONFIG_CAFILE",                   \
	    "YARN_HTTPS_CA_FILE_PATH", "DENO_CERT", "GIT_SSL_CAINFO", "GIT_SSL_CAPATH",        \
	    "GIT_PROXY_SSL_CAINFO", "AWS_CA_BUNDLE", "CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE",     \
	    "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "CARGO_HTTP_CAINFO", "BUNDLE_SSL_CA_CERT",     \
	    "NIX_SSL_CERT_FILE", "PGSSLROOTCERT", "UV_NATIVE_TLS", "UV_SYSTEM_CERTS",          \
	    "NODE_USE_SYSTEM_CA", "DENO_TLS_CA_STORE"

const char *const upstream_certificate_variables[] = {CERTIFICATE_VARIABLES, NULL};

const char *const upstream_granting_variables[] = {"PATH", UPSTREAM_BROWSERS_VARIABLE,
                                                   CERTIFICATE_VARIABLES, NULL};

const char *const upstream_inherited_variables[] = {"PATH",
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
                                                    "HTTPS_PROXY",
                                                    "https_proxy",
                                                    "NO_PROXY",
                                                    "no_proxy",
                                                    "ALL_PROXY",
                                                    "all_proxy",
                                                    "XDG_CACHE_HOME",
                                                    "NODE_USE_ENV_PROXY",
                                                    CERTIFICATE_VARIABLES,
                                                    NULL};

static bool is_one_of(const char *text, const char *const *list)
{
	while (*list != NULL && strcmp(*list, text) != 0)
		list++;
	return *list != NULL;
}

static size_t name_length(const char *text)
{
	size_t n = 0;

	while (isalnum((unsigned char)text[n]) || text[n] == '_')
		n++;
	return n;
}

static const char *skip_prefix(const char *text, const char *prefix)
{
	return text_starts_with(text, prefix) ? text + strlen(prefix) : NULL;
}

/* Return the name in "$NAME" or "Bearer $NAME", or NULL. Gemini CLI omits the braces. That form
 * counts only as a whole value, because elsewhere it is more likely to be part of a shell script or
 * a password. */
static const char *find_bare_reference(const char *text)
{
	static const char scheme[] = "Bearer "; /* in any case (RFC 9110, 11.1) */
	const bool has_scheme = strncasecmp(text, scheme, strlen(scheme)) == 0;
	const char *name = skip_prefix(has_scheme ? text + strlen(scheme) : text, "$");

	if (name == NULL || !(isalpha((unsigned char)name[0]) || name[0] == '_'))
		return NULL;
	return name[name_length(name)] == '\0' ? name : NULL;
}

/* --- Files ----------------------------------------------------------------------------------- */

char *variables_find_workspace(const char *path, bool *ret_is_project)
{
	static const char *const editor_dirs[] = {".vscode",  ".cursor",   ".gemini",   ".zed",
	                                          ".roo",     ".windsurf", ".kilocode", ".claude",
	                                          ".amazonq", ".vs",       NULL};
	const char *slash = strrchr(path, '/');
	/* The file itself is not resolved: it may be a link into a Kubernetes volume's snapshot. */
	char *relative = slash == NULL ? xstrdup(".") : xstrndup(path, (size_t)(slash - path) + 1);
	char *dir = path_io_realpath(relative);
	char *last = dir == NULL ? NULL : strrchr(dir, '/');

	free(relative);
	*ret_is_project = strcmp(slash == NULL ? path : slash + 1, ".mcp.json") == 0;
	if (last != NULL && is_one_of(last + 1, editor_dirs)) {
		last[last == dir] = '\0';
		*ret_is_project = true;
	}
	return dir;
}

json_t *upstream_absolute_path(const struct upstream_file *file, const char *path)
{
	const bool in_home = strncmp(path, "~/", 2) == 0 && getenv("HOME") != NULL;
	json_t *value;
	char *text;

	if (path[0] == '/')
		return json_string_nocheck(path);
	text = xasprintf("%s/%s", in_home ? getenv("HOME") : file->workspace,
	                 in_home ? path + 2 : path);
	value = json_string_nocheck(text);
	free(text);
	return value;
}

const char *variables_as_written(const struct upstream_config *config, const char *expanded)
{
	const char *written = json_opt_str(config->written, expanded);

	return written != NULL ? written : expanded;
}

/* Append a file of less than VARIABLE_BYTES_MAX bytes to b. Returns as variables_read_file(). */
static enum status read_file(const struct upstream_config *config, const char *path, struct buf *b,
                             char *reason)
{
	const char *in_home = getenv("HOME") == NULL ? NULL : skip_prefix(path, "~/");
	const char *base = in_home != NULL ? getenv("HOME") : config->file->workspace;
	char absolute[PATH_MAX];
	const char *cause;
	AUTO_BUF text = buf_with_limit(VARIABLE_BYTES_MAX - 1);
	enum status st;

	(void)snprintf(absolute, sizeof absolute, "%s%s%s", path[0] == '/' ? "" : base,
	               path[0] == '/' ? "" : "/", in_home != NULL ? in_home : path);
	st = text_file_read(absolute, &text, &cause);
	buf_bytes(b, text.base, text.len);
	if (st == ST_OK)
		return buf_text(b) == NULL ? ST_NOMEM : ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "cannot read %.512s: %s",
	               variables_as_written(config, path),
	               st == ST_LIMIT ? "it must be smaller than 128 KiB" : cause);
	return st == ST_INVALID ? ST_REFUSED : ST_NOT_FOUND;
}

enum status variables_read_env_file(const struct upstream_config *config, const char *path,
                                    json_t *env, struct error_list *errors)
{
	char reason[UPSTREAM_REASON_MAX] = "out of memory";
	AUTO_BUF text = buf_with_limit(VARIABLE_BYTES_MAX);
	enum status st = read_file(config, path, &text, reason);
	struct env_parser parser = {.rest = buf_text(&text), .syntax = ENV_SYNTAX_DOTENV};

	if (st == ST_REFUSED)
		return error_add(errors, "envFile", "%s", reason);
	if (st != ST_OK) {
		upstream_config_add_missing(errors, "envFile", reason);
		return st;
	}
	/* A job that rewrites the file leaves it empty for a while. */
	if (pattern_trimmed_length(parser.rest) == 0) {
		(void)snprintf(reason, sizeof reason, "%.512s is empty",
		               variables_as_written(config, path));
		upstream_config_add_missing(errors, "envFile", reason);
		error_add_fix(errors, "write its variables, or a comment if it needs none");
		return ST_NOT_FOUND;
	}
	while (env_parser_next(&parser)) {
		if (parser.problem == NULL)
			(void)json_object_set_new(env, parser.name, json_string(parser.value));
		else
			st = error_add(errors, "envFile", "cannot read line %u of %.512s: %s",
			               parser.line, variables_as_written(config, path),
			               parser.problem);
	}
	return st;
}

/* --- Looking up one reference ---------------------------------------------------------------- */

/* Numbers are written as JavaScript writes them, since that is what the editors pass. */
static bool append_scalar(struct buf *b, const json_t *value)
{
	const double real = json_real_value(value);
	char text[32] = "";

	if (json_is_string(value))
		buf_bytes(b, json_string_value(value), json_string_length(value));
	else if (json_is_boolean(value))
		buf_printf(b, "%s", json_is_true(value) ? "true" : "false");
	else if (json_is_integer(value))
		buf_printf(b, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
	else if (!json_is_real(value))
		return false;
	/* 15 digits reproduce any shorter decimal, and %g drops the trailing zeros. */
	for (int digits = 15; json_is_real(value) && digits <= REAL_DIGITS_MAX; digits++) {
		double parsed;

		(void)snprintf(text, sizeof text, "%.*g", digits, real);
		parsed = strtod(text, NULL);
		if (!(parsed < real || parsed > real))
			break;
	}
	buf_printf(b, "%s", text);
	return true;
}

const char *variables_workspace_value(const char *dir, const char *name)
{
	static const char *const workspace[] = {
	    "workspaceFolder", "workspaceRoot",      "workspacePath",      "cwd",
	    "extensionPath",   "CLAUDE_PROJECT_DIR", "CLAUDE_PLUGIN_ROOT", NULL};

	if (is_one_of(name, workspace))
		return dir;
	if (strcmp(name, "workspaceFolderBasename") == 0)
		return strrchr(dir, '/') + 1;
	return NULL;
}

static const char *predefined_value(const struct upstream_config *config, const char *name)
{
	const char *value = variables_workspace_value(config->file->workspace, name);

	if (value != NULL)
		return value;
	if (strcmp(name, "pathSeparator") == 0 || strcmp(name, "/") == 0)
		return "/";
	return strcmp(name, "userHome") == 0 ? getenv("HOME") : NULL;
}

/* The errors of a trial reach deployment logs, so there even paths and short values are hidden. */
static bool remember_value(struct upstream_config *config, const char *name, const char *value)
{
	const bool is_own = !is_one_of(name, upstream_inherited_variables);

	return secrets_add(&config->secrets,
	                   is_own && upstream_set_is_trial(config->file->set) ? "secret" : name,
	                   value, is_own);
}

/* Append the value of an environment variable. Returns false if it is not set. */
static bool append_env(struct upstream_config *config, const char *name, struct buf *b)
{
	const char *value = getenv(name);

	if (value == NULL)
		return false;
	if (!remember_value(config, name, value))
		b->st = ST_NOMEM;
	buf_printf(b, "%s", value);
	return true;
}

static json_t *find_input_default(const json_t *file, const char *id)
{
	const json_t *inputs = json_object_get(file, "inputs");
	const json_t *input;
	size_t i;

	if (inputs == NULL)
		inputs = json_object_get(json_object_get(file, "mcp"), "inputs");
	json_array_foreach (inputs, i, input) {
		const char *name = json_opt_str(input, "id");

		if (name != NULL && strcmp(name, id) == 0)
			return json_object_get(input, "default");
	}
	return NULL;
}

json_t *variables_input_defaults(const json_t *file, const json_t *entry)
{
	json_auto_t *ids = reference_names(entry, REFERENCE_INPUT);
	json_t *defaults = entry == NULL ? NULL : json_object();
	const char *id;
	json_t *unused;

	json_object_foreach (ids, id, unused)
		(void)json_object_set(defaults, id, find_input_default(file, id));
	return defaults;
}

/* An editor would prompt for ${input:api-key}. Here it comes from INPUT_API_KEY or API_KEY, except
 * that an input such as "path" must not pick up the node's own PATH. */
static enum status append_input(struct upstream_config *config, const char *id, struct buf *b,
                                struct error *error)
{
	char name[REFERENCE_NAME_SIZE + sizeof "INPUT_"];
	const char *bare = name + strlen("INPUT_");

	(void)snprintf(name, sizeof name, "INPUT_%s", id);
	for (char *at = name; *at != '\0'; at++)
		*at = isalnum((unsigned char)*at) ? (char)toupper((unsigned char)*at) : '_';
	if (append_env(config, name, b) ||
	    (!is_one_of(bare, upstream_inherited_variables) && strcmp(bare, "PWD") != 0 &&
	     (append_env(config, bare, b) || append_env(config, id, b))) ||
	    append_scalar(b, find_input_default(config->file->json, id)))
		return ST_OK;
	error_set(error, ST_NOT_FOUND, "${input:%.128s} has no value", id);
	error_set_fix(error, "set the environment variable %.134s", name);
	return ST_NOT_FOUND;
}

enum status variables_read_file(const struct upstream_config *config, const char *path,
                                struct buf *b, char *reason)
{
	const enum status st = read_file(config, path, b, reason);

	if (st == ST_OK)
		b->len = pattern_trimmed_length(buf_text(b));
	return st == ST_OK && buf_text(b) == NULL ? ST_NOMEM : st;
}

/* Return a new value for struct entry_files, or NULL if out of memory. */
static json_t *read_contents(const struct upstream_config *config, const char *path)
{
	char reason[UPSTREAM_REASON_MAX];
	AUTO_BUF text = buf_with_limit(VARIABLE_BYTES_MAX);
	const enum status st = variables_read_file(config, path, &text, reason);

	if (st == ST_NOT_FOUND || st == ST_REFUSED)
		return json_pack("[o, i]", json_string_nocheck(reason), (int)st);
	return st == ST_OK ? json_stringn_nocheck(buf_text(&text), text.len) : NULL;
}

/* files is a member of config->files. A path that it already has is not read again. */
static enum status append_file(struct upstream_config *config, json_t *files, const char *path,
                               struct buf *b, struct error *error)
{
	json_auto_t *contents = json_incref(json_object_get(files, path));

	if (contents == NULL) {
		contents = read_contents(config, path);
		(void)json_object_set_nocheck(files, path, contents);
	}
	if (json_is_array(contents))
		return error_set(error,
		                 (enum status)json_integer_value(json_array_get(contents, 1)), "%s",
		                 json_string_value(json_array_get(contents, 0)));
	if (contents == NULL || !remember_value(config, path, json_string_value(contents)))
		return error_set(error, ST_NOMEM, "%s", status_text(ST_NOMEM));
	buf_bytes(b, json_string_value(contents), json_string_length(contents));
	return ST_OK;
}

/* ST_REFUSED keeps a default from standing in for a secret that exists, or may exist. */
static enum status explain_missing_secret(const struct upstream_config *config, const char *name,
                                          struct error *error)
{
	const json_t *secrets = config->file->set->options.shared_secrets;
	const bool is_being_checked = config->file->warnings != NULL;

	if (secrets == NULL && !is_being_checked) {
		error_set(error, ST_AGAIN, "waiting for the cluster's secret %s", name);
	} else if (secrets == NULL) {
		error_set(error, ST_AGAIN, "${secret:%s} is in the cluster, so it is not checked",
		          name);
		error_set_fix(error, "`erlmcp-admin secret list` shows whether it is set");
	} else if (json_object_get(secrets, name) == NULL) {
		error_set(error, ST_NOT_FOUND, "the secret %s is not set", name);
		error_set_fix(error, "run `erlmcp-admin secret set %s`", name);
	} else {
		error_set(error, ST_REFUSED, "this node cannot decrypt the secret %s", name);
		error_set_fix(error, "check secrets_key_file, or set the secret again");
	}
	return error->code;
}

/* *used is a member of config that records the value. */
static enum status append_secret(struct upstream_config *config, json_t **used, const char *name,
                                 struct buf *b, struct error *error)
{
	json_t *value = json_object_get(config->file->set->options.shared_secrets, name);

	if (!shared_secret_is_valid_name(name))
		return error_set(error, ST_INVALID, SHARED_SECRET_NAME_RULE);
	if (*used == NULL)
		*used = json_object();
	(void)json_object_set(*used, name, value != NULL ? value : json_null());
	if (!json_is_string(value))
		return explain_missing_secret(config, name, error);
	if (!secrets_add(&config->secrets, "secret", json_string_value(value), true))
		return error_set(error, ST_NOMEM, "%s", status_text(ST_NOMEM));
	buf_bytes(b, json_string_value(value), json_string_length(value));
	return ST_OK;
}

/* Append the placeholder for the instance's own home, and return true, if name may stand for it. */
static bool append_own_home(const struct expansion *expansion, const char *name)
{
	const bool is_for_server =
	    expansion->use == USE_ARGUMENT || expansion->use == USE_FOR_SERVER;
	const bool names_home = strcmp(name, "HOME") == 0 || strcmp(name, "userHome") == 0;

	if (!is_for_server || !names_home || !upstream_config_is_sandboxed(expansion->config))
		return false;
	expansion->config->names_own_home = true;
	buf_printf(expansion->text, SANDBOX_OWN_HOME);
	return true;
}

/* A variable that is not set is an error, although editors substitute an empty string: that would
 * turn the directory "${ROOT}/" into "/". */
static enum status append_variable(const struct expansion *expansion, const char *name,
                                   struct error *error)
{
	const char *predefined = predefined_value(expansion->config, name);

	if (append_own_home(expansion, name) ||
	    append_env(expansion->config, name, expansion->text))
		return ST_OK;
	if (predefined != NULL) {
		buf_printf(expansion->text, "%s", predefined);
		return ST_OK;
	}
	if (name[0] != '\0' && name[name_length(name)] == '\0') {
		error_set(error, ST_NOT_FOUND,
		          "environment variable is not set on this node: %.128s", name);
		error_set_fix(
		    error,
		    "set it and restart the node, or use ${secret:NAME}, which needs no restart");
	} else {
		error_set(error, ST_NOT_FOUND, "unsupported variable ${%.128s}", name);
		error_set_fix(error, "use ${NAME} or ${NAME:-default}");
	}
	return ST_NOT_FOUND;
}

/* Return whether a reference in "args" means a variable that the entry defines, rather than one of
 * the node's, which the entry may also pass on. Most programs replace nothing, so a variable
 * that is passed on stays the node's unless the program is known to replace it. */
static bool means_own_variable(const struct expansion *expansion, const struct reference *reference)
{
	const struct upstream_config *config = expansion->config;
	const char *name = reference->name;
	const json_t *own = json_object_get(json_object_get(config->entry, "env"), name);
	const char *bare;
	AUTO_BUF literal = buf_with_limit(SIZE_MAX);

	if (reference->kind != REFERENCE_PLAIN || reference->fallback != NULL ||
	    !append_scalar(&literal, own) || buf_text(&literal) == NULL)
		return false;
	if (predefined_value(config, name) != NULL || is_one_of(name, upstream_inherited_variables))
		return false;
	if (getenv(name) == NULL || unexpanded_is_remote_header(config, expansion->value))
		return true;
	bare = find_bare_reference(buf_text(&literal));
	if (strcmp(buf_text(&literal), getenv(name)) == 0 ||
	    (bare != NULL && strcmp(bare, name) == 0))
		return false;
	return !reference_occurs(own, REFERENCE_PLAIN, name) &&
	       !reference_occurs(own, REFERENCE_ENV, name);
}

/* Like append_variable(), for a reference without "env:", which may be meant for the entry's own.
 */
static enum status append_unqualified(const struct expansion *expansion, const char *name,
                                      struct error *error)
{
	const struct upstream_config *config = expansion->config;
	const json_t *own = json_object_get(json_object_get(config->entry, "env"), name);
	const bool is_predefined =
	    predefined_value(config, name) != NULL || strcmp(name, "HOME") == 0;

	if (expansion->use == USE_ARGUMENT && own != NULL && !json_is_null(own) && !is_predefined)
		unexpanded_check_shadowed(config, name);
	return append_variable(expansion, name, error);
}

static enum status append_reference(const struct expansion *expansion,
                                    const struct reference *reference, struct error *error)
{
	struct upstream_config *config = expansion->config;
	const bool rotates = expansion->use == USE_CREDENTIAL || expansion->use == USE_FOR_SERVER;
	struct buf *b = expansion->text;

	switch (reference->kind) {
	case REFERENCE_USER:
		return error_set(error, ST_INVALID,
		                 "${user:...} can be used only directly in the values of \"env\" "
		                 "and \"headers\"");
	case REFERENCE_INPUT:
		return append_input(config, reference->name, b, error);
	case REFERENCE_FILE:
		return append_file(config,
		                   rotates ? config->files.credentials : config->files.settings,
		                   reference->name, b, error);
	case REFERENCE_SECRET:
		return append_secret(config,
		                     rotates ? &config->rotating_secrets : &config->fixed_secrets,
		                     reference->name, b, error);
	case REFERENCE_ENV:
		return append_variable(expansion, reference->name, error);
	case REFERENCE_PLAIN:
		break;
	}
	if (expansion->use != USE_ARGUMENT || !means_own_variable(expansion, reference))
		return append_unqualified(expansion, reference->name, error);
	unexpanded_check_argument(config, reference);
	buf_bytes(b, reference->start, (size_t)(reference->close + 1 - reference->start));
	return ST_OK;
}

/* Report the error of append_reference(), if any. Returns whether there was none. */
static bool accept_reference(struct error *error, struct buf *b, struct error_list *errors)
{
	if (error->code == ST_OK)
		return true;
	if (error->code == ST_REFUSED) /* a file that is not UTF-8 text */
		error->code = ST_INVALID;
	error_add_copy(errors, NULL, error);
	buf_printf(b, VARIABLE_PLACEHOLDER);
	return false;
}

/* --- Expansion ------------------------------------------------------------------------------- */

/* A default may contain references itself, so it is scanned in place and only its closing brace is
 * dropped. */
static bool expand_references(const struct expansion *expansion, const char *text,
                              struct error_list *errors)
{
	struct buf *b = expansion->text;
	struct reference reference;
	unsigned open_defaults = 0;
	bool is_complete = true;

	while (*text != '\0' && buf_status(b) == ST_OK) {
		const size_t before = b->len;
		AUTO_ERROR error = {0};
		enum status st;

		if (!reference_at(text, &reference)) {
			if (*text == '}' && open_defaults > 0)
				open_defaults--;
			else
				buf_u8(b, (uint8_t)*text);
			text++;
			continue;
		}
		st = append_reference(expansion, &reference, &error);
		/* A default does not replace a file in another encoding. */
		if (reference.fallback != NULL && (st == ST_OK || st == ST_NOT_FOUND) &&
		    b->len == before) {
			text = reference.fallback;
			open_defaults++;
		} else {
			is_complete &= accept_reference(&error, b, errors);
			text = reference.close + 1;
		}
	}
	return is_complete;
}

static bool expand_text(const struct expansion *expansion, const char *text, const char *what,
                        struct error_list *errors)
{
	struct upstream_config *config = expansion->config;
	const char *name = find_bare_reference(text);
	const bool expands = !json_is_false(json_object_get(config->entry, "expand"));
	AUTO_ERROR error = {0};

	/* With lowercase letters it may be a password, so it is neither refused nor shown. */
	if (expands && name != NULL &&
	    (getenv(name) != NULL || strpbrk(name, "abcdefghijklmnopqrstuvwxyz") == NULL)) {
		buf_bytes(expansion->text, text, strcspn(text, "$"));
		(void)append_unqualified(expansion, name, &error);
		return accept_reference(&error, expansion->text, errors);
	}
	if (config->name != NULL) /* else only its files are being looked for */
		unexpanded_check_value(config, text, what);
	if (!expands) {
		buf_printf(expansion->text, "%s", text);
		return true;
	}
	if (text_starts_with(text, "~/") &&
	    (append_own_home(expansion, "HOME") || append_env(config, "HOME", expansion->text)))
		text++;
	return expand_references(expansion, text, errors);
}

static void remember_written(struct upstream_config *config, const json_t *value,
                             const char *expanded)
{
	const char *written = json_string_value(value);
	json_auto_t *absolute = NULL;

	if (written == NULL || strcmp(written, expanded) == 0)
		return;
	if (config->written == NULL)
		config->written = json_object();
	absolute = upstream_absolute_path(config->file, expanded);
	(void)json_object_set_new_nocheck(config->written, expanded, json_string_nocheck(written));
	(void)json_object_set_new_nocheck(config->written, json_string_value(absolute),
	                                  json_string_nocheck(written));
}

static bool expand_value(struct upstream_config *config, enum use use, const json_t *value,
                         const char *what, char **ret, struct error_list *errors)
{
	AUTO_BUF b = buf_with_limit(VARIABLE_BYTES_MAX);
	const struct expansion expansion = {config, use, &b, value};
	bool is_complete = true;

	if (json_is_string(value) && json_string_length(value) < VARIABLE_BYTES_MAX) {
		is_complete = expand_text(&expansion, json_string_value(value), what, errors);
	} else if (!append_scalar(&b, value)) {
		error_add(errors, NULL, "expected a string, number or boolean in %.200s", what);
		buf_printf(&b, VARIABLE_PLACEHOLDER);
		is_complete = false;
	}
	if (buf_text(&b) != NULL) {
		*ret = xstrdup(buf_text(&b));
		if (use == USE_SETTING || use == USE_ARGUMENT)
			remember_written(config, value, *ret);
		return is_complete;
	}
	if (buf_status(&b) == ST_NOMEM)
		upstream_config_require(errors, false);
	else
		error_add(errors, NULL, "value is longer than 128 KiB in %.200s", what);
	*ret = xstrdup(VARIABLE_PLACEHOLDER);
	return false;
}

bool variables_expand(struct upstream_config *config, const json_t *value, const char *what,
                      char **ret, struct error_list *errors)
{
	return expand_value(config, USE_SETTING, value, what, ret, errors);
}

bool variables_expand_credential(struct upstream_config *config, const json_t *value,
                                 const char *what, char **ret, struct error_list *errors)
{
	return expand_value(config, USE_CREDENTIAL, value, what, ret, errors);
}

bool variables_expand_argument(struct upstream_config *config, const json_t *value, char **ret,
                               struct error_list *errors)
{
	return expand_value(config, USE_ARGUMENT, value, "args", ret, errors);
}

bool variables_expand_for_server(struct upstream_config *config, const json_t *value,
                                 const char *what, char **ret, struct error_list *errors)
{
	return expand_value(config, USE_FOR_SERVER, value, what, ret, errors);
}

bool variables_expand_member(struct upstream_config *config, const char *key, char **ret,
                             struct error_list *errors)
{
	const json_t *value = json_object_get(config->entry, key);
	ERRORS_IN_MEMBER(errors, key);

	return json_is_string(value) && variables_expand(config, value, key, ret, errors);
}
