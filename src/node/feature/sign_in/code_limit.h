/* Limits the false authorization codes that this node passes to the identity provider. Anyone can
 * send one, and each counts against the provider's rate limit, which refreshes need too.
 *
 * A code is charged before it is redeemed and refunded if it was genuine, so the limit also bounds
 * the false codes in flight. Separate budgets keep a flood from reaching what known browsers, known
 * networks and the first attempt of any other network need. HTTP thread only. */
#ifndef NODE_FEATURE_SIGN_IN_CODE_LIMIT_H
#define NODE_FEATURE_SIGN_IN_CODE_LIMIT_H

#include <stdint.h>

/* The budgets that a code has been charged to. Zero-initialize it. */
struct code_charge {
	uint64_t keys[4];
	unsigned n;
};

/* Charge the code of the sign-in with this state. network is the browser's address_network(), user
 * has signed in with that browser before or is NULL, and now_us is monotonic time. Returns false,
 * and charges nothing, if the code must not be redeemed now. */
bool code_limit_charge(struct code_charge *charge, const char *state, uint64_t network,
                       const char *user, int64_t now_us);

/* Undo a charge. */
void code_limit_refund(struct code_charge *charge);

/* Remember that a valid code or token has come from this address_network(). */
void code_limit_add_known_network(uint64_t network);

#endif
