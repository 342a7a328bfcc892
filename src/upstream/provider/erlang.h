/* Provider that exposes functions on Erlang/OTP nodes as tools, resources and prompts. See
 * doc/reference/custom-tools.md.
 *
 * It opens its own distribution connections on the caller's event loop, so that traffic from those
 * nodes, including large results, never delays the loop that maintains cluster membership. */
#ifndef UPSTREAM_PROVIDER_ERLANG_H
#define UPSTREAM_PROVIDER_ERLANG_H

#include <stdint.h>

#include "lib/base/status.h"

struct erlang_provider;
struct provider;
struct uv_loop_s;

/* Settings that the Erlang provider uses to connect to Erlang/OTP nodes. */
struct erlang_provider_config {
	const char *node; /* local NAME@HOST; Erlang nodes see the hidden node NAME-mcp@HOST */
	const char *cookie;
	const char *previous_cookie; /* see net_config; may be NULL */
	uint16_t epmd_port;
	/* Called when the connection to an Erlang node is lost. */
	void (*on_node_down)(void *arg, const char *node);
	void *arg;
};

/* Create an Erlang provider that runs on loop. Copies config. Returns ST_OK, ST_INVALID if the node
 * name is too long, or ST_NOMEM. */
CHECKED enum status erlang_provider_open(struct uv_loop_s *loop,
                                         const struct erlang_provider_config *config,
                                         struct erlang_provider **ret);
/* Close the provider's connections to Erlang nodes. No calls may be started afterward. Accepts
 * NULL. */
void erlang_provider_close(struct erlang_provider *e);

/* Free a closed Erlang provider after its event loop has stopped. Accepts NULL. */
void erlang_provider_free(struct erlang_provider *e);

/* Return the generic provider interface embedded in e. Catalog entries that use it need a target of
 * this form:
 *
 *   {"node": "calc@host", "creation": 1234, "module": "calc", "function": "add",
 *    "hears": false, "timeout": 300}
 *
 * "creation" identifies the incarnation of the node that registered the function. If "hears" is
 * true, the function takes an extra argument, the process to send progress to. "timeout" is in
 * seconds. */
struct provider *erlang_provider_base(struct erlang_provider *e);

/* Result of probing whether an Erlang node is still running. */
enum erlang_node_status {
	ERLANG_NODE_UP,
	ERLANG_NODE_DEAD,        /* not registered with epmd on its host, or restarted */
	ERLANG_NODE_UNREACHABLE, /* no response; the node may still be running */
};
/* Callback that receives the result of probing an Erlang node. */
typedef void (*erlang_probe_cb)(void *arg, enum erlang_node_status status);

/* Check whether an Erlang node is still running with the given creation (its incarnation number).
 * Copies node. on_result is called exactly once, possibly before this returns and at the latest
 * when the provider is closed. */
void erlang_probe_node(struct erlang_provider *e, const char *node, uint32_t creation,
                       erlang_probe_cb on_result, void *arg);

#endif
