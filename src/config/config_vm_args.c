/* Applies the flags in vm.args to the configuration. Other Erlang flags are reported and ignored.
 * An unknown flag produces a warning that suggests the closest known one. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/vmargs.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/spelling.h"
#include "lib/os/text_file.h"

enum { VM_ARGS_MEMORY = 8 * 1024 * 1024 }; /* enough to parse a file of CONFIG_FILE_MAX bytes */

struct reader {
	const struct config_input *in;
	struct config *c;
	struct vmargs args;
	const char *path;
	bool set[CONFIG_KEYS_MAX]; /* keys already set by this file */
};

struct flag {
	const char *name;
	void (*handle)(struct reader *r, size_t pos, size_t end);
};

/* An Erlang kernel parameter that erlmcp ignores, with the explanation shown to the user. */
struct ignored_param {
	const char *name;
	enum config_severity severity;
	const char *text;
};

static const struct ignored_param ignored_kernel_params[] = {
    {"net_setup", DIAGNOSTIC_WARNING,
     "Erlang has no kernel parameter net_setup. Fast failure detection is always enabled in erlmcp "
     "and is tuned with heartbeat_ms and detection_ms; Erlang's net_setuptime (handshake timeout "
     "in seconds) and net_tickintensity need not be set. The line has no effect and can be "
     "removed"},
    {"net_setuptime", DIAGNOSTIC_NOTE, "erlmcp uses a fixed handshake timeout"},
    {"net_tickintensity", DIAGNOSTIC_NOTE, "ticks are sent every quarter of net_ticktime"},
    {"inet_dist_listen_options", DIAGNOSTIC_NOTE, "socket options are chosen by erlmcp"},
    {"inet_dist_connect_options", DIAGNOSTIC_NOTE, "socket options are chosen by erlmcp"},
    {"dist_auto_connect", DIAGNOSTIC_NOTE, "members are always connected"},
    {"connect_all", DIAGNOSTIC_NOTE, "members are always connected"},
    {"prevent_overlapping_partitions", DIAGNOSTIC_NOTE,
     "the quorum requirement prevents overlapping partitions"},
    {"start_pg", DIAGNOSTIC_NOTE, "there are no process groups"},
    {"sync_nodes_mandatory", DIAGNOSTIC_WARNING, "use seed_nodes instead"},
    {"sync_nodes_optional", DIAGNOSTIC_WARNING, "use seed_nodes instead"},
    {"sync_nodes_timeout", DIAGNOSTIC_NOTE, "bootstrap waits for all seed_nodes"},
    {"logger_level", DIAGNOSTIC_WARNING, "use log_level instead"},
    {"shell_history", DIAGNOSTIC_NOTE, "there is no shell"},
};

/* Flags of erl that may appear in a release's vm.args and have no effect in erlmcp. */
static const char *const ignored_flags[] = {"-heart",
                                            "-noshell",
                                            "-noinput",
                                            "-hidden",
                                            "-mode",
                                            "-boot",
                                            "-boot_var",
                                            "-config",
                                            "-pa",
                                            "-pz",
                                            "-smp",
                                            "-s",
                                            "-run",
                                            "-eval",
                                            "-detached",
                                            "-mnesia",
                                            "-sasl",
                                            "-stdlib",
                                            "-ssl",
                                            "-proto_dist",
                                            "-start_epmd",
                                            "-connect_all",
                                            "-init_debug",
                                            "-emu_args",
                                            "-args_file",
                                            "-embedded",
                                            "-shutdown_time",
                                            "-env_var",
                                            "-rsh",
                                            "-home",
                                            "-progname",
                                            "-root",
                                            "-epmd_module",
                                            "-oldshell",
                                            "-erl_epmd_port",
                                            "-ssl_dist_opt",
                                            "-ssl_dist_optfile",
                                            "-loader",
                                            "-hosts",
                                            "-code_path_choice"};

static const struct vmargs_word *word_at(const struct reader *r, size_t i)
{
	assert(i < r->args.n);
	return &r->args.words[i];
}

static void PRINTF(4, 5)
    report_at(struct reader *r, enum config_severity severity, size_t pos, const char *fmt, ...)
{
	char text[512];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	r->c->place = (struct config_place){
	    .file = r->path, .line = word_at(r, pos)->line, .column = word_at(r, pos)->column};
	config_report(r->c, severity, "%s", text);
	r->c->place = (struct config_place){0};
}

/* Complete the report of an unknown name. suggestion may be NULL. */
static void suggest(struct reader *r, const char *suggestion, const char *otherwise)
{
	if (suggestion != NULL)
		config_report_fix(r->c, "did you mean %s?", suggestion);
	else if (otherwise != NULL)
		config_report_fix(r->c, "%s", otherwise);
}

static void set_key(struct reader *r, int k, size_t pos, const char *text)
{
	char where[CONFIG_LOCATION_MAX];

	assert(k >= 0);
	if (r->set[k])
		report_at(r, DIAGNOSTIC_WARNING, pos,
		          "%s is set more than once: this value overrides the earlier one",
		          config_keys[k].name);
	r->set[k] = true;
	config_snprintf(where, sizeof where, "%s:%u:%u", r->path, word_at(r, pos)->line,
	                word_at(r, pos)->column);
	r->c->place = (struct config_place){
	    .file = r->path, .line = word_at(r, pos)->line, .is_in_message = true};
	config_set(r->c, (size_t)k, SOURCE_VM_ARGS, where, text);
	r->c->place = (struct config_place){0};
}

/* Return true if the flag has exactly one value. Otherwise report an error and return false. */
static bool require_one_value(struct reader *r, size_t pos, size_t end)
{
	if (end == pos + 1) {
		report_at(r, DIAGNOSTIC_ERROR, pos,
		          "%s has no value: add one after the flag, on the same line",
		          word_at(r, pos)->text);
		return false;
	}
	if (end > pos + 2) {
		report_at(
		    r, DIAGNOSTIC_ERROR, pos + 2,
		    "unexpected extra value \"%.64s\" for %s: a line must start with a flag such "
		    "as -name, or with # if it is a comment",
		    word_at(r, pos + 2)->text, word_at(r, pos)->text);
		config_report_fix(r->c, "quote values that contain spaces");
		return false;
	}
	return true;
}

static void handle_name(struct reader *r, size_t pos, size_t end)
{
	const char *host;

	if (!require_one_value(r, pos, end))
		return;
	host = strchr(word_at(r, pos + 1)->text, '@');
	if (host != NULL && strpbrk(host, ".:") == NULL)
		report_at(r, DIAGNOSTIC_NOTE, pos + 1,
		          "%s has no dot in its host part, so it is a short name (-sname)",
		          word_at(r, pos + 1)->text);
	set_key(r, config_find_key("node_name", 9), pos + 1, word_at(r, pos + 1)->text);
}

static void handle_sname(struct reader *r, size_t pos, size_t end)
{
	char name[NODE_NAME_MAX * 2];
	char host[NODE_NAME_MAX];
	const char *given;

	if (!require_one_value(r, pos, end))
		return;
	given = word_at(r, pos + 1)->text;
	config_snprintf(name, sizeof name, "%s", given);
	if (strchr(given, '@') == NULL) {
		if (r->in->host->hostname(r->in->host->arg, host, sizeof host) != ST_OK)
			config_snprintf(host, sizeof host, "localhost");
		host[strcspn(host, ".")] = '\0';
		config_snprintf(name, sizeof name, "%.255s@%s", given, host);
	} else if (strchr(strchr(given, '@'), '.') != NULL) {
		report_at(r, DIAGNOSTIC_ERROR, pos + 1,
		          "-sname %s: a short name's host part has no dot", given);
		config_report_fix(r->c, "use -name for this one");
		return;
	}
	set_key(r, config_find_key("node_name", 9), pos + 1, name);
}

static void handle_cookie(struct reader *r, size_t pos, size_t end)
{
	if (require_one_value(r, pos, end))
		set_key(r, config_find_key("cookie", 6), pos + 1, word_at(r, pos + 1)->text);
}

/* Handle -env NAME VALUE like an environment variable. The real environment takes precedence. */
static void handle_env(struct reader *r, size_t pos, size_t end)
{
	const char *name;
	int k;

	if (end != pos + 3) {
		report_at(r, DIAGNOSTIC_ERROR, pos,
		          "-env needs a name and a value: -env NAME VALUE");
		return;
	}
	name = word_at(r, pos + 1)->text;
	k = config_find_env(name);
	if (k >= 0) {
		set_key(r, k, pos + 2, word_at(r, pos + 2)->text);
	} else if (config_is_unknown_variable(name, word_at(r, pos + 2)->text)) {
		report_at(r, DIAGNOSTIC_ERROR, pos, "-env %s is unknown", name);
		suggest(r, config_nearest_env(name), "see `erlmcp config --help`");
	} else {
		report_at(r, DIAGNOSTIC_NOTE, pos, "-env %s is ignored", name);
	}
}

static void handle_kernel_param(struct reader *r, size_t pos)
{
	const char *name = word_at(r, pos)->text;
	const char *suggestion;

	for (size_t i = 0; i < config_n_keys; i++) {
		if (config_keys[i].kernel != NULL && strcmp(config_keys[i].kernel, name) == 0) {
			set_key(r, (int)i, pos + 1, word_at(r, pos + 1)->text);
			return;
		}
	}
	for (size_t i = 0; i < ARRAY_LEN(ignored_kernel_params); i++) {
		if (strcmp(ignored_kernel_params[i].name, name) == 0) {
			report_at(r, ignored_kernel_params[i].severity, pos, "-kernel %s %s: %s",
			          name, word_at(r, pos + 1)->text, ignored_kernel_params[i].text);
			return;
		}
	}
	suggestion = config_nearest_kernel(name);
	report_at(r, DIAGNOSTIC_WARNING, pos, "-kernel %s is unknown%s", name,
	          suggestion == NULL ? " and is ignored" : "");
	suggest(r, suggestion, NULL);
}

static void handle_erlmcp_param(struct reader *r, size_t pos)
{
	const char *name = word_at(r, pos)->text;
	const int k = config_find_key(name, strlen(name));
	const char *suggestion;

	if (k >= 0) {
		set_key(r, k, pos + 1, word_at(r, pos + 1)->text);
		return;
	}
	suggestion = config_nearest_key(name);
	report_at(r, DIAGNOSTIC_ERROR, pos, "-erlmcp %s is unknown", name);
	suggest(r, suggestion, "`erlmcp config --help` lists all keys");
}

static void handle_pairs(struct reader *r, size_t pos, size_t end,
                         void (*pair)(struct reader *r, size_t pos))
{
	size_t i;

	for (i = pos + 1; i + 1 < end; i += 2)
		pair(r, i);
	if (end == pos + 1)
		report_at(r, DIAGNOSTIC_ERROR, pos,
		          "%s needs a parameter and a value: %s net_ticktime 60",
		          word_at(r, pos)->text, word_at(r, pos)->text);
	else if (i < end)
		report_at(
		    r, DIAGNOSTIC_ERROR, i,
		    "%s %.64s has no value: parameters and values come in pairs, as in -kernel "
		    "net_ticktime 60",
		    word_at(r, pos)->text, word_at(r, i)->text);
}

static void handle_kernel(struct reader *r, size_t pos, size_t end)
{
	handle_pairs(r, pos, end, handle_kernel_param);
}

static void handle_erlmcp(struct reader *r, size_t pos, size_t end)
{
	handle_pairs(r, pos, end, handle_erlmcp_param);
}

static void handle_extra(struct reader *r, size_t pos, size_t end)
{
	if (end > pos + 1)
		report_at(r, DIAGNOSTIC_NOTE, pos, "arguments after -extra are ignored");
}

static const struct flag flags[] = {
    {"-name", handle_name},     {"-sname", handle_sname},   {"-setcookie", handle_cookie},
    {"-kernel", handle_kernel}, {"-erlmcp", handle_erlmcp}, {"-env", handle_env},
    {"-extra", handle_extra},
};

enum { N_FLAGS = ARRAY_LEN(flags) };
enum { N_IGNORED_FLAGS = ARRAY_LEN(ignored_flags) };

static const char *flag_name(size_t i)
{
	return i < N_FLAGS ? flags[i].name : ignored_flags[i - N_FLAGS];
}

/* Report an ignored flag. A value at the start of a later line is stray text, and is an error. */
static void ignore_flag(struct reader *r, size_t pos, size_t end)
{
	for (size_t i = pos + 1; i < end; i++) {
		if (word_at(r, i)->line != word_at(r, i - 1)->line) {
			report_at(r, DIAGNOSTIC_ERROR, i,
			          "expected a flag, found \"%.64s\": start the line with a flag "
			          "such as -name, or with # if it is a comment",
			          word_at(r, i)->text);
			return;
		}
	}
	if (strcmp(word_at(r, pos)->text, "-proto_dist") == 0 && end > pos + 1 &&
	    strstr(word_at(r, pos + 1)->text, "_tls") != NULL) {
		report_at(r, DIAGNOSTIC_ERROR, pos,
		          "-proto_dist does not enable TLS in erlmcp: remove it, and set "
		          "dist_tls_cert_file, dist_tls_key_file and dist_tls_ca_file");
		return;
	}
	report_at(r, DIAGNOSTIC_NOTE, pos, "%s is an Erlang VM flag and is ignored",
	          word_at(r, pos)->text);
}

static void dispatch_flag(struct reader *r, size_t pos, size_t end)
{
	const char *name = word_at(r, pos)->text;
	const char *suggestion;

	for (size_t i = 0; i < N_FLAGS; i++) {
		if (strcmp(flags[i].name, name) == 0) {
			flags[i].handle(r, pos, end);
			return;
		}
	}
	for (size_t i = 0; i < N_IGNORED_FLAGS; i++) {
		if (strcmp(ignored_flags[i], name) == 0) {
			ignore_flag(r, pos, end);
			return;
		}
	}
	if (name[0] == '+') {
		ignore_flag(r, pos, end);
		return;
	}
	suggestion = spelling_nearest(name, flag_name, N_FLAGS + N_IGNORED_FLAGS);
	report_at(r, DIAGNOSTIC_WARNING, pos, "flag %.64s is unknown%s", name,
	          suggestion == NULL ? " and is ignored" : "");
	suggest(r, suggestion, NULL);
}

static enum status parse_and_apply(struct reader *r, const struct buf *file)
{
	struct vmargs_error error;
	AUTO_ARENA arena = arena_with_limit(VM_ARGS_MEMORY);
	enum status st = vmargs_parse(&arena, file->len == 0 ? "" : (const char *)file->base,
	                              file->len, &r->args, &error);

	if (st == ST_OK) {
		for (size_t i = 0; i < r->args.n; i = vmargs_next_flag(&r->args, i))
			dispatch_flag(r, i, vmargs_next_flag(&r->args, i));
	} else if (st != ST_NOMEM) {
		r->c->place = (struct config_place){
		    .file = r->path, .line = error.line, .column = error.column};
		config_report(r->c, DIAGNOSTIC_ERROR, "%s", error.message);
		r->c->place = (struct config_place){0};
		st = ST_OK;
	}
	return st;
}

enum status config_from_vm_args(const struct config_input *in, struct config *c)
{
	struct reader r = {.in = in, .c = c};
	char path[CONFIG_PATH_MAX];
	const char *cause;
	AUTO_BUF file = buf_with_limit(CONFIG_FILE_MAX);
	enum status st;

	if (in->vm_args == NULL && in->root == NULL)
		return ST_OK;
	if (in->vm_args != NULL)
		config_snprintf(path, sizeof path, "%s", in->vm_args);
	else
		config_locate_file(c, in->root, "vm.args", path);
	r.path = path;
	st = text_file_read(path, &file, &cause);
	if (st == ST_OK) {
		st = parse_and_apply(&r, &file);
	} else if (st != ST_NOMEM && (st != ST_NOT_FOUND || in->vm_args != NULL)) {
		config_report(c, DIAGNOSTIC_ERROR, "%s cannot be read: %s", path, cause);
		st = ST_OK;
	} else if (st == ST_NOT_FOUND) {
		st = ST_OK;
	}
	return st;
}
