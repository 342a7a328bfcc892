/* Tests for the API function registry, its help text and the reference generated from it. */
#include "node/api/api.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/api/api_help.h"
#include "node/api/registry.h"
#include "node/features.h"
#include "reference.h"
#include "testing.h"

static unsigned count_args(const char *args)
{
	unsigned n = args[0] != '\0';

	for (const char *c = args; *c != '\0'; c++)
		n += *c == ',';
	return n;
}

TEST(every_function_has_argument_names_help_and_example)
{
	const struct api_entry *e;

	for (size_t i = 0; (e = api_entry_at(i)) != NULL; i++) {
		const struct api_entry *h = api_help_find(e->module, e->function);

		if (h == NULL)
			fail_msg("%s:%s has no details", e->module, e->function);
		if (count_args(e->args) != e->arity)
			fail_msg("%s:%s/%u: arguments are named \"%s\"", e->module, e->function,
			         e->arity, e->args);
		assert_true(e->doc[0] != '\0' && h->details[0] != '\0');
		assert_non_null(strstr(h->example, e->function));
		assert_true(h->example[strlen(h->example) - 1] == '.');
		assert_ptr_equal(api_find(e->module, e->function, e->arity), e);
	}
}

TEST(help_fits_eighty_columns)
{
	const struct api_entry *e;

	for (size_t i = 0; (e = api_entry_at(i)) != NULL; i++) {
		size_t column = 0;
		struct buf b;

		buf_init(&b, 1 << 20);
		assert_true(api_help_text(e->module, e->function, &b));
		for (const char *c = buf_text(&b); *c != '\0'; c++) {
			column = *c == '\n' ? 0 : column + 1;
			if (column > 80)
				fail_msg("%s:%s: %s", e->module, e->function, buf_text(&b));
		}
		buf_close(&b);
	}
}

TEST(argument_type_is_checked_by_parameter_name)
{
	struct arena a;
	const struct term *args[3];
	const char *expected = "";

	arena_init(&a, 4096);
	args[0] = term_binary(&a, "0123456789abcdef0123456789abcdef", 32);
	args[1] = term_int(&a, 1);
	args[2] = term_binary(&a, "v", 1);
	assert_int_equal(
	    api_find_bad_argument(api_find("erlmcp_session", "put", 3), args, &expected), 2);
	assert_string_equal(expected, "a binary, string or atom");
	args[1] = term_atom(&a, "key");
	assert_int_equal(
	    api_find_bad_argument(api_find("erlmcp_session", "put", 3), args, &expected), 0);
	args[0] = term_atom(&a, "nonsense");
	assert_int_equal(
	    api_find_bad_argument(api_find("erlmcp_session", "get", 1), args, &expected), 1);
	arena_close(&a);
}

TEST(help_fails_for_unknown_module_or_function)
{
	struct buf b;

	buf_init(&b, 65536);
	assert_false(api_help_text("no_such_module", NULL, &b));
	assert_false(api_help_text("erlmcp_cluster_sync", "no_such_function", &b));
	buf_close(&b);
}

TEST(api_reference_is_up_to_date)
{
	assert_doc_up_to_date("API_REFERENCE", api_help_markdown, "erlmcp functions --markdown");
}

TEST(results_map_to_metric_outcomes)
{
	static const struct {
		const char *reason;
		enum metric_outcome outcome;
	} errors[] = {
	    {"not_found", OUTCOME_NOT_FOUND}, {"no_stream", OUTCOME_NOT_FOUND},
	    {"fenced", OUTCOME_FENCED},       {"no_leader", OUTCOME_FENCED},
	    {"unknown", OUTCOME_UNKNOWN},     {"timeout", OUTCOME_UNCONFIRMED},
	    {"busy", OUTCOME_BUSY},           {"invalid", OUTCOME_INVALID},
	    {"conflict", OUTCOME_FAILED},
	};
	const struct term *error;
	struct arena a;

	arena_init(&a, 65536);
	error = term_atom(&a, "error");
	for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
		const struct term *reason = term_atom(&a, errors[i].reason);
		const struct term *detailed = term_tuple2(&a, reason, term_binary(&a, "why", 3));

		assert_int_equal(api_outcome(true, term_tuple2(&a, error, reason)),
		                 errors[i].outcome);
		assert_int_equal(api_outcome(true, term_tuple2(&a, error, detailed)),
		                 errors[i].outcome);
	}
	assert_int_equal(api_outcome(true, term_atom(&a, "ok")), OUTCOME_OK);
	assert_int_equal(api_outcome(true, term_atom(&a, "busy")), OUTCOME_OK);
	assert_int_equal(api_outcome(true, term_tuple2(&a, term_atom(&a, "ok"), error)),
	                 OUTCOME_OK);
	assert_int_equal(api_outcome(true, NULL), OUTCOME_FAILED);
	assert_int_equal(api_outcome(false, NULL), OUTCOME_FAILED);
	assert_int_equal(api_outcome(false, term_atom(&a, "badarg")), OUTCOME_INVALID);
	arena_close(&a);
}

BEFORE_ALL_TESTS()
{
	node_register_features();
}
