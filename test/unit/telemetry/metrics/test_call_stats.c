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

static void render(struct buf *ret)
{
	struct feature_host host = {.config = NULL};
	static struct metrics recorded;
	static struct metrics_view view;

	metrics_view_init(&view, &recorded);
	view.loading = 0;
	features_open(&host);
	telemetry_store_call_stats(&stats, call_stats_size(&stats));
	metrics_render(&view, FORMAT_PROMETHEUS, "erlmcp_call", ret);
	assert_int_equal(buf_status(ret), ST_OK);
	features_close();
}

TEST(overflow_loses_no_call_and_fits_in_a_scrape)
{
	AUTO_BUF page = buf_with_limit(3 << 20);
	char name[CALL_LABEL_SIZE];
	uint64_t total = 0;

	memset(&stats, 0, sizeof stats);
	for (int i = 0; i < 3000; i++) {
		(void)snprintf(name, sizeof name, "%0*d", CALL_LABEL_SIZE - 1, i);
		add(name, name, i % 2 == 0 ? "tool_error" : "unavailable");
	}
	for (size_t i = 0; i < stats.n_series; i++)
		total += stats.series[i].duration.n;
	for (size_t i = 0; i < stats.n_summaries; i++)
		total += stats.summaries[i].duration.n;
	assert_int_equal(total, 3000);
	assert_int_equal(stats.n_series, CALL_SERIES_MAX);
	assert_string_equal(stats.summaries[CALL_SUMMARIES_MAX - 1].server, CALL_LABEL_OTHER);
	render(&page);
	assert_non_null(strstr(buf_text(&page), "erlmcp_call_duration_seconds_bucket{"));
}

TEST(last_server_to_fail_is_named)
{
	static const char *const outcomes[] = {"ok", "tool_error", "invalid", "timeout", "error"};
	AUTO_BUF page = buf_with_limit(3 << 20);
	char server[32];

	memset(&stats, 0, sizeof stats);
	for (size_t k = 0; k < sizeof outcomes / sizeof outcomes[0]; k++) {
		for (int i = 1; i <= UPSTREAMS_MAX; i++) {
			(void)snprintf(server, sizeof server, "Server %d", i);
			add(server, "get", outcomes[k]);
			add(server, "set", outcomes[k]);
		}
	}
	render(&page);
	assert_null(strstr(buf_text(&page), "server=\"(other)\""));
	assert_non_null(strstr(buf_text(&page), "total{server=\"Server 256\",method=\"(other)\","
	                                        "tool=\"(other)\",outcome=\"error\"} 2\n"));
	assert_non_null(strstr(buf_text(&page), "count{server=\"Server 256\",method=\"(other)\","
	                                        "tool=\"(other)\",outcome=\"(other)\"} 10\n"));
}

BEFORE_ALL_TESTS()
{
	feature_register(&telemetry_feature);
}
