/* Continuation of an instance's Streamable HTTP session by its next owner. No I/O.
 *
 * The owner keeps a replicated record, a JSON object with these optional members:
 *
 *   "session"  {"identity", "id", "version", "capabilities"}: the session, and a digest of the
 *              settings that it was created with
 *   "lastId"   the highest request ID that any owner so far may use in that session
 *   "lost"     true if the next owner must tell the client that state was lost
 *   "pinged"   true if the server sends pings; see handover.h
 *   "client"   the principal, so that the next owner can check its access without a call
 *   "user"     the user's identity, if that check needs it; see handover_get_identity()
 *   "cookies"  the session's cookies, sealed (auth/vault/keyring.h) for that session and
 *              its settings
 *
 * Without a key, cookies stay on this node. A load balancer may then send the next owner to another
 * replica, which rejects the session as if it had expired.
 *
 * Calls wait while the record is not committed. A recorded session is deleted only when its client
 * is gone, or after a record without it has been committed.
 *
 * A former owner therefore never starts a session that its successor cannot see. Each owner
 * reserves its own range of request IDs, because a former one may still have calls running. A new
 * owner sends ping before any call, so if the session has expired, the waiting calls have provably
 * not run. An owner closes the GET stream when it is replaced or has had no quorum for 2 s, and its
 * successor repeats the GET while the upstream responds with 409.
 *
 * Encoding the upstream's session in the client's session ID would need a session with every
 * upstream at initialize. It could neither replace an expired one, nor serve user and cluster
 * instances. */
#ifndef UPSTREAM_INSTANCE_REMOTE_SESSION_H
#define UPSTREAM_INSTANCE_REMOTE_SESSION_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/client/http.h"

struct affinity_key;
struct instance;
struct upstream;

enum {
	/* Request IDs that an owner reserves at a time. IDs fit in 31 bits for 2,000 moves. */
	REMOTE_SESSION_ID_BLOCK = 1 << 20,
	REMOTE_SESSION_IDENTITY_SIZE = 33,
};

/* Progress of an instance toward a session that calls may be sent in. */
enum remote_session_phase {
	REMOTE_SESSION_NONE,      /* stopped, or the handshake of a new session is in progress */
	REMOTE_SESSION_RESERVING, /* committing request IDs in order to continue a session */
	REMOTE_SESSION_PROBING,   /* asking the upstream whether it still has that session */
	REMOTE_SESSION_OPEN,      /* the record describes the running process or session */
};

/* The part of an instance that remote_session.c manages. It starts zeroed and owns its JSON. */
struct remote_session {
	enum remote_session_phase phase;
	json_t *record;         /* last loaded or submitted; NULL if the instance has none */
	json_t *session;        /* "session" of the next record, or NULL */
	uint64_t last_id;       /* "lastId" of the next record */
	json_t *capabilities;   /* from the latest handshake: the lists that the upstream has */
	json_t *cookies;        /* jar of the session (lib/http/io/cookies.h) */
	json_t *saved_cookies;  /* copy of the jar when it was last sealed, or NULL */
	int64_t sealed_ms;      /* when that was */
	json_t *delete_request; /* to send once a record without its session is committed */
	char identity[REMOTE_SESSION_IDENTITY_SIZE]; /* of the settings at the last start */
	bool unsaved;                                /* record is not known to be committed */
	bool rejected;                               /* the store has no room for it */
	bool keep;                /* the instance is failing, but its session may be intact */
	bool continued;           /* the open session was inherited, along with its subscriptions */
	bool has_waiting;         /* calls may be waiting to be sent */
	bool is_pinged;           /* "pinged" of the next record */
	bool is_unattended;       /* the session was inherited, and the instance has yet to start */
	bool is_unprompted;       /* it has started only in order to listen to that session */
	int64_t ping_due_ms;      /* from then on, the server's next ping may be near */
	int64_t retry_ms;         /* when to submit record again, or 0 */
	int64_t serving_ms;       /* when this node was last seen to have a quorum */
	bool has_released_stream; /* it has closed the GET stream for lack of one */
};

/* Return whether an earlier owner has left a session for the instance of key. */
bool remote_session_exists(struct upstream *up, const struct affinity_key *key);
/* Read the record of an instance that has just been assigned, and set inst->state_lost from it. */
void remote_session_load(struct instance *inst);
/* Return whether the instance has a session that was created with its current settings. */
bool remote_session_is_current(const struct instance *inst);
/* Prepare to start the instance. Returns the mcp_client_config.resume_after_id with which to
 * continue remote_session_get(), or 0 for a handshake. */
uint64_t remote_session_start(struct instance *inst);
/* Return the instance's recorded session, which has no ID if there is none. */
struct mcp_http_session remote_session_get(const struct instance *inst);
/* Take note of the borrowed result of the instance's handshake. Returns false if there was none,
 * because a session was continued. */
bool remote_session_on_ready(struct instance *inst, const json_t *result);
/* Report that the transport could not deliver a request. */
void remote_session_on_request_failed(struct instance *inst);
/* Report that the transport is closing by itself. Returns true if that is because the session to be
 * continued has expired, which is not a failure of the upstream. */
bool remote_session_on_close(struct instance *inst);
/* Report that the instance has failed. Returns true if it was probing a session that nobody waits
 * for. The session is then kept, because the fault may be over by its next call. */
bool remote_session_defer_probe(struct instance *inst);
/* Decide what becomes of the session, before the instance's transport is closed. Returns true if it
 * lives on, to be continued by this node or another. */
bool remote_session_stop(struct instance *inst);
/* Delete the session, because no owner will need it again. The instance must be detached next. */
void remote_session_end(struct instance *inst);
/* Like remote_session_end(), for the borrowed record of an instance that no node is running. */
void remote_session_end_recorded(struct upstream *up, const json_t *record);
/* Free the state of a stopped instance. */
void remote_session_free(struct remote_session *remote);

/* Handle the outcome of store_record(); see upstream_record_stored(). Returns true if the instance
 * was waiting for one. */
bool remote_session_on_stored(struct instance *inst, const json_t *record, enum status st);
/* Return whether the session of a placed instance is not yet established and recorded. */
bool remote_session_is_pending(const struct instance *inst);
/* Return whether a call to the running instance must wait, and if so, set has_waiting. */
bool remote_session_holds_call(struct instance *inst);
/* Update the record of a running instance, and probe an inherited session once that is safe.
 * Returns true if its MCP client has new events. */
bool remote_session_advance(struct instance *inst);
/* Retry a failed write of the record, and release the GET stream if another node may need it. */
void remote_session_tick(struct instance *inst, int64_t now_ms);

#endif
