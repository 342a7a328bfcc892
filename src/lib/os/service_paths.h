/* The directories that a systemd service does not share with its host: those that ProtectHome=
 * hides, and those that PrivateTmp= replaces (systemd.exec(5)). A path there means one thing to an
 * operator's shell, and another to the node. */
#ifndef LIB_OS_SERVICE_PATHS_H
#define LIB_OS_SERVICE_PATHS_H

/* Return NULL if this process shares the absolute path with its host. Otherwise return a static
 * reason that can follow "is", such as "in a home directory, which ...".
 *
 * The path is compared as text, and is not accessed, so this does not block on a file system. */
const char *service_paths_find_obstacle(const char *path);
/* Likewise for a file that must outlast this process, which rules out /dev/shm too. */
const char *service_paths_find_storage_obstacle(const char *path);

#endif
