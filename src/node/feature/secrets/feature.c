/* The key file, and personal and shared secrets (doc/guides/secrets-key.md). */
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/log.h"
#include "lib/base/text.h"
#include "lib/os/atomic_file.h"
#include "node/cli/cli.h"
#include "node/cli/service.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"
#include "node/feature/secrets/commands.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/secrets/personal.h"
#include "node/feature/secrets/requests.h"
#include "node/feature/secrets/shared.h"

#define INSIDE_DATA_DIR                                                                        \
	"secrets_key_file is inside data_dir, whose copies would reveal all secrets: move it " \
	"elsewhere"

struct secrets_settings {
	char key_file[CONFIG_PATH_MAX];
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "secrets_key_file", .type = CONFIG_STRING, .offset = offsetof(struct secrets_settings, key_file),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_SECRETS_KEY_FILE",
	  .help = "File with the keys that encrypt stored arguments and results, personal secrets, logins and upstreams' cookies (doc/guides/secrets-key.md). Must be the same on all members and outside data_dir, and is reloaded when it changes. Default: none." },
	{0},
};
/* clang-format on */

static bool is_inside(const char *path, const char *directory)
{
	char file[PATH_MAX];
	char top[PATH_MAX];

	return realpath(path, file) != NULL && realpath(directory, top) != NULL &&
	       text_starts_with(file, top) && file[strlen(top)] == '/';
}

static void validate_secrets(json_t *list, const struct node_config *config, const void *settings)
{
	const char *path = ((const struct secrets_settings *)settings)->key_file;
	const struct config_problems p = {
	    list, "secrets_key_file", path,
	    "copy it from another node, or run `erlmcp-admin secrets-key create`"};
	struct keyring keyring;
	struct stat status;
	const char *cause;
	struct buf text;

	if (path[0] == '\0')
		return;
	if (key_file_read(path, &text, &keyring, &cause) != ST_OK)
		config_problems_add(&p, PROBLEM_ERROR, 0, cause);
	else if (is_inside(path, config->data_dir))
		config_problems_add(&p, PROBLEM_ERROR, 0, INSIDE_DATA_DIR);
	else if (stat(path, &status) == 0 && (status.st_mode & S_IRWXO) != 0)
		config_problems_add(
		    &(struct config_problems){list, p.setting, path, "run `chmod o= FILE`"},
		    PROBLEM_WARNING, 0, "all users of this host have access to the keys");
	key_file_wipe(&text, &keyring);
}

/* --- Commands -------------------------------------------------------------------------------- */

static bool same_owner(const struct stat *a, const struct stat *b)
{
	return a->st_uid == b->st_uid && a->st_gid == b->st_gid;
}

/* Append a key to text and write it to path, which keeps the owner and mode of `old`, if any.
 * Returns NULL, or the cause of the failure. */
static const char *add_key(const char *path, const struct stat *old, struct buf *text,
                           struct keyring *keyring)
{
	const char *cause = NULL;
	struct stat status;
	enum status st;

	if (text->len > 0 && text->base[text->len - 1] != '\n')
		buf_u8(text, '\n');
	st = keyring_generate(text);
	if (st != ST_OK)
		return status_text(st);
	if (keyring_parse(buf_view(text), keyring, &cause) != ST_OK)
		return cause;
	if (atomic_file_replace(path, old == NULL ? 0600 : old->st_mode & 0777, text->base,
	                        text->len) != ST_OK ||
	    stat(path, &status) != 0)
		return strerror(errno);
	if (old != NULL && !same_owner(&status, old) && chown(path, old->st_uid, old->st_gid) != 0)
		return strerror(errno);
	return NULL;
}

/* Let the service read a key file that root has created among its settings. Returns NULL, or the
 * cause of the failure. */
static const char *share_with_service(const char *path)
{
	const struct group *service = getgrnam(SERVICE_USER);

	if (geteuid() != 0 || service == NULL || !is_inside(path, SERVICE_SETTINGS_DIR))
		return NULL;
	if (chown(path, 0, service->gr_gid) != 0 || chmod(path, 0640) != 0)
		return strerror(errno);
	return NULL;
}

static int key_command(struct cli *c)
{
	const bool rotate = strcmp(c->subcommand, "rotate") == 0;
	char target[PATH_MAX];
	const char *path = realpath(c->args[0], target) != NULL ? target : c->args[0];
	struct keyring keyring = {0};
	const char *cause = NULL;
	struct stat old;
	struct buf text = buf_with_limit(SIZE_MAX);

	if (lstat(path, &old) == 0 && !rotate)
		cause = "it exists; use `secrets-key rotate` to add a key";
	else if (!rotate || key_file_read(path, &text, &keyring, &cause) == ST_OK)
		cause = add_key(path, rotate ? &old : NULL, &text, &keyring);
	if (cause == NULL && !rotate)
		cause = share_with_service(path);
	if (cause != NULL)
		(void)fprintf(stderr, "%s: cannot %s %s: %s\n", c->program, c->subcommand,
		              c->args[0], cause);
	else
		(void)printf("Added key %s. Copy %s to every node, and keep a copy apart from the "
		             "backups.\n",
		             keyring.keys[keyring.sealing].id, c->args[0]);
	key_file_wipe(&text, &keyring);
	return cause == NULL ? CLI_OK : CLI_FAILED;
}

static const struct cli_command commands[] = {
    {.name = "secret set",
     .group = CLI_GROUP_SERVERS,
     .args = "NAME",
     .summary = "Store or rotate the value of ${secret:NAME}",
     .details =
         "Reads the value from standard input, or asks for it on a terminal. Exits with 3 if "
         "it was stored, but a member has not confirmed that it is in force.",
     .example = "wiki <wiki.token",
     .min_args = 1,
     .max_args = 1,
     .run = secret_command},
    {.name = "secret list",
     .group = CLI_GROUP_SERVERS,
     .args = "[--json]",
     .summary = "List the shared secrets and the servers that use them",
     .flags = cli_json_flags,
     .run = secret_command},
    {.name = "secret remove",
     .group = CLI_GROUP_SERVERS,
     .args = "NAME",
     .summary = "Delete a shared secret that no server uses",
     .example = "wiki",
     .min_args = 1,
     .max_args = 1,
     .run = secret_command},
    {.name = "secrets-key create",
     .group = CLI_GROUP_MAINTAIN,
     .args = "FILE",
     .summary = "Create the key file that encrypts secrets",
     .details = "Install the same file on every node, and name it in secrets_key_file.",
     .example = "/etc/erlmcp/secrets.key",
     .min_args = 1,
     .max_args = 1,
     .run = key_command},
    {.name = "secrets-key rotate",
     .group = CLI_GROUP_MAINTAIN,
     .args = "FILE",
     .summary = "Add a new key to the key file",
     .details = "It is used once every node has the new file.",
     .example = "/etc/erlmcp/secrets.key",
     .min_args = 1,
     .max_args = 1,
     .run = key_command},
    {0},
};

/* --- The service ----------------------------------------------------------------------------- */

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	(void)arg;
	if (secrets_are_enabled())
		personal_secrets_open(f);
	key_file_open(f, loop);
	shared_secrets_open(f);
	return ST_OK;
}

static void tick_service(void *arg)
{
	const bool changed = key_file_tick();
	const char *for_personal = secrets_are_enabled() ? personal_secrets_tick(changed) : NULL;
	const char *for_shared = shared_secrets_tick(changed);

	(void)arg;
	key_file_set_alarm(for_personal != NULL ? for_personal : for_shared);
}

static void close_service(void *arg)
{
	(void)arg;
	key_file_stop_watching();
}

static enum status start_secrets(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {
	    .name = "secrets", .open = open_service, .tick = tick_service, .close = close_service};
	const char *path = ((const struct secrets_settings *)self->settings)->key_file;
	struct feature_host *host = self->host;

	key_file_configure(path[0] == '\0' ? NULL : path, host->config->node_name);
	host->gateway_config.sealing_keys = secrets_sealing_keys;
	self->service.ops = &ops;
	if (path[0] == '\0')
		return ST_OK;
	if (is_inside(path, host->config->data_dir)) {
		log_line(host->log, LOG_ERROR, INSIDE_DATA_DIR);
		return ST_INVALID;
	}
	host->gateway_config.keyring = secrets_keyring;
	host->gateway_config.user_credentials[USER_CREDENTIAL_SECRET] = &personal_secret_source;
	return ST_OK;
}

static void stop_secrets(struct feature_context *self)
{
	(void)self;
	personal_secrets_close();
	shared_secrets_close();
	key_file_close();
}

const struct feature secrets_feature = {
    .settings = {.keys = keys, .size = sizeof(struct secrets_settings)},
    .functions = secret_functions,
    .commands = commands,
    .controls = secret_controls,
    .validate = validate_secrets,
    .start = start_secrets,
    .stop = stop_secrets,
};
