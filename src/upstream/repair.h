/* Notices that something an upstream in service lacked has arrived on the node. HTTP thread only.
 *
 * A sandbox grants only the paths that exist when its process starts, so the processes are replaced
 * when another one appears. An upstream that could not start for lack of its program, directory or
 * token file is tried again without waiting for its backoff. Skipped entries are the subject of
 * upstream_set_retry_files(). */
#ifndef UPSTREAM_REPAIR_H
#define UPSTREAM_REPAIR_H

struct upstream_set;

/* Note which granted paths are absent, for each upstream whose settings are new. Call it before
 * their first process starts. */
void repair_note_absent_grants(struct upstream_set *set);

/* Look again for what the upstreams lacked, and restart those that now have it. */
void repair_check(struct upstream_set *set);

#endif
