#include "upstream/config/variables.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/env_parser.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/shared_secret.h"
#include "upstream/core/state.h"

enum {
	REFERENCE_MAX = 512,  /* buffer size for the text between "${" and "}" */
	REAL_DIGITS_MAX = 17, /* enough to identify any double */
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
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "cannot read %.512s: %s", path,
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
	while (env_parser_next(&parser)) {
		if (parser.problem == NULL)
			(void)json_object_set_new(env, parser.name, json_string(parser.value));
		else
			st = error_add(errors, "envFile", "cannot read line %u of %.512s: %s",
			               parser.line, path, parser.problem);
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
	static const char opening[] = "${input:";
	char *text = json_dumps(entry, JSON_COMPACT | JSON_ENCODE_ANY);
	json_t *defaults = text == NULL ? NULL : json_object();

	for (const char *at = text; defaults != NULL && (at = strstr(at, opening)) != NULL;) {
		char id[REFERENCE_MAX];
		char *fallback;

		at += strlen(opening);
		(void)snprintf(id, sizeof id, "%.*s", (int)strcspn(at, "}"), at);
		if ((fallback = strstr(id, ":-")) != NULL)
			*fallback = '\0';
		(void)json_object_set(defaults, id, find_input_default(file, id));
	}
	free(text);
	return defaults;
}

/* An editor would prompt for ${input:api-key}. Here it comes from INPUT_API_KEY or API_KEY, except
 * that an input such as "path" must not pick up the node's own PATH. */
static enum status append_input(struct upstream_config *config, const char *id, struct buf *b,
                                struct error *error)
{
	char name[REFERENCE_MAX + sizeof "INPUT_"];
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

	while (st == ST_OK && b->len > 0 && isspace(b->base[b->len - 1]))
		b->len--;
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

/* Append the value of ${reference}. A variable that is not set is an error, although editors
 * substitute an empty string: that would turn the directory "${ROOT}/" into "/". */
static enum status append_reference(struct upstream_config *config, json_t *files,
                                    const char *reference, struct buf *b, struct error *error)
{
	const char *env = skip_prefix(reference, "env:");
	const char *name = env != NULL ? env : reference;
	const char *predefined = predefined_value(config, name);
	json_t **used_secrets =
	    files == config->files.credentials ? &config->rotating_secrets : &config->fixed_secrets;

	if (skip_prefix(reference, "user:") != NULL)
		return error_set(error, ST_INVALID,
		                 "${user:...} can be used only directly in the values of \"env\" "
		                 "and \"headers\"");
	if (skip_prefix(reference, "input:") != NULL)
		return append_input(config, reference + strlen("input:"), b, error);
	if (skip_prefix(reference, "file:") != NULL)
		return append_file(config, files, reference + strlen("file:"), b, error);
	if (skip_prefix(reference, "secret:") != NULL)
		return append_secret(config, used_secrets, reference + strlen("secret:"), b, error);
	if (append_env(config, name, b))
		return ST_OK;
	if (predefined != NULL) {
		buf_printf(b, "%s", predefined);
		return ST_OK;
	}
	if (name[0] != '\0' && name[name_length(name)] == '\0') {
		error_set(error, ST_NOT_FOUND,
		          "environment variable is not set on this node: %.128s", name);
		error_set_fix(
		    error,
		    "set it and restart the node, or use ${secret:NAME}, which needs no restart");
	} else {
		error_set(error, ST_NOT_FOUND, "unsupported variable ${%.128s}", reference);
		error_set_fix(error, "use ${NAME} or ${NAME:-default}");
	}
	return ST_NOT_FOUND;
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

const char *variables_find_closing_brace(const char *text)
{
	unsigned depth = 0;

	for (; *text != '\0'; text++) {
		if (*text == '}' && depth-- == 0)
			return text;
		depth += text[0] == '$' && text[1] == '{';
	}
	return NULL;
}

const char *variables_find_user_reference(const char *text, size_t *ret_len)
{
	const char *close;

	while ((text = strstr(text, "${")) != NULL &&
	       (close = variables_find_closing_brace(text + 2)) != NULL) {
		if (skip_prefix(text, "${user:") != NULL) {
			if (ret_len != NULL)
				*ret_len = (size_t)(close + 1 - text);
			return text;
		}
		text = close + 1;
	}
	return NULL;
}

/* A default may contain references itself, so it is scanned in place and only its closing brace is
 * dropped. */
static bool expand_references(struct upstream_config *config, json_t *files, const char *text,
                              struct buf *b, struct error_list *errors)
{
	char reference[REFERENCE_MAX];
	unsigned open_defaults = 0;
	bool is_complete = true;

	while (*text != '\0' && buf_status(b) == ST_OK) {
		const bool opens = text[0] == '$' && text[1] == '{';
		const char *close = opens ? variables_find_closing_brace(text + 2) : NULL;
		const size_t before = b->len;
		AUTO_ERROR error = {0};
		enum status st;
		char *fallback;

		if (close == NULL) {
			if (*text == '}' && open_defaults > 0)
				open_defaults--;
			else
				buf_u8(b, (uint8_t)*text);
			text++;
			continue;
		}
		(void)snprintf(reference, sizeof reference, "%.*s", (int)(close - text - 2),
		               text + 2);
		fallback = strstr(reference, ":-");
		if (fallback != NULL)
			*fallback = '\0';
		st = append_reference(config, files, reference, b, &error);
		/* A default does not replace a file in another encoding. */
		if (fallback != NULL && (st == ST_OK || st == ST_NOT_FOUND) && b->len == before) {
			text += strlen("${") + strlen(reference) + strlen(":-");
			open_defaults++;
		} else {
			is_complete &= accept_reference(&error, b, errors);
			text = close + 1;
		}
	}
	return is_complete;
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

static bool expand_text(struct upstream_config *config, json_t *files, const char *text,
                        const char *what, struct buf *b, struct error_list *errors)
{
	const char *name = find_bare_reference(text);
	AUTO_ERROR error = {0};

	if (name != NULL &&
	    (getenv(name) != NULL || strpbrk(name, "abcdefghijklmnopqrstuvwxyz") == NULL)) {
		buf_bytes(b, text, strcspn(text, "$"));
		(void)append_reference(config, files, name, b, &error);
		return accept_reference(&error, b, errors);
	}
	/* With lowercase letters it may be a password, so it is neither refused nor shown. */
	if (name != NULL)
		upstream_config_warn(config, UPSTREAM_LOG_WARNING, NULL,
		                     "if it is a variable, set it and write ${name}",
		                     "a value in %.64s looks like $name, but no such variable is "
		                     "set, so it is passed on literally",
		                     what);
	if (skip_prefix(text, "~/") != NULL && append_env(config, "HOME", b))
		text++;
	return expand_references(config, files, text, b, errors);
}

static bool expand_value(struct upstream_config *config, json_t *files, const json_t *value,
                         const char *what, char **ret, struct error_list *errors)
{
	const bool expand = !json_is_false(json_object_get(config->entry, "expand"));
	bool is_complete = true;
	AUTO_BUF b = buf_with_limit(VARIABLE_BYTES_MAX);

	if (expand && json_is_string(value) && json_string_length(value) < VARIABLE_BYTES_MAX) {
		is_complete =
		    expand_text(config, files, json_string_value(value), what, &b, errors);
	} else if (!append_scalar(&b, value)) {
		error_add(errors, NULL, "expected a string, number or boolean in %.200s", what);
		buf_printf(&b, VARIABLE_PLACEHOLDER);
		is_complete = false;
	}
	if (buf_text(&b) != NULL) {
		*ret = xstrdup(buf_text(&b));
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
	return expand_value(config, config->files.settings, value, what, ret, errors);
}

bool variables_expand_credential(struct upstream_config *config, const json_t *value,
                                 const char *what, char **ret, struct error_list *errors)
{
	return expand_value(config, config->files.credentials, value, what, ret, errors);
}

bool variables_expand_member(struct upstream_config *config, const char *key, char **ret,
                             struct error_list *errors)
{
	const json_t *value = json_object_get(config->entry, key);
	ERRORS_IN_MEMBER(errors, key);

	return json_is_string(value) && variables_expand(config, value, key, ret, errors);
}

static void add_for_member(struct error_list *errors, const char *key, const struct error *error)
{
	ERRORS_IN_MEMBER(errors, key);

	error_add_copy(errors, NULL, error);
}

/* Whether the expansion of a member that should name a file has produced a credential instead. */
static bool is_misplaced_secret(const struct upstream_config *config, const char *written,
                                const char *path)
{
	json_auto_t *absolute = upstream_absolute_path(config->file, path);
	char *redacted;
	bool has_secret;

	if (strstr(written, "${secret:") != NULL)
		return path[0] != '/' || path_io_access(path, F_OK) != 0;
	/* A file may appear after its node has started. */
	if (strcmp(written, path) == 0 || secrets_is_path(path))
		return false;
	redacted = xstrdup(path);
	upstream_redact(config, redacted, strlen(path) + 1);
	has_secret = strcmp(redacted, path) != 0;
	free(redacted);
	return has_secret && path_io_access(path, F_OK) != 0 &&
	       path_io_access(json_string_value(absolute), F_OK) != 0;
}

bool variables_expand_file_path(struct upstream_config *config, const char *key, char **ret,
                                struct error_list *errors)
{
	AUTO_ERROR error = {0};

	if (!variables_expand_member(config, key, ret, errors))
		return false;
	if (!is_misplaced_secret(config, json_get_str(config->entry, key), *ret))
		return true;
	free(*ret);
	*ret = xstrdup(VARIABLE_PLACEHOLDER);
	error_set(&error, ST_NOT_FOUND, "\"%s\" has a secret in it, and names no file", key);
	error_set_fix(&error, "give the absolute path of a file, or use the secret in \"headers\" "
	                      "or \"env\" instead");
	add_for_member(errors, key, &error);
	return false;
}
