/* The `erlmcp init` command. */
#ifndef CMD_ERLMCP_INIT_H
#define CMD_ERLMCP_INIT_H

struct cli;

#define INIT_ARGS                                                                      \
	"DIRECTORY [--run] [--config FILE] [--name NAME] [--remove HOST] [--restart] " \
	"[--restore FILE] [HOST...]"

/* Run `erlmcp init`: read the servers file, and replace this process with
 * scripts/init-deployment.sh. Returns an exit code only after printing an error. */
int run_init(struct cli *c);

#endif
