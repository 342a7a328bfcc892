/* One deterministic simulation run: a virtual clock, an event heap, nodes, a network, clients and
 * checkers, all derived from one seed. Nothing in it depends on a real clock, address or file.
 *
 * A simulated node runs the production core.c and the modules below it. The simulator supplies what
 * the operating system normally would: time, randomness, a network and a disk. Inputs to a node
 * (messages, new links, completed writes) are queued in its inbox. Each iteration of its event loop
 * drains the inbox and calls core_run(), as the production loop does. */
#ifndef SIM_WORLD_H
#define SIM_WORLD_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "gateway/frontend/drain.h"
#include "lib/base/prng.h"
#include "lib/base/queue.h"
#include "replication/replica/core.h"
#include "replication/table/request.h"
#include "sim/bounds.h"
#include "sim/checkers/check.h"
#include "sim/environment/disk.h"
#include "sim/plan.h"

struct world;
struct network;
struct clients;
struct state;
struct ipc_server;
struct readers;
struct checks;
struct sim_operator;
struct sim_objects;
struct flood;
struct sim_http;
struct sim_upstreams;
struct tools;
struct callers;
struct grant_users;
struct appliers;
struct key_holders;
struct login_clients;
struct reissuers;
struct sim_subscribers;
struct table_users;
struct uv_loop_s;

enum event_type {
	EVENT_WAKEUP, /* run one iteration of a node's event loop: a = node */
	EVENT_PACKET, /* a packet may have arrived: a = connection, b = direction and class */
	EVENT_HANDSHAKE_DONE, /* a handshake finishes: a = lower node, b = higher node */
	EVENT_NET_TICK,       /* periodic check of idle timeouts and reconnects */
	EVENT_CLIENT,         /* run a client's next action: a = client */
	EVENT_REPLY,          /* a node sends a reply to a client: a = client, b = operation */
	/* a stream reader sends a request or times out: a = reader, b = attempt */
	EVENT_READER,
	EVENT_FAULT,     /* a fault begins: a = index in the plan */
	EVENT_FAULT_END, /* a fault ends: a = index in the plan */
	EVENT_START,     /* a process starts: a = node, b = process generation */
	EVENT_CLOSE,     /* a graceful shutdown closes the process: a = node, b = generation */
	EVENT_CRASH,     /* a process crashes after a lost response: a = node, b = generation */
	EVENT_HEAL,      /* all faults end permanently */
	EVENT_HTTP_LOOP, /* run a node's HTTP thread: a = node */
	/* HTTP data arrives: a = connection, b = 1 for a request, 0 for a response */
	EVENT_HTTP_DATA,
	EVENT_TOOL,       /* a tool takes its next step: a = tool execution */
	EVENT_MCP_CLIENT, /* an MCP client's timer fires: a = client, b = timer */
	EVENT_DELIVERY,   /* data to or from an upstream arrives: a = owned struct delivery */
};

/* A simulator event scheduled at virtual time at_us. enum event_type gives the meaning of the
 * arguments a and b. */
struct event {
	int64_t at_us;
	uint64_t seq; /* scheduling order, which breaks ties in at_us */
	enum event_type type;
	uint64_t a;
	uint64_t b;
};

/* Binary min-heap of pending simulator events, ordered by time and sequence number. */
struct event_heap {
	struct event *items; /* owned */
	size_t n;
	size_t cap;
	uint64_t next_seq; /* sequence number for the next event */
};

/* The time of a node's next event loop iteration. Each node has one wakeup, which is rescheduled
 * far more often than it fires and is therefore kept outside the event heap. */
struct node_wakeup {
	int64_t at_us; /* INT64_MAX if no wakeup is scheduled */
	uint64_t seq;
};

/* Kinds of input that are queued for a simulated node's next event loop iteration. */
enum input_type {
	INPUT_UP,
	INPUT_DOWN,
	INPUT_LIVENESS,
	INPUT_DEAD,
	INPUT_MESSAGE,
	INPUT_UNLINKED_MESSAGE
};

/* A message or connection event in a simulated node's inbox. */
struct input {
	struct queue link;
	enum input_type type;
	unsigned from;  /* index of the peer node */
	uint64_t epoch; /* connection epoch, as numbered by the receiving node */
	size_t len;
	uint8_t bytes[];
};

/* A node's simulated CLOCK_BOOTTIME: a linear function of virtual time since its last
 * adjustment. */
struct node_clock {
	int64_t set_us;         /* virtual time of the last adjustment */
	int64_t value_us;       /* clock value at set_us */
	int64_t drift_ppm;      /* drift since set_us; positive is faster */
	int64_t wall_offset_ms; /* wall clock minus boot clock */
	int64_t cached_at_us;   /* virtual time of the cached reading, or -1 if none */
	int64_t cached_us;      /* clock value at cached_at_us */
};

enum process_state { PROCESS_DOWN, PROCESS_UP, PROCESS_STOPPING };

/* Simulated nodes run a future release, so that there is a state version to upgrade to. */
#define NEXT_STATE_VERSION (state_version_newest + 1)

/* A simulated machine: its clock, disk, erlmcp process and active faults. */
struct node {
	struct world *world;
	unsigned index; /* index in world->nodes */
	char name[NODE_NAME_MAX];
	struct core_config config;
	unsigned peer_idle_timeout_ms; /* the setting of that name, for environment/network.c */
	struct node_clock clock;
	struct prng random; /* the simulated operating system's random source */

	enum process_state state;
	uint64_t generation;           /* incremented per process, to discard stale events */
	struct core *core;             /* NULL unless the process is running */
	struct state *clients;         /* state API used by the node's clients */
	struct tables tables;          /* table requests of those clients and the gateway */
	struct ipc_server *ipc;        /* IPC endpoint for message-based clients */
	struct uv_loop_s *http_loop;   /* event loop of the HTTP thread, or NULL */
	bool graceful_close;           /* closing gracefully, so clients are notified */
	struct queue inbox;            /* queue of struct input */
	bool dead;                     /* crashed mid-iteration; further output is discarded */
	bool promises_lost;            /* restarted with an identity; earlier promises are lost */
	bool fatal;                    /* CORE_EV_FATAL was reported */
	bool reset;                    /* will restart as a new, empty incarnation */
	bool discard_data_dir;         /* an operator will move the data directory aside */
	bool downgraded;               /* will start with an older release */
	raft_index downgrade_snapshot; /* snapshot on disk at the time of the downgrade */
	uint32_t max_state_version;    /* highest state version that its release supports */
	bool removed;                  /* stopped after being removed from the cluster */
	bool closed;                   /* core_close() has finished */
	bool paused;                   /* not running, due to SIGSTOP or machine suspend */
	int64_t paused_us;             /* start of the pause */
	int64_t timer_left_us;         /* time left on its timer when it was suspended */
	int64_t ahead_us;              /* time lost to a stall in the current loop iteration */
	int64_t stalled_until_us;      /* end of the current stall */
	bool stalled_by_flood;         /* the stall is caused only by a connection flood */
	unsigned crash_in;             /* side effects left until a crash; 0 disables */
	unsigned stall_in;             /* side effects left until a stall; 0 disables */
	int64_t stall_us;              /* duration of the scheduled stall */
	unsigned snapshotter_crash_in; /* snapshot chunks left until a crash; 0 disables */
	unsigned fetch_crash_in;       /* fetched chunks left until a crash; 0 disables */
	int64_t busy_us;               /* maximum extra wakeup delay, modeling a slow CPU */
	int64_t start_us;              /* process start in virtual time */
	int64_t start_local_us;        /* process start on the node's clock */
	uint64_t epoch;                /* number of connections this process has had */
	unsigned link_mask;            /* bitmask of the peers it maintains links to */

	struct disk disk;                      /* persists across process restarts */
	struct disk backups[SIM_DISK_BACKUPS]; /* earlier copies of the disk */
	bool has_backup[SIM_DISK_BACKUPS];
	bool has_lost_entries;  /* a fault took some from its disk, which was not emptied since */
	bool untrusted_clock;   /* the clock violated the drift bound during this process */
	struct flood *flood;    /* active connection flood, or NULL */
	bool is_foreign;        /* replaced by another cluster's node (workloads/foreign_node.h) */
	struct disk saved_disk; /* the original disk, while is_foreign is set */
	struct cluster_config saved_config;
	bool countdown; /* the minority shutdown countdown is running */
	struct {
		enum drain_phase phase; /* requested from the HTTP thread */
		bool finished;          /* the HTTP thread has reported DRAIN_CLOSED */
		int64_t since_us;
		int64_t restart_us; /* delay between the exit and the next start */
	} drain;
	bool http_refusing; /* the HTTP listener is closed */
	bool transferring;  /* a leadership transfer is in progress */
};

/* Options of a simulation run: seed, tracing and overrides for the generated plan. */
struct sim_options {
	uint64_t seed;
	bool trace;        /* print an event trace to out */
	bool messages;     /* include every peer message in the trace */
	FILE *out;         /* destination of the trace */
	FILE *history;     /* receives the client history as JSON lines; may be NULL */
	int64_t length_us; /* length of the fault phase, or 0 to derive it from the seed */
	unsigned nodes;    /* cluster size, or 0 to derive it from the seed */
};

/* Counters for the calls of simulated MCP clients, as X(enum suffix, label in the report). */
#define SIM_CALL_MAP(X)                                           \
	X(ANSWERED, "answered")                                   \
	X(UNKNOWN, "outcome unknown")                             \
	X(RESPONSE_LOST, "response lost before a crash")          \
	X(UNKNOWN_AFTER_RESPONSE, "sent, but outcome unknown")    \
	X(UNAVAILABLE, "completed, result unavailable")           \
	X(FAILED, "failed")                                       \
	X(EXHAUSTED, "reached the failover limit")                \
	X(DIVERGED, "changed an elicitation after failover")      \
	X(UPSTREAM_FAILED, "upstream failed after executing")     \
	X(UPSTREAM_RESULT, "answered by an upstream")             \
	X(TIMED_OUT, "upstream timed out")                        \
	X(NOT_RUN, "reported as not run")                         \
	X(DENIED_PLAINLY, "denied at the first attempt")          \
	X(FAILED_BUT_RAN, "ran, and got an error that admits it") \
	X(RESENT, "resent with the same key")                     \
	X(REISSUED, "reissues that must not run")                 \
	X(JOINED, "given the outcome of a lost call")             \
	X(DISCARDED, "told that the result was discarded")        \
	X(RESULT_CUT, "delivered results cut")                    \
	X(JOURNAL_EVICTED, "journals evicted")                    \
	X(JOURNAL_EXPIRED, "journals expired on time")            \
	X(SESSION_TASK, "tasks in sessions")                      \
	X(CANCELLED, "cancelled")                                 \
	X(RESTARTED, "tool executions restarted")                 \
	X(RESUMED, "streams resumed")                             \
	X(ELICITATION, "elicitations")                            \
	X(POLICY_DENIED, "requests denied by a policy")           \
	X(POLICY_BLOCKED, "results blocked by a policy")          \
	X(GRANT_REFRESH, "grants refreshed")                      \
	X(KEY_ACCEPTED, "requests served with an API key")        \
	X(KEY_REJECTED, "requests rejected after a revocation")   \
	X(REVISION, "revisions committed")                        \
	X(REVISION_LOST, "commits that lost a race")              \
	X(REVISION_CHECKED, "responses compared with a revision") \
	X(SUBSCRIPTION, "changes of resource subscriptions")      \
	X(TOKENS_ISSUED, "tokens issued")                         \
	X(TABLE_WRITE, "increments and redemptions in a table")   \
	X(NOTES_SEEN, "notes compared with those written")        \
	X(NOTES_ABSENT, "told that files are absent")             \
	X(NOTES_LOST, "told that files were restored or lost")    \
	X(HANDOVER, "handovers of homes")                         \
	X(TASK, "tasks")
enum sim_call_counter {
#define SIM_CALL_ENUM(name, text) SIM_CALL_##name,
	SIM_CALL_MAP(SIM_CALL_ENUM)
#undef SIM_CALL_ENUM
	    SIM_CALL_COUNTERS
};

/* Counters collected during a simulation run. */
struct sim_stats {
	int64_t virtual_us;
	uint64_t events;
	uint64_t messages;
	uint64_t frames_relayed; /* peer channel data frames passed on by the leader */
	uint64_t ops_ok;
	uint64_t ops_fail;
	uint64_t ops_unknown;
	uint64_t reads_checked;    /* reads checked for quorum confirmation */
	uint64_t writes_checked;   /* writes checked for durability on a quorum */
	uint64_t histories;        /* histories checked for linearizability, one per run */
	uint64_t undecided;        /* histories whose check exhausted the step budget */
	uint64_t lin_steps;        /* total steps of the linearizability search */
	uint64_t events_delivered; /* events delivered to stream readers */
	uint64_t calls[SIM_CALL_COUNTERS];
	uint64_t commits;
	uint64_t elections;
	uint64_t orphaned;     /* followers notified that their leader had died */
	uint64_t takeovers;    /* elections won while the old leader was running and unaware */
	int64_t margin_min_us; /* minimum time from fencing the old leader's side to the election */
	uint32_t margins[SIM_MARGIN_BUCKETS]; /* histogram of fence margins; the last bucket is
	                                         unbounded */
	uint64_t snapshots;                   /* snapshots taken */
	uint64_t chunks_stored;               /* chunks written for local and fetched snapshots */
	uint64_t chunks_reused;               /* chunks unchanged since the previous snapshot */
	uint64_t chunks_read;                 /* chunks that fetches read from the local disk */
	uint64_t fetches;                     /* snapshot fetches started */
	uint64_t fetches_done;                /* snapshot fetches completed */
	uint64_t fetches_abandoned;           /* superseded by a newer snapshot, or canceled */
	uint64_t fetches_interrupted;         /* fetches ended by process exit */
	uint64_t membership_steps;            /* steps of membership changes */
	uint64_t standby_promotions;          /* standbys promoted to replace a voter */
	uint64_t membership_commands;         /* operator commands started or completed */
	uint64_t rejected_entries;            /* log entries too new for a node's release */
	uint64_t rejected_snapshots;          /* leader snapshots too new for a node's release */
	uint64_t rejected_starts; /* starts with on-disk state too new for the release */
	uint64_t old_copies;      /* runs in which a node started from when it was the only voter */
	uint64_t removals;        /* nodes that stopped after removal from the cluster */
	uint64_t faults[FAULT_KINDS]; /* faults injected, by kind */
};

/* The complete state of one deterministic simulation run. */
struct world {
	struct sim_options options;
	struct plan plan; /* the fault schedule */
	int64_t now_us;
	struct event_heap heap;
	struct node_wakeup wakeups[SIM_NODES_MAX]; /* indexed by node */
	struct prng random;                        /* PRNG for the simulator's own decisions */
	struct node nodes[SIM_NODES_MAX];
	unsigned n;                          /* node count: plan.nodes + plan.standbys */
	struct network *net;                 /* owned */
	struct clients *clients;             /* owned */
	struct sim_objects *objects;         /* owned */
	struct readers *readers;             /* owned */
	struct checks *checks;               /* owned */
	struct sim_operator *operator_state; /* owned */
	struct sim_http *http;               /* owned */
	struct tools *tools;                 /* owned */
	struct sim_upstreams *upstreams;     /* owned */
	struct callers *mcp_clients;         /* owned */
	struct grant_users *grant_users;     /* owned */
	struct appliers *appliers;           /* owned */
	struct key_holders *key_holders;     /* owned */
	struct denied_users *denied_users;   /* owned */
	struct sim_homes *homes;             /* owned */
	struct notes *notes;                 /* owned */
	struct note_takers *note_takers;     /* owned */
	struct reissuers *reissuers;         /* owned */
	struct table_users *table_users;     /* owned */
	struct login_clients *login_clients; /* owned */
	struct sim_subscribers *subscribers; /* owned */
	struct {
		bool seeds_are_due; /* FAULT_SEEDS has begun */
		bool has_seeds;     /* the first node has been given them */
		bool is_complete;   /* the cluster has had three voters */
	} growth;
	bool healed; /* the fault phase has ended */
	int64_t healed_us;
	int64_t settled_us;    /* when stable service resumed after healing, or 0 */
	bool untrusted_clocks; /* some node's clock violated the drift bound */
	uint64_t hash;         /* running hash of all events, to verify determinism */
	struct sim_stats stats;
	bool failed;
	char failure[SIM_FAILURE_MAX]; /* checker name and message of the first failure */
};

/* Create a simulation run for a plan, whose seed determines all random choices. The options and
 * plan are copied. Release the result with world_free(). */
struct world *world_new(const struct sim_options *options, const struct plan *plan);

/* Free a simulation run with its nodes, workloads and checkers. w may be NULL. */
void world_free(struct world *w);

/* Run the simulation until it ends or a check fails. Returns true if all checks passed; otherwise
 * w->failure describes the failure. */
bool world_run(struct world *w);

/* Schedule an event at virtual time at_us, or now if that time has passed. Events with equal times
 * run in scheduling order. enum event_type gives the meaning of a and b. */
void world_schedule(struct world *w, int64_t at_us, enum event_type type, uint64_t a, uint64_t b);
/* Schedule a node's next event loop iteration at virtual time at_us, replacing its pending wakeup.
 * INT64_MAX cancels the wakeup. */
void world_set_wakeup(struct node *node, int64_t at_us);

/* Mix an event and the current virtual time into the run's hash, which is used to verify
 * determinism. */
void world_hash_event(struct world *w, uint64_t kind, uint64_t a, uint64_t b);

/* Print one line of the simulation trace, if tracing is enabled. code is a short tag from the trace
 * legend. node is NULL for events that concern no single node. */
void world_trace(struct world *w, const struct node *node, const char *code, const char *fmt, ...)
    PRINTF(4, 5);

/* Return true if the run prints an event trace. */
bool world_is_tracing(const struct world *w);

/* Print the meaning of every trace tag and fault kind. */
void world_print_legend(FILE *out);

/* Fail the simulation run with a formatted message, prefixed by the checker's name. Only the first
 * failure is kept. */
void world_fail(struct world *w, enum check check, const char *fmt, ...) PRINTF(3, 4);

/* Derive an independent PRNG from a seed. Each use has its own stream_id, so that its draws do not
 * affect the others. */
struct prng world_derive_prng(uint64_t seed, uint64_t stream_id);

/* Return true with the given probability in percent, using one draw from p. */
bool world_chance(struct prng *p, unsigned percent);

/* Return the value of a node's drifting clock at virtual time world_us, in microseconds. */
int64_t clock_read(const struct node *node, int64_t world_us);
/* Return the value of a node's clock at virtual time world_us, caching it for repeated reads at the
 * same instant. */
int64_t clock_read_cached(struct node *node, int64_t world_us);

/* Return the virtual time at which a node's clock reaches local_us. */
int64_t clock_to_virtual(const struct node *node, int64_t local_us);
/* Record that a node's clock has violated the assumed drift bound, so that checkers skip the
 * guarantees that depend on it. */
void clock_mark_untrusted(struct node *node);

/* Set a node's clock drift from now on, in parts per million. A drift of more than 5000 ppm in
 * either direction marks the clock as untrusted. */
void clock_set_drift(struct node *node, int64_t drift_ppm);

/* Set a node's clock back as if it had stopped for us microseconds, and mark it as untrusted. */
void clock_stop_for(struct node *node, int64_t us);

#endif
