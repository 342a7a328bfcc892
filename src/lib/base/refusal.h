/* Reasons for which a node permanently rejects a peer. They all require operator action. */
#ifndef LIB_BASE_REFUSAL_H
#define LIB_BASE_REFUSAL_H

#include <stddef.h>

/* Why a handshake between two nodes was rejected. These misconfigurations persist until an operator
 * fixes them. */
enum node_refusal {
	REFUSAL_NONE,
	REFUSAL_WRONG_COOKIE,   /* the nodes have different Erlang cookies */
	REFUSAL_DUPLICATE_NAME, /* a running node already uses the peer's name */
	REFUSAL_COUNT
};

/* Return the machine-readable name of a rejection reason as sent on the wire, such as
 * "wrong_cookie". Returns a static string, or NULL for REFUSAL_NONE. */
const char *refusal_to_string(enum node_refusal refusal);
/* Parse the wire name of a rejection reason. text need not be NUL-terminated. Returns REFUSAL_NONE
 * if the name is unknown. */
enum node_refusal refusal_from_string(const void *text, size_t len);

#endif
