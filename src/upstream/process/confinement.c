#include "upstream/process/confinement.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/principal.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/registries.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/variables.h"
#include "upstream/process/cgroup_tree.h"
#include "upstream/process/container.h"
#include "upstream/process/disk_quota.h"
#include "upstream/process/homes.h"
#include "upstream/process/hung_paths.h"
#include "upstream/process/pool.h"
#include "upstream/sandbox/cgroup.h"
#include "upstream/sandbox/sandbox.h"

enum {
	SWEEP_INTERVAL_MS = 3600 * 1000,
	SWEEP_TIMEOUT_MS = 300 * 1000,
};

#define OWN_PROGRAM "/proc/self/exe"

struct confinement {
	json_t *secret_paths;       /* set of secret files that entries have named; owned */
	struct subprocess *sweeper; /* deletes expired home directories, or NULL */
	int64_t next_sweep_ms;
	bool is_sweep_requested; /* even if no upstream in service has a sandbox */
	struct disk_quota disk_quota;
	struct homes homes;
	struct hung_paths hung_paths;
};

struct confinement *confinement_new(void)
{
	return xcalloc(1, sizeof(struct confinement));
}

void confinement_free(struct confinement *confinement)
{
	if (confinement == NULL)
		return;
	json_decref(confinement->secret_paths);
	homes_close(&confinement->homes);
	hung_paths_close(&confinement->hung_paths);
	free(confinement);
}

enum status confinement_protect_secrets(struct confinement *confinement,
                                        const struct upstream_file *file)
{
	if (confinement->secret_paths == NULL)
		confinement->secret_paths = json_object();
	return upstream_find_secret_files(file, confinement->secret_paths);
}

const json_t *confinement_secret_files(const struct confinement *confinement)
{
	return confinement->secret_paths;
}

struct homes *confinement_homes(const struct upstream_set *set)
{
	return &(set->served != NULL ? set->served : set)->confinement->homes;
}

/* --- Policy ---------------------------------------------------------------------------------- */

/* A policy is built as consecutive NUL-terminated strings. */
static void add_item(struct buf *policy, enum sandbox_item item, const char *value)
{
	buf_printf(policy, "%c=%s", (char)item, value);
	buf_u8(policy, 0);
}

static void add_number(struct buf *policy, enum sandbox_item item, uint64_t value)
{
	buf_printf(policy, "%c=%" PRIu64, (char)item, value);
	buf_u8(policy, 0);
}

static void add_items(struct buf *policy, enum sandbox_item item, const json_t *values)
{
	for (size_t i = 0; i < json_array_size(values); i++)
		add_item(policy, item, json_string_value(json_array_get(values, i)));
}

static void begin_policy(struct buf *policy, const struct upstream_set *set)
{
	/* What the launcher itself needs from the node's environment. */
	static const char *const kept[] = {"PATH", "HOME", "LD_LIBRARY_PATH", "ASAN_OPTIONS",
	                                   "UBSAN_OPTIONS"};

	buf_init(policy, SIZE_MAX);
	for (size_t i = 0; i < ARRAY_LEN(kept); i++) {
		if (getenv(kept[i]) == NULL)
			continue;
		buf_printf(policy, "%s=%s", kept[i], getenv(kept[i]));
		buf_u8(policy, 0);
	}
	add_number(policy, SANDBOX_ABI, set->options.sandbox.abi);
	add_item(policy, SANDBOX_HOMES, set->options.sandbox.homes);
	if (set->options.sandbox.cluster_fd != 0)
		add_number(policy, SANDBOX_CLUSTER, SUBPROCESS_EXTRA_FD);
}

static void compute_id(struct buf *policy, const struct upstream *up, const char *kind,
                       struct bytes_view owner, char ret[HOME_ID_SIZE])
{
	if (!homes_compute_id(confinement_homes(up->set), up->config->name, kind, owner, ret))
		policy->st = ST_NOMEM;
}

static void add_home_id(struct buf *policy, const struct upstream *up, const char *kind,
                        struct bytes_view owner)
{
	char id[HOME_ID_SIZE];

	compute_id(policy, up, kind, owner, id);
	add_item(policy, SANDBOX_HOME_ID, id);
}

static bool is_installer(struct instance_owner owner)
{
	return owner.package.directory != NULL && owner.package.executable == NULL;
}

/* An instance whose principal is unknown shares nothing. */
static void add_home(struct buf *policy, const struct upstream *up, struct instance_owner owner)
{
	const struct bytes_view nobody = {(const uint8_t *)"", 0};

	if (upstream_set_is_trial(up->set)) { /* its predecessor is still using its own home */
		add_home_id(policy, up, is_installer(owner) ? "trial installer" : "trial", nobody);
		return;
	}
	if (is_installer(owner)) {
		add_home_id(policy, up, "installer", nobody);
		return;
	}
	if (owner.key == NULL) {
		add_home_id(policy, up,
		            upstream_config_is_shared(up->config) ? HOME_KIND_SHARED : "discovery",
		            nobody);
		return;
	}
	if (owner.principal != NULL)
		add_home_id(policy, up, HOME_KIND_PRINCIPAL, text_view(owner.principal));
	else
		add_home_id(policy, up, "client",
		            (struct bytes_view){owner.key->id, sizeof owner.key->id});
}

static void add_home_facts(struct buf *policy, const struct upstream *up,
                           struct instance_owner owner)
{
	const struct homes *homes = confinement_homes(up->set);
	const char *user = json_opt_str(owner.identity, "user");

	add_item(policy, SANDBOX_ORIGIN, homes_origin(homes));
	add_item(policy, SANDBOX_SERVER_NAME, up->config->name);
	if (owner.key == NULL || owner.principal == NULL || owner.principal[0] == '\0')
		return;
	add_item(policy, SANDBOX_USER_NAME, user != NULL ? user : homes_name_of(owner.principal));
	add_number(policy, SANDBOX_REMOVAL, (uint64_t)homes_find_removal(homes, owner.principal));
}

json_t *confinement_home_id(const struct upstream *up, struct instance_owner owner)
{
	AUTO_BUF item = buf_with_limit(SIZE_MAX);

	if (up->config->sandbox == NULL)
		return NULL;
	add_home(&item, up, owner);
	return buf_text(&item) == NULL ? NULL : json_string(strchr(buf_text(&item), '=') + 1);
}

json_t *confinement_home_path(const struct upstream *up, const char *id)
{
	char *homes = path_io_realpath(up->set->options.sandbox.homes);
	json_t *path = homes == NULL ? NULL : json_sprintf("%s/%s/home", homes, id);

	free(homes);
	return path;
}

static enum path_state check_path(const struct upstream_set *set, const char *path)
{
	struct confinement *confinement =
	    set->served != NULL ? set->served->confinement : set->confinement;

	return hung_paths_check(&confinement->hung_paths, path, upstream_set_now_ms(set));
}

/* Tell the launcher which of the paths that policy grants are not responding. */
static void add_hung_grants(struct buf *policy, const struct upstream_set *set)
{
	static const char grants[] = {SANDBOX_READ, SANDBOX_WRITE, SANDBOX_TRUST, SANDBOX_IMPLICIT,
	                              SANDBOX_DIRECTORY};
	AUTO_BUF added = buf_with_limit(SIZE_MAX);
	size_t offset = 0;

	while (buf_status(policy) == ST_OK && offset < policy->len) {
		const char *item = (const char *)policy->base + offset;
		const bool is_grant =
		    memchr(grants, item[0], sizeof grants) != NULL && item[1] == '=';

		if (is_grant && check_path(set, item + 2) != PATH_RESPONDS)
			add_item(&added, SANDBOX_HUNG_NEEDED, item + 2);
		offset += strlen(item) + 1;
	}
	if (buf_status(&added) == ST_OK && added.len > 0)
		buf_bytes(policy, added.base, added.len);
}

static void exclude_path(struct buf *policy, const struct upstream_set *set, enum sandbox_item item,
                         const char *path)
{
	const enum path_state state = check_path(set, path);

	if (state == PATH_HUNG_UNRESOLVED)
		add_item(policy, SANDBOX_HUNG_NEEDED, path);
	if (state == PATH_HUNG_CANONICAL)
		item = item == SANDBOX_HIDE ? SANDBOX_HUNG_WRITABLE : SANDBOX_HUNG;
	add_item(policy, item, path);
}

static void exclude_paths(struct buf *policy, const struct upstream_set *set,
                          enum sandbox_item item, const json_t *paths)
{
	for (size_t i = 0; i < json_array_size(paths); i++)
		exclude_path(policy, set, item, json_string_value(json_array_get(paths, i)));
}

/* Backups have every user's files. The shipped units give the node the BACKUP_DIRECTORY too.
 *
 * They are often on a network file system, whose failure must not stop every server. Without a
 * grant, no link there can lead to a path that the server can read, so the name is enough. */
static void exclude_backups(struct buf *policy, const struct upstream *up)
{
	const char *const directories[] = {"/var/backups/erlmcp", "/var/backups/erlmcp-restore",
	                                   getenv("BACKUP_DIRECTORY")};
	const bool has_grants = json_array_size(json_object_get(up->config->sandbox, "read")) > 0 ||
	                        json_array_size(json_object_get(up->config->sandbox, "write")) > 0;

	for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
		if (directories[i] == NULL || directories[i][0] != '/')
			continue;
		if (has_grants || check_path(up->set, directories[i]) == PATH_RESPONDS)
			exclude_path(policy, up->set, SANDBOX_PROTECT, directories[i]);
		else
			add_item(policy, SANDBOX_HUNG, directories[i]);
	}
}

/* up is NULL for a process of no upstream. */
static void hide_others(struct buf *policy, const struct upstream *up,
                        const struct upstream_set *set)
{
	const char *path;
	json_t *value;

	json_object_foreach (set->confinement->secret_paths, path, value)
		exclude_path(policy, set, SANDBOX_PROTECT, path);
	QUEUE_EACH (const struct upstream, other, &set->upstreams, link) {
		const bool is_predecessor = up != NULL && set != up->set &&
		                            strcmp(other->config->name, up->config->name) == 0;

		if (other == up || is_predecessor)
			continue;
		exclude_paths(policy, set, SANDBOX_HIDE,
		              json_object_get(other->config->sandbox, "write"));
		exclude_paths(policy, set, SANDBOX_FOREIGN,
		              json_object_get(other->config->sandbox, "read"));
	}
}

/* Users control the "write" paths, so the installer must not see them. */
static void add_paths(struct buf *policy, const struct upstream *up, struct instance_owner owner)
{
	struct upstream_set *set = up->set;

	add_items(policy, SANDBOX_READ, json_object_get(up->config->sandbox, "read"));
	add_items(policy, is_installer(owner) ? SANDBOX_HIDE : SANDBOX_WRITE,
	          json_object_get(up->config->sandbox, "write"));
	if (owner.package.directory != NULL)
		add_item(policy, SANDBOX_PACKAGE, owner.package.directory);
	if (owner.package.executable != NULL)
		add_item(policy, SANDBOX_PACKAGE_EXECUTABLE, owner.package.executable);
	exclude_paths(policy, set, SANDBOX_PROTECT, set->options.sandbox.protected_paths);
	exclude_backups(policy, up);
	hide_others(policy, up, set);
	if (upstream_set_is_trial(set))
		hide_others(policy, up, set->served);
}

/* Add the absolute path, or for SSL_CERT_DIR the list of them, if variable is NAME=PATH. npm reads
 * its variables in any case. */
static void add_variable_path(struct buf *policy, enum sandbox_item item, const char *name,
                              const char *variable)
{
	const char *separators = strcmp(name, "SSL_CERT_DIR") == 0 ? ":" : "";
	const size_t len = strlen(name);

	if (strncasecmp(variable, name, len) != 0 || variable[len] != '=')
		return;
	for (const char *at = variable + len; *at++ != '\0'; at += strcspn(at, separators)) {
		if (at[0] != '/')
			continue;
		buf_printf(policy, "%c=%.*s", (char)item, (int)strcspn(at, separators), at);
		buf_u8(policy, 0);
	}
}

/* config->env has no per-user values, so a user cannot choose what is granted. */
static void add_variable_paths(struct buf *policy, const struct upstream_config *config)
{
	for (char *const *variable = config->env; *variable != NULL; variable++) {
		add_variable_path(policy, SANDBOX_IMPLICIT, UPSTREAM_BROWSERS_VARIABLE, *variable);
		for (const char *const *name = upstream_certificate_variables; *name != NULL;
		     name++)
			add_variable_path(policy, SANDBOX_TRUST, *name, *variable);
	}
}

/* An installed server may run npm itself, but a proxy would lead it past its network rules. */
static void add_registries(struct buf *policy, const struct registry_settings *settings,
                           struct instance_owner owner)
{
	const bool is_installed = owner.package.executable != NULL;

	add_items(policy, SANDBOX_HOME_FILE, settings->files);
	add_items(policy, SANDBOX_HOME_VARIABLE, settings->home_variables);
	add_items(policy, SANDBOX_SERVICE,
	          is_installed ? settings->npm_registries : settings->urls);
	add_items(policy, SANDBOX_TRUST, settings->certificates);
	add_items(policy, SANDBOX_IMPLICIT, settings->readable);
	add_items(policy, SANDBOX_CONCEAL, settings->hidden);
}

static void add_quotas(struct buf *policy, const struct upstream *up, struct instance_owner owner)
{
	char id[HOME_OWNER_SIZE];

	disk_quota_owner(up, owner.principal, id);
	add_item(policy, SANDBOX_OWNER_ID, id);
	add_number(policy, SANDBOX_TASKS, process_pool_tasks_max(up->set->processes));
}

/* As with the sampled quotas, each instance of a principal that stands for many clients has shares
 * of its own. The pin keeps a grant of "/" or "/sys" from making the cgroups writable. */
static void add_cgroup(struct buf *policy, const struct upstream *up, struct instance_owner owner)
{
	const struct cgroup_shares *shares = cgroup_tree_shares();
	const bool is_user =
	    owner.principal != NULL && principal_is_user(owner.principal, strlen(owner.principal));
	char id[HOME_OWNER_SIZE];
	char client[HOME_ID_SIZE];

	add_item(policy, SANDBOX_PIN, CGROUP_MOUNT);
	if (shares == NULL)
		return;
	disk_quota_owner(up, is_user ? owner.principal : NULL, id);
	buf_printf(policy, "%c=%s/", (char)SANDBOX_CGROUP, shares->parent);
	if (is_user) {
		buf_printf(policy, CGROUP_USER_PREFIX "%s", id);
	} else if (owner.key != NULL) {
		compute_id(policy, up, "cgroup",
		           (struct bytes_view){owner.key->id, sizeof owner.key->id}, client);
		buf_printf(policy, "client-%s", client);
	} else {
		buf_printf(policy, "%s%s-%s", upstream_set_is_trial(up->set) ? "trial-" : "",
		           is_installer(owner) ? "installer" : "upstream", id);
	}
	buf_u8(policy, 0);
	add_number(policy, SANDBOX_CGROUP_MEMORY, shares->memory);
	add_number(policy, SANDBOX_CGROUP_TASKS, shares->tasks);
}

/* Whether NAME=VALUE is the node's own value of a variable that locates private files. */
static bool is_inherited_location(const struct upstream *up, const char *variable)
{
	static const char *const names[] = {"HOME", "TMPDIR", "XDG_CACHE_HOME"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		const size_t len = strlen(names[i]);

		if (strncmp(variable, names[i], len) == 0 && variable[len] == '=')
			return json_object_get(up->config->written_env, names[i]) == NULL;
	}
	return false;
}

static enum sandbox_item variable_item(const struct upstream *up, const char *variable)
{
	const char *name;
	json_t *parts;

	json_object_foreach (up->config->user_templates, name, parts) {
		if (text_starts_with(variable, name) && variable[strlen(name)] == '=')
			return SANDBOX_USER_VARIABLE;
	}
	return SANDBOX_VARIABLE;
}

/* A new process can resolve OWN_PROGRAM only with a lock on /proc, which a sandbox can hold, and
 * this thread waits until it has. It is needed only after the program's file has been replaced. */
static const char *find_own_program(char ret[PATH_MAX])
{
	const ssize_t len = readlink(OWN_PROGRAM, ret, PATH_MAX - 1);
	struct stat running;
	struct stat named;

	ret[len > 0 ? len : 0] = '\0';
	return stat(OWN_PROGRAM, &running) == 0 && stat(ret, &named) == 0 &&
	               running.st_dev == named.st_dev && running.st_ino == named.st_ino
	           ? ret
	           : OWN_PROGRAM;
}

/* Start the launcher with policy, which this closes, as its environment. */
static enum status start_launcher(const struct upstream_set *set, struct subprocess_config config,
                                  struct buf *policy, struct bytes_view input,
                                  const struct subprocess_ops *ops, struct subprocess **ret,
                                  char *errmsg)
{
	char program[PATH_MAX];
	char **env = NULL;
	enum status st = ST_NOMEM;
	size_t n = 0;

	for (size_t i = 0; i < policy->len; i++)
		n += policy->base[i] == '\0';
	if (buf_status(policy) == ST_OK)
		env = (char **)xcalloc(n + 1, sizeof *env);
	if (env != NULL) {
		for (size_t i = 0; i < n; i++)
			env[i] = i == 0 ? (char *)policy->base : strchr(env[i - 1], '\0') + 1;
		config.program = find_own_program(program);
		config.env = env;
		config.untrusted = true; /* see upstream/sandbox/relay.h */
		config.extra_fd = set->options.sandbox.cluster_fd;
		st = subprocess_start(set->loop, &config, ops, input, ret, errmsg);
	} else {
		(void)snprintf(errmsg, SUBPROCESS_ERRMSG_MAX, "%s", status_text(st));
	}
	free((void *)env);
	buf_close(policy);
	return st;
}

static char launcher_name[] = SANDBOX_LAUNCHER;

static bool load_origin(const struct upstream_set *set, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	const char *directory = set->options.sandbox.homes;
	const int error = homes_load_origin(confinement_homes(set), directory);

	if (error != 0)
		(void)snprintf(errmsg, SUBPROCESS_ERRMSG_MAX,
		               "cannot read " HOME_ORIGIN_FILE " in upstream_home_dir: %s",
		               path_io_strerror(directory, error));
	return error == 0;
}

/* If config->program is set, it is the node's own program. It then keeps its arguments, and gets
 * the policy so that it can start the launcher itself. */
static enum status spawn(const struct upstream *up, struct instance_owner owner,
                         const struct registry_settings *settings,
                         const struct subprocess_config *config, const struct subprocess_ops *ops,
                         struct subprocess **ret, char *errmsg)
{
	char *argv[CONTAINER_ARGV_SIZE + 1] = {launcher_name};
	struct subprocess_config launcher = *config;
	struct buf policy;

	if (up->config->sandbox == NULL)
		return subprocess_start(up->set->loop, config, ops,
		                        (struct bytes_view){(const uint8_t *)"", 0}, ret, errmsg);
	if (!load_origin(up->set, errmsg))
		return ST_IO;
	begin_policy(&policy, up->set);
	if (upstream_set_is_trial(up->set))
		add_item(&policy, SANDBOX_TRIAL, "1");
	/* Install scripts could leave code in the installer's TMPDIR, as in Node.js's cache. */
	if (settings->keeps_credentials)
		add_home_id(&policy, up,
		            upstream_set_is_trial(up->set) ? "trial download" : "download",
		            text_view(""));
	else
		add_home(&policy, up, owner);
	add_home_facts(&policy, up, owner);
	add_quotas(&policy, up, owner);
	add_cgroup(&policy, up, owner);
	add_paths(&policy, up, owner);
	add_variable_paths(&policy, up->config);
	add_registries(&policy, settings, owner);
	add_number(&policy, SANDBOX_MEMORY, config->memory_max);
	add_items(&policy, SANDBOX_NETWORK, json_object_get(up->config->sandbox, "network"));
	if (config->dir != NULL)
		add_item(&policy, SANDBOX_DIRECTORY, config->dir);
	add_hung_grants(&policy, up->set);
	for (char *const *variable = config->env; *variable != NULL; variable++) {
		if (!is_inherited_location(up, *variable))
			add_item(&policy, variable_item(up, *variable), *variable);
	}
	for (size_t i = 0; config->argv[i] != NULL; i++)
		argv[i + 1] = config->argv[i];
	launcher.argv = config->program == NULL ? argv : config->argv;
	launcher.dir = NULL;
	launcher.memory_max = 0;
	return start_launcher(up->set, launcher, &policy, text_view(""), ops, ret, errmsg);
}

enum status confinement_spawn_installer(const struct upstream *up,
                                        const struct registry_settings *settings,
                                        const struct subprocess_config *config,
                                        const struct subprocess_ops *ops, struct subprocess **ret,
                                        char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	const struct instance_owner nobody = {.package = {.directory = config->dir}};

	return spawn(up, nobody, settings, config, ops, ret, errmsg);
}

/* A server that is already installed can do without the settings of its package manager. */
static enum status spawn_server(const struct upstream *up, struct instance_owner owner,
                                const struct subprocess_config *config,
                                const struct subprocess_ops *ops, struct subprocess **ret,
                                char *errmsg)
{
	struct registry_settings settings = {0};
	enum status st = ST_IO;

	if (up->config->sandbox == NULL ||
	    registries_read(up->config, REGISTRIES_PUBLIC, &settings, errmsg,
	                    SUBPROCESS_ERRMSG_MAX) ||
	    owner.package.executable != NULL)
		st = spawn(up, owner, &settings, config, ops, ret, errmsg);
	registry_settings_close(&settings);
	return st;
}

static void log_helper_stderr(void *arg, const char *line, size_t len)
{
	const struct upstream_set *set = arg;

	(void)len;
	set->ops.log(set->ops.arg, UPSTREAM_LOG_WARNING, line);
}

static void on_reaper_exit(void *arg, const struct subprocess_result *result)
{
	(void)arg;
	(void)result;
}

/* The reaper has no watchdog, because it must outlive the node. */
enum status confinement_spawn(const struct upstream *up, struct instance_owner owner,
                              const struct subprocess_config *config,
                              const struct subprocess_ops *ops, struct subprocess **ret,
                              char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	const struct subprocess_ops reaper_ops = {.arg = up->set->served != NULL ? up->set->served
	                                                                         : up->set,
	                                          .on_stderr = log_helper_stderr,
	                                          .on_exit = on_reaper_exit};
	struct container_run run;
	const struct subprocess_config reaper = {.program = OWN_PROGRAM,
	                                         .argv = run.reaper_argv,
	                                         .env = config->env,
	                                         .dir = config->dir,
	                                         .output_max = 1};
	struct subprocess_config client = *config;
	struct subprocess *started;
	enum status st;

	if (!container_run_prepare(&run, config->argv, up->set->options.sandbox.data_dir,
	                           up->config->sandbox != NULL))
		return spawn_server(up, owner, config, ops, ret, errmsg);
	client.argv = run.argv;
	st = spawn_server(up, owner, &client, ops, ret, errmsg);
	if (st != ST_OK)
		return st;
	(void)snprintf(run.client_pid, sizeof run.client_pid, "%ld", (long)subprocess_pid(*ret));
	st = spawn_server(up, owner, &reaper, &reaper_ops, &started, errmsg);
	if (st != ST_OK)
		subprocess_kill(*ret);
	return st;
}

enum status confinement_spawn_helper(const struct upstream_set *set,
                                     const struct subprocess_config *config,
                                     const struct subprocess_ops *ops, struct subprocess **ret,
                                     char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	struct buf policy;

	begin_policy(&policy, set);
	return start_launcher(set, *config, &policy, text_view(""), ops, ret, errmsg);
}

enum status confinement_spawn_packer(const struct upstream_set *set,
                                     const struct subprocess_config *config,
                                     const struct subprocess_ops *ops, struct bytes_view input,
                                     struct subprocess **ret, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	char *argv[] = {launcher_name, NULL};
	struct subprocess_config launcher = *config;
	struct buf policy;

	launcher.argv = argv;
	launcher.watchdog = set->guard;
	begin_policy(&policy, set);
	add_item(&policy, SANDBOX_PACKER, "1");
	exclude_paths(&policy, set, SANDBOX_PROTECT, set->options.sandbox.protected_paths);
	hide_others(&policy, NULL, set);
	return start_launcher(set, launcher, &policy, input, ops, ret, errmsg);
}

/* --- Deleting expired homes ------------------------------------------------------------------ */

static void on_sweeper_exit(void *arg, const struct subprocess_result *result)
{
	const struct upstream_set *set = arg;

	if (result->reason == SUBPROCESS_TIMED_OUT)
		set->ops.log(set->ops.arg, UPSTREAM_LOG_WARNING,
		             "sandbox: deleting unused homes timed out; continuing within an hour");
	set->confinement->sweeper = NULL;
}

bool confinement_is_used(const struct upstream_set *set)
{
	QUEUE_EACH (struct upstream, upstream, &set->upstreams, link) {
		if (upstream->config->sandbox != NULL)
			return true;
	}
	return false;
}

void confinement_tick(struct upstream_set *set, int64_t now_ms)
{
	struct confinement *confinement = set->confinement;
	char *argv[] = {launcher_name, NULL};
	const struct subprocess_config config = {
	    .argv = argv, .timeout_ms = SWEEP_TIMEOUT_MS, .output_max = 1, .watchdog = set->guard};
	const struct subprocess_ops ops = {
	    .arg = set, .on_stderr = log_helper_stderr, .on_exit = on_sweeper_exit};
	AUTO_BUF removals = buf_with_limit(SIZE_MAX);
	char errmsg[SUBPROCESS_ERRMSG_MAX];
	struct buf policy;

	if (confinement_is_used(set))
		disk_quota_tick(&confinement->disk_quota, set, now_ms);
	else if (!confinement->is_sweep_requested)
		return;
	if (confinement->sweeper != NULL || now_ms < confinement->next_sweep_ms)
		return;
	confinement->is_sweep_requested = false;
	confinement->next_sweep_ms = now_ms + SWEEP_INTERVAL_MS;
	begin_policy(&policy, set);
	if (load_origin(set, errmsg))
		add_item(&policy, SANDBOX_ORIGIN, homes_origin(&confinement->homes));
	homes_list_removals(&confinement->homes, &removals);
	buf_u8(&removals, '\n'); /* the input must not be NULL */
	if (start_launcher(set, config, &policy, buf_view(&removals), &ops, &confinement->sweeper,
	                   errmsg) != ST_OK)
		confinement->sweeper = NULL;
}

void confinement_sweep_soon(struct confinement *confinement)
{
	confinement->is_sweep_requested = true;
	confinement->next_sweep_ms = 0;
}

void confinement_close(struct confinement *confinement)
{
	disk_quota_close(&confinement->disk_quota);
	if (confinement->sweeper != NULL)
		subprocess_kill(confinement->sweeper);
	confinement->sweeper = NULL;
}
