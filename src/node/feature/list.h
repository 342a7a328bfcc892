/* The features that are built into the programs.
 *
 * The list is explicit, rather than collected by the linker, because it also gives the order of
 * startup. */
#ifndef NODE_FEATURE_LIST_H
#define NODE_FEATURE_LIST_H

#include "node/feature/feature.h"

/* X(NAME) stands for the descriptor NAME_feature. Features start in this order and stop in reverse.
 * mcp creates the gateway, so a feature that configures the gateway precedes it, and one that uses
 * the gateway at startup follows it. For that reason, two directories have further descriptors:
 * grants and registered_clients are part of upstream_oauth, and logins of authorization_server. */
#define FEATURE_LIST(X)         \
	X(fetch)                \
	X(secrets)              \
	X(grants)               \
	X(keys)                 \
	X(homes)                \
	X(sign_in)              \
	X(resource_server)      \
	X(authorization_server) \
	X(access)               \
	X(limits)               \
	X(quarantine)           \
	X(telemetry)            \
	X(account)              \
	X(dashboard)            \
	X(mcp)                  \
	X(logins)               \
	X(registered_clients)   \
	X(upstream_oauth)       \
	X(signed_identity)      \
	X(revisions)            \
	X(pins)                 \
	X(audit)                \
	X(debugging)            \
	X(readiness)

#define FEATURE_DECLARE(name) extern const struct feature name##_feature;
FEATURE_LIST(FEATURE_DECLARE)
#undef FEATURE_DECLARE

#endif
