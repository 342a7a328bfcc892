/* Upstream discovery, and assignment of upstream instances to clients. */
#include "upstream/upstream.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/client.h"
#include "os/file_watch.h"
#include "os/subprocess_watchdog.h"
#include "provider/result.h"
#include "upstream/credentials.h"
#include "upstream/http_pool.h"
#include "upstream/internal.h"

void server_log(const struct server *s, enum servers_weight weight, const char *fmt, ...)
{
	struct buf text;
	va_list args;

	buf_init(&text, (size_t)2 * SERVERS_WHY_MAX);
	buf_printf(&text, "%.64s: ", s->name);
	va_start(args, fmt);
	buf_vprintf(&text, fmt, args);
	va_end(args);
	if (buf_text(&text) != NULL)
		s->all->ops.log(s->all->ops.arg, weight, (const char *)text.base);
	buf_close(&text);
}

void servers_put_instructions(const struct servers *all, struct buf *b)
{
	struct queue *pos;
	struct queue *after;
	unsigned n = b->len > 0;

	QUEUE_EACH (pos, after, &all->servers)
		n += !CONTAINER_OF(pos, struct server, link)->gone;
	QUEUE_EACH (pos, after, &all->servers) {
		const struct server *s = CONTAINER_OF(pos, struct server, link);

		if (s->instructions == NULL || s->gone)
			continue;
		buf_printf(b, "%s", b->len > 0 ? "\n\n" : "");
		if (n > 1 && s->prefix[0] != '\0')
			buf_printf(b, "About \"%s\", whose tools begin with \"%s\":\n", s->name,
			           s->prefix);
		else if (n > 1)
			buf_printf(b, "About \"%s\":\n", s->name);
		buf_printf(b, "%s", json_string_value(s->instructions));
	}
}

/* --- Instance assignment --------------------------------------------------------------------- */

static void instance_free(struct instance *r)
{
	assert(queue_empty(&r->works) && !r->turning);
	instance_stop(r);
	queue_remove(&r->link);
	r->server->n_instances--;
	json_decref(r->questions);
	json_decref(r->watched);
	json_decref(r->updated);
	free(r);
}

static struct instance *instance_new(struct server *s)
{
	struct instance *r = calloc(1, sizeof *r);

	if (r == NULL)
		return NULL;
	r->server = s;
	r->questions = json_array();
	r->watched = json_object();
	r->updated = json_object();
	r->used_ms = servers_now_ms(s->all);
	queue_init(&r->works);
	queue_push(&s->instances, &r->link);
	s->n_instances++;
	return r;
}

/* Return the instance that serves key, otherwise an unassigned spare, otherwise NULL. */
static struct instance *find_instance(struct server *s, const struct call_owner *c)
{
	struct instance *waiting = NULL;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &s->instances) {
		struct instance *r = CONTAINER_OF(pos, struct instance, link);

		if (s->shared || (r->taken && memcmp(&r->owner, c, sizeof *c) == 0))
			return r;
		if (!r->taken)
			waiting = r;
	}
	return waiting;
}

/* At the instance limit, evict the least recently used idle instance. Returns false if all are
 * busy. */
static bool make_room(struct server *s)
{
	struct queue *pos;
	struct queue *after;

	if (s->n_instances < SERVER_SESSIONS_MAX)
		return true;
	QUEUE_EACH (pos, after, &s->instances) {
		struct instance *r = CONTAINER_OF(pos, struct instance, link);

		if (queue_empty(&r->works) && !r->turning) {
			instance_free(r);
			return true;
		}
	}
	return false;
}

/* At the process limit, stop the least recently used idle process. Its instance is kept so that the
 * client gets a restart notice. Returns false if all are busy. */
static bool make_process_room(struct server *s)
{
	struct instance *idle = NULL;
	unsigned n = 0;
	struct queue *pos;
	struct queue *after;

	if (s->url != NULL)
		return true;
	/* False positive: the analyzer misses that instances are unlinked before they are freed. */
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
	QUEUE_EACH (pos, after, &s->instances) {
		struct instance *r = CONTAINER_OF(pos, struct instance, link);

		if (!instance_runs(r))
			continue;
		n++;
		if (idle == NULL && queue_empty(&r->works) && !r->turning)
			idle = r;
	}
	if (n < SERVER_INSTANCES_MAX)
		return true;
	if (idle != NULL)
		instance_stop(idle);
	return idle != NULL;
}

/* Assign a spare instance to a client, and prompt the upstream to request the roots again now that
 * a client can respond. */
static void take_instance(struct instance *r, const struct call_owner *c)
{
	r->taken = true;
	r->owner = *c;
	if (r->client != NULL)
		mcp_client_roots_changed(r->client);
}

/* Find or create the instance for key, without starting it. Returns NULL if there is no
 * capacity. */
static struct instance *give_instance(struct server *s, const struct call_owner *c)
{
	struct instance *r = find_instance(s, c);

	if (r == NULL && make_room(s))
		r = instance_new(s);
	if (r == NULL)
		return NULL;
	queue_remove(&r->link);
	queue_push(&s->instances, &r->link);
	if (!r->taken && !s->shared)
		take_instance(r, c);
	return r;
}

/* Return the instance for key, starting it if necessary, or NULL with a message in ret_reason. */
static struct instance *use_instance(struct server *s, const struct call_owner *c,
                                     char ret_why[SERVERS_WHY_MAX])
{
	struct instance *r = give_instance(s, c);

	if (r != NULL && instance_would_share_session(r))
		s->sessionless = false;
	/* The entry node checked this, but its view of the upstream may be out of date. */
	if (c->is_principal && server_requires_session(s)) {
		(void)snprintf(ret_why, SERVERS_WHY_MAX, "%s", SERVER_SESSION_REQUIRED);
		return NULL;
	}
	if (r != NULL && instance_runs(r))
		return r;
	if (r == NULL || !make_process_room(s)) {
		(void)snprintf(ret_why, SERVERS_WHY_MAX, "all that may run at a time are at work");
		return NULL;
	}
	return instance_start(r, ret_why) ? r : NULL;
}

void servers_learn(struct provider *p, json_t *lists)
{
	struct server *s = (struct server *)p;
	json_t *copy = json_is_object(lists) && !s->gone ? json_copy(lists) : NULL;

	s->asked = true;
	if (copy != NULL && !s->own)
		s->sessionless = json_is_true(json_object_get(copy, "sessionless"));
	if (copy != NULL)
		(void)server_listed(s, copy, false);
	json_decref(copy);
}

bool servers_are_known(const struct servers *all)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &all->servers) {
		const struct server *s = CONTAINER_OF(pos, struct server, link);

		if (!s->asked && s->told == NULL)
			return false;
	}
	return true;
}

static void arrive_common(struct server *s)
{
	struct queue *front = queue_front(&s->instances);

	s->here = true;
	/* No other node has taken over the calls that were in flight when the instance stopped. */
	if (front != NULL)
		instance_go_on(CONTAINER_OF(front, struct instance, link), true,
		               "it was stopped, as this node was cut off");
}

/* Stop the cluster-wide instance immediately, because two instances must never write the same files
 * concurrently. Other nodes take over its calls. */
static void leave_common(struct server *s)
{
	struct queue *front = queue_front(&s->instances);

	s->here = false;
	if (front != NULL)
		instance_stop(CONTAINER_OF(front, struct instance, link));
}

/* Called when this node becomes the owner for key. Any state left from an earlier placement is
 * stale and is discarded. */
static void arrive(struct provider *provider, const struct call_owner *c, bool forgot)
{
	struct server *s = (struct server *)provider;
	struct instance *r = s->common ? NULL : give_instance(s, c);

	if (s->common)
		arrive_common(s);
	if (r == NULL)
		return; /* without capacity, the call itself reports the error */
	if (r->remembers)
		instance_stop(r);
	r->forgot = forgot;
}

/* Called when this node is no longer the owner for key. A busy instance is stopped once its calls
 * finish or are canceled by a takeover. */
static void leave(struct provider *provider, const struct call_owner *c)
{
	struct server *s = (struct server *)provider;
	struct instance *r = find_instance(s, c);

	if (s->common)
		leave_common(s);
	if (r == NULL || !r->taken)
		return;
	if (queue_empty(&r->works) && !r->turning)
		instance_free(r);
	else
		r->used_ms = INT64_MIN / 2;
}

static void begin(struct provider *provider, struct call *c)
{
	struct server *s = (struct server *)provider;
	char failed[SERVERS_WHY_MAX];
	char text[SERVERS_WHY_MAX];
	struct instance *r = use_instance(s, &c->owner, failed);

	if (r != NULL) {
		instance_work(r, c);
		return;
	}
	(void)snprintf(text, sizeof text, "%.64s: %.900s", s->name, failed);
	output_tell(c, (struct bytes_view){NULL, 0}, text);
}

static void cancel(struct provider *provider, struct call *c)
{
	(void)provider;
	instance_cancel(c);
}

/* --- Periodic work --------------------------------------------------------------------------- */

/* Start an instance to fetch the upstream's lists if necessary, and keep it as a spare for the
 * first client. A cluster-wide upstream is always kept running on its owner. The lists of an HTTP
 * upstream are refreshed periodically, because it can be redeployed without notice. */
static void look(struct server *s, int64_t now_ms)
{
	static const struct call_owner nobody;
	const bool is_old = s->url != NULL && now_ms - s->looked_ms >= SERVER_LOOK_MS;
	char why[SERVERS_WHY_MAX];
	struct queue *pos;
	struct queue *after;
	struct instance *r;

	if (s->gone)
		return;
	s->all->ops.settle(s->all->ops.arg, &s->provider, s->name, s->here);
	if ((s->common && !s->here) || (s->own && !s->common && !is_old) ||
	    now_ms < s->retry.again_ms)
		return;
	QUEUE_EACH (pos, after, &s->instances) {
		r = CONTAINER_OF(pos, struct instance, link);
		if (r->transport == NULL)
			continue;
		if (r->ready && is_old) {
			s->looked_ms = now_ms;
			mcp_client_look(r->client);
		}
		return;
	}
	r = find_instance(s, &nobody);
	if (r == NULL && make_room(s))
		r = instance_new(s);
	if (r == NULL)
		return;
	r->used_ms = s->looked_ms = now_ms;
	(void)instance_start(r, why);
}

/* An instance with a pending restart notice is not warm: the notice is sent only once, so that
 * response must not be lost. */
static bool is_warm(struct provider *provider, const struct call_owner *c)
{
	const struct instance *r = find_instance((struct server *)provider, c);

	return r != NULL && r->taken && instance_runs(r) && !r->forgot;
}

void server_serve(struct server *s)
{
	s->memory =
	    (struct provider_memory){s->name, s->common, arrive, leave, is_warm, s->per_user};
	s->provider = (struct provider){begin, cancel, s->shared && !s->common ? NULL : &s->memory};
}

void servers_tick(struct servers *all)
{
	const int64_t now_ms = servers_now_ms(all);
	struct queue *pos;
	struct queue *after;
	struct queue *one;
	struct queue *next;

	all->lived_ms = now_ms;
	QUEUE_EACH (pos, after, &all->servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		if (s->here)
			child_guard_live(all->guard);
		look(s, now_ms);
		QUEUE_EACH (one, next, &s->instances)
			instance_tick(CONTAINER_OF(one, struct instance, link), now_ms);
	}
	servers_reload_tick(all, now_ms);
}

void servers_watch(struct servers *all, const struct call_owner *c, const char *uri, bool wanted)
{
	const struct offer *offer = catalog_find(all->catalog, OFFER_RESOURCE, uri);
	char why[SERVERS_WHY_MAX];
	struct instance *r;

	if (offer == NULL)
		offer = catalog_match(all->catalog, uri);
	if (offer == NULL || offer->provider->begin != begin)
		return;
	r = use_instance((struct server *)offer->provider, c, why);
	/* Never unsubscribe a shared instance, since other clients may still be subscribed. */
	if (r != NULL && (wanted || (!r->server->shared && !c->is_principal)))
		instance_watch(r, uri, wanted);
}

/* --- Startup and shutdown -------------------------------------------------------------------- */

enum status servers_open(const char *path, const struct servers_options *options,
                         const struct servers_ops *ops, struct servers **ret,
                         char why[SERVERS_WHY_MAX])
{
	struct servers *s = calloc(1, sizeof *s);
	enum status st;

	if (s == NULL)
		return ST_NOMEM;
	s->options = *options;
	s->ops = *ops;
	queue_init(&s->servers);
	st = servers_load(s, path, why);
	if (st == ST_OK)
		st = servers_read(s, why);
	if (st == ST_OK) {
		st = child_guard_open(&s->guard);
		if (st != ST_OK)
			(void)snprintf(why, SERVERS_WHY_MAX, "cannot start the guard process: %s",
			               strerror(errno));
	}
	if (st == ST_OK)
		*ret = s;
	else
		servers_free(s);
	return st;
}

void servers_run_on(struct servers *all, struct uv_loop_s *loop, const struct servers_ops *ops,
                    struct catalog *into)
{
	struct queue *pos;
	struct queue *after;

	all->loop = loop;
	all->ops = *ops;
	all->lived_ms = servers_now_ms(all);
	all->catalog = into;
	QUEUE_EACH (pos, after, &all->servers)
		server_serve(CONTAINER_OF(pos, struct server, link));
}

void servers_close(struct servers *all)
{
	struct queue *pos;
	struct queue *after;
	struct queue *one;

	file_watch_close(all->watch);
	all->watch = NULL;
	QUEUE_EACH (pos, after, &all->servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		while ((one = queue_front(&s->instances)) != NULL)
			instance_free(CONTAINER_OF(one, struct instance, link));
		credentials_stop(s->credentials);
	}
	http_pool_close(all->pool);
	all->pool = NULL;
}

void servers_free(struct servers *all)
{
	struct queue *one;

	if (all == NULL)
		return;
	while ((one = queue_front(&all->servers)) != NULL)
		server_free(CONTAINER_OF(one, struct server, link));
	child_guard_close(all->guard);
	json_decref(all->file);
	free(all->path);
	free(all);
}
