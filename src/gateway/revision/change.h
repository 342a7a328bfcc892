/* Changing the configuration: the one pipeline for commands, rollbacks and the adoption of files.
 *
 * The node that receives a change coordinates it. It confirms the current revision, has every
 * reachable member check the documents and start new or changed upstreams on trial, commits by
 * compare-and-set and writes the audit record. There is no lock: of concurrent changes, the first
 * to commit wins. A member ends a trial whose coordinator is gone. HTTP thread only. */
#ifndef GATEWAY_REVISION_CHANGE_H
#define GATEWAY_REVISION_CHANGE_H

#include <stdint.h>

#include "gateway/revision/base.h"
#include "gateway/revision/store.h"
#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct frontend_request;
struct gateway;
struct revision_changes;

enum {
	REVISION_CHANGE_TIMEOUT_S = 900, /* the longest that a change waits for its trials */
	REVISION_PROGRESS_MAX = 512,     /* bytes in a text for on_progress, with its NUL */
};

/* Where the documents of a change come from. */
enum revision_change_kind {
	CHANGE_KIND_APPLY,    /* an operator gives them */
	CHANGE_KIND_ROLLBACK, /* they are those of the revision `target` */
	/* They are the files that all members serve, and become the first revision (files.h). This
	 * fails if another one came first, and literal secrets need a secrets key. */
	CHANGE_KIND_ADOPTION,
};

/* A request to change the configuration. */
struct revision_change {
	enum revision_change_kind kind;
	/* The new documents; JSON null means no such file. NULL keeps the current one, which before
	 * the first revision is what this node serves. The servers may contain masks
	 * (upstream/config/secret_mask.h). */
	json_t *parts[REVISION_PARTS];
	struct revision_base
	    bases[REVISION_PARTS]; /* taken from the parts; checked even with force */
	bool check_all;  /* check and commit the given parts as if all of their contents were new */
	uint64_t target; /* of a rollback; 0 for the previous revision */
	/* Of a rollback: the parts that stay as they are. The default target is then the revision
	 * before the latest change of the other part. */
	bool keeps[REVISION_PARTS];
	bool force;   /* check only the syntax, and only on this node */
	bool dry_run; /* check and describe the change, without committing it */
	/* If is_conditional, the current revision must be if_revision, where 0 means none. Unless
	 * it is 0, if_fingerprint must also be what a dry run on this node has returned. */
	bool is_conditional;
	uint64_t if_revision;
	uint64_t if_fingerprint;
	const char *invalid; /* if set, the change is only rejected and audited, for this reason */
	const char *author;  /* the operator; may be NULL */
	const char *via;     /* how it reached the node, as in struct admin_change */
	const char *message; /* why, in at most REVISION_MESSAGE_MAX bytes; may be NULL */

	bool allow_lockout;     /* accept that it locks out most users; see lockout.h */
	const char *oidc_allow; /* that setting, which must outlive the change; may be NULL */

	/* Called with the arg of revision_change_start() and a borrowed text whenever the change
	 * begins to wait for something else, such as an installation. May be NULL. */
	void (*on_progress)(void *arg, const char *text);
};

/* How a change has ended. Only CHANGE_APPLIED and CHANGE_UNKNOWN can have changed anything. */
enum revision_change_outcome {
	CHANGE_APPLIED,     /* committed, or a dry run has passed */
	CHANGE_IDENTICAL,   /* the current revision already has these contents */
	CHANGE_REJECTED,    /* a check or trial failed */
	CHANGE_CONFLICT,    /* another change came first */
	CHANGE_UNAVAILABLE, /* there is no quorum, or this node is busy or stopping: try again */
	CHANGE_UNSUPPORTED, /* the cluster's state version is too low for it */
	CHANGE_UNKNOWN,     /* it may have been committed, or may still be */
};

/* The result of a change. Its pointers are valid only during the callback. */
struct revision_change_result {
	enum revision_change_outcome outcome;
	uint64_t number;       /* the new revision, or else the one that the change was based on */
	const char *error;     /* the node, the cause and the fix; "" on success */
	const char *report;    /* lines with the differences and warnings */
	const json_t *checked; /* its keys are the names of the nodes that have accepted it */
	uint64_t fingerprint;  /* of what the node serves if there is no revision; otherwise 0 */
	const char *missed;    /* lines that follow error: other obstacles, or missed changes */

	/* The lines of report that describe the differences. All others are warnings. */
	size_t description_line; /* the first one, from 0 */
	size_t description_lines;
};

/* Receives the result of revision_change_start(). */
typedef void (*revision_change_cb)(void *arg, const struct revision_change_result *result);

/* Start a change. Copies the request and references its parts, which must not be modified. Calls
 * done exactly once: never before it returns, and at the latest when the gateway closes. */
void revision_change_start(struct gateway *gw, const struct revision_change *request,
                           revision_change_cb done, void *arg);
/* Make the change that was started with arg fail soon, unless its commit has begun. */
void revision_change_cancel(struct gateway *gw, const void *arg);

/* Set gw->revision_changes. */
void revision_changes_open(struct gateway *gw);
/* Free gw->revision_changes, after the HTTP thread and the node's workers have ended.
 * Accepts NULL. */
void revision_changes_free(struct revision_changes *changes);
/* Continue the change whose review has ended (review.h). There is no payload, and an empty reply.
 */
void revision_changes_on_reviewed(struct frontend_request *request);
/* Advance the changes and trials. Called on every gateway tick, and once with gw->closing set,
 * which ends them. */
void revision_changes_tick(struct gateway *gw);
/* Handle a REVISION_CHANGE_MESSAGE from a node process. A malformed one is ignored. */
void revision_changes_on_message(struct gateway *gw, uint64_t from, struct bytes_view message);

#endif
