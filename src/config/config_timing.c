/* The six timing settings that constrain each other: their rules, and the derivation of those that
 * are not set. */
#include <stddef.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/options.h"
#include "lib/base/array.h"

static const char *const timing_settings[] = {
    "heartbeat_ms", "detection_ms",    "peer_idle_timeout_ms",
    "election_ms",  "election_max_ms", "lease_guard_ms",
};

/* Requires factor * lower <= upper. */
struct timing_rule {
	uint32_t factor;
	const char *lower;
	const char *upper;
	const char *message;
};

static const struct timing_rule timing_rules[] = {
    {5, "heartbeat_ms", "election_ms",
     "heartbeat_ms is more than a fifth of election_ms: a lost packet would look like a dead "
     "leader"},
    {3, "heartbeat_ms", "detection_ms",
     "detection_ms is less than three heartbeats: a lost packet would make a member appear "
     "unreachable"},
    {1, "election_ms", "election_max_ms", "election_ms is above election_max_ms"},
    {2, "lease_guard_ms", "election_ms",
     "lease_guard_ms is more than half of election_ms: no lease would be left"},
    {1, "detection_ms", "peer_idle_timeout_ms",
     "peer_idle_timeout_ms is below detection_ms: connections would be closed before the member is "
     "considered unreachable"},
};

static size_t key_index(const char *name)
{
	return (size_t)config_find_key(name, strlen(name));
}

static uint32_t *value_of(struct config *c, const char *name)
{
	return (uint32_t *)(void *)((char *)&c->values + config_keys[key_index(name)].offset);
}

static uint32_t at_least(uint32_t value, uint32_t limit)
{
	return value < limit ? limit : value;
}

static uint32_t at_most(uint32_t value, uint32_t limit)
{
	return value > limit ? limit : value;
}

/* Return the value of a setting if it is set explicitly, and otherwise the fallback. */
static uint32_t explicit_or(struct config *c, const char *name, uint32_t fallback)
{
	return config_is_set(c, name) ? *value_of(c, name) : fallback;
}

static bool is_violated(struct config *c, const struct timing_rule *rule)
{
	return rule->factor * *value_of(c, rule->lower) > *value_of(c, rule->upper);
}

static bool has_conflict(struct config *c)
{
	for (size_t i = 0; i < ARRAY_LEN(timing_rules); i++) {
		if (is_violated(c, &timing_rules[i]))
			return true;
	}
	/* A node that is fenced long before it misses its peers would not know why. */
	return !config_is_set(c, "detection_ms") && c->values.detection_ms > c->values.election_ms;
}

/* Replace a setting's default with the nearest value in its range. An explicit value stays. */
static void derive(struct config *c, const char *name, uint32_t value)
{
	const struct config_key *key = &config_keys[key_index(name)];
	struct config_origin *origin = &c->origins[key_index(name)];
	const char *separator = "derived from ";

	value = at_most(at_least(value, (uint32_t)key->min), (uint32_t)key->max);
	if (config_is_set(c, name) || value == *value_of(c, name))
		return;
	*value_of(c, name) = value;
	origin->source = SOURCE_DERIVED;
	for (size_t i = 0; i < ARRAY_LEN(timing_settings); i++) {
		const size_t len = strlen(origin->location);

		if (!config_is_set(c, timing_settings[i]))
			continue;
		config_snprintf(origin->location + len, sizeof origin->location - len, "%s%s",
		                separator, timing_settings[i]);
		separator = ", ";
	}
}

/* The election timeout is the base of the other values. It stays within the default of
 * election_max_ms if it can, because an existing cluster cannot raise that limit. */
static uint32_t choose_election_ms(struct config *c)
{
	const struct node_config *v = &c->values;
	const uint32_t needed =
	    at_least(5 * explicit_or(c, "heartbeat_ms", 0), 2 * v->lease_guard_ms);
	const uint32_t preferred = at_least(explicit_or(c, "detection_ms", 10 * v->heartbeat_ms),
	                                    at_least(v->election_ms, 4 * v->lease_guard_ms));

	if (needed > v->election_max_ms && !config_is_set(c, "election_max_ms"))
		return at_least(preferred, needed);
	return at_least(at_most(preferred, v->election_max_ms), needed);
}

/* The ratios are those of the defaults. Defaults that are merely more cautious stay.
 * So does lease_guard_ms, the safety margin, whose default fits every election_ms. */
static void derive_unset(struct config *c)
{
	const struct node_config *v = &c->values;

	derive(c, "election_ms", choose_election_ms(c));
	derive(c, "election_max_ms", at_least(v->election_max_ms, v->election_ms));
	derive(c, "detection_ms",
	       at_most(v->election_ms, explicit_or(c, "peer_idle_timeout_ms", UINT32_MAX)));
	derive(c, "peer_idle_timeout_ms", at_least(v->peer_idle_timeout_ms, 3 * v->detection_ms));
}

static void report_violation(struct config *c, const struct timing_rule *rule)
{
	config_report(c, DIAGNOSTIC_ERROR, "%s. %s is %u (%s) and %s is %u (%s)", rule->message,
	              rule->lower, *value_of(c, rule->lower),
	              config_origin_text(&c->origins[key_index(rule->lower)]), rule->upper,
	              *value_of(c, rule->upper),
	              config_origin_text(&c->origins[key_index(rule->upper)]));
	config_report_fix(c, "change or remove one of them");
}

void config_resolve_timing(struct config *c)
{
	const struct node_config *v = &c->values;

	if (has_conflict(c))
		derive_unset(c);
	/* The rules accept fewer heartbeats per timeout than is advisable. */
	derive(c, "heartbeat_ms",
	       at_most(v->heartbeat_ms, at_most(v->election_ms, v->detection_ms) / 10));
	for (size_t i = 0; i < ARRAY_LEN(timing_rules); i++) {
		if (is_violated(c, &timing_rules[i]))
			report_violation(c, &timing_rules[i]);
	}
}
