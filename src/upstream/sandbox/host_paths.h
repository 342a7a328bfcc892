/* What the sandbox assumes about a host's directories. The launcher derives implicit grants from
 * it, and the node its warnings. Performs no I/O. */
#ifndef UPSTREAM_SANDBOX_HOST_PATHS_H
#define UPSTREAM_SANDBOX_HOST_PATHS_H

/* Levels between a script and the manifest of its project. */
enum { PROJECT_DEPTH_MAX = 3 };

/* The paths that every sandbox can read; NULL-terminated. */
extern const char *const host_system_paths[];
/* The paths below those that are left out, whatever their modes; NULL-terminated. */
extern const char *const host_system_secrets[];

/* Return whether the absolute path dir holds unrelated files, so that only an explicit grant opens
 * it. "" stands for the root. home is that of the node's user, or NULL. Compares only the text. */
bool host_path_is_general(const char *dir, const char *home);

#endif
