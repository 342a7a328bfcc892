/* The types of all messages between the HTTP threads of nodes (frontend_peer_send()). The type is
 * the first byte of a message. A node ignores types that it does not know, so a release can add
 * one, but must never change or reuse a value. */
#ifndef GATEWAY_FRONTEND_PEER_MESSAGE_H
#define GATEWAY_FRONTEND_PEER_MESSAGE_H

#include <stdint.h>

#include "lib/base/buf.h"

/* The handlers of messages, each with the file that describes their format. A service provides a
 * handler in frontend_service_ops.on_peer_message. */
enum peer_handler {
	PEER_HANDLER_NONE,
	PEER_HANDLER_BLOCKED,       /* gateway/frontend/peers.c, which calls on_peer_blocked */
	PEER_HANDLER_CALL,          /* gateway/call/forwarded.h */
	PEER_HANDLER_RECONNECTION,  /* gateway/transport/reconnection.h */
	PEER_HANDLER_ADVERTISEMENT, /* gateway/placement/policy.c */
	PEER_HANDLER_ASSIGNMENT,    /* gateway/placement/placement.c */
	PEER_HANDLER_HOME,          /* gateway/placement/home_search.c */
	PEER_HANDLER_COPY,          /* gateway/placement/copy_transfer.c */
	PEER_HANDLER_CHANGE,        /* gateway/revision/change.c */
	PEER_HANDLER_FILES,         /* gateway/revision/files.c */
	PEER_HANDLER_FAILURES,      /* node/feature/account/failure_search.c */
	PEER_HANDLER_OUTCOMES,      /* upstream/outcomes.h */
	PEER_HANDLERS,
};

/* X(type, value, handler). The rows become the cases of a switch, so a value that is used twice
 * does not compile. */
#define PEER_MESSAGE_MAP(X)                            \
	X(PEER_BLOCKED, '!', BLOCKED)                  \
	X(FORWARD_REQUEST, 'r', CALL)                  \
	X(FORWARD_ATTACH, 'a', CALL)                   \
	X(FORWARD_DETACH, 'd', CALL)                   \
	X(FORWARD_CANCEL, 'c', CALL)                   \
	X(FORWARD_SLOW, 'w', CALL)                     \
	X(FORWARD_STARTED, 's', CALL)                  \
	X(FORWARD_NOTIFY, 'n', CALL)                   \
	X(FORWARD_RESPONSE, 'e', CALL)                 \
	X(FORWARD_EARLY, 'b', CALL)                    \
	X(FORWARD_GONE, 'g', CALL)                     \
	X(FORWARD_CANCELED, 'x', CALL)                 \
	X(FORWARD_INQUIRY, 'i', CALL)                  \
	X(FORWARD_RECORDED, 'o', CALL)                 \
	X(FORWARD_RUNNING, 'u', CALL)                  \
	X(BUSY_SESSIONS, 'R', RECONNECTION)            \
	X(PLACEMENT_ADVERTISEMENT, 'P', ADVERTISEMENT) \
	X(PLACEMENT_ASSIGNMENT, 'A', ASSIGNMENT)       \
	X(HOME_QUERY, 'H', HOME)                       \
	X(HOME_ANSWER, 'h', HOME)                      \
	X(HOME_CLAIM, 'C', HOME)                       \
	X(HOME_TABLE_MESSAGE, 'L', HOME)               \
	X(COPY_MESSAGE, 'Y', COPY)                     \
	X(REVISION_CHANGE_MESSAGE, 'T', CHANGE)        \
	X(FILES_REPORT, 'F', FILES)                    \
	X(FILES_SERVERS_DIGEST, 'V', FILES)            \
	X(FILES_RULES_DIGEST, 'U', FILES)              \
	X(FILES_CREDENTIALS, 'K', FILES)               \
	X(UPSTREAM_OUTCOMES, 'O', OUTCOMES)            \
	X(FAILURES_QUERY, 'Q', FAILURES)               \
	X(FAILURES_REPLY, 'f', FAILURES)

/* The first byte of a message. */
enum peer_message_type {
#define PEER_MESSAGE_TYPE(type, value, handler) type = (value),
	PEER_MESSAGE_MAP(PEER_MESSAGE_TYPE)
#undef PEER_MESSAGE_TYPE
};

/* Handles a message from the node process `from`, on the HTTP thread. message starts with its type,
 * and is valid only during the call. */
typedef void (*peer_message_cb)(void *arg, uint64_t from, struct bytes_view message);

/* Return the handler of a type, or PEER_HANDLER_NONE if the type is unknown. */
enum peer_handler peer_message_handler(enum peer_message_type type);

#endif
