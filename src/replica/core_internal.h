/* What core.c and core_actions.c share; nobody else includes it. */
#ifndef REPLICA_CORE_INTERNAL_H
#define REPLICA_CORE_INTERNAL_H

#include "base/prng.h"
#include "replica/core.h"
#include "replica/core_consistency.h"
#include "replica/core_resync.h"
#include "replica/failure_detector.h"
#include "replica/forward.h"
#include "replica/housekeeping.h"
#include "replica/leader_pending.h"
#include "replica/log_clock.h"
#include "replica/requests.h"

enum { MESSAGE_SUM_BYTES = 4 }; /* at the end of every member message */

/* First byte of a member message: which room it is for. */
enum member_channel {
	CHANNEL_CLUSTER = 'C',
	CHANNEL_RAFT = 'R',
	CHANNEL_FORWARD = 'F',
	CHANNEL_AUDIT = 'A',
	CHANNEL_REPORT = 'S',
};

/* A link that broke while something was being sent. */
struct late_down {
	char peer[NODE_NAME_MAX];
	uint64_t epoch;
};

/* An order of this node's operator at another node. */
struct order_wait {
	uint64_t id; /* 0: unused */
	int64_t deadline_us;
	core_order_cb cb;
	void *arg;
};

enum { ORDERS_MAX = 8 }; /* operators are few */

struct carried;

struct core_reports {
	struct core_report *items; /* MEMBERS_MAX of them, owned; NULL: nobody has said anything */
	int64_t next_us;           /* when this node tells of itself again */
};

struct core {
	struct core_config config;
	struct core_ops ops;
	struct consensus_disks disks; /* borrowed */
	struct cluster *cluster;
	struct consensus *consensus;
	struct store *store;
	struct watches *watches;   /* of the store */
	struct raft_view view;     /* last sample */
	uint64_t sampled;          /* consensus_moves() at that time */
	struct identity persisted; /* as it stands on the disk */
	enum core_disk disk_space; /* as last told */
	bool disk_gone;            /* what was stored was deleted under this process */
	bool disk_hangs;           /* it does not answer */
	int64_t disk_short_us;     /* this node has had no space in reserve since then; 0: it has */
	int64_t disk_full_us;      /* the same of a majority, while this node leads */
	int64_t performed_us;      /* how long the last step's actions took: some write durably */
	bool started;              /* consensus runs or has been asked to */
	bool dirty;                /* consensus may have changed since the last sample */
	bool closing;
	bool changing;                    /* a membership change is in flight */
	uint64_t origin;                  /* random per process: whom its sequences belong to */
	uint64_t seq;                     /* last origin sequence given out */
	struct requests requests;         /* of this node's clients */
	struct serve serve;               /* of this node as leader */
	struct housekeeping housekeeping; /* what is done without being asked */
	struct log_clock log_clock;       /* read by core_log_ms() */
	uint64_t too_old; /* member that was last told of as taking too old a state only */
	struct order_wait orders[ORDERS_MAX];
	struct carried *held[ORDERS_MAX]; /* of this node as leader: wait for a step's commit */
	int64_t held_us;                  /* when one was last held back */
	uint64_t noted_leader;            /* leader and term last told by CORE_LEADER */
	uint64_t noted_term;
	uint64_t noted_vote; /* vote and its term last told by CORE_VOTE */
	uint64_t noted_vote_term;
	bool refusing;            /* clients, at the last review */
	uint64_t reviewed_leader; /* leader and term then */
	uint64_t reviewed_term;
	int64_t review_us;                        /* next review for time's sake */
	struct failure_detector failure_detector; /* how steadily the members' heartbeats come */
	bool sending; /* inside ops.send, possibly deep inside libraft */
	size_t n_downs;
	struct late_down downs[MEMBERS_MAX]; /* told to the cluster in the next turn */
	char stranger[NODE_NAME_MAX];        /* the same; "": none. It speaks again. */
	struct core_audit audit;             /* comparing the members */
	struct core_full full;               /* ... and waiting for those who start over */
	struct core_reports reports;         /* what members say of themselves */
	struct buf out;                      /* one outgoing member message */
	struct buf note;                     /* text of an event */
};

/* core_links.c */
void core_tell_downs(struct core *c);
void core_tell_stranger(struct core *c);

/* core_links.c: low half of XXH3-64 over the channel byte and the room's message */
uint32_t core_checksum(const uint8_t *bytes, size_t len);

/* core_actions.c */
void core_perform(struct core *c, const struct cluster_actions *actions);
void core_note_vote(struct core *c);
bool core_persist(struct core *c); /* the identity; false: it failed, which is fatal */

/* core.c */
void core_sample(struct core *c);
void core_step(struct core *c, const struct cluster_event *ev);
struct cluster_event core_cluster_event(struct core *c, enum cluster_event_type type);
void core_emit(struct core *c, const struct core_event *ev);
void core_send(struct core *c, const char *peer, enum member_channel channel, enum traffic traffic,
               const uint8_t *bytes, size_t len);
CHECKED enum status core_start_consensus(struct core *c, bool bootstrap, const char **why);

/* core_requests.c: once a turn */
void core_send_writes(struct core *c, int64_t now_us);
void core_send_reads(struct core *c, int64_t now_us);
void core_review_requests(struct core *c, int64_t now_us);

/* core.c: the log's time now, in milliseconds: what this node would stamp as the leader */
int64_t core_log_ms(struct core *c);

/* core_links.c. NULL: no such member. */
const char *core_member_name(const struct core *c, uint64_t raft_id);
const char *core_leader_name(const struct core *c);
void core_forward(struct core *c, const char *peer, const struct forward *f, enum traffic traffic);

/* core_actions.c: raise or end an alarm about this node or its cluster. */
void core_alarm(struct core *c, enum alarm alarm, bool up, const char *text);

/* core_disk.c: raise and end the alarm about it */
void core_note_disk(struct core *c, bool majority_full, bool own_short);

/* core_reports.c */
void core_reports_step(struct core *c, int64_t now_us);
int64_t core_reports_deadline_us(const struct core *c);
void core_take_report(struct core *c, const char *peer, const uint8_t *bytes, size_t len);

/* core_membership.c */
void core_take_order(struct core *c, const struct asker *from, const uint8_t *bytes, size_t len);
void core_take_ordered(struct core *c, const struct forward *f);
void core_review_orders(struct core *c, bool closing);
int64_t core_orders_deadline_us(const struct core *c);

/* core_housekeeping.c */
void core_housekeeping(struct core *c, int64_t now_us);
void core_take_present(struct core *c, uint64_t raft_id, const struct forward *f);

/* core_serve.c: the leader's answers */
void core_take_forward(struct core *c, const char *peer, const uint8_t *bytes, size_t len);
void core_note_read(struct core *c, const struct asker *from);
void core_propose(struct core *c, const struct asker *from, const uint8_t *bytes, size_t len);
void core_proposed(void *arg, uint64_t tag, enum status st, uint64_t index, const uint8_t *result,
                   size_t len);
void core_confirmed(struct core *c, uint64_t term, uint64_t round);
void core_drop_stale_asks(struct core *c);
void core_open_round(struct core *c);

#endif
