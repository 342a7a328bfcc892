/* The node's copy of secrets_key_file. */
#ifndef FEATURE_SECRETS_KEY_FILE_H
#define FEATURE_SECRETS_KEY_FILE_H

#include <stdbool.h>

#include "vault/keyring.h"

/* Return whether secrets_key_file is set. Call it from a start hook or later, on any thread. */
bool secrets_are_enabled(void);

/* Return the keys, valid until the current callback returns. Returns NULL if secrets_key_file is
 * not set, or is missing or wrong; the node has then raised an alarm, and a request that needs a
 * key gets status 503. keyring_seal() and keyring_unseal() accept NULL. HTTP thread only. */
const struct keyring *secrets_keyring(void);

#endif
