#include "node/feature/readiness/key_rotation.h"

#include <stdio.h>
#include <string.h>

#include "auth/authorization_server/login.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/revision/store.h"
#include "lib/base/calendar.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/secrets/personal.h"
#include "node/feature/secrets/shared.h"
#include "node/feature/upstream_oauth/grants.h"

enum {
	CHECK_INTERVAL_US = 1000000,
	RESULT_LIFETIME_MS = 3600 * 1000, /* stored results expire instead of being sealed again */
};

static bool logins_need_older_key(const struct gateway *gw, const struct keyring *keyring)
{
	const struct table_mirror *mirror = auth_logins(gw);
	const int64_t now_ms = frontend_agreed_wall_ms(gw->frontend);

	for (size_t i = 0; i < mirror->n_rows; i++) {
		struct login login;
		const int key = login_decode(mirror->rows[i].value, &login)
		                    ? keyring_find(keyring, login.provider_token)
		                    : -1;

		if (key >= 0 && (size_t)key < keyring->sealing &&
		    table_row_is_live(&mirror->rows[i], now_ms))
			return true;
	}
	return mirror->lost;
}

/* Return why the older keys are still needed, apart from stored results, or NULL. */
static const char *find_obstacle(const struct gateway *gw, const struct keyring *keyring)
{
	if (!frontend_is_serving(gw->frontend))
		return "this node cannot check them without a quorum";
	if (keyring->sealing != keyring->n_keys - 1)
		return "a node that has run in the last day lacks the newest one";
	if (personal_secrets_need_older_key())
		return "personal secrets still use them";
	if (shared_secrets_need_older_key())
		return "shared secrets still use them";
	if (grants_need_older_key(keyring))
		return "connected accounts still use them";
	if (revision_needs_resealing(gw))
		return "revisions still use them";
	return logins_need_older_key(gw, keyring) ? "logins still use them" : NULL;
}

void key_rotation_update(struct key_rotation *rotation, const struct gateway *gw)
{
	const struct keyring *keyring = secrets_keyring();
	char time[TIMESTAMP_SIZE];
	const char *obstacle;

	if (frontend_now_us(gw->frontend) < rotation->next_check_us)
		return;
	rotation->next_check_us = frontend_now_us(gw->frontend) + CHECK_INTERVAL_US;
	rotation->text[0] = '\0';
	if (keyring == NULL || keyring->n_keys < 2)
		return;
	if (strcmp(rotation->sealing_id, keyring->keys[keyring->sealing].id) != 0) {
		memcpy(rotation->sealing_id, keyring->keys[keyring->sealing].id,
		       sizeof rotation->sealing_id);
		rotation->sealing_since_ms = frontend_agreed_wall_ms(gw->frontend);
	}
	obstacle = find_obstacle(gw, keyring);
	timestamp_format(rotation->sealing_since_ms + RESULT_LIFETIME_MS, time);
	if (obstacle != NULL)
		(void)snprintf(rotation->text, sizeof rotation->text,
		               "keep the older keys in secrets_key_file: %s", obstacle);
	else
		(void)snprintf(rotation->text, sizeof rotation->text,
		               "all secrets use key %s. You can delete the older keys from "
		               "secrets_key_file after %s, when stored results have expired",
		               rotation->sealing_id, time);
}
