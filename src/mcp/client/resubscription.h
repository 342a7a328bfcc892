/* The resource subscriptions of one MCP client that its server has not answered, and when to send
 * them again. No client waits for such a request, so nobody else would repeat it. No I/O.
 *
 * A lost subscription stays here until it is sent again or withdrawn. While requests are being
 * lost, only one is in flight, and the delay before the next one doubles. Once the server has
 * answered a subscription, the others follow in batches.
 *
 * A response to any other request suggests that an outage has ended, and cuts the delay short. But
 * the server may refuse only subscriptions, so that shorter delay also doubles if it is in vain.
 *
 * Times are monotonic milliseconds. */
#ifndef MCP_CLIENT_RESUBSCRIPTION_H
#define MCP_CLIENT_RESUBSCRIPTION_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/json.h"

enum {
	RESUBSCRIPTION_DELAY_MIN_MS = 250,
	RESUBSCRIPTION_DELAY_MAX_MS = 30000,
	RESUBSCRIPTION_BATCH_MAX = 64,
};

/* Zero-initialize it. */
struct resubscription {
	json_t *lost;           /* object keyed by URI, oldest first; owned; may be NULL */
	size_t in_flight;       /* subscriptions that await a response, including first attempts */
	int64_t lost_ms;        /* when the current delay began */
	int64_t delay_ms;       /* 0 if a subscription has been answered since */
	int64_t short_delay_ms; /* replaces delay_ms if has_responded is set */
	bool has_responded;     /* to any request, since lost_ms */
	int64_t not_before_ms;  /* as requested by the server */
};

/* Record that a subscription to uri has been sent. One of the next two functions must follow. */
void resubscription_on_sent(struct resubscription *state, const char *uri);
/* Record that the server has answered a subscription, even if with an error. */
void resubscription_on_answered(struct resubscription *state);
/* Record that a subscription will get no response. uri is copied, and is NULL if the subscription
 * is no longer wanted. Nothing is sent again before not_before_ms. */
void resubscription_on_lost(struct resubscription *state, const char *uri, int64_t now_ms,
                            int64_t not_before_ms);
/* Record that the server has responded to a request of any kind. */
void resubscription_on_response(struct resubscription *state);
/* Do not send the subscription to uri again. */
void resubscription_withdraw(struct resubscription *state, const char *uri);

/* Return when the next subscription is to be sent. Returns INT64_MAX if none is lost, or if a
 * request in flight must end first. */
int64_t resubscription_due_ms(const struct resubscription *state);
/* Return the URI to subscribe to now, or NULL. It is valid until the state changes. */
const char *resubscription_next(const struct resubscription *state, int64_t now_ms);

/* Free the lost subscriptions. */
void resubscription_close(struct resubscription *state);

#endif
