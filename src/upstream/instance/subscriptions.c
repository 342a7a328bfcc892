/* An acknowledged subscription follows its instance to another node. It can be lost if that node
 * reaches 16,384 instances of the upstream. */
#include "upstream/instance/subscriptions.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/principal.h"
#include "mcp/catalog.h"
#include "mcp/client/client.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"
#include "upstream/instance/login.h"
#include "upstream/instance/state.h"

/* Per instance. So that the others cannot lock it out, each principal may have
 * SUBSCRIPTIONS_GUARANTEED even if that exceeds the limit. */
enum { SUBSCRIPTIONS_MAX = 16384, SUBSCRIPTIONS_GUARANTEED = 256 };

static void send_subscription(struct instance *inst, const char *uri, bool subscribe)
{
	if (subscribe && login_is_missing(inst)) /* it is sent at the next start with a login */
		return;
	mcp_client_set_subscription(inst->client, uri, subscribe,
	                            upstream_set_now_ms(inst->upstream->set));
}

/* Remove uri from a principal's set, if it is there. uri may be the key in that set. */
static void drop_subscription(struct instance *inst, json_t *own, const char *uri)
{
	json_t *holders = json_object_get(inst->subscriptions, uri);

	if (json_object_get(own, uri) == NULL)
		return;
	if (json_integer_value(holders) > 1) {
		(void)json_integer_set(holders, json_integer_value(holders) - 1);
	} else {
		if (instance_is_ready(inst))
			send_subscription(inst, uri, false);
		(void)json_object_del(inst->subscriptions, uri);
	}
	(void)json_object_del(own, uri);
}

static bool is_at_subscription_limit(const struct instance *inst, const char *principal, size_t n)
{
	if (n >= UPSTREAM_USER_SUBSCRIPTIONS_MAX && principal_is_user(principal, strlen(principal)))
		return true;
	return n >= SUBSCRIPTIONS_GUARANTEED &&
	       json_object_size(inst->subscriptions) >= SUBSCRIPTIONS_MAX;
}

/* An instance with several clients stays subscribed after they have left, so the principal's least
 * recently requested subscription is dropped at the limit. */
static void add_subscription(struct instance *inst, const char *principal, json_t *own,
                             const char *uri)
{
	const bool repeated = json_object_del(own, uri) == 0; /* it moves to the end */
	const json_int_t holders = json_get_int(inst->subscriptions, uri);

	if (!repeated && is_at_subscription_limit(inst, principal, json_object_size(own)))
		drop_subscription(inst, own, json_object_iter_key(json_object_iter(own)));
	if (json_object_set_new(own, uri, json_true()) == 0 && !repeated)
		(void)json_object_set_new(inst->subscriptions, uri, json_integer(holders + 1));
	if (instance_is_ready(inst))
		send_subscription(inst, uri, true);
}

void instance_set_subscription(struct instance *inst, const char *principal, const char *uri,
                               bool subscribe)
{
	json_t *own = json_object_get(inst->subscribers, principal);

	if (own == NULL) {
		own = json_object();
		if (json_object_set_new_nocheck(inst->subscribers, principal, own) != 0)
			return;
	}
	if (subscribe)
		add_subscription(inst, principal, own, uri);
	else
		drop_subscription(inst, own, uri);
}

void instance_restore_subscriptions(struct instance *inst)
{
	const char *uri;
	json_t *holders;

	json_object_foreach (inst->subscriptions, uri, holders)
		send_subscription(inst, uri, true);
}

/* The subscriptions of an instance with several clients are not replayed to a new owner, but remain
 * in effect in a continued session. Only the upstream knows them, so their rate is limited. */
static bool is_subscribed(const struct instance *inst, const char *uri)
{
	enum { INHERITED_PER_TICK_MAX = 16 };
	const bool has_several_clients =
	    inst->role != INSTANCE_ASSIGNED || inst->owner.is_principal;

	if (json_object_get(inst->subscriptions, uri) != NULL)
		return true;
	if (!inst->remote.continued || !has_several_clients)
		return false;
	return uri != NULL && strlen(uri) <= CATALOG_NAME_MAX &&
	       json_object_size(inst->updated_uris) < INHERITED_PER_TICK_MAX &&
	       upstream_allows(inst->upstream->config, CATALOG_RESOURCE, uri);
}

void instance_note_resource_update(struct instance *inst, const char *uri)
{
	if (is_subscribed(inst, uri))
		(void)json_object_set_new(inst->updated_uris, uri, json_true());
}

/* Each resource update reaches all nodes through the Raft log, so updates are coalesced and
 * published once per tick (ten times per second). */
void instance_flush_resource_updates(struct instance *inst)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;
	const char *uri;
	json_t *value;

	json_object_foreach (inst->updated_uris, uri, value)
		ops->on_notification(ops->arg, &inst->upstream->provider,
		                     inst->role == INSTANCE_ASSIGNED ? &inst->owner : NULL,
		                     json_pack("{s:s}", "uri", uri));
	json_object_clear(inst->updated_uris);
}
