/* An anonymous file through which a node keeps the supervisors of all running instances informed of
 * the cluster's addresses, and of the ports on this host to which it or its upstreams connect. */
#ifndef UPSTREAM_SANDBOX_CLUSTER_FILE_H
#define UPSTREAM_SANDBOX_CLUSTER_FILE_H

#include "upstream/sandbox/network.h"

/* Return a new close-on-exec descriptor, or -1 with errno set. It cannot be read until it has been
 * written. */
int cluster_file_create(void);
/* Replace the cluster's addresses, from one thread only. Never waits for a disk or a reader. */
void cluster_file_write(int fd, const struct network_cluster *cluster);
/* Read a consistent copy into *ret. Returns false if there is none. */
bool cluster_file_read(int fd, struct network_cluster *ret);

/* Reserve a port for as long as the file exists. May be called from any thread. */
void cluster_file_reserve_port(int fd, uint16_t port);
/* Return whether a port has been reserved. */
bool cluster_file_is_reserved(int fd, uint16_t port);

#endif
