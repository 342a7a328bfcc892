/* Signs identity tokens, which tell an upstream who is calling: JWT access tokens (RFC 9068) with
 * ES256. Each key of the keyring yields one signing key, the same on every node. No I/O.
 *
 * The HTTP transport signs a token for each request. One for each instance would give a call the
 * groups of the same user's other credential, and one for each call would expire during a long
 * task. A cache would have to follow changes of the keys and rules, and would repeat "jti". A token
 * is not one of an instance's per-user values, so it never restarts an instance or enters the
 * replicated state.
 *
 * The keys derive from secrets_key_file, so that there is no other secret to distribute and rotate.
 * All are published, but a key signs only 30 minutes after a node has seen it start to seal,
 * because verifiers refresh their keys only periodically. A node that restarts waits again, which
 * needs no stored state.
 *
 * All tokens begin with the same bytes, which include a prefix of the key ID. Redaction recognizes
 * them by those bytes, and the resource server rejects that prefix whichever keys it trusts. */
#ifndef AUTH_IDENTITY_SIGNER_H
#define AUTH_IDENTITY_SIGNER_H

#include <stdint.h>

#include <openssl/types.h>

#include "auth/vault/keyring.h"
#include "lib/base/json.h"

/* The "kid" of an identity token is this, followed by the ID of the keyring's key. */
#define IDENTITY_KEY_ID_PREFIX "erlmcp-user-"
/* The encoded start of every identity token's header, by which redaction recognizes a token. */
#define IDENTITY_TOKEN_PREFIX "eyJhbGciOiJFUzI1NiIsInR5cCI6ImF0K2p3dCIsImtpZCI6ImVybG1jcC11c2Vy"

enum {
	IDENTITY_TOKEN_LIFETIME_S = 300,
	/* How long all nodes publish a key before it signs, so that verifiers' caches have it. */
	IDENTITY_KEY_DELAY_MS = 30 * 60 * 1000,
	IDENTITY_COORDINATE_SIZE = 32, /* bytes of a P-256 coordinate or scalar */
};

/* A signing key. Its members are private to signer.c. */
struct identity_key {
	char id[KEYRING_ID_LEN + 1];
	int64_t signs_from_ms; /* monotonic; INT64_MAX until all nodes have the key */
	EVP_PKEY *pair;        /* owned; NULL until it is first needed */
	uint8_t point[1 + 2 * IDENTITY_COORDINATE_SIZE]; /* uncompressed (SEC 1, 2.3.3) */
};

/* The signing keys of a keyring. It starts zeroed, and needs identity_signer_close(). */
struct identity_signer {
	struct identity_key keys[KEYRING_KEYS_MAX]; /* in the order of the keyring */
	size_t n_keys;
};

/* What a token says. All pointers are borrowed, and strings are UTF-8. */
struct identity_claims {
	const char *issuer;
	const char *audience;
	const char *user; /* NULL for the gateway itself, whose subject is the issuer */
	json_t *groups;   /* array of strings */
	int64_t wall_ms;  /* Unix time of issue */
};

/* Follow the changes of keyring. Call it regularly, because a key's IDENTITY_KEY_DELAY_MS starts
 * when this first sees it seal. now_ms is monotonic, here and below. */
void identity_signer_update(struct identity_signer *signer, const struct keyring *keyring,
                            int64_t now_ms);

/* Append a new token to out. It is signed with the newest key whose delay has passed, or else with
 * the oldest. Returns ST_OK, ST_REFUSED if the user's name is the issuer, or ST_NOMEM. */
CHECKED enum status identity_signer_sign(struct identity_signer *signer,
                                         const struct keyring *keyring, int64_t now_ms,
                                         const struct identity_claims *claims, struct buf *out);

/* Append the JWK Set (RFC 7517, 5) with all public keys to out. Returns ST_OK, ST_NOMEM or the
 * error of out. */
CHECKED enum status identity_signer_write_jwks(struct identity_signer *signer,
                                               const struct keyring *keyring, int64_t now_ms,
                                               struct buf *out);

/* Erase and free the signer's keys. */
void identity_signer_close(struct identity_signer *signer);

#endif
