/* What an error says about whether its call took effect. A model repeats a call that it believes
 * has not run, so that claim needs proof. Only effect_describe() may make it, which
 * tools/lint/claims.py enforces. See doc/internals/decisions/0040-resends.md. */
#ifndef MCP_EFFECT_H
#define MCP_EFFECT_H

#include <stdbool.h>

#include "lib/base/buf.h"

/* How the message for EFFECT_UNKNOWN starts. */
#define EFFECT_UNKNOWN_PREFIX "Outcome unknown: "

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

/* Return true if text, an error of a node or load balancer, says that its call has or may have run.
 * text may be NULL, and may come from an earlier release. */
bool effect_is_admitted(const char *text);

/* Return true if text, an error of a node, says that its call or attempt has not run. text may be
 * NULL, and may come from an earlier release. */
bool effect_is_denied(const char *text);

/* Return true if text, a node's error or NULL, is the one for EFFECT_NONE. That covers a proxy's
 * resends only if it adds X-Forwarded-For, as doc/reference/load-balancers.md requires. */
bool effect_is_ruled_out(const char *text);

#endif
