/* A simulated upstream MCP server (2025-11-25), which offers the upstream tools of tool.h.
 *
 * Like a real server, it knows a request only by its JSON-RPC ID. Results, errors and progress
 * repeat the call number from the arguments, so that a client can tell whose they are. */
#ifndef SIM_WORKLOADS_MCP_SERVER_H
#define SIM_WORKLOADS_MCP_SERVER_H

#include <jansson.h>

#include "lib/base/cursor.h"
#include "sim/world.h"

/* If the plan has resources, their URIs start with this scheme, followed by the upstream's index.
 * Reading any of them returns SIM_RESOURCE_TEXT and the server's ID, and updates all of them. */
#define SIM_RESOURCE_SCHEME "sim"
#define SIM_RESOURCE_TEXT   "read from server "

/* Where a server writes the messages that belong to a request: stdout, or an HTTP response. */
struct server_output {
	void (*write)(struct server_output *output, struct bytes_view message, bool is_response);
};

/* One process of a stdio upstream, or one session of an HTTP upstream. */
struct sim_server {
	struct queue link;
	struct world *world;
	uint64_t id;            /* unique in the run; results report it as "server" */
	unsigned upstream;      /* index in plan.upstreams */
	int64_t started_us;     /* when it was created */
	bool stopped;           /* the process has exited, or the session has ended */
	json_t *subscriptions;  /* set of resource URIs; owned */
	struct queue calls;     /* tool calls in progress */
	uint64_t last_input_id; /* JSON-RPC ID of its latest elicitation */
	unsigned responses;     /* number of tool results and errors that it has returned */
	uint64_t owner;         /* ledger_entry.owner of its calls, or 0 */
	struct sim_home *home;  /* once it has opened one, or NULL */
	struct server_output *home_output; /* for the calls that use it */
	int64_t replaced_us; /* when a client first saw that it had been replaced, or 0 */

	/* For the repetition of a note about lost state, which only HTTP sessions are allowed. */
	const struct node *sender;  /* of its latest HTTP request, or NULL */
	uint64_t sender_generation; /* which of that node's successive processes */
	int64_t noted_us;           /* when a client last received a note with its result, or 0 */
	bool note_in_doubt; /* a fault may have kept that note from being recorded as sent */
	bool changed_owner; /* since its start, or since the last repeated note */
};

/* Start a server of an upstream at the request of a node. It lives until sim_servers_free(). */
struct sim_server *sim_server_new(struct node *node, unsigned upstream);
/* Return the server with this ID, which must exist. It may have stopped. */
struct sim_server *sim_server_find(const struct world *w, uint64_t id);
/* Handle one JSON-RPC message. Returns true if it is a request, whose messages then go to output.
 * output must stay valid until the end of the run. */
bool sim_server_receive(struct sim_server *server, const char *text, struct server_output *output);
/* Stop a server. Its calls get no response, but may still take effect. */
void sim_server_stop(struct sim_server *server);
/* Stop all servers of an upstream. */
void sim_servers_stop(struct world *w, unsigned upstream);
/* Free all servers of a run. */
void sim_servers_free(struct sim_upstreams *all);

#endif
