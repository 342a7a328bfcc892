#include "cmd/admin/members.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"

enum {
	COMMAND_TIMEOUT_MS = 15000, /* the node itself waits up to 10 s for the leader */
	CHANGE_TIMEOUT_S = 120,     /* long enough for a new member to catch up */
	POLL_MS = 200,              /* interval between progress checks */
	GRACE_POLLS = 5,            /* the change may not have reached the local node yet */
	REASON_MAX = 65536,         /* a rejection, including its quorum calculation */
	ARGS_MAX = 18,              /* a command and the maximum number of nodes */
};

/* Return a new reference to the local node's status, or NULL if it does not respond. */
static json_t *fetch_status(struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, 5000};
	AUTO_CONTROL_RESULT response = {0};

	if (control_call(&request, &response) != ST_OK)
		return NULL;
	return json_parse(buf_view(&response.out));
}

/* Return whether the status shows the result of `join NODE [standby]` or `replace OLD NODE`. Such a
 * change also ends if it is canceled, or if its new node disappears. Other commands count as done.
 */
static bool has_taken_effect(const json_t *status, const char *const *args, size_t n)
{
	const json_t *members = json_object_get(status, "members");
	const json_t *first = n > 1 ? json_find(members, "name", args[1]) : NULL;

	if (strcmp(args[0], "join") == 0)
		return json_get_bool(first, n > 2 ? "member" : "voter");
	if (strcmp(args[0], "replace") == 0)
		return !json_get_bool(first, "member");
	return true;
}

static int report_end(const json_t *status, const char *const *args, size_t n)
{
	if (!has_taken_effect(status, args, n)) {
		(void)fprintf(
		    stderr, "erlmcp-admin: the membership change has ended before it was complete: "
		            "check that the new node is running, and repeat the command\n");
		return CLI_FAILED;
	}
	(void)printf("done\n");
	return CLI_OK;
}

/* Wait for the membership change to complete, printing a line for each step. */
static int wait_for_change(struct cli *c, const char *const *args, size_t n)
{
	char last[1024] = "";
	int idle = 0;

	for (int polls = 0; polls < CHANGE_TIMEOUT_S * 1000 / POLL_MS; polls++) {
		json_auto_t *status = fetch_status(c);
		const char *current = json_get_str(status, "change");

		if (status == NULL) {
			(void)printf("the local node has stopped and is no longer responding\n");
			return CLI_OK;
		}
		if (current[0] != '\0' && strcmp(current, last) != 0) {
			(void)printf("%s\n", current);
			(void)fflush(stdout);
			(void)snprintf(last, sizeof last, "%s", current);
		}
		if (current[0] == '\0' && (last[0] != '\0' || idle++ == GRACE_POLLS))
			return report_end(status, args, n);
		sleep_ms(POLL_MS);
	}
	(void)fprintf(stderr,
	              "erlmcp-admin: the membership change is still in progress after %d s: follow "
	              "it with `cluster status`, or stop it with `cluster cancel`\n",
	              CHANGE_TIMEOUT_S);
	return CLI_FAILED;
}

/* Split a comma-separated list of names in place and append them to args. Returns the new count. */
static size_t split_names(char *list, const char *args[], size_t n)
{
	char *rest = list;
	char *name;

	while (n < ARGS_MAX && (name = strsep(&rest, ",")) != NULL) {
		if (name[0] != '\0')
			args[n++] = name;
	}
	return n;
}

/* Convert a subcommand to its API name in place: transfer-leader becomes transfer_leader. */
static const char *to_api_name(char *name)
{
	for (char *dash = strchr(name, '-'); dash != NULL; dash = strchr(dash, '-'))
		*dash = '_';
	return name;
}

static bool completes_immediately(const char *function)
{
	return strcmp(function, "transfer_leader") == 0 || strcmp(function, "cancel") == 0 ||
	       strcmp(function, "bootstrap") == 0 || strcmp(function, "readmit") == 0;
}

/* Print the reason for a rejection to stderr, wrapped if that is a terminal. */
static void print_rejection(const char *reason)
{
	struct buf b;
	const struct formatter p = {NULL, &b, false};
	/* A failed quorum check gives its counts first, and then has the label itself. */
	const char *label = strstr(reason, "; refused: ") == NULL ? "refused:" : "";

	if (!isatty(STDERR_FILENO)) {
		(void)fprintf(stderr, "%s%s%s", label, label[0] == '\0' ? "" : " ", reason);
		return;
	}
	buf_init(&b, REASON_MAX);
	buf_printf(&b, "%s", label);
	format_wrapped(&p, reason, (int)strlen(label), label[0] != '\0');
	(void)fwrite(b.base, 1, b.len, stderr);
	buf_close(&b);
}

static int submit_command(struct cli *c, const char *const *args, size_t n)
{
	const struct control_request request = {c->config.values.data_dir, "order", args, n,
	                                        COMMAND_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	code = response.exit_code;
	(void)fwrite(response.out.base, 1, response.out.len, stdout);
	(void)fflush(stdout);
	if (response.err.len > 0 && buf_text(&response.err) != NULL)
		print_rejection(buf_text(&response.err));
	return code;
}

int members_command(struct cli *c, int argc, char **argv)
{
	const char *args[ARGS_MAX];
	size_t n = 0;
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	args[n++] = to_api_name(argv[0]);
	for (int i = 1; i < argc && n < ARGS_MAX; i++) {
		if (strncmp(argv[i], "--", 2) == 0)
			continue;
		if (strcmp(args[0], "bootstrap") == 0)
			n = split_names(argv[i], args, n);
		else
			args[n++] = argv[i];
	}
	if (cli_has_flag(argc, argv, "--standby") && n < ARGS_MAX)
		args[n++] = "standby";
	if (code == CLI_OK)
		code = submit_command(c, args, n);
	if (code == CLI_OK && !completes_immediately(args[0]) &&
	    !cli_has_flag(argc, argv, "--no-wait"))
		code = wait_for_change(c, args, n);
	config_close(&c->config);
	return code;
}
