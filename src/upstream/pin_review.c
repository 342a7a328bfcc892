#include "upstream/pin_review.h"

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "mcp/definition.h"
#include "mcp/payload.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/entries.h"
#include "upstream/catalog/instructions.h"
#include "upstream/catalog/mismatches.h"
#include "upstream/config/config.h"
#include "upstream/config/keys.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"

/* A mismatch outlives a short session for long enough that an operator can look at it. */
enum { MISMATCH_RETENTION_MS = 3600 * 1000 };

/* --- Definitions ------------------------------------------------------------------------------ */

static void add_definition(const struct upstream *up, json_t *all, enum pin_kind kind,
                           const json_t *item)
{
	json_auto_t *plain = item == NULL ? NULL : payload_decode(item, NULL);
	const char *name = definition_name(plain, "name");
	struct pin_digest digest;

	if (plain == NULL || upstream_is_own_connect_tool(up, plain))
		return;
	if (kind != PIN_INSTRUCTIONS &&
	    (name == NULL ||
	     !upstream_allows(up->config, kind == PIN_TOOL ? CATALOG_TOOL : CATALOG_PROMPT, name)))
		return;
	digest = pin_digest_of(plain);
	(void)json_object_set(json_object_get(all, pin_kind_key(kind)), digest.text, plain);
}

/* The catalog's lists are arrays, and a client's overrides are objects. */
static void add_lists(const struct upstream *up, json_t *all, const json_t *lists)
{
	for (enum pin_kind kind = 0; kind < PIN_INSTRUCTIONS; kind++) {
		json_t *list = json_object_get(lists, pin_kind_key(kind));
		const char *name;
		json_t *item;
		size_t i;

		json_array_foreach (list, i, item)
			add_definition(up, all, kind, item);
		json_object_foreach (list, name, item)
			add_definition(up, all, kind, item);
	}
}

static json_t *current_definitions(const struct upstream *up)
{
	json_t *all = json_pack("{s:{}, s:{}, s:{}}", "tools", "prompts", "instructions");

	add_lists(up, all, upstream_lists(up));
	add_lists(up, all, upstream_sessionless_lists(up));
	add_definition(up, all, PIN_INSTRUCTIONS, upstream_sent_instructions(up, false));
	add_definition(up, all, PIN_INSTRUCTIONS, upstream_sent_instructions(up, true));
	QUEUE_EACH (const struct instance, inst, &up->instances, link) {
		add_lists(up, all, inst->lists.overrides);
		add_lists(up, all, json_object_get(inst->lists.overrides, "modern"));
	}
	return all;
}

static enum pin_kind kind_of(const json_t *mismatch)
{
	return (enum pin_kind)json_get_int(mismatch, "kind");
}

json_t *pin_review_definitions(struct provider *provider)
{
	const struct upstream *up = (const struct upstream *)provider;
	const json_t *tools = json_object_get(upstream_lists(up), "tools");
	const bool is_listed = json_is_array(tools) &&
	                       json_object_get(upstream_lists(up), "prompts") != NULL &&
	                       !upstream_is_own_connect_tool(up, json_array_get(tools, 0));
	json_t *all = current_definitions(up);
	const char *digest;
	json_t *mismatch;

	json_object_foreach (up->mismatches, digest, mismatch)
		add_definition(up, all, kind_of(mismatch), json_object_get(mismatch, "definition"));
	(void)json_object_set_new(all, "listed", json_boolean(is_listed));
	(void)json_object_set(all, "pins", pins_of(up->config->entry));
	return all;
}

/* --- Mismatches ------------------------------------------------------------------------------- */

static void report_mismatch(const struct upstream *up, const json_t *mismatch,
                            pin_mismatch_cb report, void *arg)
{
	const json_t *entry = up->config->entry;
	const char *name = json_get_str(mismatch, "name");
	const char *digest = json_get_str(mismatch, "digest");
	const bool is_new =
	    json_array_size(pins_find(pins_of(entry), kind_of(mismatch), name)) == 0;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	size_t name_len;

	buf_printf(&text, "%s: ", up->config->name);
	name_len = text.len;
	buf_printf(&text, "%s%s", pin_kind_key(kind_of(mismatch)), name[0] == '\0' ? "" : ".");
	printable_text(&text, name);
	buf_printf(&text, ": %s, %s (%s)", is_new ? "not pinned" : "changed",
	           pins_are_enforced(entry) ? "withheld" : "still served",
	           digest[0] == '\0' ? "duplicate keys or too deeply nested" : digest);
	if (buf_text(&text) == NULL)
		return;
	upstream_log(up->config, UPSTREAM_LOG_WARNING, "%s. Run `erlmcp-admin pin %s --diff`",
	             buf_text(&text) + name_len, up->config->name);
	report(arg, buf_text(&text));
}

/* Definitions without a digest are not in `current`, so only a new configuration resolves them. */
static void expire_mismatches(struct upstream *up)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);
	json_auto_t *current = NULL;
	const char *digest;
	json_t *mismatch;
	void *next;

	json_object_foreach_safe(up->mismatches, next, digest, mismatch)
	{
		if (digest[0] == '\0' ||
		    now_ms - json_get_int(mismatch, "seen_ms") < MISMATCH_RETENTION_MS)
			continue;
		if (current == NULL)
			current = current_definitions(up);
		if (json_object_get(json_object_get(current, pin_kind_key(kind_of(mismatch))),
		                    digest) != NULL)
			(void)json_object_set_new(mismatch, "seen_ms", json_integer(now_ms));
		else
			(void)json_object_del(up->mismatches, digest);
	}
}

static void check_current_definitions(struct upstream *up)
{
	json_auto_t *current = current_definitions(up);
	const char *digest;
	json_t *definition;

	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++) {
		json_object_foreach (json_object_get(current, pin_kind_key(kind)), digest,
		                     definition)
			(void)mismatches_check(up, kind, definition);
	}
}

const char *pin_review_poll(struct upstream_set *set, pin_mismatch_cb report, void *arg)
{
	const char *first = NULL;

	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		const char *digest;
		json_t *mismatch;

		if (up->removed || pins_of(up->config->entry) == NULL)
			continue;
		if (!up->pins_reviewed)
			check_current_definitions(up);
		up->pins_reviewed = true;
		json_object_foreach (up->mismatches, digest, mismatch) {
			if (!json_get_bool(mismatch, "reported"))
				report_mismatch(up, mismatch, report, arg);
			(void)json_object_set_new(mismatch, "reported", json_true());
		}
		expire_mismatches(up);
		if (first == NULL && json_object_size(up->mismatches) > 0)
			first = up->config->name;
	}
	return first;
}
