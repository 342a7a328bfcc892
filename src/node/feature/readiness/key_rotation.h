/* Tells `status` how far a rotation of secrets_key_file has come. HTTP thread only. */
#ifndef NODE_FEATURE_READINESS_KEY_ROTATION_H
#define NODE_FEATURE_READINESS_KEY_ROTATION_H

#include <stdint.h>

#include "auth/vault/keyring.h"

struct gateway;

/* Initially all zero. */
struct key_rotation {
	int64_t next_check_us; /* monotonic */
	char sealing_id[KEYRING_ID_LEN + 1];
	int64_t sealing_since_ms; /* Unix time at which this node first saw that key seal */
	char text[240];           /* empty unless the key file has several keys */
};

/* Update rotation->text from this node's copies of the tables, at most once per second. */
void key_rotation_update(struct key_rotation *rotation, const struct gateway *gw);

#endif
