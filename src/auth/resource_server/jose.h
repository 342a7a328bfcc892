/* JSON Web Key Sets (RFC 7517) and compact JSON Web Signatures (RFC 7515). cjose does the
 * cryptography; this file decides which keys and algorithms it may be given. */
#ifndef AUTH_RESOURCE_SERVER_JOSE_H
#define AUTH_RESOURCE_SERVER_JOSE_H

#include <stddef.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "lib/base/status.h"

enum {
	JWS_BYTES_MAX =
	    64 << 10, /* of a compact JWS; no request or token response has room for more */
};

/* The list of all supported algorithms. */
#define JOSE_ALGORITHMS "RS256,RS384,RS512,PS256,PS384,PS512,ES256,ES384,ES512"

/* An asymmetric signature algorithm (RFC 7518, 3.1). */
struct jose_algorithm {
	const char *name;
	const char *curve; /* "crv" of its keys, or NULL for RSA */
};

/* Return the algorithm whose name is the len bytes at name, or NULL if it is not supported. "none"
 * and the HMAC algorithms never are. */
const struct jose_algorithm *jose_find_algorithm(const char *name, size_t len);

/* An immutable set of public signature keys. */
struct jwks;

/* Import a JWK Set. Keys are skipped if they are malformed, symmetric, published with their private
 * part, not meant for signatures, or RSA keys outside 2048 to 8192 bits, so the result can be
 * empty. Returns ST_MALFORMED if document has no "keys" array. Free *ret with jwks_free(). */
CHECKED enum status jwks_import(const json_t *document, struct jwks **ret);
/* Free a key set, which may be NULL. */
void jwks_free(struct jwks *set);
/* Return the number of keys in a set, or 0 if it is NULL. */
size_t jwks_count(const struct jwks *set);

/* A decoded compact JWS whose signature has not been verified. */
struct jws {
	struct bytes_view text; /* borrowed */
	json_t *header;         /* object; owned */
	json_t *claims;         /* object in which all numbers are reals; owned */
	size_t signature_len;   /* decoded bytes */
};

/* Decode a compact JWS whose payload is a JSON object. Returns false if it is malformed, too long
 * or has duplicate members, or if memory runs out. Call jws_close() in either case. */
bool jws_decode(struct bytes_view text, struct jws *ret);
/* Release what jws_decode() allocated. */
void jws_close(struct jws *jws);

/* Result of jws_verify(). */
enum jws_verdict {
	JWS_VALID,
	JWS_BAD_SIGNATURE, /* also if the named key is not meant for the algorithm */
	JWS_UNKNOWN_KEY,   /* a newer key set might verify it */
};

/* Verify a signature with the key that "kid" names. Without "kid", the set must have exactly one
 * key for the algorithm. algorithm must be the one in the header. set may be NULL. Keys in the
 * header are never used. */
enum jws_verdict jws_verify(const struct jws *jws, const struct jose_algorithm *algorithm,
                            const struct jwks *set);

#endif
