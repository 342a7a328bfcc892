/* TCP server for the EPMD protocol in erlang/dist/epmd.h. Runs embedded in a node or standalone. */
#ifndef ERLANG_EPMD_SERVER_H
#define ERLANG_EPMD_SERVER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"
#include "erlang/dist/epmd.h"

struct uv_loop_s;
struct epmd_service;

/* Start an Erlang port mapper (EPMD) that listens on port on all addresses. If allow_kill is set,
 * quit_cb is called when a KILL request is accepted. Returns ST_EXISTS if the port is already in
 * use. Release *ret with epmd_service_close(). */
CHECKED enum status epmd_service_open(struct uv_loop_s *loop, uint16_t port, bool allow_kill,
                                      void (*quit_cb)(void *arg), void *arg,
                                      struct epmd_service **ret);
/* Close the EPMD listener and all its connections, and free s asynchronously. closed_cb, if not
 * NULL, is called once all handles are closed. */
void epmd_service_close(struct epmd_service *s, void (*closed_cb)(void *arg), void *arg);
/* Register a node that runs in the same process as this EPMD, without a connection. Returns
 * ST_EXISTS if the name is already registered. */
CHECKED enum status epmd_service_register(struct epmd_service *s, const struct epmd_node *node);

#endif
