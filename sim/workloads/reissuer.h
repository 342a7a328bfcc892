/* Simulated clients of MCP 2026-07-28 that send a long write again when its stream breaks, and the
 * history of their requests (gateway/transport/reissue.h).
 *
 * Each client, a *reissuer*, only ever makes one call, with the same arguments. It sends that call
 * in turn and sometimes on two connections in parallel, and sometimes it hangs up. Every request
 * has its own entry in the ledger (tool.h), whose number is in _meta. A result therefore tells
 * which request was executed. */
#ifndef SIM_WORKLOADS_REISSUER_H
#define SIM_WORKLOADS_REISSUER_H

#include "sim/world.h"

/* How a request ended for its client. */
enum reissuer_end {
	REISSUER_WAITING,  /* it has not ended */
	REISSUER_ANSWERED, /* with a JSON-RPC response and status 200 */
	REISSUER_REJECTED, /* with another status */
	REISSUER_BROKEN,   /* its connection closed without a response, or went silent */
	REISSUER_HUNG_UP,
};

/* One request of a reissuer, including any resends by its load balancer. */
struct reissuer_request {
	unsigned client;
	uint64_t call; /* its number in the ledger, and its JSON-RPC ID */
	int64_t sent_us;
	int64_t ended_us;
	enum reissuer_end end;
	int64_t stream_us;       /* when its response became a stream, or 0 */
	bool has_record;         /* its node must have stored a stream record for it */
	const struct node *node; /* which had its latest attempt, or NULL */
	uint64_t generation;     /* of that node's process */
	bool is_disturbed;       /* there was a fault during the request, or around it */
	bool is_disturbed_late;  /* likewise, but from the start of its response on */
	bool is_lost;            /* it broke because its node crashed, was fenced or was paused */
	bool is_cut_off; /* a node was cut off from the clients, and may not know that it ended */
	bool has_note;   /* its response says that it is that of an earlier call */
	uint64_t result_of; /* the call whose result it received, or 0 */
	/* The request that it sends again, directly or after others that failed; or NULL. */
	const struct reissuer_request *previous;
};

/* Create the reissuers of a run. They are idle unless the plan enables reissues. */
struct reissuers *reissuers_new(struct world *w);

/* Close the reissuers' connections and free them. */
void reissuers_free(struct reissuers *all);

/* Send the requests that are due, and note the faults that affect the others. Called every
 * SIM_NET_TICK_US. */
void reissuers_tick(struct world *w);

/* Run check_reissues() on all requests of the run, at its end. */
void reissuers_check(struct world *w);

/* Checkers (checkers/reissue.c) */

/* Fail the run if a lost call ran twice or answered two reissues, or if a new call did not run. The
 * n requests are in the order in which they were sent. */
void check_reissues(struct world *w, const struct reissuer_request *requests, size_t n);

/* Fail the run if a response that is not a tool's result misleads a request's client. text is its
 * message, and status its HTTP status. */
void check_reissuer_error(struct world *w, const struct reissuer_request *request, unsigned status,
                          const char *text);

#endif
