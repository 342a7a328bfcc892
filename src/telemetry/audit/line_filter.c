/* Quotes within values are escaped, so the text of a member cannot occur anywhere else among the
 * fields of a line. */
#include "telemetry/audit/line_filter.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/user_name.h"

static const char *const member_names[LINE_FILTER_MEMBERS] = {"request_id", "user",   "upstream",
                                                              "tool",       "method", "outcome"};

struct bytes_view audit_line_fields(struct bytes_view line)
{
	static const char arguments[] = ",\"arguments\":";
	const uint8_t *end = memmem(line.at, line.len, arguments, sizeof arguments - 1);

	if (end == NULL)
		end = memrchr(line.at, '}', line.len);
	return (struct bytes_view){line.at, end == NULL ? 0 : (size_t)(end - line.at)};
}

json_t *audit_line_parse(struct bytes_view line)
{
	const struct bytes_view fields = audit_line_fields(line);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_bytes(&text, fields.at, fields.len);
	buf_u8(&text, '}');
	return json_parse(buf_view(&text));
}

bool audit_line_time(struct bytes_view line, char ret[TIMESTAMP_SIZE])
{
	static const char start[] = "{\"time\":\"";

	if (line.len > 0 && line.at[line.len - 1] == '\n')
		line.len--;
	if (line.len < sizeof start + TIMESTAMP_SIZE || line.at[line.len - 1] != '}' ||
	    memcmp(line.at, start, sizeof start - 1) != 0)
		return false;
	memcpy(ret, line.at + sizeof start - 1, TIMESTAMP_SIZE - 1);
	ret[TIMESTAMP_SIZE - 1] = '\0';
	return true;
}

struct bytes_view audit_line_string(struct bytes_view fields, const char *name)
{
	char member[32] = ",\"";
	const size_t len = (size_t)(stpcpy(stpcpy(member + 2, name), "\":\"") - member);
	const uint8_t *at = memmem(fields.at, fields.len, member, len);
	const size_t quote = at == NULL ? fields.len : (size_t)(at - fields.at) + len - 1;

	for (size_t i = quote + 1; i < fields.len; i += fields.at[i] == '\\' ? 2 : 1) {
		if (fields.at[i] == '"')
			return (struct bytes_view){fields.at + quote, i + 1 - quote};
	}
	return (struct bytes_view){(const uint8_t *)"null", 4};
}

bool audit_line_has(struct bytes_view fields, const char *name, const char *value)
{
	const struct bytes_view text = audit_line_string(fields, name);

	return text.at[0] == '"' && text.len == strlen(value) + 2 &&
	       memcmp(text.at + 1, value, text.len - 2) == 0;
}

static enum call_outcome parse_outcome(struct bytes_view fields, const char *member)
{
	const struct bytes_view text = audit_line_string(fields, member);
	char name[32] = "";

	if (text.len < sizeof name)
		memcpy(name, text.at + 1, text.len - 2);
	return call_outcome_parse(name);
}

enum call_outcome audit_line_outcome(struct bytes_view fields)
{
	const enum call_outcome outcome = parse_outcome(fields, "outcome");
	enum call_outcome rejected;

	if (outcome != CALL_OUTCOME_UNKNOWN)
		return outcome;
	rejected = parse_outcome(fields, "rejected");
	return rejected != CALL_OUTCOME_COUNT ? rejected : outcome;
}

/* The methods of records that are not about an MCP request are in parentheses. */
bool audit_line_is_recovered(struct bytes_view fields)
{
	static const char member[] = ",\"recovered\":true";

	return memmem(fields.at, fields.len, member, sizeof member - 1) != NULL;
}

bool audit_line_is_unsuccessful(struct bytes_view fields)
{
	const enum call_outcome outcome = audit_line_outcome(fields);

	return outcome != CALL_OUTCOME_OK && outcome != CALL_OUTCOME_CANCELED &&
	       audit_line_string(fields, "method").at[1] != '(' && !audit_line_is_recovered(fields);
}

void line_filter_init(struct line_filter *filter, const json_t *json)
{
	const char *since = json_get_str(json, "since");
	const char *until = json_get_str(json, "until");

	filter->address = LINE_FILTER_MEMBERS;
	filter->outcome = call_outcome_parse(json_opt_str(json, "outcome"));
	(void)snprintf(filter->since, sizeof filter->since, "%s", since);
	(void)snprintf(filter->until, sizeof filter->until, "%s", until);
	for (size_t i = 0; i < LINE_FILTER_MEMBERS; i++) {
		const char *value = json_opt_str(json, member_names[i]);
		struct buf *member = &filter->members[i];

		buf_init(member, SIZE_MAX);
		if (value != NULL && strcmp(member_names[i], "user") == 0 &&
		    user_name_is_address(value))
			filter->address = i;
		if (value != NULL)
			call_record_put_member(member, member_names[i], value);
		member->len -= member->len > 0;
	}
}

void line_filter_close(struct line_filter *filter)
{
	for (size_t i = 0; i < LINE_FILTER_MEMBERS; i++)
		buf_close(&filter->members[i]);
}

static const uint8_t *find_member(const struct line_filter *filter, size_t i,
                                  struct bytes_view fields)
{
	const struct buf *member = &filter->members[i];
	const size_t exact = i == filter->address ? strlen(",\"user\":") : member->len;
	const uint8_t *at =
	    exact > member->len ? NULL : memmem(fields.at, fields.len, member->base, exact);

	if (at == NULL || (size_t)(at - fields.at) + member->len > fields.len)
		return NULL;
	return strncasecmp((const char *)at, (const char *)member->base, member->len) == 0 ? at
	                                                                                   : NULL;
}

/* A rejected resend is found both as unknown and by the kind of its rejection. */
static bool matches_rejection(const struct line_filter *filter, size_t i, struct bytes_view fields)
{
	if (filter->outcome == CALL_OUTCOME_COUNT || strcmp(member_names[i], "outcome") != 0)
		return false;
	return parse_outcome(fields, "rejected") == filter->outcome;
}

bool line_filter_matches(const struct line_filter *filter, struct bytes_view line)
{
	char time[TIMESTAMP_SIZE];
	struct bytes_view fields;

	if (!audit_line_time(line, time) || strcmp(time, filter->since) < 0 ||
	    (filter->until[0] != '\0' && strcmp(time, filter->until) >= 0))
		return false;
	fields = audit_line_fields(line);
	for (size_t i = 0; i < LINE_FILTER_MEMBERS; i++) {
		const size_t len = filter->members[i].len;
		const uint8_t *at = len == 0 ? NULL : find_member(filter, i, fields);

		if (at == NULL && matches_rejection(filter, i, fields))
			continue;
		if (len > 0 && (at == NULL || (at[len] != '"' && (i > 0 || at[len] != '.'))))
			return false;
	}
	return true;
}
