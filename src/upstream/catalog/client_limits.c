#include "upstream/catalog/client_limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "mcp/catalog_view.h"
#include "upstream/catalog/catalog.h"
#include "upstream/catalog/instructions.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/core/state.h"

/* What clients put before the tool names of a server that is configured as "erlmcp". */
#define CLIENT_PREFIX "mcp__erlmcp__"

enum {
	CLAUDE_CODE_INSTRUCTIONS_MAX = 4096, /* UTF-16 code units, as of version 2.1 */
	WINDSURF_TOOLS_MAX = 100,
	VS_CODE_TOOLS_MAX = 128,
	FUNCTION_NAME_MAX = 64, /* in the OpenAI and Gemini APIs */
	TOOL_NAME_MAX = FUNCTION_NAME_MAX - (sizeof CLIENT_PREFIX - 1),
	NAMES_SHOWN = 5,
};

struct endpoint_check {
	const struct upstream_set *set;
	const char *endpoint; /* NULL for /mcp */
	json_t *warnings;
};

static void add_warning(const struct endpoint_check *check, struct buf *problem, const char *fix)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (buf_text(problem) == NULL)
		return;
	buf_printf(&text, "/mcp%s%s ", check->endpoint == NULL ? "" : "/",
	           check->endpoint == NULL ? "" : check->endpoint);
	printable_text(&text, buf_text(problem));
	if (buf_text(&text) != NULL)
		(void)json_array_append_new(
		    check->warnings,
		    json_pack("{s:o, s:s}", "problem", json_text(buf_text(&text)), "fix", fix));
}

/* --- Instructions ---------------------------------------------------------------------------- */

static size_t utf16_length(const struct buf *text)
{
	size_t length = 0;

	for (size_t i = 0; i < text->len; i++)
		length += (size_t)((text->base[i] & 0xc0) != 0x80) + (text->base[i] >= 0xf0);
	return length;
}

struct instructions_loss {
	const struct buf *text; /* merged so far */
	const char **last_kept; /* the last source that starts within the limit */
	struct buf *dropped;    /* the names of those after it */
};

static bool record_source(const void *arg, const char *name)
{
	const struct instructions_loss *loss = arg;

	if (loss->dropped->len == 0 && utf16_length(loss->text) <= CLAUDE_CODE_INSTRUCTIONS_MAX)
		*loss->last_kept = name;
	else
		buf_printf(loss->dropped, "%s%.64s", loss->dropped->len > 0 ? ", " : "", name);
	return true;
}

static void check_instructions(const struct endpoint_check *check, const char *own_instructions)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_BUF dropped = buf_with_limit(SIZE_MAX);
	AUTO_BUF problem = buf_with_limit(SIZE_MAX);
	const char *last_kept = "the tools file";
	const struct instructions_loss loss = {&text, &last_kept, &dropped};

	if (own_instructions != NULL)
		buf_printf(&text, "%s", own_instructions);
	upstream_set_append_instructions(check->set, check->endpoint, record_source, &loss, &text);
	if (utf16_length(&text) <= CLAUDE_CODE_INSTRUCTIONS_MAX)
		return;
	if (check->endpoint != NULL &&
	    json_opt_str(json_object_get(check->set->file->tool_sets, check->endpoint),
	                 "instructions") != NULL)
		last_kept = "the tool set";
	buf_printf(&problem,
	           "has %zu characters of instructions, but Claude Code keeps %d: it truncates "
	           "those of %.64s",
	           utf16_length(&text), CLAUDE_CODE_INSTRUCTIONS_MAX, last_kept);
	if (dropped.len > 0 && buf_text(&dropped) != NULL)
		buf_printf(&problem, " and drops those of %s", buf_text(&dropped));
	add_warning(check, &problem,
	            "set \"instructions\" to a shorter text, or to false in an upstream's entry");
}

/* --- Tools ----------------------------------------------------------------------------------- */

/* The items are in source order. */
static void check_tool_count(const struct endpoint_check *check, const struct catalog_item *items,
                             size_t n)
{
	AUTO_BUF sources = buf_with_limit(SIZE_MAX);
	AUTO_BUF problem = buf_with_limit(SIZE_MAX);
	size_t of_source = 0;
	size_t n_sources = 0;
	size_t total = 0;

	for (size_t i = 0; i < n; i++) {
		const struct catalog_source *source = items[i].source;

		of_source += items[i].prefix != NULL;
		if (of_source == 0 || (i + 1 < n && items[i + 1].source == source))
			continue;
		buf_printf(&sources, "%s%zu of %.64s", total > 0 ? ", " : "", of_source,
		           source->name == NULL ? "the node itself" : source->name);
		total += of_source;
		of_source = 0;
		n_sources++;
	}
	if (n_sources > NAMES_SHOWN) {
		buf_reset(&sources);
		buf_printf(&sources, "of %zu servers", n_sources);
	}
	if (total <= WINDSURF_TOOLS_MAX || buf_text(&sources) == NULL)
		return;
	buf_printf(&problem, "has %zu tools (%s): users must turn off %zu in Windsurf (limit %d)",
	           total, buf_text(&sources), total - WINDSURF_TOOLS_MAX, WINDSURF_TOOLS_MAX);
	if (total > VS_CODE_TOOLS_MAX)
		buf_printf(&problem, " and %zu in VS Code (limit %d)", total - VS_CODE_TOOLS_MAX,
		           VS_CODE_TOOLS_MAX);
	add_warning(check, &problem,
	            "filter with \"tools\", or give these users a smaller tool set");
}

static void check_tool_names(const struct endpoint_check *check, const struct catalog_item *items,
                             size_t n)
{
	AUTO_BUF problem = buf_with_limit(SIZE_MAX);
	size_t count = 0;

	buf_printf(&problem,
	           "has tool names over %d characters, which clients that add \"" CLIENT_PREFIX
	           "\" and allow %d shorten or reject:",
	           TOOL_NAME_MAX, FUNCTION_NAME_MAX);
	for (const struct catalog_item *item = items; item < items + n; item++) {
		const struct upstream *up = (const struct upstream *)item->source->provider;
		char name[UPSTREAM_REASON_MAX];

		if (item->prefix == NULL ||
		    snprintf(name, sizeof name, "%s%s", item->prefix, item->name) <=
		        TOOL_NAME_MAX ||
		    ++count > NAMES_SHOWN)
			continue;
		if (up != NULL)
			upstream_redact(up->config, name, sizeof name);
		buf_printf(&problem, "%s %.128s", count > 1 ? "," : "", name);
	}
	if (count > NAMES_SHOWN)
		buf_printf(&problem, " and %zu more", count - NAMES_SHOWN);
	if (count > 0)
		add_warning(check, &problem,
		            "set a shorter \"prefix\", or rename them in a tool set");
}

static void check_tools(const struct endpoint_check *check)
{
	struct catalog_view view =
	    upstream_set_view(check->set, check->set->catalog, check->endpoint);
	struct catalog_item *items;
	size_t n;

	if (catalog_view_items(&view, CATALOG_TOOL, &items, &n) == ST_OK) {
		check_tool_count(check, items, n);
		check_tool_names(check, items, n);
		free(items);
	}
	free(view.sources);
}

json_t *client_limits_check(const struct upstream_set *set, const char *own_instructions)
{
	struct endpoint_check check = {.set = set, .warnings = json_array()};
	json_t *definition;

	check_instructions(&check, own_instructions);
	check_tools(&check);
	json_object_foreach (set->file->tool_sets, check.endpoint, definition) {
		check_instructions(&check, NULL);
		check_tools(&check);
	}
	return check.warnings;
}
