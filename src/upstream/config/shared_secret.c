#include "upstream/config/shared_secret.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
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
	static const char opening[] = "${secret:";
	char *text = json_dumps(entry, JSON_COMPACT | JSON_ENCODE_ANY);

	for (const char *at = text; at != NULL && (at = strstr(at, opening)) != NULL;) {
		char *secret;

		at += strlen(opening);
		secret = xstrndup(at, strcspn(at, ":}"));
		if (shared_secret_is_valid_name(secret))
			add_user(users, secret, upstream);
		free(secret);
	}
	free(text);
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
