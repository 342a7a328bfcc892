/* The exec provider, which exposes the commands in `mcp_tools_file` as tools, resources and
 * prompts. See doc/guides/custom-tools.md.
 *
 * A command receives its parameters as JSON on stdin and writes its result to stdout. Lines on
 * stderr become progress or log notifications. */
#ifndef UPSTREAM_PROVIDER_EXEC_CONFIG_H
#define UPSTREAM_PROVIDER_EXEC_CONFIG_H

#include "lib/base/budget.h"
#include "lib/base/error_list.h"
#include "mcp/catalog.h"

struct exec_provider;
struct uv_loop_s;

/* Create an empty provider for running external commands. */
struct exec_provider *exec_provider_new(void);
/* Load the tools file at path and add its entries to the catalog, which borrows them from p. Call
 * at most once. If that adds errors, p and the catalog must not be used. */
void exec_provider_load(struct exec_provider *p, const char *path, struct catalog *catalog,
                        struct error_list *errors);
/* Likewise for an already parsed tools file, which it takes ownership of. */
void exec_provider_add(struct exec_provider *p, json_t *file, struct catalog *catalog,
                       struct error_list *errors);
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
