/* Decides whether an upstream is failing on this node. The status page, the admin commands, the
 * alarm and the metrics all show this verdict. No I/O; times are monotonic milliseconds. */
#ifndef UPSTREAM_DIAGNOSTICS_VERDICT_H
#define UPSTREAM_DIAGNOSTICS_VERDICT_H

#include "upstream/diagnostics/call_window.h"
#include "upstream/diagnostics/failure_sources.h"
#include "upstream/diagnostics/streak.h"

/* Why an upstream is failing. If several apply, the verdict is the first. */
enum verdict {
	VERDICT_HEALTHY,
	VERDICT_MOSTLY_FAILS, /* see call_window_mostly_fails(); one user's calls are not enough */
	VERDICT_FAILURES,     /* see STREAK_OF_FAILURES */
	VERDICT_TOOL_ERRORS,  /* see STREAK_WITH_TOOL_ERRORS */
	VERDICT_LIST_FAILS,   /* a list that clients cannot do without cannot be fetched */
};

/* What a verdict rests on. Zero it, and then set streak. */
struct call_evidence {
	struct call_window recent;      /* this node's calls; tool errors are not failures here */
	struct failure_sources sources; /* of those failures, since the upstream last recovered */
	struct streak *streak;          /* owned by the caller */
	enum streak_flag flag;          /* at the last verdict */
};

/* A call, or an attempt that another node repeats. */
struct judged_call {
	enum streak_outcome outcome;
	const char *principal; /* may be NULL */
	uint64_t session;      /* tells apart the clients of a principal that is not one user */
};

/* Count an attempt in this node's recent calls. If the client gets this outcome, also pass it to
 * streak_add(). */
void evidence_add_attempt(struct call_evidence *evidence, int64_t now_ms, struct judged_call call);

/* Return the current verdict. */
enum verdict evidence_judge(struct call_evidence *evidence, int64_t now_ms, bool list_fails);

#endif
