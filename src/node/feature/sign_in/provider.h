/* Adds I/O to src/auth/sign_in: keeps the provider's metadata and keys current, and runs exchanges
 * with it. HTTP thread only. */
#ifndef NODE_FEATURE_SIGN_IN_PROVIDER_H
#define NODE_FEATURE_SIGN_IN_PROVIDER_H

#include "auth/identity/user.h"
#include "auth/sign_in/exchange.h"
#include "gateway/frontend/frontend.h"
#include "lib/http/io/fetch.h"

/* Anyone can start a sign-in, so those have a limit apart from that of rechecks. */
enum idp_purpose { IDP_SIGN_IN, IDP_RECHECK, IDP_PROBE, IDP_PURPOSES };

/* An exchange in progress. Embed it, zero-initialized, and initialize its exchange. */
struct idp_call {
	struct sign_in_exchange exchange;
	enum idp_purpose purpose; /* set by idp_call_start() */
	/* Private. */
	void (*on_done)(struct idp_call *call, enum sign_in_step outcome);
	int64_t deadline_us;
	struct http_fetch fetch;
	struct queue link;
};

/* Start the discovery if there is a provider. options and has_rules are as for struct
 * oidc_provider. Returns ST_OK or ST_NOMEM. */
CHECKED enum status idp_open(struct frontend *f, struct uv_loop_s *loop, const json_t *options,
                             bool has_rules);
/* Advance the discovery and the waiting calls. Call it on every tick. */
void idp_tick(void);
/* Stop all requests, before the loop ends. The calls' owners must still close them. */
void idp_close(void);

/* Return the provider, of which there must be one. */
struct oidc_provider *idp_provider(void);

/* Run a call for at most timeout_ms. on_done is called once, later, with its outcome, and may close
 * and free the call. Returns false instead if too many calls are running or the thread is stopping.
 * Close the call in either case. */
bool idp_call_start(struct idp_call *call, enum idp_purpose purpose, int64_t timeout_ms,
                    void (*on_done)(struct idp_call *call, enum sign_in_step outcome));

/* Cancel a call if it is running, and free what it owns. Accepts a zeroed one. */
void idp_call_close(struct idp_call *call);

/* Return whether oidc_allow admits a user, by the provider's groups or those of the rules file.
 * email is the verified address, or "". */
bool idp_allows(struct frontend *f, const struct user_identity *identity, const char *email);

/* Return a static explanation of why idp_allows() has returned false. */
const char *idp_explain_refusal(const struct user_identity *identity);

#endif
