/* Accounting of the memory of pending requests. */
#include "gateway/core/retained.h"

#include "gateway/core/state.h"
#include "gateway/limits/quota.h"
#include "mcp/footprint.h"

void retained_charge_bytes(struct retained *r, struct gateway *gw, size_t bytes)
{
	retained_release(r);
	*r = (struct retained){.gateway = gw, .bytes = bytes};
	gw->request_budget.stats.used += bytes;
}

void retained_charge(struct retained *r, struct gateway *gw, json_t *message)
{
	retained_charge_bytes(r, gw, footprint_of(message));
}

void retained_assign(struct retained *r, struct quota_account *account, bool is_call)
{
	(void)quota_ref(account);
	quota_add(account, QUOTA_REQUEST_BYTES, (int64_t)r->bytes);
	quota_add(account, QUOTA_CALLS, is_call);
	quota_add(r->account, QUOTA_REQUEST_BYTES, -(int64_t)r->bytes);
	quota_add(r->account, QUOTA_CALLS, -(int64_t)r->is_call);
	quota_unref(r->account);
	r->account = account;
	r->is_call = is_call;
}

enum principal_limit retained_exceeded_limit(const struct retained *r)
{
	if (r->is_call && !quota_within(r->account, QUOTA_CALLS, 1))
		return PRINCIPAL_LIMIT_CALLS;
	return quota_within(r->account, QUOTA_REQUEST_BYTES, r->bytes)
	           ? PRINCIPAL_LIMIT_NONE
	           : PRINCIPAL_LIMIT_REQUEST_BYTES;
}

void retained_release(struct retained *r)
{
	retained_assign(r, NULL, false);
	if (r->gateway != NULL)
		r->gateway->request_budget.stats.used -= r->bytes;
	*r = (struct retained){.gateway = NULL};
}

bool retained_fits(const struct retained *r)
{
	return r->gateway == NULL || budget_admits(&r->gateway->request_budget, r->bytes, 0);
}
