/* One running node: the core joined with sockets, disk, log and endpoints. Shared by the files of
 * this room that touch the world; nobody else includes it. */
#ifndef NODE_NODE_INTERNAL_H
#define NODE_NODE_INTERNAL_H

#include <stdatomic.h>

#include "api/host.h"
#include "base/buf.h"
#include "channel/server.h"
#include "config/config.h"
#include "config/limits.h"
#include "config/log.h"
#include "consensus/storage.h"
#include "control/server.h"
#include "erlang/net/net.h"
#include "frontend/frontend.h"
#include "metrics/metrics.h"
#include "node/commit_watch.h"
#include "node/data_watch.h"
#include "node/host_stats.h"
#include "node/http_watch.h"
#include "node/identity_file.h"
#include "node/jobs.h"
#include "node/node.h"
#include "node/path_watch.h"
#include "node/peer_states.h"
#include "node/recorder.h"
#include "os/loop.h"
#include "os/sd_notify.h"
#include "replica/core.h"
#include "replica/state.h"

struct explain_decision;

/* Loading, as other threads see it: what does not change, and how much was read. */
struct progress {
	struct cluster_status cluster;
	uint64_t cluster_id; /* 0: none */
	atomic_uint_fast64_t done;
	atomic_uint_fast64_t all; /* 0: not known yet */
};

struct standing_alarm {
	enum alarm alarm;
	char peer[NODE_NAME_MAX]; /* about whom; empty: nobody in particular */
	char text[ALARM_TEXT_MAX];
	int64_t since_ms; /* wall clock */
};

struct node {
	struct loop *loop;
	const struct node_config *config;
	struct log *log;
	struct recorder *recorder; /* flight recorder */
	struct identity_file identity;
	struct storage *storage;
	struct core *core;
	struct state *state; /* what clients and operators use of it */
	struct api_host api; /* ... the functions; set when everything is open */
	struct net *net;
	struct control *control;
	struct notify *manager;  /* service manager; NULL: nobody wants to be told */
	struct clients *clients; /* NULL: no client channel */
	struct frontend *frontend;
	struct catalog *catalog;   /* what MCP clients find here; HTTP's thread changes it */
	json_t *own_offers;        /* names of what this node itself has for them; owned */
	struct programs *programs; /* ... and who answers for it; NULL: nobody */
	struct servers *servers;   /* ... of others; NULL: none */
	struct skills *skills;     /* the same; from the operator's folder */
	struct skills *runbooks;   /* the same; from the release's */
	struct mcp *mcp;           /* NULL: no HTTP */
	struct live *dashboard;
	struct frontend_counts served; /* what it told last */
	struct progress progress;
	int64_t load_us;  /* how long loading took */
	struct jobs jobs; /* evaluations under way */
	struct metrics metrics;
	struct disk_figures disk;
	struct data_watch data;
	struct path_watch paths;
	struct http_watch http_watch;
	struct {
		struct cluster_status cluster;
		struct raft_view raft;
	} seen; /* the last sample for metrics and health: too large for a stack */
	struct upstream_figures *upstreams; /* of MCP servers of others; owned */
	size_t n_upstreams;
	bool upstream_fails;  /* the alarm stands */
	int64_t sync_look_us; /* when the members' progress was last looked at, after a heal */
	int64_t render_us;    /* how long the last scrape took */
	struct standing_alarm alarms[ALARMS_MAX];
	size_t n_alarms;
	int64_t cpu_us;     /* node_cpu_us() when it told of itself last */
	int64_t paused_ms;  /* the last time that the process did not run; 0: none */
	int64_t resumed_us; /* when that ended */
	struct peer_states peer_states;
	struct commit_watch commits;
	int64_t started_us;                /* CLOCK_BOOTTIME */
	int64_t served_us;                 /* first time this process served; 0: not yet */
	struct explain_decision *decision; /* the last one, owned; NULL: none yet */
	char leader[NODE_NAME_MAX];        /* as last logged */
	bool countdown_over;               /* a minority's countdown ended in a dry run */
	bool running;                      /* it came up */
	bool closed;                       /* everything was told to close */
	bool stopping_now;                 /* a stop was asked for */
	unsigned stop_waits;               /* looks at the evaluations under way since then */

	bool lost_disk;                 /* marked so in its directory: it waits to be admitted */
	bool reset;                     /* restart as a new, empty incarnation when stopped */
	char reset_why[ALARM_TEXT_MAX]; /* what made that necessary */
	int exit_code;
};

/* clock.c: the real clocks and randomness */
int64_t node_now_us(void *arg);
int64_t node_wall_ms(void *arg);
uint64_t node_random(void *arg);
/* CPU time that this thread has used. */
int64_t node_cpu_us(void);

/* events.c: what happened, told to the log and the flight recorder */
/* The cluster's state is newer than what this node takes: say so, with the remedy. */
void node_refused(struct node *n);

void node_log_start(struct node *n);
void node_on_core_event(void *arg, const struct core_event *ev);
/* A member is not reached: what is missing, for who reads the log first. */
void node_on_waiting(void *arg, const char *peer, const char *why);

/* report.c: as core_ops has it */
void node_report(void *arg, struct member_report *ret);

/* node_links.c: the network, and what it tells the core. False: told to the log. */
bool node_open_net(struct node *n);

/* stop.c: leave in good order with this exit code */
void node_stop(struct node *n, int exit_code, const char *why);

/* functions.c: what the functions of api/ work on */
void node_open_functions(struct node *n);

/* client_endpoint.c: the client channel, when there is to be one. False: told to the log. */
bool node_open_clients(struct node *n);

/* endpoints.c: control socket and calls of other nodes */
void node_on_control(void *arg, uint64_t id, const char *verb, const char *const *args,
                     size_t n_args);
void node_on_call(void *arg, const struct net_call *call);

#endif
