/* Derives the cluster module's settings from the node configuration. */
#ifndef CONFIG_SETTINGS_H
#define CONFIG_SETTINGS_H

struct cluster_config;
struct node_config;

/* Fill *ret from the node configuration. The caller must set lost_disk, which depends on the
 * contents of the data directory. */
void config_to_cluster_config(const struct node_config *from, struct cluster_config *ret);

#endif
