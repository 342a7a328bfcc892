/* Simplified Raft model for testing the cluster module. It implements elections with pre-vote,
 * libraft's rule that a follower with a leader rejects votes, a log of terms and configurations,
 * and leadership transfer.
 *
 * Only the term, the vote and the log survive a restart. Each AppendEntries message carries the
 * leader's whole log, because the model covers leadership and commitment rather than
 * performance. */
#ifndef SIM_RAFT_H
#define SIM_RAFT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/prng.h"
#include "replication/cluster/raft_view.h"

enum {
	SIM_LOG_MAX = 288,        /* lets a follower lag by more than CAUGHT_UP_LAG_MAX */
	SIM_CONFIGS_MAX = 64,     /* enough configurations for the longest test */
	SIM_ELECTION_US = 150000, /* minimum election timeout; the maximum is twice this */
	SIM_HEARTBEAT_US = 25000,
	SIM_NO_CONFIG = -1, /* marks a log entry that is not a configuration */
};

/* A configuration in the Raft model: the members and the membership plan in progress. */
struct sim_config {
	size_t n;
	struct raft_member members[MEMBERS_MAX];
	struct raft_plan plan;
};

/* Table of immutable Raft configurations, shared by all nodes. Log entries refer to them by
 * index. */
struct sim_configs {
	size_t n;
	struct sim_config list[SIM_CONFIGS_MAX];
};

/* A log entry in the Raft model. It carries no command data. */
struct sim_entry {
	uint64_t term;
	int config; /* index into sim_configs, or SIM_NO_CONFIG */
};

/* Copy a Raft configuration into the shared table and return its index. */
int sim_configs_add(struct sim_configs *configs, const struct sim_config *config);

enum sim_raft_type {
	SIM_REQUEST_VOTE,
	SIM_VOTE_RESULT,
	SIM_APPEND,
	SIM_APPEND_RESULT,
	SIM_TIMEOUT_NOW
};

/* A request or reply in the Raft model. from and to are Raft IDs. */
struct sim_raft_message {
	enum sim_raft_type type;
	uint64_t from;
	uint64_t to;
	uint64_t term;
	bool pre_vote;
	bool disrupt;  /* leadership transfer: vote even if there is a leader */
	bool granted;  /* the vote was granted */
	size_t last;   /* last index in log[], or the match index in a reply */
	size_t commit; /* leader's commit index */
	struct sim_entry log[SIM_LOG_MAX];
};

/* The state of one server in the Raft model. */
struct sim_raft {
	struct sim_configs *configs;
	uint64_t id;
	/* Persistent state */
	uint64_t term;
	uint64_t voted_for;
	size_t last; /* the log consists of log[1..last] */
	struct sim_entry log[SIM_LOG_MAX];
	bool votes_as_learner; /* as in deliver_vote_request(): it may have missed its promotion */
	bool disk_full;        /* the follower stores no new entries */
	size_t unstored;       /* entries that a slow disk has not stored yet */
	/* Volatile state */
	bool started;
	enum raft_role role;
	uint64_t leader_id;
	int64_t timer_us;     /* time of the last leader contact or election start */
	int64_t timeout_us;   /* randomized election timeout */
	int64_t heartbeat_us; /* time of the leader's next heartbeat */
	bool pre_vote;        /* the candidate is in the pre-vote phase */
	bool disrupt;         /* a leadership transfer started this election */
	size_t commit;
	uint64_t transfer_to; /* target of the leadership transfer, or 0 for none */
	int64_t transfer_end_us;
	struct {
		uint64_t id;
		bool granted;
		size_t match;
		int64_t contact_us;
	} peers[MEMBERS_MAX]; /* in the order of the latest configuration */
	struct prng random;
	void (*send)(void *arg, const struct sim_raft_message *m);
	void *arg;
};

/* Initialize a stopped server with an empty log. configs must outlive it. The caller must set
 * r->send and r->arg before starting it. */
void sim_raft_init(struct sim_raft *r, uint64_t id, struct sim_configs *configs, uint64_t seed);
/* Simulate a crash: stop the server and reset its volatile state, keeping the term, vote and
 * log. */
void sim_raft_crash(struct sim_raft *r);

/* Write the configuration with index config as the first log entry, unless the log already has
 * entries. */
void sim_raft_bootstrap(struct sim_raft *r, int config);

/* Start the server as a follower, using its persistent state. */
void sim_raft_start(struct sim_raft *r, int64_t now_us);

/* Run the election, heartbeat and transfer timers. If abstain is set, no election is started. */
void sim_raft_tick(struct sim_raft *r, int64_t now_us, bool abstain);

/* Process a Raft message. If abstain is set, RequestVote and TimeoutNow are ignored. */
void sim_raft_receive(struct sim_raft *r, int64_t now_us, bool abstain,
                      const struct sim_raft_message *m);
/* Append an entry to the leader's log. config is a configuration index or SIM_NO_CONFIG. Returns
 * false if the server is not the leader or is transferring leadership. */
bool sim_raft_append(struct sim_raft *r, int config);

/* Start a leadership transfer to the server with Raft ID `to`. Does nothing unless r is the
 * leader. */
void sim_raft_transfer(struct sim_raft *r, int64_t now_us, uint64_t to);
/* Return the latest configuration in the log, committed or not, or NULL if there is none. */
const struct sim_config *sim_raft_config(const struct sim_raft *r);

/* Store the server's Raft state in *ret, as input for the cluster module. *ret is zeroed if the
 * server is stopped. */
void sim_raft_view(const struct sim_raft *r, int64_t now_us, struct raft_view *ret);

#endif
