/* Pins ignore two differences that have no meaning. One is the order of JSON Schema's sets,
 * such as "required" and "enum", which some servers list differently in each process. The other
 * is the path of the instance's own home directory in the sandbox, which the pin file shows as
 * ${erlmcp:home}. */
#include "upstream/config/pins.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/sha.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/payload.h"
#include "upstream/config/config.h"
#include "upstream/config/layout.h"
#include "upstream/config/pin_form.h"
#include "upstream/core/options.h"
#include "upstream/provider/jsonc.h"

#define DIGEST_PREFIX "sha256:"
#define PIN_FILE_FIX  "write the pin file with `erlmcp-admin pin NAME`"

enum { PREFIX_LEN = sizeof DIGEST_PREFIX - 1, DIGITS = 2 * SHA256_DIGEST_LENGTH };

const char *pin_kind_key(enum pin_kind kind)
{
	static const char *const keys[PIN_KINDS] = {"tools", "prompts", "instructions"};

	return keys[kind];
}

/* Revisions store these digests, so the serialization must never change. */
struct pin_digest pin_digest_of(const json_t *definition)
{
	json_auto_t *plain = payload_decode(definition, NULL);
	char *text = json_dumps(plain, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY |
	                                   JSON_REAL_PRECISION(17));
	unsigned char hash[SHA256_DIGEST_LENGTH];
	struct pin_digest digest = {""};

	if (text != NULL && SHA256((const unsigned char *)text, strlen(text), hash) != NULL) {
		digest = (struct pin_digest){DIGEST_PREFIX};
		for (size_t i = 0; i < sizeof hash; i++)
			(void)snprintf(digest.text + PREFIX_LEN + 2 * i, 3, "%02x", hash[i]);
	}
	free(text);
	return digest;
}

json_t *pins_of(const json_t *entry)
{
	return json_object_get(entry, "pins");
}

json_t *pins_find(const json_t *pins, enum pin_kind kind, const char *name)
{
	json_t *member = json_object_get(pins, pin_kind_key(kind));

	return kind == PIN_INSTRUCTIONS ? member : json_object_get(member, name);
}

struct pin_digest pins_effective_digest(const json_t *pins, enum pin_kind kind,
                                        const json_t *definition, const char *home)
{
	const struct pin_digest exact = pin_digest_of(definition);
	json_auto_t *normal = NULL;

	if (json_has_str(pins_find(pins, kind, json_get_str(definition, "name")), exact.text))
		return exact;
	normal = pin_form_normalize(definition, home);
	return normal == NULL ? exact : pin_digest_of(normal);
}

/* --- Validation ------------------------------------------------------------------------------- */

static bool is_digest_list(const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *digest = json_array_get(list, i);
		const char *text = json_string_value(digest);

		if (json_string_length(digest) != PREFIX_LEN + DIGITS ||
		    strncmp(text, DIGEST_PREFIX, PREFIX_LEN) != 0 ||
		    strspn(text + PREFIX_LEN, "0123456789abcdef") != DIGITS)
			return false;
	}
	return json_is_array(list);
}

static bool is_digest_map(json_t *map)
{
	const char *name;
	json_t *list;

	json_object_foreach (map, name, list) {
		if (!is_digest_list(list))
			return false;
	}
	return json_is_object(map);
}

static const char *find_member_error(const char *key, json_t *value)
{
	static const char not_digests[] =
	    "must hold digests as `erlmcp-admin show` prints them; to pin definitions, set "
	    "\"file\" instead, and " PIN_FILE_FIX;

	if (strcmp(key, "enforce") == 0)
		return json_is_boolean(value) ? NULL : "must be true or false, without quotes";
	if (strcmp(key, "tools") == 0 || strcmp(key, "prompts") == 0)
		return is_digest_map(value) ? NULL : not_digests;
	if (strcmp(key, "instructions") == 0)
		return is_digest_list(value) ? NULL : not_digests;
	if (strcmp(key, "file") == 0)
		return "must be the path of a pin file, in a servers file that this release of "
		       "erlmcp-admin applies";
	return "is unknown; use \"file\" and \"enforce\"";
}

static bool has_digests(const json_t *pins)
{
	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++) {
		if (json_object_get(pins, pin_kind_key(kind)) != NULL)
			return true;
	}
	return false;
}

void pins_check(const json_t *entry, struct error_list *errors)
{
	json_t *pins = pins_of(entry);
	bool is_valid = true;
	const char *key;
	json_t *value;
	ERRORS_IN_MEMBER(errors, "pins");

	json_object_foreach (pins, key, value) {
		const char *problem = find_member_error(key, value);

		if (problem != NULL)
			error_add(errors, key, "\"%.64s\" in \"pins\" %s", key, problem);
		is_valid = is_valid && problem == NULL;
	}
	if (pins == NULL || !is_valid || has_digests(pins))
		return;
	error_add(errors, NULL,
	          "\"pins\" must be an object such as {\"file\": \"NAME.pins.json\"}");
	error_add_fix(errors, PIN_FILE_FIX);
}

/* --- Pin files -------------------------------------------------------------------------------- */

static bool is_definition_list(enum pin_kind kind, const json_t *list)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		const json_t *item = json_array_get(list, i);

		if (!json_is_string(kind == PIN_INSTRUCTIONS ? item
		                                             : json_object_get(item, "name")))
			return false;
	}
	return json_is_array(list);
}

json_t *pin_file_load(const char *path, struct error *error)
{
	char cause[UPSTREAM_REASON_MAX];
	json_auto_t *file = jsonc_load_file(path, cause, sizeof cause);
	bool is_valid = json_object_size(file) == PIN_KINDS;

	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++)
		is_valid =
		    is_valid && is_definition_list(kind, json_object_get(file, pin_kind_key(kind)));
	if (is_valid)
		return json_incref(file);
	if (file == NULL)
		error_set(error, ST_INVALID, "%s", cause);
	else
		error_set(error, ST_INVALID,
		          "%s: expected exactly the arrays \"tools\", \"prompts\" and "
		          "\"instructions\", with named definitions and texts",
		          path);
	error_set_fix(error, PIN_FILE_FIX);
	return NULL;
}

static void add_digests(json_t *pins, enum pin_kind kind, const json_t *definitions)
{
	json_t *member = kind == PIN_INSTRUCTIONS ? json_array() : json_object();

	(void)json_object_set_new(pins, pin_kind_key(kind), member);
	for (size_t i = 0; i < json_array_size(definitions); i++) {
		const json_t *definition = json_array_get(definitions, i);
		const char *name = json_get_str(definition, "name");
		const struct pin_digest digest = pin_digest_of(definition);

		if (pins_find(pins, kind, name) == NULL)
			(void)json_object_set_new(member, name, json_array());
		(void)json_array_append_new(pins_find(pins, kind, name), json_string(digest.text));
	}
}

static void replace_file_with_digests(json_t *pins, const char *servers_path,
                                      struct error_list *errors)
{
	const char *written = json_get_str(pins, "file");
	const char *slash = written[0] == '/' ? NULL : strrchr(servers_path, '/');
	AUTO_ERROR error = {0};
	json_auto_t *file = NULL;
	char *path;
	ERRORS_IN_MEMBER(errors, "pins");

	if (has_digests(pins)) {
		error_add(errors, NULL, "it has both \"file\" and digests");
		error_add_fix(errors, "remove \"tools\", \"prompts\" and \"instructions\" from it");
		(void)json_object_del(pins, "file");
		return;
	}
	path = xasprintf("%.*s%s", slash == NULL ? 0 : (int)(slash + 1 - servers_path),
	                 servers_path, written);
	file = pin_file_load(path, &error);
	free(path);
	if (file == NULL)
		error_add_copy(errors, NULL, &error);
	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++)
		add_digests(pins, kind, json_object_get(file, pin_kind_key(kind)));
	(void)json_object_del(pins, "file");
}

void pins_read_files(json_t *document, const char *path, struct error_list *errors)
{
	char label[UPSTREAM_NAME_MAX];
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		AUTO_ERROR_LIST found = {0};

		if (json_opt_str(pins_of(entry), "file") == NULL)
			continue;
		replace_file_with_digests(pins_of(entry), path, &found);
		(void)snprintf(label, sizeof label, "\"pins\" of %.64s", name);
		upstream_config_add_for_entry(errors, document, name, label, &found);
	}
}

bool pins_resolve_files(json_t *document, const char *path, char *error, size_t cap)
{
	AUTO_ERROR_LIST errors = {0};

	pins_read_files(document, path, &errors);
	return error_list_format(&errors, path, error, cap) == ST_OK;
}

json_t *pins_load_servers_file(const char *path, char *error, size_t cap)
{
	json_auto_t *document = jsonc_load_without_base(path, error, cap);

	return pins_resolve_files(document, path, error, cap) ? json_incref(document) : NULL;
}
