#include "testing.h"

#include <stdio.h>
#include <string.h>

#include "node/feature/list.h"
#include "node/feature/telemetry/feature.h"
#include "telemetry/metrics/call_stats.h"
#include "telemetry/metrics/metrics_render.h"

static struct call_stats stats;

static void add(const char *server, const char *tool, const char *outcome)
{
	call_stats_add_call(&stats, &(struct call_labels){server, "tools/call", tool, outcome}, 1);
}

TEST(unusual_names_share_one_series)
{
	char long_name[500] = "";

	memset(&stats, 0, sizeof stats);
	memset(long_name, 'x', sizeof long_name - 1);
	add("s", "a\"} 1\nfake 2", "ok");
	add("s", "\xff", "ok");
	add("s", long_name, "ok");
	assert_int_equal(stats.n_series, 1);
	assert_string_equal(stats.series[0].tool, CALL_LABEL_OTHER);
	assert_int_equal(stats.series[0].duration.n, 3);
}

TEST(one_upstream_cannot_take_all_series)
{
	char tool[16];

	memset(&stats, 0, sizeof stats);
	for (int i = 0; i < 1000; i++) {
		(void)snprintf(tool, sizeof tool, "t%d", i);
		add("large", tool, "ok");
	}
	add("small", "get", "ok");
	assert_int_equal(stats.n_series, CALL_SERIES_SERVER + 2);
	assert_string_equal(stats.series[CALL_SERIES_SERVER + 1].tool, "get");
}

/* The page for /metrics is limited to 4 MiB (gateway/frontend/probes.c). */
TEST(overflow_loses_no_call_and_fits_in_a_scrape)
{
	struct feature_host host = {.config = NULL};
	static struct metrics recorded;
	static struct metrics_view view;
	char name[CALL_LABEL_SIZE];
	uint64_t total = 0;
	struct buf b;

	memset(&stats, 0, sizeof stats);
	for (int i = 0; i < 3000; i++) {
		(void)snprintf(name, sizeof name, "%0*d", CALL_LABEL_SIZE - 1, i);
		add(name, name, i % 2 == 0 ? "tool_error" : "unavailable");
	}
	for (size_t i = 0; i < stats.n_series; i++)
		total += stats.series[i].duration.n;
	assert_int_equal(total, 3000);
	assert_int_equal(stats.n_series, CALL_SERIES_UPSTREAM + 2);
	metrics_view_init(&view, &recorded);
	view.loading = 0;
	feature_register(&telemetry_feature);
	assert_int_equal(features_open(&host), ST_OK);
	telemetry_store_call_stats(&stats, call_stats_size(&stats));
	buf_init(&b, 3 << 20);
	metrics_render(&view, FORMAT_PROMETHEUS, "erlmcp_call", &b);
	assert_int_equal(buf_status(&b), ST_OK);
	assert_non_null(strstr(buf_text(&b), "erlmcp_call_duration_seconds_bucket{"));
	buf_close(&b);
	features_close();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(unusual_names_share_one_series),
	    cmocka_unit_test(one_upstream_cannot_take_all_series),
	    cmocka_unit_test(overflow_loses_no_call_and_fits_in_a_scrape),
	};

	return RUN_TESTS(tests);
}
