/* Fuzz signing in. The input has five lines: the provider's metadata, its token response, its
 * userinfo, oidc_allow, and a cookie. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/browser_session.h"
#include "auth/sign_in/pending.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { METADATA, TOKENS, USERINFO, ALLOW, COOKIE, LINES };

static struct sign_in_settings settings = {.account_url = "https://gw",
                                           .issuer = "https://idp",
                                           .client_id = "id",
                                           .client_secret = "secret",
                                           .user_claim = "email",
                                           .groups_claim = "groups"};
static char lines[LINES][OIDC_ALLOW_MAX];

static struct bytes_view view_of(const char *text)
{
	return (struct bytes_view){(const uint8_t *)text, strlen(text)};
}

static void run_refresh(struct oidc_provider *provider)
{
	struct sign_in_user ann = {.name = "ann@b", .email = "ann@b"};
	struct sign_in_exchange exchange;
	const struct sign_in_user *user = &exchange.user;
	enum sign_in_step step;
	size_t n_requests = 0;
	json_t *allow = allow_list_split(settings.allow);

	provider->allow = allow;
	(void)oauth_principal_of(settings.issuer, "ann", ann.principal);
	sign_in_exchange_init_refresh(&exchange, provider, &ann, "token");
	while ((step = sign_in_exchange_poll(&exchange, 1, 1)) == OIDC_SEND) {
		const size_t line = exchange.request.body.len > 0 ? TOKENS : USERINFO;

		n_requests++;
		assert(n_requests <= (line == TOKENS ? OAUTH_METHODS : 2));
		assert(oauth_url_is_secure(exchange.url));
		assert(strchr(buf_text(&exchange.request.headers), '\r') == NULL);
		sign_in_exchange_on_response(&exchange, "", 200, view_of(lines[line]));
	}
	if (step == OIDC_VERIFIED) {
		assert(user_name_is_valid(user->name) && strcmp(user->name, user->email) == 0);
		(void)allow_list_admits(allow, user->name, user->email, user->groups);
	}
	assert(exchange.reason == NULL || strpbrk(exchange.reason, "\"\\") == NULL);
	sign_in_exchange_close(&exchange);
	json_decref(allow);
}

static void check_cookies(const char *cookie)
{
	static const struct keyring keyring = {.keys = {{.id = "AAAAAAAA"}}, .n_keys = 1};
	char id[BROWSER_SESSION_ID_SIZE];
	struct pending_sign_in pending;
	char user[USER_NAME_MAX];

	assert(pending_sign_in_open(cookie, &keyring, 0, &pending) != ST_OK);
	if (browser_session_parse(cookie, user, id))
		assert(user[0] != '\0' && strlen(id) == sizeof id - 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct oidc_provider provider;
	struct buf url;
	size_t at = 0;

	for (size_t i = 0; i < LINES; i++) {
		size_t len = 0;

		while (at < size && data[at++] != '\n' && len < sizeof lines[i] - 1)
			lines[i][len++] = (char)data[at - 1];
		lines[i][len] = '\0';
	}
	memcpy(settings.allow, lines[ALLOW], sizeof settings.allow);
	(void)sign_in_settings_check(&settings);
	oidc_provider_init(&provider, &settings, NULL, settings.account_url);
	provider.discovery.metadata = json_loads(lines[METADATA], 0, NULL);
	buf_init(&url, SIZE_MAX);
	if (oidc_append_authorization_url(&url, &provider, &(struct sign_in_secrets){"s", "n", "v"},
	                                  true))
		assert(strpbrk(buf_text(&url), "\r\n#") == NULL);
	buf_close(&url);
	run_refresh(&provider);
	key_refresh_close(&provider.discovery);
	check_cookies(lines[COOKIE]);
	return 0;
}
