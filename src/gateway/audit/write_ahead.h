/* Write-ahead audit records (doc/internals/decisions/0020-write-ahead-audit.md).
 *
 * Before a mutating call is dispatched, its record is stored under a key of one cluster-wide
 * session. A process deletes a key only if it has made a line for that call durable in its own log,
 * has counted that line as dropped, or knows that it has not dispatched the call. Any process may
 * therefore recover any key at any time; detecting failures only serves to avoid duplicates. */
#ifndef GATEWAY_AUDIT_WRITE_AHEAD_H
#define GATEWAY_AUDIT_WRITE_AHEAD_H

#include <stdbool.h>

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
