/* The policy engine of a plan with "policy 1", and the checks of CHECK_CALL_POLICY.
 *
 * It decides on each request to start a call at random, so a second request for the same call can
 * get another answer. It blocks every result of some calls. */
#ifndef SIM_WORKLOADS_POLICY_ENGINE_H
#define SIM_WORKLOADS_POLICY_ENGINE_H

#include "sim/world.h"

/* Start of the engine's URL. The index of the upstream follows. */
#define SIM_POLICY_URL "http://localhost/policy/"

/* Return the static body of the response to an evaluation request, or NULL for an HTTP error. */
const char *policy_engine_evaluate(struct world *w, const char *body);

/* Check the text that the client of a call in the ledger has received. Returns true if it reports a
 * denial or a blocked result. */
bool policy_engine_check_response(struct world *w, uint64_t call, const char *text);

#endif
