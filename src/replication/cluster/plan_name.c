#include "replication/cluster/plan_name.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char *const kind_names[PLAN_KIND_COUNT] = {
    [PLAN_NONE] = "none",       [PLAN_JOIN] = "join",         [PLAN_STANDBY] = "standby",
    [PLAN_REPLACE] = "replace", [PLAN_PROMOTE] = "promote",   [PLAN_DEMOTE] = "demote",
    [PLAN_LEAVE] = "leave",     [PLAN_TAKEOVER] = "takeover",
};

const char *plan_kind_name(enum plan_kind kind)
{
	assert(kind < PLAN_KIND_COUNT);
	return kind_names[kind];
}

void plan_name_format(const struct raft_plan *plan, char ret[PLAN_NAME_MAX])
{
	(void)snprintf(ret, PLAN_NAME_MAX, "=%s.%" PRIx64 ".%" PRIx64, plan_kind_name(plan->kind),
	               plan->subject, plan->other);
}

static const char hex_digits[] = "0123456789abcdef";

/* Parse 1 to 16 hexadecimal digits terminated by end, advancing *pos. Returns false on invalid
 * input. */
static bool parse_hex(const char **pos, char end, uint64_t *ret)
{
	uint64_t number = 0;
	unsigned digits = 0;

	for (; **pos != end; (*pos)++, digits++) {
		const char *digit = **pos == '\0' ? NULL : strchr(hex_digits, **pos);

		if (digit == NULL || digits == 16)
			return false;
		number = number << 4 | (uint64_t)(digit - hex_digits);
	}
	if (digits == 0)
		return false;
	*ret = number;
	return true;
}

static enum plan_kind parse_kind(const char *name, size_t len)
{
	for (unsigned kind = 0; kind < PLAN_KIND_COUNT; kind++) {
		if (strlen(kind_names[kind]) == len && memcmp(kind_names[kind], name, len) == 0)
			return (enum plan_kind)kind;
	}
	return PLAN_NONE;
}

bool plan_name_parse(const char *name, struct raft_plan *ret)
{
	struct raft_plan plan = {.kind = PLAN_NONE};
	size_t len = strcspn(name, ".");
	const char *pos = name + len;

	if (name[0] != '=' || *pos == '\0')
		return false;
	pos++;
	if (!parse_hex(&pos, '.', &plan.subject))
		return false;
	pos++;
	if (!parse_hex(&pos, '\0', &plan.other))
		return false;
	plan.kind = parse_kind(name + 1, len - 1);
	*ret = plan;
	return true;
}
