/* How the outcome of a form or a callback reaches the user. HTTP thread only.
 *
 * A page that answered such a request directly would repeat it when it is reloaded, and then
 * report on the repetition. The response is therefore a redirect to the account page, which reads
 * the current state, and shows the result only while that state does not contradict it.
 *
 * The browser's latest result travels in a sealed cookie, and the URL has only a random ID that
 * selects it. A link from elsewhere thus shows no result, and neither does an older history entry.
 *
 * The status 503 is the exception. It means that nothing has been done that cannot be repeated, so
 * it is sent at once, for a load balancer or a reload to try the same request on another node. Load
 * balancers also resend after 502 and 504, so any other failure of a server has the status 500. */
#ifndef NODE_FEATURE_SIGN_IN_RESULT_H
#define NODE_FEATURE_SIGN_IN_RESULT_H

#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"
#include "lib/web/cookie.h"

#define ACCOUNT_PATH "/account"

/* Why a callback is rejected if frontend_is_resend(). */
#define CALLBACK_RESENT \
	"a node of the gateway stopped responding, and may have used the provider's one-time code"

/* What a result says about the current state. The values are stored in cookies. */
enum result_claim {
	CLAIM_NOTHING, /* that could become false */
	CLAIM_SIGNED_OUT,
	CLAIM_NOT_OPERATOR,
	CLAIM_TOKEN_SAVED,
	CLAIM_NO_TOKEN,
	CLAIM_CONNECTED,
	CLAIM_NOT_CONNECTED, /* at or after since_ms */
};

/* An outcome, in words for a user. The strings are borrowed, and all but message may be NULL. */
struct page_result {
	unsigned status; /* of the page that shows it; 400 or more for a failure */
	enum result_claim claim;
	const char *upstream; /* that the claim is about */
	int64_t since_ms;     /* Unix time */
	const char *title; /* of a page of its own; without one, only the account page shows it */
	const char *message;
	const char *detail;  /* for an operator, such as the name of a setting; shown on request */
	const char *sign_in; /* the label of a button that signs in */
	bool is_warning;
};

/* Respond to a form or a callback. cookies are as in gateway/frontend/browser.h, but one fewer. */
void result_send(struct frontend *f, uint64_t connection, const struct page_result *result,
                 const struct cookie *cookies);

/* Return whether the URL of a request comes from result_send(), even if its result is gone. */
bool result_is_requested(const struct http_head *head);

/* Store the result that a request selects in *ret, and return a new reference that owns its
 * strings. Returns NULL, with *ret zeroed, if there is none. */
json_t *result_read(const struct http_head *head, struct page_result *ret);

/* Append a result to a page. */
void result_render(struct buf *html, const struct page_result *result);

/* Respond with a page that has only this result, which must have a title. */
void result_send_page(struct frontend *f, uint64_t connection, const struct page_result *result,
                      const struct cookie *cookies);

#endif
