#include "gateway/call/backlog.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/call/call.h"
#include "gateway/call/forwarded.h"
#include "gateway/core/state.h"

enum {
	WAITING_BYTES_MAX = 96 << 20,
	/* An upstream is paused while anything waits, so it adds only what has been read already.
	 * Notifications have their own limit, so that results cannot take that room. */
	NOTIFICATION_BYTES_MAX = 64 << 20,
	USER_SHARE = 4, /* a user who holds 1/4 of a limit can add nothing under it */
};

struct outgoing {
	struct queue link;
	struct backlog_usage *usage;
	uint64_t process;
	size_t len;
	uint8_t group;
	uint8_t bytes[] __attribute__((counted_by(len)));
};

static bool enqueue(struct backlog *backlog, uint64_t process, struct bytes_view header,
                    const struct forwarded_message *f, uint8_t group)
{
	const size_t len = header.len + f->payload.len;
	const bool is_notification = f->type == FORWARD_NOTIFY;
	const size_t limit = is_notification ? NOTIFICATION_BYTES_MAX : WAITING_BYTES_MAX;
	struct backlog_usage *usage = is_notification ? &backlog->notifications : &backlog->others;
	struct outgoing *m;

	if (f->payload.len > 0 && (usage->bytes + len > limit ||
	                           (group != 0 && usage->group_bytes[group] >= limit / USER_SHARE)))
		return false;
	m = malloc(sizeof *m + len);
	assert(m != NULL || f->payload.len > 0); /* see gateway_call_append() */
	if (m == NULL)
		return false;
	m->usage = usage;
	m->process = process;
	m->len = len;
	m->group = group;
	memcpy(m->bytes, header.at, header.len);
	if (f->payload.len > 0)
		memcpy(m->bytes + header.len, f->payload.at, f->payload.len);
	queue_push(&backlog->messages, &m->link);
	usage->bytes += len;
	usage->group_bytes[group] += len;
	return true;
}

static void dequeue(struct backlog *backlog, struct outgoing *m)
{
	m->usage->bytes -= m->len;
	m->usage->group_bytes[m->group] -= m->len;
	if (backlog->notifications.bytes == 0)
		backlog->has_reported_loss = false;
	queue_remove(&m->link);
	free(m);
}

void backlog_flush(struct gateway *gw)
{
	QUEUE_EACH (struct outgoing, m, &gw->calls->backlog.messages, link) {
		if (frontend_peer_send(gw->frontend, m->process,
		                       (struct bytes_view){m->bytes, m->len},
		                       (struct bytes_view){NULL, 0}) == ST_LIMIT)
			return;
		dequeue(&gw->calls->backlog, m);
	}
}

static void report_lost_notifications(struct gateway *gw)
{
	if (gw->calls->backlog.has_reported_loss)
		return;
	gw->calls->backlog.has_reported_loss = true;
	frontend_log(gw->frontend, LOG_WARNING,
	             "dropping progress and log notifications for the clients of another node: "
	             "tools produce them faster than the link to that node carries them");
}

bool backlog_send(struct gateway *gw, uint64_t process, const struct forwarded_message *f)
{
	return backlog_send_for(gw, process, f, 0);
}

bool backlog_send_for(struct gateway *gw, uint64_t process, const struct forwarded_message *f,
                      uint8_t group)
{
	enum status st = ST_LIMIT;
	AUTO_BUF header = buf_with_limit(SIZE_MAX);

	if (gw->closing)
		return true; /* the other nodes notice that this process has exited */
	forwarded_header_encode(&header, f);
	assert(buf_status(&header) == ST_OK); /* see gateway_call_append() */
	backlog_flush(gw);
	if (queue_empty(&gw->calls->backlog.messages))
		st = frontend_peer_send(gw->frontend, process, buf_view(&header), f->payload);
	if (st == ST_LIMIT && enqueue(&gw->calls->backlog, process, buf_view(&header), f, group))
		return true;
	if (st != ST_OK && f->type == FORWARD_NOTIFY)
		report_lost_notifications(gw);
	return st == ST_OK;
}

void backlog_clear(struct gateway *gw)
{
	QUEUE_EACH (struct outgoing, outgoing, &gw->calls->backlog.messages, link)
		dequeue(&gw->calls->backlog, outgoing);
}
