/* A trial is a second upstream set that has no clients, and whose callbacks lead nowhere. It shares
 * the process pool and the installed packages with the set in service. */
#include "upstream/trial.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/http/io/pool.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/config/needs.h"
#include "upstream/config/secret_mask.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/output.h"
#include "upstream/diagnostics/output_log.h"
#include "upstream/document.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/login.h"
#include "upstream/package/package.h"
#include "upstream/process/confinement.h"
#include "upstream/reload.h"
#include "upstream/stats.h"

enum {
	INSTALL_TIMEOUT_MS = 600000, /* for all installations */
	START_TIMEOUT_MS = 180000,   /* from the end of the last installation */
	RETENTION_MS = 60000, /* a node can learn of the commit after its trial has been closed */
};

#define NEEDS_LOGIN      "it needs a user's login"
#define NOT_INSTALLED    "its package was not installed within 10 minutes"
#define OPTIONAL_FAILURE "it is optional, but cannot run: "

struct upstream_trial {
	struct upstream_set set;
	enum status result;  /* see upstream_trial_poll() */
	json_t *failures;    /* see upstream_trial_failures(); owned */
	int64_t deadline_ms; /* for the result or, once it is closed, for freeing it */
	int64_t install_deadline_ms;
	struct buf warnings;
	json_t *unusable_grants; /* see upstream_trial_unusable_grants(); owned */
	json_t *host_warnings;   /* see upstream_trial_host_warnings(); owned */
	bool closed;
	bool tests_all; /* see upstream_trial_start_all() */
};

static struct upstream_trial *trial_at(struct queue *link)
{
	return CONTAINER_OF(link, struct upstream_trial, set.link);
}

static struct upstream *find_served(const struct upstream_set *set, const char *name)
{
	return (struct upstream *)upstream_set_find(set->served, name, strlen(name));
}

static bool has_login_options(const struct upstream_config *config)
{
	return config->allows_login && config->login != NULL;
}

static bool keeps_url(const struct upstream *up)
{
	const struct upstream *old = find_served(up->set, up->config->name);

	return old != NULL && old->config->url != NULL && up->config->url != NULL &&
	       strcmp(old->config->url, up->config->url) == 0;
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
	struct upstream *up = (struct upstream *)upstream_set_find(&trial->set, name, strlen(name));
	char text[UPSTREAM_REASON_MAX];

	(void)!upstream_file_reject(trial->set.file, name, cause, text);
	(void)json_array_append_new(trial->failures, json_text(text));
	if (up != NULL)
		stop_testing(up);
}

static void add_warning(struct upstream_trial *trial, const char *name, const char *summary,
                        const char *cause)
{
	json_auto_t *text = json_sprintf("%s%s", summary, cause);
	char line[UPSTREAM_REASON_MAX];

	(void)!upstream_file_reject(trial->set.file, name,
	                            text == NULL ? summary : json_string_value(text), line);
	buf_printf(&trial->warnings, "warning: %s\n", line);
}

/* The package of an upstream in service supersedes that of its trial by itself. */
static void delete_files(const struct upstream_trial *trial)
{
	QUEUE_EACH (const struct upstream, up, &trial->set.upstreams, link) {
		if (find_served(&trial->set, up->config->name) == NULL)
			package_abandon(up->package);
	}
	if (confinement_is_used(&trial->set))
		confinement_sweep_soon(trial->set.served->confinement);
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
	json_decref(trial->failures);
	json_decref(trial->unusable_grants);
	json_decref(trial->host_warnings);
	buf_close(&trial->warnings);
	free(trial);
}

/* --- Starting --------------------------------------------------------------------------------- */

/* Report all that the node lacks for an entry, which fails the trial only if is_required. Returns
 * whether the entry can run. */
static bool check_needs(struct upstream_trial *trial, const char *name, bool is_required)
{
	const struct upstream_file *file = trial->set.file;
	json_t *entry = json_object_get(upstream_config_entries(file->json), name);
	AUTO_ERROR_LIST errors = {0};
	json_t *grants = needs_check_entry(file, name, entry, &errors);
	char text[UPSTREAM_REASON_MAX];

	if (grants != NULL)
		(void)json_object_set_new(trial->unusable_grants, name, grants);
	for (size_t i = 0; i < errors.n; i++) {
		error_format(&errors.items[i], ERROR_FOR_OPERATOR, text, sizeof text);
		if (is_required)
			fail(trial, name, text);
		else if (upstream_is_listed(trial->set.options.optional, name))
			add_warning(trial, name, OPTIONAL_FAILURE, text);
	}
	return errors.n == 0;
}

/* The cause of skipping an entry stands even if it has just gone, because nothing is tested. */
static void reject_skipped(struct upstream_trial *trial, const char *name, const json_t *skip)
{
	if (check_needs(trial, name, true))
		fail(trial, name, skipped_reason(skip));
}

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

		if (skipped_status(value) == ST_REFUSED)
			continue;
		if (is_missing && upstream_is_listed(trial->set.options.optional, name))
			(void)check_needs(trial, name, false);
		else if (trial->tests_all ||
		         !upstream_document_same_entry(served->json, file->json, name) ||
		         !(is_known || is_missing))
			reject_skipped(trial, name, value);
	}
	json_object_foreach (file->invalid_tool_sets, name, value) {
		if (json_equal(value, json_object_get(served->invalid_tool_sets, name)) != 1)
			fail(trial, name, json_string_value(value));
	}
}

static bool is_working(struct upstream *up)
{
	struct upstream_stats stats;

	upstream_get_stats(up, &stats);
	return stats.check == UPSTREAM_CHECK_PASSED;
}

/* Rebuilding the catalogs of 200 servers would stall every member for a second. */
static void inherit_catalog(struct upstream *up, const struct upstream *old)
{
	const bool stays =
	    !up->under_test && json_equal(old->config->entry, up->config->entry) == 1;

	if (stays && upstream_share_catalog(up, old))
		return;
	upstream_inherit_lists(up, old);
	upstream_rebuild_catalog(up);
}

/* An entry that is already in force does not prevent changes to others. Returns false if the entry
 * has failed. */
static bool check_login(struct upstream_trial *trial, const struct upstream_config *config)
{
	const struct upstream_file *served = trial->set.served->file;

	if (config->login_problem == NULL)
		return true;
	if (!trial->tests_all &&
	    upstream_document_same_entry(served->json, trial->set.file->json, config->name))
		return true;
	fail(trial, config->name, config->login_problem);
	return false;
}

static void prepare_upstream(struct upstream_trial *trial, struct upstream *up)
{
	const struct upstream_file *served = trial->set.served->file;
	const char *name = up->config->name;
	struct upstream *old = find_served(&trial->set, name);
	const bool is_optional = upstream_is_listed(trial->set.options.optional, name);
	bool can_run = check_login(trial, up->config);

	if (old != NULL) {
		up->under_test =
		    upstream_trial_restarts(trial, name) || (trial->tests_all && !is_working(old));
		inherit_catalog(up, old);
	} else {
		up->under_test =
		    skipped_status(json_object_get(served->skipped, name)) != ST_NOT_FOUND ||
		    !upstream_document_same_entry(served->json, trial->set.file->json, name);
	}
	if (!keeps_url(up)) /* the challenge came from another server */
		(void)json_object_del(trial->set.logins, name);
	if (!secret_mask_collect(up->config->entry, &up->config->secrets))
		fail(trial, name, status_text(ST_NOMEM));
	if (up->under_test || trial->tests_all)
		can_run &= check_needs(trial, name, up->under_test && !is_optional);
	if (!up->under_test || !can_run)
		stop_testing(up);
}

static struct upstream_trial *start_trial(struct upstream_set *set, json_t *document,
                                          bool tests_all)
{
	struct upstream_trial *trial = xcalloc(1, sizeof *trial);
	char reason[UPSTREAM_REASON_MAX];
	struct upstream_set *own;

	trial->failures = json_array();
	buf_init(&trial->warnings, SIZE_MAX);
	trial->unusable_grants = json_object();
	trial->host_warnings = json_array();
	trial->tests_all = tests_all;
	own = &trial->set;
	*own = (struct upstream_set){.served = set,
	                             .options = set->options,
	                             .ops = {.arg = set->ops.arg,
	                                     .log = upstream_discard_log,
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
	upstream_file_assign(own->file, document);
	trial->deadline_ms = upstream_set_now_ms(set) + START_TIMEOUT_MS;
	trial->install_deadline_ms = upstream_set_now_ms(set) + INSTALL_TIMEOUT_MS;
	trial->result = ST_AGAIN;
	if (upstream_set_parse(own, own->file, &own->upstreams, reason) != ST_OK)
		(void)json_array_append_new(trial->failures, json_text(reason));
	check_entries(trial);
	for (struct queue *pos = own->upstreams.next; pos != &own->upstreams; pos = pos->next)
		prepare_upstream(trial, CONTAINER_OF(pos, struct upstream, link));
	return trial;
}

struct upstream_trial *upstream_trial_start(struct upstream_set *set, json_t *document)
{
	return start_trial(set, document, false);
}

struct upstream_trial *upstream_trial_start_all(struct upstream_set *set, json_t *document)
{
	return start_trial(set, document, true);
}

/* --- Running ---------------------------------------------------------------------------------- */

/* Return why the trial must not start an upstream, or NULL. */
static const char *find_exemption(const struct upstream *up)
{
	const struct upstream_config *config = up->config;
	const struct upstream *old = find_served(up->set, config->name);

	if (upstream_refusal(up) != NULL)
		return upstream_refusal(up);
	if (upstream_is_listed(up->set->options.optional, config->name))
		return "it is optional";
	if (upstream_config_runs_once(config) ||
	    (old != NULL && upstream_config_runs_once(old->config)))
		return "it may run only once";
	/* An outage at the vendor must not prevent a narrower "scope". */
	if (config->needs_login && keeps_url(up))
		return NEEDS_LOGIN;
	if (config->user_templates != NULL && !config->needs_login &&
	    json_object_size(config->discovery_values) == 0)
		return "it needs a user's values, and has none in \"discovery\"";
	return NULL;
}

static bool is_login_expected(const struct upstream *up)
{
	const struct upstream_config *config = up->config;
	const struct upstream *old = find_served(up->set, config->name);

	if (has_login_options(config) || (old != NULL && old->config->needs_login))
		return true;
	return (old == NULL || !old->has_started) && !login_may_be_wrong_key(up);
}

static bool has_asked_for_login(const struct upstream *up)
{
	if (!up->config->allows_login || up->set->write_link == NULL)
		return false;
	return json_string_length(json_object_get(up->set->logins, up->config->name)) > 0 ||
	       (has_login_options(up->config) && up->backoff.failures > 0 && up->was_unauthorized);
}

/* A second process may fail only because the first one is running. */
static void fail_start(struct upstream_trial *trial, const struct upstream *up, const char *cause)
{
	const struct upstream *old = find_served(up->set, up->config->name);
	const bool may_conflict = up->config->url == NULL && package_is_ready(up->package) &&
	                          old != NULL && old->has_started && old->config->url == NULL &&
	                          old->n_instances > 0;
	const bool lacks_path = json_object_get(trial->unusable_grants, up->config->name) != NULL;
	json_auto_t *advised = NULL;

	if (may_conflict && !lacks_path && package_old_nodejs(up->package) == NULL)
		advised = json_sprintf(
		    "%s. It was tested beside the running server; if that holds a lock or a port, "
		    "set \"maxProcesses\": 1, or skip the test with --force",
		    cause);
	fail(trial, up->config->name, advised != NULL ? json_string_value(advised) : cause);
}

static void test_installation(struct upstream_trial *trial, struct upstream *up,
                              const char *exemption, int64_t now_ms)
{
	const char *name = up->config->name;
	struct upstream_stats stats;
	const char *problem;

	upstream_get_stats(up, &stats);
	stats.check = upstream_check_installation(up, &stats);
	if (stats.check == UPSTREAM_CHECK_PENDING && now_ms < trial->install_deadline_ms)
		return;
	upstream_redact(up->config, stats.check_error, sizeof stats.check_error);
	problem = stats.check == UPSTREAM_CHECK_PENDING ? NOT_INSTALLED : stats.check_error;
	if (stats.check == UPSTREAM_CHECK_SKIPPED)
		add_warning(trial, name, "not tested, because ", exemption);
	else if (upstream_is_listed(up->set->options.optional, name))
		add_warning(trial, name, OPTIONAL_FAILURE, problem);
	else
		fail(trial, name, problem);
	stop_testing(up);
}

/* The lists may have been cut short, or lack entries that are invalid. */
static void accept_lists(struct upstream_trial *trial, struct upstream *up)
{
	json_auto_t *notes = upstream_describe_lists(up);
	char text[2 * UPSTREAM_REASON_MAX];
	const char *note;
	json_t *is_defect;

	json_object_foreach (notes, note, is_defect) {
		if (!json_is_true(is_defect))
			continue;
		(void)snprintf(text, sizeof text, "%s", note);
		upstream_redact(up->config, text, sizeof text);
		add_warning(trial, up->config->name, "", text);
	}
	stop_testing(up);
}

static void test_start(struct upstream_trial *trial, struct upstream *up, int64_t now_ms)
{
	const int64_t deadline_ms =
	    up->installing ? trial->install_deadline_ms : trial->deadline_ms;
	struct upstream_stats stats;

	if (up->installing)
		trial->deadline_ms = now_ms + START_TIMEOUT_MS;
	upstream_get_stats(up, &stats);
	upstream_redact(up->config, stats.check_error, sizeof stats.check_error);
	if (stats.check == UPSTREAM_CHECK_FAILED)
		fail_start(trial, up,
		           up->backoff.failures > 0
		               ? output_history_explain(up->output, up->backoff.reason)
		               : stats.check_error);
	else if (up->has_listed)
		accept_lists(trial, up);
	else if (now_ms < deadline_ms)
		upstream_tick(up, now_ms);
	else
		fail_start(trial, up,
		           up->installing ? NOT_INSTALLED
		                          : "it did not list its tools within 3 minutes");
}

static void test_upstream(struct upstream_trial *trial, struct upstream *up, int64_t now_ms)
{
	const char *exemption = find_exemption(up);

	if (exemption != NULL) {
		test_installation(trial, up, exemption, now_ms);
	} else if (!has_asked_for_login(up)) {
		test_start(trial, up, now_ms);
	} else if (is_login_expected(up)) {
		add_warning(trial, up->config->name, "not tested, because ", NEEDS_LOGIN);
		stop_testing(up);
	} else {
		fail(trial, up->config->name,
		     "it responds with HTTP 401: check the credentials in its entry, or add "
		     "\"oauth\": {} if each user should log in");
	}
}

static void warn_about_client_limits(struct upstream_trial *trial)
{
	json_auto_t *warnings = upstream_set_check_client_limits(&trial->set);
	const json_t *warning;
	size_t i;

	json_array_foreach (warnings, i, warning)
		buf_printf(&trial->warnings, "warning: %s; %s\n", json_get_str(warning, "problem"),
		           json_get_str(warning, "fix"));
}

static void advance(struct upstream_trial *trial, int64_t now_ms)
{
	const struct queue *upstreams = &trial->set.upstreams;
	bool pending = false;

	trial->set.discoveries = trial->set.rediscoveries = 0;
	for (struct queue *pos = upstreams->next; pos != upstreams; pos = pos->next) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!up->under_test)
			continue;
		test_upstream(trial, up, now_ms);
		if (!up->under_test && package_old_nodejs(up->package) != NULL)
			(void)json_array_append_new(
			    trial->host_warnings,
			    json_sprintf("upstream \"%s\": %s; " PACKAGE_NODEJS_FIX,
			                 up->config->name, package_old_nodejs(up->package)));
		pending = pending || up->under_test;
	}
	if (pending)
		return;
	if (json_array_size(trial->failures) > 0) {
		finish(trial, ST_INVALID);
		return;
	}
	upstream_set_describe_conflicts(&trial->set, &trial->warnings);
	warn_about_client_limits(trial);
	finish(trial, ST_OK);
}

enum status upstream_trial_poll(const struct upstream_trial *trial)
{
	return trial->result;
}

json_t *upstream_trial_failures(const struct upstream_trial *trial)
{
	return trial->failures;
}

const char *upstream_trial_warnings(struct upstream_trial *trial)
{
	const char *text = trial == NULL ? NULL : buf_text(&trial->warnings);

	return text == NULL ? "" : text;
}

json_t *upstream_trial_unusable_grants(const struct upstream_trial *trial)
{
	return trial == NULL ? NULL : trial->unusable_grants;
}

json_t *upstream_trial_host_warnings(const struct upstream_trial *trial)
{
	return trial == NULL ? NULL : trial->host_warnings;
}

const char *upstream_trial_awaited(const struct upstream_trial *trial, bool *ret_installing)
{
	const char *name = NULL;

	*ret_installing = false;
	if (trial == NULL)
		return NULL;
	QUEUE_EACH (const struct upstream, up, &trial->set.upstreams, link) {
		if (up->under_test && !*ret_installing) {
			name = up->config->name;
			*ret_installing = up->installing;
		}
	}
	return name;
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

json_t *upstream_trial_skipped_additions(const struct upstream_trial *trial)
{
	json_t *names = json_array();
	const char *name;
	json_t *skip;

	json_object_foreach (trial->set.file->skipped, name, skip) {
		if (skipped_status(skip) != ST_REFUSED && find_served(&trial->set, name) == NULL &&
		    json_object_get(trial->set.served->file->skipped, name) == NULL)
			(void)json_array_append_new(names, json_string(name));
	}
	return names;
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
		if (trial->result == ST_AGAIN) {
			advance(trial, now_ms);
		} else if (trial->closed && now_ms >= trial->deadline_ms) {
			delete_files(trial);
			trial_free(trial);
		}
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
