/* Runs a call on a provider of this node, and receives what the provider reports. */
#ifndef GATEWAY_CALL_EXECUTE_H
#define GATEWAY_CALL_EXECUTE_H

#include "gateway/call/call.h"

/* Start executing the call on this node, with the provider of its catalog entry. */
void gateway_call_dispatch(struct gateway_call *call);

#endif
