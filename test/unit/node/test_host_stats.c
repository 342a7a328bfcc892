#include "testing.h"

#include <string.h>

#include "node/metrics/host_stats.h"

TEST(device_line_yields_name_and_receive_errors)
{
	struct metrics_device d;

	assert_true(host_stats_parse_net_dev(
	    "  eth0: 1234567    8901   23    4    0     0          0         0  99 1 0 0 0 0 0 0",
	    &d));
	assert_string_equal(d.name, "eth0");
	assert_true(d.receive_errors == 23);
	assert_true(host_stats_parse_net_dev("veth12@if3:1 2 3 4", &d));
	assert_string_equal(d.name, "veth12@if3");
	assert_true(d.receive_errors == 3);
}

TEST(headings_and_malformed_lines_are_ignored)
{
	struct metrics_device d;

	assert_false(host_stats_parse_net_dev("Inter-|   Receive          |  Transmit", &d));
	assert_false(host_stats_parse_net_dev(" face |bytes    packets errs drop fifo", &d));
	assert_false(host_stats_parse_net_dev("eth0: 1 2", &d));
	assert_false(host_stats_parse_net_dev("", &d));
	assert_false(
	    host_stats_parse_net_dev("a-name-that-is-much-longer-than-any-device-has: 1 2 3", &d));
}

TEST(process_stats_include_memory_fds_and_start_time)
{
	static struct metrics_view v;
	static struct metrics m;

	metrics_view_init(&v, &m);
	host_stats_collect_process(&v, 1000 * 1000000LL, 1795319272000LL);
	assert_true(v.process_resident_memory_bytes > 100000);
	assert_true(v.process_virtual_memory_bytes >= v.process_resident_memory_bytes);
	assert_true(v.process_open_fds >= 3);
	assert_true(v.process_cpu_seconds >= 0);
	assert_true(v.process_start_time_seconds > 1000);
	host_stats_collect_network(&v);
	assert_true(v.n_devices >= 1);
}

TEST(disk_usage_is_reported_during_a_refresh_unless_it_hangs)
{
	static struct metrics_view v;
	struct disk_stats d = {.dir = ".",
	                       .valid = true,
	                       .refreshing = true,
	                       .last_refresh_us = 1,
	                       .usage.free_bytes = 42};

	host_stats_collect_disk(&v, &d, NULL, 2);
	assert_true(v.data_disk_free_bytes == 42);
	assert_null(host_stats_disk_usage(&d, 1 + DISK_STATS_REFRESH_US));
}
