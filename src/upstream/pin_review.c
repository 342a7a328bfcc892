/* A *pin* is the digest of a definition that an operator has reviewed: a tool, a prompt or a
 * server's instructions. A *mismatch* (catalog/mismatches.h) is a definition that matches no pin.
 * Other files withhold it if pins are enforced. This one makes sure that an operator can see it,
 * even if only one client's short session received it. A mismatch is:
 *
 *   new       from when an instance or the catalog receives the definition. pin_review_poll() also
 *             checks all known definitions after the lists or the pins have changed.
 *   reported  once the next poll has logged it and passed it to the caller. It keeps the alarm on.
 *   gone      if it is no longer listed when MISMATCH_RETENTION_MS have passed since it was last
 *             seen. If it is still listed then, that time starts again. A change of the upstream's
 *             settings also clears all mismatches, and is the only end for one without a digest.
 *
 * Invariant: a mismatch is reported once, and only reported again if it returns after it was gone.
 *
 * pin_review_definitions() answers `erlmcp-admin pin`. It combines the catalog, the overrides of
 * clients' instances, and the definitions that the mismatches have kept. */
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
#include "upstream/config/pin_form.h"
#include "upstream/core/state.h"
#include "upstream/instance/state.h"

/* A mismatch outlives a short session for long enough that an operator can look at it. */
enum { MISMATCH_RETENTION_MS = 3600 * 1000 };

/* --- Definitions ------------------------------------------------------------------------------ */

/* Receives a borrowed, decoded definition, and the home of the instance that sent it. */
typedef void (*definition_cb)(void *arg, struct upstream *up, enum pin_kind kind,
                              json_t *definition, const char *home);

struct visitor {
	struct upstream *upstream;
	definition_cb visit;
	void *arg;
};

static enum catalog_kind list_kind(enum pin_kind kind)
{
	return kind == PIN_TOOL ? CATALOG_TOOL : CATALOG_PROMPT;
}

static void visit_item(const struct visitor *visitor, enum pin_kind kind, const json_t *item,
                       const char *home)
{
	json_auto_t *plain = item == NULL ? NULL : payload_decode(item, NULL);
	const char *name = definition_name(plain, "name");
	struct upstream *up = visitor->upstream;

	if (plain == NULL || upstream_is_own_connect_tool(up, plain))
		return;
	if (kind != PIN_INSTRUCTIONS &&
	    (name == NULL || !upstream_allows(up->config, list_kind(kind), name)))
		return;
	visitor->visit(visitor->arg, up, kind, plain, home);
}

static void visit_catalog(const struct visitor *visitor, const struct list_set *lists)
{
	for (enum pin_kind kind = 0; kind < PIN_INSTRUCTIONS; kind++) {
		const struct list *list = &lists->kinds[list_kind(kind)];
		json_t *item;
		size_t i;

		json_array_foreach (list->items, i, item)
			visit_item(visitor, kind, item, json_string_value(list->home));
	}
}

/* Unlike the catalog's lists, overrides are indexed by name. */
static void visit_overrides(const struct visitor *visitor, const struct list_set *overrides)
{
	for (enum pin_kind kind = 0; kind < PIN_INSTRUCTIONS; kind++) {
		const struct list *list = &overrides->kinds[list_kind(kind)];
		const char *name;
		json_t *item;

		json_object_foreach (list->items, name, item)
			visit_item(visitor, kind, item, json_string_value(list->home));
	}
}

static void visit_definitions(struct upstream *up, definition_cb visit, void *arg)
{
	const struct visitor visitor = {up, visit, arg};

	for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++) {
		visit_catalog(&visitor, &upstream_lists(up)->generations[gen]);
		visit_item(&visitor, PIN_INSTRUCTIONS, upstream_sent_instructions(up, gen),
		           upstream_instructions_home(up, gen));
	}
	QUEUE_EACH (const struct instance, inst, &up->instances, link) {
		for (enum mcp_generation gen = 0; gen < MCP_GENERATIONS; gen++)
			visit_overrides(&visitor, &inst->lists.overrides.generations[gen]);
	}
}

static void add_definition(void *all, struct upstream *up, enum pin_kind kind, json_t *definition,
                           const char *home)
{
	json_auto_t *normal = pin_form_normalize(definition, home);
	const struct pin_digest digest = pin_digest_of(normal);
	const struct pin_digest exact = pin_digest_of(definition);
	const json_t *pinned = pins_find(up->config->pins, kind, json_get_str(definition, "name"));

	(void)json_object_set(json_object_get(all, pin_kind_key(kind)), digest.text, normal);
	if (!json_has_str(pinned, exact.text) && !json_has_str(pinned, digest.text))
		(void)json_object_set(json_object_get(all, "unpinned"), digest.text, json_true());
}

/* Return those that are listed now, in the format of pin_review_definitions(). */
static json_t *current_definitions(struct upstream *up)
{
	json_t *all =
	    json_pack("{s:{}, s:{}, s:{}, s:{}}", "tools", "prompts", "instructions", "unpinned");

	visit_definitions(up, add_definition, all);
	return all;
}

json_t *pin_review_definitions(struct provider *provider)
{
	struct upstream *up = (struct upstream *)provider;
	const json_t *tools = upstream_list(up, MCP_GENERATION_SESSION, CATALOG_TOOL)->items;
	/* Until someone has logged in, the connect tool stands in for the real ones. */
	const bool lists_have_arrived =
	    json_is_array(tools) &&
	    upstream_list(up, MCP_GENERATION_SESSION, CATALOG_PROMPT)->state != LIST_ABSENT &&
	    !upstream_is_own_connect_tool(up, json_array_get(tools, 0));
	json_t *all = current_definitions(up);
	const struct visitor visitor = {up, add_definition, all};

	for (const struct mismatch *mismatch = up->mismatches; mismatch != NULL;
	     mismatch = mismatch->next) {
		const json_t *of_kind = json_object_get(all, pin_kind_key(mismatch->kind));

		visit_item(&visitor, mismatch->kind, mismatch->definition, NULL);
		if (json_object_get(of_kind, mismatch->digest.text) == NULL)
			(void)json_object_set(all, "incomplete", json_true());
	}
	(void)json_object_set_new(all, "listed", json_boolean(lists_have_arrived));
	(void)json_object_set(all, "pins", up->config->pins);
	return all;
}

/* --- Mismatches ------------------------------------------------------------------------------- */

static void report_mismatch(const struct upstream *up, const struct mismatch *mismatch,
                            pin_mismatch_cb report, void *arg)
{
	const char *name = mismatch->name;
	const char *digest = mismatch->digest.text;
	const bool name_has_no_pins =
	    json_array_size(pins_find(up->config->pins, mismatch->kind, name)) == 0;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	size_t name_len;

	buf_printf(&text, "%s: ", up->config->name);
	name_len = text.len;
	buf_printf(&text, "%s%s", pin_kind_key(mismatch->kind), name[0] == '\0' ? "" : ".");
	printable_ascii(&text, name);
	buf_printf(&text, ": %s, %s (%s)", name_has_no_pins ? "not pinned" : "changed",
	           up->config->enforces_pins ? "withheld" : "still served",
	           digest[0] == '\0' ? "duplicate keys or too deeply nested" : digest);
	if (buf_text(&text) == NULL)
		return;
	upstream_log(up->config, UPSTREAM_LOG_WARNING, "%s. Run `erlmcp-admin pin %s --diff`",
	             buf_text(&text) + name_len, up->config->name);
	report(arg, buf_text(&text));
}

/* Nothing shows whether a definition without a digest is still listed, so it never expires. */
static bool retention_has_elapsed(const struct mismatch *mismatch, int64_t now_ms)
{
	return mismatch->digest.text[0] != '\0' &&
	       now_ms - mismatch->seen_ms >= MISMATCH_RETENTION_MS;
}

static void expire_mismatches(struct upstream *up)
{
	const int64_t now_ms = upstream_set_now_ms(up->set);
	struct mismatch **link = &up->mismatches;
	json_auto_t *current = NULL;

	while (*link != NULL) {
		struct mismatch *mismatch = *link;

		if (!retention_has_elapsed(mismatch, now_ms)) {
			link = &mismatch->next;
			continue;
		}
		if (current == NULL)
			current = current_definitions(up);
		if (json_object_get(json_object_get(current, "unpinned"), mismatch->digest.text) !=
		    NULL)
			mismatch->seen_ms = now_ms;
		else
			mismatches_remove(link);
	}
}

static void check_definition(void *arg, struct upstream *up, enum pin_kind kind, json_t *definition,
                             const char *home)
{
	(void)arg;
	(void)mismatches_check(up, kind, definition, home);
}

const char *pin_review_poll(struct upstream_set *set, pin_mismatch_cb report, void *arg)
{
	const char *first = NULL;

	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (up->removed || up->config->pins == NULL)
			continue;
		if (!up->pins_reviewed)
			visit_definitions(up, check_definition, NULL);
		up->pins_reviewed = true;
		for (struct mismatch *mismatch = up->mismatches; mismatch != NULL;
		     mismatch = mismatch->next) {
			if (!mismatch->is_reported)
				report_mismatch(up, mismatch, report, arg);
			mismatch->is_reported = true;
		}
		expire_mismatches(up);
		if (first == NULL && up->mismatches != NULL)
			first = up->config->name;
	}
	return first;
}
