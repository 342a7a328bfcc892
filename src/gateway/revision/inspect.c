#include "gateway/revision/inspect.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "gateway/access/access.h"
#include "gateway/core/state.h"
#include "gateway/revision/base.h"
#include "gateway/revision/difference.h"
#include "lib/base/json_text.h"
#include "upstream/config/pins.h"
#include "upstream/config/secret_mask.h"
#include "upstream/provider/jsonc.h"
#include "upstream/reload.h"

/* A label names a document or, if that could not be read, gives the reason. */
enum { LABEL_SIZE = PATH_MAX + 256, REPORT_MAX = 16 << 20 };

static const char *const part_names[REVISION_PARTS] = {"servers", "rules"};

json_t *revision_read_current(const struct gateway *gw, enum revision_part part)
{
	const uint64_t number = revision_current(gw).number;
	json_t *document;

	if (number > 0)
		return revision_read(gw, number, part, &document) == ST_OK ? document : NULL;
	if (revision_withholds_files(gw))
		return NULL;
	if (part == REVISION_RULES)
		return json_deep_copy(access_document(gw));
	return gw->config.upstreams == NULL
	           ? json_null()
	           : json_incref(upstream_set_document(gw->config.upstreams));
}

const char *revision_read_error(enum status st)
{
	if (st == ST_NOT_FOUND)
		return "it is not in `erlmcp-admin history`";
	return st == ST_UNSUPPORTED ? "its key is not in secrets_key_file" : status_text(st);
}

static uint64_t get_number(const struct gateway *gw, const json_t *request, const char *member)
{
	const uint64_t number = (uint64_t)json_get_int(request, member);

	return number != 0 ? number : revision_current(gw).number;
}

static json_t *read_labeled(const struct gateway *gw, uint64_t number, enum revision_part part,
                            char label[LABEL_SIZE])
{
	json_t *document = number == 0 ? revision_read_current(gw, part) : NULL;
	const enum status st = number == 0 ? ST_OK : revision_read(gw, number, part, &document);

	if (st != ST_OK)
		(void)snprintf(label, LABEL_SIZE, "cannot read the %s of revision %" PRIu64 ": %s",
		               part_names[part], number, revision_read_error(st));
	else if (revision_withholds_files(gw))
		(void)snprintf(label, LABEL_SIZE, FILES_WITHHELD_MESSAGE ": ask another member");
	else if (document == NULL)
		(void)snprintf(label, LABEL_SIZE, "the node has no valid %s: run `erlmcp validate`",
		               part_names[part]);
	else if (number == 0)
		(void)snprintf(label, LABEL_SIZE, "%s in force on this node", part_names[part]);
	else
		(void)snprintf(label, LABEL_SIZE, "%s of revision %" PRIu64, part_names[part],
		               number);
	return document;
}

static json_t *new_error(const char *text)
{
	return json_pack("{s:o}", "error", json_text(text));
}

static bool names_parts(const json_t *request)
{
	return json_object_get(request, "servers") != NULL ||
	       json_object_get(request, "rules") != NULL;
}

static bool is_selected(const json_t *request, enum revision_part part)
{
	return !names_parts(request) || json_object_get(request, part_names[part]) != NULL;
}

json_t *revision_show(const struct gateway *gw, const json_t *request)
{
	const uint64_t number = get_number(gw, request, "target");
	const bool reveals = json_get_bool(request, "reveal");
	const bool omits_base = json_get_bool(request, "no_base");
	json_auto_t *result = json_pack("{s:I}", "number", (json_int_t)number);

	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		json_auto_t *document = NULL;
		json_auto_t *masked = NULL;
		char label[LABEL_SIZE];

		if (!is_selected(request, part))
			continue;
		document = read_labeled(gw, number, part, label);
		if (document == NULL)
			return new_error(label);
		masked = part == REVISION_SERVERS && !reveals ? secret_mask_document(document)
		                                              : json_incref(document);
		if (json_object_set_new(result, part_names[part],
		                        omits_base ? json_incref(masked)
		                                   : revision_base_add(gw, part, masked)) != 0)
			return NULL;
	}
	return json_incref(result);
}

/* Return the path of this node's file, or "" if it has none. */
static const char *own_path(const struct gateway *gw, enum revision_part part)
{
	const char *path =
	    part == REVISION_SERVERS ? gw->config.servers_file : gw->config.rules_file;

	return path == NULL ? "" : path;
}

static bool compares_own_files(const json_t *request)
{
	return !names_parts(request) && json_object_get(request, "target") == NULL;
}

static json_t *read_second_operand(const struct gateway *gw, const json_t *request,
                                   enum revision_part part, char label[LABEL_SIZE])
{
	if (compares_own_files(request)) {
		(void)snprintf(label, LABEL_SIZE, "%s", own_path(gw, part));
		return pins_load_servers_file(own_path(gw, part), label, LABEL_SIZE);
	}
	if (!names_parts(request))
		return read_labeled(gw, get_number(gw, request, "other"), part, label);
	(void)snprintf(
	    label, LABEL_SIZE, "%s",
	    json_get_str(request, part == REVISION_SERVERS ? "servers_path" : "rules_path"));
	return json_copy(json_object_get(request, part_names[part]));
}

json_t *revision_diff(const struct gateway *gw, const json_t *request)
{
	AUTO_BUF report = buf_with_limit(REPORT_MAX);
	bool has_compared = false;

	if (json_opt_str(request, "invalid") != NULL)
		return new_error(json_opt_str(request, "invalid"));
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		AUTO_BUF lines = buf_with_limit(REPORT_MAX);
		json_auto_t *before = NULL;
		json_auto_t *after = NULL;
		char from[LABEL_SIZE];
		char to[LABEL_SIZE];

		if (!is_selected(request, part) ||
		    (compares_own_files(request) && own_path(gw, part)[0] == '\0'))
			continue;
		before = read_labeled(gw, get_number(gw, request, "target"), part, from);
		after = read_second_operand(gw, request, part, to);
		if (before == NULL || after == NULL)
			return new_error(before == NULL ? from : to);
		(void)json_object_del(after, BASE_REVISION_KEY);
		revision_difference(part, before, after, &lines);
		if (buf_text(&lines) == NULL)
			return NULL;
		if (lines.len > 0)
			buf_printf(&report, "--- %s\n+++ %s\n%s", from, to, buf_text(&lines));
		has_compared = true;
	}
	if (!has_compared)
		return new_error("the node has no files: add --servers FILE or --rules FILE");
	return buf_text(&report) == NULL
	           ? NULL
	           : json_pack("{s:o}", "report", json_text(buf_text(&report)));
}
