#include "feature/secrets/key_file.h"

#include "feature/list.h"
#include "os/regular_file.h"

struct secrets_settings {
	char key_file[1024];
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "secrets_key_file", .type = CONFIG_STRING, .offset = offsetof(struct secrets_settings, key_file),
	  .max = 1024, .env = "ERLMCP_SECRETS_KEY_FILE",
	  .help = "File with the keys that encrypt personal secrets, logins and upstreams' cookies (doc/guides/sign-in.md). It must be the same on all members, and outside data_dir. Default: none." },
	{0},
};
/* clang-format on */

bool secrets_are_enabled(void)
{
	const struct secrets_settings *settings = feature_context(&secrets_feature)->settings;

	return settings->key_file[0] != '\0';
}

const struct keyring *secrets_keyring(void)
{
	const struct keyring *keyring = feature_context(&secrets_feature)->state;

	return keyring->n_keys > 0 ? keyring : NULL;
}

static enum status start_secrets(struct feature_context *self)
{
	const struct secrets_settings *settings = self->settings;
	enum status st = ST_OK;
	const char *cause;
	struct buf text;

	buf_init(&text, 1 << 16);
	if (secrets_are_enabled())
		st = regular_file_read(settings->key_file, &text, &cause);
	if (secrets_are_enabled() && st == ST_OK)
		st = keyring_parse(buf_view(&text), self->state, &cause);
	buf_close(&text);
	return st;
}

const struct feature secrets_feature = {
    .settings = {.keys = keys, .size = sizeof(struct secrets_settings)},
    .state_size = sizeof(struct keyring),
    .start = start_secrets,
};
