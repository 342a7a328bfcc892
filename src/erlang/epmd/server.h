/* TCP server for the EPMD protocol in erlang/dist/epmd.h. Runs embedded in a node or standalone. */
#ifndef ERLANG_EPMD_SERVER_H
#define ERLANG_EPMD_SERVER_H

#include <stdint.h>

#include "erlang/dist/epmd.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct epmd_service;

enum { EPMD_ADDRESSES_MAX = 16 };

/* Where an EPMD listens. */
struct epmd_endpoint {
	uint16_t port;
	/* IP addresses, in addition to the loopback addresses. If there are none, all addresses. */
	const char *addresses[EPMD_ADDRESSES_MAX];
	size_t n_addresses;
};

/* Start an Erlang port mapper (EPMD). If allow_kill is set,
 * quit_cb is called when a KILL request is accepted. Returns an error of net_socket_listen(), such
 * as ST_EXISTS if the port is already in use. Release *ret with epmd_service_close(). */
CHECKED enum status epmd_service_open(struct uv_loop_s *loop, const struct epmd_endpoint *at,
                                      bool allow_kill, void (*quit_cb)(void *arg), void *arg,
                                      struct epmd_service **ret);
/* Close the EPMD listener and all its connections, and free s asynchronously. closed_cb, if not
 * NULL, is called once all handles are closed. */
void epmd_service_close(struct epmd_service *s, void (*closed_cb)(void *arg), void *arg);
/* Register a node that runs in the same process as this EPMD, without a connection. Returns
 * ST_EXISTS if the name is already registered. */
CHECKED enum status epmd_service_register(struct epmd_service *s, const struct epmd_node *node);

#endif
