/* The MCP endpoint (MCP specification, "Streamable HTTP"). Any node of the cluster can continue any
 * session or request.
 *
 * A slow or mutating call has a journal, which is an event stream in its session (mcp/journal.h).
 * The node that executes the call writes the journal, and the node that the client is connected to
 * reads it. If the executing node fails, the next node that the client connects to takes over. */
#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "base/status.h"
#include "frontend/frontend.h"

struct catalog;
struct mcp;
struct programs;
struct servers;

/* Gateway configuration. All pointers are borrowed and must outlive the gateway. */
struct mcp_config {
	struct catalog *catalog;
	struct programs *programs; /* tools backed by commands, or NULL */
	struct servers *servers;   /* upstream MCP servers, or NULL */
	bool operators;            /* expose this node's status as MCP tools */
	bool open;                 /* accept remote clients even if no token is configured */
	const char *token;         /* bearer token that clients must send; "" for none */
	const char *hosts;         /* comma-separated host names besides localhost */
	const char *secret;        /* secret shared by all nodes (the Erlang cookie) */
	const char *node;          /* this node's name; NULL disables Erlang providers */
	uint16_t epmd_port;        /* EPMD port used to look up Erlang nodes */
	uint64_t session_ttl_ms;   /* session idle timeout; 0 disables expiry */
};

/* Create a gateway from a shallow copy of config. It starts serving when a frontend hosts it
 * through gateway_service. Returns ST_OK or ST_NOMEM. Free *ret with gateway_free(). */
CHECKED enum status mcp_new(const struct mcp_config *config, struct mcp **ret);
/* Free a gateway after its event loop has stopped. Does nothing if gw is NULL. */
void mcp_free(struct mcp *m);

/* Hosts the gateway on the HTTP thread. The service argument is a struct gateway. */
extern const struct frontend_service_ops mcp_service;

/* Result of the access check for a protected HTTP endpoint. */
enum mcp_entry {
	ENTRY_OPEN,     /* allowed: no token is configured */
	ENTRY_KNOWN,    /* allowed: the token is valid */
	ENTRY_UNKNOWN,  /* denied: the token is missing or wrong */
	ENTRY_FOREIGN,  /* denied: only local clients are accepted */
	ENTRY_MISNAMED, /* denied: Host or Origin is not an allowed host */
};
/* Check a request's peer address, Host, Origin and bearer token, without sending a response. If
 * allow_basic is true, the token is also accepted as an HTTP Basic password, which browsers prompt
 * for and resend. */
enum mcp_entry mcp_entry(const struct mcp *m, uint64_t connection, const struct http_head *head,
                         bool browser);

/* Return the names of the catalog entries that clients can list, as {"tools": {NAME: true, ...},
 * ...}. Returns a new reference, or NULL if out of memory. */
json_t *mcp_offers(const struct mcp *m);

/* The route.admit callback for the MCP paths. Checks the peer address, Host, Origin and token
 * before the body is read. Returns false if it has already sent a response. */
bool mcp_admit(struct frontend *f, uint64_t connection, const struct http_head *head);
/* The route.request callback for the MCP paths. Dispatches a request that gateway_admit() accepted
 * to the handler for its HTTP method. */
void mcp_request(struct frontend *f, uint64_t connection, const struct http_request *q);

enum { MCP_BODY_MAX = 16 << 20 }; /* maximum request body size in bytes */
#define MCP_OLD_PATH "/sse"
#define MCP_ROUTES                                                                      \
	{"/mcp",                                                                        \
	 "Model Context Protocol",                                                      \
	 1U << VERB_GET | 1U << VERB_POST | 1U << VERB_DELETE | 1U << VERB_OPTIONS,     \
	 {.body_max = MCP_BODY_MAX, .is_long = true},                                   \
	 mcp_request,                                                                   \
	 mcp_admit},                                                                    \
	    {MCP_OLD_PATH,                                                              \
	     "... as clients of 2024-11-05 speak it",                                   \
	     1U << VERB_GET | 1U << VERB_OPTIONS,                                       \
	     {.is_long = true},                                                         \
	     mcp_request,                                                               \
	     mcp_admit},                                                                \
	{                                                                               \
		MCP_OLD_PATH "/", NULL, 1U << VERB_POST | 1U << VERB_OPTIONS,           \
		    {.body_max = MCP_BODY_MAX, .is_long = true}, mcp_request, mcp_admit \
	}

#endif
