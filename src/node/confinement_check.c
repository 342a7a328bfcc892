#include "node/confinement_check.h"

#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "node/feature/problems.h"

enum { REQUEST_TIMEOUT_MS = 15000 };

void confinement_check(json_t *list, const char *data_dir)
{
	const struct config_problems problems = {
	    .list = list,
	    .setting = "mcp_rules_file",
	    .suggestion =
	        "such a rule does not grant the tool; correct it with `erlmcp-admin apply`"};
	const struct control_request request = {data_dir, "cluster-status", NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};
	json_auto_t *status =
	    control_call(&request, &result) == ST_OK ? json_parse(buf_view(&result.out)) : NULL;
	const json_t *alarm =
	    json_find(json_object_get(status, "alarms"), "word", "rule_ineffective");

	if (status == NULL)
		config_problems_add(
		    &(struct config_problems){.list = list, .suggestion = "try again"},
		    PROBLEM_ERROR, 0, "cannot check the rules in force: the node sent no status");
	else if (alarm != NULL)
		config_problems_add(&problems, PROBLEM_ERROR, 0, json_get_str(alarm, "text"));
}
