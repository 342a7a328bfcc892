/* Detects that a part of the configuration differs between nodes. Each node sends a digest of it to
 * its peers once per second. HTTP thread only. */
#ifndef GATEWAY_CORE_CONFIG_DRIFT_H
#define GATEWAY_CORE_CONFIG_DRIFT_H

#include <stdbool.h>
#include <stdint.h>

#include "gateway/frontend/frontend.h"

enum { CONFIG_DIGEST_BYTES = 32 };

/* A peer whose digest differed from this node's when it last reported it. Times are monotonic. */
struct config_difference {
	uint64_t process; /* 0 if the slot is free */
	int64_t since_us;
	int64_t seen_us;
};

/* The comparison of one part of the configuration. The owner sets the first three fields and zeroes
 * the rest. */
struct config_drift {
	uint8_t message_type; /* first byte of the peer messages */
	int64_t grace_us;     /* how long a difference is tolerated, to allow for a rollout */
	/* This node's digest, which the owner keeps current. All zeros if nothing is configured. */
	uint8_t digest[CONFIG_DIGEST_BYTES];
	int64_t announced_us;
	struct config_difference differences[MEMBERS_MAX];
};

/* Record the digest that a node process reported. Returns true if it differs. Does no I/O. */
bool config_drift_record(struct config_drift *d, uint64_t from,
                         const uint8_t digest[CONFIG_DIGEST_BYTES], int64_t now_us);
/* Return true if a peer that still reports has differed for the grace period. Does no I/O. */
bool config_drift_is_overdue(struct config_drift *d, int64_t now_us);

/* Handle a message of d->message_type from a node process. A malformed one is ignored. */
void config_drift_on_message(struct config_drift *d, struct frontend *f, uint64_t from,
                             struct bytes_view message);
/* Send the digest to all peers if that is due. Call on every tick. */
void config_drift_announce(struct config_drift *d, struct frontend *f);

#endif
