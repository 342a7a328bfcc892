/* Private declarations of the launcher (sandbox.h). It runs once and has one thread, so any failure
 * ends it, and its memory is never freed. */
#ifndef UPSTREAM_SANDBOX_INTERNAL_H
#define UPSTREAM_SANDBOX_INTERNAL_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "upstream/sandbox/policy.h"
#include "upstream/sandbox/refusal.h"
#include "upstream/sandbox/sandbox.h"

/* Part of a message, for the path of a link from ruleset_resolve(). */
#define UNTRUSTED_LINK "the symbolic link %s is in a current or former \"write\" path"
/* The cause in a message about a hung path, in the same words as the node uses. */
#define NOT_RESPONDING "the file system is not responding"

/* A growing array of strings. items is NULL-terminated once it has an element. */
struct string_list {
	char **items;
	size_t n;
};

/* A Landlock ruleset under construction. All paths in it are canonical. */
struct ruleset {
	int fd;
	int supervisor_fd; /* a second ruleset with the same rules */
	unsigned abi;
	struct string_list secret;     /* from SANDBOX_PROTECT */
	struct string_list hung;       /* those of secret that are not responding */
	struct string_list hidden;     /* from SANDBOX_HIDE */
	struct string_list writable;   /* from SANDBOX_WRITE, and the private directories */
	struct string_list foreign;    /* writable by any upstream, now or formerly */
	struct string_list recorded;   /* those of foreign that earlier processes have recorded */
	struct string_list unrecorded; /* from the SANDBOX_WRITE of a trial, which records none */
	struct string_list pinned;     /* from SANDBOX_PIN */
	struct string_list modifiable; /* granted for writing, with everything below */
};

/* Why a path is granted. This decides the rights, and what is left out below it. */
enum grant_kind {
	GRANT_SYSTEM,   /* read; without hidden paths and private files next to them */
	GRANT_IMPLICIT, /* read; without hidden paths */
	GRANT_READ,     /* from SANDBOX_READ */
	GRANT_WRITE,    /* from SANDBOX_WRITE */
};

/* The private directories of a process, as absolute paths. */
struct private_dirs {
	const char *entry; /* their parent (home_entry.h) */
	char *home;
	char *tmp;
	char *tmp_alias; /* tmp, or a shorter path that leads to it */
	bool only_user;  /* no other process uses these directories */
	int lock_fd;
};

/* launcher_strings.c */

/* Write a printf-style message to stderr, and exit with the refusal's code. */
[[noreturn]] void launcher_refuse(enum sandbox_refusal refusal, const char *fmt, ...) PRINTF(2, 3);
#define launcher_fail(...) launcher_refuse(SANDBOX_REFUSED_SETUP, __VA_ARGS__)
/* Before fork(), prepare launcher_child_has_refused(). Returns false, with errno, on failure. */
bool launcher_watch_child(void);
/* Return whether the child, which has exited, did so in launcher_refuse() before execve(). */
bool launcher_child_has_refused(void);
/* Return a new printf-style string. */
char *launcher_format(const char *fmt, ...) PRINTF(1, 2);
/* Append item to list, without copying it. */
void string_list_add(struct string_list *list, char *item);

/* ruleset.c */

/* Create an empty ruleset that denies everything that this ABI version can restrict. */
void ruleset_open(struct ruleset *r, unsigned abi);
/* Add path, which need not exist, and the symbolic links that lead to it to list. */
void ruleset_exclude(const struct ruleset *r, struct string_list *list, const char *path);
/* Return whether path exists and no grant can include it. */
bool ruleset_protects(const struct ruleset *r, const char *path);
/* Exit with an error if path is at or below one that is excluded because it hangs. */
void ruleset_fail_if_hung(const struct ruleset *r, const char *path);
/* Return the canonical form of path, which need not exist. *ret_link is a symbolic link on the way
 * that an upstream may have created, or NULL. Such a link is not followed, and the result is then
 * the link itself. */
char *ruleset_resolve(const struct ruleset *r, const char *path, const char **ret_link);
/* Return whether an upstream may have written a canonical path. */
bool ruleset_is_untrusted(const struct ruleset *r, const char *path);
/* Return the canonical form of path, or NULL if it is protected or leads through a symbolic link
 * that an upstream can change. */
char *ruleset_resolve_grantable(const struct ruleset *r, const char *path);
/* Return whether a canonical path is at or below a hidden one. */
bool ruleset_hides(const struct ruleset *r, const char *path);
/* Allow listing a canonical directory, unless a protected directory is below it. */
void ruleset_grant_listing(struct ruleset *r, const char *dir);
/* Grant access to path and everything below it, except for excluded paths. Landlock has no rules
 * that deny, so a directory that contains an excluded path is replaced by its other entries. A path
 * that does not exist is ignored. Returns false if path itself is protected. */
bool ruleset_grant(struct ruleset *r, const char *path, enum grant_kind kind);
/* Hide everything at or below the canonical path that is accessible only because of the node's user
 * or groups. */
void ruleset_hide_private_files(struct ruleset *r, char *path);
/* Grant access to a canonical path without regard to exclusions. Ignores a path that does not
 * exist or that involves a symbolic link. */
void ruleset_grant_private(struct ruleset *r, const char *path, bool writable);
/* Drop all capabilities, set no_new_privs and enforce the ruleset, in a new nested domain. */
void ruleset_enforce(struct ruleset *r);
/* Likewise, but also allow writing to files in /proc, for the memory of processes in nested
 * domains. */
void ruleset_enforce_for_supervisor(struct ruleset *r);

/* installation.c */

/* Return the path of the executable that name refers to in the colon-separated list of directories
 * search_path, or NULL. A name with a slash is returned as it is. */
char *installation_find_program(char *name, const char *search_path);
/* Hide a path that another upstream can read, unless all programs may need it. Call before
 * installation_grant(). */
void installation_hide_foreign(struct ruleset *r, const char *path);
/* Hide the private files in /etc and similar directories. Call before any implicit grant. */
void installation_hide_system_secrets(struct ruleset *r);
/* Grant the directory dir implicitly, without the system's private files below it. Does nothing
 * if dir is, or leads to, a general directory (host_paths.h). */
void installation_grant_directory(struct ruleset *r, const char *dir);
/* Grant the directories of the operating system, the installations of program and its interpreter,
 * and the files named by the NULL-terminated args. search_path is the command's PATH. */
void installation_grant(struct ruleset *r, const char *program, char *const *args,
                        const char *search_path);
/* Grant a file or directory of CA certificates, and the files that links in the directory lead to.
 * In hidden paths and general directories, only files that hold certificates and no private key are
 * granted. Call after installation_grant(). */
void installation_grant_certificates(struct ruleset *r, const char *path);

/* filter.c */

/* Load the filter that passes all but the allowed calls to the supervisor, and return its listener.
 */
int filter_load_supervised(unsigned abi);
/* Load the filter that denies calls outright, including the creation of further listeners. */
void filter_load(unsigned abi);

/* home.c */

/* Create and lock the policy's entry, and record whose it is. The command inherits the lock. */
struct private_dirs home_open(const struct sandbox_policy *policy);
/* Let the next sweep delete the directories, once no process uses them. */
void home_mark_temporary(const struct private_dirs *dirs);
/* Return the paths in the SANDBOX_WRITE_PATHS_FILE of the directory homes. */
struct string_list home_read_write_paths(const char *homes);
/* Durably add a canonical path to that file, unless it is there. */
void home_record_write_path(const char *homes, const char *path);
/* Keep any one file of this process from filling the file system of the directories. */
void home_limit_file_size(const struct private_dirs *dirs);
/* Empty a temporary directory that is not in use. Call after
 * ruleset_enforce(), because earlier processes control the contents of these directories. */
void home_prepare(const struct private_dirs *dirs);
/* Enforce r, limited to the policy's directory of homes, and delete what has expired there or
 * belongs to a removed user. An entry that cannot be deleted is reported on stderr, and left for
 * the next sweep. */
void home_sweep(struct ruleset *r, const struct sandbox_policy *policy);

#endif
