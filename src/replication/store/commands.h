/* Execution of store commands that have passed deduplication. */
#ifndef REPLICATION_STORE_COMMANDS_H
#define REPLICATION_STORE_COMMANDS_H

#include "replication/store/command.h"
#include "replication/store/internal.h"

/* Execute cmd against the store. The caller initializes *reply with RESULT_OK and the command's
 * object ID. Returns ST_OK with the outcome in *reply, even if the command is rejected, or
 * ST_NOMEM, which is fatal. */
CHECKED enum status command_execute(struct store *s, const struct command *cmd,
                                    struct store_reply *reply);

/* Handler that applies one type of command to the store. Returns ST_OK with the outcome in *reply,
 * even if the command is rejected, or ST_NOMEM, which is fatal. */
typedef enum status (*command_cb)(struct store *s, const struct command *cmd,
                                  struct store_reply *reply);

/* Return whether cmd may access object o. A command with GUARD_PRINCIPAL may access only the
 * sessions of the authenticated identity named in its header. */
bool command_permitted(struct object *o, const struct command *cmd);

/* Return the session that cmd targets, which the store owns. Returns NULL, with the reason in
 * *reply, if it does not exist or does not have the principal or ownership epoch that the command's
 * header requires. */
struct session *command_session(const struct store *s, const struct command *cmd,
                                struct store_reply *reply);

/* Return the maximum size of cmd's value in bytes: the store's configured limit if it was uploaded,
 * or INLINE_VALUE_MAX if it is inline. */
size_t command_value_max(const struct store *s, const struct command *cmd);

/* Attach the uploaded value that cmd refers to, and remove the upload from the store even if it is
 * incomplete. cmd holds a reference to the value until upload_release(). The result is RESULT_OK on
 * success or if cmd uses no upload, RESULT_NO_UPLOAD if it does not exist, and
 * RESULT_UPLOAD_INCOMPLETE for missing parts or a checksum mismatch. */
struct store_reply upload_consume(struct store *s, struct command *cmd);

/* Release the blob reference that upload_consume() attached to cmd, if any. */
void upload_release(struct command *cmd);

/* Execute COMMAND_UPLOAD: store one part of a value, creating the upload if necessary. The reply's
 * detail is the number of parts still missing. Returns ST_OK or ST_NOMEM. */
CHECKED enum status execute_upload(struct store *s, const struct command *cmd,
                                   struct store_reply *reply);

/* Execute COMMAND_UPLOAD_DELETE: discard an upload, or report RESULT_NO_UPLOAD in *reply. */
CHECKED enum status execute_upload_delete(struct store *s, const struct command *cmd,
                                          struct store_reply *reply);

/* Execute COMMAND_APPEND: add an event to a session's stored event stream, creating the stream if
 * necessary. On success, reply->detail is the event's number. Returns ST_OK with the outcome in
 * *reply, even if the command is rejected, or ST_NOMEM. */
CHECKED enum status execute_append(struct store *s, const struct command *cmd,
                                   struct store_reply *reply);

/* Execute COMMAND_TRIM: remove a stream's events up to a given number. The outcome is stored in
 * *reply. */
CHECKED enum status execute_trim(struct store *s, const struct command *cmd,
                                 struct store_reply *reply);

/* Execute COMMAND_CLOSE: delete an event stream of a session. The outcome is stored in *reply. */
CHECKED enum status execute_close(struct store *s, const struct command *cmd,
                                  struct store_reply *reply);

#endif
