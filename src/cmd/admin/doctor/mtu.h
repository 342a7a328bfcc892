/* Measures the path MTU to another host. */
#ifndef CMD_ADMIN_DOCTOR_MTU_H
#define CMD_ADMIN_DOCTOR_MTU_H

#include <netdb.h>

/* Result of probing the path MTU to a host. Sizes are in bytes and include the IP header. */
struct mtu_probe_result {
	unsigned path_mtu;  /* largest packet that arrived, or 0 if none did */
	unsigned local_mtu; /* MTU that the local kernel assumes for the route */
	char device[64];    /* outgoing interface, or "" if unknown */
};

/* Estimate the path MTU to the TCP listener at addr by sending one packet of each common size and
 * checking which are acknowledged. Blocks for up to about half a second. *ret is zeroed if
 * connecting times out. */
void mtu_probe(const struct addrinfo *addr, struct mtu_probe_result *ret);

#endif
