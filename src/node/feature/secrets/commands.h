/* `erlmcp-admin secret`. */
#ifndef NODE_FEATURE_SECRETS_COMMANDS_H
#define NODE_FEATURE_SECRETS_COMMANDS_H

struct cli;

/* Run the subcommand in argv[0], which is set, list or remove. Returns the exit code. */
int secret_command(struct cli *c, int argc, char **argv);

#endif
