#include "gateway/placement/policy.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/core/sealing.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "lib/base/alloc.h"
#include "lib/base/peer_table.h"
#include "upstream/catalog.h"
#include "upstream/upstream.h"

/* An advertisement is a header (the type byte, then enum acceptance) followed by a
 * list with one entry per upstream: u8 enum upstream_capacity, u16 length and the name. The list
 * starts with an entry without a name, for the built-in providers. */
enum { HEADER_BYTES = 2, LIST_BYTES_MAX = 1 << 20 };

/* Which work a node wants. A value that a node does not know counts as ACCEPTS_NONE. */
enum acceptance { ACCEPTS_NONE, ACCEPTS_ALL, ACCEPTS_READS };

/* How suitable a node is for a new instance, from best to worst. */
enum rank {
	RANK_HAS_ROOM,
	RANK_WOULD_EVICT,
	RANK_FAILED_EARLIER,
	RANK_READ_ONLY,
	RANK_DRAINING,
	RANK_FULL,
	RANK_FAILING
};

/* What this node has exchanged with one other process. */
struct peer {
	struct peer_entry entry; /* touched on every tick while the process serves */
	uint64_t sent_version;   /* of the last advertisement sent to it, or 0 */
	enum acceptance accepting;
	struct buf list; /* empty until it has advertised */
};

struct placement_policy {
	struct frontend *frontend;
	enum acceptance accepting;
	struct buf list;         /* this node's upstreams, as advertised */
	struct buf next_list;    /* being collected for the next tick */
	uint64_t version;        /* incremented when accepting or list changes */
	uint64_t advertisements; /* received */
	struct peer_table peers;
};

struct placement_policy *placement_policy_new(struct frontend *f)
{
	struct placement_policy *policy = xcalloc(1, sizeof *policy);

	policy->frontend = f;
	policy->version = 1;
	buf_init(&policy->list, LIST_BYTES_MAX);
	buf_init(&policy->next_list, LIST_BYTES_MAX);
	return policy;
}

void placement_policy_free(struct placement_policy *policy)
{
	if (policy == NULL)
		return;
	peer_table_close(&policy->peers);
	buf_close(&policy->list);
	buf_close(&policy->next_list);
	free(policy);
}

/* --- Advertisements -------------------------------------------------------------------------- */

static void release_peer(void *entry)
{
	buf_close(&((struct peer *)entry)->list);
}

static struct peer *get_or_create_peer(struct placement_policy *policy, uint64_t process)
{
	struct peer *peer = peer_table_touch(&policy->peers, process,
	                                     frontend_now_us(policy->frontend), sizeof *peer);

	peer->entry.release = release_peer;
	return peer;
}

static void send_advertisement(const struct placement_policy *policy, struct peer *peer)
{
	const uint8_t header[] = {PLACEMENT_ADVERTISEMENT, (uint8_t)policy->accepting, 0, 0, 0};

	if (frontend_peer_send(policy->frontend, peer->entry.process,
	                       (struct bytes_view){header, sizeof header},
	                       buf_view(&policy->list)) == ST_OK)
		peer->sent_version = policy->version;
}

static void update_peers(struct placement_policy *policy)
{
	uint64_t serving[MEMBERS_MAX];
	const size_t n = frontend_peer_list(policy->frontend, serving, MEMBERS_MAX);

	for (size_t i = 0; i < n; i++) {
		struct peer *peer = get_or_create_peer(policy, serving[i]);

		if (peer->sent_version != policy->version)
			send_advertisement(policy, peer);
	}
}

/* A built-in provider without affinity has the entry without a name, which always has room. */
static const char *name_of(const struct provider *provider)
{
	if (provider->affinity != NULL)
		return provider->affinity->name;
	return provider_is_upstream(provider) ? upstream_name(provider) : "";
}

void placement_policy_add_upstream(struct placement_policy *policy, const struct provider *provider)
{
	buf_u8(&policy->next_list, (uint8_t)upstream_get_capacity(provider));
	buf_text16(&policy->next_list, name_of(provider));
}

/* Return the capacity field of an upstream in an advertised list, or NULL if it is not listed. */
static uint8_t *find_capacity(const struct buf *list, const char *name)
{
	struct cursor c = cursor_of(list->base, list->len);
	const uint8_t *capacity;
	const uint8_t *listed;
	uint16_t len;

	while (cursor_bytes(&c, 1, &capacity) == ST_OK && cursor_u16(&c, &len) == ST_OK &&
	       cursor_bytes(&c, len, &listed) == ST_OK) {
		if (len == strlen(name) && memcmp(listed, name, len) == 0)
			return list->base + (capacity - list->base);
	}
	return NULL;
}

void placement_policy_tick(struct placement_policy *policy)
{
	const struct buf next = policy->next_list;

	if (buf_status(&next) == ST_OK &&
	    (next.len != policy->list.len ||
	     (next.len > 0 && memcmp(next.base, policy->list.base, next.len) != 0))) {
		policy->next_list = policy->list;
		policy->list = next;
		policy->version++;
	}
	buf_reset(&policy->next_list);
	update_peers(policy);
}

/* A node whose disk hangs may keep serving for a while, but can fail its calls at any time. */
static enum acceptance local_acceptance(const struct placement_policy *policy)
{
	const struct gateway *gw = gateway_of(policy->frontend);

	if (frontend_is_draining(policy->frontend) || frontend_disk_is_hung(policy->frontend) ||
	    !sealing_is_available(gw))
		return ACCEPTS_NONE;
	return audit_log_rejects_calls(gw->audit) ? ACCEPTS_READS : ACCEPTS_ALL;
}

bool placement_policy_refuses_writes(const struct placement_policy *policy)
{
	const struct gateway *gw = gateway_of(policy->frontend);

	return !sealing_is_available(gw) || audit_log_rejects_calls(gw->audit);
}

void placement_policy_update_accepting(struct placement_policy *policy, bool catalog_ready)
{
	const enum acceptance accepting = catalog_ready ? local_acceptance(policy) : ACCEPTS_NONE;

	if (accepting == policy->accepting)
		return;
	policy->accepting = accepting;
	policy->version++;
	update_peers(policy);
}

void placement_policy_receive(struct placement_policy *policy, uint64_t from,
                              struct bytes_view message)
{
	struct peer *peer;

	if (message.len < HEADER_BYTES)
		return;
	policy->advertisements++;
	peer = get_or_create_peer(policy, from);
	peer->accepting = message.at[1] <= ACCEPTS_READS ? message.at[1] : ACCEPTS_NONE;
	buf_close(&peer->list);
	buf_init(&peer->list, LIST_BYTES_MAX);
	buf_bytes(&peer->list, message.at + HEADER_BYTES, message.len - HEADER_BYTES);
}

void placement_policy_on_reset(struct placement_policy *policy, uint64_t process)
{
	struct peer *peer = get_or_create_peer(policy, process);

	peer->sent_version = 0;
	send_advertisement(policy, peer);
}

/* --- Choosing a node ------------------------------------------------------------------------- */

/* Advertise a change of one upstream's capacity without waiting for the next tick. */
static void advertise_capacity(struct placement_policy *policy, const char *name, uint8_t capacity)
{
	uint8_t *advertised = find_capacity(&policy->list, name);

	if (advertised == NULL || *advertised == capacity)
		return;
	*advertised = capacity;
	policy->version++;
	update_peers(policy);
}

static enum rank rank_of(unsigned capacity, enum acceptance accepting)
{
	if (capacity >= UPSTREAM_START_FAILING && capacity != UPSTREAM_FAILED_EARLIER)
		return RANK_FAILING;
	if (capacity == UPSTREAM_NO_ROOM)
		return RANK_FULL;
	if (accepting != ACCEPTS_ALL)
		return accepting == ACCEPTS_READS ? RANK_READ_ONLY : RANK_DRAINING;
	if (capacity == UPSTREAM_FAILED_EARLIER)
		return RANK_FAILED_EARLIER;
	return capacity == UPSTREAM_HAS_ROOM ? RANK_HAS_ROOM : RANK_WOULD_EVICT;
}

static enum rank rank_of_peer(const struct placement_policy *policy, uint64_t process,
                              const struct provider *provider)
{
	const char *name = name_of(provider);
	const struct peer *peer = peer_table_find(&policy->peers, process);
	const uint8_t *capacity;

	if (peer == NULL || peer->list.len == 0)
		return RANK_FAILING;
	capacity = find_capacity(&peer->list, name);
	if (capacity != NULL)
		return rank_of(*capacity, peer->accepting);
	/* An upstream may be missing from a peer's configuration. Other providers are built in. */
	return find_capacity(&policy->list, name) != NULL
	           ? RANK_FAILING
	           : rank_of(UPSTREAM_HAS_ROOM, peer->accepting);
}

/* Return a random one of the best serving peers other than `avoid`, or 0 if none ranks better than
 * `limit`. */
static uint64_t best_peer(const struct placement_policy *policy, const struct provider *provider,
                          uint64_t avoid, enum rank limit)
{
	uint64_t serving[MEMBERS_MAX];
	const size_t n = frontend_peer_list(policy->frontend, serving, MEMBERS_MAX);
	enum rank best = limit;
	uint64_t chosen = 0;
	unsigned ties = 0;

	for (size_t i = 0; i < n; i++) {
		const enum rank rank = rank_of_peer(policy, serving[i], provider);

		if (serving[i] == avoid || rank >= limit || rank > best)
			continue;
		ties = rank < best ? 1 : ties + 1;
		best = rank;
		if (ties == 1 || frontend_random(policy->frontend) % ties == 0)
			chosen = serving[i];
	}
	return chosen;
}

uint64_t placement_policy_choose(struct placement_policy *policy, const struct provider *provider,
                                 uint64_t avoid)
{
	const uint64_t self = frontend_process_id(policy->frontend);
	/* policy->accepting lags behind the loading of the catalog, which has happened by now. */
	const enum acceptance accepting = local_acceptance(policy);
	const enum upstream_capacity capacity = upstream_get_capacity(provider);
	const uint64_t other = best_peer(policy, provider, avoid, rank_of(capacity, accepting));

	if (other == 0)
		return self;
	advertise_capacity(policy, name_of(provider), (uint8_t)capacity);
	return other;
}

bool placement_policy_can_start(const struct placement_policy *policy,
                                const struct provider *provider)
{
	return policy->accepting != ACCEPTS_NONE &&
	       rank_of(upstream_get_capacity(provider), local_acceptance(policy)) <=
	           RANK_WOULD_EVICT;
}

bool placement_policy_peer_can_start(const struct placement_policy *policy, uint64_t process,
                                     const struct provider *provider)
{
	const struct peer *peer = peer_table_find(&policy->peers, process);

	if (!frontend_process_is_available(policy->frontend, process))
		return false;
	return peer == NULL || peer->list.len == 0 ||
	       rank_of_peer(policy, process, provider) <= RANK_WOULD_EVICT;
}

uint64_t placement_policy_count_advertisements(const struct placement_policy *policy)
{
	return policy->advertisements;
}

bool placement_policy_should_move(const struct placement_policy *policy,
                                  const struct provider *provider)
{
	const enum rank local = rank_of(upstream_get_capacity(provider), ACCEPTS_ALL);

	return local >= RANK_FULL && best_peer(policy, provider, 0, local) != 0;
}

bool placement_policy_peer_never_started(const struct placement_policy *policy,
                                         const struct provider *provider)
{
	for (const struct peer *peer = policy->peers.first; peer != NULL; peer = peer->entry.next) {
		const uint8_t *capacity = find_capacity(&peer->list, name_of(provider));

		if (capacity != NULL && *capacity == UPSTREAM_NEVER_STARTED &&
		    frontend_process_is_available(policy->frontend, peer->entry.process))
			return true;
	}
	return false;
}

uint64_t placement_policy_choose_other(const struct placement_policy *policy,
                                       const struct provider *provider)
{
	const bool stays_in_service = local_acceptance(policy) != ACCEPTS_NONE;

	return best_peer(policy, provider, 0, stays_in_service ? RANK_READ_ONLY : RANK_DRAINING);
}
