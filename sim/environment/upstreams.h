/* The upstreams of a simulated cluster: their configuration file and their faults.
 *
 * Nodes run the production upstream/ and mcp/client/ code. The simulator replaces what is below it:
 * the file (upstreams.c), child processes (subprocess.c) and the HTTP client (http_client.c). The
 * plan's upstreams are named u1, u2 and so on. */
#ifndef SIM_ENVIRONMENT_UPSTREAMS_H
#define SIM_ENVIRONMENT_UPSTREAMS_H

#include "sim/world.h"

struct upstream_set;

/* The "timeout" of every upstream, which is short so that calls reach it within a run. */
enum { SIM_UPSTREAM_TIMEOUT_US = 2000000 };
/* Start of every Mcp-Session-Id that an HTTP upstream assigns. The server's ID follows. */
#define SIM_UPSTREAM_SESSION "upstream-session-"

/* What has happened to one upstream. Times are virtual, and 0 for never. */
struct sim_upstream {
	unsigned revision;      /* number of changes to its entry */
	int removals;           /* active faults that remove its entry */
	int outages;            /* active faults that make its HTTP server refuse connections */
	int64_t disrupted_us;   /* last start or end of a fault that may fail its calls */
	int64_t state_reset_us; /* last start or end of a fault that may discard its state */
};

/* All upstreams of a run. Servers, processes and requests are kept until its end, because
 * deliveries and checkers refer to them. */
struct sim_upstreams {
	struct prng random;
	struct sim_upstream list[SIM_UPSTREAMS_MAX];
	unsigned file_version; /* number of changes to the configuration file, plus 1 */
	struct queue servers;  /* struct sim_server */
	uint64_t last_server_id;
	struct queue processes; /* struct subprocess */
	struct queue requests;  /* HTTP requests that are open */
	struct queue closed_requests;
};

/* Create the upstreams of the run's plan. Only one run at a time may have them, because the
 * configuration file is global. Release them with sim_upstreams_free(). */
struct sim_upstreams *sim_upstreams_new(struct world *w);
/* Free the upstreams with their servers, processes and requests. No node may be running. */
void sim_upstreams_free(struct sim_upstreams *all);
/* Load the configuration file for a starting node. Returns NULL if the plan has no upstreams. */
struct upstream_set *sim_upstreams_open(struct node *node);
/* Start (delta 1) or end (delta -1) a fault of an upstream. Returns false if f is no such fault. */
bool sim_upstreams_apply_fault(struct world *w, const struct plan_fault *f, int delta);
/* End all faults of upstreams. */
void sim_upstreams_heal(struct world *w);
/* Return whether a fault of this upstream may have failed a call since since_us. */
bool sim_upstream_disrupted_since(const struct world *w, unsigned upstream, int64_t since_us);

/* subprocess.c */

/* Kill each process of a stdio upstream with a probability of one half. */
void sim_processes_crash(struct world *w, unsigned upstream);
/* Kill the processes whose watchdog has missed its heartbeats. Called every SIM_NET_TICK_US. */
void sim_processes_tick(struct world *w);
/* Free all processes of a run. */
void sim_processes_free(struct sim_upstreams *all);

/* http_client.c */

/* Reset all connections to an HTTP upstream. */
void sim_requests_reset(struct world *w, unsigned upstream);
/* Free all HTTP requests to upstreams of a run. */
void sim_requests_free(struct sim_upstreams *all);

#endif
