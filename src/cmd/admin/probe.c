#include "cmd/admin/probe.h"

#include "node/cli/survey.h"

enum { PROBE_TIMEOUT_MS = 5000, PATIENT_ATTEMPTS = 3 };

void probe_nodes(struct survey *survey, bool is_patient)
{
	/* Any result will do, so SURVEY_FAILED also means that a node runs. */
	const struct remote_call call = {
	    .module = "erlang", .function = "node", .timeout_ms = PROBE_TIMEOUT_MS};

	(void)survey_ask(survey, &call);
	for (int attempt = 1; is_patient && attempt < PATIENT_ATTEMPTS; attempt++) {
		SURVEY_EACH (member, survey) {
			member->is_skipped = !member->has_timed_out;
			if (member->has_timed_out)
				member->outcome = SURVEY_NOT_ASKED;
		}
		(void)survey_ask(survey, &call);
	}
}
