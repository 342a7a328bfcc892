/* The relying party's side of the authorization code flow (OpenID Connect Core, 3.1) and of a
 * refresh (12). The owner sends the requests, and keeps the provider's metadata and keys current
 * with auth/resource_server/key_refresh.h. */
#ifndef AUTH_SIGN_IN_EXCHANGE_H
#define AUTH_SIGN_IN_EXCHANGE_H

#include "auth/oauth_client/code_flow.h"
#include "auth/resource_server/key_refresh.h"
#include "auth/sign_in/user.h"
#include "lib/base/buf.h"

#define OIDC_CALLBACK_PATH "/sign-in/callback"

enum {
	OIDC_SECRET_SIZE = 44,  /* 256 random bits in base64url, and a NUL */
	OIDC_TOKEN_SIZE = 8192, /* of a code, with its NUL */
};

/* The provider. It must not be moved. */
struct oidc_provider {
	const struct sign_in_settings *settings;
	char redirect_uri[OAUTH_SETTING_MAX + sizeof OIDC_CALLBACK_PATH];
	struct resource_server_settings
	    token_settings; /* for the checks that access tokens share */
	struct key_refresh discovery;
	const json_t *allow; /* who may sign in; the owner sets it before it passes a response */
	bool has_rules;      /* access rules may depend on groups; likewise */
	bool userinfo_has_groups; /* it has had them for someone */
	bool has_fallback_method; /* it has rejected one method, and then accepted this one */
	enum oauth_method fallback_method;
};

/* Initialize a provider. settings and options, from oidc_options_parse(), must outlive it. Release
 * it with key_refresh_close() on its discovery. */
void oidc_provider_init(struct oidc_provider *provider, const struct sign_in_settings *settings,
                        const json_t *options, const char *base_url);

/* The random values of one sign-in, which only its browser's cookie holds. */
struct sign_in_secrets {
	char state[OIDC_SECRET_SIZE];
	char nonce[OIDC_SECRET_SIZE];
	char verifier[OIDC_SECRET_SIZE]; /* PKCE (RFC 7636) */
};

/* Append the URL that starts a sign-in. offline asks for a refresh token. Returns false if the
 * provider's metadata is missing or unusable. Other errors are reported by buf_status(). */
bool oidc_append_authorization_url(struct buf *url, const struct oidc_provider *provider,
                                   const struct sign_in_secrets *secrets, bool offline);

/* Read the provider's authorization response, as oauth_authorization_read_response() does. */
bool oidc_read_callback(const struct oidc_provider *provider, struct http_text query,
                        char ret_code[OIDC_TOKEN_SIZE], struct oauth_error *ret_error);

/* What an exchange needs next, or how it has ended. */
enum sign_in_step {
	OIDC_WAIT,        /* for a response, or for the discovery to finish a refresh */
	OIDC_SEND,        /* the request in the exchange, once, and report the response */
	OIDC_VERIFIED,    /* user is set, but oidc_allow has not been applied */
	OIDC_REFUSED,     /* the provider rejected the grant, or the claims are unacceptable */
	OIDC_REJECTED,    /* it rejected the request, perhaps for another reason than the user */
	OIDC_UNAVAILABLE, /* there was no usable answer, which says nothing about the user */
};

/* Turns a code or a refresh token into a user. The owner may read the fields up to `phase`. */
struct sign_in_exchange {
	struct sign_in_user user;
	struct oauth_error error;  /* of the provider, if that caused the failure */
	const char *reason;        /* static explanation of a failure; a valid error_description */
	const char *refresh_token; /* a new one, whatever the outcome, or NULL */
	struct oauth_response response; /* of the token endpoint */
	/* The request of OIDC_SEND. It is a POST if it has a body. */
	const char *url;
	struct oauth_request request;

	enum { PHASE_TOKEN, PHASE_ID_TOKEN, PHASE_USERINFO, PHASE_DONE } phase;
	enum sign_in_step outcome;
	bool in_flight;
	int64_t discovery_wanted_us; /* since when it waits for the discovery, or 0 */
	struct oidc_provider *provider;
	char nonce[OIDC_SECRET_SIZE];         /* "" in a refresh */
	char principal[OAUTH_PRINCIPAL_SIZE]; /* whose refresh token it is */
	json_t *parameters;                   /* of the token request */
	bool is_probe;
	bool sends_wrong_secret; /* the probe tests whether a secret in the body is checked */
	json_t *claims;
	char userinfo_url[SERVER_URL_MAX];
	unsigned redirects;
};

/* Start redeeming an authorization code. Copies the arguments. */
void sign_in_exchange_init_code(struct sign_in_exchange *exchange, struct oidc_provider *provider,
                                const struct sign_in_secrets *secrets, const char *code);

/* Start redeeming the refresh token of a user, as last known. Copies the arguments. */
void sign_in_exchange_init_refresh(struct sign_in_exchange *exchange,
                                   struct oidc_provider *provider, const struct sign_in_user *user,
                                   const char *refresh_token);

/* Start checking the provider's metadata, keys and token endpoint, and the client secret, without a
 * user. It ends with OIDC_VERIFIED or OIDC_UNAVAILABLE. */
void sign_in_exchange_init_probe(struct sign_in_exchange *exchange, struct oidc_provider *provider);

/* Advance the exchange at the monotonic time now_us, which is positive, and the Unix time wall_ms.
 * Call it after starting, after a response, and whenever the discovery has finished a refresh. */
enum sign_in_step sign_in_exchange_poll(struct sign_in_exchange *exchange, int64_t now_us,
                                        int64_t wall_ms);

/* Follow a redirect of the userinfo endpoint, as oauth_follow_redirect() does. If this returns
 * false, pass the response to sign_in_exchange_on_response(). */
bool sign_in_exchange_follow_redirect(struct sign_in_exchange *exchange, unsigned code,
                                      const char *location);

/* Process the response to the request in flight. failure says why none has arrived, or is "". */
void sign_in_exchange_on_response(struct sign_in_exchange *exchange, const char *failure,
                                  unsigned code, struct bytes_view body);

/* Free what the exchange owns. Accepts a zeroed one. */
void sign_in_exchange_close(struct sign_in_exchange *exchange);

#endif
