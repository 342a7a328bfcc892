/* bin/erl: the subset of Erlang's `erl` command that the runbooks use, for hosts without Erlang:
 *
 *     erl -noshell -name N -setcookie C -eval "net_adm:ping('erlmcp@127.0.0.1'), halt()."
 *
 * It runs the evaluator of `erlmcp eval` on a client-only node. It is not an Erlang runtime: there
 * are no processes, user modules or shell. Unlike erl, it exits after the last expression. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/erl/builtins.h"
#include "cmd/erl/tls_options.h"
#include "config/config.h"
#include "erlang/eval/eval.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json.h"
#include "node/cli/cli.h"
#include "node/cli/settings_file.h"

enum {
	JOBS_MAX = 32,         /* maximum number of -eval and -s options */
	JOB_ARGS_MAX = 16,     /* -s Module Function Argument... */
	PRINTED_MAX = 1 << 20, /* maximum size of a formatted exception */
};

enum { ERL_OK = 0, ERL_FAILED = 1, ERL_USAGE = 64 };

struct job {
	const char *eval;               /* source text for -eval, or NULL for -s */
	const char *args[JOB_ARGS_MAX]; /* -s: module, function, arguments */
	size_t n_args;
};

struct erl_options {
	const char *name;        /* value of -name or -sname, or NULL if not distributed */
	bool short_name;         /* -sname */
	const char *cookie;      /* value of -setcookie, or NULL to use ~/.erlang.cookie */
	const char *protocol;    /* value of -proto_dist, or NULL */
	const char *tls_optfile; /* value of -ssl_dist_optfile, or NULL */
	struct tls_options tls;
	bool noshell;
	bool version;
	struct job jobs[JOBS_MAX];
	size_t n_jobs;
};

static int usage(const char *message)
{
	(void)fprintf(
	    stderr,
	    "erl: %s\n"
	    "usage: erl -noshell [-name NAME | -sname NAME] [-setcookie COOKIE] [-hidden]\n"
	    "           [-proto_dist inet_tls -ssl_dist_optfile FILE]\n"
	    "           -eval EXPRESSIONS... [-s init stop]\n"
	    "       erl -version\n"
	    "This is erlmcp's subset of erl, for hosts without Erlang: expressions only.\n"
	    "It takes certificates from erlmcp.env; ERLMCP_DIR names a node's directory.\n",
	    message);
	return ERL_USAGE;
}

/* Flag handlers. Each receives the n values that follow the flag, and returns false if their number
 * is wrong. */
static bool handle_name(struct erl_options *e, char **values, int n)
{
	e->name = n == 1 ? values[0] : NULL;
	return n == 1;
}

static bool handle_sname(struct erl_options *e, char **values, int n)
{
	e->short_name = true;
	return handle_name(e, values, n);
}

static bool handle_cookie(struct erl_options *e, char **values, int n)
{
	e->cookie = n == 1 ? values[0] : NULL;
	return n == 1;
}

static bool handle_protocol(struct erl_options *e, char **values, int n)
{
	e->protocol = n == 1 ? values[0] : NULL;
	return n == 1;
}

static bool handle_tls_optfile(struct erl_options *e, char **values, int n)
{
	e->tls_optfile = n == 1 ? values[0] : NULL;
	return n == 1;
}

static bool handle_tls_options(struct erl_options *e, char **values, int n)
{
	for (int i = 0; i + 1 < n; i += 2)
		tls_options_set(&e->tls, values[i], values[i + 1]);
	return n > 0 && n % 2 == 0;
}

static bool handle_noshell(struct erl_options *e, char **values, int n)
{
	(void)values;
	(void)n;
	e->noshell = true;
	return true;
}

static bool handle_version(struct erl_options *e, char **values, int n)
{
	(void)values;
	(void)n;
	e->version = true;
	return true;
}

static bool handle_ignored(struct erl_options *e, char **values, int n)
{
	(void)e;
	(void)values;
	(void)n;
	return true;
}

static bool handle_eval(struct erl_options *e, char **values, int n)
{
	for (int i = 0; i < n && e->n_jobs < JOBS_MAX; i++)
		e->jobs[e->n_jobs++].eval = values[i];
	return n > 0;
}

static bool handle_start(struct erl_options *e, char **values, int n)
{
	struct job *job = &e->jobs[e->n_jobs];

	if (n < 1 || n > JOB_ARGS_MAX || e->n_jobs == JOBS_MAX)
		return false;
	for (int i = 0; i < n; i++)
		job->args[job->n_args++] = values[i];
	e->n_jobs++;
	return true;
}

static const struct {
	const char *name;
	bool (*handler)(struct erl_options *e, char **values, int n);
} flags[] = {
    {"-name", handle_name},
    {"-sname", handle_sname},
    {"-setcookie", handle_cookie},
    {"-proto_dist", handle_protocol},
    {"-ssl_dist_optfile", handle_tls_optfile},
    {"-ssl_dist_opt", handle_tls_options},
    {"-noshell", handle_noshell},
    {"-noinput", handle_noshell},
    {"-eval", handle_eval},
    {"-s", handle_start},
    {"-run", handle_start},
    {"-version", handle_version},
    {"+V", handle_version},
    {"-hidden", handle_ignored},
    {"-kernel", handle_ignored},
    {"-connect_all", handle_ignored},
    {"-boot", handle_ignored},
    {"-mode", handle_ignored},
    {"-start_epmd", handle_ignored},
    {"-dist_listen", handle_ignored},
    {"-smp", handle_ignored},
};

/* Parse one flag and its values. Returns the number of arguments consumed, or 0 after printing a
 * usage error. */
static int parse_flag(struct erl_options *e, int argc, char **argv)
{
	char text[160];
	int n = 1;

	while (n < argc && argv[n][0] != '-' && argv[n][0] != '+')
		n++;
	for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
		if (strcmp(flags[i].name, argv[0]) != 0)
			continue;
		if (flags[i].handler(e, argv + 1, n - 1))
			return n;
		(void)snprintf(text, sizeof text, "wrong number of arguments for %s", argv[0]);
		(void)usage(text);
		return 0;
	}
	if (argv[0][0] == '+')
		return n;
	(void)snprintf(text, sizeof text, "\"%.100s\" is not supported here", argv[0]);
	(void)usage(text);
	return 0;
}

/* Evaluate Erlang source text and return an exit code. Sets h->halted if it called halt(). */
static int evaluate(struct erl_host *h, const char *text)
{
	const struct eval_host host = {.arg = h, .call = erl_host_call};
	struct eval_result r;
	struct eval *e;
	AUTO_BUF printed = buf_with_limit(PRINTED_MAX);
	int code = ERL_OK;

	e = eval_new(text, strlen(text), &host, &eval_limits_default);
	eval_run(e, &r);
	if (r.output_len > 0)
		(void)fwrite(r.output, 1, r.output_len, stdout);
	(void)fflush(stdout);
	if (!h->halted && r.outcome != EVAL_VALUE) {
		eval_print(&r, &printed);
		if (r.unsupported)
			buf_printf(&printed,
			           "This erl evaluates only a subset of Erlang. Run the same "
			           "command with the\nerl of an Erlang/OTP installation.\n");
		(void)fwrite(printed.base, 1, printed.len, stderr);
		code = ERL_FAILED;
	}
	eval_free(e);
	return code;
}

/* Run `-s Module [Function [Argument...]]`, which calls Module:Function([Argument...]), or
 * Module:Function() if there are no arguments. Function defaults to start. */
static int run_start_job(struct erl_host *h, const struct job *job)
{
	AUTO_BUF text = buf_with_limit(PRINTED_MAX);
	int code = ERL_FAILED;

	buf_printf(&text, "'%s':'%s'(", job->args[0], job->n_args > 1 ? job->args[1] : "start");
	for (size_t i = 2; i < job->n_args; i++)
		buf_printf(&text, "%s'%s'", i == 2 ? "[" : ",", job->args[i]);
	buf_printf(&text, "%s).", job->n_args > 2 ? "]" : "");
	if (buf_text(&text) != NULL)
		code = evaluate(h, (const char *)text.base);
	return code;
}

static int run_jobs(struct erl_host *h, const struct erl_options *e)
{
	for (size_t i = 0; i < e->n_jobs; i++) {
		const int code = e->jobs[i].eval != NULL ? evaluate(h, e->jobs[i].eval)
		                                         : run_start_job(h, &e->jobs[i]);

		if (h->halted)
			return h->exit_code;
		if (code != ERL_OK)
			return code;
	}
	return h->stopping ? h->exit_code : ERL_OK;
}

/* Resolve the full node name and the cookie as a node would, by passing the flags to the
 * configuration loader. No cookie is needed without distribution. */
static enum status load_config(const struct erl_options *e, struct config *c)
{
	char home[CONFIG_PATH_MAX + 8];
	char cookie[CONFIG_TEXT_MAX];
	char port[64] = "";
	char name[CONFIG_TEXT_MAX];
	char option[] = "--node-name";
	char *environment[] = {home, port, cookie, NULL};
	char *options[] = {option, name};
	const struct config_input in = {
	    .environment = environment,
	    .options = options,
	    .n_options = e->name == NULL ? 0 : 2,
	    .create_cookie = true,
	    .host = &config_host_system,
	};
	const char *dir = getenv("HOME");
	const char *epmd_port = getenv("ERL_EPMD_PORT");
	const char *given_cookie = e->cookie == NULL ? "" : e->cookie;
	char host[NODE_NAME_MAX] = "localhost";

	(void)snprintf(home, sizeof home, "HOME=%s", dir == NULL ? "" : dir);
	(void)snprintf(port, sizeof port, "ERL_EPMD_PORT=%s", epmd_port == NULL ? "" : epmd_port);
	(void)snprintf(cookie, sizeof cookie, "ERLANG_COOKIE=%s",
	               e->name == NULL ? "nocookie" : given_cookie);
	(void)snprintf(name, sizeof name, "%s", e->name == NULL ? "" : e->name);
	if (e->short_name && strchr(name, '@') == NULL) {
		if (config_host_system.hostname(NULL, host, sizeof host) == ST_OK)
			host[strcspn(host, ".")] = '\0';
		(void)snprintf(name, sizeof name, "%s@%s", e->name, host);
	}
	return config_load(&in, c);
}

/* Without -proto_dist, TLS is used if certificates are configured. Returns false after printing an
 * error. */
static bool resolve_tls(struct erl_options *e)
{
	if (e->protocol != NULL && strstr(e->protocol, "_tls") == NULL) {
		e->tls.cert[0] = '\0';
		return true;
	}
	if (e->tls_optfile != NULL && !tls_options_read_file(&e->tls, e->tls_optfile))
		return false;
	if (e->tls.key[0] == '\0')
		memcpy(e->tls.key, e->tls.cert, sizeof e->tls.key);
	if (e->tls.cert[0] == '\0' && e->protocol == NULL)
		return true;
	if (e->tls.cert[0] != '\0' && e->tls.ca[0] != '\0')
		return true;
	(void)usage(
	    "TLS needs a certificate, its key and a CA: use -ssl_dist_optfile, or set "
	    "ERLMCP_DIST_TLS_CERT_FILE, ERLMCP_DIST_TLS_KEY_FILE and ERLMCP_DIST_TLS_CA_FILE");
	return false;
}

static int run_erl(const struct erl_options *e)
{
	struct config *c = xcalloc(1, sizeof *c);
	struct erl_host h = {.distributed = e->name != NULL,
	                     .tls = {e->tls.cert, e->tls.key, e->tls.ca, NULL}};
	char error[512];
	int code = ERL_FAILED;

	if (load_config(e, c) != ST_OK) {
		for (size_t i = 0; i < c->n_diagnostics; i++) {
			if (c->diagnostics[i].severity == DIAGNOSTIC_ERROR)
				(void)fprintf(stderr, "erl: %s\n", c->diagnostics[i].text);
		}
	} else {
		h.name = e->name == NULL ? "nonode@nohost" : c->values.node_name;
		h.cookie = c->values.cookie;
		h.epmd_port = (uint16_t)c->values.epmd_port;
		if (erl_host_open(&h, error, sizeof error) == ST_OK)
			code = run_jobs(&h, e);
		else
			(void)fprintf(stderr, "erl: %s\n", error);
		erl_host_close(&h);
	}
	config_close(c);
	free(c);
	return code;
}

/* Load erlmcp.env, which names the certificates, as the other commands do. Most users cannot read
 * the installed one. Returns false after printing an error. */
static bool load_settings_file(void)
{
	const char *dir = getenv("ERLMCP_DIR");
	char root[CONFIG_PATH_MAX];
	const char *cause;

	if (dir == NULL || dir[0] == '\0') {
		cli_find_root(root, sizeof root);
		if (root[0] != '\0')
			(void)!settings_file_load_installed(root, &cause);
		return true;
	}
	if (settings_file_load_directory(dir, &cause) == ST_OK)
		return true;
	(void)fprintf(stderr,
	              "erl: cannot read %s/" SETTINGS_FILE
	              ": %s; set ERLMCP_DIR to a node's directory, and run as its owner\n",
	              dir, cause);
	return false;
}

int main(int argc, char **argv)
{
	static const char version[] = "erlmcp " ERLMCP_VERSION " (a subset of erl, no emulator)";
	struct erl_options e = {.name = NULL};

	json_abort_when_out_of_memory();
	if (!load_settings_file())
		return ERL_FAILED;
	tls_options_from_environment(&e.tls);
	for (int i = 1; i < argc;) {
		const int n =
		    strcmp(argv[i], "-extra") == 0 ? argc - i : parse_flag(&e, argc - i, argv + i);

		if (n == 0)
			return ERL_USAGE;
		i += n;
	}
	if (e.version) {
		(void)fprintf(stderr, "%s\n", version);
		return ERL_OK;
	}
	if (e.n_jobs == 0)
		return usage("nothing to evaluate: use -eval EXPRESSIONS");
	if (!e.noshell)
		return usage("the interactive shell is not supported: use -noshell");
	return resolve_tls(&e) ? run_erl(&e) : ERL_USAGE;
}
