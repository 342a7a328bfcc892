/* Requests that wait to be authenticated, and revocation of open requests. See auth.h. */
#include <stdio.h>

#include "gateway/auth/auth.h"
#include "gateway/auth/credential_table.h"
#include "gateway/auth/digest_key.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "replica/credentials.h"

enum {
	RECHECK_INTERVAL_MS = 1000,
	/* How long streams stay open on a node that has no quorum. Outlasts an election. */
	UNVERIFIABLE_AFTER_US = 3000000,
};

void auth_init(struct authentication *a, struct gateway *gw, uint64_t connection,
               auth_lapse_cb on_lapse)
{
	*a = (struct authentication){.gateway = gw, .connection = connection, .on_lapse = on_lapse};
	a->caller.principal = a->principal;
	queue_init(&a->link);
}

void auth_set_user(struct authentication *a, const char *principal, json_t *identity)
{
	(void)snprintf(a->principal, sizeof a->principal, "%s", principal);
	a->caller = caller_of(a->principal, json_incref(identity));
}

void auth_inherit(struct authentication *a, const struct authentication *parent)
{
	auth_set_user(a, parent->principal, parent->caller.encoded);
	a->confirmed = parent->confirmed;
	if (caller_is_user(&a->caller))
		auth_monitor(a);
}

void auth_release(struct authentication *a)
{
	queue_remove(&a->link);
	json_decref(a->caller.encoded);
	a->caller = caller_of(a->principal, NULL);
}

static void move_all(struct queue *from, struct queue *to)
{
	struct queue *front;

	while ((front = queue_front(from)) != NULL) {
		queue_remove(front);
		queue_push(to, front);
	}
}

/* --- Waiting --------------------------------------------------------------------------------- */

enum auth_result auth_wait(struct authentication *a, struct queue *queue)
{
	queue_push(queue, &a->link);
	frontend_defer_admission(a->gateway->frontend, a->connection);
	return AUTH_PENDING;
}

void auth_resume_all(struct queue *queue)
{
	struct queue *front;

	while ((front = queue_front(queue)) != NULL) {
		const struct authentication *a = CONTAINER_OF(front, struct authentication, link);

		queue_remove(front);
		frontend_resume_admission(a->gateway->frontend, a->connection);
	}
}

/* The reply needs no entries, because any change of the table precedes it. */
static void start_table_read(struct gateway *gw)
{
	const struct session_id nonexistent = {{0}};

	if (gw->auth.read.id != 0 || queue_empty(&gw->auth.next_read))
		return;
	move_all(&gw->auth.next_read, &gw->auth.confirming);
	frontend_read_session(gw->frontend, &gw->auth.read, &nonexistent, MCP_KEY_PREFIX, 0);
}

static void on_table_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(read, struct gateway, auth.read);
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &gw->auth.confirming) {
		struct authentication *a = CONTAINER_OF(pos, struct authentication, link);

		a->confirmed = reply->outcome != IPC_REJECTED;
		a->read_error = reply->st;
	}
	auth_resume_all(&gw->auth.confirming);
	start_table_read(gw);
}

enum auth_result auth_wait_for_table(struct authentication *a)
{
	if (a->read_error != ST_OK) {
		a->reason = status_text(a->read_error);
		return AUTH_UNAVAILABLE;
	}
	(void)auth_wait(a, &a->gateway->auth.next_read);
	start_table_read(a->gateway);
	return AUTH_PENDING;
}

/* --- Revocation ------------------------------------------------------------------------------ */

enum auth_lapse auth_find_lapse(struct authentication *a)
{
	const struct auth_state *s = &a->gateway->auth;
	const struct user_identity caller = a->caller.identity;

	if (s->table_lost) {
		a->reason = status_text(ST_NOMEM);
		return LAPSE_UNVERIFIABLE;
	}
	if (caller.key_id != NULL &&
	    credential_table_find(s->table, CREDENTIALS_KEY_PREFIX, caller.key_id) == NULL) {
		a->reason = "the API key has been revoked";
		return LAPSE_REVOKED;
	}
	if (credential_table_find(s->table, CREDENTIALS_BLOCK_PREFIX, caller.user) != NULL) {
		a->reason = "this user has been blocked by an operator";
		return LAPSE_BLOCKED;
	}
	if (caller.expires_ms != 0 && caller.expires_ms <= frontend_wall_ms(a->gateway->frontend)) {
		a->reason =
		    caller.key_id != NULL ? "the API key has expired" : "the token has expired";
		return LAPSE_EXPIRED;
	}
	return LAPSE_NONE;
}

void auth_monitor(struct authentication *a)
{
	struct auth_state *s = &a->gateway->auth;
	const int64_t expires_ms = a->caller.identity.expires_ms;

	queue_push(&s->open, &a->link);
	if (expires_ms != 0 && expires_ms < s->recheck_ms)
		s->recheck_ms = expires_ms;
}

static bool is_unverifiable(const struct gateway *gw)
{
	return frontend_now_us(gw->frontend) - gw->auth.serving_us >= UNVERIFIABLE_AFTER_US &&
	       !frontend_is_serving(gw->frontend);
}

/* Ending one request may end others, so the list is consumed rather than traversed. */
static void recheck_open_requests(struct gateway *gw)
{
	const int64_t earliest_ms = frontend_wall_ms(gw->frontend) + RECHECK_INTERVAL_MS;
	const bool unverifiable = is_unverifiable(gw);
	struct auth_state *s = &gw->auth;
	struct queue unchecked;
	struct queue *front;

	queue_init(&unchecked);
	move_all(&s->open, &unchecked);
	s->recheck_ms = INT64_MAX;
	while ((front = queue_front(&unchecked)) != NULL) {
		struct authentication *a = CONTAINER_OF(front, struct authentication, link);
		enum auth_lapse lapse = auth_find_lapse(a);

		queue_remove(front);
		auth_monitor(a);
		if (unverifiable && (lapse == LAPSE_NONE || lapse == LAPSE_EXPIRED)) {
			a->reason = "this node cannot reach a quorum";
			lapse = LAPSE_UNVERIFIABLE;
		}
		if (lapse != LAPSE_NONE)
			a->on_lapse(a, lapse);
	}
	if (s->recheck_ms < earliest_ms)
		s->recheck_ms = earliest_ms;
}

void auth_state_init(struct auth_state *s)
{
	queue_init(&s->open);
	queue_init(&s->confirming);
	queue_init(&s->next_read);
	s->recheck_ms = INT64_MAX;
	s->read.on_reply = on_table_read;
}

void auth_state_update(void *gateway, const struct ipc_session *session)
{
	struct gateway *gw = gateway;

	credential_table_free(gw->auth.table);
	gw->auth.table = session == NULL ? NULL : credential_table_new(session);
	gw->auth.table_lost = gw->auth.table == NULL;
	digest_key_update(gw);
	recheck_open_requests(gw);
}

void auth_state_tick(struct gateway *gw)
{
	if (frontend_is_serving(gw->frontend))
		gw->auth.serving_us = frontend_now_us(gw->frontend);
	if (!queue_empty(&gw->auth.open) &&
	    (frontend_wall_ms(gw->frontend) >= gw->auth.recheck_ms || is_unverifiable(gw)))
		recheck_open_requests(gw);
}
