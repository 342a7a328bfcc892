#include "node/feature/audit/query.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/node_lines.h"
#include "node/cli/survey.h"
#include "node/feature/audit/search.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/recent_calls.h"

/* Return the value of an option as the filter needs it, or NULL after saying what is expected. */
static json_t *parse_value(const struct cli_given_flag *flag, const char *key, size_t *ret_skip)
{
	const char *value = flag->value;

	if (strcmp(key, "until") == 0)
		return node_lines_parse_until(value, ret_skip);
	if (strcmp(key, "since") == 0)
		return node_lines_parse_time(flag->name, value);
	if (strcmp(key, "limit") == 0)
		return node_lines_parse_number(flag->name, value, 1, RECENT_CALLS_LIMIT_MAX);
	if (strcmp(key, "outcome") != 0 || call_outcome_parse(value) != CALL_OUTCOME_COUNT)
		return json_text(value);
	(void)fprintf(stderr, "erlmcp-admin: --outcome %s: expected one of", value);
	for (unsigned i = 0; i < CALL_OUTCOME_COUNT; i++)
		(void)fprintf(stderr, " %s", call_outcome_name((enum call_outcome)i));
	(void)fprintf(stderr, "\n");
	return NULL;
}

/* Returns false after printing an error. */
static bool check_period(const json_t *filter)
{
	const char *since = json_get_str(filter, "since");
	const char *until = json_opt_str(filter, "until");

	if (until == NULL || strcmp(since, until) < 0)
		return true;
	(void)fprintf(
	    stderr, "erlmcp-admin: the period from %s until %s is empty; give an earlier --since\n",
	    since, until);
	return false;
}

bool query_parse_filter(const struct cli *c, json_t *filter, size_t *ret_skip)
{
	for (size_t i = 0; i < c->n_flags; i++) {
		const struct cli_given_flag *flag = &c->flags[i];
		const char *key = flag->name + strlen("--");

		if (strcmp(key, "request-id") == 0)
			key = "request_id";
		if (flag->value != NULL &&
		    json_object_set_new(filter, key, parse_value(flag, key, ret_skip)) != 0)
			return false;
	}
	if (cli_flag_is_set(c, "--admin"))
		(void)json_object_set_new(filter, "method", json_string(RECORD_METHOD_ADMIN));
	return check_period(filter);
}

void query_records(struct node_lines *list, struct survey *survey, const json_t *filter)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *argument = survey_json_argument(&arena, filter);

	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_calls",
	                                               .function = "recent",
	                                               .args = &argument,
	                                               .n_args = 1,
	                                               .timeout_ms = SEARCH_REPLY_TIMEOUT_MS});
	node_lines_add(list, survey);
}

void query_report_unreachable(const struct survey *survey, const json_t *names)
{
	for (size_t i = 0; i < json_array_size(names); i++)
		survey_report_member(survey, json_string_value(json_array_get(names, i)), "calls");
}
