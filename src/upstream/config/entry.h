/* Parser for one entry of the configuration file: the "mcpServers" format of desktop MCP clients,
 * extended with erlmcp's own keys. A new key also needs a row in config/keys.c. */
#ifndef UPSTREAM_CONFIG_ENTRY_H
#define UPSTREAM_CONFIG_ENTRY_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct entry_files;
struct upstream_config;
struct upstream_file;

/* The name that neither an upstream nor a tool set can have, and the reason (SEP-2127). */
#define UPSTREAM_RESERVED_NAME "server-card"
#define UPSTREAM_RESERVED_MESSAGE \
	"the name is reserved, because clients look for an MCP server card at /mcp/server-card"

/* Fill file->plain_names, which the functions below need. */
void upstream_config_index_names(struct upstream_file *file);

/* Return the prefix on /mcp of the entry of file with this name, which the caller frees. Returns
 * NULL if it is invalid. */
char *upstream_config_prefix(const struct upstream_file *file, const char *name);

/* Return whether the entry is switched off, in the notation of any client. */
bool upstream_config_is_disabled(const json_t *entry);

/* Return whether entry, as a file has it, is the one that config was read from. Accepts NULL. */
bool upstream_config_has_entry(const struct upstream_config *config, const json_t *entry);

/* Return whether entry, as a file has it, requires logins although config does not. Accepts NULL.
 */
bool upstream_config_gains_login(const struct upstream_config *config, const json_t *entry);

/* Read a borrowed entry of file, and add all of its errors to the empty list (config/findings.h).
 * Their code can also be ST_REFUSED if a top-level filter excludes the entry, ST_TIMEOUT if one of
 * its files is not responding, or ST_NOMEM. The caller frees the result with
 * upstream_config_free(). If there are errors, it is incomplete and must not be run. */
struct upstream_config *upstream_config_parse(const struct upstream_file *file, const char *name,
                                              json_t *entry, struct error_list *errors);

/* Read the entry of config again into *ret, with the borrowed contents in files instead of those on
 * disk. Returns ST_OK, or the code of an error with its text in reason (UPSTREAM_REASON_MAX bytes).
 */
CHECKED enum status upstream_config_reparse(const struct upstream_config *config,
                                            const struct entry_files *files,
                                            struct upstream_config **ret, char *reason);

#endif
