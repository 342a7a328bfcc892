#include "upstream/login.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/auth/secrets.h"
#include "upstream/catalog/catalog.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/state.h"

void upstream_set_enable_logins(struct upstream_set *set, upstream_link_cb write_link)
{
	set->write_link = write_link;
}

static struct upstream_login describe(struct upstream *up)
{
	const struct upstream_config *config = up->config;
	const char *challenge = json_get_str(up->set->logins, config->name);

	return (struct upstream_login){.provider = &up->provider,
	                               .name = config->name,
	                               .url = config->url,
	                               .challenge = challenge,
	                               .options = config->login,
	                               .health = credentials_oauth_health(config->credentials)};
}

bool upstream_set_login_at(const struct upstream_set *set, size_t i, struct upstream_login *ret)
{
	if (set == NULL)
		return false;
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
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

bool upstream_set_find_possible_login(const struct upstream_set *set, const char *name,
                                      struct upstream_login *ret)
{
	if (set == NULL)
		return false;
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (!up->removed && up->config->url != NULL &&
		    strcmp(up->config->name, name) == 0) {
			*ret = describe(up);
			return true;
		}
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

bool upstream_needs_login(const struct provider *provider)
{
	return provider != NULL && ((const struct upstream *)provider)->config->needs_login;
}

static struct affinity_key key_of_principal(uint64_t principal)
{
	struct affinity_key key = {.is_principal = true};

	memcpy(key.id, &principal, sizeof principal);
	return key;
}

void upstream_load_tools(struct provider *provider, uint64_t principal, const char *user,
                         bool has_new_token)
{
	const struct affinity_key key = key_of_principal(principal);
	struct instance *earlier = upstream_find_lister((struct upstream *)provider, &key);

	if (earlier != NULL && has_new_token)
		earlier->disposal = INSTANCE_DISCARD;
	upstream_start_lister((struct upstream *)provider, &key, user);
}

/* A refresh can wait for a later request, so it neither evicts an instance nor adds to a burst. */
static bool has_room_for_refresh(const struct upstream *up)
{
	enum { LISTERS_MAX = 4 };
	size_t listers = 0;

	QUEUE_EACH (const struct instance, inst, &up->instances, link)
		listers += instance_is_lister(inst) && !inst->ended;
	return listers < LISTERS_MAX && up->n_instances < UPSTREAM_INSTANCES_MAX;
}

void upstream_refresh_tools(struct provider *provider, uint64_t principal, const char *user)
{
	struct upstream *up = (struct upstream *)provider;
	const struct affinity_key key = key_of_principal(principal);
	const int64_t now_ms = upstream_set_now_ms(up->set);
	struct instance *lister;

	if (up->first_tick_ms == 0 || now_ms - up->first_tick_ms < UPSTREAM_REFRESH_MS)
		return;
	if (now_ms - up->refreshed_users_ms >= UPSTREAM_REFRESH_MS) {
		json_decref(up->refreshed_users);
		up->refreshed_users = json_object();
		up->refreshed_users_ms = now_ms;
	}
	if (json_object_get(up->refreshed_users, user) != NULL)
		return;
	if (upstream_find_lister(up, &key) != NULL || !has_room_for_refresh(up))
		return;
	upstream_start_lister(up, &key, user);
	lister = upstream_find_lister(up, &key);
	if (lister == NULL)
		return;
	lister->lists.is_refresh = true;
	(void)json_object_set_new(up->refreshed_users, user, json_true());
}

bool upstream_is_loading_tools(const struct provider *provider, uint64_t principal)
{
	const struct affinity_key key = key_of_principal(principal);

	return upstream_find_lister((const struct upstream *)provider, &key) != NULL;
}
