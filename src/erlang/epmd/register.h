/* Keeps a node name registered with the local Erlang Port Mapper Daemon (EPMD).
 *
 * The node registers again whenever its connection to EPMD is lost. If no EPMD is listening, the
 * node runs an embedded one until the registration is closed. If another process binds the port
 * first, the node registers with that process instead. */
#ifndef ERLANG_EPMD_REGISTER_H
#define ERLANG_EPMD_REGISTER_H

#include <stdint.h>

#include "erlang/dist/epmd.h"
#include "lib/base/status.h"

struct uv_loop_s;
struct epmd_register;

/* Reports a change in EPMD registration status. text is a message for the log. failed is true if
 * other nodes cannot discover this one, because its name is in use or EPMD is not responding. */
typedef void (*epmd_register_cb)(void *arg, bool failed, const char *text);

/* Start registering node with the local EPMD on port, and keep it registered until
 * epmd_register_close(). Starts an embedded EPMD if none is listening. Copies *node and reports
 * status changes through cb. */
struct epmd_register *epmd_register_open(struct uv_loop_s *loop, uint16_t port,
                                         const struct epmd_node *node, epmd_register_cb cb,
                                         void *arg);

/* Unregister the node, stop the embedded EPMD if there is one, and free r asynchronously.
 * closed_cb, if not NULL, is called once all handles are closed. */
void epmd_register_close(struct epmd_register *r, void (*closed_cb)(void *arg), void *arg);

#endif
