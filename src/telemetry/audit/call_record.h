/* The record of one finished call or denied request, from which the audit log, the call metrics and
 * the traces are derived. Its JSON form is specified in doc/operations/audit-log.md. No I/O. */
#ifndef TELEMETRY_AUDIT_CALL_RECORD_H
#define TELEMETRY_AUDIT_CALL_RECORD_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"

/* How a call ended, or why a request was denied. */
enum call_outcome {
	CALL_OUTCOME_OK,
	CALL_OUTCOME_TOOL_ERROR, /* the tool returned a result with isError */
	CALL_OUTCOME_ERROR,      /* a JSON-RPC error, or the upstream failed or timed out */
	CALL_OUTCOME_CANCELED,   /* by the client; a mutating call may have taken effect */
	CALL_OUTCOME_UNKNOWN,    /* a mutating call may or may not have taken effect */
	CALL_OUTCOME_INVALID,    /* not executed: unknown target or session, or invalid arguments */
	CALL_OUTCOME_UNAVAILABLE, /* not executed: no quorum, or the node is overloaded */
	/* Denials, which were not executed either: */
	CALL_OUTCOME_UNAUTHENTICATED,
	CALL_OUTCOME_FORBIDDEN,
	CALL_OUTCOME_LIMITED,
	CALL_OUTCOME_COUNT
};

/* Return the static name of an outcome, such as "tool_error". */
const char *call_outcome_name(enum call_outcome outcome);
/* Return the outcome with the given name, or CALL_OUTCOME_COUNT if there is none or name is NULL.
 */
enum call_outcome call_outcome_parse(const char *name);

/* Return whether the outcome is a denial. */
static inline bool call_outcome_is_denial(enum call_outcome outcome)
{
	return outcome >= CALL_OUTCOME_UNAUTHENTICATED;
}

/* The methods of records that are not about an MCP request. */
#define RECORD_METHOD_ADMIN "(ADMIN)" /* an administrative change, which `tool` names */
#define RECORD_METHOD_LOGIN "(LOGIN)" /* the first use of an OAuth access token at a node */
#define RECORD_METHOD_TOKEN \
	"(TOKEN)" /* `tool` is "redeem", "refresh" or "revoke", and a login ID */

/* A finished call or a denied request. All pointers are borrowed, and NULL if not known. */
struct call_record {
	int64_t time_ms;     /* Unix time at which the recording node received the call */
	int64_t duration_us; /* from then until the outcome; negative if not known */
	const char *request_id;
	const char *user;
	const char *key_id;   /* public ID of the caller's API key */
	const json_t *groups; /* of the caller, as an array of strings */
	const json_t *scopes; /* likewise; only for a login */
	const char *address;  /* IP address of the client */
	const char *method;   /* JSON-RPC method; chosen by the client */
	const char *upstream; /* NULL if no upstream serves the target */
	/* The provider's own name for the tool or prompt, or the URI or template that it lists.
	 * Unless `listed` is set, the client chose it, and it is unfit for a metric label. */
	const char *tool;
	const char
	    *requested;   /* the client's name for a tool or prompt that is denied or unknown */
	const char *node; /* name of the node that executed or denied the call */
	/* Why it failed or was denied. It may hold secrets, so call_record_begin_json() omits it.
	 */
	const char *reason;
	const char *detail; /* what only operators are told in addition, such as a setting */
	const char *traceparent;
	const char *tracestate; /* not part of the JSON form */
	const json_t *request;  /* the JSON-RPC request with its context; not part of it either */
	enum call_outcome outcome;
	bool listed;       /* the target is in the catalog */
	bool unknown_name; /* it was rejected because there is no target of that name */
	bool key_revoked;  /* the caller has a key that was valid; not part of the JSON form */
	bool timed_out;    /* the provider gave up waiting; not part of the JSON form */
	bool unanswered;   /* that was for lack of a client's input; likewise */
	bool mutating;     /* the target is not known to be read-only */
	bool executed; /* a provider has or may have started the call; not part of the JSON form */
	/* Restored from the write-ahead copy after its node failed. There may be another record of
	 * the same call, so it is not counted in metrics. */
	bool recovered;
	/* The request was rejected, but an earlier attempt may have run. The JSON form has the
	 * outcome "unknown", and this record's outcome in "rejected". */
	bool may_have_run;
};

/* Longest string in the JSON form, in bytes before escaping. Longer ones are cut off with "...".
 * So is a list of groups or scopes, whose last element is then "...". */
enum { CALL_RECORD_TEXT_MAX = 256 };

/* Append the record to b as a single-line JSON object without its closing brace, so that the caller
 * can add members. Errors are recorded in the status of b. */
void call_record_begin_json(struct buf *b, const struct call_record *record);
/* Append arbitrary text to b as a JSON string of printable ASCII, cut off as described above. */
void call_record_put_string(struct buf *b, const char *value);
/* Like call_record_put_string(), but without a limit on the length. */
void call_record_put_text(struct buf *b, const char *text);
/* Append `,"NAME":VALUE` to b, exactly as call_record_begin_json() writes that member. value is
 * arbitrary text, or NULL for null. */
void call_record_put_member(struct buf *b, const char *name, const char *value);

/* Fill in *ret from the parsed JSON form, into which it then points. `listed` is not restored.
 * Returns false if json is not a record. */
bool call_record_decode(const json_t *json, struct call_record *ret);

/* Return "MESSAGE (request ID: ID)", the form in which errors quote their request, formatted in b.
 * Returns message itself if request_id is NULL or memory runs out. */
const char *call_record_quote_id(struct buf *b, const char *message, const char *request_id);

#endif
