/* Derives the cluster module's settings from the node configuration. */
#ifndef CONFIG_SETTINGS_H
#define CONFIG_SETTINGS_H

struct cluster_config;
struct node_config;

/* Derive the cluster module's settings (expected members, quorum size and timeouts) from the node
 * configuration, overwriting *ret. The caller must then set ret->lost_disk, which depends on the
 * contents of the data directory. */
void config_to_cluster_config(const struct node_config *from, struct cluster_config *ret);

#endif
