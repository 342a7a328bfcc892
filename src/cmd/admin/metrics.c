#include "cmd/admin/metrics.h"

#include <stdio.h>

#include "node/cli/cli.h"
#include "telemetry/metrics/metrics_table.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	TEXT_MAX = 1024 * 1024, /* ample for the metrics reference */
};

static int print_reference(void)
{
	AUTO_BUF b = buf_with_limit(TEXT_MAX);
	int code = CLI_FAILED;

	metrics_print_reference(&b);
	if (buf_status(&b) == ST_OK && fwrite(b.base, 1, b.len, stdout) == b.len)
		code = CLI_OK;
	else
		(void)fprintf(stderr, "erlmcp-admin: %s\n", status_text(b.st));
	return code;
}

int metrics_command(struct cli *c)
{
	int code;

	if (cli_flag_is_set(c, "--reference"))
		return print_reference();
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = cli_relay(c, "metrics", c->args, c->n_args, REQUEST_TIMEOUT_MS);
	return code;
}
