#include "node/feature/sign_in/config.h"

#include <string.h>

static const struct sign_in_settings *current;
static char base_url[OAUTH_SETTING_MAX];

void sign_in_configure(const struct sign_in_settings *settings)
{
	current = settings;
	memcpy(base_url, settings->account_url, sizeof base_url);
	for (size_t len = strlen(base_url); len > 0 && base_url[len - 1] == '/'; len--)
		base_url[len - 1] = '\0';
}

const struct sign_in_settings *sign_in_settings(void)
{
	return current;
}

const char *sign_in_base_url(void)
{
	return base_url[0] == '\0' ? NULL : base_url;
}

bool sign_in_has_provider(void)
{
	return current != NULL && current->issuer[0] != '\0';
}

int64_t sign_in_login_max_age_ms(void)
{
	return current->login_max_age_ms;
}
