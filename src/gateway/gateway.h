/* MCP over HTTP (modelcontextprotocol.io, "Streamable HTTP"): sessions and requests that any node
 * of the cluster goes on with.
 *
 * A request that takes longer, or changes something, has a record in its session's event streams
 * (mcp/journal.h). Its client reads that record, wherever it is connected; the node that works on
 * it writes it. When that node is lost, the next one to which the client comes takes over. */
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

/* Borrowed for the life of the mcp. */
struct mcp_config {
	struct catalog *catalog;
	struct programs *programs; /* NULL: none */
	struct servers *servers;   /* of others, as they are; NULL: none */
	bool operators;            /* clients may look at this node as operators do */
	bool open;                 /* who is not on this host may come without a token */
	const char *token;         /* what clients have to show; "": nothing */
	const char *hosts;         /* names of this service beside localhost, with commas between */
	const char *secret;        /* that all nodes share: the cookie */
	const char *node;          /* this one's name; NULL: Erlang nodes are not reached */
	uint16_t epmd_port;        /* ... where they are asked for */
	uint64_t session_ttl_ms;   /* a session that nobody uses ends after so long; 0: never */
};

CHECKED enum status mcp_new(const struct mcp_config *config, struct mcp **ret);
void mcp_free(struct mcp *m); /* works on NULL */

/* Hosts the gateway on the HTTP thread. The service argument is a struct mcp. */
extern const struct frontend_service_ops mcp_service;

/* Who comes to the HTTP port, for all that is not everybody's. */
enum mcp_entry {
	ENTRY_OPEN,     /* may come: nothing has to be shown */
	ENTRY_KNOWN,    /* ... showed the token */
	ENTRY_UNKNOWN,  /* did not */
	ENTRY_FOREIGN,  /* is on another host */
	ENTRY_MISNAMED, /* means another service, or was sent by one */
};
/* browser: the token may come as a password, too, which browsers ask for and keep showing. */
enum mcp_entry mcp_entry(const struct mcp *m, uint64_t connection, const struct http_head *head,
                         bool browser);

/* Names of what clients find in lists, as catalog_names() has them. */
json_t *mcp_offers(const struct mcp *m);

/* route.admit for the MCP paths: checks the peer address, Host, Origin and token. */
bool mcp_admit(struct frontend *f, uint64_t connection, const struct http_head *head);
/* route.request for the MCP paths, for requests that mcp_admit() accepted. */
void mcp_request(struct frontend *f, uint64_t connection, const struct http_request *q);

enum { MCP_BODY_MAX = 16 << 20 }; /* of a request: a large text and what is around it */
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
