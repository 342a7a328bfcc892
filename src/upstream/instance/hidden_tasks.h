/* Stdio servers whose task tools work only in a process that is opened with server/discover.
 *
 * The official SDK fixes the generation of a process with its first request, and neither serves nor
 * declares the tasks extension after initialize. We cannot open every process with server/discover:
 * a server that hangs on it looks like one that starts slowly, and one that sends its own requests
 * for elicitation, sampling or roots cannot do so in 2026-07-28. So a node waits for evidence:
 *
 *   UNSEEN  Processes are opened with initialize. Those without a client are probed afterward.
 *   LIKELY  The probe, or the error of a tool, suggests tasks. That process restarts once it is
 *           idle, and new ones are opened with server/discover.
 *   FOUND   One has declared the extension. Processes use only 2026-07-28.
 *   NONE    One has not, or has failed to start. Processes are opened with initialize again.
 *
 * False evidence thus costs one restart. No call is repeated because of it. */
#ifndef UPSTREAM_INSTANCE_HIDDEN_TASKS_H
#define UPSTREAM_INSTANCE_HIDDEN_TASKS_H

#include "lib/base/json.h"

struct instance;

/* Return whether the instance's next process should be opened with server/discover. */
bool hidden_tasks_are_expected(const struct instance *inst);
/* Record the outcome of a handshake, or start the probe. `result` is the borrowed value of
 * CLIENT_EV_READY. */
void hidden_tasks_on_ready(struct instance *inst, const json_t *result);
/* Record evidence from this instance. It is stopped by a later tick. */
void hidden_tasks_suspect(struct instance *inst);
/* Look for evidence in the borrowed result of a tool call or, if is_result is false, its error. */
void hidden_tasks_on_response(struct instance *inst, const json_t *response, bool is_result);
/* Record that the instance has failed to start. Returns true if server/discover may be the cause,
 * in which case the caller starts it again. */
bool hidden_tasks_explain_failure(struct instance *inst);

#endif
