#include "sim/checkers/outcome.h"

#include <inttypes.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "sim/checkers/check.h"
#include "sim/workloads/tool.h"

static bool contains_any(const char *text, const char *const *phrases)
{
	for (; *phrases != NULL; phrases++) {
		if (strcasestr(text, *phrases) != NULL)
			return true;
	}
	return false;
}

static bool admits_execution(const struct outcome_reply *reply)
{
	static const char *const admissions[] = {"outcome unknown",
	                                         "may have taken effect",
	                                         "may have been executed",
	                                         "may still run",
	                                         "the call completed",
	                                         "the call ran",
	                                         NULL};

	return contains_any(reply->text, admissions);
}

/* Return whether a client may conclude that the call did not run. */
static bool denies_execution(const struct outcome_reply *reply)
{
	static const char *const denials[] = {"not executed", "did not run", NULL};
	const bool claims_nothing =
	    reply->status == 0 || reply->status == 502 || reply->status == 504;

	if (reply->ok)
		return false;
	if (contains_any(reply->text, denials))
		return true;
	return !claims_nothing && !admits_execution(reply);
}

/* After these statuses, clients send a call again without reading the text. */
static bool invites_repetition(unsigned status)
{
	return status == 401 || status == 404 || status == 429;
}

const char *outcome_violation(const struct outcome_reply *reply, unsigned runs)
{
	const bool must_be_cautious = runs > 0 && reply->attempt != OUTCOME_UNMARKED;
	/* A request can be rejected before its body is read. */
	const bool needs_id = reply->status == 200 || must_be_cautious;

	if (runs > 1)
		return "duplicate";
	if (reply->ok && runs == 0)
		return "lost";
	if (reply->attempt == OUTCOME_DENIED && runs > 0)
		return "permitted";
	if (reply->attempt == OUTCOME_DENIED && admits_execution(reply))
		return "warned";
	if (runs > 0 && denies_execution(reply))
		return "denied";
	if (must_be_cautious && invites_repetition(reply->status))
		return "repeatable";
	if (reply->id == OUTCOME_ID_OTHER || (reply->id == OUTCOME_ID_NULL && needs_id))
		return "unmatched";
	return NULL;
}

static enum outcome_attempt classify_attempt(const struct outcome_request *request, unsigned status)
{
	const enum sim_http_mark mark = sim_http_last_mark(request->conn);
	const bool is_rejected = request->lacks_access || invites_repetition(status);

	if (mark == SIM_MARK_FIRST && !request->follows_up && is_rejected)
		return OUTCOME_DENIED;
	if (mark == SIM_MARK_NONE && (request->follows_up || request->conn->attempts > 1))
		return OUTCOME_UNMARKED;
	return OUTCOME_MARKED;
}

/* The tool's own error may follow a note about lost state. */
static bool is_tool_failure(const char *text)
{
	return strstr(text, TOOL_FAILURE) == text ||
	       strstr(text, " The call's error: " TOOL_FAILURE) != NULL;
}

/* A node that is unavailable cannot tell whether a sessionless write is the reissue of a lost
 * call. It therefore warns even at the first attempt. */
static bool may_be_taken_for_reissue(const struct outcome_request *request, unsigned status)
{
	const struct http_text *method = http_header(&request->conn->request.head, "mcp-method");

	return method != NULL && status == 503;
}

/* A tool can start after the response, and a client can request the same call several times. The
 * ledger therefore counts the requests that must never run, as well as the duplicates. */
static void compare_with_ledger(const struct outcome_request *request, struct outcome_reply reply)
{
	struct world *w = request->conn->world;
	const struct ledger_entry *entry = tools_ledger_entry(w, request->call);
	const bool has_run = entry->runs + entry->not_run >= entry->requested;
	const char *warning = strstr(reply.text, "An earlier attempt of this call may have");
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);
	const char *violation;

	if (entry->tool->read_only)
		return;
	reply.attempt = classify_attempt(request, reply.status);
	if (reply.attempt == OUTCOME_DENIED && warning != NULL &&
	    may_be_taken_for_reissue(request, reply.status)) {
		buf_bytes(&plain, reply.text, (size_t)(warning - reply.text));
		reply.text = buf_text(&plain);
	}
	reply.ok = reply.ok || is_tool_failure(reply.text);
	violation = outcome_violation(&reply, has_run || (reply.ok && entry->runs > 0));
	if (violation != NULL)
		world_fail(w, CHECK_CALL_OUTCOME,
		           "%s: call %" PRIu64 " ran %u times, and got %u %s", violation,
		           request->call, entry->runs, reply.status, reply.text);
	else if (outcome_violation(&reply, 1) != NULL)
		tools_report_not_run(w, request->call);
	w->stats.calls[SIM_CALL_DENIED_PLAINLY] += reply.attempt == OUTCOME_DENIED;
	w->stats.calls[SIM_CALL_FAILED_BUT_RAN] += has_run && !reply.ok;
}

void check_outcome_text(const struct outcome_request *request, const char *text)
{
	compare_with_ledger(request, (struct outcome_reply){.text = text, .status = 200});
}

static enum outcome_id compare_id(const json_t *id, uint64_t expected)
{
	if (id == NULL || json_is_null(id))
		return OUTCOME_ID_NULL;
	if (json_is_integer(id) && (uint64_t)json_integer_value(id) == expected)
		return OUTCOME_ID_OWN;
	return OUTCOME_ID_OTHER;
}

void check_outcome(const struct outcome_request *request, unsigned status, const char *body)
{
	json_auto_t *message = json_loads(body, 0, NULL);
	const json_t *result = json_object_get(message, "result");
	const char *text = json_opt_str(json_object_get(message, "error"), "message");
	struct outcome_reply reply = {.text = body, .status = status};

	if (result != NULL) {
		text = json_opt_str(json_array_get(json_object_get(result, "content"), 0), "text");
		reply.ok = !json_is_true(json_object_get(result, "isError"));
	}
	if (text != NULL) {
		reply.text = text;
		reply.id = compare_id(json_object_get(message, "id"), request->id);
	}
	compare_with_ledger(request, reply);
}
