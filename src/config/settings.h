/* Values that are derived from the node configuration. */
#ifndef CONFIG_SETTINGS_H
#define CONFIG_SETTINGS_H

#include <stdint.h>

struct cluster_config;
struct node_config;

/* Derive the cluster module's settings (expected members, quorum size and timeouts) from the node
 * configuration, overwriting *ret. The caller must then set ret->lost_disk, which depends on the
 * contents of the data directory. */
void config_to_cluster_config(const struct node_config *from, struct cluster_config *ret);

/* Return a digest of the named setting, which must exist, for comparison between members. It is 0
 * for an empty value, and ignores the order of a comma-separated list. That of a secret is slow to
 * compute, and too short to confirm a guess. */
uint32_t config_digest(const struct node_config *values, const char *name);
/* Return what config_digest() would for a setting that is not secret and has this text. */
uint32_t config_digest_list(const char *text);

struct buf;

/* Append the settings to b for a bug report, one per line. Free text and addresses can be private,
 * so they appear only if they are empty or the default. */
void config_print_public(const struct node_config *values, struct buf *b);

#endif
