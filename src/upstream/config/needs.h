/* The check of what an entry needs from a node: its variables, files, shared secrets, program,
 * working directory and granted paths. Trials, the reasons for skipping an entry, `doctor` and
 * `restore` all use it. It starts nothing, and waits for files as lib/os/path_io.h describes. */
#ifndef UPSTREAM_CONFIG_NEEDS_H
#define UPSTREAM_CONFIG_NEEDS_H

#include <stdint.h>

#include "lib/base/error_list.h"
#include "lib/base/json.h"

struct credentials;
struct upstream_config;
struct upstream_file;

/* The fix for the result of grants_describe_unusable(). */
#define NEEDS_GRANT_FIX                                                                       \
	"create the path on that host, such as in /srv, and give it to the node's user with " \
	"chown; files that a server writes need storage that all hosts share"

/* Add to errors everything that keeps a borrowed entry of file from running on this node, with the
 * codes of upstream_config_parse(). Whatever the node lacks has a fix. errors must be empty.
 *
 * A server may work without one of its paths, so those are not errors. Returns them as
 * grants_describe_unusable() does. */
json_t *needs_check_entry(const struct upstream_file *file, const char *name, json_t *entry,
                          struct error_list *errors);

/* The step of needs_check_entry() that follows parsing. errors has those of the parser, and is
 * empty for an upstream in service. now_ms is monotonic time. */
void needs_check_host(const struct upstream_config *config, int64_t now_ms,
                      struct error_list *errors);

/* The part of needs_check_host() that looks for the program. */
void needs_check_program(const struct upstream_config *config, struct error_list *errors);
/* The part of needs_check_host() that reads the token file and the client certificate. */
void needs_check_credentials(struct credentials *credentials, int64_t now_ms,
                             struct error_list *errors);

#endif
