/* A trial is a second upstream set that has no clients, and whose callbacks lead nowhere. It shares
 * the process pool and the installed packages with the set in service. */
#include "upstream/trial.h"

#include <stdlib.h>
#include <string.h>

#include "lib/http/io/pool.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/literals.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/output_log.h"
#include "upstream/document.h"
#include "upstream/instance/assignment.h"
#include "upstream/package/package.h"
#include "upstream/process/confinement.h"
#include "upstream/reload.h"
#include "upstream/stats.h"

/* A node can learn of the commit after its trial has been closed. */
enum { RETENTION_MS = 60000 };

struct upstream_trial {
	struct upstream_set set;
	enum status result; /* see upstream_trial_poll() */
	char reason[UPSTREAM_REASON_MAX];
	int64_t deadline_ms; /* for the result or, once it is closed, for freeing it */
	bool closed;
};

static struct upstream_trial *trial_at(struct queue *link)
{
	return CONTAINER_OF(link, struct upstream_trial, set.link);
}

static const struct upstream *find_served(const struct upstream_set *set, const char *name)
{
	return (const struct upstream *)upstream_set_find(set->served, name, strlen(name));
}

static void stop_testing(struct upstream *up)
{
	up->under_test = false;
	upstream_free_instances(up);
	credentials_cancel_request(up->config->credentials);
	package_suspend(up->package);
}

/* The first result stands. */
static void finish(struct upstream_trial *trial, enum status result)
{
	const struct queue *upstreams = &trial->set.upstreams;

	if (trial->result == ST_AGAIN)
		trial->result = result;
	for (struct queue *pos = upstreams->next; pos != upstreams; pos = pos->next)
		stop_testing(CONTAINER_OF(pos, struct upstream, link));
}

static void fail(struct upstream_trial *trial, const char *name, const char *cause)
{
	if (trial->result == ST_AGAIN)
		finish(trial, upstream_file_reject(trial->set.file, name, cause, trial->reason));
}

static void trial_free(struct upstream_trial *trial)
{
	struct upstream_set *set = &trial->set;
	struct upstream *front;

	while ((front = QUEUE_FIRST(struct upstream, &set->upstreams, link)) != NULL)
		upstream_free(front);
	queue_remove(&set->link);
	http_pool_close(set->http);
	upstream_file_free(set->file);
	confinement_free(set->confinement);
	output_log_free(set->output);
	json_decref(set->logins);
	free(trial);
}

/* --- Starting --------------------------------------------------------------------------------- */

/* An error that the set in service has as well does not count. */
static void check_entries(struct upstream_trial *trial)
{
	const struct upstream_file *served = trial->set.served->file;
	const struct upstream_file *file = trial->set.file;
	const char *name;
	json_t *value;

	json_object_foreach (file->skipped, name, value) {
		const bool is_known =
		    json_equal(value, json_object_get(served->skipped, name)) == 1;
		const bool is_missing = skipped_status(value) == ST_NOT_FOUND;

		if (skipped_status(value) == ST_REFUSED ||
		    (is_missing && upstream_is_listed(trial->set.options.optional, name)))
			continue;
		if (!upstream_document_same_entry(served->json, file->json, name) ||
		    !(is_known || is_missing))
			fail(trial, name, skipped_reason(value));
	}
	json_object_foreach (file->invalid_tool_sets, name, value) {
		if (json_equal(value, json_object_get(served->invalid_tool_sets, name)) != 1)
			fail(trial, name, json_string_value(value));
	}
}

static void prepare_upstream(struct upstream_trial *trial, struct upstream *up)
{
	const struct upstream_file *served = trial->set.served->file;
	const char *name = up->config->name;
	const struct upstream *old = find_served(&trial->set, name);

	if (old != NULL) {
		up->under_test = upstream_trial_restarts(trial, name);
		upstream_inherit_lists(up, old);
		upstream_rebuild_catalog(up);
	} else {
		up->under_test =
		    skipped_status(json_object_get(served->skipped, name)) != ST_NOT_FOUND ||
		    !upstream_document_same_entry(served->json, trial->set.file->json, name);
	}
	if (literals_collect(up->config->entry, &up->config->secrets) == ST_NOMEM)
		fail(trial, name, status_text(ST_NOMEM));
	if (!up->under_test || trial->result != ST_AGAIN)
		stop_testing(up);
}

struct upstream_trial *upstream_trial_start(struct upstream_set *set, json_t *document)
{
	struct upstream_trial *trial = calloc(1, sizeof *trial);
	struct upstream_set *own;

	if (trial == NULL)
		return NULL;
	own = &trial->set;
	*own = (struct upstream_set){.served = set,
	                             .options = set->options,
	                             .ops = {.arg = set->ops.arg,
	                                     .log = upstream_discard_log,
	                                     .is_serving = set->ops.is_serving,
	                                     .now_us = set->ops.now_us,
	                                     .buffers = set->ops.buffers},
	                             .loop = set->loop,
	                             .guard = set->guard,
	                             .catalog = set->catalog,
	                             .write_link = set->write_link,
	                             .processes = set->processes,
	                             .packages = set->packages,
	                             .logins = json_copy(set->logins),
	                             .file = upstream_file_new(own, set->file->path),
	                             .confinement = confinement_new(),
	                             .output = output_log_new()};
	queue_init(&own->upstreams);
	queue_push(&set->trials, &own->link);
	if (own->logins == NULL || own->file == NULL || own->confinement == NULL ||
	    own->output == NULL || !upstream_file_assign(own->file, document)) {
		trial_free(trial);
		return NULL;
	}
	trial->deadline_ms = upstream_set_now_ms(set) + UPSTREAM_TRIAL_TIMEOUT_MS;
	trial->result = upstream_set_parse(own, own->file, &own->upstreams, trial->reason) == ST_OK
	                    ? ST_AGAIN
	                    : ST_INVALID;
	check_entries(trial);
	for (struct queue *pos = own->upstreams.next; pos != &own->upstreams; pos = pos->next)
		prepare_upstream(trial, CONTAINER_OF(pos, struct upstream, link));
	return trial;
}

/* --- Running ---------------------------------------------------------------------------------- */

static bool may_start(const struct upstream *up)
{
	const struct upstream_config *config = up->config;
	const struct upstream *old = find_served(up->set, config->name);

	return config->user_templates == NULL && !(config->allows_login && config->login != NULL) &&
	       !upstream_config_runs_once(config) &&
	       (old == NULL || !upstream_config_runs_once(old->config));
}

static void test_upstream(struct upstream_trial *trial, struct upstream *up, int64_t now_ms)
{
	const char *name = up->config->name;
	const bool is_optional = upstream_is_listed(up->set->options.optional, name);
	const bool starts = !is_optional && may_start(up);
	struct upstream_stats stats;

	upstream_get_stats(up, &stats);
	if (!starts)
		stats.check = upstream_check_installation(up, &stats);
	else if (up->config->allows_login && json_is_string(json_object_get(up->set->logins, name)))
		stats.check = UPSTREAM_CHECK_SKIPPED; /* it has just asked for a user's login */
	upstream_redact(up->config, stats.check_error, sizeof stats.check_error);
	if (stats.check == UPSTREAM_CHECK_PENDING && now_ms < trial->deadline_ms) {
		if (starts)
			upstream_tick(up, now_ms);
	} else if (stats.check == UPSTREAM_CHECK_PENDING && !is_optional) {
		fail(trial, name,
		     up->installing ? "its package was not installed within 3 minutes"
		                    : "it did not list its tools within 3 minutes");
	} else if (stats.check == UPSTREAM_CHECK_FAILED && !is_optional) {
		fail(trial, name,
		     up->backoff.failures > 0 ? up->backoff.reason : stats.check_error);
	} else {
		stop_testing(up);
	}
}

static void advance(struct upstream_trial *trial, int64_t now_ms)
{
	const struct queue *upstreams = &trial->set.upstreams;
	bool pending = false;

	for (struct queue *pos = upstreams->next; pos != upstreams; pos = pos->next) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (up->under_test)
			test_upstream(trial, up, now_ms);
		pending = pending || up->under_test;
	}
	if (!pending)
		finish(trial, ST_OK);
}

enum status upstream_trial_poll(const struct upstream_trial *trial,
                                char reason[UPSTREAM_REASON_MAX])
{
	if (trial->result == ST_INVALID)
		memcpy(reason, trial->reason, UPSTREAM_REASON_MAX);
	return trial->result;
}

const struct upstream_set *upstream_trial_set(const struct upstream_trial *trial)
{
	return &trial->set;
}

bool upstream_trial_restarts(const struct upstream_trial *trial, const char *name)
{
	const struct upstream *old = find_served(&trial->set, name);
	const struct upstream *up =
	    (const struct upstream *)upstream_set_find(&trial->set, name, strlen(name));

	return old != NULL && up != NULL && !upstream_config_runs_alike(old->config, up->config);
}

void upstream_trial_close(struct upstream_trial *trial)
{
	if (trial == NULL || trial->closed)
		return;
	finish(trial, ST_INVALID);
	trial->closed = true;
	trial->deadline_ms = trial->set.served->last_tick_ms + RETENTION_MS;
}

void upstream_trials_tick(struct upstream_set *set, int64_t now_ms)
{
	QUEUE_EACH (struct upstream_trial, trial, &set->trials, set.link) {
		if (trial->result == ST_AGAIN)
			advance(trial, now_ms);
		else if (trial->closed && now_ms >= trial->deadline_ms)
			trial_free(trial);
	}
}

void upstream_trials_close(struct upstream_set *set)
{
	for (struct queue *pos = set->trials.next; pos != &set->trials; pos = pos->next) {
		upstream_trial_close(trial_at(pos));
		http_pool_close(trial_at(pos)->set.http);
		trial_at(pos)->set.http = NULL;
	}
}

void upstream_trials_free(struct upstream_set *set)
{
	QUEUE_EACH (struct upstream_trial, trial, &set->trials, set.link)
		trial_free(trial);
}
