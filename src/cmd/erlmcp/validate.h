/* The `erlmcp validate` command. */
#ifndef CMD_ERLMCP_VALIDATE_H
#define CMD_ERLMCP_VALIDATE_H

struct cli;

/* Run `erlmcp validate [--json]`: check the configuration and print its problems.
 * Returns CLI_OK, CLI_CONFIG if there is an error, or CLI_FAILED if out of memory. */
int run_validate(struct cli *c);

/* Print to stderr the problems that `erlmcp validate` finds in the loaded c->config, except for
 * those that cli_print_diagnostics() prints. Gives up after a few seconds if a file hangs. */
void validate_print_problems(struct cli *c);

/* Check the loaded c->config for errors that could leave a restarted node down or serving nothing,
 * and print them to stderr. Returns CLI_OK, CLI_CONFIG if there are any, or CLI_FAILED if the check
 * dies or takes more than a few seconds. */
int validate_for_restart(struct cli *c);

/* Print to stderr the advice against running servers as root, if the caller is root. */
void validate_warn_if_root(void);

/* Like validate_print_problems(), for the servers that were applied to the running node. */
void validate_print_revision_problems(struct cli *c);

#endif
