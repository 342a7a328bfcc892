/* What commands do to the store, once it is settled that they are new. */
#ifndef STORE_COMMANDS_H
#define STORE_COMMANDS_H

#include "store/command.h"
#include "store/internal.h"

/* Fills answer, whose result is OK and whose id is the command's so far. ST_NOMEM is fatal. */
CHECKED enum status command_carry_out(struct store *s, const struct command *cmd,
                                      struct store_answer *answer);

typedef enum status (*command_cb)(struct store *s, const struct command *cmd,
                                  struct store_answer *answer);

/* Whether the object belongs to whom the command names, if it names anybody. */
bool command_permitted(struct object *o, const struct command *cmd);

/* The command's session if its guards hold; else NULL and answer says why. */
struct session *command_session(const struct store *s, const struct command *cmd,
                                struct store_answer *answer);

/* How long the command's large text may be: as the state's limit says if it came as an upload. */
size_t command_text_max(const struct store *s, const struct command *cmd);

/* Give the command the text of the upload that it names, which is gone then, complete or not; held
 * until upload_release(). OK also if it names none. */
struct store_answer upload_take(struct store *s, struct command *cmd);
void upload_release(struct command *cmd);

/* Large texts on their way: commands_upload.c. */
CHECKED enum status do_upload(struct store *s, const struct command *cmd,
                              struct store_answer *answer);
CHECKED enum status do_upload_delete(struct store *s, const struct command *cmd,
                                     struct store_answer *answer);

/* Event stream commands, implemented in commands_parts.c. */
CHECKED enum status do_append(struct store *s, const struct command *cmd,
                              struct store_answer *answer);
CHECKED enum status do_trim(struct store *s, const struct command *cmd,
                            struct store_answer *answer);
CHECKED enum status do_close(struct store *s, const struct command *cmd,
                             struct store_answer *answer);

#endif
