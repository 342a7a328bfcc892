#include "upstream/config_status.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/redact.h"
#include "upstream/credentials.h"
#include "upstream/internal.h"

/* --- Errors ---------------------------------------------------------------------------------- */

bool upstream_set_is_unloaded(const struct upstream_set *set)
{
	return set->unloaded;
}

bool upstream_set_find_config_error(const struct upstream_set *set, char ret[UPSTREAM_REASON_MAX])
{
	const char *error = set->file_error[0] != '\0' ? set->file_error : set->entry_error;
	struct queue *pos;
	struct queue *next;

	(void)snprintf(ret, UPSTREAM_REASON_MAX, "%s", error);
	QUEUE_EACH (pos, next, &set->upstreams) {
		const struct upstream *up = CONTAINER_OF(pos, struct upstream, link);

		if (ret[0] != '\0' || up->removed || up->credentials == NULL)
			continue;
		error = credentials_check_token_file(up->credentials, upstream_set_now_ms(set));
		if (error != NULL)
			(void)snprintf(ret, UPSTREAM_REASON_MAX, "%.64s: \"tokenFile\": %.512s",
			               up->name, error);
	}
	return ret[0] != '\0';
}

/* --- Definitions ----------------------------------------------------------------------------- */

/* Return a new string without the user information of a URL, and without the value of any
 * NAME=VALUE whose name suggests a secret, as in "--token=..." or "?api_key=...". */
static json_t *mask_text(const char *text)
{
	const char *scheme_end = strstr(text, "://");
	const char *user = scheme_end == NULL ? NULL : scheme_end + strlen("://");
	const char *host = user == NULL ? NULL : memrchr(user, '@', strcspn(user, "/"));
	const char *name = text;
	char word[64];
	json_t *masked;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	for (const char *at = text; *at != '\0'; at++) {
		if (at == user && host != NULL)
			at = host;
		buf_u8(&b, (uint8_t)*at);
		if (strchr("?& ", *at) != NULL)
			name = at + 1;
		if (*at != '=')
			continue;
		(void)snprintf(word, sizeof word, "%.*s", (int)(at - name), name);
		if (redact_is_secret_name(word))
			at += strcspn(at + 1, "& ");
	}
	masked = json_string_nocheck(b.len == 0 || buf_text(&b) == NULL ? "" : buf_text(&b));
	buf_close(&b);
	return masked;
}

/* name is the key or command-line option that the value belongs to, or NULL. */
static json_t *mask_value(const char *name, json_t *value)
{
	const char *text = json_string_value(value);

	if (text == NULL)
		return json_incref(value);
	if (name != NULL && redact_is_secret_name(name) && strcmp(text, "true") != 0 &&
	    strcmp(text, "false") != 0)
		return json_null();
	return mask_text(text);
}

static json_t *mask_entry(json_t *entry)
{
	static const char *const maps[] = {"env", "headers", "oauth", "discovery"};
	static const char *const texts[] = {"command", "url", "serverUrl", "httpUrl"};
	const json_t *args = json_object_get(entry, "args");
	json_t *masked = json_deep_copy(entry);
	const char *option = NULL;
	const char *name;
	json_t *value;
	size_t i;

	for (i = 0; i < sizeof maps / sizeof maps[0]; i++) {
		json_object_foreach (json_object_get(entry, maps[i]), name, value)
			(void)json_object_set_new(json_object_get(masked, maps[i]), name,
			                          mask_value(name, value));
	}
	for (i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		value = json_object_get(entry, texts[i]);
		if (value != NULL)
			(void)json_object_set_new(masked, texts[i], mask_value(NULL, value));
	}
	json_array_foreach (args, i, value) {
		(void)json_array_set_new(json_object_get(masked, "args"), i,
		                         mask_value(option, value));
		option = json_string_value(value);
		if (option != NULL && (option[0] != '-' || strchr(option, '=') != NULL))
			option = NULL;
	}
	return masked;
}

static void serialize_definitions(struct upstream_set *set)
{
	const size_t flags = JSON_COMPACT | JSON_SORT_KEYS;
	const size_t len = json_object_size(set->definitions) == 0
	                       ? 0
	                       : json_dumpb(set->definitions, NULL, 0, flags);

	free(set->definitions_text);
	set->definitions_text = len == 0 ? NULL : calloc(1, len + 1);
	if (set->definitions_text != NULL)
		(void)json_dumpb(set->definitions, set->definitions_text, len, flags);
}

void upstream_config_record(struct upstream_set *set, const struct upstream_set *parsed)
{
	json_t *definitions = json_object();
	const char *name;
	json_t *entry;

	set->entry_error[0] = '\0';
	json_object_foreach (upstream_config_entries(parsed->file), name, entry) {
		const json_t *skip = json_object_get(parsed->skipped, name);
		const enum status st = skip == NULL ? ST_OK : skipped_status(skip);

		if (st == ST_INVALID && set->entry_error[0] == '\0')
			(void)snprintf(set->entry_error, sizeof set->entry_error,
			               "%.256s: %.64s: %.512s", parsed->path, name,
			               skipped_reason(skip));
		if (st == ST_INVALID) /* the previous entry, if any, stays in force */
			(void)json_object_set(definitions, name,
			                      json_object_get(set->definitions, name));
		else if (st == ST_OK && !upstream_config_is_disabled(entry))
			(void)json_object_set_new(definitions, name, mask_entry(entry));
	}
	json_decref(set->definitions);
	set->definitions = definitions;
	serialize_definitions(set);
}

const char *upstream_set_definitions(const struct upstream_set *set)
{
	return set->definitions_text;
}

/* --- Offline checks -------------------------------------------------------------------------- */

struct upstream_set *upstream_check_open(const char *path,
                                         const struct upstream_set_options *options,
                                         const struct upstream_set_ops *ops,
                                         char reason[UPSTREAM_REASON_MAX])
{
	struct upstream_set *set = calloc(1, sizeof *set);

	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	if (set == NULL)
		return NULL;
	set->options = *options;
	json_incref(options->sandbox.protected_paths);
	set->ops = *ops;
	queue_init(&set->upstreams);
	if (upstream_config_load(set, path, reason) == ST_OK)
		return set;
	upstream_set_free(set);
	return NULL;
}

json_t *upstream_check_entries(const struct upstream_set *set)
{
	return upstream_config_entries(set->file);
}

json_t *upstream_check_entries_path(const struct upstream_set *set)
{
	const char *key;
	json_t *value;

	json_object_foreach (set->file, key, value) {
		if (value == upstream_config_entries(set->file))
			return json_pack("[s]", key);
	}
	return json_pack("[s, s]", "mcp", "servers");
}

enum status upstream_check_file(struct upstream_set *set, bool require_usable,
                                char reason[UPSTREAM_REASON_MAX])
{
	enum status st = require_usable ? upstream_config_parse(set, reason)
	                                : upstream_config_check_top_level(set, reason);

	return st == ST_OK ? upstream_config_require_usable(set, reason) : st;
}

enum status upstream_check_entry(struct upstream_set *set, const char *name, json_t *entry,
                                 char reason[UPSTREAM_REASON_MAX])
{
	struct upstream *up;
	const char *error;
	enum status st;

	if (upstream_config_is_disabled(entry))
		return ST_OK;
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(ST_NOMEM));
	st = upstream_config_add(set, name, entry, reason);
	if (st != ST_OK)
		return st == ST_REFUSED ? ST_OK : st;
	up = CONTAINER_OF(queue_front(&set->upstreams), struct upstream, link);
	error = up->credentials == NULL ? NULL : credentials_check_token_file(up->credentials, 1);
	if (error != NULL) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX, "\"tokenFile\": %.512s", error);
		st = ST_NOT_FOUND;
	}
	upstream_free(up);
	return st;
}
