/* Authorization of clients that attach to an existing call, to resume it or as a task. Their
 * request does not name the call's target, so it is taken from the journal and checked against the
 * current rules and the credential of the new request. */
#ifndef GATEWAY_CALL_AUTHORIZE_H
#define GATEWAY_CALL_AUTHORIZE_H

#include "gateway/call/call.h"

/* Check that a subscriber that has attached to an existing call may use its target. If not, end it
 * and return false. If the target is not known yet, the check is left to
 * gateway_call_authorize_waiting(). */
bool gateway_call_authorize(struct subscriber *s);

/* Make the checks that were waiting for the call's BEGIN event, which has just been applied. */
void gateway_call_authorize_waiting(struct gateway_call *call);

#endif
