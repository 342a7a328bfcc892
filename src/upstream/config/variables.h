/* Variables in the upstream configuration file, in the syntax of the MCP clients that share it. See
 * "Variables" in doc/reference/servers.md.
 *
 * Errors never contain a variable's value. A parameter `reason` has UPSTREAM_REASON_MAX bytes. */
#ifndef UPSTREAM_CONFIG_VARIABLES_H
#define UPSTREAM_CONFIG_VARIABLES_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct upstream_config;
struct upstream_file;

/* Size limit of an expanded value in bytes, which is the kernel's limit for one argument. */
enum { VARIABLE_BYTES_MAX = 128 * 1024 };

/* Variables that every upstream process inherits from the node, terminated by NULL. They locate
 * programs, proxies and certificates. */
extern const char *const upstream_inherited_variables[];
/* Those among them that locate CA certificates, terminated by NULL. */
extern const char *const upstream_certificate_variables[];

/* The variable that locates the browsers that a sandbox may run. */
#define UPSTREAM_BROWSERS_VARIABLE "PLAYWRIGHT_BROWSERS_PATH"
/* All variables whose paths a sandbox is granted, terminated by NULL. They never rotate. */
extern const char *const upstream_granting_variables[];

/* Return the absolute directory that ${workspaceFolder} stands for in the file at path, which the
 * caller frees, or NULL with errno set. *ret_is_project is set if the file belongs to an editor's
 * project, as .vscode/mcp.json does, so that its servers expect to run in that directory. */
char *variables_find_workspace(const char *path, bool *ret_is_project);

/* Return the value of ${name} if it derives from dir, a result of variables_find_workspace(), and
 * otherwise NULL. The value points into dir. */
const char *variables_workspace_value(const char *dir, const char *name);

/* Return path as a new JSON string. A relative one starts at the workspace, as in "envFile". */
json_t *upstream_absolute_path(const struct upstream_file *file, const char *path);

/* Stands for a variable that cannot be expanded, so that the rest of its value can be checked. */
#define VARIABLE_PLACEHOLDER "$"

/* Convert a JSON string, number or boolean to text, substitute its variables unless the entry
 * disables that, and remember substituted secrets for redaction. what names the value in messages.
 *
 * *ret is always set, and the caller frees it. Returns false if it has a VARIABLE_PLACEHOLDER. Each
 * of those comes with an error about the current member (config/findings.h). */
bool variables_expand(struct upstream_config *config, const json_t *value, const char *what,
                      char **ret, struct error_list *errors);

/* Like variables_expand(), for a value that follows the changes of its files (config/rotation.h).
 */
bool variables_expand_credential(struct upstream_config *config, const json_t *value,
                                 const char *what, char **ret, struct error_list *errors);

/* Like variables_expand(), for an element of "args". A reference to the entry's own "env" is kept,
 * and in a sandbox, the home is left to config/home_paths.h. */
bool variables_expand_argument(struct upstream_config *config, const json_t *value, char **ret,
                               struct error_list *errors);

/* Like variables_expand_credential(), for a variable or header that the server gets. The home is
 * treated as in an argument. */
bool variables_expand_for_server(struct upstream_config *config, const json_t *value,
                                 const char *what, char **ret, struct error_list *errors);

/* Like variables_expand(), for a member of the entry. Unless that is a string, it only returns
 * false, because upstream_check_keys() reports other types. */
bool variables_expand_member(struct upstream_config *config, const char *key, char **ret,
                             struct error_list *errors);

/* Return how a setting or argument was written, given its expansion or the absolute path made of
 * that. Any other text is returned itself. Messages quote this, because a reference may have put a
 * secret where it does not belong. */
const char *variables_as_written(const struct upstream_config *config, const char *expanded);

/* Return a new object with the "default", by ID, of each of the file's "inputs" that the entry
 * refers to. Returns NULL if entry is NULL. */
json_t *variables_input_defaults(const json_t *file, const json_t *entry);

/* Add the NAME=VALUE lines of a dotenv file to the JSON object env. A relative path starts at the
 * workspace. Returns ST_OK, or adds errors about "envFile" and returns their code: ST_NOT_FOUND if
 * the file is unreadable or empty, ST_INVALID for another encoding and each malformed line, or
 * ST_NOMEM. */
enum status variables_read_env_file(const struct upstream_config *config, const char *path,
                                    json_t *env, struct error_list *errors);

/* Read a small regular file into the empty buffer b, without trailing white space. A relative path
 * starts at the workspace. Returns ST_OK, ST_NOT_FOUND if the file cannot be read, ST_REFUSED if
 * it is not UTF-8 text, or ST_NOMEM. */
CHECKED enum status variables_read_file(const struct upstream_config *config, const char *path,
                                        struct buf *b, char *reason);

#endif
