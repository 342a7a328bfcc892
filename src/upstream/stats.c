#include "upstream/stats.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "lib/base/array.h"
#include "mcp/catalog.h"
#include "upstream/auth/credentials.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/grants.h"
#include "upstream/config/needs.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/health.h"
#include "upstream/diagnostics/output.h"
#include "upstream/instance/calls.h"
#include "upstream/instance/login.h"
#include "upstream/instance/state.h"
#include "upstream/package/package.h"
#include "upstream/process/pool.h"

/* Derive the reported state. any_ready is true if an instance has completed its handshake. An
 * upstream that fails repeatedly is reported as failed even during a new start attempt. */
static enum upstream_state derive_state(const struct upstream *up,
                                        const struct upstream_stats *stats, bool any_ready)
{
	const bool listed =
	    upstream_list(up, MCP_GENERATION_SESSION, CATALOG_TOOL)->state != LIST_ABSENT;

	if (stats->processes > 0 && (any_ready || up->backoff.failures == 0))
		return listed ? UPSTREAM_UP : UPSTREAM_STARTING;
	if (up->config->scope == UPSTREAM_SCOPE_CLUSTER && !up->placed_here)
		return UPSTREAM_REMOTE;
	if (up->backoff.failures > 0)
		return UPSTREAM_FAILED;
	return listed ? UPSTREAM_IDLE : UPSTREAM_STARTING;
}

/* Sleeping instances have a client and no calls, and are too many to visit (instance/schedule.h).
 */
static bool count_instances(const struct upstream *up, struct upstream_stats *stats)
{
	const struct queue *const queues[] = {&up->awake, &up->dozing};
	bool any_ready = up->n_sleeping_ready > 0;
	struct call_survey survey = {0};

	stats->processes = stats->clients = (unsigned)up->n_sleeping_ready;
	for (size_t i = 0; i < ARRAY_LEN(queues); i++) {
		QUEUE_EACH (const struct instance, inst, queues[i], schedule.tick_link) {
			any_ready = any_ready || instance_is_ready(inst);
			stats->processes += instance_is_running(inst);
			stats->clients +=
			    inst->role == INSTANCE_ASSIGNED && instance_is_running(inst);
			instance_survey_calls(inst, &survey);
		}
	}
	stats->calls = survey.calls;
	stats->oldest_call_ms = survey.oldest_call_ms;
	stats->stalled_calls = survey.stalled_calls;
	stats->stalled_ms = survey.stalled_ms;
	if (survey.stalled_request_id != NULL)
		(void)snprintf(stats->stalled_request_id, sizeof stats->stalled_request_id, "%s",
		               survey.stalled_request_id);
	return any_ready;
}

/* Another node may have provided the lists, so the state alone does not show a hung handshake. A
 * client can make its own instance hang, so those are judged by their calls. */
static int64_t measure_start_ms(const struct upstream *up, enum upstream_state state,
                                bool any_ready)
{
	int64_t longest_ms = 0;

	if (any_ready && state != UPSTREAM_STARTING)
		return 0;
	QUEUE_EACH (const struct instance, inst, &up->unassigned, owner_link) {
		if (inst->role == INSTANCE_UNASSIGNED && instance_is_running(inst))
			longest_ms =
			    MAX(longest_ms, upstream_set_now_ms(up->set) - inst->started_ms);
	}
	return longest_ms;
}

static enum upstream_check fail_check(struct upstream_stats *stats, const char *error)
{
	(void)snprintf(stats->check_error, sizeof stats->check_error, "%.511s", error);
	return UPSTREAM_CHECK_FAILED;
}

enum upstream_check upstream_check_installation(struct upstream *up, struct upstream_stats *stats)
{
	AUTO_ERROR_LIST errors = {0};

	if (!up->program_found)
		needs_check_program(up->config, &errors);
	up->program_found = errors.n == 0;
	if (!up->program_found) {
		error_list_format(&errors, NULL, stats->check_error, sizeof stats->check_error);
		return UPSTREAM_CHECK_FAILED;
	}
	if (package_is_ready(up->package))
		return UPSTREAM_CHECK_SKIPPED;
	return stats->package.error[0] == '\0' ? UPSTREAM_CHECK_PENDING
	                                       : fail_check(stats, stats->package.error);
}

static enum upstream_check derive_check(struct upstream *up, struct upstream_stats *stats)
{
	/* Holding the node back would also take it away from the users of other upstreams. */
	if (upstream_refusal(up) != NULL)
		return UPSTREAM_CHECK_SKIPPED;
	/* A second process of a cluster-wide upstream must never start. */
	if (up->config->scope == UPSTREAM_SCOPE_CLUSTER && !up->placed_here)
		return upstream_check_installation(up, stats);
	if (up->backoff.failures > 0)
		return fail_check(stats, output_history_explain(up->output, up->backoff.reason));
	/* This holds a node back only if the upstream needs no login on another one. */
	if (up->config->needs_login && !upstream_set_is_trial(up->set) &&
	    login_may_be_wrong_key(up))
		return fail_check(stats,
		                  "it responds with HTTP 401: check the credentials in its entry");
	if (up->config->needs_login && !upstream_set_is_trial(up->set))
		return UPSTREAM_CHECK_SKIPPED;
	if (stats->list_failing_ms > 0 && (stats->tools > 0 || !up->has_listed))
		return fail_check(stats, stats->list_error);
	return up->has_listed ? UPSTREAM_CHECK_PASSED : UPSTREAM_CHECK_PENDING;
}

void upstream_get_stats(struct upstream *up, struct upstream_stats *stats)
{
	const struct catalog *entries = upstream_entries(up);
	const char *scratch = grants_find_shared_scratch(up->config);
	bool any_ready;

	memset(stats, 0, sizeof *stats);
	(void)snprintf(stats->name, sizeof stats->name, "%s", up->config->name);
	stats->tools = (uint32_t)catalog_count(entries, CATALOG_TOOL);
	stats->resources = (uint32_t)(catalog_count(entries, CATALOG_RESOURCE) +
	                              catalog_count(entries, CATALOG_TEMPLATE));
	stats->prompts = (uint32_t)catalog_count(entries, CATALOG_PROMPT);
	stats->conflicts = up->conflicts;
	stats->sandboxed = up->config->sandbox != NULL;
	(void)snprintf(stats->shared_scratch, sizeof stats->shared_scratch, "%s",
	               scratch == NULL ? "" : scratch);
	if (up->config->credentials != NULL) {
		const struct oauth_health *oauth =
		    credentials_oauth_health(up->config->credentials);

		(void)snprintf(stats->oauth_error, sizeof stats->oauth_error, "%s",
		               oauth->discovery_problem[0] != '\0' ? oauth->discovery_problem
		                                                   : oauth->request_problem);
	}
	if (up->config->login_problem != NULL)
		(void)snprintf(stats->oauth_error, sizeof stats->oauth_error, "%s",
		               up->config->login_problem);
	output_history_report(up->output, stats);
	if (up->is_refused)
		(void)snprintf(stats->last_error, sizeof stats->last_error, "%.255s",
		               up->backoff.reason);
	process_pool_get_stats(up, stats);
	package_get_stats(up->package, stats);
	any_ready = count_instances(up, stats);
	stats->state = derive_state(up, stats, any_ready);
	stats->starting_ms = measure_start_ms(up, stats->state, any_ready);
	health_tracker_report(up->health, upstream_set_now_ms(up->set), stats);
	stats->check = derive_check(up, stats);
}

/* A reason that is too long is cut between two of its causes if possible, and says so. */
static void abridge_skip(const json_t *skip, char *ret, size_t cap)
{
	static const char label[] = "skipped: ";
	static const char more[] = ". `doctor` on that node shows the rest";
	const json_t *breaks = skipped_breaks(skip);

	if ((size_t)snprintf(ret, cap, "%s%s", label, skipped_reason(skip)) < cap)
		return;
	for (size_t i = json_array_size(breaks); i-- > 0;) {
		const size_t end =
		    strlen(label) + (size_t)json_integer_value(json_array_get(breaks, i));

		if (end + sizeof more <= cap) {
			memcpy(ret + end, more, sizeof more);
			return;
		}
	}
}

void upstream_get_skipped_stats(const struct upstream_set *set, const char *name,
                                const json_t *skip, struct upstream_stats *stats)
{
	*stats = (struct upstream_stats){.state = UPSTREAM_FAILED,
	                                 .is_skipped = true,
	                                 .state_age_ms =
	                                     upstream_set_now_ms(set) - set->file->skipped_ms,
	                                 .latency.scale = SCALE_CALL};
	(void)snprintf(stats->name, sizeof stats->name, "%s", name);
	abridge_skip(skip, stats->last_error, sizeof stats->last_error);
	stats->check = fail_check(stats, skipped_reason(skip));
}
