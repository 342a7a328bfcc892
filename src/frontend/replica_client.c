/* Sends requests from the HTTP thread to the replica's event loop, and dispatches the replies. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "frontend/internal.h"
#include "os/loop_thread.h"

static void send(struct frontend *f, struct port_request *r)
{
	/* As when applying commands, a failed small allocation is fatal: the node could not serve
	 * anyway. */
	assert(r != NULL);
	thread_send_from(f->thread, &r->letter);
}

static void remember(struct frontend *f, struct frontend_ask *a)
{
	assert(a->ticket == 0);
	a->ticket = ++f->ticket;
	queue_push(&f->asks[a->ticket % BUCKETS], &a->link);
	queue_init(&a->age);
}

static void forget(struct frontend_ask *a)
{
	queue_remove(&a->link);
	queue_remove(&a->age);
	a->ticket = 0;
}

static void send_follow(struct frontend *f, const struct frontend_ask *a)
{
	struct port_request *r = port_request_new(PORT_FOLLOW, a->ticket, NULL, 0);

	assert(r != NULL);
	r->id = a->place.session;
	r->stream = a->place.stream;
	r->after = a->place.after;
	r->max = FOLLOW_BYTES;
	r->confirm = a->place.confirm;
	r->owner = a->place.owner;
	r->patient = a->place.patient;
	r->awaits = a->place.awaits;
	send(f, r);
}

void frontend_follow(struct frontend *f, struct frontend_ask *a, const struct frontend_place *p)
{
	remember(f, a);
	a->place = *p;
	/* Queue behind any deferred reads, which new reads would otherwise starve. */
	if (queue_empty(&f->late))
		send_follow(f, a);
	else
		queue_push(&f->late, &a->age);
}

void asks_again(struct frontend *f)
{
	struct queue *one;

	while ((one = queue_front(&f->late)) != NULL) {
		queue_remove(one);
		send_follow(f, CONTAINER_OF(one, struct frontend_ask, age));
	}
}

void frontend_forget(struct frontend *f, struct frontend_ask *a)
{
	if (a->ticket == 0)
		return;
	send(f, port_request_new(PORT_FORGET, a->ticket, NULL, 0));
	forget(a);
}

void frontend_session(struct frontend *f, struct frontend_ask *a, const struct session_id *id,
                      const char *keys, size_t first)
{
	struct port_request *r;

	remember(f, a);
	r = port_request_new(PORT_SESSION, a->ticket, (const uint8_t *)keys, strlen(keys));
	assert(r != NULL);
	r->id = *id;
	r->max = first;
	if (f->holds && a->waits) {
		r->letter.next = f->held;
		f->held = &r->letter;
	} else {
		send(f, r);
	}
}

void frontend_hold(struct frontend *f, bool holds)
{
	f->holds = holds;
	while (!holds && f->held != NULL) {
		struct port_request *r = CONTAINER_OF(f->held, struct port_request, letter);

		f->held = f->held->next;
		send(f, r);
	}
}

static void send_page(struct frontend *f, uint64_t ticket, uint32_t page, const void *bytes,
                      size_t len)
{
	struct port_request *r = port_request_new(PORT_PAGE, ticket, bytes, len);

	assert(r != NULL);
	r->stream = page;
	send(f, r);
}

void asks_send_counts(struct frontend *f, uint64_t ticket, uint32_t page)
{
	http_server_counts(f->http, &f->counts.http);
	f->told = f->counts;
	send_page(f, ticket, page, &f->counts, sizeof f->counts);
}

void frontend_page(struct frontend *f, struct frontend_ask *a, uint32_t page)
{
	remember(f, a);
	queue_push(&f->pages, &a->age);
	asks_send_counts(f, a->ticket, page);
}

void frontend_page_from(struct frontend *f, struct frontend_ask *a, uint32_t page, uint64_t from)
{
	remember(f, a);
	queue_push(&f->pages, &a->age);
	send_page(f, a->ticket, page, &from, sizeof from);
}

void frontend_tell(struct frontend *f, uint32_t page, const void *bytes, size_t len)
{
	send_page(f, 0, page, bytes, len);
}

void frontend_log(struct frontend *f, char weight, const char *text)
{
	char line[FRONTEND_LOG_MAX];

	(void)snprintf(line, sizeof line, "%c%s", weight, text);
	send_page(f, 0, FRONTEND_PAGE_LOG, line, strlen(line) + 1);
}

uint64_t frontend_page_alone(const struct frontend *f, uint32_t page, struct buf *ret)
{
	const int64_t late_us = frontend_now_us(f) - atomic_load(&f->due_us);

	return f->ops.page_alone(f->ops.arg, page,
	                         frontend_is_loading(f) ? 0
	                         : late_us > 0          ? late_us
	                                                : 1,
	                         ret);
}

/* A write forwarded to the replica, with the state call to complete when the reply arrives. */
struct sent_write {
	struct frontend_ask ask;
	struct state_call *call;
};

static void on_written(struct frontend_ask *a, const struct port_reply *reply)
{
	struct sent_write *w = CONTAINER_OF(a, struct sent_write, ask);
	struct state_call *call = w->call;

	free(w);
	/* Without a reply from the replica, the write may still have been applied. */
	state_told(call, reply->outcome == PORT_DONE ? reply->st : ST_UNKNOWN, reply->bytes,
	           reply->len);
}

void asks_write(void *arg, struct state_call *call, const uint8_t *bytes, size_t len)
{
	struct frontend *f = arg;
	struct sent_write *w = calloc(1, sizeof *w);

	if (w == NULL) {
		state_told(call, ST_BUSY, NULL, 0);
		return;
	}
	w->ask.told = on_written;
	w->call = call;
	remember(f, &w->ask);
	send(f, port_request_new(PORT_WRITE, w->ask.ticket, bytes, len));
}

static struct frontend_ask *find_ask(struct frontend *f, uint64_t ticket)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &f->asks[ticket % BUCKETS]) {
		struct frontend_ask *a = CONTAINER_OF(pos, struct frontend_ask, link);

		if (a->ticket == ticket)
			return a;
	}
	return NULL;
}

struct letter *asks_take_replies(void *arg, struct letter *oldest)
{
	struct frontend *f = arg;
	const int64_t until_us = frontend_now_us(f) + SLICE_US;

	while (oldest != NULL) {
		struct port_reply *reply = CONTAINER_OF(oldest, struct port_reply, letter);
		struct frontend_ask *a = find_ask(f, reply->ticket);

		oldest = oldest->next;
		if (a != NULL && reply->outcome == PORT_LATER) {
			/* already confirmed; skip the round on retry */
			a->place.confirm = false;
			queue_push(&f->late, &a->age);
		} else if (a != NULL) {
			forget(a);
			a->told(a, reply);
		}
		atomic_fetch_sub_explicit(&f->told_bytes, reply->len, memory_order_relaxed);
		free(reply);
		if (frontend_now_us(f) >= until_us)
			break;
	}
	return oldest;
}

static void refuse_ask(struct frontend_ask *a, enum status st)
{
	const struct port_reply none = {.outcome = PORT_REFUSED, .st = st};

	forget(a);
	a->told(a, &none);
}

/* Only a stalled loop times out queries. A running loop will reply eventually, and a reply that is
 * late for another reason says nothing about the node's health. */
void asks_refuse_late(struct frontend *f)
{
	struct queue *oldest;

	while (frontend_still_us(f) > 0 && (oldest = queue_front(&f->pages)) != NULL)
		refuse_ask(CONTAINER_OF(oldest, struct frontend_ask, age), ST_TIMEOUT);
}

bool asks_refuse_all(struct frontend *f)
{
	const uint64_t before = f->ticket;
	struct queue *one;

	for (size_t i = 0; i < BUCKETS; i++) {
		while ((one = queue_front(&f->asks[i])) != NULL)
			refuse_ask(CONTAINER_OF(one, struct frontend_ask, link), ST_CLOSED);
	}
	return f->ticket != before;
}
