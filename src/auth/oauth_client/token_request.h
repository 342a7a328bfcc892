/* Requests to an authorization server's token and revocation endpoints, and what their responses
 * mean (RFC 6749, 2.3.1, 5.1 and 5.2; RFC 7009). No I/O.
 *
 * RFC 6749 requires the client ID and secret to be form-encoded in a Basic header, but some
 * servers do not decode them. If a server rejects the client, the request is repeated in
 * another way, and the way that works is remembered:
 *
 * - Sign-in: Basic, unencoded Basic, the body; as far as the metadata lists them.
 * - Connected accounts: the body if the server supports it; otherwise Basic, unencoded Basic.
 * - Client credentials: the body, Basic, unencoded Basic.
 *
 * "authMethod" limits this to the body, or to the two forms of Basic. A code or refresh token
 * is sent again only after an error about the client. If that fails too, erlmcp keeps the
 * user's token. Revocation requests are repeated in the same way.
 *
 * Some identity providers check the code before a secret in the body. If only the body seems to
 * work, erlmcp's check of the provider also sends a wrong secret, and passes only if that is
 * rejected.
 *
 * After a failed refresh, the user logs in again and the token is deleted for invalid_grant,
 * interaction_required, mfa_required or a vendor's equivalent. The user retries later and the
 * token is kept for an error about the client, 401, 429, 5xx, an error page or no answer. After
 * any other 400, 403 unauthorized_client or a 401 about the token, the user logs in again, and
 * the token is kept until it is replaced or expires.
 *
 * If the provider sends Retry-After, the node does not send that user's token again until the
 * delay has passed, or for at most an hour. A call waits for up to ten seconds, and otherwise
 * fails with the remaining delay. Requests for keys and for the client credentials grant wait
 * likewise. A user's token may have up to 16 KiB.
 *
 * Users see at most the status and "error". Operators also get the first 300 bytes of the
 * description, without the secrets of the request. */
#ifndef AUTH_OAUTH_CLIENT_TOKEN_REQUEST_H
#define AUTH_OAUTH_CLIENT_TOKEN_REQUEST_H

#include "auth/oauth_client/metadata.h"
#include "lib/base/buf.h"

enum { OAUTH_TOKEN_MAX = 16 << 10 }; /* bytes in a token that is stored */
#define OAUTH_TOKEN_TOO_LONG "the provider issued a token of more than 16 KiB"

/* Why a request has failed, in printable ASCII and without the request's secrets. */
struct oauth_error {
	char code[64];     /* the provider's "error" if that is one word, or "" */
	char summary[256]; /* for users, as in "HTTP 400: invalid_grant" */
	char detail[576];  /* for operators: the summary and the provider's description */
};

/* Fill in an error. code and description are untrusted, and may be NULL. */
void oauth_error_set(struct oauth_error *error, const char *what, const char *code,
                     const char *description);

/* How a client sends its secret. */
enum oauth_method {
	OAUTH_SECRET_POST,
	OAUTH_SECRET_BASIC,
	OAUTH_SECRET_BASIC_UNENCODED, /* for endpoints that omit the form decoding */
	OAUTH_METHODS
};

/* Return the method that the options name, or else one that the metadata lists. Servers hold a
 * client to the method that it was registered with, so the caller has a preference. */
enum oauth_method oauth_choose_method(const json_t *metadata, const json_t *options,
                                      enum oauth_method preferred);

/* The gateway's identity at a server. The strings are borrowed. */
struct oauth_credentials {
	const char *client_id;
	const char *secret;       /* NULL or "" for a public client */
	enum oauth_method method; /* the first to try */
	/* The secret may move between the body and the header. Otherwise, a retry changes only the
	 * encoding of the header. */
	bool allows_any_method;
};

/* A POST request. Keep it until its response has been read. */
struct oauth_request {
	struct buf headers; /* "Name: value\n" lines */
	struct buf body;
	enum oauth_method method; /* with which they are encoded */
	bool is_retry;            /* the server has rejected another method */

	/* Private. */
	json_t *secrets;
	json_t *parameters;
	json_t *client;
	bool is_untried[OAUTH_METHODS];
	struct oauth_error first_rejection;
};

/* Encode a request, closing the previous one; *request starts zeroed. Takes ownership of
 * parameters, an object of strings, to which the "tokenParams" of options apply. Returns false if
 * parameters is NULL or memory runs out. */
bool oauth_request_encode(struct oauth_request *request, const struct oauth_credentials *client,
                          json_t *parameters, const json_t *options);

/* Encode the request again, with a method that it has not used and that makes a difference. Returns
 * false if there is none or memory runs out. For a request that has a code or a refresh token, use
 * oauth_request_retry(). */
bool oauth_request_next_method(struct oauth_request *request);

/* Free the members, which leaves the request zeroed. */
void oauth_request_close(struct oauth_request *request);

/* What a response says about the code or refresh token in the request. */
enum oauth_outcome {
	OAUTH_ISSUED,
	OAUTH_REFUSED,     /* it is no longer valid: the only outcome that justifies deleting it */
	OAUTH_REJECTED,    /* for an unclear reason: ask the user to log in again, but keep it */
	OAUTH_BAD_CLIENT,  /* nothing: the server rejects the gateway's own credentials */
	OAUTH_UNAVAILABLE, /* nothing: an outage, or an unusable response */
	OAUTH_UNCERTAIN,   /* nothing, and the server may still be processing the request */
};

/* A response. The caller releases `tokens`, into which the strings point. */
struct oauth_response {
	enum oauth_outcome outcome;
	struct oauth_error error; /* empty for OAUTH_ISSUED */
	int64_t wait_ms;          /* for which the server has asked not to be sent it again, or 0 */
	/* For OAUTH_ISSUED, and otherwise zero. */
	json_t *tokens;
	const char *access_token;  /* safe in a header */
	const char *refresh_token; /* or NULL */
	int64_t lifetime_ms;       /* of the access token, or 0 if it is unknown or unlimited */
	int64_t renew_after_ms;    /* a little less */
};

/* Interpret a complete response. request may be NULL, to obtain the error of another endpoint. */
struct oauth_response oauth_response_read(const struct oauth_request *request, unsigned http_status,
                                          struct bytes_view body);

/* Describe a request that got no complete response. sent is true if it may have arrived. */
struct oauth_response oauth_response_missing(const char *failure, bool sent);

enum { OAUTH_WAIT_MAX_MS = 3600 * 1000 };

/* Return how long to wait before repeating a request, given the delay in the Retry-After of its
 * response. A provider's mistake stops requests for at most OAUTH_WAIT_MAX_MS. */
int64_t oauth_wait_ms(unsigned http_status, int64_t retry_after_ms);

/* If the response rejects the client and another method remains, encode the request with it and
 * return true: the caller sends it again. Nothing else is retried, because a server that has
 * accepted the client may have used up the code or token.
 *
 * Some servers use it up even while they reject the client, so OAUTH_REFUSED for a retry becomes
 * OAUTH_REJECTED. OAUTH_BAD_CLIENT becomes OAUTH_UNAVAILABLE while a method remains, in case the
 * caller cannot send it, and always has the error of the first method. */
bool oauth_request_retry(struct oauth_request *request, struct oauth_response *response);

#endif
