/* Keeps the identity provider's signing keys current: discovery of jwks_uri (RFC 8414, 3, and
 * OpenID Connect Discovery, 4), periodic and on-demand refreshes, and their rate limit.
 *
 * The owner sends a GET request whenever key_refresh_poll() returns a URL, and reports its outcome
 * to key_refresh_on_response(). Times are monotonic, in microseconds. A failed refresh leaves the
 * keys in place, however long the provider is unavailable. */
#ifndef AUTH_RESOURCE_SERVER_KEY_REFRESH_H
#define AUTH_RESOURCE_SERVER_KEY_REFRESH_H

#include "auth/resource_server/jose.h"
#include "auth/resource_server/settings.h"
#include "mcp/server_url.h"

enum {
	KEY_REFRESH_TIMEOUT_US = 10000000, /* for all requests of one refresh together */
	KEY_REFRESH_PAUSE_US = 2000000,    /* minimum time between the starts of two refreshes */
	KEY_REFRESH_RETRY_US = 10000000,   /* from the start of a failed refresh to the next one */
	KEY_REFRESH_BODY_MAX = 256 << 10,  /* bytes of one response */
	KEY_REFRESH_ERROR_MAX = 512,
};

/* State of the refresh. The owner may read the fields, but not write them. */
struct key_refresh {
	const struct resource_server_settings *settings;
	/* For sign-in, which uses only OpenID Connect Discovery, the owner sets these after
	 * key_refresh_init(). */
	bool is_openid;
	const json_t *options; /* see auth/oauth_client/options.h; borrowed */
	json_t *metadata;      /* the provider's, or NULL until it has been discovered */
	struct jwks *keys;     /* NULL until the first key set has arrived */
	json_t *document;      /* the JWK Set that keys was imported from */
	uint64_t version;      /* incremented whenever keys is replaced */
	/* When the latest finished refresh had started, or INT64_MIN. A key that the provider
	 * published before then is in keys, unless failures is nonzero. */
	int64_t checked_us;
	unsigned failures;                 /* consecutive failed refreshes */
	char error[KEY_REFRESH_ERROR_MAX]; /* why the latest one failed */

	enum { REFRESH_IDLE, REFRESH_DISCOVERING, REFRESH_FETCHING } state;
	bool in_flight; /* url has been handed out */
	bool demanded;
	int64_t started_us;
	int64_t resume_us; /* see struct key_response */
	unsigned location; /* which well-known URL is tried; the one that worked is kept */
	unsigned locations_tried;
	unsigned redirects;
	char url[SERVER_URL_MAX];
};

/* The outcome of a GET request. */
struct key_response {
	const char *failure; /* why no complete response arrived, or NULL */
	unsigned code;
	const char *location; /* the Location header, or "" */
	struct bytes_view body;
	int64_t resume_us; /* until when an error asks to wait, or 0 */
};

/* Initialize r, whose first refresh is due immediately. settings must outlive it. */
void key_refresh_init(struct key_refresh *r, const struct resource_server_settings *settings);
/* Free the keys. */
void key_refresh_close(struct key_refresh *r);

/* Ask for a refresh that starts from now on, as soon as KEY_REFRESH_PAUSE_US allows. */
void key_refresh_demand(struct key_refresh *r);

/* Return whether someone who has wanted a refresh since wanted_us should stop waiting: one has
 * started and ended since, or the last one failed and the provider has asked for a long pause. */
bool key_refresh_has_answered(const struct key_refresh *r, int64_t wanted_us);

/* Return the URL to request now, or NULL. *ret_timeout_ms receives the time limit of the request.
 */
const char *key_refresh_poll(struct key_refresh *r, int64_t now_us, int64_t *ret_timeout_ms);
/* Process the outcome of the request in flight. Call key_refresh_poll() afterward. */
void key_refresh_on_response(struct key_refresh *r, const struct key_response *response);

/* Return the keys and their origin as JSON text for key_refresh_restore(). The caller frees it.
 * Returns NULL if there are no keys or a setting is not UTF-8. */
char *key_refresh_save(const struct key_refresh *r);
/* Use saved keys until the first refresh succeeds. Returns false if text is malformed or was saved
 * with another issuer or jwks_uri setting. */
bool key_refresh_restore(struct key_refresh *r, struct bytes_view text);

#endif
