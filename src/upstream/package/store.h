/* The installed packages on disk. A short-lived helper process does this work, so that a slow disk
 * never blocks an event loop. It is the node's own program, with PACKAGE_STORE_HELPER as argv[0].
 *
 * Each installation is a directory HOMES/.packages/OWNER-RECIPE-NUMBER. OWNER identifies the node
 * and the upstream, and RECIPE what was requested. The package manager can write only its
 * subdirectory PACKAGE_STAGING, which is renamed to PACKAGE_FILES when it is complete and durable.
 * A symbolic link then takes its place, for the absolute paths in installed scripts.
 *
 *   find HOMES OWNER-RECIPE             report the latest complete installation, or else create one
 *   create HOMES OWNER-RECIPE           report a new, empty installation
 *   clear DIRECTORY                     discard all but the cache of a download
 *   commit DIRECTORY NAME PROGRAM       complete and report it; see package_contents_describe()
 *   prune HOMES ITEM...                 discard unused installations; see package_prune()
 *
 * A report is a JSON object on stdout with the absolute "directory". If that is complete, it also
 * has the "version", and the "executable" relative to PACKAGE_FILES, and perhaps "old_nodejs"
 * (engines.h). On failure, the helper writes the cause to stderr and exits with 1. */
#ifndef UPSTREAM_PACKAGE_STORE_H
#define UPSTREAM_PACKAGE_STORE_H

#define PACKAGE_STORE_HELPER "erlmcp-packages"
#define PACKAGE_STAGING      "staging"
#define PACKAGE_FILES        "files"

/* Run as the helper, with the NULL-terminated command line argv. */
[[noreturn]] void package_store_main(char **argv);

#endif
