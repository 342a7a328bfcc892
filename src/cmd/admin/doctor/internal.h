/* Private declarations shared by the source files of `erlmcp-admin doctor`. */
#ifndef CMD_ADMIN_DOCTOR_INTERNAL_H
#define CMD_ADMIN_DOCTOR_INTERNAL_H

#include "cmd/admin/doctor/doctor.h"
#include "lib/base/json.h"
#include "node/cli/cli.h"

/* State of one `erlmcp-admin doctor` run. Each child process works on its own copy. */
struct doctor {
	struct cli *cli;
	const char *check;       /* name of the running check */
	const char *target_node; /* name of the node being checked, or "" */
	json_t *findings;     /* the running check's {check, level, text, remedy} objects; owned */
	json_t *all_findings; /* findings collected from all checks; owned */
	bool json;            /* print one JSON document at the end instead of text */
	bool public_only;     /* findings are for a bug report */
	int counts[3];        /* number of findings per severity level */
	int worst_level;      /* highest severity so far (DOCTOR_*) */
	bool node_up;         /* the local node responds */
	json_t *status;       /* the local node's `explain` output, or NULL if it is down; owned */
	json_t *different_settings; /* from start_settings_diagnose(), or NULL; owned */
	unsigned silence_ms; /* how long to wait for a node or name server that sends nothing */
	unsigned reachable_voters; /* voters that responded, including the local node */
};

/* Add a printf-style finding for the running check. level is DOCTOR_OK, DOCTOR_WARNING or
 * DOCTOR_FAILURE. remedy is the suggested fix, or NULL if no action is needed. */
void doctor_report(struct doctor *d, int level, const char *remedy, const char *fmt, ...)
    PRINTF(4, 5);

/* Return the name of the first voter whose connection with the local node was rejected, by either
 * side, for the given reason (such as "wrong_cookie"), or NULL if there is none. The name is
 * borrowed from d. */
const char *doctor_find_rejected_peer(const struct doctor *d, const char *reason);

/* The finding and suggested fix that are reported when a check does not finish. */
struct doctor_timeout_finding {
	const char *text;
	const char *remedy;
};
#define DOCTOR_PEER_REMEDY "start the host, or restore connectivity to it (RB-010)"
#define DOCTOR_DNS_REMEDY \
	"check that the DNS server is up and reachable; the host names are not the cause"
#define DOCTOR_DISK_STALL "the data directory's file system is not responding"
#define DOCTOR_DISK_STALL_REMEDY                                                         \
	"check the mount, the file server and the kernel log (dmesg); the node catches " \
	"up once the disk recovers"

/* Report the configuration's errors and warnings as findings in d. */
void doctor_check_config(struct doctor *d);

/* Check that the Erlang cookie is set and not weak, and that no peer has a different one. Adds
 * the results to d->findings. */
void doctor_check_cookie(struct doctor *d);

/* Check the permissions of the data directory, the log directory and the cookie file, and that
 * the node's user can use its files. Adds the results to d->findings. Changes the real user ID. */
void doctor_check_permissions(struct doctor *d);

/* Check free space, free inodes and fdatasync() latency on the data directory's file system. Adds
 * the results to d->findings. */
void doctor_check_disk(struct doctor *d);

/* Report the local node's cluster state or, if it does not respond, the state of its process. */
void doctor_check_node(struct doctor *d);

/* Report each active alarm of the local node as a failure. Alarms are only known while the node is
 * running. */
void doctor_check_alarms(struct doctor *d);

/* Check that the node's open file limit allows the configured number of HTTP connections. Adds the
 * results to d->findings. */
void doctor_check_limits(struct doctor *d);

/* Test the sandbox of upstream processes by attacking it from the inside. Adds the results to
 * d->findings. */
void doctor_check_sandbox(struct doctor *d);
/* Report each upstream for which the running node cannot connect accounts, obtain tokens or use a
 * granted path. */
void doctor_check_upstreams(struct doctor *d);

/* Warn if the running node knows of API keys that are in use and expire soon. */
void doctor_check_keys(struct doctor *d);

/* Have the running node check its identity provider and client secret, if it has them. */
void doctor_check_sign_in(struct doctor *d);
#define DOCTOR_SIGN_IN_REMEDY "see \"Sign-in failures\" in runbook RB-001"

/* Check that the host name of d->target_node resolves, and warn if the lookup is slow. Adds the
 * results to d->findings. */
void doctor_check_dns(struct doctor *d);

/* Report where the node listens or, if it is not running, check that its ports are free. Adds the
 * results to d->findings. */
void doctor_check_ports(struct doctor *d);

/* Check that the local Erlang port mapper (EPMD) responds, and that the node is registered with it
 * if it is running. Adds the results to d->findings. */
void doctor_check_epmd(struct doctor *d);

/* Report whether the running node's timing settings suit the round-trip times that it measures, and
 * whether its confirmed reads time out. Adds the results to d->findings. */
void doctor_check_timing(struct doctor *d);

/* Check the connectivity, version and clock offset of the peer d->target_node. Sets
 * d->reachable_voters to 1 if it is a voter and responds. Adds the results to d->findings. */
void doctor_check_peer(struct doctor *d);

/* If the local HAProxy closes its port while it is cut off, warn about each host whose node it
 * reaches, but not its HAProxy. Reports nothing without such an HAProxy. */
void doctor_check_proxy(struct doctor *d);

/* Check that enough voters responded to form a quorum. Must run after all peer checks have
 * finished. Adds the results to d->findings. */
void doctor_check_quorum(struct doctor *d);

#endif
