/* Validation of the keys of an upstream's entry (entry_keys.h), and the tool filters among them.
 *
 * The file is often shared with an MCP client, so unknown keys cannot all be errors. But ignoring a
 * restriction would expose what the operator meant to hide. A key is therefore ignored only if it
 * resembles neither a known key nor a restriction, and holds no restriction at any depth. */
#ifndef UPSTREAM_CONFIG_KEYS_H
#define UPSTREAM_CONFIG_KEYS_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/catalog.h"

struct upstream_config;

/* Remove the known keys whose value is null, unless that could mean "none" or "off". */
void upstream_remove_null_keys(json_t *entry);
/* Validate the keys of config->entry and report those that are ignored. Adds an error for a wrong
 * type, a likely typo or an unsupported restriction. A typo is also corrected in the entry, so that
 * the key is not reported as missing too. */
void upstream_check_keys(const struct upstream_config *config, struct error_list *errors);
/* Return whether a top-level key, or its member unless that is NULL, is a list of server names that
 * is enforced. */
bool upstream_config_is_server_list(const char *name, const char *member);
/* Return the top-level key whose list of server names excludes this server, borrowed from file, or
 * NULL. upstream_config_find_global_filter() must have returned NULL. */
const char *upstream_config_find_excluder(json_t *file, const char *server);
/* Search a parsed configuration file, outside its object of server entries, for a filter that
 * cannot be enforced. Returns the top-level key that holds it, borrowed from file, or NULL if there
 * is none. */
const char *upstream_config_find_global_filter(json_t *file, const json_t *entries);

/* Return whether the upstream's filters allow the unprefixed name or URI of an entry. */
bool upstream_allows(const struct upstream_config *config, enum catalog_kind kind,
                     const char *name);
/* Log a warning for each deny pattern that matches none of the upstream's tool definitions. */
void upstream_warn_unmatched_filters(const struct upstream_config *config, const json_t *tools);
/* Return whether the upstream's configuration restricts the entries of this kind. */
bool upstream_config_has_filter(const struct upstream_config *config, enum catalog_kind kind);

#endif
