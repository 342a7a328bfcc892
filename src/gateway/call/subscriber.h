/* The interface through which a call reaches the clients that wait for it on this node. The
 * transport implements it. HTTP thread only. */
#ifndef GATEWAY_CALL_SUBSCRIBER_H
#define GATEWAY_CALL_SUBSCRIBER_H

#include <stdint.h>

#include "gateway/core/session.h"
#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "lib/base/queue.h"
#include "mcp/effect.h"

struct access_target;
struct gateway_call;
struct subscriber;

/* An event of a call's journal. */
struct journal_position {
	struct session_id session;
	uint32_t stream;
	uint64_t event; /* its number, or 0 for none */
};

/* Why a subscriber ends without a result. */
enum abort_reason {
	ABORT_CANCELED,
	ABORT_SESSION_GONE,
	ABORT_TASK_GONE,
	ABORT_UNAVAILABLE, /* the client should resume the call, or else send the request again */
	ABORT_NODE_UNAVAILABLE, /* likewise, but at another node */
	/* The call has no journal to resume from, and will not get one: */
	ABORT_RESEND,       /* the client should send the request again, preferably elsewhere */
	ABORT_NOT_EXECUTED, /* the call will never run */
};

/* The state of a task, as far as its journal has been read. The JSON values are borrowed. */
struct task_status {
	struct journal_position journal;
	int64_t started_ms;     /* Unix time */
	int64_t updated_ms;     /* Unix time */
	bool ended;             /* it has a response, or was canceled */
	bool discarded;         /* the response only says that the result is no longer stored */
	bool sealed;            /* input responses must be sealed */
	json_t *response;       /* JSON-RPC response, or NULL */
	json_t *message;        /* the provider's description of the status, or NULL */
	bool awaits_input;      /* with a session: an input request has no response */
	json_t *pending_inputs; /* input requests without a response, by name */
	uint32_t input_number;  /* the number that responses to them must have */
};

/* All arguments are borrowed. id is the JSON-RPC ID of the request that started the call, or NULL
 * if this node does not know it yet. */
struct subscriber_ops {
	/* Return whether the client may attach to a call of target, which is NULL if the journal
	 * does not identify it. */
	bool (*is_allowed)(struct subscriber *s, const struct access_target *target);
	/* With can_restart: the node process `owner` is running request without a journal, so the
	 * client needs the means to restart it. */
	void (*on_slow)(struct subscriber *s, json_t *request, uint64_t owner);
	/* s->stream has been set, so the client can now resume the call. */
	void (*on_journaled)(struct subscriber *s);
	/* Deliver a JSON-RPC notification or input request. s already reflects it. */
	void (*send)(struct subscriber *s, struct bytes_view message, bool is_progress);

	/* Exactly one of the following ends a subscription, unless the client disconnects. The call
	 * has released s by then, so they may free it. */

	/* Deliver the JSON-RPC response. outcome is the event that committed it, if any. */
	void (*respond)(struct subscriber *s, const json_t *id,
	                const struct journal_position *outcome, struct bytes_view response);
	/* Ask a sessionless client to repeat its request with responses to a JSON object of input
	 * requests, which are those of the event `at`. */
	void (*require_input)(struct subscriber *s, const struct journal_position *at,
	                      uint32_t input_number, struct bytes_view requests);
	/* The call continues as a task, which the client must poll. */
	void (*send_task)(struct subscriber *s, const json_t *id,
	                  const struct journal_position *journal);
	/* Answer gateway_call_query_status(). */
	void (*send_status)(struct subscriber *s, const struct task_status *status);
	/* is_allowed() has returned false. is_tool is whether the call is known to be of a tool. */
	void (*deny)(struct subscriber *s, const json_t *id, bool is_tool);
	/* message is only the cause. The transport adds advice, and whether the call has run. */
	void (*abort)(struct subscriber *s, const json_t *id, enum abort_reason reason,
	              const char *message);
};

/* A client that waits for a call. Its owner embeds it, fills in the public fields and passes it to
 * a function of calls.h. */
struct subscriber {
	const struct subscriber_ops *ops;
	uint64_t principal;   /* gateway_principal_digest() of the caller */
	bool accepts_task;    /* the client supports tasks */
	bool starts_task;     /* the call is a task even before its provider promotes it */
	bool awaits_result;   /* it has the task already, and waits for its input requests and
	                         response */
	bool collects_result; /* the answer to its status query includes the task's result */
	bool can_restart;     /* it can repeat a read-only call whose response is interrupted */
	bool second_attempt;  /* it is doing so, and the owner of the first attempt has failed */
	int64_t delay_us;     /* how long its request had been at this node when it subscribed */
	/* Responses that a sessionless client sent for an input request; borrowed; may be NULL. */
	const json_t *input_responses;
	uint32_t input_number;

	/* What the client has received. The call advances it. */
	uint32_t stream; /* of the journal, or 0 while there is none */
	uint64_t event;
	double progress; /* negative if none */

	/* Set before ops->abort(): what this attempt did, apart from any that a proxy made before.
	 */
	enum call_effect effect;

	/* Private to the call: */
	struct gateway_call *call; /* NULL unless it is subscribed */
	struct queue link;
	bool unauthorized; /* it resumed a call whose target is not known yet */
};

#endif
