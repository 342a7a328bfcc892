/* The changes that users make on the account page. HTTP thread only.
 *
 * A form has a CSRF token, an "action", which is save_secret, delete_secret, disconnect,
 * revoke_client or revoke_key, and a "target". save_secret also has the secrets
 * (personal_secret_field()). An action applies only to what belongs to the session's user. */
#ifndef NODE_FEATURE_ACCOUNT_ACTIONS_H
#define NODE_FEATURE_ACCOUNT_ACTIONS_H

#include "node/feature/sign_in/session.h"

/* Check and run the action of a POST request that browser_session_admit() has admitted, and audit
 * it. Responds, now or later, with a result (sign_in/result.h). */
void account_run_action(struct frontend *f, uint64_t connection,
                        const struct http_request *request);

#endif
