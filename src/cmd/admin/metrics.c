#include "cmd/admin/metrics.h"

#include <stdio.h>
#include <string.h>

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

int metrics_command(struct cli *c, int argc, char **argv)
{
	const char *args[1];
	size_t n = 0;
	int code;

	if (cli_has_flag(argc, argv, "--reference"))
		return print_reference();
	for (int i = 0; i < argc; i++) {
		if (strncmp(argv[i], "--", 2) != 0 && n == 0)
			args[n++] = argv[i];
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = cli_relay(c, "metrics", args, n, REQUEST_TIMEOUT_MS);
	config_close(&c->config);
	return code;
}
