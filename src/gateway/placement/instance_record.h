/* Replication of instance records: what the next owner of an upstream instance needs to continue it
 * (upstream/instance/remote_session.h). A record is a JSON object, stored next to the instance's
 * placement together with the epoch of the owner that wrote it. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_INSTANCE_RECORD_H
#define GATEWAY_PLACEMENT_INSTANCE_RECORD_H

#include <stdint.h>

#include "lib/base/json.h"
#include "replication/replica/ipc.h"

struct affinity_key;
struct gateway;
struct placement_key;
struct provider;

/* The record of an instance that is attached to this node. */
struct instance_record {
	struct session_id session; /* that stores it */
	uint64_t epoch;            /* of this node's placement */
	json_t *value;             /* the latest, even if it is not committed; owned; may be NULL */
	bool storing;
};

/* Return the record of provider's instance in a stored session as a new reference, which is an
 * empty object if there is none. Returns NULL if it is malformed, or if epoch is not 0 and no
 * record was written under it. */
json_t *instance_record_find(struct ipc_session session, const struct provider *provider,
                             uint64_t epoch);

/* Release a record when its instance is detached. */
void instance_record_clear(struct instance_record *record);

/* Return a new object with the records in a client's session, by upstream name, whose owner is gone
 * or may not have attached the instance. Such an owner would not notice the end of the session. */
json_t *instance_record_find_orphans(struct gateway *gw, struct ipc_session session);
/* Delete the upstream sessions in such an object, which is borrowed and may be NULL. Call this once
 * the client's session has been deleted. */
void instance_record_end_orphans(struct gateway *gw, json_t *orphans);

/* Implement upstream_set_ops.load_record and store_record for a struct gateway. */
json_t *instance_record_load(void *gateway, struct provider *p, const struct affinity_key *owner);
bool instance_record_store(void *gateway, struct provider *p, const struct affinity_key *owner,
                           json_t *value);

/* Return the record of the instance for key, or NULL if the instance is not attached to this node
 * or if session, unless NULL, shows that it has moved (placement.c). */
struct instance_record *placement_record(struct gateway *gw, const struct placement_key *key,
                                         const struct ipc_session *session);

#endif
