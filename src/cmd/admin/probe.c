#include "cmd/admin/probe.h"

#include "node/cli/survey.h"

enum { PROBE_TIMEOUT_MS = 5000 };

void probe_nodes(struct survey *survey)
{
	/* Any result will do, so SURVEY_FAILED also means that a node runs. */
	const struct remote_call call = {
	    .module = "erlang", .function = "node", .timeout_ms = PROBE_TIMEOUT_MS};

	(void)survey_ask(survey, &call);
}
