/* Session counts and bytes by principal, used to enforce the per-principal limits. They are derived
 * from the sessions and are not included in digests or snapshots. An internal session
 * (lib/base/principal.h) adds to the bytes of the principal that it names, but is counted
 * separately.
 *
 * The hash table's buckets are sorted arrays with 32 bytes per principal. Even with a million
 * principals, the arrays are short enough that growing one does not delay a command. */
#ifndef REPLICATION_STORE_PRINCIPALS_H
#define REPLICATION_STORE_PRINCIPALS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/queue.h"
#include "lib/base/status.h"

struct object;
struct session;
struct session_attrs;

/* Number of buckets in the hash table of per-principal session counts. */
enum { PRINCIPAL_BUCKETS = 256 };

/* The sessions that are charged to one principal. */
struct principal_count {
	uint64_t hash; /* hash of the principal's name; the lookup key */
	uint64_t bytes;
	uint32_t sessions[2];     /* client and internal sessions; never both 0 */
	struct queue *expendable; /* owned; NULL until principals_expendable() */
};

/* One bucket of the hash table of per-principal session counts. */
struct principal_bucket {
	struct principal_count *items; /* sorted by hash; owned */
	uint32_t n;                    /* items in use */
	uint32_t cap;                  /* items allocated */
};

/* Hash table of session counts by principal. A zeroed struct is an empty table. */
struct principals {
	/* indexed by the low bits of the hash */
	struct principal_bucket buckets[PRINCIPAL_BUCKETS];
	size_t client_sessions; /* total over all principals */
};

/* Increment the session count of o's principal. Does nothing unless o is a session with a
 * principal. On ST_NOMEM, the table is unchanged. */
CHECKED enum status principals_add(struct principals *p, const struct object *o);

/* Decrement the session count of o's principal, undoing principals_add(). */
void principals_remove(struct principals *p, const struct object *o);

/* Add bytes, which may be negative, to the principal of o. Call it after principals_add(). Does
 * nothing unless o is a session with a principal. */
void principals_charge(struct principals *p, const struct object *o, int64_t bytes);

/* The usage of the principal that a session is charged to. */
struct principal_usage {
	bool is_internal;  /* the session is an internal one */
	bool is_user;      /* see principal_is_user() */
	uint32_t sessions; /* of the same kind, client or internal */
	uint64_t bytes;    /* in sessions of both kinds */
};

/* Return the usage that a session with these attributes adds to. It is zero without a principal. */
struct principal_usage principals_usage(const struct principals *p, const struct session_attrs *a);

/* Point *ret at the queue of expendable events (expendable.h) of the principal that a session with
 * these attributes is charged to. Returns ST_OK, ST_NOT_FOUND if there is no principal or it has no
 * session, or ST_NOMEM. */
CHECKED enum status principals_expendable(struct principals *p, const struct session_attrs *a,
                                          struct queue **ret);

/* Return whether a session is an internal one. */
bool principals_is_internal_session(const struct session *session);

/* Return whether a session belongs to an MCP client or is an internal one. */
bool principals_is_mcp_session(const struct session *session);

/* Free the table's memory and leave it empty. Safe on a zeroed struct. */
void principals_close(struct principals *p);

#endif
