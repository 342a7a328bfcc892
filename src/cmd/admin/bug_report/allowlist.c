/* Scrubbing the text instead would fail open, because no pattern recognizes a user's name or an
 * upstream's output. */
#include "cmd/admin/bug_report/allowlist.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/os/public_log.h"

enum { FIELD_PATH_MAX = 128, TEXT_MAX = 1024 };

/* The lists are separated by spaces. They name the strings, objects and arrays that are kept; the
 * elements of an array share its path. Numbers and booleans are kept with their object, so never
 * list an object whose keys are data. */
static const char status_fields[] =
    "node software cluster_id state why side leader cause health health.reason drain quorum timing "
    "raft raft.role edges edges.from edges.to alarms alarms.word limits limits.name store sync "
    "audit "
    "members members.name members.raft_id members.role members.state members.refused "
    "members.report members.report.software members.report.alarms members.report.alarms.word "
    "upstreams upstreams.name upstreams.state upstreams.pool upstream_config "
    "view role rule votes votes.name decision decision.cause clock disk settings http listener";
static const char event_fields[] = "event node version peer from to cause leader";
/* Their "why" is composed by code that knows neither users nor upstreams. */
static const char events_with_public_reason[] = "state member paused countdown writes crash";
/* Clients and upstreams choose the names of tools and methods. */
static const char metric_labels[] =
    "alarm cluster_id code compiler device kind le limit metric node operation outcome reason "
    "server state version";

static bool is_listed(const char *list, const char *name, size_t len)
{
	for (; *list != '\0'; list += strspn(list, " ")) {
		const size_t entry_len = strcspn(list, " ");

		if (entry_len == len && memcmp(list, name, len) == 0)
			return true;
		list += entry_len;
	}
	return false;
}

static json_t *public_string(const char *text)
{
	AUTO_BUF b = buf_with_limit(TEXT_MAX);

	public_append(&b, text);
	return json_string(buf_text(&b));
}

/* Return a new reference to what is public of the value at path, which is NULL for the root. */
/* NOLINTNEXTLINE(misc-no-recursion): the JSON parser limits the depth */
static json_t *filter_value(json_t *value, const char *path, const char *fields)
{
	const bool listed =
	    path == NULL ? json_is_object(value) : is_listed(fields, path, strlen(path));
	const char *key;
	json_t *child;
	json_t *copy;
	size_t i;

	if (json_is_string(value) && !listed)
		return public_string(json_string_value(value));
	if (!json_is_object(value) && !json_is_array(value))
		return json_incref(value);
	if (!listed)
		return json_string(PUBLIC_OMITTED);
	copy = json_is_array(value) ? json_array() : json_object();
	json_array_foreach (value, i, child)
		(void)json_array_append_new(copy, filter_value(child, path, fields));
	json_object_foreach (value, key, child) {
		char child_path[FIELD_PATH_MAX];

		(void)snprintf(child_path, sizeof child_path, "%.60s%s%.60s",
		               path == NULL ? "" : path, path == NULL ? "" : ".", key);
		(void)json_object_set_new(copy, key, filter_value(child, child_path, fields));
	}
	return copy;
}

void allowlist_status(const char *json, struct buf *ret)
{
	json_auto_t *status = json_loads(json, 0, NULL);
	json_auto_t *filtered = filter_value(status, NULL, status_fields);
	char *text = json_dumps(filtered, JSON_INDENT(2));

	if (text != NULL)
		buf_printf(ret, "%s\n", text);
	free(text);
}

static const char *next_line(const char *line)
{
	line += strcspn(line, "\n");
	return line + (*line == '\n');
}

void allowlist_events(const char *lines, struct buf *ret)
{
	for (const char *line = lines; *line != '\0'; line = next_line(line)) {
		json_auto_t *event = json_loadb(line, strcspn(line, "\n"), 0, NULL);
		const char *type = json_get_str(event, "event");
		json_t *filtered;

		if (!json_is_object(event))
			continue;
		filtered = filter_value(event, NULL, event_fields);
		if (is_listed(events_with_public_reason, type, strlen(type)))
			(void)json_object_set(filtered, "why", json_object_get(event, "why"));
		json_write_line(ret, filtered);
	}
}

/* Return the end of the label value that starts at `at`, after its opening quote. */
static const char *skip_label_value(const char *at, const char *end)
{
	while (at < end && *at != '"')
		at += *at == '\\' && at + 1 < end ? 2 : 1;
	return at;
}

static void filter_sample(const char *at, const char *end, struct buf *ret)
{
	const char *label = at;

	while (at < end) {
		const char c = *at++;
		const char *value = at;

		buf_u8(ret, (uint8_t)c);
		if (c == '{' || c == ',')
			label = at;
		if (c != '"')
			continue;
		at = skip_label_value(value, end);
		if (is_listed(metric_labels, label, strcspn(label, "=")))
			buf_bytes(ret, value, (size_t)(at - value));
		else
			buf_printf(ret, PUBLIC_OMITTED);
		if (at < end)
			buf_u8(ret, (uint8_t)*at++);
	}
}

void allowlist_metrics(const char *lines, struct buf *ret)
{
	for (const char *line = lines; *line != '\0'; line = next_line(line)) {
		if (*line != '#')
			filter_sample(line, next_line(line), ret);
	}
}
