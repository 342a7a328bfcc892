/* Call records and the audit log. HTTP thread only.
 *
 * A call is recorded by the node that executes it, when its outcome is known (call/record.c). A
 * request that is denied, or fails before it becomes a call, is recorded by its entry node, in the
 * finalizer (transport/request.c). Without failures, each is thus recorded once in the cluster. A
 * retry that receives a stored response is not a new call. */
#ifndef GATEWAY_AUDIT_AUDIT_H
#define GATEWAY_AUDIT_AUDIT_H

#include <stdint.h>

#include "lib/base/address_range.h"
#include "lib/base/json.h"
#include "telemetry/audit/call_record.h"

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

/* Follows the path of the audit log in that of the records that exceed a user's share of it. */
#define AUDIT_OVERFLOW_SUFFIX ".overflow"
/* Likewise for those of mutating calls, which other records must not displace. */
#define AUDIT_MUTATING_SUFFIX ".overflow-mutating"

/* Create a gateway's audit log, which has no file until gateway_configure_audit(). */
struct audit_log *audit_log_new(struct gateway *gw);
/* Settings of the audit log (doc/operations/audit-log.md). */
struct audit_config {
	const char *path;    /* a file, "stdout", or "" for neither; must outlive the gateway */
	uint64_t file_bytes; /* size at which the file is rotated; 0 for never */
	unsigned files;      /* number of rotated files to keep */
	bool arguments;      /* include the redacted arguments of calls */
	bool reject;         /* reject mutating calls rather than drop their records */
	struct address_ranges trusted_proxies; /* whose X-Forwarded-For is believed */
};

/* Apply the settings and open the audit log, before the gateway starts serving. Returns ST_OK, or
 * ST_INVALID or ST_IO with a message in the cap bytes at error. */
CHECKED enum status gateway_configure_audit(struct gateway *gw, const struct audit_config *config,
                                            char *error, size_t cap);

/* Something that an operator has done. Strings are borrowed. */
struct admin_change {
	int64_t time_ms;    /* Unix time */
	const char *action; /* such as "drain" or "erlmcp_auth:create_key" */
	const char *via;    /* how it reached the node */
	const char *detail; /* what it applies to, or NULL; API keys in it are redacted */
	const char *reason; /* why it failed, or NULL */
	enum call_outcome outcome;
	const char *operator_name; /* who made it; NULL or empty if that is not known */
};

/* Add a change to the audit log. No allowance applies. May be called from any thread. */
void gateway_record_change(struct gateway *gw, const struct admin_change *change);

/* Append this node's recent audit lines that match filter (telemetry/audit/recent_calls.h) to b.
 * May be called from any thread. */
void gateway_find_recent_calls(struct gateway *gw, const json_t *filter, struct buf *b);

/* Return the number of records that were not written to the audit log. May be called from any
 * thread. */
uint64_t gateway_dropped_audit_records(const struct gateway *gw);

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
/* Return whether records may hold data from the arguments of calls. */
bool audit_log_has_arguments(const struct audit_log *log);
/* Return true once per hour for the access token of user that expires at the given Unix time. */
bool audit_log_is_new_login(struct audit_log *log, const char *user, int64_t expires_ms);
/* Return the proxies that may report the address of a client. */
const struct address_ranges *audit_log_trusted_proxies(const struct audit_log *log);
/* Return whether mutating calls must be rejected because their records could not be written. */
bool audit_log_rejects_calls(const struct audit_log *log);
/* Return whether a user's mutating calls must be rejected because more records of them could
 * rotate away recent ones. user is NULL for callers without a name. */
bool audit_log_rejects_user(struct audit_log *log, const char *user);

#endif
