#include "node/features.h"
#include "reference.h"
#include "testing.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "telemetry/metrics/metrics_table.h"

static bool ends_with(const char *s, const char *suffix)
{
	const size_t n = strlen(s);
	const size_t m = strlen(suffix);

	return n >= m && strcmp(s + n - m, suffix) == 0;
}

TEST(names_follow_the_conventions)
{
	for (size_t i = 0; i < metrics_table_len; i++) {
		const struct metric *m = &metrics_table[i];

		for (const char *c = m->name; *c != '\0'; c++)
			assert_true(islower((unsigned char)*c) || *c == '_' ||
			            (c > m->name && isdigit((unsigned char)*c)));
		assert_int_equal(ends_with(m->name, "_total"), m->type == METRIC_COUNTER);
		assert_false(ends_with(m->name, "_count") || ends_with(m->name, "_sum") ||
		             ends_with(m->name, "_bucket"));
	}
}

TEST(names_end_with_their_base_unit)
{
	for (size_t i = 0; i < metrics_table_len; i++) {
		const struct metric *m = &metrics_table[i];
		char suffix[64];

		assert_true(m->unit[0] == '\0' || strcmp(m->unit, "seconds") == 0 ||
		            strcmp(m->unit, "bytes") == 0 || strcmp(m->unit, "ratio") == 0);
		(void)snprintf(suffix, sizeof suffix, "_%s%s", m->unit,
		               m->type == METRIC_COUNTER ? "_total" : "");
		if (m->unit[0] != '\0')
			assert_true(ends_with(m->name, suffix));
	}
}

TEST(names_are_unique_and_have_help_text)
{
	for (size_t i = 0; i < metrics_table_len; i++) {
		const char *help = metrics_table[i].help;

		assert_true(strlen(help) > 10);
		assert_true(ends_with(help, "."));
		assert_null(strchr(help, '\n'));
		assert_null(strchr(help, '|'));
		for (size_t j = 0; j < i; j++)
			assert_string_not_equal(metrics_table[i].name, metrics_table[j].name);
	}
}

TEST(metrics_used_by_runbook_alerts_exist)
{
	static const char *const wanted[] = {"erlang_up", "erlang_cluster_members",
	                                     "erlang_expected_members",
	                                     "node_network_receive_errors_total"};
	size_t found = 0;

	for (size_t i = 0; i < metrics_table_len; i++) {
		for (size_t j = 0; j < sizeof wanted / sizeof wanted[0]; j++)
			found += strcmp(metrics_table[i].name, wanted[j]) == 0;
	}
	assert_int_equal(found, sizeof wanted / sizeof wanted[0]);
}

TEST(reference_documentation_matches_the_table)
{
	assert_doc_up_to_date("METRICS_REFERENCE", metrics_print_reference,
	                      "erlmcp-admin metrics --reference");
}

BEFORE_ALL_TESTS()
{
	node_register_features();
}
