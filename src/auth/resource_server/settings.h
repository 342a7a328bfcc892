/* Settings of the OAuth resource server (doc/guides/oauth.md). */
#ifndef AUTH_RESOURCE_SERVER_SETTINGS_H
#define AUTH_RESOURCE_SERVER_SETTINGS_H

#include <stddef.h>
#include <stdint.h>

enum { OAUTH_SETTING_MAX = 1024 }; /* buffer size of a text setting, including the NUL */

/* The path that ends resource_server_settings.resource. */
#define OAUTH_RESOURCE_PATH "/mcp"

/* The oauth_* settings. An unset text is "". Lists are separated by commas or spaces. */
struct resource_server_settings {
	char issuer[OAUTH_SETTING_MAX];     /* issuer identifier (RFC 8414, 2); "" disables OAuth */
	char resource[OAUTH_SETTING_MAX];   /* public URL of /mcp (RFC 8707, 2) */
	char audience[OAUTH_SETTING_MAX];   /* list of accepted "aud" values besides resource */
	char jwks_uri[OAUTH_SETTING_MAX];   /* "" to discover it */
	char ca_file[OAUTH_SETTING_MAX];    /* trusted for the provider; "" for the default store */
	char algorithms[OAUTH_SETTING_MAX]; /* list of JWS "alg" values */
	char user_claim[OAUTH_SETTING_MAX]; /* claim name, or a path with dots */
	char subject_claim[OAUTH_SETTING_MAX];    /* likewise; "sub" is used if a token lacks it */
	char groups_claim[OAUTH_SETTING_MAX];     /* likewise */
	char groups_separator[OAUTH_SETTING_MAX]; /* characters that split a string of groups */
	char required_scopes[OAUTH_SETTING_MAX];  /* list; a token must have all of them */
	char scopes[OAUTH_SETTING_MAX];           /* list of further scopes that clients request */
	int64_t clock_skew_ms;                    /* tolerance for "exp" and "nbf" */
	int64_t jwks_refresh_interval_ms;
	bool allow_missing_audience; /* without "aud", accept a client that is in audience */
	bool allow_http_jwks;        /* keys may be fetched over plain HTTP from any host */
	bool keep_sign_in;           /* tokens are for programs, and people log in at the gateway */
};

/* Check the settings. Returns NULL if they are valid, or a static message that names the setting
 * and the fix. All other functions of this module require valid settings with an issuer. */
const char *resource_server_settings_check(const struct resource_server_settings *s);

/* Return whether url uses HTTPS, or HTTP with a loopback host. URLs with credentials, a fragment or
 * characters that would need quoting in a header are rejected. */
bool oauth_url_is_secure(const char *url);

/* Return whether keys may be fetched from url: it is secure, or allow_http_jwks is set and plain
 * HTTP is its only fault. */
bool oauth_key_url_is_allowed(const struct resource_server_settings *s, const char *url);

/* Advance *list to its next item and return the item's length, or 0 at the end of the list. Add the
 * length to *list before the next call. */
size_t oauth_list_next(const char **list);

/* Return whether a list has an item that equals the len bytes at item, including case. */
bool oauth_list_contains(const char *list, const char *item, size_t len);

/* Return whether every item of a list is a valid scope (RFC 6749, 3.3). */
bool oauth_scopes_are_valid(const char *list);

#endif
