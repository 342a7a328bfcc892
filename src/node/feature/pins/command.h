/* `erlmcp-admin pin`, which writes a pin file or shows what differs from the pins in force. */
#ifndef NODE_FEATURE_PINS_COMMAND_H
#define NODE_FEATURE_PINS_COMMAND_H

#include "node/cli/command.h"

/* The feature's commands, followed by a zero entry. */
extern const struct cli_command pin_commands[];

#endif
