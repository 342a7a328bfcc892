/* Adds I/O to src/auth/sign_in: keeps the provider's metadata and keys current, and runs exchanges
 * with it. HTTP thread only. */
#ifndef NODE_FEATURE_SIGN_IN_PROVIDER_H
#define NODE_FEATURE_SIGN_IN_PROVIDER_H

#include "auth/identity/user.h"
#include "auth/sign_in/exchange.h"
#include "gateway/frontend/frontend.h"
#include "lib/http/io/fetch.h"

struct gateway;

/* Anyone can start a sign-in, so those have a limit apart from that of rechecks. */
enum idp_purpose { IDP_SIGN_IN, IDP_RECHECK, IDP_PROBE, IDP_PURPOSES };

/* An exchange in progress. Embed it, zero-initialized, and initialize its exchange. */
struct idp_call {
	struct sign_in_exchange exchange;
	enum idp_purpose purpose; /* set by idp_call_start() */
	int64_t wait_ms;          /* for which the latest response has asked to wait, or 0 */
	/* Private. */
	void (*on_done)(struct idp_call *call, enum sign_in_step outcome);
	int64_t deadline_us;
	struct http_fetch fetch;
	struct queue link;
};

/* Start the discovery if there is a provider. options and allow, the parsed oidc_options and
 * oidc_allow, are borrowed. Returns ST_OK or ST_NOMEM. */
CHECKED enum status idp_open(struct frontend *f, struct uv_loop_s *loop, const json_t *options,
                             const json_t *allow);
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

/* Return who may sign in, borrowed until the current callback returns: "signIn" of the access
 * rules, or else oidc_allow. Returns NULL if there is neither, or the rules cannot be loaded. */
const json_t *idp_allow_list(const struct gateway *gw);

/* Return ST_OK if that list admits a user, by the provider's groups or those of the rules. email is
 * the verified address, "" or NULL. Otherwise, set *ret_reason to a static text and return
 * ST_REFUSED, or ST_AGAIN if this node cannot tell, which must not end a login. */
CHECKED enum status idp_admit(const struct gateway *gw, const struct user_identity *identity,
                              const char *email, const char **ret_reason);

#endif
