/* `erlmcp-admin key` and `erlmcp-admin user`: API keys and blocked users. */
#ifndef NODE_FEATURE_KEYS_COMMANDS_H
#define NODE_FEATURE_KEYS_COMMANDS_H

#include "node/cli/cli.h"

/* The commands `key` and `user`. `key create` prints only the new key on stdout. */
extern const struct cli_command key_commands[];

#endif
