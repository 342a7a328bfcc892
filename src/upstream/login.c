#include "upstream/login.h"

#include <string.h>

#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/login.h"

void upstream_set_enable_logins(struct upstream_set *set, upstream_link_cb write_link)
{
	set->write_link = write_link;
}

static struct upstream_login describe(struct upstream *up)
{
	const struct upstream_config *config = up->config;
	const char *challenge = json_string_value(json_object_get(up->set->logins, config->name));

	return (struct upstream_login){.provider = &up->provider,
	                               .name = config->name,
	                               .url = config->url,
	                               .challenge = challenge != NULL ? challenge : "",
	                               .options = config->login,
	                               .health = credentials_oauth_health(config->credentials)};
}

bool upstream_set_login_at(const struct upstream_set *set, size_t i, struct upstream_login *ret)
{
	if (set == NULL)
		return false;
	for (struct queue *pos = set->upstreams.next; pos != &set->upstreams; pos = pos->next) {
		struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (!up->removed && up->config->needs_login && i-- == 0) {
			*ret = describe(up);
			return true;
		}
	}
	return false;
}

bool upstream_set_find_login(const struct upstream_set *set, const char *name,
                             struct upstream_login *ret)
{
	for (size_t i = 0; upstream_set_login_at(set, i, ret); i++) {
		if (strcmp(ret->name, name) == 0)
			return true;
	}
	return false;
}

void upstream_login_redact(const struct upstream_login *login, char *text, size_t cap)
{
	const struct upstream *up = (const struct upstream *)login->provider;

	secrets_redact((struct secret_set){.configured = up->config->secrets}, text, cap);
}

void upstream_login_log(const struct upstream_login *login, const char *user, const char *problem)
{
	struct upstream *up = (struct upstream *)login->provider;

	if (upstream_may_log_output(up->config))
		upstream_log(up->config, UPSTREAM_LOG_WARNING, "%s cannot connect: %s",
		             user[0] != '\0' ? user : "users", problem);
}

void upstream_on_connected(struct provider *provider, const char *token)
{
	struct upstream *up = (struct upstream *)provider;

	if (login_lists_only_connect(up))
		up->lister_ms = 0; /* a lister with the previous token may just have failed */
	upstream_start_lister(up, token);
}
