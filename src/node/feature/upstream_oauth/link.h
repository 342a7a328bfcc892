/* The URLs with which a user connects an upstream. HTTP thread only.
 *
 * A link grants nothing. Its tag is a keyed hash of the user, the upstream and the scope, so it
 * does not reveal the user, works only for that user once signed in, and cannot be forged by
 * another site. */
#ifndef NODE_FEATURE_UPSTREAM_OAUTH_LINK_H
#define NODE_FEATURE_UPSTREAM_OAUTH_LINK_H

#include "lib/base/buf.h"

#define CONNECT_PATH "/connect"
/* These two are followed by an upstream's name. With a redirect URI of its own, an upstream cannot
 * obtain a code that another's server has issued (RFC 9700, 4.4.2.2). */
#define CONNECT_CALLBACK_PATH "/connect/callback/"
#define CONNECT_CLIENT_PATH   "/connect/client/"

enum { CONNECT_SCOPE_SIZE = 2048 }; /* of the further scopes in a link, including the NUL */

/* What a link is for. The strings are borrowed. */
struct connect_link {
	const char *user;
	const char *upstream;
	const char *scope; /* to request besides the usual ones, or "" */
};

/* Append the link's URL to url. Appends nothing if there is no key. */
void connect_link_write(const struct connect_link *link, struct buf *url);

/* Return whether tag, the parameter "for" of a URL, is that of the link. */
bool connect_link_matches(const struct connect_link *link, const char *tag);

/* Append the URL of CONNECT_CALLBACK_PATH or CONNECT_CLIENT_PATH for an upstream to url. */
void connect_write_url(const char *path, const char *upstream, struct buf *url);

#endif
