/* Call records and the audit log. HTTP thread only.
 *
 * A call is recorded by the node that executes it, when its outcome is known (call/record.c). A
 * request that is denied, or fails before it becomes a call, is recorded by its entry node, in the
 * finalizer (transport/request.c). Without failures, each is thus recorded once in the cluster. A
 * retry that receives a stored response is not a new call. */
#ifndef GATEWAY_AUDIT_AUDIT_H
#define GATEWAY_AUDIT_AUDIT_H

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

#include "audit/call_record.h"

struct address_ranges;
struct audit_entry;
struct audit_log;
struct catalog_entry;
struct gateway;

/* Return a record with what a request and its context say about a call, and with this node's name.
 * It began at the monotonic time received_us and ends now. request and entry may be NULL. The
 * result points into both. */
struct call_record gateway_describe_call(const struct gateway *gw, const json_t *request,
                                         const struct catalog_entry *entry, int64_t received_us);

/* Report a finished call or a denial. Every record passes through this function. Returns false if
 * the audit log has dropped it. */
bool gateway_record_call(struct gateway *gw, const struct call_record *record);

/* --- The audit log (audit/log.c) ------------------------------------------------------------- */

/* Create a gateway's audit log, which has no file until gateway_configure_audit(). Returns NULL if
 * out of memory. */
struct audit_log *audit_log_new(struct gateway *gw);
/* Write what is pending, for a limited time, and free the log. The HTTP thread must have ended.
 * Accepts NULL. */
void audit_log_free(struct audit_log *log);
/* Start writing new records, and update the alarm. Called on every gateway tick. */
void audit_log_tick(struct audit_log *log);
/* Add a record to the recent calls and to the file, if any. Returns false if it was dropped. */
bool audit_log_record(struct audit_log *log, const struct call_record *record);
/* Return whether records go to a file or stdout, so that mutating calls need write-ahead records.
 */
bool audit_log_has_file(const struct audit_log *log);
/* Return the proxies that may report the address of a client. */
const struct address_ranges *audit_log_trusted_proxies(const struct audit_log *log);
/* Return whether mutating calls must be rejected because their records could not be written. */
bool audit_log_rejects_calls(const struct audit_log *log);

/* --- Write-ahead records (audit/write_ahead.c) ----------------------------------------------- */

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
