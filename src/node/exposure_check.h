/* The checks of `erlmcp validate` for secrets in a servers document that would be stored
 * unencrypted, or that other servers could read. Problems are added to list, as in config_check().
 * Documents are borrowed, and may be NULL. */
#ifndef NODE_EXPOSURE_CHECK_H
#define NODE_EXPOSURE_CHECK_H

#include "lib/base/json.h"

struct node_config;

/* Warn about the literal values of a member's servers file, if it has no secrets key. */
void exposure_check_file(json_t *list, const struct node_config *config, json_t *servers);

/* Check the servers that the local node is running, which may be of an earlier release. revision
 * names their revision, or is NULL if they are those of its file. */
void exposure_check_in_force(json_t *list, const struct node_config *config, json_t *servers,
                             const char *revision);

#endif
