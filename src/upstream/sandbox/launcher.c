/* The launcher: reads the policy, confines itself and executes the command. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "lib/base/text.h"
#include "upstream/sandbox/cgroup.h"
#include "upstream/sandbox/host_network.h"
#include "upstream/sandbox/internal.h"
#include "upstream/sandbox/package_home.h"
#include "upstream/sandbox/packer.h"
#include "upstream/sandbox/policy.h"
#include "upstream/sandbox/supervisor.h"

#define DEFAULT_PATH "/bin:/usr/bin"

/* --- Policy ---------------------------------------------------------------------------------- */

static struct string_list policy_values(const struct sandbox_policy *policy, enum sandbox_item item)
{
	struct string_list values = {0};
	size_t position = 0;
	char *value;

	while ((value = sandbox_policy_next(policy, item, &position)) != NULL)
		string_list_add(&values, value);
	return values;
}

static const char *find_variable(const struct string_list *env, const char *name)
{
	const size_t len = strlen(name);

	for (size_t i = 0; i < env->n; i++) {
		if (strncmp(env->items[i], name, len) == 0 && env->items[i][len] == '=')
			return env->items[i] + len + 1;
	}
	return NULL;
}

static void set_default(struct string_list *env, const char *name, const char *value)
{
	if (find_variable(env, name) == NULL)
		string_list_add(env, launcher_format("%s=%s", name, value));
}

static struct string_list command_environment(const struct sandbox_policy *policy)
{
	const struct string_list per_user = policy_values(policy, SANDBOX_USER_VARIABLE);
	struct string_list env = policy_values(policy, SANDBOX_VARIABLE);

	for (size_t i = 0; i < per_user.n; i++)
		string_list_add(&env, per_user.items[i]);
	return env;
}

static void exclude_all(const struct ruleset *r, struct string_list *list,
                        const struct sandbox_policy *policy, enum sandbox_item item)
{
	const struct string_list paths = policy_values(policy, item);

	for (size_t i = 0; i < paths.n; i++)
		ruleset_exclude(r, list, paths.items[i]);
}

/* These cannot be searched for private files, so they count as secrets. Links in the operator's own
 * paths stay trusted, because other exclusions follow them. */
static void exclude_hung_paths(struct ruleset *r, const struct sandbox_policy *policy)
{
	const struct string_list trusted = policy_values(policy, SANDBOX_HUNG);
	const struct string_list writable = policy_values(policy, SANDBOX_HUNG_WRITABLE);

	for (size_t i = 0; i < trusted.n; i++)
		string_list_add(&r->hung, trusted.items[i]);
	for (size_t i = 0; i < writable.n; i++) {
		string_list_add(&r->hung, writable.items[i]);
		string_list_add(&r->foreign, writable.items[i]);
	}
	for (size_t i = 0; i < r->hung.n; i++)
		string_list_add(&r->secret, r->hung.items[i]);
}

/* Do not try the path: a lookup that waits behind the node's own cannot even be killed. */
static void fail_if_needed_path_hangs(const struct sandbox_policy *policy)
{
	const struct string_list needed = policy_values(policy, SANDBOX_HUNG_NEEDED);

	if (needed.n > 0)
		launcher_refuse(SANDBOX_REFUSED_HUNG_PATH,
		                "cannot grant or hide %s: " NOT_RESPONDING, needed.items[0]);
}

static void grant_all(struct ruleset *r, const struct sandbox_policy *policy,
                      enum sandbox_item item, enum grant_kind kind)
{
	const struct string_list paths = policy_values(policy, item);

	for (size_t i = 0; i < paths.n; i++) {
		ruleset_fail_if_hung(r, paths.items[i]);
		if (!ruleset_grant(r, paths.items[i], kind))
			launcher_refuse(
			    SANDBOX_REFUSED_SETTINGS,
			    "%s is protected because it holds the node's data or secrets; "
			    "remove it from \"sandbox\"",
			    paths.items[i]);
		if (access(paths.items[i], F_OK) != 0)
			(void)fprintf(stderr, "sandbox: cannot grant access to %s: %s\n",
			              paths.items[i], strerror(errno));
	}
}

static bool is_trial(const struct sandbox_policy *policy)
{
	return policy_values(policy, SANDBOX_TRIAL).n > 0;
}

/* Add the paths of an item to list and to the untrusted ones. A path with an untrusted link is not
 * granted to anyone, and its target is a user's choice. */
static void add_write_paths(struct ruleset *r, const struct sandbox_policy *policy,
                            enum sandbox_item item, struct string_list *list)
{
	const struct string_list paths = policy_values(policy, item);

	for (size_t i = 0; i < paths.n; i++) {
		const char *link;
		char *canonical = ruleset_resolve(r, paths.items[i], &link);

		if (link != NULL)
			continue;
		string_list_add(list, canonical);
		string_list_add(&r->foreign, canonical);
		if (item == SANDBOX_WRITE && is_trial(policy))
			string_list_add(&r->unrecorded, canonical);
		else if (item == SANDBOX_WRITE)
			home_record_write_path(policy->homes, canonical);
	}
}

/* What users have left in a path stays there after a reload or restart has withdrawn it. */
static void find_untrusted_paths(struct ruleset *r, const struct sandbox_policy *policy)
{
	r->recorded = home_read_write_paths(policy->homes);
	for (size_t i = 0; i < r->recorded.n; i++)
		string_list_add(&r->foreign, r->recorded.items[i]);
	ruleset_exclude(r, &r->foreign, policy->homes);
	add_write_paths(r, policy, SANDBOX_HIDE, &r->hidden);
	add_write_paths(r, policy, SANDBOX_WRITE, &r->writable);
}

static void exclude_private_paths(struct ruleset *r, const struct sandbox_policy *policy)
{
	const struct string_list foreign = policy_values(policy, SANDBOX_FOREIGN);

	ruleset_exclude(r, &r->secret, policy->homes);
	exclude_all(r, &r->secret, policy, SANDBOX_PROTECT);
	exclude_all(r, &r->pinned, policy, SANDBOX_PIN);
	exclude_all(r, &r->hidden, policy, SANDBOX_CONCEAL);
	if (getenv("HOME") != NULL)
		ruleset_exclude(r, &r->hidden, getenv("HOME"));
	for (size_t i = 0; i < foreign.n; i++)
		installation_hide_foreign(r, foreign.items[i]);
}

static struct destinations *read_destinations(const struct sandbox_policy *policy)
{
	static struct destinations destinations;
	const struct string_list env = policy_values(policy, SANDBOX_VARIABLE);
	size_t position = 0;
	const char *rule;

	while ((rule = sandbox_policy_next(policy, SANDBOX_NETWORK, &position)) != NULL) {
		if (!network_policy_add_rule(&destinations.policy, rule))
			launcher_refuse(SANDBOX_REFUSED_SETTINGS, "the network rule %s is invalid",
			                rule);
	}
	if (destinations.policy.n_rules == 0)
		destinations.policy.has_default = !destinations.policy.offline;
	if (env.n > 0)
		host_network_add_proxies(&destinations.policy, env.items);
	for (position = 0;
	     (rule = sandbox_policy_next(policy, SANDBOX_SERVICE, &position)) != NULL;)
		network_policy_add_url(&destinations.policy, rule);
	destinations.cluster_fd = policy->cluster_fd == 0 ? -1 : policy->cluster_fd;
	if (policy->cluster_fd != 0 && fcntl(policy->cluster_fd, F_SETFD, FD_CLOEXEC) != 0)
		launcher_fail("cannot read the cluster's addresses: %s", strerror(errno));
	if (!is_trial(policy))
		destinations_reserve_services(&destinations);
	return &destinations;
}

/* --- Execution ------------------------------------------------------------------------------- */

static bool uses_relative_path(char *const *argv)
{
	if (argv[0][0] != '/' && strchr(argv[0], '/') != NULL)
		return true;
	for (argv++; *argv != NULL; argv++) {
		if ((*argv)[0] != '/' && access(*argv, F_OK) == 0)
			return true;
	}
	return false;
}

/* Relative paths start here, so a link would redirect the grants for them too. The last check
 * detects one that was put in place after the first. */
static void enter_configured_directory(struct ruleset *r, const char *dir, const char *command)
{
	const char *link;
	const char *canonical = ruleset_resolve(r, dir, &link);
	char entered[PATH_MAX];

	if (link != NULL)
		launcher_refuse(SANDBOX_REFUSED_SETTINGS,
		                "cannot enter the working directory %s: " UNTRUSTED_LINK
		                "; set \"cwd\" to its target instead",
		                dir, link);
	installation_grant_directory(r, dir);
	if (chdir(canonical) != 0 || getcwd(entered, sizeof entered) == NULL)
		launcher_refuse(SANDBOX_REFUSED_SETTINGS,
		                "%s: cannot enter the working directory: %s", command,
		                strerror(errno));
	if (strcmp(entered, canonical) != 0)
		launcher_refuse(SANDBOX_REFUSED_SETTINGS,
		                "the working directory %s was replaced during the start", dir);
}

/* The node's own working directory is not readable, and many tools fail on the files they find
 * there. It is kept only if the command line refers to it. */
static void enter_directory(struct ruleset *r, const char *dir, char *const *argv, const char *home)
{
	if (dir != NULL)
		enter_configured_directory(r, dir, argv[0]);
	else if (!uses_relative_path(argv) && chdir(home) != 0)
		launcher_refuse(SANDBOX_REFUSED_HOME, "%s: cannot enter the working directory: %s",
		                argv[0], strerror(errno));
}

static void grant_command(struct ruleset *r, const struct sandbox_policy *policy,
                          const char *program, char *const *argv)
{
	const struct string_list env = policy_values(policy, SANDBOX_VARIABLE);
	const struct string_list implicit = policy_values(policy, SANDBOX_IMPLICIT);
	const struct string_list trusted = policy_values(policy, SANDBOX_TRUST);
	const char *search_path = find_variable(&env, "PATH");

	installation_grant(r, program, argv + 1, search_path == NULL ? DEFAULT_PATH : search_path);
	for (size_t i = 0; i < implicit.n; i++)
		installation_grant_directory(r, implicit.items[i]);
	for (size_t i = 0; i < trusted.n; i++)
		installation_grant_certificates(r, trusted.items[i]);
}

/* Many servers report a directory that they cannot read as missing or invalid. */
static void report_denied_arguments(const struct ruleset *r, char *const *args)
{
	for (; *args != NULL; args++) {
		const char *path = (*args)[0] == '-' ? strchr(*args, '=') : NULL;
		int fd;

		path = path == NULL ? *args : path + 1;
		if (path[0] != '/' || access(path, R_OK) != 0)
			continue;
		fd = open(path, O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
		if (fd >= 0)
			(void)close(fd);
		else if (errno == EACCES)
			(void)fprintf(
			    stderr, SANDBOX_DENIAL "access to the argument %s; %s\n", path,
			    ruleset_protects(r, path) ? SANDBOX_PROTECTED_ADVICE
			                              : "to allow it, add it to sandbox.read or "
			                                "sandbox.write, which all users share");
	}
}

/* A limit on the size of files would also apply in the paths that the upstream can write. */
static void limit_resources(const struct sandbox_policy *policy, const struct private_dirs *dirs)
{
	if (policy->tasks_max > 0)
		(void)setrlimit(RLIMIT_NPROC,
		                &(struct rlimit){policy->tasks_max, policy->tasks_max});
	if (policy_values(policy, SANDBOX_WRITE).n == 0)
		home_limit_file_size(dirs);
}

static void grant_package(struct ruleset *r, const struct sandbox_policy *policy)
{
	if (policy->package == NULL)
		return;
	ruleset_grant_private(r, policy->package, policy->package_executable == NULL);
	if (policy->package_executable == NULL)
		string_list_add(&r->writable, launcher_format("%s", policy->package));
}

/* Make an installed package's executable the command, with its directory first in PATH, and return
 * it. Call after the grants, which must not follow the links or "#!" lines of a package. */
static const char *use_executable(const char *executable, char **argv, struct string_list *env)
{
	const int directory_len = (int)(basename(executable) - executable - 1);

	set_default(env, "PATH", DEFAULT_PATH);
	for (size_t i = 0; i < env->n; i++) {
		if (strncmp(env->items[i], "PATH=", 5) == 0)
			env->items[i] = launcher_format("PATH=%.*s:%s", directory_len, executable,
			                                env->items[i] + 5);
	}
	argv[0] = launcher_format("%s", executable);
	return argv[0];
}

/* Java ignores HOME and TMPDIR. The entry's own options come last, and so take precedence. A
 * container, to which the variable may be passed on, has other paths. */
static void set_java_directories(struct string_list *env, const char *command)
{
	static const char name[] = "JAVA_TOOL_OPTIONS=";
	const char *home = find_variable(env, "HOME");
	const char *tmp = find_variable(env, "TMPDIR");

	if (home == NULL || tmp == NULL || strchr(home, '"') != NULL || strchr(tmp, '"') != NULL ||
	    strcmp(basename(command), "docker") == 0 || strcmp(basename(command), "podman") == 0)
		return;
	set_default(env, "JAVA_TOOL_OPTIONS", "");
	for (size_t i = 0; i < env->n; i++) {
		if (text_starts_with(env->items[i], name))
			env->items[i] =
			    launcher_format("%s-Djava.io.tmpdir=\"%s\" -Duser.home=\"%s\" %s", name,
			                    tmp, home, env->items[i] + strlen(name));
	}
}

/* Return the home of the command, which for an installer is part of the installation. */
static const char *find_home(const struct sandbox_policy *policy, const struct private_dirs *dirs)
{
	if (policy->package == NULL || policy->package_executable != NULL)
		return dirs->home;
	return launcher_format("%s/" SANDBOX_PACKAGE_HOME, policy->package);
}

/* A package manager without these files would use the public registry. */
static void add_home_files(const struct sandbox_policy *policy, const char *home,
                           struct string_list *env)
{
	const struct string_list files = policy_values(policy, SANDBOX_HOME_FILE);
	const struct string_list variables = policy_values(policy, SANDBOX_HOME_VARIABLE);

	for (size_t i = 0; i < files.n; i++) {
		if (!package_home_put_file(home, files.items[i]) &&
		    policy->package_executable == NULL)
			launcher_refuse(SANDBOX_REFUSED_HOME, "cannot write %.*s in %s: %s",
			                (int)strcspn(files.items[i], "="), files.items[i], home,
			                strerror(errno));
	}
	for (size_t i = 0; i < variables.n; i++) {
		char *path = launcher_format("%s", variables.items[i]);
		const char *name = strsep(&path, "=");

		set_default(env, name, launcher_format("%s/%s", home, path));
	}
}

/* Call after the grants, so that no file in a home can influence them. */
static void insert_own_home(char **words, const char *home)
{
	for (; *words != NULL; words++) {
		size_t done = 0;

		for (const char *at; (at = strstr(*words + done, SANDBOX_OWN_HOME)) != NULL;) {
			const int before = (int)(at - *words);

			*words = launcher_format("%.*s%s%s", before, *words, home,
			                         at + strlen(SANDBOX_OWN_HOME));
			done = (size_t)before + strlen(home);
		}
	}
}

[[noreturn]] static void execute(const char *program, char *const *argv, char *const *env,
                                 rlim_t memory)
{
	int error;

	if (memory > 0)
		(void)setrlimit(RLIMIT_DATA, &(struct rlimit){memory, memory});
	(void)execve(program, argv, env);
	error = errno;
	/* Landlock does not affect access(), so no grant would help. The node would advise one if
	 * the message said "Permission denied". */
	if (error == EACCES && access(program, X_OK) != 0)
		launcher_refuse(SANDBOX_REFUSED_PROGRAM,
		                "%s: not executable; let the node's user execute it", argv[0]);
	if (error != ENOENT)
		launcher_refuse(SANDBOX_REFUSED_PROGRAM, "%s: cannot execute: %s", argv[0],
		                strerror(error));
	launcher_refuse(SANDBOX_REFUSED_PROGRAM,
	                "%s: the program or its interpreter does not exist", argv[0]);
}

[[noreturn]] static void launch(struct ruleset *r, const struct sandbox_policy *policy, char **argv)
{
	struct private_dirs dirs = home_open(policy);
	struct string_list env = command_environment(policy);
	const char *search_path = getenv("PATH");
	const char *program;

	if (is_trial(policy))
		home_mark_temporary(&dirs);
	exclude_hung_paths(r, policy);
	fail_if_needed_path_hangs(policy);
	find_untrusted_paths(r, policy);
	if (ruleset_is_untrusted(r, dirs.tmp_alias)) /* another user could redirect it */
		dirs.tmp_alias = dirs.tmp;
	set_default(&env, "HOME", find_home(policy, &dirs));
	set_default(&env, "TMPDIR", dirs.tmp_alias);
	set_java_directories(&env, argv[0]);
	exclude_private_paths(r, policy);
	installation_hide_system_secrets(r);
	string_list_add(&r->writable, dirs.home);
	string_list_add(&r->writable, dirs.tmp);
	grant_all(r, policy, SANDBOX_READ, GRANT_READ);
	grant_all(r, policy, SANDBOX_WRITE, GRANT_WRITE);
	ruleset_grant_private(r, dirs.home, true);
	ruleset_grant_private(r, dirs.tmp, true);
	grant_package(r, policy);
	enter_directory(r, policy->directory, argv, dirs.home);
	program =
	    installation_find_program(argv[0], search_path == NULL ? DEFAULT_PATH : search_path);
	if (program == NULL)
		launcher_refuse(SANDBOX_REFUSED_PROGRAM, "%s: no such program in this node's PATH",
		                argv[0]);
	grant_command(r, policy, program, argv);
	if (policy->package_executable != NULL)
		program = use_executable(policy->package_executable, argv, &env);
	supervisor_start(r, read_destinations(policy), argv);
	home_prepare(&dirs);
	package_home_update(dirs.home, policy->package_executable == NULL ? NULL : policy->package);
	add_home_files(policy, find_home(policy, &dirs), &env);
	report_denied_arguments(r, argv + 1);
	limit_resources(policy, &dirs);
	insert_own_home(argv + 1, find_home(policy, &dirs));
	insert_own_home(env.items, find_home(policy, &dirs));
	execute(program, argv, env.items, policy->memory_max);
}

[[noreturn]] static void launch_packer(struct ruleset *r, const struct sandbox_policy *policy)
{
	exclude_hung_paths(r, policy);
	fail_if_needed_path_hangs(policy);
	find_untrusted_paths(r, policy);
	exclude_private_paths(r, policy);
	packer_main(r, policy->homes);
}

void sandbox_launcher_main(char **argv)
{
	struct sandbox_policy policy;
	const char *problem = sandbox_policy_parse(environ, &policy);
	struct ruleset r;

	if (problem == NULL && argv[1] != NULL && policy.home_id == NULL)
		problem = "it has no home directory";
	if (problem != NULL)
		launcher_fail("the policy is invalid: %s; only a node can start the launcher",
		              problem);
	if (!cgroup_join(&policy))
		launcher_fail(
		    "cannot join the cgroup %s: %s; if its parents were changed, restart the node",
		    policy.cgroup, strerror(errno));
	ruleset_open(&r, policy.abi);
	if (argv[1] != NULL)
		launch(&r, &policy, argv + 1);
	if (policy_values(&policy, SANDBOX_PACKER).n > 0)
		launch_packer(&r, &policy);
	home_sweep(&r, &policy);
	_exit(0);
}
