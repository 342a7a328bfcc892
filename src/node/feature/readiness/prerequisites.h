/* What a node needs, besides a quorum and its upstreams, to serve its clients. The HTTP thread
 * checks these and reports them to the node, which compares them with its peers'
 * (node/health/rollout.h).
 */
#ifndef NODE_FEATURE_READINESS_PREREQUISITES_H
#define NODE_FEATURE_READINESS_PREREQUISITES_H

#include <stdint.h>

/* Members exchange these as bit numbers, so only append. */
enum prerequisite {
	PREREQUISITE_CHECKED,  /* all the others have been checked, after a confirmed read */
	PREREQUISITE_KEY_FILE, /* secrets_key_file, if it is set, has the key that seals */
	PREREQUISITE_ALL_KEYS, /* the node has every key that the cluster uses */
	PREREQUISITE_REVISION,
	PREREQUISITE_RULES,
	PREREQUISITE_ALLOW_LIST,
	PREREQUISITE_SIGN_IN,
	PREREQUISITE_SIGNING_KEYS,
	PREREQUISITE_AUDIT_LOG,
	PREREQUISITE_AGREED_TIME, /* without it, no credential that expires can be verified */
	PREREQUISITES
};

/* A prerequisite of a feature that is off is in neither set. Both are empty before the first check.
 */
struct prerequisites {
	uint32_t met;
	uint32_t unmet;
	bool awaits_files;                 /* nothing is checked while revision_withholds_files() */
	char problems[PREREQUISITES][240]; /* of the unmet ones; "" while one is being checked */
	char key_rotation[240];            /* which keys the node still needs; see key_rotation.h */
};

#endif
