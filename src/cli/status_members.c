/* Member table, version line and alarm list of the status output. */
#include <stdlib.h>
#include <string.h>

#include "cli/status_internal.h"

enum {
	NAME_WIDTH_MAX = 17,  /* if a name is longer, all names get their own lines */
	STATE_WIDTH = 11,     /* fits "not storing" */
	ALARM_LINE_MAX = 600, /* fits a sentence with two long node names */
};

/* All output numbers the members in name order. The number is followed by "!" if the member has
 * active alarms, or by "*" if it is the queried node. */
static bool is_reachable(const json_t *m)
{
	return json_get_bool(m, "self") || json_get_bool(m, "heard");
}

bool status_member_is_stalled(const json_t *member)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(json_object_get(member, "said"), "alarms"), i, alarm) {
		if (strcmp(json_get_str(alarm, "word"), "http_stalled") == 0)
			return is_reachable(member);
	}
	return false;
}

/* Return the width of the name column, or 0 if the names are too long for the table. */
static int name_width(const json_t *members)
{
	const json_t *m;
	size_t width = strlen("Member");
	size_t i;

	json_array_foreach (members, i, m) {
		const size_t len = strlen(json_get_str(m, "name"));

		width = len > width ? len : width;
	}
	return width > NAME_WIDTH_MAX ? 0 : (int)width;
}

/* Return the text for the State column: the state that the member reports or, if it is unreachable,
 * why or for how long. "degraded" is shown as "serving" because the member itself is healthy. */
static const char *state_label(const json_t *m, char ret[32])
{
	const char *state = json_get_str(m, "state");
	char age[32];

	if (status_member_is_stalled(m))
		return "stalled";
	if (is_reachable(m) && json_is_false(json_object_get(m, "storing")))
		return "not storing";
	if (is_reachable(m))
		return strcmp(state, "degraded") == 0 ? "serving" : state;
	if (json_get_str(m, "refused")[0] != '\0')
		return "refused";
	if (json_is_null(json_object_get(m, "last_contact_ms")))
		return "never seen";
	(void)snprintf(ret, 32, "lost %s",
	               format_duration_field(m, "last_contact_ms", age, sizeof age));
	return ret;
}

static const char *role_label(const json_t *m)
{
	const char *role = json_get_str(m, "role");

	/* An unreachable voter may have changed its Raft role since it last reported. */
	if (!is_reachable(m) && strcmp(role, "follower") == 0)
		return "voter";
	return strcmp(role, "learner") == 0 ? "standby" : role;
}

static void print_integer_cell(const struct formatter *p, const json_t *j, const char *key,
                               int width)
{
	if (json_is_integer(json_object_get(j, key)))
		buf_printf(p->out, " %*lld", width, json_get_int(j, key));
	else
		buf_printf(p->out, " %*s", width, "-");
}

static void print_clock_cell(const struct formatter *p, const json_t *m)
{
	const json_t *v = json_object_get(m, "wall_offset_ms");
	const double ms = json_number_value(v);
	char text[32] = "-";

	if (json_is_number(v) && !json_get_bool(m, "self"))
		(void)snprintf(text, sizeof text, ms > -1000 && ms < 1000 ? "%+.0f ms" : "%+.0f s",
		               ms > -1000 && ms < 1000 ? ms : ms / 1000);
	buf_printf(p->out, " %7s", text);
}

static void print_disk_cell(const struct formatter *p, const json_t *report)
{
	const json_t *v = json_object_get(report, "disk_free_bytes");
	char text[32] = "-";

	if (json_is_integer(v))
		(void)format_disk_size(json_number_value(v), text, sizeof text);
	buf_printf(p->out, " %7s", text);
}

/* Print one table row. lag_known is true if the queried node knows the commit index. */
static void print_member_row(const struct formatter *p, const json_t *m, size_t number, int width,
                             bool lag_known)
{
	const json_t *report = is_reachable(m) ? json_object_get(m, "said") : NULL;
	const int mark = json_get_int(report, "n_alarms") > 0 ? '!'
	                 : json_get_bool(m, "self")           ? '*'
	                                                      : ' ';
	char state_text[32];
	const char *state = state_label(m, state_text);
	const size_t len = strlen(state);

	buf_printf(p->out, "%2zu%c%-*s", number, mark, width, json_get_str(m, "name"));
	if (width == 0)
		buf_printf(p->out, "\n  ");
	buf_printf(p->out, " %-9s ", role_label(m));
	format_colored(p, is_reachable(m) ? format_state_color(state) : "31;1", state);
	buf_printf(p->out, "%*s", (int)(len < STATE_WIDTH ? STATE_WIDTH - len : 0), "");
	print_integer_cell(p, is_reachable(m) ? m : NULL, "stored", 7);
	print_integer_cell(p, lag_known && is_reachable(m) ? m : NULL, "lag", 4);
	print_disk_cell(p, report);
	print_clock_cell(p, m);
	print_integer_cell(p, report, "sessions", 8);
	buf_u8(p->out, '\n');
}

void status_print_members(const struct formatter *p, bool lag_known)
{
	const json_t *members = json_object_get(p->status, "members");
	const int width = name_width(members);
	const json_t *m;
	size_t i;

	buf_printf(p->out, "\n   %-*s", width, width == 0 ? "Member\n  " : "Member");
	buf_printf(p->out, " %-9s %-*s %7s %4s %7s %7s %8s\n", "Role", STATE_WIDTH, "State",
	           "Stored", "Lag", "Disk", "Clock", "Sessions");
	json_array_foreach (members, i, m)
		print_member_row(p, m, i + 1, width, lag_known);
}

void status_print_versions(const struct formatter *p)
{
	const char *local_version = json_get_str(p->status, "software");
	const json_t *m;
	size_t i;

	if (local_version[0] == '\0')
		return;
	buf_printf(p->out, "Version  %s", local_version);
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		const char *version = json_get_str(json_object_get(m, "said"), "software");

		if (is_reachable(m) && version[0] != '\0' && strcmp(version, local_version) != 0)
			buf_printf(p->out, ", but %s on %s", version, json_get_str(m, "name"));
	}
	buf_u8(p->out, '\n');
}

/* --- Alarms ---------------------------------------------------------------------------------- */

/* Add an alarm to the list, merging it with an existing entry that has the same text. */
static void alarm_add(json_t *all, const json_t *alarm, const char *node)
{
	const char *text = json_get_str(alarm, "text");
	json_t *entry;
	size_t i;

	json_array_foreach (all, i, entry) {
		if (strcmp(json_get_str(entry, "text"), text) == 0) {
			(void)json_array_append_new(json_object_get(entry, "who"),
			                            json_string(node));
			return;
		}
	}
	entry = json_pack("{s:s, s:I, s:[s]}", "text", text, "since_ms",
	                  (json_int_t)json_get_int(alarm, "since_ms"), "who", node);
	(void)json_array_append_new(all, entry);
}

static void alarms_add(json_t *all, const json_t *alarms, const char *node)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (alarms, i, alarm)
		alarm_add(all, alarm, node);
}

static void alarm_print(const struct formatter *p, const json_t *alarm)
{
	const json_t *nodes = json_object_get(alarm, "who");
	const long long wall_ms = json_get_int(p->status, "wall_ms");
	char line[ALARM_LINE_MAX];
	char age[32];

	format_colored(p, "31;1", "ALARM");
	format_wrapped(p, json_get_str(alarm, "text"), 2, 4);
	if (wall_ms == 0)
		return;
	(void)snprintf(line, sizeof line, "for %s, at %s",
	               format_duration_ms((double)(wall_ms - json_get_int(alarm, "since_ms")), age,
	                                  sizeof age),
	               json_string_value(json_array_get(nodes, 0)));
	if (json_array_size(nodes) > 1)
		(void)snprintf(line + strlen(line), sizeof line - strlen(line), " and %zu more",
		               json_array_size(nodes) - 1);
	format_wrapped(p, line, 6, 0);
}

void status_print_alarms(const struct formatter *p)
{
	json_t *all = json_array();
	const json_t *m;
	size_t i;

	alarms_add(all, json_object_get(p->status, "alarms"), json_get_str(p->status, "node"));
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!json_get_bool(m, "self") && is_reachable(m))
			alarms_add(all, json_object_get(json_object_get(m, "said"), "alarms"),
			           json_get_str(m, "name"));
	}
	json_array_foreach (all, i, m)
		alarm_print(p, m);
	json_decref(all);
}
