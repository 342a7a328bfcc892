#include "gateway/placement/outbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/append.h"
#include "gateway/core/state.h"
#include "gateway/placement/placement.h"
#include "lib/base/alloc.h"

struct pending_notice {
	struct queue group_link;
	struct queue outbox_link;
	struct notice_group *group;
	struct gateway *gateway;
	struct placement_lookup lookup;
	bool lookup_repeated;
	struct placement_key key;
	struct notice notice;
	uint8_t list[];
};

/* The notices for one session. It exists while one of them is being written. */
struct outbox {
	struct append append; /* must be the first member */
	struct queue link;    /* in gateway.notice_outboxes */
	struct queue writing; /* the notices that the append stands for */
	struct queue waiting;
};

/* --- Groups ---------------------------------------------------------------------------------- */

void notice_group_init(struct notice_group *group)
{
	*group = (struct notice_group){.st = ST_OK};
	queue_init(&group->notices);
}

void notice_group_wait(struct notice_group *group,
                       void (*on_done)(struct notice_group *group, enum status st))
{
	const enum status st = group->st;

	group->on_done = on_done;
	if (on_done == NULL || !queue_empty(&group->notices))
		return;
	notice_group_init(group);
	on_done(group, st);
}

static struct pending_notice *pending_new(struct gateway *gw, struct notice_group *group,
                                          enum notice_type type, size_t list_len)
{
	struct pending_notice *pending = calloc(1, sizeof *pending + list_len);

	if (pending == NULL) {
		group->st = ST_NOMEM;
		return NULL;
	}
	pending->group = group;
	pending->gateway = gw;
	pending->notice = (struct notice){.type = type, .list = {pending->list, list_len}};
	queue_init(&pending->outbox_link);
	queue_push(&group->notices, &pending->group_link);
	return pending;
}

static void pending_free(struct pending_notice *pending)
{
	placement_lookup_cancel(&pending->lookup);
	queue_remove(&pending->group_link);
	queue_remove(&pending->outbox_link);
	free(pending);
}

static void finish_notice(struct pending_notice *pending, enum status st)
{
	struct notice_group *group = pending->group;

	pending_free(pending);
	if (st != ST_OK)
		group->st = st;
	notice_group_wait(group, group->on_done);
}

void notice_group_cancel(struct notice_group *group)
{
	QUEUE_EACH (struct pending_notice, notice, &group->notices, group_link)
		pending_free(notice);
	notice_group_init(group);
}

/* --- Writing --------------------------------------------------------------------------------- */

static struct pending_notice *pending_at(struct queue *outbox_link)
{
	return CONTAINER_OF(outbox_link, struct pending_notice, outbox_link);
}

static void finish_all(struct queue *notices, enum status st)
{
	struct queue *front;

	while ((front = queue_front(notices)) != NULL) {
		queue_remove(front);
		finish_notice(pending_at(front), st);
	}
}

static void write_next(struct outbox *outbox);

static void on_written(struct append *a, enum status st, const struct store_reply *reply)
{
	struct outbox *outbox = CONTAINER_OF(a, struct outbox, append);

	if (st == ST_OK && reply->result != RESULT_OK)
		st = reply->result == RESULT_NOT_FOUND ? ST_NOT_FOUND : ST_LIMIT;
	finish_all(&outbox->writing, st);
	if (st != ST_OK)
		finish_all(&outbox->waiting, st);
	if (queue_empty(&outbox->waiting)) {
		queue_remove(&outbox->link);
		append_free(a);
	} else {
		buf_close(&a->event);
		write_next(outbox);
	}
}

static void write_next(struct outbox *outbox)
{
	const struct pending_notice *first = pending_at(queue_front(&outbox->waiting));
	const struct session_id session = outbox->append.target.session;

	assert(first != NULL);
	QUEUE_EACH (struct pending_notice, pending, &outbox->waiting, outbox_link) {
		if (pending != first && first->notice.type != NOTICE_ROOTS)
			break;
		if (pending->notice.type != first->notice.type)
			continue;
		queue_remove(&pending->outbox_link);
		queue_push(&outbox->writing, &pending->outbox_link);
	}
	outbox->append = (struct append){.done = on_written};
	notice_prepare_append(&outbox->append, first->gateway, &session, &first->notice);
	append_begin(&outbox->append);
}

static void enqueue(struct pending_notice *pending, struct session_id session)
{
	struct queue *outboxes = &pending->gateway->notice_outboxes;
	struct outbox *outbox;

	for (struct queue *pos = outboxes->next; pos != outboxes; pos = pos->next) {
		outbox = CONTAINER_OF(pos, struct outbox, link);
		if (memcmp(&outbox->append.target.session, &session, sizeof session) == 0) {
			queue_push(&outbox->waiting, &pending->outbox_link);
			return;
		}
	}
	if (pending->gateway->closing) {
		finish_notice(pending, ST_CLOSED);
		return;
	}
	outbox = xcalloc(1, sizeof *outbox);
	outbox->append.target.session = session;
	queue_init(&outbox->writing);
	queue_init(&outbox->waiting);
	queue_push(&outbox->waiting, &pending->outbox_link);
	queue_push(outboxes, &outbox->link);
	write_next(outbox);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void find_owner(struct pending_notice *pending)
{
	placement_find(pending->gateway, &pending->key, (struct failed_owner){0}, &pending->lookup);
}

static void on_owner_found(struct placement_lookup *lookup, uint64_t process, enum status st)
{
	struct pending_notice *pending = CONTAINER_OF(lookup, struct pending_notice, lookup);

	if (process == 0) {
		finish_notice(pending, st == ST_OK ? ST_AGAIN : st);
	} else if (lookup->may_be_stale && !pending->lookup_repeated) {
		/* A later owner may have read the session before the subscription was stored. */
		pending->lookup_repeated = true;
		find_owner(pending);
	} else if (process == pending->gateway->process) {
		placement_apply_subscriptions(&pending->key, &pending->notice);
		finish_notice(pending, ST_OK);
	} else {
		pending->notice.number = process;
		enqueue(pending, placement_session_id(pending->gateway, &pending->key));
	}
}

void outbox_send_subscriptions(struct gateway *gw, struct notice_group *group,
                               const struct placement_key *key, enum notice_type type,
                               struct bytes_view list)
{
	const struct provider_affinity *affinity = key->provider->affinity;
	const bool has_several_clients = affinity != NULL && placement_has_several_clients(key);
	const enum notice_type needless_type =
	    has_several_clients ? NOTICE_UNSUBSCRIBE : NOTICE_RESTORE;
	struct pending_notice *pending;

	/* Such an instance stays subscribed. Any other owner restores subscriptions by itself. */
	if (type == needless_type)
		return;
	if (affinity == NULL) {
		placement_apply_subscriptions(key, &(struct notice){.type = type, .list = list});
		return;
	}
	pending = pending_new(gw, group, type, list.len);
	if (pending == NULL)
		return;
	memcpy(pending->list, list.at, list.len);
	pending->notice.upstream = text_view(affinity->name);
	pending->key = *key;
	pending->lookup.on_complete = on_owner_found;
	find_owner(pending);
}

void outbox_send_roots_changed(struct gateway *gw, struct notice_group *group,
                               const struct session_id *session)
{
	struct pending_notice *pending = pending_new(gw, group, NOTICE_ROOTS, 0);

	if (pending != NULL)
		enqueue(pending, *session);
}
