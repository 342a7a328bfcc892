/* The exec provider, which exposes the commands in `mcp_tools_file` as tools, resources and
 * prompts. See doc/reference/custom-tools.md.
 *
 * A command receives its parameters as JSON on stdin and writes its result to stdout. Lines on
 * stderr become progress or log notifications. */
#ifndef UPSTREAM_PROVIDER_EXEC_CONFIG_H
#define UPSTREAM_PROVIDER_EXEC_CONFIG_H

#include "lib/base/budget.h"
#include "lib/base/status.h"
#include "mcp/catalog.h"

struct exec_provider;
struct uv_loop_s;

/* Buffer size for an error message about the tools file, including the NUL. */
enum { EXEC_ERROR_MAX = 1024 };

/* Create an empty provider for running external commands. */
struct exec_provider *exec_provider_new(void);
/* Load the tools file at path and add its entries to the catalog, which borrows them from p. Call
 * at most once. On failure, returns ST_INVALID or ST_NOMEM, and error names the file, the entry and
 * the cause. */
CHECKED enum status exec_provider_load(struct exec_provider *p, const char *path,
                                       struct catalog *catalog, char error[EXEC_ERROR_MAX]);
/* Add the entries of an already parsed tools file to the catalog, which borrows them from p. Takes
 * ownership of file; path is used only in messages. On failure, returns ST_INVALID or ST_NOMEM with
 * a message in error. */
CHECKED enum status exec_provider_add(struct exec_provider *p, json_t *file, const char *path,
                                      struct catalog *catalog, char error[EXEC_ERROR_MAX]);
/* Set the event loop on which subsequent commands are run. Their output is charged to buffers,
 * which must outlive the loop or be NULL. */
void exec_provider_set_loop(struct exec_provider *p, struct uv_loop_s *loop,
                            struct budget *buffers);
/* Return the tools file's "instructions" string, which clients receive during initialization, or
 * NULL if it has none. The string is owned by p. */
const char *exec_provider_instructions(const struct exec_provider *p);
/* Free the provider and its entries. None of its commands may still be running. Accepts NULL. */
void exec_provider_free(struct exec_provider *p);

#endif
