/* What an error says about whether its call took effect. A model repeats a call that it believes
 * has not run, so that claim needs proof. Only effect_describe() may make it, which
 * tools/lint/claims.py enforces. gateway/transport/attempt.h says what counts as proof. */
#ifndef MCP_EFFECT_H
#define MCP_EFFECT_H

#include "lib/base/buf.h"

/* The HTTP header in which a node sends the effect_name() that an error's text describes. */
#define EFFECT_HEADER "Erlmcp-Effect"

/* What is known about a call that has no result. The default is the most cautious value. */
enum call_effect {
	EFFECT_UNKNOWN,  /* it may have run, or may still do so */
	EFFECT_UNPROVEN, /* this request did not start it, but there may have been another */
	EFFECT_UNSTATED, /* the error makes no claim, for example because the call is read-only */
	/* No attempt has run or ever will: this is the only one, or it owns the call's journal. */
	EFFECT_NONE,
};

/* Whether a request may have been sent to a node before. Nodes exchange these numbers. */
enum call_attempt {
	ATTEMPT_UNMARKED = 0, /* its sender may resend requests, but does not say when it does */
	ATTEMPT_FIRST = 1,
	ATTEMPT_RESEND = 2,
};

/* Return the effect of a mutating call whose current attempt was rejected before it had a journal.
 */
enum call_effect effect_of_rejected_attempt(enum call_attempt attempt);

/* Append an error message to b, and return its text, which is valid until b changes. If memory runs
 * out, return a static message that is still true.
 *
 * advice, such as "retry later", may be NULL, and is omitted for
 * EFFECT_UNKNOWN, where following it could run the call twice. */
const char *effect_describe(struct buf *b, enum call_effect effect, const char *cause,
                            const char *advice);

/* Return the static name of an effect, such as "none". */
const char *effect_name(enum call_effect effect);

/* Return the effect with this name, or EFFECT_UNKNOWN if there is none. A node's EFFECT_NONE covers
 * a proxy's resends only if that adds X-Forwarded-For (doc/guides/load-balancers.md). */
enum call_effect effect_parse(const char *name);

#endif
