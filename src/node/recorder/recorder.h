/* Flight recorder: a bounded on-disk log of this node's decisions and their reasons.
 *
 * Each line is one JSON object. There are two files: when the current one is full, it replaces the
 * older one. Each line carries CLOCK_BOOTTIME (boot_us), which orders the events of one host
 * exactly, and the wall-clock time (wall_ms).
 *
 * The member "event" gives the type. Events have "term" and "why" where those apply, and:
 *
 *   start        empty: 1 if the data directory belongs to no cluster
 *   clock        offset_us: the CLOCK_BOOTTIME of peer minus ours; error_us: its uncertainty
 *   member       the same; up: 0 if peer has been silent for silent_us; dead: 1 if it exited
 *   state        from, to, cause, leader, leader_term, counted, voters, lease_us, reachable, needed
 *   seen         peer reported the new state in "to"
 *   vote         peer: the candidate
 *   leader       peer: the leader, absent if there is none
 *   leader_dead  peer, the leader of term, has exited
 *   paused       span_us: duration of a stall of this process
 *   writes       up: 0 after serving for 1 s without a commit, 1 on recovery; span_us: the wait
 *   countdown    up: 1 if the minority shutdown countdown started, 0 if it was aborted
 *   shutdown     force: 1 if it stops the node
 *   alarm        up: 1 if raised, 0 if cleared
 *   set_aside    kept_in: the new name of the log directory
 *   stop         exit_code
 *   crash        recorded at the next start, with the time of the crash
 *   sync, fatal  nothing else */
#ifndef NODE_RECORDER_RECORDER_H
#define NODE_RECORDER_RECORDER_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/status.h"

enum { RECORDER_FILE_MAX = 1 << 20 }; /* bytes; the two files hold about 10,000 events */

struct recorder;

/* Open the flight recorder, the node's on-disk log of cluster events, appending to dir/flight.log.
 * Release *ret with recorder_close(). Returns ST_IO if the file is not writable, ST_LIMIT if the
 * path is too long, or ST_NOMEM. */
CHECKED enum status recorder_open(const char *dir, struct recorder **ret);

/* Wait for queued events to be written, then close and free the recorder. r may be NULL. */
void recorder_close(struct recorder *r);

/* Begin a flight recorder event with the given name, CLOCK_BOOTTIME and Unix timestamps. Add fields
 * with recorder_add_string() and recorder_add_int(), then call recorder_end(). Does nothing if r is
 * NULL. */
void recorder_begin(struct recorder *r, const char *event, int64_t boot_us, int64_t wall_ms);

/* Add a string field to the event started by recorder_begin(). r may be NULL. */
void recorder_add_string(struct recorder *r, const char *key, const char *value);

/* Add an integer field to the event started by recorder_begin(). r may be NULL. */
void recorder_add_int(struct recorder *r, const char *key, int64_t value);

/* Finish the current event and queue it as a single write. The file is not synced, so a machine
 * crash may lose the latest events. r may be NULL. */
void recorder_end(struct recorder *r);

/* Append to ret the in-memory event lines whose sequence number is at least from_seq. Returns the
 * from_seq to pass next time, or 1 if r is NULL. */
uint64_t recorder_read_recent(const struct recorder *r, uint64_t from_seq, struct buf *ret);

/* Read the flight recorder files in dir and append to ret the events at or after since_ms (Unix
 * time), oldest first, including those of earlier runs. A line truncated by a crash is skipped.
 * Returns ST_NOT_FOUND if dir has no flight.log, ST_LIMIT if ret is full, or ST_IO. */
CHECKED enum status recorder_read(const char *dir, int64_t since_ms, struct buf *ret);

/* Return the Unix time of the oldest event in the flight recorder files in dir, or 0 if there is
 * none. */
int64_t recorder_first_ms(const char *dir);

/* Likewise for the events in memory. r may be NULL. */
int64_t recorder_first_recent_ms(const struct recorder *r);

/* Extend lines, the output of recorder_read(), with newer events that exist only in memory because
 * the disk is stalled, full or missing. Events before since_ms (Unix time) are skipped. Returns
 * ST_LIMIT if lines is full, or ST_IO. */
CHECKED enum status recorder_read_unwritten(const struct recorder *r, int64_t since_ms,
                                            struct buf *lines);

#endif
