/* The changes that users make on the account page. HTTP thread only.
 *
 * A form has a CSRF token, an "action", which is save_secret, delete_secret, disconnect,
 * revoke_client or revoke_key, and a "target". save_secret also has the secrets
 * (personal_secret_field()). An action applies only to what belongs to the session's user. */
#ifndef NODE_FEATURE_ACCOUNT_ACTIONS_H
#define NODE_FEATURE_ACCOUNT_ACTIONS_H

#include "node/feature/sign_in/session.h"

/* Check and run the action of a POST request, and audit it. Responds, now or later, with an error
 * page or a redirect to the account page. */
void account_run_action(struct frontend *f, uint64_t connection, const struct http_request *request,
                        const struct browser_session *session);

/* Return the static sentence that tells a user without a session what their form has not done. */
const char *account_describe_lost_action(const struct http_request *request);

/* Send an error page with a link to the account page. */
void account_send_error(struct frontend *f, uint64_t connection, unsigned code,
                        const char *message);

#endif
