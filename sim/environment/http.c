#include "sim/environment/http.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/environment/loop.h"
#include "sim/environment/process.h"

enum {
	LATENCY_MIN_US = 100,
	LATENCY_MAX_US = 1500,
	TRIES_MAX = 6,          /* haproxy.cfg: retries 5 */
	CHECK_US = 200000,      /* haproxy.cfg: inter */
	CHECKS_FAILED = 2,      /* haproxy.cfg: fall */
	MISSED_MIN_US = 400000, /* minimum time to detect that a machine lost power */
	MISSED_MAX_US = 900000, /* maximum time to detect it */
	SENT_AGAIN_US = 20000,  /* retransmission interval during a partition */
	BODY_MAX = 1 << 20,
};

struct wires {
	struct prng random;
	struct queue list;              /* active connections */
	uint64_t last;                  /* last connection ID assigned */
	int64_t check_us;               /* time of the next health check */
	unsigned failed[SIM_NODES_MAX]; /* consecutive failed health checks per node */
	int cut[SIM_NODES_MAX];         /* active client partitions per node */
	int64_t cut_us;                 /* when a partition last started or ended */
};

const char *balancer_name(enum balancer b)
{
	static const char *const names[BALANCERS] = {"plain", "checks", "repeats"};

	return names[b];
}

static struct wire *find(const struct world *w, uint64_t connection)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &w->wires->list) {
		struct wire *wire = CONTAINER_OF(pos, struct wire, link);

		if (wire->id == connection)
			return wire;
	}
	return NULL;
}

/* --- Building requests ----------------------------------------------------------------------- */

/* Add a header unless value is NULL. build_request() sets the value pointer later, because the
 * buffer may still be reallocated. */
static void put_header(struct wire *wire, const char *name, const char *value)
{
	struct http_head *h = &wire->head.head;

	if (value == NULL)
		return;
	assert(h->n_headers < HTTP_HEADERS_MAX);
	h->headers[h->n_headers].name = (struct http_text){name, strlen(name)};
	h->headers[h->n_headers++].value = (struct http_text){NULL, strlen(value)};
	buf_bytes(&wire->text, value, strlen(value));
}

static void put_request(struct wire *wire, const struct wire_words *words)
{
	static const char path[] = "/mcp";
	char key[17];
	struct http_head *h = &wire->head.head;
	const char *at;

	memset(&wire->head, 0, sizeof wire->head);
	buf_reset(&wire->text);
	h->verb = words->verb;
	h->path = (struct http_text){path, sizeof path - 1};
	put_header(wire, "Host", "localhost");
	put_header(wire, "Accept", "application/json, text/event-stream");
	put_header(wire, "Content-Type", words->body == NULL ? NULL : "application/json");
	put_header(wire, "Mcp-Protocol-Version", words->version);
	put_header(wire, "Mcp-Session-Id", words->session);
	put_header(wire, "Last-Event-ID", words->last_event);
	put_header(wire, "Mcp-Method", words->method);
	put_header(wire, "Mcp-Name", words->name);
	/* As in haproxy.cfg, add a key that lets the cluster recognize a retried request. */
	(void)snprintf(key, sizeof key, "%016" PRIx64, prng_next(&wire->world->wires->random));
	put_header(wire, "Idempotency-Key", wire->balancer == BALANCER_REPEATS ? key : NULL);
	wire->head.body_len = words->body == NULL ? 0 : strlen(words->body);
	buf_bytes(&wire->text, words->body, wire->head.body_len);
	assert(buf_status(&wire->text) == ST_OK);
	at = (const char *)wire->text.base;
	for (size_t i = 0; i < h->n_headers; i++) {
		h->headers[i].value.at = at;
		at += h->headers[i].value.len;
	}
	wire->head.body = (const uint8_t *)at;
}

/* --- Load balancer --------------------------------------------------------------------------- */

static bool is_cut(const struct node *n)
{
	return n->world->wires->cut[n->at] > 0;
}

static bool takes_connections(const struct node *n)
{
	return n->state != PROCESS_DOWN && n->loop != NULL && !is_cut(n);
}

/* Model the /readyz health check: return true if the node is serving or is about to. */
static bool is_sound(const struct node *n)
{
	enum status why;

	return n->state == PROCESS_UP && takes_connections(n) && !n->paused && !process_away(n) &&
	       !core_refuses(n->core, &why);
}

static bool is_offered(const struct wire *wire, const struct node *n)
{
	return takes_connections(n) && (wire->balancer == BALANCER_PLAIN ||
	                                wire->world->wires->failed[n->at] < CHECKS_FAILED);
}

/* Pick a random available node, preferring one that has not yet received this request. Returns NULL
 * if none is available. */
static struct node *choose(const struct wire *wire)
{
	struct world *w = wire->world;
	const unsigned first = (unsigned)(prng_next(&w->wires->random) % w->n);
	struct node *best = NULL;

	for (unsigned i = 0; i < w->n; i++) {
		struct node *n = &w->nodes[(first + i) % w->n];

		if (!is_offered(wire, n))
			continue;
		if (!(wire->tried >> n->at & 1))
			return n;
		best = n;
	}
	return best;
}

static int64_t latency(const struct world *w)
{
	return prng_range(&w->wires->random, LATENCY_MIN_US, LATENCY_MAX_US);
}

static struct wire_part *part_new(enum wire_news news, const void *bytes, size_t len)
{
	struct wire_part *p = calloc(1, sizeof *p + len + 1);

	assert(p != NULL);
	p->news = news;
	p->len = len;
	if (len > 0)
		memcpy(p->bytes, bytes, len);
	return p;
}

static void bring_at(struct wire *wire, struct wire_part *p, int64_t at_us)
{
	if (at_us < wire->last_us)
		at_us = wire->last_us;
	wire->last_us = p->at_us = at_us;
	queue_push(&wire->parts, &p->link);
	world_at(wire->world, at_us, EVENT_WIRE, wire->id, false);
}

static void bring(struct wire *wire, struct wire_part *p)
{
	bring_at(wire, p, wire->world->now_us + latency(wire->world));
}

static void drop_parts(struct wire *wire)
{
	struct queue *front;

	while ((front = queue_front(&wire->parts)) != NULL) {
		queue_remove(front);
		free(CONTAINER_OF(front, struct wire_part, link));
	}
}

static void send(struct wire *wire)
{
	struct world *w = wire->world;
	struct wire_part *nobody;

	drop_parts(wire); /* left over from the previous attempt */
	wire->id = ++w->wires->last;
	wire->tries++;
	wire->node = choose(wire);
	if (wire->node != NULL) {
		wire->life = wire->node->life;
		wire->tried |= 1U << wire->node->at;
		world_at(w, w->now_us + latency(w), EVENT_WIRE, wire->id, true);
		return;
	}
	wire->tries = TRIES_MAX;
	nobody = part_new(wire->balancer == BALANCER_PLAIN ? WIRE_BROKEN : WIRE_ANSWER, NULL, 0);
	nobody->code = 503;
	bring(wire, nobody);
}

void wire_ask(struct wire *wire, const struct wire_words *words)
{
	assert(wire->id == 0 && wire->told != NULL);
	if (wire->text.max == 0)
		buf_init(&wire->text, BODY_MAX);
	put_request(wire, words);
	wire->news_us = wire->world->now_us;
	wire->begun = false;
	wire->tries = 0;
	wire->tried = 0;
	queue_init(&wire->parts);
	queue_push(&wire->world->wires->list, &wire->link);
	send(wire);
}

static void make_free(struct wire *wire)
{
	drop_parts(wire);
	queue_remove(&wire->link);
	wire->id = 0;
	wire->node = NULL;
}

bool wire_is_free(const struct wire *wire)
{
	return wire->id == 0;
}

static bool is_at(const struct wire *wire, const struct node *node)
{
	return wire->node == node && wire->life == node->life;
}

static void leave_node(const struct wire *wire)
{
	const struct node *n = wire->node;

	if (n != NULL && is_at(wire, n) && takes_connections(n))
		loop_knock(wire->node, wire->id, true);
}

void wire_close(struct wire *wire)
{
	if (wire->id != 0) {
		leave_node(wire);
		make_free(wire);
	}
	buf_close(&wire->text);
}

const struct node *wire_served_by(const struct wire *wire)
{
	const struct node *n = wire->node;

	return n != NULL && is_at(wire, n) && is_sound(n) ? n : NULL;
}

/* --- Server side ----------------------------------------------------------------------------- */

const struct http_request *wire_request(const struct world *w, uint64_t connection)
{
	const struct wire *wire = find(w, connection);

	return wire == NULL ? NULL : &wire->head;
}

/* Return the connection to respond on, or NULL if the client has disconnected or the process has
 * crashed. */
static struct wire *reach(struct node *node, uint64_t connection)
{
	struct wire *wire = find(node->world, connection);

	return wire != NULL && is_at(wire, node) && process_effect(node) ? wire : NULL;
}

void wire_answer(struct node *node, uint64_t connection, const struct http_answer *answer)
{
	struct wire *wire = reach(node, connection);
	struct wire_part *p;

	if (wire == NULL)
		return;
	p = part_new(WIRE_ANSWER, answer->body, answer->len);
	p->code = answer->code;
	for (const struct http_field *f = answer->fields; f != NULL && f->name != NULL; f++) {
		if (strcmp(f->name, "Mcp-Session-Id") == 0)
			(void)snprintf(p->session, sizeof p->session, "%s", f->value);
	}
	bring(wire, p);
}

void wire_begin(struct node *node, uint64_t connection, const struct http_answer *head)
{
	struct wire *wire = reach(node, connection);
	struct wire_part *p;

	if (wire == NULL)
		return;
	p = part_new(WIRE_BEGIN, NULL, 0);
	p->code = head->code;
	bring(wire, p);
}

void wire_write(struct node *node, uint64_t connection, const void *bytes, size_t len)
{
	struct wire *wire = reach(node, connection);

	if (wire != NULL)
		bring(wire, part_new(WIRE_EVENT, bytes, len));
}

void wire_end(struct node *node, uint64_t connection)
{
	struct wire *wire = reach(node, connection);

	if (wire != NULL)
		bring(wire, part_new(WIRE_END, NULL, 0));
}

/* --- Event handling -------------------------------------------------------------------------- */

static void arrive(struct wire *wire)
{
	struct node *n = wire->node;

	if (n == NULL)
		return; /* the load balancer dropped the connection */
	if (is_at(wire, n) && takes_connections(n))
		loop_knock(n, wire->id, false);
	else
		bring(wire, part_new(WIRE_BROKEN, NULL, 0));
}

static bool is_repeated(const struct wire *wire, const struct wire_part *p)
{
	return wire->balancer == BALANCER_REPEATS && !wire->begun && wire->tries < TRIES_MAX &&
	       (p->news == WIRE_BROKEN || (p->news == WIRE_ANSWER && p->code == 503));
}

void wires_act(struct world *w, uint64_t connection, bool up)
{
	struct wire *wire = find(w, connection);
	struct queue *front = wire == NULL ? NULL : queue_front(&wire->parts);
	struct wire_part *p;

	if (wire != NULL && wire->node != NULL && is_cut(wire->node)) {
		world_at(w, w->now_us + SENT_AGAIN_US, EVENT_WIRE, connection, up);
		return;
	}
	if (wire != NULL && up)
		arrive(wire);
	if (up || front == NULL)
		return;
	p = CONTAINER_OF(front, struct wire_part, link);
	if (p->at_us > w->now_us)
		return; /* the part scheduled for this time was dropped */
	queue_remove(front);
	world_note(w, 430 + p->news, connection, p->len << 16 | p->code);
	if (is_repeated(wire, p)) {
		send(wire);
	} else {
		wire->news_us = w->now_us;
		wire->begun = true;
		if (p->news != WIRE_BEGIN && p->news != WIRE_EVENT)
			make_free(wire);
		wire->told(wire, p);
	}
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it was taken out, so make_free() left it */
	free(p);
}

/* Close both sides of a connection from the load balancer. The client notices at at_us. */
static void cut(struct wire *wire, int64_t at_us)
{
	leave_node(wire);
	wire->node = NULL;
	bring_at(wire, part_new(WIRE_BROKEN, NULL, 0), at_us);
}

void wires_tick(struct world *w)
{
	struct wires *all = w->wires;
	struct queue *pos;
	struct queue *after;

	if (w->now_us < all->check_us)
		return;
	all->check_us = w->now_us + CHECK_US;
	for (unsigned i = 0; i < w->n; i++)
		all->failed[i] = is_sound(&w->nodes[i]) ? 0 : all->failed[i] + 1;
	QUEUE_EACH (pos, after, &all->list) {
		struct wire *wire = CONTAINER_OF(pos, struct wire, link);

		if (wire->balancer != BALANCER_PLAIN && wire->node != NULL &&
		    all->failed[wire->node->at] >= CHECKS_FAILED)
			cut(wire, w->now_us);
	}
}

void wires_cut(struct world *w, unsigned node, int delta)
{
	w->wires->cut[node] += delta;
	w->wires->cut_us = w->now_us;
}

void wires_heal(struct world *w)
{
	memset(w->wires->cut, 0, sizeof w->wires->cut);
}

bool wires_reach(const struct world *w, unsigned mask)
{
	for (unsigned i = 0; i < w->n; i++) {
		if ((mask >> i & 1) && !is_cut(&w->nodes[i]))
			return true;
	}
	return false;
}

bool wires_whole_since(const struct world *w, int64_t since_us)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (is_cut(&w->nodes[i]))
			return false;
	}
	return w->wires->cut_us < since_us;
}

void wires_lost(struct node *node, bool told)
{
	struct world *w = node->world;
	struct prng *random = &w->wires->random;
	struct queue *pos;
	struct queue *after;

	told = told && !is_cut(node);
	QUEUE_EACH (pos, after, &w->wires->list) {
		struct wire *wire = CONTAINER_OF(pos, struct wire, link);

		if (wire->node != node)
			continue;
		/* A TCP reset discards unread data. */
		if (!told || world_chance(random, 30))
			drop_parts(wire);
		if (told)
			cut(wire, w->now_us + latency(w));
		else if (wire->balancer != BALANCER_PLAIN)
			cut(wire, w->now_us + prng_range(random, MISSED_MIN_US, MISSED_MAX_US));
	}
}

struct wires *wires_new(struct world *w)
{
	struct wires *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_stream(w->plan.seed, 32);
	queue_init(&all->list);
	return all;
}

void wires_free(struct wires *wires)
{
	free(wires);
}
