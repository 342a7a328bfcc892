/* An upstream as a provider (upstream/provider/provider.h): the callbacks through which the gateway
 * places its instances and starts calls. */
#ifndef UPSTREAM_PROVIDER_H
#define UPSTREAM_PROVIDER_H

#include <stdint.h>

struct affinity_key;
struct provider;
struct upstream;
struct upstream_config;
struct upstream_set;

/* Create an upstream that is not in set->upstreams yet. It takes ownership of config. */
struct upstream *upstream_new(struct upstream_set *set, struct upstream_config *config);
/* Unlink an upstream from its set and free it. It must have no instances. */
void upstream_free(struct upstream *up);

/* Return whether provider is an upstream rather than another kind of provider. */
bool provider_is_upstream(const struct provider *provider);
/* Return the "callsPerMinute" of an upstream, and store its borrowed name in *ret_name. Returns 0
 * if it has no limit, or the provider is not an upstream. */
uint32_t provider_calls_per_minute(const struct provider *provider, const char **ret_name);

/* What a draining node owes an instance; see upstream/instance/handover.h. */
enum upstream_handover {
	HANDOVER_OPTIONAL,   /* its next call can find it an owner as well */
	HANDOVER_DUE,        /* it should have a new owner before this node exits */
	HANDOVER_AFTER_PING, /* likewise, but this is a bad moment to move it */
};

/* Return what a drain owes the instance of key. provider may be of any kind. */
enum upstream_handover upstream_get_handover(struct provider *provider,
                                             const struct affinity_key *key);

struct call;

/* Return whether an unfinished call of an upstream has been sent to the server, as opposed to
 * waiting for a credential, a process or a session. */
bool upstream_has_sent_call(const struct call *call);

#endif
