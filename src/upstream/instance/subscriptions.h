/* The resource subscriptions of an instance. The caller processes the instance's events afterward,
 * which sends the requests. */
#ifndef UPSTREAM_INSTANCE_SUBSCRIPTIONS_H
#define UPSTREAM_INSTANCE_SUBSCRIPTIONS_H

struct instance;

/* Subscribe a principal to updates of the upstream resource uri, or unsubscribe it. This may drop
 * the principal's oldest subscription, but never that of another. Subscriptions are restored when
 * the instance restarts. */
void instance_set_subscription(struct instance *inst, const char *principal, const char *uri,
                               bool subscribe);
/* Subscribe again, after a handshake. */
void instance_restore_subscriptions(struct instance *inst);

/* Record that the upstream has updated uri, if a client is subscribed to it. */
void instance_note_resource_update(struct instance *inst, const char *uri);
/* Pass the recorded updates to the gateway. Call this once per tick. */
void instance_flush_resource_updates(struct instance *inst);

#endif
