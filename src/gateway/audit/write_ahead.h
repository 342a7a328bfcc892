/* Write-ahead audit records.
 *
 * Before a mutating call is dispatched, its record is stored under a key of one cluster-wide
 * session. A process deletes a key only if it has made a line for that call durable in its own log,
 * has counted that line as dropped, or knows that it has not dispatched the call. Any process may
 * therefore recover any key at any time; detecting failures only serves to avoid duplicates.
 *
 * The call's journal cannot guarantee a record: it is read only while a client waits, can be
 * deleted or evicted, and does not say whether a line has reached a file. Syncing a local file
 * would add a disk write to each call, and lose the record with the disk. An event stream for each
 * node would serialize its appends, and one long call would hold back its trimming.
 *
 * The owner submits the key together with BEGIN, and dispatches when both are committed. After a
 * handoff, the new owner stores a key of its own. Once a second, each node with a working log
 * recovers the keys of processes that have not been serving for 1.5 s. Nodes take turns 3 s apart,
 * so normally only one does.
 *
 * The key never gets the outcome. If the owner dies before it has written its line, the only record
 * says "unknown". Calls that ended just before a crash are logged twice, as are those that are
 * pending in a restored backup. session_bytes_max bounds the pending records. */
#ifndef GATEWAY_AUDIT_WRITE_AHEAD_H
#define GATEWAY_AUDIT_WRITE_AHEAD_H

struct audit_entry;
struct audit_log;
struct call_record;

/* Called when a write-ahead record has been committed or abandoned. If may_run is false, the call
 * must not be dispatched. */
typedef void (*write_ahead_cb)(void *arg, bool may_run);

/* Store the record that other nodes log if this process fails before it has logged the call. done
 * is called later, unless the entry has been passed to write_ahead_finish() or
 * write_ahead_cancel(), one of which must eventually happen. The log must have a file. Never
 * returns NULL. */
struct audit_entry *write_ahead_begin(struct audit_log *log, const struct call_record *record,
                                      write_ahead_cb done, void *arg);
/* Return whether done has yet to be called. Returns false if entry is NULL. */
bool write_ahead_is_pending(const struct audit_entry *entry);
/* Release the entry of a call that this process has not dispatched. */
void write_ahead_cancel(struct audit_entry *entry);
/* Release the entry of a dispatched call. logged is the result of gateway_record_call(). */
void write_ahead_finish(struct audit_entry *entry, bool logged);
/* Return whether records of finished calls are about to be deleted. If the node stopped now, other
 * nodes would log those calls again. */
bool write_ahead_is_busy(const struct audit_log *log);

#endif
