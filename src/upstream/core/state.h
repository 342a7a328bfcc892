/* The facts that all parts of upstream/ share. Each part keeps its own state behind a pointer. */
#ifndef UPSTREAM_CORE_STATE_H
#define UPSTREAM_CORE_STATE_H

#include <stdint.h>
#include <sys/types.h>

#include "lib/base/json.h"
#include "lib/base/queue.h"
#include "upstream/core/backoff.h"
#include "upstream/core/identity_token.h"
#include "upstream/core/ops.h"
#include "upstream/core/options.h"
#include "upstream/provider/home_status.h"
#include "upstream/provider/provider.h"

struct catalog;
struct catalog_conflicts;
struct confinement;
struct health_tracker;
struct http_pool;
struct mismatch;
struct output_history;
struct output_log;
struct pack_store;
struct package;
struct package_set;
struct pool_account;
struct process_pool;
struct subprocess_watchdog;
struct upstream_catalog;
struct upstream_config;
struct upstream_file;
struct upstream_reload;
struct uv_loop_s;

/* All upstream MCP servers of a node, and the resources they share. */
struct upstream_set {
	struct upstream_set_options options;
	struct upstream_set_ops ops;
	struct uv_loop_s *loop;
	struct subprocess_watchdog *guard;
	const struct catalog *catalog; /* the node's own */
	struct queue upstreams; /* includes removed upstreams, which may still be referenced */
	int64_t last_tick_ms;   /* used to detect event loop stalls */
	bool held;              /* see upstream_set_hold() */
	bool committed;         /* see upstream_set_apply() */
	int64_t serving_ms;     /* the last tick at which this node had a quorum */

	/* See instance/schedule.h. */
	struct queue awaiting_turn; /* upstreams that have such instances */
	unsigned chore_cost;        /* spent since the last tick began */
	unsigned discoveries;       /* likewise */
	unsigned stream_releases;   /* likewise */
	unsigned rediscoveries;     /* counted separately, so that retries delay no first attempt */

	/* The set of a trial (upstream/trial.h) has no callbacks that reach clients or other nodes.
	 */
	struct upstream_set *served; /* the set in service, or NULL in that set itself */
	struct queue link;           /* in served->trials */
	struct queue trials;

	/* See instance/login.h. By upstream name, logins has the challenge of one that needs a
	 * login, or false if it no longer does. It is owned. */
	json_t *logins;
	upstream_link_cb write_link;     /* NULL unless users can connect accounts */
	identity_token_cb sign_identity; /* NULL if this node cannot sign */

	/* By principal, the latest name of each user who has called an upstream here. A
	 * subscription starts an instance without naming its user. Owned; may be NULL. */
	json_t *user_names;

	/* The parts; owned. */
	struct upstream_file *file;
	struct upstream_reload *reload;
	struct catalog_conflicts *conflicts;
	struct process_pool *processes;
	struct confinement *confinement;
	struct package_set *packages;
	struct output_log *output;
	struct http_pool *http;   /* NULL until first needed */
	struct pack_store *packs; /* likewise */
};

/* Whether a "shared" stdio upstream needs a companion (upstream/instance/companion.h). */
enum companion_state {
	COMPANION_UNDECIDED, /* its first process has not completed the handshake */
	COMPANION_POSSIBLE,  /* that process has rejected server/discover */
	COMPANION_FOUND,     /* the companion has completed its handshake */
	COMPANION_NONE,
};

/* Whether a stdio upstream has tasks only in 2026-07-28 (upstream/instance/hidden_tasks.h). */
enum hidden_tasks {
	HIDDEN_TASKS_UNSEEN,
	HIDDEN_TASKS_LIKELY,
	HIDDEN_TASKS_FOUND,
	HIDDEN_TASKS_NONE,
};

enum { UPSTREAM_OWNER_BUCKETS = 256 };

/* One MCP server behind the gateway. */
struct upstream {
	struct provider provider; /* must be first */
	struct provider_affinity affinity;
	struct queue link;
	struct upstream_set *set;
	bool removed;           /* no longer in the configuration file */
	bool added_later;       /* added by a reload, while clients may be using the others */
	bool under_test;        /* its trial is waiting for it */
	bool is_refused;        /* at the last tick; see upstream_refusal() */
	bool installing;        /* its processes have to wait for its package */
	bool stateless_http;    /* its last handshake over HTTP created no session */
	bool offers_streams;    /* it has accepted a GET stream from this node */
	bool discover_is_fatal; /* its process exited or hung when it was probed */
	bool lists_fetched;     /* this node fetched the lists from the upstream itself */
	int64_t refreshed_ms;   /* when the lists were last requested */
	uint32_t conflicts;     /* catalog entries that another source takes precedence over */
	struct queue instances; /* least recently used first */
	unsigned n_instances;   /* without those that have ended */
	struct queue credential_waits; /* see instance/credential.h */

	/* Instances again, longest there first; see instance/schedule.h. */
	struct queue awake;
	struct queue dozing;
	size_t n_dozing;
	struct queue sleeping;
	size_t n_sleeping;
	size_t n_sleeping_ready; /* the others are stopped */
	struct queue awaiting_turn;
	struct queue turn_link; /* in set->awaiting_turn, or unlinked */

	/* A client can make its own instance fail, so that says nothing about the upstream. It only
	 * asks for a probe: the start of an instance that belongs to no client. */
	struct upstream_backoff backoff; /* for failed starts of instances without a client */
	bool needs_probe;                /* a client's start has failed since the last probe */
	int64_t probed_ms;               /* when a probe that was needed last ended */

	int64_t first_tick_ms; /* when this node began to run it, or 0 */
	int64_t rechecked_ms;  /* last upstream_recheck() that had an effect, or 0 */
	bool has_started;      /* it has completed a handshake, or asked for a login, here */
	bool has_listed;       /* one without a client has listed the tools, with these settings */
	bool was_unauthorized; /* the latest refusal over HTTP was a 401 */
	bool program_found;    /* its command was found on this host */

	int64_t lister_ms; /* when a lister (instance/login.h) last shared its lists, or 0 */
	bool lists_only_for_users; /* it lists no tools without a login, but does not ask for one */
	bool is_catalog_outlined;  /* see login_drop_descriptions() */
	/* The users whose own lists this node has refreshed since refreshed_users_ms, as keys;
	 * owned; may be NULL. */
	json_t *refreshed_users;
	int64_t refreshed_users_ms;

	struct mismatch *mismatches; /* see catalog/mismatches.h; owned; NULL if there are none */
	bool pins_reviewed;   /* by pin_review_poll(), since the lists or the pins last changed */
	json_t *logged_hints; /* names of the tools whose hint was logged; owned; may be NULL */

	enum hidden_tasks hidden_tasks;
	enum companion_state companion;
	int64_t sessionless_wanted_ms; /* when a 2026-07-28 client first used the catalog; 0 if none
	                                  has */

	bool placed_here;       /* this node owns the cluster-wide instance */
	int64_t placed_at_ms;   /* if placed_here: when it became the owner */
	pid_t exiting_pid;      /* process of the last detached cluster-wide instance, or 0 */
	json_t *move_reminders; /* see state_loss_record_move(); owned; NULL unless just moved */
	struct home_notes home_notes; /* of a "shared" or "cluster" server */

	/* The parts; owned. */
	struct upstream_config *config; /* a reload changes its contents, but not its address */
	struct upstream_catalog *catalog;
	struct pool_account *account;
	struct health_tracker *health;
	struct output_history *output;
	struct package *package;

	struct queue by_owner[UPSTREAM_OWNER_BUCKETS]; /* the assigned instances, hashed */
	struct queue unassigned;                       /* those with any other role */
};

/* A sandboxed process's access to a package; see SANDBOX_PACKAGE. The paths are borrowed. */
struct package_access {
	const char *directory;  /* NULL if there is no package */
	const char *executable; /* NULL for the installer */
};

/* Whom a process or an HTTP session serves. All members are borrowed and may be NULL. */
struct instance_owner {
	const struct affinity_key *key; /* NULL for a spare or shared instance */
	const char *principal;
	json_t *user_values; /* variables or headers to start it with, as {NAME: VALUE} */
	json_t *secrets;  /* the secrets in those values, and in earlier ones; see secrets_add() */
	json_t *token;    /* {"Authorization": VALUE} for needs_login; changes in place */
	json_t *identity; /* of the latest caller, from user_identity_encode() */
	struct package_access package;
};

/* Return the monotonic time in milliseconds. */
static inline int64_t upstream_set_now_ms(const struct upstream_set *set)
{
	return set->ops.now_us(set->ops.arg) / 1000;
}

/* Return whether the set tests a proposed change (upstream/trial.h), and so serves no client. */
static inline bool upstream_set_is_trial(const struct upstream_set *set)
{
	return set->served != NULL;
}

/* Return whether this node has been trying to start the upstream for so long, without ever
 * succeeding, that calls are better served elsewhere. */
static inline bool upstream_first_start_is_overdue(const struct upstream *up)
{
	enum { FIRST_START_MS = 5000 };

	return !up->has_started && up->first_tick_ms != 0 &&
	       upstream_set_now_ms(up->set) - up->first_tick_ms >= FIRST_START_MS;
}

#endif
