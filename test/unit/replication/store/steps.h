/* Test helpers that each encode one command, apply it to a store and return the decoded result.
 * Sessions are identified by a small number; see make_id(). */
#ifndef UNIT_STORE_STEPS_H
#define UNIT_STORE_STEPS_H

#include "replication/store/command.h"
#include "replication/store/store.h"

/* Origin sequence number of the last command. Restore an earlier value to repeat commands. */
extern uint64_t steps_seq;

/* Derive a deterministic session ID from a small number. */
struct session_id make_id(unsigned number);

/* Return a command header with log time now_ms and the next origin sequence number. */
struct command_header header_at(int64_t now_ms);

/* Create an empty store that is ready to accept commands. The caller frees it with store_free(). */
struct store *new_store(void);

/* Apply the encoded command at the next log index, empty the buffer and return the decoded result.
 * Fails the test if the command is malformed. */
struct store_reply apply(struct store *s, struct buf *command);

/* Create session make_id(number) with attributes a, using command header h. */
struct store_reply create_with_header(struct store *s, const struct command_header *h,
                                      unsigned number, const struct session_attrs *a);

/* Create session make_id(number) with attributes a, at log time 1000 ms. */
struct store_reply create(struct store *s, unsigned number, const struct session_attrs *a);

/* Return a command key, without a revision check, that borrows the string text. */
struct command_key make_key(const char *text);

/* Set key to "v" in session make_id(number), using command header h. */
struct store_reply put_with_header(struct store *s, const struct command_header *h, unsigned number,
                                   const struct command_key *key);

/* Set key to "v" in session make_id(number), at log time 2000 ms. */
struct store_reply put_key(struct store *s, unsigned number, const struct command_key *key);

/* Remove key from session make_id(number), at log time 2000 ms. */
struct store_reply unset_key(struct store *s, unsigned number, const struct command_key *key);

/* Transfer session make_id(number) to owner, which starts a new epoch. */
struct store_reply claim(struct store *s, const struct command_header *h, unsigned number,
                         uint64_t owner);

/* Apply a command that raises the store's state version. */
struct store_reply upgrade(struct store *s, uint32_t version);

/* Apply a command that records a digest checkpoint. */
struct store_reply take_checkpoint(struct store *s);

#endif
