/* A sign-in that has started. It exists only as a sealed cookie, so anonymous requests cost the
 * cluster no state, any node can complete it, and no other browser can. */
#ifndef AUTH_SIGN_IN_PENDING_H
#define AUTH_SIGN_IN_PENDING_H

#include "auth/sign_in/exchange.h"
#include "auth/vault/keyring.h"

enum {
	SIGN_IN_DATA_MAX = 2700, /* bytes that a sign-in can carry, which the cookie limits */
	PENDING_LIFETIME_MS = 600000,
};

struct pending_sign_in {
	struct sign_in_secrets secrets;
	bool for_client; /* data is the authorization server's, rather than a path to return to */
	uint8_t data[SIGN_IN_DATA_MAX];
	size_t len;
	unsigned slot; /* which of the browser's cookies it came from; not sealed */
};

/* Give a sign-in new secrets, and append its cookie's value to out. now_ms is Unix time. Returns
 * ST_OK, ST_IO without randomness, or an error of keyring_seal(). */
CHECKED enum status pending_sign_in_seal(struct pending_sign_in *pending,
                                         const struct keyring *keyring, int64_t now_ms,
                                         struct buf *out);

/* Open the value of a cookie. Returns ST_OK, ST_TIMEOUT if it has expired, or an error of
 * keyring_unseal(). */
CHECKED enum status pending_sign_in_open(const char *cookie, const struct keyring *keyring,
                                         int64_t now_ms, struct pending_sign_in *ret);

#endif
