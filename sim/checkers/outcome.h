/* Compares the response to a mutating call with what its tool executed.
 *
 * test/lab/outcomes.py applies the same rules to real clusters. Both checkers are tested with the
 * examples in test/support/golden/outcomes.txt. */
#ifndef SIM_CHECKERS_OUTCOME_H
#define SIM_CHECKERS_OUTCOME_H

#include "sim/environment/http.h"

/* What the nodes knew about earlier attempts of a request. */
enum outcome_attempt {
	OUTCOME_MARKED,   /* there was none, or the resend said so in Erlmcp-Attempt */
	OUTCOME_UNMARKED, /* it was resent without that mark, so a rejection keeps its status */
	OUTCOME_DENIED,   /* provably the first attempt, and the nodes had to reject it */
};

/* The ID of a JSON-RPC response, compared with that of the request. */
enum outcome_id { OUTCOME_ID_OWN, OUTCOME_ID_NULL, OUTCOME_ID_OTHER };

/* How a call ended for its client. */
struct outcome_reply {
	const char *text;
	bool ok;         /* the text is the tool's own answer */
	unsigned status; /* HTTP status, or 0 if there was no response */
	enum outcome_id id;
	enum outcome_attempt attempt;
};

/* Return the name of the first rule that a reply breaks if its call ran `runs` times, as a static
 * string, or NULL if the reply is truthful. */
const char *outcome_violation(const struct outcome_reply *reply, unsigned runs);

/* A request for a call in the ledger (workloads/tool.h). */
struct outcome_request {
	const struct sim_http_conn *conn; /* has carried its last attempt */
	uint64_t call;
	uint64_t id;       /* JSON-RPC ID */
	bool follows_up;   /* the client has sent an earlier request for this call */
	bool lacks_access; /* the client had lost its access before it sent the request */
};

/* Fail the run, now or when the tool starts, unless the final response to a request is truthful.
 * body is a JSON-RPC response or an error page. Read-only calls are ignored. */
void check_outcome(const struct outcome_request *request, unsigned status, const char *body);

/* Like check_outcome(), for the text of a response with status 200 and the right ID. */
void check_outcome_text(const struct outcome_request *request, const char *text);

#endif
