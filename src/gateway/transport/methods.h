/* The method table, and the only place where calls start. */
#ifndef GATEWAY_TRANSPORT_METHODS_H
#define GATEWAY_TRANSPORT_METHODS_H

#include <stddef.h>

struct mcp_method;
struct mcp_request;

/* Return the method table entry for a parsed request. Batches, GET, DELETE and unknown methods have
 * entries too, so the result is never NULL. */
const struct mcp_method *method_find(const struct mcp_request *request);

/* PHASE_DISPATCH: start the call that the request resolved to, or run the handler of its method. */
void method_dispatch(struct mcp_request *request);

/* Return the static name of the known method that the start of an unparsed body names, or NULL. It
 * is only a hint for crash reports. */
const char *method_peek(const void *body, size_t len);

#endif
