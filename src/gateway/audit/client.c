/* A proxy may add a header of its own after the client's. */
#include "gateway/audit/client.h"

#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/audit/log.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/frontend/requests.h"

void gateway_client_address(const struct gateway *gw, uint64_t connection,
                            const struct http_head *head, char ret[ADDRESS_TEXT_MAX])
{
	const struct address_ranges *trusted = audit_log_trusted_proxies(gw->audit);

	frontend_client_address(gw->frontend, connection, ret);
	for (size_t i = trusted->n == 0 ? 0 : head->n_headers; i > 0; i--) {
		const struct http_header *h = &head->headers[i - 1];

		if (http_text_iequals(&h->name, "x-forwarded-for") &&
		    !address_follow_forwarded(trusted, h->value.at, h->value.len, ret))
			return;
	}
}

void gateway_on_trusted_proxies(struct frontend_request *request)
{
	struct audit_log *log = gateway_of(request->frontend)->audit;

	memcpy(&log->config.trusted_proxies, request->payload, sizeof log->config.trusted_proxies);
	frontend_reply(request, ST_OK, NULL);
}

uint64_t gateway_client_network(const struct gateway *gw, uint64_t connection,
                                const struct http_head *head)
{
	char text[ADDRESS_TEXT_MAX];
	union address address;

	gateway_client_address(gw, connection, head, text);
	return address_parse(text, 0, &address) ? address_network(&address) : 0;
}

void gateway_describe_caller(const struct authentication *a, struct call_record *record)
{
	const struct user_identity *identity = &a->caller.identity;

	record->user = identity->user;
	record->groups = identity->groups;
	record->key_id = a->rejected_key_id[0] != '\0' ? a->rejected_key_id : identity->key_id;
	record->key_revoked = a->key_revoked;
}

void gateway_record_login(const struct authentication *a, const char *address,
                          const char *request_id)
{
	const struct user_identity *identity = &a->caller.identity;
	struct gateway *gw = a->gateway;
	struct call_record record;

	if (identity->user == NULL || identity->key_id != NULL ||
	    !audit_log_is_new_login(gw->audit, identity->user, identity->expires_ms))
		return;
	record = gateway_describe_call(gw, NULL, NULL, frontend_now_us(gw->frontend));
	gateway_describe_caller(a, &record);
	record.scopes = identity->scopes;
	record.request_id = request_id;
	record.address = address;
	record.method = RECORD_METHOD_LOGIN;
	(void)audit_log_record(gw->audit, &record);
}

void gateway_record_page_denial(const struct authentication *a, const char *address, bool forbidden,
                                char ret_id[REQUEST_ID_SIZE])
{
	struct gateway *gw = a->gateway;
	struct call_record record =
	    gateway_describe_call(gw, NULL, NULL, frontend_now_us(gw->frontend));

	gateway_next_request_id(gw, ret_id);
	record.request_id = ret_id;
	gateway_describe_caller(a, &record);
	record.reason = a->reason;
	if (record.reason == NULL)
		record.reason = forbidden ? "the caller is not an operator" : "no valid credential";
	record.address = address;
	record.method = "(PAGE)";
	record.outcome = forbidden ? CALL_OUTCOME_FORBIDDEN : CALL_OUTCOME_UNAUTHENTICATED;
	(void)gateway_record_call(gw, &record);
}
