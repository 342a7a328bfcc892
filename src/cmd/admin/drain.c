#include "cmd/admin/drain.h"

#include <stdio.h>
#include <time.h>

#include "lib/base/json.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/feature/debugging/commands.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	POLL_MS = 100,
	KEEP_WAITING = -1,
};

/* Return the exit code for the node's status document, or KEEP_WAITING. */
static int evaluate_status(const json_t *status)
{
	const json_t *drain = json_object_get(status, "drain");
	const char *node = json_get_str(status, "node");

	if (!json_is_object(drain)) {
		(void)fprintf(stderr, "erlmcp-admin: draining of %s was canceled\n", node);
		return CLI_FAILED;
	}
	if (json_get_bool(drain, "drained")) {
		(void)printf("%s is drained. Stop it, or undo this with `erlmcp-admin drain "
		             "--cancel`.\n",
		             node);
		return CLI_OK;
	}
	if (json_get_int(drain, "left_ms") > 0)
		return KEEP_WAITING;
	(void)fprintf(stderr,
	              "erlmcp-admin: %s still has %lld call(s), %lld request(s) and %lld upstream "
	              "instance(s) after the wait. It keeps draining: run this command again "
	              "to wait longer, or undo it with --cancel\n",
	              node, json_get_int(drain, "calls"), json_get_int(drain, "requests"),
	              json_get_int(drain, "instances"));
	return CLI_FAILED;
}

static int poll_status(struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	json_auto_t *status = NULL;
	int code = CLI_FAILED;

	if (cli_request(c, &request, &response) != CLI_OK)
		return CLI_DOWN;
	status = json_parse(buf_view(&response.out));
	if (status != NULL)
		code = evaluate_status(status);
	else
		(void)fprintf(stderr, "erlmcp-admin: invalid status response from the node\n");
	return code;
}

/* The node's deadline bounds the loop. */
static int wait_until_drained(struct cli *c)
{
	const struct timespec pause = {0, POLL_MS * 1000000L};
	int code;

	for (int polls = 0; (code = poll_status(c)) == KEEP_WAITING; polls++) {
		if (polls == AWAITED_CALLS_DELAY_MS / POLL_MS)
			debugging_print_awaited_calls(
			    c, "If you interrupt this command, the node keeps draining.");
		(void)nanosleep(&pause, NULL);
	}
	return code;
}

int drain_command(struct cli *c)
{
	const bool cancel = cli_flag_is_set(c, "--cancel");
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = cli_relay(c, cancel ? "drain-cancel" : "drain", NULL, 0, REQUEST_TIMEOUT_MS);
	if (code == CLI_OK && !cancel && !cli_flag_is_set(c, "--no-wait"))
		code = wait_until_drained(c);
	return code;
}
