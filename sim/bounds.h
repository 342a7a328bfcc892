/* Limits and timing constants of the simulator. */
#ifndef SIM_BOUNDS_H
#define SIM_BOUNDS_H

enum {
	SIM_VOTERS_MAX = 9,         /* largest supported cluster */
	SIM_STANDBYS_MAX = 2,       /* lets one standby join while another leaves */
	SIM_NODES_MAX = 11,         /* voters plus standbys */
	SIM_CLIENTS_MAX = 22,       /* two clients per node */
	SIM_SESSIONS = 6,           /* kept small so that clients contend for sessions */
	SIM_UPSTREAMS_MAX = 4,      /* upstream MCP servers per run */
	SIM_DISK_BACKUPS = 2,       /* disk backups kept for the restore fault */
	SIM_PLAN_MAX = 64,          /* faults per run; more add no coverage */
	SIM_QUEUE_MAX = 8192,       /* packets queued in one direction of a connection */
	SIM_OPS_MAX = 65536,        /* client operations per run */
	SIM_INDEX_MAX = 1 << 20,    /* log entries per run */
	SIM_TERMS_PER_INDEX = 8,    /* entries of different terms tracked at one log index */
	SIM_FAILURE_MAX = 512,      /* buffer size for a checker's failure message */
	SIM_WAKEUP_MIN_US = 5,      /* minimum wakeup latency of a node's event loop */
	SIM_WAKEUP_MAX_US = 60,     /* maximum wakeup latency of a node's event loop */
	SIM_NET_TICK_US = 50000,    /* interval for checking idle timeouts and reconnects */
	SIM_CLIENT_GAP_US = 120000, /* maximum delay between two operations of a client */
	SIM_EFFECTS_MAX = 64,       /* a crash or stall triggers within this many side effects */
	SIM_HEAL_US = 15000000,     /* deadline for all nodes to serve again after healing */
	SIM_SERVING_US = 2000000,   /* uninterrupted service required to count as recovered */
	SIM_QUIET_US = 3000000,     /* observation period after recovery */
	SIM_SETTLED_US = 8000000,   /* a fault-free majority must serve after this long */
	SIM_CLIENT_TIMEOUT_US = 7000000, /* client timeout; longer than the request timeout */
	SIM_TERMS_MAX = 1 << 16,         /* Raft terms per run */
	SIM_LIN_STEPS = 4000000,         /* step budget of the linearizability search (1-2 s) */
	SIM_MARGIN_BUCKETS = 128,        /* buckets in the fence margin histogram */
	SIM_MARGIN_BUCKET_US = 10000,    /* bucket width; finer than the guaranteed fence margin */
	SIM_RTT_MAX_MS = 250,            /* longest supported round-trip time */
	SIM_DRIFT_MAX_PPM = 4900,        /* keeps any two clock rates within 1% of each other */
};

/* The defaults of heartbeat_ms, of election_ms and detection_ms, and of peer_idle_timeout_ms. */
enum {
	SIM_DEFAULT_HEARTBEAT_MS = 50,
	SIM_DEFAULT_ELECTION_MS = 1000,
	SIM_DEFAULT_PEER_IDLE_TIMEOUT_MS = 3000,
	SIM_SHORT_PEER_IDLE_TIMEOUT_MS = 2000, /* in the other schedules */
};

#endif
