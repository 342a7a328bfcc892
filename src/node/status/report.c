/* Builds the status report that this node sends to the other members. */
#include <stdio.h>
#include <string.h>

#include "lib/os/path_io.h"
#include "node/diagnostics.h"
#include "node/node_internal.h"
#include "node/watch/link_watch.h"

static uint64_t elapsed_ms(int64_t then_ms, int64_t now_ms)
{
	return now_ms > then_ms ? (uint64_t)(now_ms - then_ms) : 0;
}

static void fill_disk_usage(struct node *n, struct member_report *r, int64_t now_us)
{
	const struct disk_usage *usage = host_stats_disk_usage(&n->disk, now_us);

	host_stats_refresh_disk(&n->disk, n->loop, now_us);
	r->disk_free = r->disk_size = REPORT_UNKNOWN;
	if (usage == NULL)
		return;
	r->disk_free = (uint64_t)usage->free_bytes;
	r->disk_size = (uint64_t)usage->size_bytes;
}

static void fill_alarms(const struct node *n, struct member_report *r)
{
	const int64_t now_ms = node_wall_ms(NULL);

	r->n_alarms = n->n_alarms;
	for (size_t i = 0; i < report_alarm_count(r); i++) {
		const struct active_alarm *from = &n->alarms[i];
		struct report_alarm *to = &r->alarms[i];

		(void)snprintf(to->name, sizeof to->name, "%s", alarm_label(from->alarm));
		(void)snprintf(to->text, sizeof to->text, "%s", from->text);
		to->age_ms = elapsed_ms(from->since_ms, now_ms);
	}
}

static void check_for_hanging_file(struct node *n)
{
	char path[PATH_IO_NAME_MAX];
	char detail[ALARM_TEXT_MAX];

	if (!path_io_find_hang(path)) {
		node_set_alarm(n, ALARM_FILE_HANGS, NULL);
		return;
	}
	(void)snprintf(
	    detail, sizeof detail,
	    "%.100s is waiting for %s. Repair its file system; the node needs no restart",
	    n->config->node_name, path);
	node_set_alarm(n, ALARM_FILE_HANGS, detail);
}

void node_build_report(void *arg, struct member_report *ret)
{
	struct node *n = arg;
	const int64_t now_us = node_now_us(NULL);

	(void)snprintf(ret->software, sizeof ret->software, "%s", ERLMCP_VERSION);
	ret->uptime_ms = elapsed_ms(n->started_us / 1000, now_us / 1000);
	ret->stopping = n->stopping;
	ret->draining = n->drain.phase != DRAIN_OFF;
	ret->awaits_upstreams = rollout_watch_obstacle(n) != NULL;
	ret->working = n->running && n->frontend == NULL ? 1U << PREREQUISITE_CHECKED
	                                                 : n->rollout.prerequisites.met;
	ret->n_settings = n->settings.n_digests;
	memcpy(ret->settings, n->settings.digests, sizeof ret->settings);
	ret->clients = n->http_stats.http.connections;
	if (n->paused_ms > 0) {
		ret->paused_ms = (uint64_t)n->paused_ms;
		ret->paused_ago_ms = elapsed_ms(n->resumed_us / 1000, now_us / 1000);
	}
	n->cpu_us = node_cpu_us();
	data_watch_probe(n);
	path_watch_poll(n, now_us);
	http_watch_check(n);
	kernel_watch_check(n);
	check_for_hanging_file(n);
	link_watch_check(n);
	tls_watch_check(n);
	diagnostics_update_alarms(n);
	fill_disk_usage(n, ret, now_us);
	fill_alarms(n, ret);
}
