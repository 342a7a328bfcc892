/* Blocking, unblocking and removing a user under all of their names. Replica's loop only. */
#ifndef NODE_FEATURE_KEYS_OFFBOARDING_H
#define NODE_FEATURE_KEYS_OFFBOARDING_H

struct api_call;

/* What to do with a user. */
enum offboarding_action {
	OFFBOARDING_BLOCK,
	OFFBOARDING_BLOCK_IN_ADVANCE, /* the only one that accepts an unknown name */
	OFFBOARDING_UNBLOCK,
	OFFBOARDING_REMOVE, /* block, delete their rows, and queue their grants for revocation */
};

/* Perform an action and complete the call. user must live as long as the call. If it fails,
 * repeating it finishes the work. Each node stops the user's processes when it learns of a block
 * (auth_is_blocked()). */
void offboarding_start(struct api_call *call, enum offboarding_action action, const char *user);

#endif
