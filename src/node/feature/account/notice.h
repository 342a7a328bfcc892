/* A message for the next view of the account page, such as the confirmation of a change. It travels
 * in a cookie that this view deletes, so neither a link nor the browser's history can repeat it.
 * HTTP thread only. */
#ifndef NODE_FEATURE_ACCOUNT_NOTICE_H
#define NODE_FEATURE_ACCOUNT_NOTICE_H

#include "gateway/frontend/frontend.h"
#include "lib/web/cookie.h"

#define ACCOUNT_PATH "/account"

enum account_notice {
	NOTICE_NONE,
	NOTICE_TOKEN_SAVED,
	NOTICE_TOKEN_DELETED,
	NOTICE_DISCONNECTED,
	NOTICE_CLIENT_REVOKED,
	NOTICE_KEY_REVOKED,
	NOTICE_NOT_OPERATOR, /* the user has asked for the status page */
	NOTICES
};

/* The cookies for the response that shows a notice. */
extern const struct cookie account_notice_deletion[];

/* Respond with a redirect to the account page, which then shows the notice. */
void account_redirect(struct frontend *f, uint64_t connection, enum account_notice notice);

/* Return the notice that a request for the account page carries. */
enum account_notice account_notice_of(const struct http_head *head);

/* Return the static text of a notice, or NULL for NOTICE_NONE. */
const char *account_notice_text(enum account_notice notice);

#endif
