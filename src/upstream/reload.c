/* Live reload of the upstream configuration file. Upstreams whose entries are unchanged keep
 * running. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/file_watch.h"
#include "upstream/internal.h"

enum { LOOK_MS = 1000 /* interval between checks of the file */ };

#define SWAP(one, other)                      \
	do {                                  \
		__typeof__(one) kept = (one); \
		(one) = (other);              \
		(other) = kept;               \
	} while (0)

/* Swap only the configured settings. The struct keeps its address and name, which other modules
 * refer to. */
static void swap_entries(struct server *a, struct server *b)
{
	SWAP(a->entry, b->entry);
	SWAP(a->prefix, b->prefix);
	for (size_t i = 0; i < SERVER_WORDS_MAX; i++) {
		SWAP(a->argv[i], b->argv[i]);
		SWAP(a->env[i], b->env[i]);
	}
	SWAP(a->dir, b->dir);
	SWAP(a->url, b->url);
	SWAP(a->kind, b->kind);
	SWAP(a->credentials, b->credentials);
	SWAP(a->forward_roots, b->forward_roots);
	SWAP(a->time_ms, b->time_ms);
	SWAP(a->memory_max, b->memory_max);
}

/* Stop idle instances now, and busy ones once their calls finish. Clients get a restart notice with
 * their next result. */
static void stop_instances(struct server *s)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &s->instances) {
		struct instance *r = CONTAINER_OF(pos, struct instance, link);

		r->retry = (struct retry){0};
		if (queue_empty(&r->works) && !r->turning)
			instance_stop(r);
		else
			r->outdated = true;
	}
}

/* Rebuild the catalog entries under the new configuration, using the cached lists until the
 * upstream sends new ones. */
static void offer_again(struct server *s)
{
	json_t *told = s->told;

	s->told = NULL;
	if (told != NULL)
		(void)server_listed(s, told, false);
	s->own = false; /* triggers a refetch */
	json_decref(told);
}

/* Withdraw an upstream's catalog entries and stop its instances. successor is its replacement of
 * the same name, or NULL; it inherits the lists until it has fetched its own. */
static void end(struct server *s, struct server *successor)
{
	json_t *none = json_pack("{s:[], s:[], s:[], s:[]}", "tools", "resources",
	                         "resourceTemplates", "prompts");

	if (successor == NULL) {
		server_log(s, SERVERS_NOTICE, "it is not in the file any more");
	} else {
		server_log(s, SERVERS_NOTICE, "its state changed in the file: it begins anew");
		successor->told = json_deep_copy(s->told);
	}
	s->gone = true;
	json_decref(s->hidden);
	s->hidden = NULL;
	(void)server_listed(s, none, false);
	json_decref(none);
	stop_instances(s);
}

/* Apply the newly parsed settings in `up` to the existing upstream `old`, and free `up`. */
static void change(struct server *old, struct server *s)
{
	server_log(old, SERVERS_NOTICE, "it changed in the file");
	swap_entries(old, s);
	if (s->told != NULL)
		SWAP(old->told, s->told);
	old->gone = false;
	old->retry = (struct retry){0};
	stop_instances(old);
	offer_again(old);
	server_free(s);
}

static struct server *find_named(const struct queue *servers, const char *name)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		if (strcmp(s->name, name) == 0)
			return s;
	}
	return NULL;
}

/* Find the upstream with the same name and "state". A different "state" counts as a different
 * upstream, because a provider's kind of placement cannot change. */
static struct server *find(const struct queue *servers, const struct server *like)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		if (strcmp(s->name, like->name) == 0 && s->shared == like->shared &&
		    s->common == like->common && s->per_user == like->per_user)
			return s;
	}
	return NULL;
}

static void take(struct servers *all, struct servers *next)
{
	struct queue *front;
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &all->servers) {
		struct server *s = CONTAINER_OF(pos, struct server, link);

		if (!s->gone && find(&next->servers, s) == NULL)
			end(s, find_named(&next->servers, s->name));
	}
	while ((front = queue_front(&next->servers)) != NULL) {
		struct server *s = CONTAINER_OF(front, struct server, link);
		struct server *old = find(&all->servers, s);

		queue_remove(front);
		if (old == NULL) {
			s->all = all;
			server_serve(s);
			queue_push(&all->servers, front);
			offer_again(s);
		} else if (old->gone || json_equal(old->entry, s->entry) != 1) {
			change(old, s);
		} else {
			server_free(s);
		}
	}
}

static void reload(struct servers *all)
{
	struct servers next = {.options = all->options, .ops = all->ops};
	char text[SERVERS_WHY_MAX + 64];
	char why[SERVERS_WHY_MAX] = "out of memory";
	struct queue *front;
	enum status st;

	queue_init(&next.servers);
	st = servers_load(&next, all->path, why);
	if (st == ST_OK && json_equal(next.file, all->file) != 1) {
		st = servers_read(&next, why);
		if (st == ST_OK) {
			take(all, &next);
			json_decref(all->file);
			all->file = json_incref(next.file);
		}
	}
	if (st != ST_OK) {
		(void)snprintf(text, sizeof text, "file %s. All servers stay as they are", why);
		all->ops.log(all->ops.arg, SERVERS_WARNING, text);
	}
	while ((front = queue_front(&next.servers)) != NULL)
		server_free(CONTAINER_OF(front, struct server, link));
	json_decref(next.file);
	free(next.path);
}

void servers_reload_tick(struct servers *all, int64_t now_ms)
{
	if (now_ms - all->looked_ms < LOOK_MS)
		return;
	all->looked_ms = now_ms;
	if (all->watch == NULL && file_watch_open(all->loop, all->path, &all->watch) != ST_OK)
		return;
	if (file_watch_look(all->watch))
		reload(all);
}
