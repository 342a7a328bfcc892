/* How large packets may be on the way to another host. */
#ifndef CMD_ADMIN_DOCTOR_MTU_H
#define CMD_ADMIN_DOCTOR_MTU_H

#include <netdb.h>

struct passing {
	unsigned most;   /* bytes of the largest packet that arrived; 0: none did */
	unsigned own;    /* what this host sends */
	char device[64]; /* through which; "": unknown */
};

/* Sends one packet of each of some usual sizes to somebody who listens there, and sees which ones
 * are acknowledged. Takes half a second. */
void doctor_size(const struct addrinfo *at, struct passing *ret);

#endif
