/* Paths that a command can read without an explicit grant: the operating system, its own
 * installation, the files on its command line and CA certificates. */
#include <dirent.h>
#include <elf.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "upstream/sandbox/host_paths.h"
#include "upstream/sandbox/internal.h"

enum {
	SHEBANG_MAX = 256,    /* bytes, as in the kernel */
	BUNDLE_MAX = 4 << 20, /* bytes in a file of certificates */
};

/* The part of /etc/ssh that ssh(1) reads, as a pattern relative to /etc. */
#define SSH_CLIENT_FILES "ssh/ssh_@(config?(.d)|known_hosts?(2))"

/* These are searched for files that are not public. The other system paths are too large. */
static const char *const configuration_paths[] = {"/etc", "/usr/local/etc", "/usr/etc", NULL};
static const char *const devices[] = {"/dev/null",   "/dev/zero",    "/dev/full",
                                      "/dev/random", "/dev/urandom", NULL};

static bool is_one_of(const char *text, const char *const *list)
{
	while (*list != NULL && strcmp(*list, text) != 0)
		list++;
	return *list != NULL;
}

static bool is_file(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISREG(st.st_mode);
}

/* Return the directory of an absolute path, which is "" for the root directory. */
static char *parent_of(const char *path)
{
	const char *slash = strrchr(path, '/');

	return launcher_format("%.*s", slash == NULL ? 0 : (int)(slash - path), path);
}

char *installation_find_program(char *name, const char *search_path)
{
	char *rest = launcher_format("%s", search_path);

	if (strchr(name, '/') != NULL)
		return name;
	while (rest != NULL) {
		const char *dir = strsep(&rest, ":");
		char *path = launcher_format("%s/%s", dir[0] == '\0' ? "." : dir, name);

		if (is_file(path) && access(path, X_OK) == 0)
			return path;
	}
	return NULL;
}

static bool is_general_directory(const char *dir)
{
	const char *home = getenv("HOME") == NULL ? NULL : realpath(getenv("HOME"), NULL);

	return host_path_is_general(dir, home);
}

static bool is_below_configuration_path(const char *real)
{
	return fnmatch("?(/usr?(/local))/etc/*", real, FNM_EXTMATCH) == 0;
}

void installation_grant_directory(struct ruleset *r, const char *dir)
{
	char *real = ruleset_resolve_grantable(r, dir);

	if (real == NULL || is_general_directory(dir) || is_general_directory(real))
		return;
	/* The search of configuration_paths skips hidden directories, such as /etc/default. */
	if (is_below_configuration_path(real) && !ruleset_is_untrusted(r, real))
		ruleset_hide_private_files(r, real);
	(void)ruleset_grant(r, real, GRANT_IMPLICIT);
}

static bool has_manifest(const char *dir)
{
	return is_file(launcher_format("%s/package.json", dir)) ||
	       is_file(launcher_format("%s/pyproject.toml", dir));
}

/* If dir holds programs, grant the libraries that are installed with them and return true. */
static bool grant_libraries(struct ruleset *r, const char *dir)
{
	static const char *const bin_names[] = {"/bin", "/sbin", "/shims", NULL};

	if (dir[0] == '\0' || !is_one_of(strrchr(dir, '/'), bin_names))
		return false;
	installation_grant_directory(r, launcher_format("%s/lib", parent_of(dir)));
	return true;
}

/* The configuration of npm and pip in an installation can hold registry credentials. */
static void grant_prefix(struct ruleset *r, const char *prefix)
{
	if (is_general_directory(prefix))
		return;
	ruleset_hide_private_files(r, launcher_format("%s/etc", prefix));
	ruleset_hide_private_files(r, launcher_format("%s/pip.conf", prefix));
	installation_grant_directory(r, prefix);
}

/* Grant what belongs to a program or script in the canonical directory dir: the prefix above a bin
 * directory, or else its project or just dir, and the packages that Node.js would search. Users
 * decide which programs and manifests a writable directory has, so those do not lead out of it. */
static void grant_surroundings(struct ruleset *r, const char *dir)
{
	const bool is_trusted = !ruleset_is_untrusted(r, dir);
	const char *root = dir;

	installation_grant_directory(r, dir);
	if (grant_libraries(r, dir) && (is_trusted || ruleset_is_untrusted(r, parent_of(dir))))
		grant_prefix(r, parent_of(dir));
	for (int depth = 0; depth < PROJECT_DEPTH_MAX && !has_manifest(root); depth++)
		root = parent_of(root);
	if (root != dir && has_manifest(root) && (is_trusted || ruleset_is_untrusted(r, root)))
		installation_grant_directory(r, root);
	for (root = dir; root[0] != '\0'; root = parent_of(root))
		installation_grant_directory(r, launcher_format("%s/node_modules", root));
}

/* Whether the upstream could have replaced path, or a directory on the way to it. */
static bool is_replaceable(const struct ruleset *r, const char *path)
{
	char *prefix = launcher_format("%s%s", path[0] == '/' ? "" : "./", path);

	for (prefix = parent_of(prefix); prefix[0] != '\0'; prefix = parent_of(prefix)) {
		const char *real = realpath(prefix, NULL);

		for (size_t i = 0; real != NULL && i < r->writable.n; i++) {
			const char *dir = launcher_format("%s/", r->writable.items[i]);

			if (strncmp(launcher_format("%s/", real), dir, strlen(dir)) == 0)
				return true;
		}
	}
	return false;
}

/* A link's own location matters too, as for the interpreter in a Python virtual environment. */
static void grant_program(struct ruleset *r, const char *path)
{
	const char *real = ruleset_resolve_grantable(r, path);
	const char *dir = ruleset_resolve_grantable(
	    r, strchr(path, '/') == NULL ? "." : launcher_format("%s/.", parent_of(path)));

	if (access(path, F_OK) != 0 || is_replaceable(r, path))
		return;
	ruleset_fail_if_hung(r, path);
	if (!ruleset_grant(r, path, GRANT_IMPLICIT))
		launcher_refuse(
		    SANDBOX_REFUSED_SETTINGS,
		    "%s is inside a protected path, such as the data directory; move it", path);
	if (real != NULL)
		grant_surroundings(r, parent_of(real));
	if (dir != NULL && (real == NULL || strcmp(dir, parent_of(real)) != 0))
		grant_surroundings(r, dir);
}

/* Read the start of a file into ret, which must be zeroed, unless a user may have chosen it. */
static void read_head(const struct ruleset *r, const char *path, char ret[SHEBANG_MAX])
{
	const char *real = ruleset_resolve_grantable(r, path);
	const int fd = real == NULL || ruleset_is_untrusted(r, real)
	                   ? -1
	                   : open(real, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0)
		return;
	(void)!read(fd, ret, SHEBANG_MAX - 1);
	(void)close(fd);
}

/* Return the interpreter in the "#!" line of program, looking through env(1), or NULL. */
static char *find_interpreter(const struct ruleset *r, const char *program, const char *search_path)
{
	char line[SHEBANG_MAX] = "";
	char *state = NULL;
	char *word;

	read_head(r, program, line);
	line[strcspn(line, "\n")] = '\0';
	word = strncmp(line, "#!", 2) == 0 ? strtok_r(line + 2, " \t\r", &state) : NULL;
	while (word != NULL && (strcmp(basename(word), "env") == 0 || word[0] == '-'))
		word = strtok_r(NULL, " \t\r", &state);
	return word == NULL ? NULL
	                    : installation_find_program(launcher_format("%s", word), search_path);
}

/* The execute permission is no evidence, because an upstream can set it. */
static bool is_script(const struct ruleset *r, const char *path)
{
	static const char *const extensions[] = {".js",  ".mjs", ".cjs", ".ts", ".mts",
	                                         ".py",  ".sh",  ".rb",  ".pl", ".php",
	                                         ".jar", ".dll", NULL};
	const char *dot = strrchr(path, '.');
	char head[SHEBANG_MAX] = "";

	read_head(r, path, head);
	return (dot != NULL && is_one_of(dot, extensions)) || strncmp(head, "#!", 2) == 0 ||
	       memcmp(head, ELFMAG, SELFMAG) == 0;
}

/* An operator may grant one upstream a system file that the others need just as much. */
static bool is_common_path(const char *real)
{
	if (fnmatch("/@(etc/ssl/cert.pem|@(etc|var/lib)/ca-certificates?(/*))", real,
	            FNM_EXTMATCH) == 0)
		return true;
	return fnmatch("/@(usr|bin|sbin|lib|lib32|lib64|nix/store)/*", real, FNM_EXTMATCH) == 0
	           ? fnmatch("/usr?(/local)/etc/*", real, FNM_EXTMATCH) != 0
	           : fnmatch(
	                 "/etc/"
	                 "@(ssl|pki|fonts|alternatives|hosts|resolv.conf|nsswitch."
	                 "conf|" SSH_CLIENT_FILES "?(/*)|"
	                 "passwd|group|localtime|ssl/certs?(/*)|pki/@(ca-trust|tls/certs)?(/*))",
	                 real, FNM_EXTMATCH) == 0;
}

void installation_hide_foreign(struct ruleset *r, const char *path)
{
	const char *link;
	char *real = ruleset_resolve(r, path, &link);

	if (link != NULL) /* a user could otherwise hide what other upstreams need */
		return;
	if (ruleset_is_untrusted(r, real)) { /* by name, since users control what is there */
		string_list_add(&r->hidden, real);
		return;
	}
	/* The search of configuration_paths skips a hidden directory, which is still granted if it
	 * holds the program. */
	if (is_common_path(real) || is_below_configuration_path(real))
		ruleset_hide_private_files(r, real);
	if (!is_common_path(real) && fnmatch("/@(proc|sys)/*", path, FNM_EXTMATCH) != 0)
		ruleset_exclude(r, &r->hidden, real);
}

static void hide_ssh_server_files(struct ruleset *r)
{
	DIR *stream = opendir("/etc/ssh");
	const struct dirent *entry;

	while (stream != NULL && (entry = readdir(stream)) != NULL) {
		char *path = launcher_format("/etc/ssh/%s", entry->d_name);

		if (fnmatch("/etc/@(ssh/.?(.)|" SSH_CLIENT_FILES ")", path, FNM_EXTMATCH) != 0)
			ruleset_exclude(r, &r->hidden, path);
	}
	if (stream != NULL)
		(void)closedir(stream);
}

void installation_hide_system_secrets(struct ruleset *r)
{
	for (const char *const *path = host_system_secrets; *path != NULL; path++)
		ruleset_exclude(r, &r->hidden, *path);
	hide_ssh_server_files(r);
	for (const char *const *path = configuration_paths; *path != NULL; path++)
		ruleset_hide_private_files(r, launcher_format("%s", *path));
}

void installation_grant(struct ruleset *r, const char *program, char *const *args,
                        const char *search_path)
{
	const char *interpreter = find_interpreter(r, program, search_path);
	char *rest = launcher_format("%s", search_path);

	for (const char *const *path = host_system_paths; *path != NULL; path++)
		(void)ruleset_grant(r, *path, GRANT_SYSTEM);
	for (const char *const *path = devices; *path != NULL; path++)
		ruleset_grant_private(r, *path, true);
	while (rest != NULL) {
		const char *dir = strsep(&rest, ":");

		if (dir[0] != '/')
			continue;
		/* Not the whole prefix, which may hold credentials, as ~/.cargo does. */
		installation_grant_directory(r, dir);
		(void)grant_libraries(r, dir);
	}
	grant_program(r, program);
	if (interpreter != NULL)
		grant_program(r, interpreter);
	for (; *args != NULL; args++) {
		if (is_file(*args) && is_script(r, *args))
			grant_program(r, *args);
		else if (is_file(*args))
			(void)ruleset_grant(r, *args, GRANT_IMPLICIT);
	}
}

/* --- CA certificates ------------------------------------------------------------------------- */

static bool holds_only_certificates(const char *path)
{
	char *text = malloc(BUNDLE_MAX);
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
	const ssize_t len = fd < 0 || text == NULL ? -1 : read(fd, text, BUNDLE_MAX);
	const bool found =
	    len > 0 && len < BUNDLE_MAX &&
	    memmem(text, (size_t)len, "CERTIFICATE-----", strlen("CERTIFICATE-----")) != NULL &&
	    memmem(text, (size_t)len, "PRIVATE KEY", strlen("PRIVATE KEY")) == NULL;

	if (fd >= 0)
		(void)close(fd);
	free(text);
	return found;
}

/* real is canonical, or NULL if it cannot be granted. Returns whether the file was granted. */
static bool grant_certificate_file(struct ruleset *r, const char *real, bool check_contents)
{
	if (real == NULL || !is_file(real))
		return false;
	if ((check_contents || ruleset_hides(r, real)) && !holds_only_certificates(real))
		return false;
	ruleset_grant_private(r, real, false);
	return true;
}

void installation_grant_certificates(struct ruleset *r, const char *path)
{
	const char *real = ruleset_resolve_grantable(r, path);
	DIR *stream = real == NULL ? NULL : opendir(real);
	const struct dirent *entry;
	bool is_mixed;

	if (stream == NULL) {
		if (!grant_certificate_file(r, real, false) && is_file(path))
			(void)fprintf(stderr,
			              "sandbox: cannot grant access to %s: it is protected or "
			              "private; copy the CA certificates to a file of their own\n",
			              path);
		return;
	}
	is_mixed = is_general_directory(real) || ruleset_hides(r, real);
	if (!is_mixed)
		(void)ruleset_grant(r, real, GRANT_IMPLICIT);
	else if (!is_general_directory(real))
		ruleset_grant_listing(r, real);
	/* openssl-rehash(1) and update-ca-certificates(8) create links to other directories. */
	while ((entry = readdir(stream)) != NULL) {
		const char *file = launcher_format("%s/%s", real, entry->d_name);

		if (is_mixed || entry->d_type != DT_REG)
			(void)grant_certificate_file(r, ruleset_resolve_grantable(r, file),
			                             is_mixed);
	}
	(void)closedir(stream);
}
