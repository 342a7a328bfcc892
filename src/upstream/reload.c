/* Live reload of the upstream configuration file. Upstreams whose entries are unchanged keep
 * running. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/file_watch.h"
#include "upstream/confinement.h"
#include "upstream/internal.h"

enum { POLL_INTERVAL_MS = 1000 /* interval between checks of the file */ };

#define SWAP(one, other)                      \
	do {                                  \
		__typeof__(one) kept = (one); \
		(one) = (other);              \
		(other) = kept;               \
	} while (0)

/* Swap only the configured settings. The struct keeps its address and name, which other modules
 * refer to. */
static void swap_settings(struct upstream *a, struct upstream *b)
{
	SWAP(a->entry, b->entry);
	SWAP(a->prefix, b->prefix);
	/* Processes that are still running may print the previous secrets. */
	if (json_object_update(a->secrets, b->secrets) != 0 && b->secrets != NULL)
		SWAP(a->secrets, b->secrets);
	for (size_t i = 0; i < UPSTREAM_ARGS_MAX; i++) {
		SWAP(a->argv[i], b->argv[i]);
		SWAP(a->env[i], b->env[i]);
	}
	SWAP(a->user_templates, b->user_templates);
	SWAP(a->discovery_values, b->discovery_values);
	SWAP(a->sandbox, b->sandbox);
	SWAP(a->cwd, b->cwd);
	SWAP(a->url, b->url);
	SWAP(a->kind, b->kind);
	SWAP(a->credentials, b->credentials);
	SWAP(a->forward_roots, b->forward_roots);
	SWAP(a->timeout_ms, b->timeout_ms);
	SWAP(a->memory_max, b->memory_max);
	SWAP(a->processes_max, b->processes_max);
	SWAP(a->idle_timeout_ms, b->idle_timeout_ms);
}

/* Stop idle instances now, and busy ones once their calls finish. Clients get a restart notice with
 * their next result. */
static void stop_instances(struct upstream *up)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &up->instances) {
		struct instance *inst = CONTAINER_OF(pos, struct instance, link);

		inst->backoff = (struct upstream_backoff){0};
		/* They may be for another program or URL. */
		json_decref(inst->user_values);
		inst->user_values = NULL;
		instance_retire(inst);
	}
}

/* Withdraw an upstream's catalog entries and stop its instances. successor is its replacement of
 * the same name, or NULL; it inherits the lists until it has fetched its own. */
static void retire_upstream(struct upstream *up, struct upstream *successor)
{
	if (successor == NULL) {
		upstream_log(up, UPSTREAM_LOG_NOTICE, "removed from the configuration file");
	} else {
		upstream_log(up, UPSTREAM_LOG_NOTICE,
		             "\"state\" changed in the configuration file; restarting");
		successor->lists = json_deep_copy(up->lists);
	}
	up->removed = true;
	upstream_rebuild_catalog(up);
	stop_instances(up);
}

/* Apply the newly parsed settings in `up` to the existing upstream `old`, and free `up`. */
static void reconfigure_upstream(struct upstream *old, struct upstream *up)
{
	upstream_log(old, UPSTREAM_LOG_NOTICE, "configuration changed; restarting");
	swap_settings(old, up);
	if (up->lists != NULL)
		SWAP(old->lists, up->lists);
	old->removed = false;
	old->backoff = (struct upstream_backoff){0};
	stop_instances(old);
	upstream_rebuild_catalog(old);
	upstream_free(up);
}

static struct upstream *find_by_name(const struct queue *upstreams, const char *name)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (strcmp(up->name, name) == 0)
			return up;
	}
	return NULL;
}

/* Find the upstream with the same name and "state". A different "state" counts as a different
 * upstream, because a provider's kind of placement cannot change. */
static struct upstream *find_by_name_and_scope(const struct queue *upstreams,
                                               const struct upstream *key)
{
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (strcmp(up->name, key->name) == 0 && up->shared == key->shared &&
		    up->cluster_wide == key->cluster_wide && up->per_user == key->per_user)
			return up;
	}
	return NULL;
}

/* An upstream whose entry has become invalid keeps running as before, which grants nothing new. */
static bool keep_despite_error(const struct upstream *up, struct upstream_set *parsed)
{
	const json_t *skip = json_object_get(parsed->skipped, up->name);

	if (skip == NULL || skipped_status(skip) != ST_INVALID)
		return false;
	upstream_log(up, UPSTREAM_LOG_WARNING,
	             "configuration reload failed: %s. Keeping the previous entry",
	             skipped_reason(skip));
	(void)json_object_del(parsed->skipped, up->name);
	return true;
}

static void apply_config(struct upstream_set *set, struct upstream_set *parsed, bool was_serving)
{
	struct queue *front;
	struct queue *pos;
	struct queue *next;

	QUEUE_EACH (pos, next, &set->upstreams) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!up->removed && find_by_name_and_scope(&parsed->upstreams, up) == NULL &&
		    !keep_despite_error(up, parsed))
			retire_upstream(up, find_by_name(&parsed->upstreams, up->name));
	}
	while ((front = queue_front(&parsed->upstreams)) != NULL) {
		struct upstream *up = CONTAINER_OF(front, struct upstream, link);
		struct upstream *old = find_by_name_and_scope(&set->upstreams, up);

		queue_remove(front);
		if (old != NULL) { /* keep the order of the file, which resolves conflicts */
			queue_remove(&old->link);
			queue_push(&set->upstreams, &old->link);
			set->conflicts_stale = true;
		}
		if (old == NULL) {
			up->set = set;
			up->added_later = was_serving;
			upstream_init_provider(up);
			queue_push(&set->upstreams, front);
			upstream_rebuild_catalog(up);
		} else if (old->removed || json_equal(old->entry, up->entry) != 1 ||
		           strcmp(old->prefix, up->prefix) != 0) {
			reconfigure_upstream(old, up);
		} else {
			upstream_free(up);
		}
	}
}

static enum status apply_file(struct upstream_set *set, struct upstream_set *parsed,
                              char reason[UPSTREAM_REASON_MAX])
{
	const bool was_serving = !set->unloaded;
	enum status st = confinement_protect_secrets(set, parsed);

	if (st == ST_OK)
		st = upstream_config_parse(parsed, reason);
	if (st != ST_OK)
		return st;
	if (set->unloaded) {
		SWAP(set->workspace, parsed->workspace);
		set->is_project = parsed->is_project;
		set->unloaded = upstream_config_require_usable(parsed, reason) != ST_OK;
	}
	upstream_config_record(set, parsed);
	apply_config(set, parsed, was_serving);
	SWAP(set->file, parsed->file);
	SWAP(set->skipped, parsed->skipped);
	set->skipped_ms = upstream_set_now_ms(set);
	upstream_config_log_skipped(set);
	if (set->unloaded && set->entry_error[0] == '\0') /* every entry is excluded */
		memcpy(set->entry_error, reason, UPSTREAM_REASON_MAX);
	return ST_OK;
}

static void reload_config(struct upstream_set *set)
{
	struct upstream_set parsed = {.options = set->options, .ops = set->ops};
	char text[UPSTREAM_REASON_MAX + 64];
	char reason[UPSTREAM_REASON_MAX] = "out of memory";
	enum status st;

	queue_init(&parsed.upstreams);
	st = upstream_config_load(&parsed, set->path, reason);
	if (st == ST_OK && json_equal(parsed.file, set->file) != 1)
		st = apply_file(set, &parsed, reason);
	if (st != ST_OK && strcmp(reason, set->file_error) != 0) {
		(void)snprintf(text, sizeof text,
		               "configuration reload failed: %s. Keeping the current upstreams",
		               reason);
		set->ops.log(set->ops.arg, UPSTREAM_LOG_WARNING, text);
	}
	(void)snprintf(set->file_error, sizeof set->file_error, "%s", st == ST_OK ? "" : reason);
	upstream_config_unload(&parsed);
}

void upstream_set_reload_tick(struct upstream_set *set, int64_t now_ms)
{
	if (now_ms - set->polled_ms < POLL_INTERVAL_MS)
		return;
	set->polled_ms = now_ms;
	if (set->watch == NULL && file_watch_open(set->loop, set->path, &set->watch) != ST_OK)
		return;
	/* A failed load is repeated, because the watch does not notice a change of permissions. */
	if (file_watch_poll(set->watch) || set->file_error[0] != '\0')
		reload_config(set);
}
