/* The instances of one upstream: which client has which, and the one that discovers its lists. */
#ifndef UPSTREAM_INSTANCE_ASSIGNMENT_H
#define UPSTREAM_INSTANCE_ASSIGNMENT_H

#include <stdint.h>

#include "upstream/core/options.h"

struct affinity_key;
struct call_context;
struct instance;
struct upstream;

/* Return the instance that serves key, otherwise an unassigned spare, otherwise NULL. A detached
 * instance is never returned. */
struct instance *upstream_find_instance(struct upstream *up, const struct affinity_key *key);
/* Find or create the instance for key, without starting it. Returns NULL if there is no capacity.
 */
struct instance *upstream_assign_instance(struct upstream *up, const struct affinity_key *key);
/* Return the instance for key, ready to take calls, or NULL with a message in ret_reason. context
 * identifies the caller, and is zero if there is none. credential is as in credential_ready_cb. */
struct instance *upstream_start_instance(struct upstream *up, const struct affinity_key *key,
                                         const struct call_context *context, const char *credential,
                                         char ret_reason[UPSTREAM_REASON_MAX]);
/* Like upstream_start_instance(), for the upstream's companion (companion.h). */
struct instance *upstream_start_companion(struct upstream *up,
                                          char ret_reason[UPSTREAM_REASON_MAX]);

/* Charge a client's instance to principal, which is copied, unless it has one. */
void instance_set_principal(struct instance *inst, const char *principal);
/* Compute the values for user (config/user_values.h), which is NULL if the caller has no identity,
 * and keep them in the client's instance. Without a stored secret, files are read at most once per
 * second. If the values have changed, the instance is retired, or replaced if it is busy with an
 * old stored secret. Returns the instance to use, or NULL with a message in reason
 * (UPSTREAM_REASON_MAX bytes). */
struct instance *instance_update_user_values(struct instance *inst, const char *user,
                                             const char *credential, char *reason);
/* Retire the instance, which cannot start again until a call has supplied its user's values. */
void instance_drop_user_values(struct instance *inst);
/* Stop an idle instance for good, and release its slot. The next upstream_tick() frees it. */
void instance_end(struct instance *inst);

/* Run discovery and the periodic work of the upstream's instances. now_ms is monotonic time. */
void upstream_tick(struct upstream *up, int64_t now_ms);
/* Retire all instances after a change of the settings; see instance_retire(). Idle HTTP sessions
 * end in turns if has_same_url. Otherwise they end at once, because they could send new credentials
 * to a server that is no longer trusted. */
void upstream_retire_instances(struct upstream *up, bool has_same_url);
/* Stop and free all instances, which must be idle, when the upstream is torn down. */
void upstream_free_instances(struct upstream *up);

/* Return the lister (login.h) that is loading the lists of key, or NULL. */
struct instance *upstream_find_lister(const struct upstream *up, const struct affinity_key *key);
/* Start that lister with the user's stored token, unless it exists. The upstream must need a login.
 */
void upstream_start_lister(struct upstream *up, const struct affinity_key *key, const char *user);

#endif
