/* Compares the settings that must match on all members, by the digests in their reports, and raises
 * ALARM_SETTINGS_DIFFER. It also reloads the one that changes whenever a host is replaced,
 * http_trusted_proxies, from erlmcp.env. Main loop only. */
#ifndef NODE_WATCH_SETTINGS_WATCH_H
#define NODE_WATCH_SETTINGS_WATCH_H

#include "replication/replica/report.h"

struct node;

/* The state of the comparison. Zero it before use. */
struct settings_watch {
	uint32_t digests[REPORT_SETTINGS_MAX]; /* this node's */
	uint8_t n_digests;
	bool follows_proxies;  /* http_trusted_proxies comes from erlmcp.env */
	uint32_t read_proxies; /* the digest of its value there, at the last check */
	bool is_reading;       /* a worker thread reads the file, and owns proxies_text */
	char *proxies_text;    /* its result; see settings_file_read_again() */
	int64_t checked_us;
	int64_t differs_us; /* since when a setting has differed, or 0 */
};

/* Compute the digests. Call it before the node joins the cluster, as that can take 100 ms. */
void settings_watch_init(struct node *n);

/* Update the alarm if that is due. Call on every loop iteration. now_us is monotonic time. */
void settings_watch_tick(struct node *n, int64_t now_us);

#endif
