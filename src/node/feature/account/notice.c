#include "node/feature/account/notice.h"

#include <string.h>

#include "gateway/frontend/browser.h"
#include "node/feature/sign_in/config.h"

#define NOTICE_COOKIE "erlmcp-notice"

enum { NOTICE_LIFETIME_S = 30, NOTICE_NAME_SIZE = 32 };

static const struct {
	const char *name; /* the value of the cookie */
	const char *text;
} notices[NOTICES] = {
    [NOTICE_TOKEN_SAVED] = {"token-saved", "Your token is saved, and applies from your next call."},
    [NOTICE_TOKEN_DELETED] = {"token-deleted", "Your token is deleted."},
    [NOTICE_DISCONNECTED] = {"disconnected", "The account is disconnected."},
    [NOTICE_CLIENT_REVOKED] = {"client-revoked", "The client is signed out."},
    [NOTICE_KEY_REVOKED] = {"key-revoked", "The key is revoked."},
    [NOTICE_NOT_OPERATOR] = {"not-operator",
                             "The status page is only for operators, so this is your account page. "
                             "Ask an operator if you need access."},
};

const struct cookie account_notice_deletion[] = {{.name = NOTICE_COOKIE}, {0}};

void account_redirect(struct frontend *f, uint64_t connection, enum account_notice notice)
{
	const struct cookie cookies[] = {{NOTICE_COOKIE, notices[notice].name, NOTICE_LIFETIME_S},
	                                 {0}};
	AUTO_BUF url = buf_with_limit(HTTP_TARGET_MAX);

	buf_printf(&url, "%s" ACCOUNT_PATH, sign_in_base_url());
	frontend_redirect(f, connection, buf_text(&url), cookies);
}

enum account_notice account_notice_of(const struct http_head *head)
{
	char name[NOTICE_NAME_SIZE];

	if (cookie_value(head, NOTICE_COOKIE, name, sizeof name) != ST_OK)
		return NOTICE_NONE;
	for (enum account_notice notice = NOTICE_NONE + 1; notice < NOTICES; notice++) {
		if (strcmp(notices[notice].name, name) == 0)
			return notice;
	}
	return NOTICE_NONE;
}

const char *account_notice_text(enum account_notice notice)
{
	return notices[notice].text;
}
