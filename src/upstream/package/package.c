/* The installation gets no per-user values or write paths, and calls wait for it for up to
 * their timeout. Files that an install script leaves in HOME, such as a browser, appear in each
 * user's home: small ones as copies, and the rest as read-only links. Package caches and
 * credential files are left out. */
#include "upstream/package/package.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "telemetry/metrics/upstream_stats.h"
#include "upstream/config/registries.h"
#include "upstream/diagnostics/output.h"
#include "upstream/package/pruning.h"
#include "upstream/package/recipe.h"
#include "upstream/package/store.h"
#include "upstream/process/cgroup_tree.h"
#include "upstream/process/confinement.h"
#include "upstream/process/pool.h"
#include "upstream/sandbox/refusal.h"

#define NPM_CACHE_MISS "code ENOTCACHED"

enum {
	STEP_TIMEOUT_MS = 600 * 1000,
	INSTALLS_MAX = 2,            /* at once, because each takes a CPU and about 200 MiB */
	SLOW_INSTALL_MS = 30 * 1000, /* one that takes longer no longer delays others */
	VERIFY_INTERVAL_MS = 10 * 1000,
	PRUNE_INTERVAL_MS = 3600 * 1000,
	OUTPUT_MAX = 16 << 20,     /* bytes of a step's stdout, which install scripts share */
	NODEJS_INVALID_OPTION = 9, /* its exit status */
};

enum package_step {
	STEP_IDLE,
	STEP_FINDING,
	STEP_WAITING,
	STEP_DOWNLOADING,
	STEP_CLEARING,
	STEP_INSTALLING,
	STEP_COMMITTING,
};

/* A complete installation. */
struct package_version {
	struct queue link;
	const struct package *package; /* only compared */
	unsigned processes;
	bool current;
	char number[64];
	char old_nodejs[256]; /* see package_old_nodejs(), or empty */
	char directory[PATH_MAX];
	char files[PATH_MAX + sizeof PACKAGE_FILES];
	char executable[2 * PATH_MAX];
};

struct package {
	struct queue link;
	struct upstream *upstream;
	bool enabled; /* recipe is valid */
	struct package_recipe recipe;
	struct package_version *current; /* NULL until installed; owned by the package_set */
	bool changed;                    /* see package_take_change() */
	bool suspect;                    /* see package_verify() */
	struct upstream_backoff backoff;

	enum package_step step;
	int64_t step_ms;                /* when the latest step started */
	struct subprocess *child;       /* NULL in STEP_IDLE and STEP_WAITING */
	struct pool_process *installer; /* set while child is npm or uv */
	enum package_run run;           /* the latest that has started */
	bool has_cache_miss;            /* npm has reported one in that run */
	struct process_output output;
	char directory[PATH_MAX]; /* the incomplete installation, after STEP_FINDING */

	/* Tickets of updates: the latest that was requested, attempted, ended and successful. */
	uint64_t requested;
	uint64_t attempted;
	uint64_t ended;
	uint64_t succeeded;
};

struct package_set {
	struct queue all;          /* the packages of all upstreams, including those of trials */
	struct queue versions;     /* current or in use, or unused until the next prune */
	struct subprocess *pruner; /* never runs together with a step */
	json_t *news; /* items for the next package_prune(), besides the versions; owned; or NULL */
	int64_t next_prune_ms; /* -1 before the first tick */
};

static struct package *package_at(struct queue *link)
{
	return CONTAINER_OF(link, struct package, link);
}

/* --- Processes ------------------------------------------------------------------------------- */

/* Return the strings of an array as a new NULL-terminated vector that borrows them, or NULL. */
static char **to_vector(const json_t *list)
{
	char **vector =
	    list == NULL ? NULL : (char **)xcalloc(json_array_size(list) + 1, sizeof *vector);

	for (size_t i = 0; vector != NULL && i < json_array_size(list); i++) {
		const char *text = json_string_value(json_array_get(list, i));

		memcpy((void *)&vector[i], (const void *)&text, sizeof text);
	}
	return vector;
}

/* Start the helper of store.h. Takes ownership of arguments, which may be NULL. Returns NULL on
 * failure, with the cause in errmsg. */
static struct subprocess *spawn_helper(const struct upstream_set *set, json_t *arguments,
                                       const struct subprocess_ops *ops, char *errmsg)
{
	char **argv = to_vector(arguments);
	const struct subprocess_config config = {.argv = argv,
	                                         .timeout_ms = STEP_TIMEOUT_MS,
	                                         .output_max = OUTPUT_MAX,
	                                         .watchdog = set->guard};
	struct subprocess *child = NULL;

	if (argv != NULL && confinement_spawn_helper(set, &config, ops, &child, errmsg) != ST_OK)
		child = NULL;
	free((void *)argv);
	json_decref(arguments);
	return child;
}

static struct subprocess *spawn_installer(const struct package *package,
                                          const struct registry_settings *settings,
                                          const struct subprocess_ops *ops, char *errmsg)
{
	const struct upstream *up = package->upstream;
	char staging[sizeof package->directory + sizeof PACKAGE_STAGING];
	struct subprocess *child = NULL;
	json_auto_t *environment = NULL;
	json_auto_t *arguments = NULL;
	char **argv;
	char **env;

	(void)snprintf(staging, sizeof staging, "%s/" PACKAGE_STAGING, package->directory);
	arguments = package_recipe_arguments(&package->recipe, up, package->run, staging);
	environment = package_recipe_environment(up, package->run, settings->variables, staging);
	argv = to_vector(arguments);
	env = to_vector(environment);
	if (argv != NULL && env != NULL) {
		const struct subprocess_config config = {.argv = argv,
		                                         .env = env,
		                                         .dir = staging,
		                                         .timeout_ms = STEP_TIMEOUT_MS,
		                                         .output_max = OUTPUT_MAX,
		                                         .lossy_stderr = true,
		                                         .watchdog = up->set->guard};

		if (confinement_spawn_installer(up, settings, &config, ops, &child, errmsg) !=
		    ST_OK)
			child = NULL;
	}
	free((void *)argv);
	free((void *)env);
	return child;
}

/* --- Steps ----------------------------------------------------------------------------------- */

/* Makes the installer's failure read like that of a client's instance, which has no advice about
 * "discovery". */
static const struct affinity_key no_session = {.is_principal = true};

static bool runs_package_manager(enum package_step step)
{
	return step == STEP_DOWNLOADING || step == STEP_INSTALLING;
}

static void prune_with(const struct package *package, json_t *item)
{
	struct package_set *packages = package->upstream->set->packages;

	if (packages->news == NULL)
		packages->news = json_array();
	(void)json_array_append_new(packages->news, item);
	packages->next_prune_ms = 0;
}

/* A rollback may need the current version again, unless only a trial has it. */
static void note_service(const struct package *package)
{
	if (!upstream_set_is_trial(package->upstream->set))
		prune_with(package,
		           json_sprintf(PACKAGE_IN_FORCE "%s", package->current->directory));
}

static void enter_step(struct package *package, enum package_step step)
{
	package->step = step;
	package->upstream->installing =
	    !package_is_ready(package) && package_failure(package) == NULL;
}

static void drop_current(struct package *package)
{
	if (package->current != NULL)
		package->current->current = false;
	package->current = NULL;
}

static void release_child(struct package *package)
{
	process_pool_release(package->installer);
	package->installer = NULL;
	package->child = NULL;
}

static void stop_step(struct package *package)
{
	/* An unfinished download has the host's credentials. Naming its owner discards it. */
	if (package->step == STEP_DOWNLOADING || package->step == STEP_CLEARING)
		prune_with(package, json_string(strrchr(package->directory, '/') + 1));
	if (package->child != NULL)
		subprocess_kill(package->child);
	release_child(package);
	process_output_stop(&package->output);
	enter_step(package, STEP_IDLE);
}

/* Without a version to fall back on, the failure is also that of the upstream. */
static void fail(struct package *package, const char *cause)
{
	struct upstream *up = package->upstream;
	const int64_t now_ms = upstream_set_now_ms(up->set);
	char reason[UPSTREAM_REASON_MAX];

	(void)snprintf(reason, sizeof reason, "cannot install %.256s: %s",
	               package->recipe.command.requirement, cause);
	process_output_fail(&package->output, up, (struct instance_owner){.key = &no_session},
	                    false, reason);
	upstream_backoff_record_failure(&package->backoff, now_ms, reason);
	if (package->current == NULL)
		up->backoff = package->backoff;
	package->ended = package->attempted;
	stop_step(package);
}

static void set_current(struct package *package, const json_t *report)
{
	struct upstream *up = package->upstream;
	struct package_version *version = xcalloc(1, sizeof *version);

	version->package = package;
	version->current = true;
	(void)snprintf(version->number, sizeof version->number, "%s",
	               json_get_str(report, "version"));
	(void)snprintf(version->directory, sizeof version->directory, "%s", package->directory);
	(void)snprintf(version->files, sizeof version->files, "%s/" PACKAGE_FILES,
	               package->directory);
	(void)snprintf(version->executable, sizeof version->executable, "%s/" PACKAGE_FILES "/%s",
	               package->directory, json_get_str(report, "executable"));
	queue_push(&up->set->packages->versions, &version->link);
	up->set->packages->next_prune_ms = 0;
	upstream_backoff_reset(&up->backoff);
	package->changed = package->changed || package->current != NULL;
	drop_current(package);
	package->current = version;
	note_service(package);
	upstream_log(up->config, UPSTREAM_LOG_NOTICE, "%s version %s of %s",
	             package->step == STEP_FINDING ? "using the installed" : "installed",
	             version->number, package->recipe.command.requirement);
}

static void handle_report(struct package *package, const json_t *report)
{
	const bool complete = json_object_get(report, "executable") != NULL;

	(void)snprintf(package->directory, sizeof package->directory, "%s",
	               json_get_str(report, "directory"));
	if (package->directory[0] != '/') {
		fail(package, "the helper's report is invalid");
	} else if (!complete) {
		if (package->attempted ==
		    package->succeeded) /* not an update: the files are gone */
			drop_current(package);
		enter_step(package, STEP_WAITING);
	} else {
		if (package->current == NULL ||
		    strcmp(package->current->directory, package->directory) != 0)
			set_current(package, report);
		(void)snprintf(package->current->old_nodejs, sizeof package->current->old_nodejs,
		               "%s", json_get_str(report, "old_nodejs"));
		package->backoff = (struct upstream_backoff){0};
		package->ended = package->succeeded = package->attempted;
		stop_step(package);
	}
}

static void on_step_stderr(void *arg, const char *line, size_t len)
{
	struct package *package = arg;

	if (memmem(line, len, NPM_CACHE_MISS, strlen(NPM_CACHE_MISS)) != NULL)
		package->has_cache_miss = true;
	process_output_line(&package->output, package->upstream, (struct instance_owner){0}, line,
	                    len);
}

static const char *step_program(const struct package *package)
{
	if (!runs_package_manager(package->step))
		return PACKAGE_STORE_HELPER;
	return package->recipe.command.manager == PACKAGE_NPM ? "npm" : "uv";
}

/* Returns NULL unless the launcher has refused to start the installer. */
static const char *find_refusal(const struct package *package,
                                const struct subprocess_result *result)
{
	if (!runs_package_manager(package->step) || package->upstream->config->sandbox == NULL)
		return NULL;
	return result->reason == SUBPROCESS_EXITED ? sandbox_describe_refusal(result->code) : NULL;
}

/* npx passes on the status of the second npm that recipe.c keeps from starting, but not its
 * message. */
static bool needs_git_build(const struct package *package, const struct subprocess_result *result)
{
	return package->step == STEP_DOWNLOADING &&
	       package->recipe.command.manager == PACKAGE_NPM &&
	       result->reason == SUBPROCESS_EXITED && result->code == NODEJS_INVALID_OPTION;
}

/* A registry that forbids caching leaves nothing to install from, but may need no credentials. This
 * is not for uv, which could take a private package's name to its next index. */
static bool retry_online(struct package *package)
{
	if (package->step != STEP_INSTALLING || package->run != PACKAGE_RUN_OFFLINE ||
	    package->recipe.command.manager != PACKAGE_NPM || !package->has_cache_miss)
		return false;
	upstream_log(package->upstream->config, UPSTREAM_LOG_WARNING,
	             "npm did not cache the download of %s; installing it without this host's "
	             "registry credentials",
	             package->recipe.command.requirement);
	process_output_stop(&package->output);
	package->run = PACKAGE_RUN_INSTALL;
	return true;
}

static void on_step_exit(void *arg, const struct subprocess_result *result)
{
	struct package *package = arg;
	const pid_t pid = subprocess_pid(package->child);
	const char *refusal = find_refusal(package, result);
	char killed[128];
	char cause[192];

	release_child(package);
	if (result->reason == SUBPROCESS_EXITED && result->code == 0) {
		json_auto_t *report = NULL;

		process_output_stop(&package->output);
		if (package->step != STEP_FINDING && package->step != STEP_COMMITTING) {
			enter_step(package, package->step + 1);
			return;
		}
		report = json_loadb((const char *)result->output, result->len, 0, NULL);
		handle_report(package, report);
		return;
	}
	if (retry_online(package))
		return;
	if (cgroup_tree_describe_kill(pid, killed, sizeof killed))
		(void)snprintf(cause, sizeof cause, "%s was %s", step_program(package), killed);
	else if (needs_git_build(package, result))
		(void)snprintf(cause, sizeof cause,
		               "a dependency from Git must be built, which could read this host's "
		               "registry credentials; set \"install\" to false");
	else if (refusal != NULL)
		(void)snprintf(cause, sizeof cause, "%s cannot start: %s", step_program(package),
		               refusal);
	else if (result->reason == SUBPROCESS_EXITED || result->reason == SUBPROCESS_SIGNALED)
		(void)snprintf(cause, sizeof cause, "%s %s %d", step_program(package),
		               result->reason == SUBPROCESS_EXITED ? "exited with status"
		                                                   : "was terminated by signal",
		               result->code);
	else
		(void)snprintf(cause, sizeof cause, "%s %s", step_program(package),
		               result->reason == SUBPROCESS_TIMED_OUT
		                   ? "did not finish in 10 minutes"
		                   : "wrote too much output");
	fail(package, cause);
}

static json_t *helper_arguments(const struct package *package)
{
	const struct package_command *command = &package->recipe.command;

	if (package->step == STEP_CLEARING)
		return json_pack("[s, s, s]", PACKAGE_STORE_HELPER, "clear", package->directory);
	if (package->step == STEP_COMMITTING)
		return json_pack("[s, s, s, s, s]", PACKAGE_STORE_HELPER, "commit",
		                 package->directory, command->name, command->program);
	return json_pack("[s, s, s, s]", PACKAGE_STORE_HELPER,
	                 package->attempted > package->succeeded ? "create" : "find",
	                 package->upstream->set->options.sandbox.homes, package->recipe.id);
}

static void on_installer_killed(void *arg, enum pool_stop_cause cause, const char *reason)
{
	(void)cause;
	fail(arg, reason);
}

/* Read the host's settings for the step, and choose its run. Without credentials, a separate
 * download is needless, and the step becomes the installation. */
static bool prepare_run(struct package *package, struct registry_settings *ret, char *errmsg)
{
	struct upstream_config *config = package->upstream->config;
	const enum registry_scope scope =
	    package->recipe.command.manager == PACKAGE_NPM ? REGISTRIES_OF_NPM : REGISTRIES_OF_UV;

	if (package->step == STEP_DOWNLOADING) {
		if (!registries_read(config, scope, ret, errmsg, SUBPROCESS_ERRMSG_MAX))
			return false;
		registry_settings_redact(ret, config);
		if (ret->n_credentials > 0) {
			package->run = PACKAGE_RUN_DOWNLOAD;
			return true;
		}
		registry_settings_close(ret);
		enter_step(package, STEP_INSTALLING);
	}
	if (package->run == PACKAGE_RUN_DOWNLOAD)
		package->run = PACKAGE_RUN_OFFLINE;
	return registries_read(config, REGISTRIES_PUBLIC, ret, errmsg, SUBPROCESS_ERRMSG_MAX);
}

/* Install scripts are untrusted code, so the installer belongs to the pool like an instance. */
static void start_installer(struct package *package, const struct subprocess_ops *ops, char *errmsg)
{
	static const struct pool_process_ops pool_ops = {.stop = on_installer_killed};
	struct registry_settings settings = {0};

	if (process_pool_request(package->upstream, NULL, &pool_ops, package,
	                         &package->installer) != ST_OK)
		return;
	if (prepare_run(package, &settings, errmsg)) {
		package_recipe_add_files(&package->recipe, &settings.files);
		package->child = spawn_installer(package, &settings, ops, errmsg);
	}
	registry_settings_close(&settings);
	if (package->child != NULL)
		process_pool_spawned(package->installer, subprocess_pid(package->child));
}

static void run_step(struct package *package, enum package_step step)
{
	const struct subprocess_ops ops = {
	    .arg = package, .on_stderr = on_step_stderr, .on_exit = on_step_exit};
	struct upstream *up = package->upstream;
	char errmsg[SUBPROCESS_ERRMSG_MAX] = "out of memory";

	enter_step(package, step);
	package->step_ms = upstream_set_now_ms(up->set);
	package->has_cache_miss = false;
	if (runs_package_manager(step)) {
		confinement_sweep_soon(up->set->confinement); /* for what was discarded */
		start_installer(package, &ops, errmsg);
	} else {
		package->child = spawn_helper(up->set, helper_arguments(package), &ops, errmsg);
	}
	if (package->child == NULL)
		fail(package, errmsg);
	else
		process_output_start(&package->output, up, (struct instance_owner){0},
		                     subprocess_pid(package->child));
}

static bool has_install_slot(struct upstream_set *set, int64_t now_ms)
{
	unsigned n = 0;

	QUEUE_EACH (struct package, package, &set->packages->all, link)
		n += package->step > STEP_WAITING && package->step < STEP_COMMITTING &&
		     now_ms - package->step_ms < SLOW_INSTALL_MS;
	return n < INSTALLS_MAX;
}

static bool is_attempt_due(const struct package *package, int64_t now_ms)
{
	if (package->requested > package->attempted)
		return true;
	if (package->backoff.failures > 0)
		return now_ms >= package->backoff.retry_at_ms;
	return package->current == NULL ||
	       (package->suspect && now_ms - package->step_ms >= VERIFY_INTERVAL_MS);
}

static bool has_same_member(const json_t *one, const json_t *other, const char *key)
{
	const json_t *a = json_object_get(one, key);
	const json_t *b = json_object_get(other, key);

	return a == b || json_equal(a, b) == 1;
}

/* A proxy variable or a network rule is not part of the recipe, but can repair an installer. */
static bool installs_alike(const struct package *one, const struct package *other)
{
	const struct upstream_config *a = one->upstream->config;
	const struct upstream_config *b = other->upstream->config;

	return strcmp(one->recipe.id, other->recipe.id) == 0 &&
	       has_same_member(a->entry, b->entry, "env") &&
	       has_same_member(a->sandbox, b->sandbox, "network");
}

/* The store allows one installation at a time for each name. A trial waits for the upstream in
 * service if that is installing what the trial needs. It interrupts an update, which it does not
 * need, and a different installation, which it may be about to repair. */
static bool claim_store(const struct package *package)
{
	const struct upstream *up = package->upstream;
	const struct queue *all = &up->set->packages->all;

	for (struct queue *pos = all->next; pos != all; pos = pos->next) {
		struct package *other = package_at(pos);

		if (other->step == STEP_IDLE ||
		    strcmp(other->upstream->config->name, up->config->name) != 0)
			continue;
		if (other->upstream->set != up->set->served)
			return false;
		if (other->current == NULL && installs_alike(package, other))
			return false;
		package_configure(other);
	}
	return true;
}

static void begin_installation(struct package *package)
{
	upstream_log(package->upstream->config, UPSTREAM_LOG_NOTICE, "installing %s",
	             package->recipe.command.requirement);
	package->run = PACKAGE_RUN_INSTALL;
	run_step(package, package_recipe_can_download(&package->recipe) ? STEP_DOWNLOADING
	                                                                : STEP_INSTALLING);
}

static void advance(struct package *package, int64_t now_ms)
{
	if (!package->enabled || package->child != NULL || package->upstream->set->held)
		return;
	if (package->step > STEP_WAITING) {
		run_step(package, package->step);
	} else if (package->step == STEP_WAITING) {
		if (has_install_slot(package->upstream->set, now_ms))
			begin_installation(package);
	} else if (is_attempt_due(package, now_ms) && claim_store(package)) {
		package->attempted = package->requested;
		package->suspect = false;
		run_step(package, STEP_FINDING);
	}
}

/* --- One upstream ---------------------------------------------------------------------------- */

struct package *package_new(struct upstream *up)
{
	struct package *package = xcalloc(1, sizeof *package);

	package->upstream = up;
	queue_push(&up->set->packages->all, &package->link);
	package_configure(package);
	return package;
}

void package_free(struct package *package)
{
	if (package == NULL)
		return;
	drop_current(package);
	queue_remove(&package->link);
	free(package);
}

/* Take over what a trial has installed, so that no call has to wait for the helper. */
static void adopt_version(struct package *package)
{
	const struct queue *all = &package->upstream->set->packages->all;

	for (struct queue *pos = all->prev; pos != all && package->current == NULL;
	     pos = pos->prev) {
		struct package *other = package_at(pos);

		if (other->current == NULL || !upstream_set_is_trial(other->upstream->set) ||
		    strcmp(other->recipe.id, package->recipe.id) != 0)
			continue;
		package->current = other->current;
		package->current->package = package;
		other->current = NULL;
		note_service(package);
	}
}

void package_abandon(const struct package *package)
{
	if (package->recipe.id[0] != '\0')
		prune_with(package, json_string(package->recipe.id));
}

void package_suspend(struct package *package)
{
	package->enabled = false;
	stop_step(package);
}

void package_configure(struct package *package)
{
	struct package_recipe recipe = {0};

	package->enabled =
	    !package->upstream->removed && package_recipe_read(package->upstream, &recipe);
	if (!package->enabled || strcmp(recipe.id, package->recipe.id) != 0)
		drop_current(package);
	package->recipe = recipe;
	/* Settings that were parsed only for comparison are in no queue yet. */
	if (package->enabled && !queue_empty(&package->upstream->link))
		adopt_version(package);
	package->backoff = (struct upstream_backoff){0};
	package->attempted = package->succeeded; /* repeats an interrupted update */
	stop_step(package);
}

bool package_is_ready(const struct package *package)
{
	return !package->enabled || package->current != NULL;
}

bool package_is_installed(const struct package *package)
{
	return package->current != NULL;
}

const char *package_failure(const struct package *package)
{
	return !package_is_ready(package) && package->step == STEP_IDLE &&
	               package->backoff.failures > 0
	           ? package->backoff.reason
	           : NULL;
}

/* The helper has asked the Node.js in the node's own PATH. */
const char *package_old_nodejs(const struct package *package)
{
	if (package->current == NULL || package->current->old_nodejs[0] == '\0' ||
	    json_object_get(package->upstream->config->written_env, "PATH") != NULL)
		return NULL;
	return package->current->old_nodejs;
}

struct package_access package_current_access(const struct package *package)
{
	if (package->current == NULL)
		return (struct package_access){0};
	return (struct package_access){package->current->files, package->current->executable};
}

void package_retry(struct package *package)
{
	package->backoff.retry_at_ms = 0;
}

void package_verify(struct package *package)
{
	package->suspect = true;
}

bool package_take_change(struct package *package)
{
	const bool changed = package->changed;

	package->changed = false;
	return changed;
}

void package_get_stats(const struct package *package, struct upstream_stats *stats)
{
	const struct queue *versions = &package->upstream->set->packages->versions;
	struct upstream_package_stats *report = &stats->package;

	report->enabled = package->enabled;
	report->installing = package->step != STEP_IDLE;
	report->updated = package->ended;
	(void)snprintf(report->version, sizeof report->version, "%s",
	               package->current == NULL ? "" : package->current->number);
	(void)snprintf(report->error, sizeof report->error, "%.511s",
	               output_history_explain(package->upstream->output, package->backoff.reason));
	QUEUE_EACH (struct package_version, version, versions, link) {
		if (version->package == package && !version->current)
			report->outdated += version->processes;
	}
}

/* argv[0] stays, because the sandbox derives the interpreter's location from it. */
struct package_version *package_acquire(struct package *package,
                                        char *ret_argv[UPSTREAM_ARGS_MAX + 1],
                                        struct package_access *ret_access)
{
	struct package_version *version = package->current;
	size_t n = 0;

	if (version == NULL)
		return NULL;
	ret_argv[n++] = package->upstream->config->argv[0];
	for (char *const *word = package->recipe.command.args; *word != NULL; word++)
		ret_argv[n++] = *word;
	ret_argv[n] = NULL;
	*ret_access = package_current_access(package);
	version->processes++;
	return version;
}

void package_version_release(struct package_version *version)
{
	if (version != NULL)
		version->processes--;
}

/* --- Pruning --------------------------------------------------------------------------------- */

static void on_pruner_exit(void *arg, const struct subprocess_result *result)
{
	struct upstream_set *set = arg;

	(void)result; /* the next prune tries again */
	set->packages->pruner = NULL;
	confinement_sweep_soon(set->confinement);
}

static void forget_unused_versions(struct package_set *packages)
{
	QUEUE_EACH (struct package_version, version, &packages->versions, link) {
		if (version->current || version->processes > 0)
			continue;
		queue_remove(&version->link);
		free(version);
		packages->next_prune_ms = 0;
	}
}

static void prune(struct upstream_set *set, int64_t now_ms)
{
	struct package_set *packages = set->packages;
	const struct subprocess_ops ops = {.arg = set, .on_exit = on_pruner_exit};
	json_t *arguments =
	    json_pack("[s, s, s]", PACKAGE_STORE_HELPER, "prune", set->options.sandbox.homes);
	char errmsg[SUBPROCESS_ERRMSG_MAX];
	bool ok = true;

	packages->next_prune_ms = now_ms + PRUNE_INTERVAL_MS;
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): versions are unlinked first */
	QUEUE_EACH (struct package_version, version, &packages->versions, link)
		ok = ok && json_array_append_new(arguments, json_string(version->directory)) == 0;
	(void)json_array_extend(arguments, packages->news);
	(void)json_array_clear(packages->news);
	if (ok)
		packages->pruner = spawn_helper(set, arguments, &ops, errmsg);
	else
		json_decref(arguments);
}

/* --- The set --------------------------------------------------------------------------------- */

struct package_set *package_set_new(void)
{
	struct package_set *packages = xcalloc(1, sizeof *packages);

	queue_init(&packages->all);
	queue_init(&packages->versions);
	packages->next_prune_ms = -1;
	return packages;
}

void package_set_request_update(struct upstream_set *set, const char *name, uint64_t ticket)
{
	QUEUE_EACH (struct package, package, &set->packages->all, link) {
		if (package->enabled && package->upstream->set == set &&
		    strcmp(package->upstream->config->name, name) == 0)
			package->requested = ticket;
	}
}

void package_set_tick(struct upstream_set *set, int64_t now_ms)
{
	struct package_set *packages = set->packages;
	bool idle = true;

	if (packages->pruner != NULL)
		return;
	if (packages->next_prune_ms < 0)
		packages->next_prune_ms = now_ms + PRUNE_INTERVAL_MS;
	for (struct queue *pos = set->packages->all.next; pos != &set->packages->all;
	     pos = pos->next) {
		advance(package_at(pos), now_ms);
		idle = idle && package_at(pos)->step == STEP_IDLE;
	}
	forget_unused_versions(packages);
	if (idle && now_ms >= packages->next_prune_ms &&
	    (confinement_is_used(set) || json_array_size(packages->news) > 0))
		prune(set, now_ms);
}

void package_set_close(struct upstream_set *set)
{
	for (struct queue *pos = set->packages->all.next; pos != &set->packages->all;
	     pos = pos->next)
		stop_step(package_at(pos));
	if (set->packages->pruner != NULL)
		subprocess_kill(set->packages->pruner);
	set->packages->pruner = NULL;
}

void package_set_free(struct package_set *packages)
{
	if (packages == NULL)
		return;
	QUEUE_EACH (struct package_version, version, &packages->versions, link)
		free(version);
	json_decref(packages->news);
	free(packages);
}
