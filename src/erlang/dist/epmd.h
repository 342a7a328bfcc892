/* Protocol of the Erlang Port Mapper Daemon (EPMD): requests, responses and the server's name
 * table.
 *
 * A node registers its name and port, and stays registered for as long as it keeps that connection
 * open. Every other connection is closed after one request and response. Requests have a 16-bit
 * length prefix; responses are delimited by their structure or by the end of the connection.
 *
 * This module performs no I/O. Connections are identified by numbers that the caller assigns. */
#ifndef ERLANG_DIST_EPMD_H
#define ERLANG_DIST_EPMD_H

#include <stddef.h>
#include <stdint.h>

#include "erlang/dist/limits.h"
#include "lib/base/buf.h"
#include "lib/base/status.h"

/* Tag byte of a request or response of the Erlang port mapper (EPMD). ALIVE2 registers a node,
 * PORT2 looks up its port, and NAMES lists all nodes. */
enum epmd_message_type {
	EPMD_DUMP = 100,
	EPMD_KILL = 107,
	EPMD_NAMES = 110,
	EPMD_STOP = 115,
	EPMD_ALIVE2_X_RESP = 118,
	EPMD_PORT2_RESP = 119,
	EPMD_ALIVE2 = 120,
	EPMD_ALIVE2_RESP = 121,
	EPMD_PORT2 = 122,
};

enum {
	EPMD_NODE_NORMAL = 77,
	EPMD_NODE_HIDDEN = 72,
	DIST_VERSION_HIGH = 6,
	DIST_VERSION_LOW = 5, /* advertised to EPMD; the handshake requires version 6 */
};

/* An Erlang node's registration with EPMD. */
struct epmd_node {
	char name[EPMD_NAME_MAX]; /* node name without the @host part */
	uint16_t port;            /* distribution listening port */
	uint8_t node_type;        /* EPMD_NODE_* */
	uint8_t protocol;         /* 0 for TCP */
	uint16_t highest_version; /* range of supported distribution versions */
	uint16_t lowest_version;
	uint8_t extra[EPMD_EXTRA_MAX]; /* opaque data, returned unchanged in lookups */
	uint16_t extra_len;
};

/* A request to the Erlang port mapper (EPMD). */
struct epmd_request {
	enum epmd_message_type type;
	struct epmd_node node; /* ALIVE2 uses all fields; PORT2 and STOP use only the name */
};

/* Decode the EPMD request at the start of bytes, and store the number of bytes consumed in
 * *ret_used. Returns ST_AGAIN if it is incomplete, ST_MALFORMED if it is invalid, or ST_LIMIT if it
 * is too large. */
CHECKED enum status epmd_request_decode(const uint8_t *bytes, size_t len, size_t *ret_used,
                                        struct epmd_request *ret);

/* Append an EPMD request, including its length prefix, to b. */
void epmd_request_encode(struct buf *b, const struct epmd_request *request);

/* Decode EPMD's response to a registration (ALIVE2_REQ), which assigns the node's creation number.
 * Returns ST_AGAIN if it is incomplete, or ST_REFUSED if the name is already in use. */
CHECKED enum status epmd_alive_response_decode(const uint8_t *bytes, size_t len,
                                               uint32_t *ret_creation);
/* Decode EPMD's response to a port lookup (PORT_PLEASE2_REQ). Returns ST_AGAIN if it is incomplete,
 * or ST_NOT_FOUND if the node is not registered. */
CHECKED enum status epmd_port_response_decode(const uint8_t *bytes, size_t len,
                                              struct epmd_node *ret);
/* Parse the next node name and port from EPMD's response to NAMES_REQ, and advance *offset, which
 * must initially be 0. Returns ST_NOT_FOUND after the last node, or ST_MALFORMED for an invalid
 * line. */
CHECKED enum status epmd_names_next(const uint8_t *bytes, size_t len, size_t *offset,
                                    struct epmd_node *ret);

/* A slot in the EPMD server's table of registered nodes. */
struct epmd_entry {
	uint64_t conn; /* connection that owns the registration; 0 if the slot is free */
	struct epmd_node node;
};

/* Protocol state of an EPMD server: its settings and registered nodes. */
struct epmd_server {
	uint16_t port;   /* listening port, reported in NAMES responses */
	bool allow_kill; /* honor KILL requests when no name is registered */
	struct epmd_entry entries[EPMD_ENTRIES_MAX];
};

/* What to do after sending an EPMD response: keep the connection open, close it, or stop the
 * server. */
enum epmd_action { EPMD_ACTION_KEEP_OPEN, EPMD_ACTION_CLOSE, EPMD_ACTION_QUIT };

/* Context that the I/O layer supplies with each request to the EPMD server. */
struct epmd_caller {
	uint64_t conn;     /* nonzero connection ID */
	bool local;        /* client is on this host; required for ALIVE2 and KILL */
	uint32_t creation; /* fresh random creation number to assign on registration */
};

/* Initialize an EPMD server with no registrations. port is the listening port it reports. If
 * allow_kill is true, a local KILL request stops the server while no name is registered. */
void epmd_server_init(struct epmd_server *s, uint16_t port, bool allow_kill);
/* Handle one EPMD request: append the response to out, and store in *ret what to do with the
 * connection. Returns ST_MALFORMED for an unknown request type, or ST_REFUSED for a remote or
 * repeated registration; the caller must then close the connection. */
CHECKED enum status epmd_server_handle_request(struct epmd_server *s,
                                               const struct epmd_caller *caller,
                                               const struct epmd_request *request, struct buf *out,
                                               enum epmd_action *ret);
/* Remove the registration, if any, owned by the closed connection conn. */
void epmd_server_on_disconnect(struct epmd_server *s, uint64_t conn);
/* Return the number of node names registered with the EPMD server. */
size_t epmd_server_name_count(const struct epmd_server *s);

#endif
