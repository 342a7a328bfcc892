#include "upstream/config/shared_secret.h"

#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "upstream/config/layout.h"

static void add_user(json_t *users, const char *secret, const char *upstream)
{
	if (json_object_get(users, secret) == NULL)
		(void)json_object_set_new(users, secret, json_array());
	if (!json_has_str(json_object_get(users, secret), upstream))
		(void)json_array_append_new(json_object_get(users, secret), json_text(upstream));
}

static void add_references(json_t *users, const char *upstream, const json_t *entry)
{
	json_auto_t *secrets = reference_names(entry, REFERENCE_SECRET);
	const char *secret;
	json_t *unused;

	json_object_foreach (secrets, secret, unused) {
		if (shared_secret_is_valid_name(secret))
			add_user(users, secret, upstream);
	}
}

json_t *shared_secret_find_users(json_t *document)
{
	json_t *users = json_object();
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (!json_is_false(json_object_get(entry, "expand")))
			add_references(users, name, entry);
	}
	return users;
}
