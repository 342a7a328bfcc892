/* Member status reports. Each node broadcasts its own once per second and keeps the latest one from
 * every peer. */
#include <stdlib.h>
#include <string.h>

#include "replication/replica/core_internal.h"
#include "replication/store/store.h"

enum { REPORT_INTERVAL_US = 1000000 }; /* frequent enough for status displays */

/* Return the member's slot or, if it has none, the least recently updated slot. Returns NULL if out
 * of memory. */
static struct core_report *find_report_slot(struct core_reports *r, const char *name)
{
	struct core_report *ret;

	if (r->items == NULL)
		r->items = calloc(MEMBERS_MAX, sizeof *r->items);
	ret = r->items;
	for (size_t i = 0; ret != NULL && i < MEMBERS_MAX; i++) {
		struct core_report *slot = &r->items[i];

		if (strcmp(slot->name, name) == 0)
			return slot;
		if (slot->received_us < ret->received_us)
			ret = slot;
	}
	return ret;
}

static void save_report(struct core *c, const char *name, const struct member_report *report)
{
	struct core_report *slot = find_report_slot(&c->reports, name);

	if (slot == NULL || strlen(name) >= sizeof slot->name)
		return; /* safe to drop: reports are periodic */
	memcpy(slot->name, name, strlen(name) + 1);
	slot->received_us = c->ops.now_us(c->ops.arg);
	slot->report = *report;
}

void core_handle_report(struct core *c, const char *peer, const uint8_t *bytes, size_t len)
{
	struct member_report report;

	if (report_decode(bytes, len, &report) != ST_OK)
		return;
	save_report(c, peer, &report);
}

/* Send the report to every connected peer, whether or not that peer is receiving our heartbeats. */
static void broadcast_report(struct core *c, const struct member_report *report)
{
	struct cluster_status *status = malloc(sizeof *status);
	AUTO_BUF b = buf_with_limit(REPORT_BYTES_MAX);

	report_encode(report, &b);
	if (status != NULL && buf_status(&b) == ST_OK) {
		cluster_status(c->cluster, &c->view, c->ops.now_us(c->ops.arg), status);
		/* Send as urgent, to bypass the large messages queued for a member that is catching
		 * up. */
		for (size_t i = 0; i < status->n_members; i++) {
			if (!status->members[i].self && status->members[i].linked)
				core_send(c, status->members[i].name, CHANNEL_REPORT,
				          TRAFFIC_URGENT, b.base, b.len);
		}
	}
	free(status);
}

static void publish_own_report(struct core *c, int64_t now_us)
{
	const int64_t since_us = cluster_state_since_us(c->cluster);
	struct member_report report = {0};

	c->reports.next_us = now_us + REPORT_INTERVAL_US;
	/* The state may have changed since now_us was read, earlier in this iteration. */
	report.state_ms = now_us > since_us ? (uint64_t)(now_us - since_us) / 1000 : 0;
	report.sessions = store_client_session_count(c->store);
	c->ops.fill_report(c->ops.arg, &report);
	save_report(c, c->config.cluster.self, &report);
	broadcast_report(c, &report);
}

void core_reports_step(struct core *c, int64_t now_us)
{
	if (c->ops.fill_report != NULL && now_us >= c->reports.next_us)
		publish_own_report(c, now_us);
}

int64_t core_reports_deadline_us(const struct core *c)
{
	return c->ops.fill_report == NULL ? INT64_MAX : c->reports.next_us;
}

void core_schedule_report(struct core *c)
{
	c->reports.next_us = 0;
}

const struct core_report *core_member_report(const struct core *c, const char *name)
{
	for (size_t i = 0; c->reports.items != NULL && i < MEMBERS_MAX; i++) {
		if (strcmp(c->reports.items[i].name, name) == 0)
			return &c->reports.items[i];
	}
	return NULL;
}
