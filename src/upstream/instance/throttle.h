/* Decides when the node stops reading an instance's output. Nothing is discarded: the upstream
 * waits until reading continues. There are two reasons.
 *
 * A flooding upstream must not monopolize the HTTP thread. Responses are free, because clients
 * determine their rate. All other output counts against a budget per tick, which shrinks for as
 * long as it is exceeded. A call's result waits behind the progress, log messages and stray lines
 * that precede it. While there are calls, those first draw on a much larger credit, which returns
 * at a fixed rate.
 *
 * The other reason is a call whose notifications cannot be passed on (call_is_congested()). A slow
 * client never causes that, since the instance may serve others. */
#ifndef UPSTREAM_INSTANCE_THROTTLE_H
#define UPSTREAM_INSTANCE_THROTTLE_H

#include <stddef.h>
#include <stdint.h>

struct call;
struct instance;
struct mcp_client_event;

/* Range of throttle.budget, in bytes per tick. */
enum { THROTTLE_BUDGET_MIN = 1 << 15, THROTTLE_BUDGET_MAX = 1 << 20 };

/* The message that is being handled. Its size is 0 between messages. */
struct throttle_message {
	size_t bytes;          /* 0 once it has turned out to be a response */
	bool is_response;      /* it has ended a pending request */
	bool has_notification; /* it has caused an event that leaves nothing in the instance */
	bool has_other_event;
};

/* The output that an instance has been charged for. */
struct throttle {
	struct throttle_message message;
	size_t bytes;       /* charged to the budget since the last tick */
	size_t budget;      /* bytes per tick before reading is paused */
	int64_t repaid_us;  /* monotonic time at which the whole credit is available again */
	bool has_congested; /* one of the instance's calls was congested at the last check */
	bool is_paused;
};

/* Start over for a new transport. */
void throttle_reset(struct throttle *throttle);
/* Begin to handle a message of len bytes. */
void throttle_begin_message(struct throttle *throttle, size_t len);
/* Record an event of the instance's MCP client. */
void throttle_note_event(struct throttle *throttle, const struct mcp_client_event *event);
/* Charge the message that has been handled, and pause or continue reading. */
void throttle_end_message(struct instance *inst);
/* Record that the message being handled is about to be passed to a call as a notification. */
void throttle_note_notification(struct instance *inst, struct call *call);
/* Continue reading if it was paused for calls that are no longer congested. */
void throttle_review(struct instance *inst);
/* Renew the budget, and review the calls. Call it on each tick of a running instance. */
void throttle_tick(struct instance *inst);

#endif
