/* The issuer of identity tokens (doc/guides/signed-identity.md). */
#ifndef NODE_FEATURE_SIGNED_IDENTITY_ISSUER_H
#define NODE_FEATURE_SIGNED_IDENTITY_ISSUER_H

struct node_config;

/* Return the public URL under which a node with these settings signs, borrowed from config. Returns
 * NULL if it has no such URL or no key file. Any thread. */
const char *signed_identity_issuer(const struct node_config *config);

#endif
