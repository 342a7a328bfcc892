/* Assigns each instance of a stateful upstream to one node (doc/decisions/0017-gateway.md).
 *
 * A session key holds the owner's process ID. It is updated by compare-and-set, so two nodes cannot
 * both win a claim. Other nodes forward calls by appending them to the session's MCP_STREAM_FORWARD
 * stream, which the owner follows. If the owner fails, the next node that needs the instance claims
 * it. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "os/subprocess_watchdog.h"
#include "store/limits.h"
#include "upstream/upstream.h"

enum { FORWARDS_KEPT = 64 }; /* messages per session; the owner reads them immediately */

struct placement {
	struct queue link;
	struct mcp *mcp;
	struct placement_of of;
	struct session_id seat; /* session that stores the placement key */
	bool here;              /* the instance is attached to this node */
	bool busy;              /* a read or write of the key is in progress */
	bool rests;             /* an operation failed; wait for the next tick */
	bool took;              /* this node may be the owner; the key must be reread */
	uint64_t lost;          /* a process known to have failed, or 0 */
	uint64_t since;         /* if local: revision of the placement key */
	char principal[MCP_PRINCIPAL_MAX]; /* if local: the session's principal */
	struct queue waiting;              /* struct placement_lookup */
	struct frontend_ask ask;
	struct state_call take;
	uint64_t taken_from;            /* owner that this node's claim replaces, or 0 */
	struct frontend_ask follow;     /* if local: waits for forwarded messages */
	struct frontend_place forwards; /* position in MCP_STREAM_FORWARD */
};

static const struct provider_memory *memory_of(const struct placement *p)
{
	return p->of.provider->memory;
}

static void look(struct placement *p);
static void follow(struct placement *p);

/* --- Placement table ------------------------------------------------------------------------- */

/* Return whether the placement is stored in an internal session rather than the client's. */
static bool is_made(const struct placement_of *of)
{
	return of->provider->memory->common || of->owner.is_principal;
}

struct session_id placement_common_seat(const struct mcp *m, const char *name)
{
	json_t *text = json_string(name);
	const uint64_t id[2] = {exchange_digest(m, text), 0};
	struct session_id seat;

	json_decref(text);
	memcpy(seat.bytes, id, sizeof seat.bytes);
	return seat;
}

/* Return the session that stores a placement: the client's own, or an internal session for the
 * principal or for the whole upstream. */
static struct session_id seat_of(const struct mcp *m, const struct placement_of *of)
{
	struct session_id seat = of->session.id;

	if (of->provider->memory->common)
		return placement_common_seat(m, of->provider->memory->name);
	if (is_made(of))
		memcpy(seat.bytes, of->owner.id, sizeof seat.bytes);
	return seat;
}

static struct queue *bucket_of(struct mcp *m, const struct session_id *seat)
{
	uint64_t hash;

	memcpy(&hash, seat->bytes, sizeof hash);
	return &m->placements[hash % MCP_BUCKETS];
}

/* Return the table entry for the provider and session, or NULL if there is none. */
static struct placement *find(struct mcp *m, const struct placement_of *of,
                              const struct session_id *seat)
{
	struct queue *bucket = bucket_of(m, seat);
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		struct placement *p = CONTAINER_OF(pos, struct placement, link);

		if (p->of.provider == of->provider && memcmp(&p->seat, seat, sizeof *seat) == 0)
			return p;
	}
	return NULL;
}

static struct placement *get(struct mcp *m, const struct placement_of *of)
{
	const struct session_id seat = seat_of(m, of);
	struct placement *p = find(m, of, &seat);

	if (p != NULL)
		return p;
	p = calloc(1, sizeof *p);
	assert(p != NULL); /* out of memory is fatal; see gateway_call_append() */
	p->mcp = m;
	p->of = *of;
	p->seat = seat;
	queue_init(&p->waiting);
	queue_push(bucket_of(m, &seat), &p->link);
	return p;
}

static void let_go(struct placement *p)
{
	if (p->here || p->busy || p->took || !queue_empty(&p->waiting))
		return;
	frontend_forget(p->mcp->frontend, &p->follow);
	queue_remove(&p->link);
	free(p);
}

/* Local instances */

static void leave(struct placement *p)
{
	if (!p->here)
		return;
	p->here = false;
	frontend_forget(p->mcp->frontend, &p->follow);
	memory_of(p)->leave(p->of.provider, &p->of.owner);
}

static void act(struct placement *p, const struct forward *f)
{
	struct servers *servers = p->mcp->config.servers;
	char uri[SESSION_KEY_MAX];

	if (f->type == FORWARD_MOVED) {
		if (f->since > p->since)
			leave(p);
	} else if (f->to != p->mcp->process) {
		/* Addressed to a previous owner; ignore it. */
	} else if (f->type == FORWARD_REQUEST) {
		exchange_take_up(
		    p->mcp, f,
		    json_loadb((const char *)f->text.at, f->text.len, JSON_ALLOW_NUL, NULL));
	} else if (servers != NULL) {
		(void)snprintf(uri, sizeof uri, "%.*s", (int)f->text.len, (const char *)f->text.at);
		servers_watch(servers, &p->of.owner, uri, f->type == FORWARD_WATCH);
	}
}

static void take_events(struct placement *p, const struct port_reply *reply)
{
	const char *name = memory_of(p)->name;
	struct cursor c = cursor_of(reply->bytes, reply->len);
	struct bytes_view event;
	struct forward f;
	struct buf plain;

	buf_init(&plain, SIZE_MAX);
	while (p->here && port_next_event(&c, &p->forwards.after, &event)) {
		if (forward_read(event, p->mcp->forwards, &plain, &f) == ST_OK &&
		    f.server.len == strlen(name) && memcmp(f.server.at, name, f.server.len) == 0)
			act(p, &f);
	}
	buf_close(&plain);
}

static void on_followed(struct frontend_ask *a, const struct port_reply *reply)
{
	struct placement *p = CONTAINER_OF(a, struct placement, follow);

	if (reply->outcome == PORT_EVENTS) {
		take_events(p, reply);
	} else if (reply->outcome == PORT_GONE) {
		p->forwards.after = reply->first - 1;
	} else if (reply->outcome == PORT_REFUSED) {
		/* Another node may soon take over a cluster-wide instance, so detach it. A
		 * per-client instance can stay: it receives no calls until its placement is
		 * confirmed again. */
		if (memory_of(p)->common)
			leave(p);
	} else if (reply->outcome != PORT_LATER) {
		leave(p); /* the session no longer exists */
	}
	if (p->here && reply->outcome != PORT_REFUSED) /* otherwise retry on the next tick */
		follow(p);
	let_go(p);
}

static void follow(struct placement *p)
{
	p->forwards.session = p->seat;
	p->forwards.stream = MCP_FORWARDS;
	p->follow.told = on_followed;
	frontend_follow(p->mcp->frontend, &p->follow, &p->forwards);
}

/* Replay the resource subscriptions stored in the session to the upstream instance. */
static void watch_again(struct placement *p, struct port_session session)
{
	const size_t skip = sizeof MCP_KEY_RESOURCE - 1;
	struct port_key key;

	while (p->mcp->config.servers != NULL && port_next_key(&session, &key)) {
		const struct offer *offer;
		char uri[SESSION_KEY_MAX];

		if (key.name.len <= skip || memcmp(key.name.at, MCP_KEY_RESOURCE, skip) != 0)
			continue;
		(void)snprintf(uri, sizeof uri, "%.*s", (int)(key.name.len - skip),
		               (const char *)key.name.at + skip);
		offer = mcp_resource(p->mcp, uri);
		if (offer != NULL && offer->provider == p->of.provider)
			servers_watch(p->mcp->config.servers, &p->of.owner, uri, true);
	}
}

/* Attach the instance to this node. session must have been read after this process became the
 * owner. */
static void arrive(struct placement *p, struct port_session session, uint64_t since)
{
	const bool forgot = p->taken_from != 0 || p->since != 0;
	struct forward moved = {.type = FORWARD_MOVED, .since = since};

	p->since = since;
	(void)snprintf(p->principal, sizeof p->principal, "%.*s", (int)session.principal.len,
	               (const char *)session.principal.at);
	p->forwards.after = 0;
	p->here = true;
	memory_of(p)->arrive(p->of.provider, &p->of.owner, forgot);
	watch_again(p, session);
	if (forgot)
		placement_tell(p->mcp, &p->of, &moved);
	follow(p);
}

/* Owner lookup */

/* Complete all pending lookups with the owner's process ID, or with 0 and an error status. */
static void tell(struct placement *p, uint64_t process, enum status why)
{
	struct queue told;
	struct queue *front;

	/* Use a temporary queue, because callbacks may start new lookups. */
	queue_init(&told);
	while ((front = queue_front(&p->waiting)) != NULL) {
		queue_remove(front);
		queue_push(&told, front);
	}
	p->busy = true;
	while ((front = queue_front(&told)) != NULL) {
		struct placing *one = CONTAINER_OF(front, struct placing, link);

		queue_remove(front);
		one->told(one, process, why);
	}
	p->busy = false;
	if (!queue_empty(&p->waiting) && !p->rests)
		look(p);
	else
		let_go(p);
}

static void give_up(struct placement *p, enum status why)
{
	p->rests = true;
	tell(p, 0, why);
}

static void on_taken(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct placement *p = CONTAINER_OF(call, struct placement, take);

	p->busy = false;
	if (st != ST_OK)
		give_up(p, st);
	else if (answer->result == RESULT_OK || answer->result == RESULT_CONFLICT)
		look(p); /* another node may have won the claim */
	else
		give_up(p, ST_LIMIT);
}

static size_t key_of(const struct provider *provider, char ret[SESSION_KEY_MAX])
{
	return (size_t)snprintf(ret, SESSION_KEY_MAX, "%s%.*s", MCP_KEY_PLACE, FORWARD_NAME_MAX,
	                        provider->memory->name);
}

static void take(struct placement *p, uint64_t revision)
{
	char name[SESSION_KEY_MAX];
	const struct command_key key = {.bytes = (const uint8_t *)name,
	                                .len = key_of(p->of.provider, name),
	                                .checked = true,
	                                .expected = revision};
	const uint64_t process = p->mcp->process;

	/* Other nodes will forward calls here even if all local lookups are canceled. */
	p->busy = p->took = true;
	memset(&p->take, 0, sizeof p->take);
	p->take.id = p->seat;
	p->take.done = on_taken;
	state_put(frontend_state(p->mcp->frontend), &p->take, &key,
	          (struct bytes_view){(const uint8_t *)&process, sizeof process});
}

static void on_made(struct state_call *call, enum status st, const struct store_answer *answer)
{
	struct placement *p = CONTAINER_OF(call, struct placement, take);

	p->busy = false;
	if (st != ST_OK)
		give_up(p, st);
	else if (answer->result == RESULT_OK || answer->result == RESULT_EXISTS)
		look(p);
	else
		give_up(p, ST_LIMIT);
}

static void make_seat(struct placement *p)
{
	p->busy = true;
	memset(&p->take, 0, sizeof p->take);
	p->take.id = p->seat;
	p->take.done = on_made;
	mcp_make_session(p->mcp, &p->take, NULL);
}

static bool find_key(struct port_session session, const struct provider *provider,
                     struct port_key *ret, uint64_t *ret_process)
{
	char name[SESSION_KEY_MAX];
	const size_t len = key_of(provider, name);

	while (port_next_key(&session, ret)) {
		if (ret->name.len != len || memcmp(ret->name.at, name, len) != 0 ||
		    ret->value.len != sizeof *ret_process)
			continue;
		memcpy(ret_process, ret->value.at, sizeof *ret_process);
		return true;
	}
	return false;
}

uint64_t placement_known(struct port_session session, const struct provider *provider)
{
	struct port_key key;
	uint64_t process = 0;

	if (provider->memory == NULL || provider->memory->common || provider->memory->per_user ||
	    !find_key(session, provider, &key, &process))
		return 0;
	return process;
}

uint64_t placement_known_epoch(struct port_session session, const struct provider *provider)
{
	struct port_key key;
	uint64_t process;

	return provider->memory != NULL && find_key(session, provider, &key, &process)
	           ? key.revision
	           : 0;
}

static void take_session(struct placement *p, const struct port_reply *reply)
{
	struct port_key key = {.revision = 0};
	struct port_session session;
	uint64_t process = 0;

	p->mcp->process = reply->first;
	if (port_session(reply, &session) != ST_OK) {
		give_up(p, ST_NOMEM);
		return;
	}
	p->took = false;
	if (!find_key(session, p->of.provider, &key, &process))
		key.revision = 0;
	if ((process == 0 || process == p->lost) && !queue_empty(&p->waiting)) {
		p->taken_from = process;
		take(p, key.revision);
		return;
	}
	if (process != p->mcp->process || key.revision != p->since)
		leave(p); /* also if it moved away and back */
	if (process == p->mcp->process && !p->here)
		arrive(p, session, key.revision);
	tell(p, process, ST_OK);
}

static void on_read(struct frontend_ask *a, const struct port_reply *reply)
{
	struct placement *p = CONTAINER_OF(a, struct placement, ask);

	p->busy = false;
	p->took = p->took && reply->outcome != PORT_NO_SESSION;
	if (reply->outcome == PORT_DONE)
		take_session(p, reply);
	else if (reply->outcome == PORT_NO_SESSION && is_made(&p->of) && !queue_empty(&p->waiting))
		make_seat(p);
	else
		give_up(p, reply->outcome == PORT_NO_SESSION ? ST_NOT_FOUND : reply->st);
}

static void look(struct placement *p)
{
	p->busy = true;
	p->ask.told = on_read;
	frontend_session(p->mcp->frontend, &p->ask, &p->seat, MCP_KEYS, 0);
}

bool placement_is_here(struct mcp *m, const struct placement_of *of)
{
	const struct session_id seat = seat_of(m, of);
	const struct placement *p = find(m, of, &seat);

	return p != NULL && p->here;
}

uint64_t placement_epoch(struct mcp *m, const struct placement_of *of, const char *principal)
{
	const struct placement *p = find(m, of, &of->session.id);

	if (p == NULL || !p->here || p->follow.ticket == 0 || is_made(&p->of))
		return 0;
	return strcmp(p->principal, principal) == 0 ? p->since : 0;
}

void placement_find(struct mcp *m, const struct placement_of *of, uint64_t lost,
                    struct placing *who)
{
	struct placement *p = get(m, of);

	if (lost != 0)
		p->lost = lost;
	queue_push(&p->waiting, &who->link);
	if (!p->busy && !p->rests)
		look(p);
}

bool placement_is_sought(const struct placing *who)
{
	return who->link.next != NULL && !queue_empty(&who->link);
}

void placement_forget(struct placing *who)
{
	if (placement_is_sought(who))
		queue_remove(&who->link);
}

/* Messages to the owner */

/* Retry until the message is stored. If its session no longer exists, the message is obsolete. */
static void on_told(struct append *a, enum status st, const struct store_answer *answer)
{
	(void)answer;
	if (st != ST_OK && st != ST_CLOSED && st != ST_INVALID)
		append_again(a);
	else
		append_free(a);
}

void placement_tell(struct mcp *m, const struct placement_of *of, struct forward *f)
{
	const char *name = of->provider->memory->name;
	const uint64_t random[2] = {frontend_random(m->frontend), frontend_random(m->frontend)};
	struct append *a = calloc(1, sizeof *a);

	assert(a != NULL); /* out of memory is fatal; see gateway_call_append() */
	a->mcp = m;
	a->place.session = seat_of(m, of);
	a->place.stream = MCP_FORWARDS;
	a->keep = FORWARDS_KEPT;
	a->done = on_told;
	f->from = m->process;
	f->server = (struct bytes_view){(const uint8_t *)name, strlen(name)};
	buf_init(&a->event, SIZE_MAX);
	_Static_assert(sizeof random >= FORWARD_NONCE_BYTES, "random enough");
	forward_put(&a->event, f, m->forwards, (const uint8_t *)random);
	append_begin(a);
}

/* Periodic work and shutdown */

static void each(struct mcp *m, void (*act_on)(struct placement *p))
{
	struct queue *pos;
	struct queue *after;

	for (size_t i = 0; i < MCP_BUCKETS; i++) {
		QUEUE_EACH (pos, after, &m->placements[i])
			act_on(CONTAINER_OF(pos, struct placement, link));
	}
}

static void tick(struct placement *p)
{
	p->rests = false;
	if (p->here && p->follow.ticket == 0)
		follow(p);
	if (!p->busy && (p->took || !queue_empty(&p->waiting)))
		look(p);
	else
		let_go(p);
}

/* Detach a cluster-wide instance and schedule a reread of its placement, because another node may
 * have claimed it while this node was stalled. */
static void doubt(struct placement *p)
{
	if (!p->here || !memory_of(p)->common)
		return;
	leave(p);
	p->took = true;
}

void placement_tick(struct mcp *m)
{
	const int64_t now_us = frontend_now_us(m->frontend);

	if (now_us - m->ticked_us >= (int64_t)CHILD_GUARD_PATIENCE_MS * 1000)
		each(m, doubt);
	m->ticked_us = now_us;
	each(m, tick);
}

/* Free a placement at shutdown. Its replica requests have already been rejected, and pending
 * lookups are freed with their calls. */
static void close_one(struct placement *p)
{
	queue_remove(&p->waiting);
	queue_remove(&p->link);
	free(p);
}

void placement_close_all(struct mcp *m)
{
	each(m, close_one);
}
