/* Calls that wait for their user's stored credential (core/user_credential.h). They do not have an
 * instance yet. */
#ifndef UPSTREAM_INSTANCE_CREDENTIAL_H
#define UPSTREAM_INSTANCE_CREDENTIAL_H

struct affinity_key;
struct call;
struct upstream;

/* Starts a call. credential is borrowed, and NULL if the upstream needs none or the caller has no
 * identity. */
typedef void (*credential_ready_cb)(struct upstream *up, struct call *call, const char *credential);

/* Obtain the credential for a call and pass it to on_ready, or else finish the call. Either can
 * happen before this returns. */
void credential_await(struct upstream *up, struct call *call, credential_ready_cb on_ready);
/* Forget a canceled call. Returns false if it is not waiting. */
bool credential_cancel(struct upstream *up, const struct call *call);
/* Return whether a call for the instance of key is waiting. */
bool credential_is_awaited(const struct upstream *up, const struct affinity_key *key);
/* Send the calls that wait for the instance of key to its new owner. */
void credential_relocate(struct upstream *up, const struct affinity_key *key);

#endif
