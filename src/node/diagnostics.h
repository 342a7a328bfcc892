/* The node's side of crash reports and of `erlmcp-admin bug-report`. Functions that take a node run
 * on its loop. */
#ifndef NODE_DIAGNOSTICS_H
#define NODE_DIAGNOSTICS_H

#include "lib/base/buf.h"

struct log;
struct node;
struct node_config;

/* Declare the members' names and the alarms' titles public (lib/os/public_log.h). Borrows config.
 */
void diagnostics_allow_phrases(const struct node_config *config);

/* Report crashes and hangs of this process from now on. Call it once, on the main thread. */
void diagnostics_install(const struct node_config *config, struct log *log);

/* If the previous process left a crash report, add it to the flight recorder and raise
 * ALARM_CRASHED. Call it before this process records any event. */
void diagnostics_announce_crash(struct node *n);

/* Raise an alarm if other hosts could connect with a guessed cookie. Call once at startup, because
 * the cookies change only with a restart. */
void diagnostics_announce_weak_cookie(struct node *n);

/* End the quarantines whose time is up, raise or clear the alarms about what the node refuses, and
 * clear ALARM_CRASHED once it is a day old. Call it periodically. */
void diagnostics_update_alarms(struct node *n);

/* Append the report files of a kind, "crash" or "hang", to b, newest first. Blocks on the disk. */
void diagnostics_read_reports(const char *data_dir, const char *kind, struct buf *b);

/* Append a part of a bug report to b: "version", "settings", "log", "crash" or "hang", which are
 * public, or "status" or "metrics", which the caller must filter. arg is the node. Returns false
 * for any other name, or if the part is on a disk that hangs. */
bool diagnostics_read_part(void *arg, const char *part, struct buf *b);

#endif
