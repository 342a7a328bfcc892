/* Member table, version line and alarm list of the status output. */
#include <stdlib.h>
#include <string.h>

#include "cli/status_internal.h"

enum {
	COLUMN_MAX = 17,   /* if a name is longer, all names get their own lines */
	STATE_WIDTH = 11,  /* fits "not storing" */
	ALARMED_MAX = 600, /* fits a sentence with two long node names */
};

/* All output numbers the members in name order. The number is followed by "!" if the member has
 * active alarms, or by "*" if it is the queried node. */
static bool is_here(const json_t *m)
{
	return page_truth(m, "self") || page_truth(m, "heard");
}

bool show_member_is_stalled(const json_t *member)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(json_object_get(member, "said"), "alarms"), i, alarm) {
		if (strcmp(page_text(alarm, "word"), "http_stalled") == 0)
			return is_here(member);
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
		const size_t len = strlen(page_text(m, "name"));

		width = len > width ? len : width;
	}
	return width > COLUMN_MAX ? 0 : (int)width;
}

/* Return the text for the State column: the state that the member reports or, if it is unreachable,
 * why or for how long. "degraded" is shown as "serving" because the member itself is healthy. */
static const char *state_of(const json_t *m, char ret[32])
{
	const char *state = page_text(m, "state");
	char age[32];

	if (show_member_is_stalled(m))
		return "stalled";
	if (is_here(m) && json_is_false(json_object_get(m, "storing")))
		return "not storing";
	if (is_here(m))
		return strcmp(state, "degraded") == 0 ? "serving" : state;
	if (page_text(m, "refused")[0] != '\0')
		return "refused";
	if (json_is_null(json_object_get(m, "last_contact_ms")))
		return "never heard";
	(void)snprintf(ret, 32, "lost %s", page_span(m, "last_contact_ms", age, sizeof age));
	return ret;
}

static const char *role_of(const json_t *m)
{
	const char *role = page_text(m, "role");

	/* An unreachable voter may have changed its Raft role since it last reported. */
	if (!is_here(m) && strcmp(role, "follower") == 0)
		return "voter";
	return strcmp(role, "learner") == 0 ? "standby" : role;
}

static void figure(const struct page *p, const json_t *j, const char *key, int width)
{
	if (json_is_integer(json_object_get(j, key)))
		buf_printf(p->b, " %*lld", width, page_integer(j, key));
	else
		buf_printf(p->b, " %*s", width, "-");
}

static void clock_figure(const struct page *p, const json_t *m)
{
	const json_t *v = json_object_get(m, "wall_offset_ms");
	const double ms = json_number_value(v);
	char text[32] = "-";

	if (json_is_number(v) && !page_truth(m, "self"))
		(void)snprintf(text, sizeof text, ms > -1000 && ms < 1000 ? "%+.0f ms" : "%+.0f s",
		               ms > -1000 && ms < 1000 ? ms : ms / 1000);
	buf_printf(p->b, " %7s", text);
}

static void disk_figure(const struct page *p, const json_t *said)
{
	const json_t *v = json_object_get(said, "disk_free_bytes");
	char text[32] = "-";

	if (json_is_integer(v))
		(void)page_bytes_of(json_number_value(v), text, sizeof text);
	buf_printf(p->b, " %7s", text);
}

/* Print one table row. lag_known is true if the queried node knows the commit index. */
static void member_row(const struct page *p, const json_t *m, size_t number, int width,
                       bool lag_known)
{
	const json_t *said = is_here(m) ? json_object_get(m, "said") : NULL;
	const int mark = page_integer(said, "n_alarms") > 0 ? '!'
	                 : page_truth(m, "self")            ? '*'
	                                                    : ' ';
	char state_text[32];
	const char *state = state_of(m, state_text);
	const size_t len = strlen(state);

	buf_printf(p->b, "%2zu%c%-*s", number, mark, width, page_text(m, "name"));
	if (width == 0)
		buf_printf(p->b, "\n  ");
	buf_printf(p->b, " %-9s ", role_of(m));
	page_coloured(p, is_here(m) ? page_state_colour(state) : "31;1", state);
	buf_printf(p->b, "%*s", (int)(len < STATE_WIDTH ? STATE_WIDTH - len : 0), "");
	figure(p, is_here(m) ? m : NULL, "stored", 7);
	figure(p, lag_known && is_here(m) ? m : NULL, "lag", 4);
	disk_figure(p, said);
	clock_figure(p, m);
	figure(p, said, "sessions", 8);
	buf_u8(p->b, '\n');
}

void show_members(const struct page *p, bool lag_known)
{
	const json_t *members = json_object_get(p->status, "members");
	const int width = name_width(members);
	const json_t *m;
	size_t i;

	buf_printf(p->b, "\n   %-*s", width, width == 0 ? "Member\n  " : "Member");
	buf_printf(p->b, " %-9s %-*s %7s %4s %7s %7s %8s\n", "Role", STATE_WIDTH, "State", "Stored",
	           "Lag", "Disk", "Clock", "Sessions");
	json_array_foreach (members, i, m)
		member_row(p, m, i + 1, width, lag_known);
}

void show_versions(const struct page *p)
{
	const char *own = page_text(p->status, "software");
	const json_t *m;
	size_t i;

	if (own[0] == '\0')
		return;
	buf_printf(p->b, "Version  %s", own);
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		const char *one = page_text(json_object_get(m, "said"), "software");

		if (is_here(m) && one[0] != '\0' && strcmp(one, own) != 0)
			buf_printf(p->b, ", but %s on %s", one, page_text(m, "name"));
	}
	buf_u8(p->b, '\n');
}

/* --- Alarms ---------------------------------------------------------------------------------- */

/* Add an alarm to the list, merging it with an existing entry that has the same text. */
static void alarm_add(json_t *all, const json_t *alarm, const char *who)
{
	const char *text = page_text(alarm, "text");
	json_t *one;
	size_t i;

	json_array_foreach (all, i, one) {
		if (strcmp(page_text(one, "text"), text) == 0) {
			(void)json_array_append_new(json_object_get(one, "who"), json_string(who));
			return;
		}
	}
	one = json_pack("{s:s, s:I, s:[s]}", "text", text, "since_ms",
	                (json_int_t)page_integer(alarm, "since_ms"), "who", who);
	(void)json_array_append_new(all, one);
}

static void alarms_add(json_t *all, const json_t *alarms, const char *who)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (alarms, i, alarm)
		alarm_add(all, alarm, who);
}

static void alarm_print(const struct page *p, const json_t *alarm)
{
	const json_t *who = json_object_get(alarm, "who");
	const long long wall_ms = page_integer(p->status, "wall_ms");
	char line[ALARMED_MAX];
	char age[32];

	page_coloured(p, "31;1", "ALARM");
	page_sentence(p, page_text(alarm, "text"), 2, 4);
	if (wall_ms == 0)
		return;
	(void)snprintf(
	    line, sizeof line, "for %s, at %s",
	    page_span_of((double)(wall_ms - page_integer(alarm, "since_ms")), age, sizeof age),
	    json_string_value(json_array_get(who, 0)));
	if (json_array_size(who) > 1)
		(void)snprintf(line + strlen(line), sizeof line - strlen(line), " and %zu more",
		               json_array_size(who) - 1);
	page_sentence(p, line, 6, 0);
}

void show_alarms(const struct page *p)
{
	json_t *all = json_array();
	const json_t *m;
	size_t i;

	alarms_add(all, json_object_get(p->status, "alarms"), page_text(p->status, "node"));
	json_array_foreach (json_object_get(p->status, "members"), i, m) {
		if (!page_truth(m, "self") && is_here(m))
			alarms_add(all, json_object_get(json_object_get(m, "said"), "alarms"),
			           page_text(m, "name"));
	}
	json_array_foreach (all, i, m)
		alarm_print(p, m);
	json_decref(all);
}
