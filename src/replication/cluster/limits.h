/* Limits and timeouts of the cluster module. */
#ifndef REPLICATION_CLUSTER_LIMITS_H
#define REPLICATION_CLUSTER_LIMITS_H

enum {
	/* nine voters plus standbys; the reachability matrix grows quadratically */
	MEMBERS_MAX = 16,
	NODE_NAME_MAX = 256,         /* an Erlang node name is at most 255 bytes */
	STATUS_REASON_MAX = 640,     /* fits a sentence with five names of Kubernetes pods */
	ALARM_TEXT_MAX = 1024,       /* fits a problem, its remedy and a few member names */
	CLUSTER_MESSAGE_MAX = 16384, /* twice a bootstrap record with 16 long names */
	IDENTITY_FILE_MAX = 8192,    /* fits 16 members with maximum-length names */

	QUORUM_SIZE_MAX = 1000,   /* a larger ERLMCP_QUORUM_SIZE must be a typo */
	OUTBOX_ACTIONS_MAX = 256, /* fits one step's messages and alarms for 15 peers */
	/* the remaining slots are reserved for actions that cannot be dropped */
	OUTBOX_SENDS_MAX = 128,
	/* fits 15 bootstrap records and 15 heartbeats, with headroom */
	OUTBOX_BYTES_MAX = 1 << 18,

	/* relative drift of two clocks that are each off by 200 ppm */
	CLOCK_DRIFT_DIVISOR = 2500,
	/* leases tolerate a 1% clock rate difference, far above real drift */
	LEASE_DRIFT_DIVISOR = 100,
	IDLE_TICK_US = 100000, /* maximum interval between steps on an idle node */
	/* a process unreachable for this long is treated as failed */
	PROCESS_TIMEOUT_US = 2000000,
	/* bootstrap, admission and rejection messages are resent after this plus a round trip */
	RESEND_INTERVAL_US = 200000,
	/* seed lists are exchanged this often while a node is empty */
	HELLO_INTERVAL_US = 500000,
	CHANGE_INTERVAL_US = 100000, /* retry interval for a membership change */
	/* a leadership transfer completes or aborts within this time plus these round trips */
	TRANSFER_INTERVAL_US = 300000,
	TRANSFER_ROUND_TRIPS = 3,
	/* a partial partition this long justifies a leadership transfer */
	TRANSFER_DELAY_US = 5000000,
	/* lag behind the majority's disks that a healthy disk never reaches */
	SLOW_DISK_US = 200000,
	/* slowness must last this long to trigger a leadership transfer */
	SLOW_DISK_GRACE_US = 2000000,
	SLOW_DISK_ALARM_US = 60000000, /* keeps the alarm visible after leadership has moved */
	/* a connection rejection expires; retries occur several times a second */
	REJECTION_TTL_US = 3000000,
	/* a connection to every member is attempted within this time */
	REJECTION_CONFIRM_US = 1000000,
	CAUGHT_UP_LAG_MAX =
	    256,            /* a follower at most this many entries behind counts as caught up */
	NONMEMBERS_MAX = 4, /* non-members tracked at a time; joins are rare */
	NONMEMBER_TTL_US =
	    10000000,   /* retention of a disconnected non-member; longer than a restart */
	VOTERS_MIN = 3, /* fewest voters that tolerate a failure */
	/* reply to an operator command, with quorum counts and warnings */
	CHANGE_TEXT_MAX = 1536,
	/* delay before reporting lost disks; outlasts a bootstrap or admission */
	DISKS_LOST_US = 5000000,
	CLOCK_SKEW_MAX_US = 2000000, /* wall clock skew alarm threshold; NTP stays well below it */
	CLOCK_JUMP_ALARM_US = 60000000, /* how long a clock jump alarm stays active */
	/* wait before a round is sent to all members; several LAN round trips */
	ROUND_HEDGE_US = 2000,
	APPLY_STALL_US = 1000000, /* entries missing for this long are not merely in transit */
	DISK_STALL_US = 5000000,  /* outlasts a transient disk pause or space shortage */
	/* in promise durations: one to expire, one for a split vote, one more */
	DISAGREE_GRACE_PERIODS = 3,
	PAUSE_THRESHOLD_US = 150000, /* a longer gap between steps is a stall; see IDLE_TICK_US */
	LATE_HEARTBEATS = 4,      /* missed heartbeats after which a member is reported as late */
	ROW_AGE_MAX_MS = 3600000, /* ages on the wire saturate at one hour */
};

#endif
