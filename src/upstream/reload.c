#include "upstream/reload.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/reference.h"
#include "lib/os/path_io.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/conflicts.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/config/mask.h"
#include "upstream/config/rotation.h"
#include "upstream/core/state.h"
#include "upstream/document.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/login.h"
#include "upstream/instance/rotation.h"
#include "upstream/package/package.h"
#include "upstream/process/confinement.h"
#include "upstream/provider.h"
#include "upstream/repair.h"

#define SWAP(one, other)                  \
	do {                              \
		typeof(one) kept = (one); \
		(one) = (other);          \
		(other) = kept;           \
	} while (0)

/* Intervals between attempts to read entries whose files were not responding. */
enum { RETRY_MIN_MS = 1000, RETRY_MAX_MS = 60000 };

enum { REPAIR_INTERVAL_MS = 5000 }; /* between searches for what the entries lacked */

enum {
	ROTATION_TICKS = 10,       /* at least, between checks of one upstream's credential files */
	ROTATION_BUDGET_US = 2000, /* after which a tick begins no further check */
	/* Each file that hangs occupies a helper thread, and other work needs those too. */
	ROTATION_TIMEOUTS_MAX = PATH_IO_DIRECTORY_HELPERS_MAX / 2,
};

struct upstream_reload {
	bool unloaded;                         /* see upstream_set_is_unloaded() */
	char file_error[UPSTREAM_REASON_MAX];  /* why the last load failed, or "" */
	char entry_error[UPSTREAM_REASON_MAX]; /* the first invalid entry of the file, or "" */
	json_t *definitions;    /* entries in force by name, without secrets; owned */
	char *definitions_text; /* see upstream_set_definitions(); owned */
	bool awaits_files;      /* an entry needs a file that was not responding or not valid */
	unsigned recoveries;    /* path_io_recoveries() before the entries were read */
	int64_t searched_ms;    /* when it last looked for what the entries lacked */
	unsigned round_ticks;   /* since the round of checks of credential files began */
	size_t n_checked;       /* upstreams that this round has passed */
};

struct upstream_reload *upstream_reload_new(void)
{
	return xcalloc(1, sizeof(struct upstream_reload));
}

void upstream_reload_free(struct upstream_reload *reload)
{
	if (reload == NULL)
		return;
	json_decref(reload->definitions);
	free(reload->definitions_text);
	free(reload);
}

/* --- Status ----------------------------------------------------------------------------------- */

void upstream_set_mark_unloaded(struct upstream_set *set, const char *cause)
{
	set->reload->unloaded = true;
	(void)snprintf(set->reload->file_error, sizeof set->reload->file_error, "%s", cause);
}

bool upstream_set_is_unloaded(const struct upstream_set *set)
{
	return set->reload->unloaded;
}

bool upstream_set_find_config_error(const struct upstream_set *set, char ret[UPSTREAM_REASON_MAX])
{
	const struct upstream_reload *reload = set->reload;
	const char *error =
	    reload->file_error[0] != '\0' ? reload->file_error : reload->entry_error;

	(void)snprintf(ret, UPSTREAM_REASON_MAX, "%s", error);
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		if (ret[0] != '\0' || up->removed || up->config->credentials == NULL)
			continue;
		error =
		    credentials_check_token_file(up->config->credentials, upstream_set_now_ms(set));
		if (error != NULL)
			(void)snprintf(ret, UPSTREAM_REASON_MAX, "%.64s: \"tokenFile\": %.512s",
			               up->config->name, error);
	}
	return ret[0] != '\0';
}

const char *upstream_set_definitions(const struct upstream_set *set)
{
	return set->reload->definitions_text;
}

static void serialize_definitions(struct upstream_reload *reload)
{
	const size_t flags = JSON_COMPACT | JSON_SORT_KEYS;
	const size_t len = json_object_size(reload->definitions) == 0
	                       ? 0
	                       : json_dumpb(reload->definitions, NULL, 0, flags);

	free(reload->definitions_text);
	reload->definitions_text = len == 0 ? NULL : calloc(1, len + 1);
	if (reload->definitions_text != NULL)
		(void)json_dumpb(reload->definitions, reload->definitions_text, len, flags);
}

/* Update the definitions and the entry error for a parsed file that is being applied. */
static void record_definitions(struct upstream_reload *reload, const struct upstream_file *parsed)
{
	json_t *definitions = json_object();
	const char *name;
	json_t *entry;

	reload->entry_error[0] = '\0';
	reload->awaits_files = false;
	json_object_foreach (upstream_config_entries(parsed->json), name, entry) {
		const json_t *skip = json_object_get(parsed->skipped, name);
		const enum status st = skip == NULL ? ST_OK : skipped_status(skip);

		if (skipped_for_hang(skip))
			reload->awaits_files = true;
		if (st == ST_INVALID && reload->entry_error[0] == '\0')
			(void)snprintf(reload->entry_error, sizeof reload->entry_error,
			               "%.256s: %.64s: %.512s", parsed->label, name,
			               skipped_reason(skip));
		if (strcmp(name, UPSTREAM_RESERVED_NAME) == 0)
			continue;
		if (st == ST_INVALID) /* the previous entry, if any, stays in force */
			(void)json_object_set(definitions, name,
			                      json_object_get(reload->definitions, name));
		else if (st == ST_OK && !upstream_config_is_disabled(entry))
			(void)json_object_set_new(definitions, name, upstream_mask_entry(entry));
	}
	json_object_foreach (parsed->invalid_tool_sets, name, entry) {
		if (reload->entry_error[0] == '\0')
			(void)snprintf(reload->entry_error, sizeof reload->entry_error,
			               "%.256s: tool set %.64s is not served: %.512s",
			               parsed->label, name, json_string_value(entry));
	}
	if (json_object_size(parsed->tool_sets) > 0) /* no upstream has this name */
		(void)json_object_set(definitions, UPSTREAM_RESERVED_NAME, parsed->tool_sets);
	json_decref(reload->definitions);
	reload->definitions = definitions;
	serialize_definitions(reload);
}

/* --- Loading ---------------------------------------------------------------------------------- */

/* Parse a loaded file, and hide the secrets that it names from the sandbox. */
static enum status parse_file(struct upstream_set *set, struct upstream_file *file,
                              char reason[UPSTREAM_REASON_MAX])
{
	const enum status st = confinement_protect_secrets(set->confinement, file);

	/* The changes of a revision are checked before it is committed. */
	file->refuses_exposure = !set->committed && !upstream_set_is_trial(set);
	return st == ST_OK ? upstream_file_parse(file, reason) : st;
}

/* Fill the empty queue upstreams with one for each usable entry. */
static void create_upstreams(struct upstream_set *set, struct upstream_file *file,
                             struct queue *upstreams)
{
	struct queue *front;

	while ((front = queue_front(&file->configs)) != NULL) {
		struct upstream *up =
		    upstream_new(set, CONTAINER_OF(front, struct upstream_config, link));

		if (up->config->login_problem != NULL)
			upstream_log(up->config, UPSTREAM_LOG_WARNING, "its calls will fail: %s",
			             up->config->login_problem);
		queue_push(upstreams, &up->link);
	}
}

enum status upstream_set_parse(struct upstream_set *set, struct upstream_file *file,
                               struct queue *upstreams, char reason[UPSTREAM_REASON_MAX])
{
	const enum status st = parse_file(set, file, reason);

	if (st == ST_OK)
		create_upstreams(set, file, upstreams);
	return st;
}

enum status upstream_set_load(struct upstream_set *set, char reason[UPSTREAM_REASON_MAX])
{
	enum status st = upstream_file_load(set->file, reason);

	if (st == ST_OK)
		st = parse_file(set, set->file, reason);
	if (st == ST_OK)
		st = upstream_file_require_usable(set->file, reason);
	if (st != ST_OK)
		return st;
	upstream_file_log_skipped(set->file);
	record_definitions(set->reload, set->file);
	catalog_conflicts_invalidate(set->conflicts);
	create_upstreams(set, set->file, &set->upstreams);
	return ST_OK;
}

/* --- Reloading -------------------------------------------------------------------------------- */

static void report_change(const struct upstream *up, const char *action)
{
	if (up->set->ops.on_config_changed != NULL && !up->set->held)
		up->set->ops.on_config_changed(up->set->ops.arg, action, up->config->name);
}

/* Withdraw an upstream's catalog entries and stop its instances. */
static void withdraw_upstream(struct upstream *up)
{
	up->removed = true;
	package_configure(up->package);
	upstream_rebuild_catalog(up);
	upstream_retire_instances(up, false);
}

/* Remove an upstream. successor is its replacement of the same name, or NULL; it inherits the lists
 * until it has fetched its own. */
static void retire_upstream(struct upstream *up, struct upstream *successor)
{
	if (successor == NULL) {
		upstream_log(up->config, UPSTREAM_LOG_NOTICE,
		             "removed from the configuration file");
	} else {
		upstream_log(up->config, UPSTREAM_LOG_NOTICE,
		             "\"state\" changed in the configuration file; restarting");
		upstream_inherit_lists(successor, up);
	}
	report_change(up, "remove_upstream");
	withdraw_upstream(up);
}

/* Apply the newly parsed settings in `up` to the existing upstream `old`, and free `up`. */
static void reconfigure_upstream(struct upstream *old, struct upstream *up)
{
	const bool has_same_url = old->config->url != NULL && up->config->url != NULL &&
	                          strcmp(old->config->url, up->config->url) == 0;

	upstream_config_update(old->config, up->config);
	upstream_inherit_lists(old, up);
	old->removed = false;
	package_configure(old->package);
	upstream_backoff_reset(&old->backoff);
	old->needs_probe = old->discover_is_fatal = old->has_listed = old->program_found = false;
	old->companion = COMPANION_UNDECIDED;
	old->hidden_tasks = HIDDEN_TASKS_UNSEEN;
	old->sessionless_wanted_ms = old->lister_ms = 0;
	old->lists_only_for_users = old->is_catalog_outlined = false;
	upstream_retire_instances(old, has_same_url);
	upstream_rebuild_catalog(old);
	upstream_free(up);
}

static struct upstream *find_by_name(const struct queue *upstreams, const char *name)
{
	QUEUE_EACH (struct upstream, up, upstreams, link) {
		if (strcmp(up->config->name, name) == 0)
			return up;
	}
	return NULL;
}

/* Find the upstream with the same name and "state". A different "state" counts as a different
 * upstream, because a provider's kind of placement cannot change. */
static struct upstream *find_by_name_and_scope(const struct queue *upstreams,
                                               const struct upstream *key)
{
	QUEUE_EACH (struct upstream, up, upstreams, link) {
		if (strcmp(up->config->name, key->config->name) == 0 &&
		    up->config->scope == key->config->scope)
			return up;
	}
	return NULL;
}

/* An upstream whose entry has become invalid keeps running as before, which grants nothing new,
 * unless the new entry asks for logins and the old one would run calls without them.
 * A committed entry must not be replaced by another, but may have lost a file since it was read. */
static bool keep_despite_error(const struct upstream *up, struct upstream_file *parsed)
{
	const json_t *skip = json_object_get(parsed->skipped, up->config->name);
	const json_t *entry =
	    json_object_get(upstream_config_entries(parsed->json), up->config->name);
	const enum status st = skipped_status(skip);
	const bool is_unchanged = upstream_config_has_entry(up->config, entry);
	const bool may_be_rotating = is_unchanged && rotation_has_files(up->config);
	const bool must_be_unchanged = up->set->committed || skipped_for_hang(skip);
	bool is_kept = st == ST_INVALID;

	if (upstream_config_gains_login(up->config, entry))
		return false;
	if (may_be_rotating)
		is_kept = st == ST_INVALID || st == ST_NOT_FOUND;
	else if (must_be_unchanged)
		is_kept = is_unchanged && st == ST_NOT_FOUND;
	if (!is_kept)
		return false;
	if (may_be_rotating && st == ST_INVALID) /* so that the error clears */
		up->set->reload->awaits_files = true;
	upstream_log(up->config, UPSTREAM_LOG_WARNING,
	             "configuration reload failed: %s. Keeping the previous entry",
	             skipped_reason(skip));
	(void)json_object_del(parsed->skipped, up->config->name);
	return true;
}

/* Give a new or changed upstream the lists that the latest trial of its settings has fetched. */
static void reuse_trial(struct upstream *up)
{
	const struct queue *trials = &up->set->trials;

	for (struct queue *pos = trials->prev; pos != trials; pos = pos->prev) {
		const struct upstream *tested = find_by_name(
		    &CONTAINER_OF(pos, struct upstream_set, link)->upstreams, up->config->name);

		if (tested == NULL || !tested->has_listed ||
		    !upstream_config_runs_alike(tested->config, up->config))
			continue;
		up->stateless_http = tested->stateless_http;
		up->has_started = true;
		(void)upstream_update_lists(up, upstream_lists(tested));
		if (up->config->pins != NULL) /* forget the previous version's mismatches */
			upstream_rebuild_catalog(up);
		return;
	}
}

/* Take over the changes that need no restart. */
static void update_in_place(struct upstream *old, struct upstream *up)
{
	if (json_equal(old->config->entry, up->config->entry) == 1)
		return;
	report_change(old, "change_upstream");
	upstream_config_swap_entries(old->config, up->config);
	if (old->config->pins != NULL)
		upstream_rebuild_catalog(old);
	(void)json_object_set(old->config->wanted_secrets, "fields",
	                      json_object_get(up->config->wanted_secrets, "fields"));
}

static void apply_config(struct upstream_set *set, struct upstream_file *parsed,
                         struct queue *upstreams, bool was_serving)
{
	struct queue *front;

	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (!up->removed && find_by_name_and_scope(upstreams, up) == NULL &&
		    !keep_despite_error(up, parsed))
			retire_upstream(up, find_by_name(upstreams, up->config->name));
	}
	while ((front = queue_front(upstreams)) != NULL) {
		struct upstream *up = CONTAINER_OF(front, struct upstream, link);
		struct upstream *old = find_by_name_and_scope(&set->upstreams, up);

		queue_remove(front);
		if (old != NULL) { /* keep the order of the file, which resolves conflicts */
			queue_remove(&old->link);
			queue_push(&set->upstreams, &old->link);
		}
		if (old == NULL) {
			report_change(up, "add_upstream");
			up->added_later = was_serving && !set->held;
			queue_push(&set->upstreams, front);
			package_configure(up->package);
			upstream_rebuild_catalog(up);
			reuse_trial(up);
		} else if (old->removed || !upstream_config_runs_alike(old->config, up->config)) {
			upstream_log(old->config, UPSTREAM_LOG_NOTICE,
			             "configuration changed; restarting");
			report_change(old, old->removed ? "add_upstream" : "change_upstream");
			reconfigure_upstream(old, up);
			reuse_trial(old);
		} else if (old->config->needs_restart) {
			upstream_log(old->config, UPSTREAM_LOG_NOTICE, "restarting");
			reconfigure_upstream(old, up);
		} else {
			update_in_place(old, up);
			upstream_free(up);
		}
	}
}

static void restart_for_login(struct upstream *up)
{
	const uint64_t timeouts = path_io_history()->timeouts;
	struct upstream_set *set = up->set;
	char reason[UPSTREAM_REASON_MAX];
	struct upstream_config *config;
	struct upstream *next = NULL;
	struct upstream *old;

	if (upstream_config_reparse(up->config, &up->config->files, &config, reason) == ST_OK)
		next = upstream_new(set, config);
	if (next == NULL && path_io_history()->timeouts != timeouts)
		return; /* the next tick tries again */
	if (next == NULL) {
		up->config->allows_login = false; /* the next challenge is reported as a failure */
		up->lists_fetched = false;
		return;
	}
	upstream_log(up->config, UPSTREAM_LOG_NOTICE, "%s",
	             config->needs_login ? "each user must connect an account"
	                                 : "no longer asks for a login");
	old = find_by_name_and_scope(&set->upstreams, next);
	upstream_inherit_lists(next, up);
	if (old != up)
		withdraw_upstream(up);
	if (old != NULL) {
		reconfigure_upstream(old, next);
		return;
	}
	next->added_later = up->added_later;
	next->has_started = up->has_started;
	if (upstream_lists_are_synced(up)) /* or the node would stop being ready */
		(void)upstream_sync_lists(next, NULL);
	queue_push(&up->link, &next->link); /* takes its place in the order of the file */
	upstream_rebuild_catalog(next);
}

void upstream_apply_login(struct upstream *up)
{
	if (up->removed || !up->config->allows_login || up->config->login != NULL)
		return;
	if (up->config->needs_login !=
	    json_is_string(json_object_get(up->set->logins, up->config->name)))
		restart_for_login(up);
}

void upstream_set_apply_logins(struct upstream_set *set)
{
	for (struct queue *pos = set->upstreams.next; pos != &set->upstreams; pos = pos->next)
		upstream_apply_login(CONTAINER_OF(pos, struct upstream, link));
}

static void report_tool_set_changes(const struct upstream_set *set, json_t *previous)
{
	const struct upstream_set_ops *ops = &set->ops;
	const char *name;
	json_t *definition;

	if (ops->on_tool_set_changed == NULL || set->held)
		return;
	json_object_foreach (previous, name, definition) {
		if (json_object_get(set->file->tool_sets, name) == NULL)
			ops->on_tool_set_changed(ops->arg, "remove_tool_set", name);
	}
	json_object_foreach (set->file->tool_sets, name, definition) {
		const json_t *before = json_object_get(previous, name);

		if (json_equal(before, definition) != 1)
			ops->on_tool_set_changed(
			    ops->arg, before == NULL ? "add_tool_set" : "change_tool_set", name);
	}
}

static enum status apply_file(struct upstream_set *set, struct upstream_file *parsed,
                              char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_reload *reload = set->reload;
	struct upstream_file *file = set->file;
	const bool was_serving = !reload->unloaded;
	const enum status st = parse_file(set, parsed, reason);
	struct queue upstreams;
	bool serving;

	if (st != ST_OK)
		return st;
	serving =
	    was_serving || set->committed || upstream_file_require_usable(parsed, reason) == ST_OK;
	queue_init(&upstreams);
	create_upstreams(set, parsed, &upstreams);
	if (!was_serving) {
		SWAP(file->workspace, parsed->workspace);
		file->is_project = parsed->is_project;
	}
	reload->unloaded = !serving;
	record_definitions(reload, parsed);
	apply_config(set, parsed, &upstreams, was_serving);
	repair_note_absent_grants(set);
	catalog_conflicts_invalidate(set->conflicts);
	file->refuses_exposure = parsed->refuses_exposure;
	SWAP(file->json, parsed->json);
	SWAP(file->plain_names, parsed->plain_names);
	SWAP(file->skipped, parsed->skipped);
	SWAP(file->tool_sets, parsed->tool_sets);
	SWAP(file->invalid_tool_sets, parsed->invalid_tool_sets);
	report_tool_set_changes(set, parsed->tool_sets);
	file->skipped_ms = upstream_set_now_ms(set);
	upstream_file_log_skipped(file);
	if (!serving && reload->entry_error[0] == '\0') /* every entry is excluded */
		memcpy(reload->entry_error, reason, UPSTREAM_REASON_MAX);
	return ST_OK;
}

static enum status apply_document(struct upstream_set *set, json_t *document,
                                  char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_file *parsed = upstream_file_new(set, set->file->path);
	enum status st = ST_NOMEM;

	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(st));
	set->reload->recoveries = path_io_recoveries();
	upstream_file_assign(parsed, document);
	if (!set->committed)
		parsed->label = parsed->path;
	st = apply_file(set, parsed, reason);
	upstream_file_free(parsed);
	return st;
}

static void read_entries_again(struct upstream_set *set)
{
	char unused[UPSTREAM_REASON_MAX];

	if (set->file->json != NULL)
		(void)apply_document(set, set->file->json, unused);
}

void upstream_set_retry_files(struct upstream_set *set)
{
	struct upstream_reload *reload = set->reload;
	const int64_t now_ms = upstream_set_now_ms(set);
	const int64_t delay_ms =
	    reload->recoveries == path_io_recoveries() ? RETRY_MAX_MS : RETRY_MIN_MS;

	repair_note_absent_grants(set);
	if (reload->awaits_files && now_ms - set->file->skipped_ms >= delay_ms)
		read_entries_again(set);
	if (set->held || now_ms - reload->searched_ms < REPAIR_INTERVAL_MS)
		return;
	reload->searched_ms = now_ms;
	if (upstream_file_is_repaired(set->file))
		read_entries_again(set);
	repair_check(set);
}

void upstream_set_rotate_credentials(struct upstream_set *set)
{
	struct upstream_reload *reload = set->reload;
	int64_t now_us = set->ops.now_us(set->ops.arg);
	const int64_t deadline_us = now_us + ROTATION_BUDGET_US;
	bool needs_reload = false;
	unsigned timeouts = 0;
	size_t position = 0;

	if (set->held) /* a stopped process could not be replaced */
		return;
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (up->removed)
			continue;
		if (position == reload->n_checked && now_us < deadline_us) {
			if (timeouts < ROTATION_TIMEOUTS_MAX)
				needs_reload |= rotation_check_files(up->config, now_us / 1000);
			now_us = set->ops.now_us(set->ops.arg);
			reload->n_checked++;
		}
		position++;
		timeouts += up->config->rotation.timeouts;
		upstream_follow_rotation(up);
	}
	if (++reload->round_ticks >= ROTATION_TICKS && reload->n_checked >= position) {
		reload->round_ticks = 0;
		reload->n_checked = 0;
	}
	if (needs_reload)
		read_entries_again(set);
}

json_t *upstream_set_credential_files(const struct upstream_set *set)
{
	json_t *files = json_object();

	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		json_t *contents = up->removed ? NULL : rotation_common_contents(up->config);

		if (contents != NULL)
			(void)json_object_set_new(files, up->config->name, contents);
	}
	return files;
}

/* --- Shared secrets and restarts -------------------------------------------------------------- */

static struct upstream *find_in_force(const struct upstream_set *set, const char *name)
{
	return (struct upstream *)upstream_set_find(set, name, strlen(name));
}

static bool skips_entry_with_secret(const struct upstream_file *file)
{
	const json_t *entries = upstream_config_entries(file->json);
	const char *name;
	json_t *unused;

	json_object_foreach (file->skipped, name, unused) {
		if (reference_occurs(json_object_get(entries, name), REFERENCE_SECRET, NULL))
			return true;
	}
	return false;
}

void upstream_set_use_secrets(struct upstream_set *set, json_t *secrets)
{
	bool needs_reload = skips_entry_with_secret(set->file);

	set->options.shared_secrets = secrets;
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (up->removed)
			continue;
		rotation_follow_secrets(up->config, upstream_set_now_ms(set));
		upstream_follow_rotation(up);
		needs_reload = needs_reload || up->config->needs_restart;
	}
	if (needs_reload)
		read_entries_again(set);
}

enum status upstream_set_check_secret(struct upstream_set *set, const char *name, const char *value,
                                      char reason[UPSTREAM_REASON_MAX])
{
	json_t *in_force = set->options.shared_secrets;
	json_auto_t *proposed = json_copy(in_force);
	enum status st = ST_OK;

	(void)json_object_set_new(proposed, name, json_string(value));
	set->options.shared_secrets = proposed;
	QUEUE_EACH (const struct upstream, up, &set->upstreams, link) {
		const struct upstream_config *config = up->config;
		struct upstream_config *next = NULL;
		char cause[UPSTREAM_REASON_MAX];

		if (up->removed || !rotation_is_secret_outdated(config, name))
			continue;
		if (upstream_config_reparse(config, &config->files, &next, cause) == ST_INVALID)
			st = upstream_file_reject(set->file, config->name, cause, reason);
		upstream_config_free(next);
	}
	set->options.shared_secrets = in_force;
	return st;
}

const char *upstream_set_find_secret_problem(const struct upstream_set *set, const char *upstream,
                                             const char *secret)
{
	const struct upstream *up = find_in_force(set, upstream);
	const json_t *skip = json_object_get(set->file->skipped, upstream);

	if (up != NULL && rotation_is_secret_outdated(up->config, secret))
		return "it keeps the previous value; see the node's log";
	return skip == NULL || skipped_status(skip) == ST_REFUSED ? NULL : skipped_reason(skip);
}

enum status upstream_set_restart(struct upstream_set *set, const char *name, struct buf *problem)
{
	struct upstream *up = find_in_force(set, name);
	const json_t *skip;

	if (up == NULL && json_object_get(set->file->skipped, name) == NULL)
		return ST_NOT_FOUND;
	if (up != NULL)
		up->config->needs_restart = true;
	read_entries_again(set);
	if (up != NULL && !up->removed &&
	    up->config->needs_restart) { /* it has kept its settings */
		up->config->needs_restart = false;
		upstream_backoff_reset(&up->backoff);
		upstream_retire_instances(up, true);
	}
	skip = json_object_get(set->file->skipped, name);
	if (skip != NULL)
		buf_printf(problem, "%s", skipped_reason(skip));
	return ST_OK;
}

/* --- Applying a document ---------------------------------------------------------------------- */

/* This allocates nothing that it depends on, because memory may have run out. */
static void withdraw_all(struct upstream_set *set, const char *cause)
{
	for (struct queue *pos = set->upstreams.next; pos != &set->upstreams; pos = pos->next) {
		if (!CONTAINER_OF(pos, struct upstream, link)->removed)
			withdraw_upstream(CONTAINER_OF(pos, struct upstream, link));
	}
	json_decref(set->file->json);
	set->file->json = NULL;
	(void)json_object_clear(set->file->skipped);
	(void)json_object_clear(set->file->tool_sets);
	catalog_conflicts_invalidate(set->conflicts);
	set->reload->unloaded = false;
	(void)snprintf(set->reload->file_error, sizeof set->reload->file_error, "%s", cause);
}

enum status upstream_set_apply(struct upstream_set *set, json_t *document, bool committed)
{
	char reason[UPSTREAM_REASON_MAX] =
	    "cannot decrypt the servers of the current revision: restore secrets_key_file, or run "
	    "`erlmcp-admin apply --force --servers FILE`";
	enum status st = document == NULL ? ST_INVALID : ST_OK;

	set->committed = committed;
	if (st == ST_OK && (committed || !upstream_document_equal(document, set->file->json)))
		st = apply_document(set, document, reason);
	if (st == ST_OK)
		set->reload->file_error[0] = '\0';
	else if (committed)
		withdraw_all(set, reason);
	else
		upstream_set_report_file_error(set, reason);
	return st;
}

void upstream_set_report_file_error(struct upstream_set *set, const char *cause)
{
	char text[UPSTREAM_REASON_MAX + 64];

	if (strcmp(cause, set->reload->file_error) == 0)
		return;
	(void)snprintf(text, sizeof text,
	               "configuration reload failed: %s. Keeping the current upstreams", cause);
	set->ops.log(set->ops.arg, UPSTREAM_LOG_WARNING, text);
	(void)snprintf(set->reload->file_error, sizeof set->reload->file_error, "%s", cause);
}

json_t *upstream_set_document(const struct upstream_set *set)
{
	return set->file->json;
}

void upstream_set_hold(struct upstream_set *set, bool held)
{
	set->held = held;
}

bool upstream_set_is_held(const struct upstream_set *set)
{
	return set != NULL && set->held;
}
