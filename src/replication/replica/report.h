/* The status report that each member broadcasts in addition to its heartbeats, so that any node can
 * display every member's own status and alarms.
 *
 * Safety never depends on a report. Format version 1, big-endian:
 *
 *   u8 version, text16 release, then u64 each: uptime in ms, ms in the current state, sessions,
 *   client connections, free and total bytes of the data disk, duration of the last stall in ms,
 *   ms since it ended, stopping, draining, alarm count n;
 *   min(n, 8) * {text16 label, text16 message, u64 ms since raised};
 *   u8 1 if the member is held back, u32 working capabilities, u8 m, m * u32 setting digest
 *
 * If m is 0, at most the first byte of that last line is sent.
 *
 * Later releases may append fields, which older releases ignore. */
#ifndef REPLICATION_REPLICA_REPORT_H
#define REPLICATION_REPLICA_REPORT_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"
#include "replication/cluster/limits.h"

enum {
	REPORT_SOFTWARE_MAX = 32,        /* size of the software version string */
	REPORT_ALARMS_MAX = 8,           /* alarms included in full; any others are only counted */
	REPORT_ALARM_NAME_MAX = 40,      /* size of an alarm's name, as used in metric labels */
	REPORT_SETTINGS_MAX = UINT8_MAX, /* as many digests as the format can count */
	REPORT_BYTES_MAX = 16384         /* upper bound on the size of an encoded report */
};

/* Value of a numeric field of struct member_report that the sender could not determine. */
#define REPORT_UNKNOWN UINT64_MAX

/* An active alarm in a member's status report. */
struct report_alarm {
	/* from alarm_label(); unknown names from later releases are valid */
	char name[REPORT_ALARM_NAME_MAX];
	char text[ALARM_TEXT_MAX];
	uint64_t age_ms; /* time since the alarm was raised */
};

/* The status that a member periodically broadcasts to its peers. */
struct member_report {
	char software[REPORT_SOFTWARE_MAX];
	uint64_t uptime_ms;
	uint64_t state_ms;      /* time spent in the current cluster state */
	uint64_t sessions;      /* MCP sessions in the member's store */
	uint64_t clients;       /* open client connections */
	uint64_t disk_free;     /* free bytes in the data directory, or REPORT_UNKNOWN */
	uint64_t disk_size;     /* size of that file system in bytes, or REPORT_UNKNOWN */
	uint64_t paused_ms;     /* duration of the last process stall; 0 if there was none */
	uint64_t stopping;      /* 1 if shutdown was requested */
	uint64_t draining;      /* 1 if the member is draining; it should not become the leader */
	uint64_t paused_ago_ms; /* time since the last stall ended */
	uint64_t n_alarms;      /* number of active alarms; may exceed REPORT_ALARMS_MAX */
	struct report_alarm alarms[REPORT_ALARMS_MAX];
	bool awaits_upstreams; /* it is held back, by an upstream or otherwise
	                          (node/health/rollout.h) */
	uint32_t working;      /* a bit for each enum capability that works on it */
	uint8_t n_settings;    /* if 0, `working` is not reported either */
	uint32_t settings[REPORT_SETTINGS_MAX]; /* digests; see node/watch/settings_watch.h */
};

/* Return the number of valid entries in r->alarms. */
static inline size_t report_alarm_count(const struct member_report *r)
{
	return r->n_alarms < REPORT_ALARMS_MAX ? (size_t)r->n_alarms : REPORT_ALARMS_MAX;
}

/* Append the wire encoding of a status report to b. Check buf_status() for errors. */
void report_encode(const struct member_report *r, struct buf *b);

/* Decode a status report, ignoring trailing fields from later releases. Returns ST_MALFORMED if it
 * is truncated or invalid, or ST_UNSUPPORTED for another format version. *ret is unchanged on
 * failure. */
CHECKED enum status report_decode(const uint8_t *bytes, size_t len, struct member_report *ret);

#endif
