/* The checks of a change that compare every rule with every tool or user. They can take seconds, so
 * the HTTP thread only copies their input, and lends it to one of the node's workers with
 * TO_NODE_REVIEW. TO_FRONTEND_REVIEWED returns it. */
#ifndef GATEWAY_REVISION_REVIEW_H
#define GATEWAY_REVISION_REVIEW_H

#include "gateway/revision/lockout.h"
#include "lib/base/buf.h"

struct revision_preview;

/* The input and the results of a change's checks. The review owns both. */
struct review {
	struct revision_preview *preview; /* from revision_preview_new() */
	json_t *lockout_input;            /* from lockout_collect() */
	bool checks_confinement;
	bool wants_description;

	/* The results, which start as zeros. */
	bool has_run;
	bool has_ineffective_rule; /* if so, the rest has not been checked */
	enum lockout lockout;
	struct buf problem;     /* describes that rule, or else the lockout */
	struct buf description; /* from revision_preview_describe() */
	struct buf warnings;    /* likewise */
};

/* Fill in the results. Any thread. */
void review_run(struct review *review);

/* Release the input and the results, and zero the review. Call it on the HTTP thread, or after that
 * thread has ended. */
void review_close(struct review *review);

#endif
