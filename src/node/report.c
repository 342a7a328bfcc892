/* Builds the status report that this node sends to the other members. */
#include <stdio.h>

#include "node/node_internal.h"

static uint64_t since_ms(int64_t then_ms, int64_t now_ms)
{
	return now_ms > then_ms ? (uint64_t)(now_ms - then_ms) : 0;
}

static void report_disk(struct node *n, struct member_report *r, int64_t now_us)
{
	const struct disk_figures *d = &n->disk;

	host_disk_look(&n->disk, n->loop, now_us);
	r->disk_free = r->disk_size = REPORT_UNKNOWN;
	if (!d->known || d->looking)
		return;
	r->disk_free = (uint64_t)d->free_bytes;
	r->disk_size = (uint64_t)d->size_bytes;
}

static void report_alarms_of(const struct node *n, struct member_report *r)
{
	const int64_t now_ms = node_wall_ms(NULL);

	r->n_alarms = n->n_alarms;
	for (size_t i = 0; i < report_alarms(r); i++) {
		const struct standing_alarm *from = &n->alarms[i];
		struct report_alarm *to = &r->alarms[i];

		(void)snprintf(to->word, sizeof to->word, "%s", alarm_word(from->alarm));
		(void)snprintf(to->text, sizeof to->text, "%s", from->text);
		to->age_ms = since_ms(from->since_ms, now_ms);
	}
}

void node_report(void *arg, struct member_report *ret)
{
	struct node *n = arg;
	const int64_t now_us = node_now_us(NULL);

	(void)snprintf(ret->software, sizeof ret->software, "%s", ERLMCP_VERSION);
	ret->uptime_ms = since_ms(n->started_us / 1000, now_us / 1000);
	ret->stopping = n->stopping_now;
	ret->clients = n->served.http.connections;
	if (n->clients != NULL)
		ret->clients += clients_count(n->clients);
	if (n->paused_ms > 0) {
		ret->paused_ms = (uint64_t)n->paused_ms;
		ret->paused_ago = since_ms(n->resumed_us / 1000, now_us / 1000);
	}
	n->cpu_us = node_cpu_us();
	data_watch_look(n);
	path_watch_look(n, now_us);
	http_watch_look(n);
	report_disk(n, ret, now_us);
	report_alarms_of(n, ret);
}
