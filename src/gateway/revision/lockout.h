/* Checks a change of the configuration against the users who were active recently. */
#ifndef GATEWAY_REVISION_LOCKOUT_H
#define GATEWAY_REVISION_LOCKOUT_H

#include "gateway/revision/store.h"
#include "lib/base/json.h"

struct buf;
struct gateway;

/* How many of the active users who have access would lose their sign-in or their last grant. */
enum lockout {
	LOCKOUT_NONE,
	LOCKOUT_SOME,
	LOCKOUT_MOST,    /* at least three, and more than half */
	LOCKOUT_UNKNOWN, /* the users cannot be listed */
};

/* Return a new value for lockout_check(), with copies of two configurations and of the active
 * users' credentials, or NULL if the mirror of their last uses is lost. A part of current is NULL
 * if it is unreadable, and a part of proposed if it is unchanged. oidc_allow is the value of the
 * setting of that name, or NULL. HTTP thread only. */
json_t *lockout_collect(struct gateway *gw, json_t *const current[REVISION_PARTS],
                        json_t *const proposed[REVISION_PARTS], const char *oidc_allow);

/* Compare the configurations in a result of lockout_collect(), by their documents alone. Unless
 * the result is LOCKOUT_NONE, appends a sentence without a newline to ret. Any thread. */
enum lockout lockout_check(const json_t *input, struct buf *ret);

#endif
