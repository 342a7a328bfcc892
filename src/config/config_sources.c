/* Reads settings from sys.config, the environment and the command line. vm.args is handled in
 * config_vm_args.c. */
#include <assert.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/stat.h>

#include "config/config_internal.h"
#include "config/options.h"
#include "erlang/eval/eval.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/spelling.h"
#include "lib/os/text_file.h"

/* arena size for parsing CONFIG_FILE_MAX bytes */
enum { SYS_CONFIG_MEMORY = 16 * 1024 * 1024 };

void config_locate_file(struct config *c, const char *root, const char *name,
                        char ret[CONFIG_PATH_MAX])
{
	char versioned[CONFIG_PATH_MAX];
	struct stat ours;
	struct stat theirs;

	config_snprintf(ret, CONFIG_PATH_MAX, "%s/etc/%s", root, name);
	config_snprintf(versioned, sizeof versioned, "%s/releases/" ERLMCP_VERSION "/%s", root,
	                name);
	if (stat(versioned, &theirs) != 0)
		return;
	if (stat(ret, &ours) != 0) {
		config_report(c, DIAGNOSTIC_WARNING, "%s belongs to this version only", versioned);
		config_report_fix(c, "move it to %s so that it survives upgrades", ret);
		memcpy(ret, versioned, sizeof versioned);
	} else if (ours.st_dev != theirs.st_dev || ours.st_ino != theirs.st_ino) {
		/* Ignoring either file could drop a setting that restricts access. */
		config_report(c, DIAGNOSTIC_ERROR, "%s is a second copy of %s", versioned, ret);
		config_report_fix(c, "move its settings there and delete it");
	}
}

/* --- sys.config ------------------------------------------------------------------------------ */

struct sys_config_parser {
	struct config *c;
	struct arena arena;
	const char *path;
};

static void append_item(const struct term *t, struct buf *b)
{
	char text[CONFIG_TEXT_MAX];
	size_t len;

	if (term_text(t, text, sizeof text, &len) == ST_OK)
		buf_bytes(b, text, len);
	else
		term_print(b, t);
}

static bool is_text(const struct term *t)
{
	char text[CONFIG_TEXT_MAX];
	size_t len;

	return term_text(t, text, sizeof text, &len) == ST_OK;
}

/* Convert an Erlang term to the text that the same value would have in an environment variable. */
static void append_value(const struct term *t, struct buf *b)
{
	if (!is_text(t) && term_type(t) == TERM_CONS && term_length(t) > 0) {
		for (; term_type(t) == TERM_CONS; t = term_tail(t)) {
			append_item(term_head(t), b);
			buf_printf(b, "%s", term_type(term_tail(t)) == TERM_CONS ? "," : "");
		}
		return;
	}
	append_item(t, b);
}

static int find_kernel_key(const char *name)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].kernel != NULL && strcmp(config_keys[i].kernel, name) == 0)
			return (int)i;
	}
	return -1;
}

static void report_unknown_setting(struct sys_config_parser *s, const char *app, const char *name,
                                   bool kernel)
{
	const char *suggestion = kernel ? config_nearest_kernel(name) : config_nearest_key(name);
	enum config_severity severity = DIAGNOSTIC_ERROR;

	/* Erlang has many kernel parameters that mean nothing here. */
	if (kernel)
		severity = suggestion == NULL ? DIAGNOSTIC_NOTE : DIAGNOSTIC_WARNING;
	config_report(s->c, severity, "{%s,[{%s,...}]} is not used here", app, name);
	if (suggestion != NULL)
		config_report_fix(s->c, "did you mean %s?", suggestion);
}

static void parse_setting(struct sys_config_parser *s, const char *app, const struct term *pair)
{
	const bool kernel = strcmp(app, "kernel") == 0;
	AUTO_BUF text = buf_with_limit(CONFIG_TEXT_MAX);
	char location[CONFIG_LOCATION_MAX];
	const char *name;
	int k;

	if (term_type(pair) != TERM_TUPLE || term_tuple_size(pair) != 2 ||
	    term_type(term_element(pair, 0)) != TERM_ATOM) {
		config_report(
		    s->c, DIAGNOSTIC_ERROR,
		    "an entry of {%s,[...]} is not a {key,Value} pair such as {quorum_size,3}",
		    app);
		return;
	}
	name = term_atom_text(term_element(pair, 0));
	config_snprintf(location, sizeof location, "%s {%s,[{%s,...}]}", s->path, app, name);
	append_value(term_element(pair, 1), &text);
	k = kernel ? find_kernel_key(name) : config_find_key(name, strlen(name));
	s->c->place = (struct config_place){.file = s->path, .key = name, .is_in_message = k >= 0};
	if (k < 0) {
		report_unknown_setting(s, app, name, kernel);
	} else if (buf_status(&text) == ST_OK && buf_text(&text) != NULL) {
		config_set(s->c, (size_t)k, SOURCE_SYS_CONFIG, location, buf_text(&text));
	} else {
		config_report(s->c, DIAGNOSTIC_ERROR, "%s: the value is longer than %d bytes",
		              location, CONFIG_TEXT_MAX);
	}
	s->c->place = (struct config_place){.file = s->path};
}

static void parse_application(struct sys_config_parser *s, const struct term *t)
{
	const struct term *pairs;
	const char *app;

	if (term_type(t) != TERM_TUPLE || term_tuple_size(t) != 2 ||
	    term_type(term_element(t, 0)) != TERM_ATOM || term_length(term_element(t, 1)) < 0) {
		config_report(s->c, DIAGNOSTIC_ERROR,
		              "each entry must have the form {application,[{key,Value}]}, as "
		              "in [{erlmcp,[{quorum_size,3}]}].");
		return;
	}
	app = term_atom_text(term_element(t, 0));
	if (strcmp(app, "erlmcp") != 0 && strcmp(app, "kernel") != 0) {
		config_report(s->c, DIAGNOSTIC_NOTE, "settings of %s are not used", app);
		return;
	}
	for (pairs = term_element(t, 1); term_type(pairs) == TERM_CONS; pairs = term_tail(pairs))
		parse_setting(s, app, term_head(pairs));
}

static enum status parse_sys_config(struct sys_config_parser *s, const struct buf *file)
{
	const struct term *list;
	const char *message = "";
	unsigned line = 0;
	unsigned column = 0;
	enum status st = eval_consult(&s->arena, (const char *)file->base, file->len, &list, &line,
	                              &column, &message);

	if (st == ST_NOMEM)
		return st;
	if (st != ST_OK) {
		s->c->place =
		    (struct config_place){.file = s->path, .line = line, .column = column};
		config_report(s->c, DIAGNOSTIC_ERROR, "%s", message);
		return ST_OK;
	}
	if (term_length(list) != 1 || term_length(term_head(list)) < 0) {
		config_report(s->c, DIAGNOSTIC_ERROR,
		              "must hold one list that ends with a dot: "
		              "[{erlmcp,[{quorum_size,3}]}].");
		return ST_OK;
	}
	for (list = term_head(list); term_type(list) == TERM_CONS; list = term_tail(list))
		parse_application(s, term_head(list));
	return ST_OK;
}

enum status config_from_sys_config(const struct config_input *in, struct config *c)
{
	struct sys_config_parser s = {.c = c};
	char path[CONFIG_PATH_MAX];
	const char *cause;
	AUTO_BUF file = buf_with_limit(CONFIG_FILE_MAX);
	enum status st;

	if (in->sys_config == NULL && in->root == NULL)
		return ST_OK;
	if (in->sys_config != NULL)
		config_snprintf(path, sizeof path, "%s", in->sys_config);
	else
		config_locate_file(c, in->root, "sys.config", path);
	s.path = path;
	arena_init(&s.arena, SYS_CONFIG_MEMORY);
	st = text_file_read(path, &file, &cause);
	if (st == ST_OK) {
		c->place.file = path;
		st = parse_sys_config(&s, &file);
		c->place = (struct config_place){0};
	} else if (st != ST_NOMEM && (st != ST_NOT_FOUND || in->sys_config != NULL)) {
		config_report(c, DIAGNOSTIC_ERROR, "%s cannot be read: %s", path, cause);
		st = ST_OK;
	} else if (st == ST_NOT_FOUND) {
		st = ST_OK;
	}
	arena_close(&s.arena);
	return st;
}

/* --- Environment ----------------------------------------------------------------------------- */

/* A diagnostic has no file here, and the variable's name as its key. */

const char *config_getenv(const struct config_input *in, const char *name)
{
	const size_t len = strlen(name);

	for (size_t i = 0; in->environment != NULL && in->environment[i] != NULL; i++) {
		if (strncmp(in->environment[i], name, len) == 0 && in->environment[i][len] == '=')
			return in->environment[i] + len + 1;
	}
	return NULL;
}

void config_report_unknown_variable(struct config *c, const char *entry)
{
	const char *equals = strchr(entry, '=');
	char name[CONFIG_LOCATION_MAX];
	const char *suggestion;

	if (equals == NULL)
		return;
	config_snprintf(name, sizeof name, "%.*s", (int)(equals - entry), entry);
	if (!config_is_unknown_variable(name, equals + 1))
		return;
	suggestion = config_nearest_env(name);
	c->place.key = c->place.file == NULL ? name : NULL;
	config_report(c, DIAGNOSTIC_ERROR, "unknown environment variable %s", name);
	c->place.key = NULL;
	if (suggestion != NULL)
		config_report_fix(c, "did you mean %s?", suggestion);
	else
		config_report_fix(c, "remove or rename it, because ERLMCP_ is reserved for the "
		                     "settings in `erlmcp config --help`");
}

static void apply_variable(const struct config_input *in, struct config *c, size_t k)
{
	const char *name = config_keys[k].env;
	const char *value = name == NULL ? NULL : config_getenv(in, name);
	char location[CONFIG_LOCATION_MAX];

	/* Treat empty as unset, because Docker Compose passes unset variables as empty strings. */
	if (value == NULL || value[0] == '\0')
		return;
	config_snprintf(location, sizeof location, "environment %s", name);
	c->place = (struct config_place){.key = name};
	config_set(c, k, SOURCE_ENVIRONMENT, location, value);
	c->place = (struct config_place){0};
}

void config_from_environment(const struct config_input *in, struct config *c)
{
	for (size_t i = 0; i < config_n_keys; i++)
		apply_variable(in, c, i);
	for (size_t i = 0; in->environment != NULL && in->environment[i] != NULL; i++)
		config_report_unknown_variable(c, in->environment[i]);
}

/* --- Command line ---------------------------------------------------------------------------- */

/* Options that are not named after a setting. */
static const struct {
	const char *option;
	const char *key; /* NULL for --state, which exists only on the command line */
} short_options[] = {{"config", "mcp_servers_file"}, {"port", "http_port"}, {"state", NULL}};

enum { N_SHORT_OPTIONS = ARRAY_LEN(short_options) };

static const char *short_option_name(size_t i)
{
	return short_options[i].option;
}

static int find_option(const char *name, size_t len)
{
	for (size_t i = 0; i < N_SHORT_OPTIONS; i++) {
		const char *key = short_options[i].key;

		if (key != NULL && strlen(short_options[i].option) == len &&
		    strncmp(short_options[i].option, name, len) == 0)
			return config_find_key(key, strlen(key));
	}
	return config_find_key(name, len);
}

const struct config_key *config_option_key(const char *option)
{
	const int k =
	    strncmp(option, "--", 2) == 0 ? find_option(option + 2, strcspn(option + 2, "=")) : -1;

	return k < 0 ? NULL : &config_keys[k];
}

bool config_is_set(const struct config *c, const char *name)
{
	const int k = config_find_key(name, strlen(name));

	assert(k >= 0);
	return c->origins[k].source > SOURCE_DERIVED;
}

bool config_requires_http(const struct config *c)
{
	for (size_t i = 0; i < config_n_keys; i++) {
		if (c->origins[i].source > SOURCE_DERIVED &&
		    fnmatch("@(http_port|http_tls_*|mcp_*|oauth_*)", config_keys[i].name,
		            FNM_EXTMATCH) == 0)
			return true;
	}
	return false;
}

bool config_option_is_known(const char *name)
{
	return find_option(name, strlen(name)) >= 0 || strcmp(name, "state") == 0;
}

bool config_nearest_option(const char *name, char *ret, size_t cap)
{
	const char *nearest = config_nearest_key(name);

	if (nearest == NULL)
		nearest = spelling_nearest(name, short_option_name, N_SHORT_OPTIONS);
	if (nearest == NULL)
		return false;
	config_snprintf(ret, cap, "%s", nearest);
	for (char *at = ret; (at = strchr(at, '_')) != NULL;)
		*at = '-';
	return true;
}

static void report_unknown_option(struct config *c, const char *word)
{
	char spelling[64];

	if (strcmp(word, "nodes") == 0) {
		config_report(c, DIAGNOSTIC_ERROR, "option --nodes must follow `erlmcp serve`");
		config_report_fix(c,
		                  "to form a permanent cluster, start each node with --seed-nodes");
	} else if (!config_nearest_option(word, spelling, sizeof spelling)) {
		config_report(c, DIAGNOSTIC_ERROR, "unknown option --%s", word);
		config_report_fix(c, "see `erlmcp config --help`");
	} else {
		config_report(c, DIAGNOSTIC_ERROR, "unknown option --%s", word);
		config_report_fix(c, "did you mean --%s?", spelling);
	}
}

static void set_default_state(struct config *c, const char *value)
{
	if (value != NULL && fnmatch("@(session|user|shared|cluster)", value, FNM_EXTMATCH) == 0)
		c->values.default_state = value;
	else
		config_report(c, DIAGNOSTIC_ERROR,
		              "invalid --state \"%.64s\": use session, user, shared or cluster",
		              value == NULL ? "" : value);
}

static void set_option(struct config *c, const char *name, size_t len, const char *value)
{
	const int k = find_option(name, len);
	char location[CONFIG_LOCATION_MAX];
	char word[64];

	config_snprintf(word, sizeof word, "%.*s", (int)len, name);
	if (strcmp(word, "state") == 0) {
		set_default_state(c, value);
	} else if (k < 0) {
		report_unknown_option(c, word);
	} else if (config_keys[k].no_option) {
		config_report(
		    c, DIAGNOSTIC_ERROR,
		    "option --%s: a secret does not belong on the command line, where every "
		    "user can read it",
		    word);
		config_report_fix(c, "set %s in the environment instead", config_keys[k].env);
	} else if (value == NULL) {
		config_report(c, DIAGNOSTIC_ERROR, "option --%s needs a value: --%s VALUE", word,
		              word);
	} else {
		config_snprintf(location, sizeof location, "command line --%s", word);
		config_set(c, (size_t)k, SOURCE_COMMAND_LINE, location, value);
	}
}

void config_from_options(const struct config_input *in, struct config *c)
{
	const size_t errors_before = c->n_errors;

	for (size_t i = 0; i < in->n_options; i++) {
		const char *option = in->options[i];
		const char *equals = strchr(option, '=');

		if (strncmp(option, "--", 2) != 0 || option[2] == '\0') {
			config_report(c, DIAGNOSTIC_ERROR,
			              "invalid option \"%.64s\": expected --name VALUE", option);
		} else if (equals != NULL) {
			set_option(c, option + 2, (size_t)(equals - option) - 2, equals + 1);
		} else {
			set_option(c, option + 2, strlen(option + 2),
			           i + 1 < in->n_options ? in->options[i + 1] : NULL);
			i++;
		}
	}
	c->bad_options = c->n_errors > errors_before;
}
