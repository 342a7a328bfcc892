/* Sends the requests of a struct key_refresh, for access tokens and for sign-in. HTTP thread only.
 */
#ifndef GATEWAY_AUTH_KEY_FETCH_H
#define GATEWAY_AUTH_KEY_FETCH_H

#include "auth/resource_server/key_refresh.h"
#include "lib/http/io/fetch.h"

struct frontend;

/* Zero it, and set the borrowed fields up to on_finished. */
struct key_fetch {
	struct key_refresh *refresh;
	struct frontend *frontend;
	struct http_pool *pool;
	void (*on_finished)(struct key_fetch *keys); /* a refresh has succeeded or failed */
	struct http_fetch fetch;                     /* close it before the pool */
};

/* Send the next request if one is due. Call it on every tick. */
void key_fetch_tick(struct key_fetch *keys);

#endif
