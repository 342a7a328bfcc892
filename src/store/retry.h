/* Commands that their client sends again, maybe to another node: known by the sequence or the
 * request id that they carry (struct command_head). */
#ifndef STORE_RETRY_H
#define STORE_RETRY_H

#include <stdbool.h>

#include "store/command.h"

struct store;

/* True when that settles the answer: it was carried out before, or must not be carried out. */
bool retry_known(const struct store *s, const struct command *cmd, struct store_answer *answer);

/* Remember what a new command was answered. ST_NOMEM. */
CHECKED enum status retry_keep(struct store *s, const struct command *cmd,
                               const struct store_answer *answer);

#endif
