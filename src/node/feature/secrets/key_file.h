/* The node's copy of secrets_key_file, and the cluster's choice of the key that seals.
 *
 * Each node reports its newest key in a replicated table. That key starts to seal once all nodes
 * have reported it. A file that lacks the key that seals is wrong, and is not used at all.
 *
 * A node without the setting withdraws its report. It must not store plaintext while another node
 * has one, so encryption starts with the first node that has a key and ends with the last. */
#ifndef NODE_FEATURE_SECRETS_KEY_FILE_H
#define NODE_FEATURE_SECRETS_KEY_FILE_H

#include "auth/vault/keyring.h"
#include "gateway/core/sealing.h"

struct frontend;
struct uv_loop_s;

/* Return whether secrets_key_file is set. Any thread, after this feature's start hook. */
bool secrets_are_enabled(void);

/* Return the keys, valid until the current callback returns. Returns NULL if secrets_key_file is
 * not set, or is missing or wrong; the node has then raised an alarm, and a request that needs a
 * key gets status 503. keyring_seal() and keyring_unseal() accept NULL. HTTP thread only. */
const struct keyring *secrets_keyring(void);

/* Implement gateway_config.sealing_keys. HTTP thread only. */
struct sealing_keys secrets_sealing_keys(void);

/* --- For this feature ------------------------------------------------------------------------ */

/* Read a key file into text, which this initializes, and parse it. On failure, *ret_cause is a
 * static description. Call key_file_wipe() in either case. Any thread. */
CHECKED enum status key_file_read(const char *path, struct buf *text, struct keyring *ret,
                                  const char **ret_cause);
/* Erase and free text, and erase keyring unless it is NULL. */
void key_file_wipe(struct buf *text, struct keyring *keyring);

/* Set the file's path, or NULL, and this node's name, both borrowed, before the HTTP thread starts.
 */
void key_file_configure(const char *path, const char *node);
/* Load the file from a service's open callback. An unusable file is not an error. */
void key_file_open(struct frontend *f, struct uv_loop_s *loop);
/* Reload the file if it has changed, and advance a rotation. Returns true if secrets_keyring() may
 * have changed since the last call. */
bool key_file_tick(void);
/* Raise or clear the alarm. missing_id is that of a key that stored secrets need, or NULL. */
void key_file_set_alarm(const char *missing_id);
/* Stop watching the file, while the loop still runs. */
void key_file_stop_watching(void);
/* Erase the keys, after the HTTP thread has ended. */
void key_file_close(void);

/* Return the text of the alarm that key_file_set_alarm() has raised, or NULL. */
const char *key_file_problem(void);

#endif
