/* The alarm rule_ineffective names only the first such rule. A dry run of the rules in force warns
 * about all, but it is audited and needs a quorum, so it is made only if there is a reason. */
#include "node/confinement_check.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gateway/access/trimmed_rules.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "lib/os/clock.h"
#include "node/feature/problems.h"

#define WARNING_LABEL "warning: "
#define FINDINGS \
	WARNING_LABEL "@(rule *: tool * is not confined: *|in *, a rule does not confine a tool)"

enum { REQUEST_TIMEOUT_MS = 15000, POLL_MS = 100, POLLS_MAX = 600 };

/* Return the new JSON reply of the node, or NULL. */
static json_t *call_node(const struct control_request *request)
{
	AUTO_CONTROL_RESULT result = {0};

	return control_call(request, &result) == ST_OK ? json_parse(buf_view(&result.out)) : NULL;
}

/* Return the new result of `apply --check-all --dry-run --force`, or NULL. */
static json_t *dry_run(const char *data_dir, json_t *rules)
{
	json_auto_t *change = json_pack("{s:s, s:O, s:b, s:b, s:b}", "action", "apply", "rules",
	                                rules, "check_all", true, "dry_run", true, "force", true);
	char *text = json_dumps(change, JSON_COMPACT);
	char id[16];
	const char *args[] = {id, text};
	const struct control_request request = {data_dir, "revisions", args, 2, REQUEST_TIMEOUT_MS};
	json_t *reply;

	if (text == NULL)
		return NULL;
	(void)snprintf(id, sizeof id, "%d", (int)getpid());
	reply = call_node(&request);
	free(text);
	args[1] = "";
	for (int i = 0; i < POLLS_MAX && json_get_bool(reply, "pending"); i++) {
		sleep_ms(POLL_MS);
		json_decref(reply);
		reply = call_node(&request);
	}
	return reply;
}

/* Returns how many findings the dry run's report has. */
static size_t add_findings(const struct config_problems *problems, const char *data_dir,
                           json_t *rules)
{
	json_auto_t *reply = dry_run(data_dir, rules);
	char *report = xstrdup(json_get_str(reply, "report"));
	char *rest = report;
	size_t n = 0;

	for (const char *line = strsep(&rest, "\n"); line != NULL; line = strsep(&rest, "\n")) {
		if (fnmatch(FINDINGS, line, FNM_EXTMATCH) != 0)
			continue;
		config_problems_add(problems, PROBLEM_ERROR, 0, line + strlen(WARNING_LABEL));
		n++;
	}
	free(report);
	return n;
}

void confinement_check(json_t *list, const char *data_dir, json_t *rules)
{
	const struct config_problems problems = {
	    .list = list,
	    .setting = "mcp_rules_file",
	    .suggestion =
	        "such a rule does not grant the tool; correct it with `erlmcp-admin apply`"};
	json_auto_t *status = call_node(
	    &(struct control_request){data_dir, "cluster-status", NULL, 0, REQUEST_TIMEOUT_MS});
	const json_t *alarm =
	    json_find(json_object_get(status, "alarms"), "word", "rule_ineffective");
	/* Without its spaces, a rule can cover tools that the node has not compared it with. */
	json_auto_t *trimmed = trimmed_rules(rules, NULL);
	size_t n_found = 0;

	if (status == NULL) {
		config_problems_add(
		    &(struct config_problems){.list = list, .suggestion = "try again"},
		    PROBLEM_ERROR, 0, "cannot check the rules in force: the node sent no status");
		return;
	}
	if (json_is_object(trimmed) && (alarm != NULL || trimmed != rules))
		n_found = add_findings(&problems, data_dir, trimmed);
	if (alarm != NULL && n_found == 0)
		config_problems_add(&problems, PROBLEM_ERROR, 0, json_get_str(alarm, "text"));
}
