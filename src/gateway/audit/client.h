/* What the audit log records about HTTP clients. HTTP thread only. */
#ifndef GATEWAY_AUDIT_CLIENT_H
#define GATEWAY_AUDIT_CLIENT_H

#include <stdint.h>

#include "gateway/core/state.h"
#include "lib/base/address.h"

struct authentication;
struct call_record;
struct http_head;

/* Store the address of a request's client in ret, as far as trusted proxies report it. */
void gateway_client_address(const struct gateway *gw, uint64_t connection,
                            const struct http_head *head, char ret[ADDRESS_TEXT_MAX]);
/* Return address_network() of that address, or 0 if it is unknown. */
uint64_t gateway_client_network(const struct gateway *gw, uint64_t connection,
                                const struct http_head *head);

/* Set the user, groups and key ID of a record, which then points into a. */
void gateway_describe_caller(const struct authentication *a, struct call_record *record);

/* Record the groups and scopes of an accepted OAuth access token, unless this node has done so
 * within the last hour. Does nothing for other credentials. */
void gateway_record_login(const struct authentication *a, const char *address,
                          const char *request_id);

/* Record that a request for the status page was denied: as "forbidden" if that is set, otherwise as
 * "unauthenticated". a->gateway must not be NULL. Stores the record's request ID in ret_id. */
void gateway_record_page_denial(const struct authentication *a, const char *address, bool forbidden,
                                char ret_id[REQUEST_ID_SIZE]);

struct frontend_request;

/* Handle TO_FRONTEND_TRUSTED_PROXIES, whose payload is the struct address_ranges that replaces the
 * setting http_trusted_proxies. */
void gateway_on_trusted_proxies(struct frontend_request *request);

#endif
