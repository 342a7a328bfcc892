/* The cluster's configuration: numbered revisions of the servers and the rules, in a replicated
 * table. HTTP thread only.
 *
 * A node puts a revision in force when its mirror of the table changes, which is before it receives
 * any reply that reflects later state. Whatever is decided after a confirmed read therefore follows
 * every revision that was committed before that read began.
 *
 * One compare-and-set of a head row commits a revision, after its immutable chunks are written. The
 * head lists recent commits, so a retry resolves an unknown outcome. A forwarded call carries its
 * revision, and an owner that lags declines it. A restarted or fenced node starts no upstream
 * before its next confirmed read. */
#ifndef GATEWAY_REVISION_STORE_H
#define GATEWAY_REVISION_STORE_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

struct gateway;
struct keyring;
struct revision_store;
struct store;

/* A part is a JSON document as parsed from its file, or JSON null if there is no such file. */
enum revision_part { REVISION_SERVERS, REVISION_RULES, REVISION_PARTS };

enum {
	REVISION_HISTORY_MAX = 20,      /* revisions that are kept; fewer if they are large */
	REVISION_SERVERS_MAX = 1 << 20, /* bytes as compact JSON */
	REVISION_RULES_MAX = 5 << 19,   /* likewise; fits 5,000 people in ten groups each */
	REVISION_MESSAGE_MAX = 200,     /* bytes of the reason for a change */
};

/* Why a node for which revision_withholds_files() is true rejects MCP requests. */
#define FILES_WITHHELD_MESSAGE \
	"this node has just joined, and does not have the other members' servers and rules yet"

/* Identifies a revision. All zeros if the cluster has none. */
struct revision {
	uint64_t number;
	uint64_t changed[REVISION_PARTS]; /* the revision that last replaced each part */
};

/* A revision to commit. Everything is copied. */
struct revision_proposal {
	uint64_t base; /* commit only if this is the current number */
	/* NULL keeps a part, even an unreadable one. In the first revision, it means JSON null. A
	 * part that equals the current one is also kept. */
	const json_t *parts[REVISION_PARTS];
	const char *author; /* for the history, which shortens both; may be NULL */
	const char *via;
	bool forced;                     /* for the history */
	uint64_t rollback_to;            /* likewise: the revision that this one restores, or 0 */
	const char *message;             /* likewise: the reason for the change; may be NULL */
	uint64_t copies[REVISION_PARTS]; /* for revision_part_copy() */
};

/* Receives the outcome of an operation exactly once, possibly before the function that started it
 * returns, and with ST_CLOSED or ST_UNKNOWN from revision_store_close(). number is the revision
 * that a commit has created, and otherwise the current one. */
typedef void (*revision_done_cb)(void *arg, enum status st, uint64_t number);

/* Return false for `erlmcp serve`, which never has revisions. */
bool revision_is_enabled(const struct gateway *gw);

/* Return whether revisions are enabled, and the members have agreed on a state version. */
bool revision_is_supported(const struct gateway *gw);

/* Return whether this node has made a confirmed read since it started or was last fenced. Until
 * then, revision_current() may be arbitrarily old, and the node starts no upstreams. */
bool revision_is_confirmed(const struct gateway *gw);

/* Report that a confirmed read has succeeded. Returns false if this node does not know the current
 * revision nevertheless, for lack of memory. The request must then be rejected. */
CHECKED bool revision_on_confirmed_read(struct gateway *gw);

/* Keep the node's own files from being served, or end that. The first revision also ends it.
 * Meanwhile, the node starts no upstreams, and revision_load_error() is not NULL. */
void revision_withhold_files(struct gateway *gw, bool withhold);
/* Return whether there is no revision, and the node's own files must not be served either. */
bool revision_withholds_files(const struct gateway *gw);

/* Return when this node last put a revision in force, in monotonic microseconds, or 0. */
int64_t revision_loaded_us(const struct gateway *gw);

/* Return the log index at which the current revision was committed or last rewritten, for example
 * with a new secrets key. Returns 0 if no revision has replaced another. */
uint64_t revision_replaced_index(const struct gateway *gw);

/* Return the latest revision that this node knows. While its number is 0, and only then, the node's
 * own files may be put in force. */
struct revision revision_current(const struct gateway *gw);

/* Return the current revision in a store that no node is running, or 0. Any thread may call it. */
uint64_t revision_of_backup(const struct store *backup);

/* Append the current revision of a store to ret, with its servers still encrypted. The next
 * release's `erlmcp validate` reads this format. Call it on the store's thread. Returns ST_OK,
 * ST_NOMEM or the error of ret. */
CHECKED enum status revision_export(const struct store *state, struct buf *ret);

/* Decode the result of revision_export(), on any thread. keyring may be NULL. *ret_number is 0 if
 * there is no revision. Each of ret_parts is a new reference or NULL, also after an error, which is
 * one of those of revision_read(). */
CHECKED enum status revision_import(struct bytes_view exported, const struct keyring *keyring,
                                    uint64_t *ret_number, json_t *ret_parts[REVISION_PARTS]);

/* Return the servers in the result of revision_export() if they are encrypted, borrowed, or else
 * nothing. They start with the ID of their key. */
struct bytes_view revision_exported_sealed_servers(struct bytes_view exported);

/* Return the cluster's state version from the result of revision_export(), or STATE_VERSION_NONE if
 * that is malformed. Any thread may call it. */
uint32_t revision_exported_state_version(struct bytes_view exported);

/* Store a new reference to a part of a recent revision in *ret. Returns ST_OK, ST_NOT_FOUND if the
 * history lacks that revision, ST_UNSUPPORTED if this node lacks the secrets key, ST_MALFORMED or
 * ST_NOMEM. */
CHECKED enum status revision_read(const struct gateway *gw, uint64_t number,
                                  enum revision_part part, json_t **ret);

/* Return the random ID of the commit that last replaced a part, as of a recent revision. Unlike its
 * number, no other cluster or restored backup reuses it. Returns 0 if the history lacks that
 * revision. */
uint64_t revision_part_id(const struct gateway *gw, uint64_t number, enum revision_part part);

/* Return the copy (see base.h) from which a part of a recent revision was applied, or 0 if that is
 * not known. */
uint64_t revision_part_copy(const struct gateway *gw, uint64_t number, enum revision_part part);

/* Return a new array of the recent revisions, newest first. Each is an object with "number",
 * "time_ms", "author", "via", and "servers" and "rules", which are the numbers in struct revision's
 * changed. "forced", "rollback_to" and "message" are as in struct revision_proposal, and may be
 * absent. */
json_t *revision_history(const struct gateway *gw);

/* Make a confirmed read. With ST_OK, every revision committed before this call is in force here. */
void revision_confirm(struct gateway *gw, revision_done_cb done, void *arg);

/* Commit a revision, without validating it. done receives:
 *
 *   ST_OK           it is committed, and in force on this node.
 *   ST_REFUSED      the current revision is not proposal->base.
 *   ST_UNSUPPORTED  revision_is_supported() is false, or the servers must be encrypted and this
 *                   node has no usable secrets key.
 *   ST_INVALID      a part exceeds REVISION_SERVERS_MAX or REVISION_RULES_MAX.
 *   ST_UNKNOWN      the quorum was lost, and it may or may not take effect.
 *
 * Any other status, such as ST_FENCED, means that nothing has changed. */
void revision_commit(struct gateway *gw, const struct revision_proposal *proposal,
                     revision_done_cb done, void *arg);

/* Return whether revision_commit() would encrypt the servers. */
bool revision_seals_servers(const struct gateway *gw);

/* Return whether a stored revision has yet to be encrypted with the key that seals now. */
bool revision_needs_resealing(const struct gateway *gw);

/* Return why this node cannot load a part of the current revision and therefore refuses all of that
 * part, why it withholds its files, or NULL. The text is valid until the current callback returns.
 */
const char *revision_load_error(const struct gateway *gw);

/* Set gw->revisions and start mirroring the table. */
void revision_store_open(struct gateway *gw);
/* Confirm the revision, retry a failed load, follow the secrets key and delete unused rows. Call on
 * every gateway tick. */
void revision_store_tick(struct gateway *gw);
/* End the operations in progress. */
void revision_store_close(struct gateway *gw);
/* Free gw->revisions after the HTTP thread has ended. Accepts NULL. */
void revision_store_free(struct revision_store *store);

#endif
