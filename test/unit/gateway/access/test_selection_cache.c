/* The gateway decides with cached selections of its rules, which must not change any decision. */
#include <stdio.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/access.h"
#include "gateway/access/rules.h"
#include "gateway/access/selection_cache.h"
#include "gateway/core/state.h"
#include "lib/base/prng.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { WORDS = 4 };

/* Users, groups and scopes share their names, so that a key which confused them would be noticed.
 */
static const char *const names[WORDS] = {"a", "b", "ab", "token"};
static const char *const patterns[WORDS] = {"a", "b", "a*", "!ab"};

static struct prng generator;
static unsigned selections;

struct access_rules *__real_access_rules_select(const struct access_rules *rules,
                                                const struct caller *caller);
struct access_rules *__wrap_access_rules_select(const struct access_rules *rules,
                                                const struct caller *caller);

struct access_rules *__wrap_access_rules_select(const struct access_rules *rules,
                                                const struct caller *caller)
{
	selections++;
	return __real_access_rules_select(rules, caller);
}

static bool one_in(unsigned n)
{
	return prng_next(&generator) % n == 0;
}

static const char *pick(const char *const words[WORDS])
{
	return words[prng_next(&generator) % WORDS];
}

/* Return a new array of one or two words, or NULL. */
static json_t *pick_some(const char *const words[WORDS])
{
	if (one_in(2))
		return NULL;
	return json_pack("[s, s*]", pick(words), one_in(2) ? pick(words) : NULL);
}

/* The result may be invalid. */
static json_t *random_rule(void)
{
	json_t *schema = one_in(4) ? json_pack("{s:[s]}", "required", pick(names)) : NULL;

	return json_pack("{s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, s:b, s:b, s:b}", "users",
	                 pick_some(patterns), "groups", pick_some(names), "scopes",
	                 pick_some(names), "upstreams", pick_some(patterns), "tools",
	                 pick_some(patterns), "resources", pick_some(patterns), "arguments", schema,
	                 "token", one_in(5), "anonymous", one_in(5), "operator", one_in(8));
}

static struct access_rules *parse(json_t *file)
{
	char error[ACCESS_ERROR_MAX];
	struct access_rules *rules = NULL;

	return access_rules_parse(file, &rules, error) == ST_OK ? rules : NULL;
}

static json_t *random_file(void)
{
	json_t *list = json_array();

	for (int i = 0; i < 30; i++) {
		json_auto_t *file = json_pack("{s:[o]}", "rules", random_rule());
		struct access_rules *rules = parse(file);

		if (rules != NULL)
			assert_int_equal(json_array_extend(list, json_object_get(file, "rules")),
			                 0);
		access_rules_free(rules);
	}
	return json_pack("{s:o, s:{s:o*}}", "rules", list, "groups", pick(names),
	                 pick_some(patterns));
}

static json_t *random_identity(void)
{
	if (one_in(8))
		return NULL;
	return json_pack("{s:s, s:o*, s:o*}", "user", pick(names), "groups", pick_some(names),
	                 "scopes", pick_some(names));
}

/* Ask both a random question, and return their answer. */
static bool compare(const struct gateway *gateway, const struct access_rules *plain,
                    json_t *identity)
{
	static const char *const principals[WORDS] = {"token", "anonymous", "a", NULL};
	const struct caller caller = caller_of(pick(principals), identity);
	json_auto_t *arguments = json_pack("{s:i}", pick(names), 1);
	const struct access_target target = {.kind = one_in(3) ? CATALOG_RESOURCE : CATALOG_TOOL,
	                                     .upstream = one_in(8) ? NULL : pick(names),
	                                     .name = one_in(8) ? NULL : pick(names),
	                                     .arguments = arguments};
	const bool allowed = access_rules_allow(plain, &caller, &target);

	assert_int_equal(access_allows(gateway, &caller, &target), allowed);
	assert_int_equal(access_allows_some(gateway, &caller, target.upstream),
	                 access_rules_allow_some(plain, &caller, target.upstream));
	assert_int_equal(access_is_operator(gateway, &caller),
	                 access_rules_is_operator(plain, &caller));
	return allowed;
}

TEST(decisions_equal_the_plain_evaluation)
{
	enum { REVISIONS = 100, QUESTIONS = 300 };
	struct gateway gateway = {.config.rules_file = "rules.json"};
	json_auto_t *identity = NULL; /* the same one often spans a revision */
	unsigned allowed = 0;

	assert_int_equal(access_open(&gateway), ST_OK);
	for (int revision = 0; revision < REVISIONS; revision++) {
		json_auto_t *file = random_file();
		struct access_rules *plain = parse(file);

		assert_true(access_apply(&gateway, file, "test", true));
		for (int i = 0; i < QUESTIONS; i++) {
			if (one_in(2)) {
				json_decref(identity);
				identity = random_identity();
			}
			allowed += compare(&gateway, plain, identity);
		}
		access_rules_free(plain);
	}
	assert_in_range(allowed, REVISIONS * QUESTIONS / 10, REVISIONS * QUESTIONS * 9 / 10);
	access_free(gateway.access);
}

TEST(rules_are_selected_once_for_each_user)
{
	enum { USERS = 5000 };
	struct gateway gateway = {.config.rules_file = "rules.json"};
	json_auto_t *file = random_file();

	assert_int_equal(access_open(&gateway), ST_OK);
	assert_true(access_apply(&gateway, file, "test", true));
	selections = 0;
	for (int i = 0; i < 3 * USERS; i++) {
		json_auto_t *identity = json_pack("{s:o}", "user", json_sprintf("u%d", i % USERS));
		const struct caller caller = caller_of("user", identity);

		(void)access_allows(&gateway, &caller, &(struct access_target){.name = "a"});
	}
	assert_int_equal(selections, USERS);
	access_free(gateway.access);
}

TEST(memory_is_limited)
{
	static struct selection_cache cache;
	static char group[1 << 20];
	json_auto_t *file = random_file();
	struct access_rules *rules = parse(file);

	memset(group, 'g', sizeof group);
	for (size_t i = 0; i < SELECTION_CACHE_BYTES_MAX / sizeof group + 8; i++) {
		json_auto_t *groups =
		    json_pack("[o]", json_stringn_nocheck(group, sizeof group - i));
		const struct caller caller = {.identity = {.user = "a", .groups = groups}};

		assert_ptr_not_equal(selection_cache_find(&cache, rules, &caller), rules);
		assert_in_range(cache.bytes, sizeof group / 2,
		                SELECTION_CACHE_BYTES_MAX + 2 * sizeof group);
	}
	selection_cache_clear(&cache);
	access_rules_free(rules);
}
