/* `erlmcp-admin secret`. */
#ifndef NODE_FEATURE_SECRETS_COMMANDS_H
#define NODE_FEATURE_SECRETS_COMMANDS_H

struct cli;

/* Run c->subcommand, which is set, list or remove. Returns the exit code. */
int secret_command(struct cli *c);

#endif
