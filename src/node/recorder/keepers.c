#include "node/recorder/keepers.h"

#include <stdio.h>
#include <string.h>

#include "gateway/audit/gaps.h"
#include "lib/base/json_text.h"
#include "node/node_internal.h"
#include "replication/store/store.h"

enum {
	CHECK_INTERVAL_US = 100000,
	RETRY_DELAY_US = 2000000,
	DROPS_INTERVAL_US = 60000000,
};

/* A decoded row. */
struct keeper {
	char name[NODE_NAME_MAX];
	uint64_t revision; /* 0 if there is no row */
	int64_t first_ms;
	struct dropped_period dropped;
	int64_t left_ms; /* 0 for a member */
};

/* The result of a pass over the table. */
struct survey {
	const struct node *node;
	int64_t now_ms;
	struct keeper own;
	struct keeper departed; /* one that has left, although its row does not say so yet */
	struct record_history history;
};

static struct keeper decode_keeper(const struct table_row *row)
{
	json_auto_t *value = json_parse(row->value);
	struct keeper keeper = {.revision = row->revision,
	                        .first_ms = json_get_int(value, "first_ms"),
	                        .dropped = {json_get_int(value, "dropped_first_ms"),
	                                    json_get_int(value, "dropped_last_ms")},
	                        .left_ms = json_get_int(value, "left_ms")};

	(void)snprintf(keeper.name, sizeof keeper.name, "%.*s", (int)row->key.len,
	               (const char *)row->key.at);
	return keeper;
}

static bool is_member(const struct cluster_status *cluster, const char *name)
{
	for (size_t i = 0; i < cluster->n_members; i++) {
		if (cluster->members[i].member && strcmp(cluster->members[i].name, name) == 0)
			return true;
	}
	return false;
}

static void survey_row(void *arg, const struct table_row *row)
{
	struct survey *survey = arg;
	struct keeper keeper = decode_keeper(row);

	if (strcmp(keeper.name, survey->node->config->node_name) == 0) {
		survey->own = keeper;
		return;
	}
	if (is_member(&survey->node->sample.cluster, keeper.name))
		return;
	if (keeper.left_ms == 0) {
		keeper.left_ms = survey->now_ms;
		survey->departed = keeper;
	}
	if (keeper.left_ms > survey->history.removed_ms) {
		survey->history.removed_ms = keeper.left_ms;
		(void)snprintf(survey->history.removed, sizeof survey->history.removed, "%s",
		               keeper.name);
	}
}

static void on_keeper_written(void *arg, enum status st, const struct table_row *row)
{
	struct record_keepers *keepers = arg;

	(void)row;
	keepers->writing = false;
	if (st != ST_OK) {
		keepers->write_due_us = node_now_us(NULL) + RETRY_DELAY_US;
		keepers->drops_due_us = 0;
	}
}

static void write_keeper(struct node *n, const struct keeper *keeper)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	json_write(&value,
	           json_pack("{s:I, s:I, s:I, s:I}", "first_ms", (json_int_t)keeper->first_ms,
	                     "dropped_first_ms", (json_int_t)keeper->dropped.first_ms,
	                     "dropped_last_ms", (json_int_t)keeper->dropped.last_ms, "left_ms",
	                     (json_int_t)keeper->left_ms));
	if (buf_status(&value) != ST_OK)
		return;
	n->keepers.writing = true;
	table_submit(&n->tables,
	             &(struct table_request){.table = &record_keepers_table,
	                                     .action = TABLE_PUT,
	                                     .key = keeper->name,
	                                     .value = buf_view(&value),
	                                     .conditional = true,
	                                     .revision = keeper->revision},
	             node_wall_ms(NULL), on_keeper_written, &n->keepers);
}

/* Write at most one of the rows that are out of date. */
static void update_table(struct node *n, const struct survey *survey, int64_t now_us)
{
	struct record_keepers *keepers = &n->keepers;
	struct keeper own = {.revision = survey->own.revision,
	                     .first_ms = keepers->history.first_ms,
	                     .dropped = keepers->history.dropped};

	(void)snprintf(own.name, sizeof own.name, "%s", n->config->node_name);
	if (own.revision == 0 || survey->own.left_ms != 0) {
		write_keeper(n, &own);
	} else if (survey->departed.revision != 0) {
		write_keeper(n, &survey->departed);
	} else if (own.dropped.last_ms > survey->own.dropped.last_ms &&
	           now_us >= keepers->drops_due_us) {
		keepers->drops_due_us = now_us + DROPS_INTERVAL_US;
		write_keeper(n, &own);
	}
}

void record_keepers_init(struct node *n)
{
	n->keepers.own_since_ms = recorder_first_ms(n->config->data_dir);
	(void)tables_usage(&n->tables, &record_keepers_table); /* so that metrics have it */
}

void record_keepers_tick(struct node *n, int64_t now_us)
{
	struct record_keepers *keepers = &n->keepers;
	const struct cluster_status *cluster = &n->sample.cluster;
	const struct store *store = state_store(n->state);
	struct survey survey;

	if (now_us < keepers->check_due_us)
		return;
	keepers->check_due_us = now_us + CHECK_INTERVAL_US;
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	survey = (struct survey){.node = n, .now_ms = node_wall_ms(NULL)};
	table_foreach(store, &record_keepers_table, survey.now_ms, survey_row, &survey);
	if (cluster->served && keepers->own_since_ms == 0)
		keepers->own_since_ms = survey.now_ms;
	/* Until the node has caught up, a missing row does not mean that its name is new. */
	survey.history.first_ms = survey.own.first_ms;
	if (survey.own.revision == 0 && cluster->served)
		survey.history.first_ms = keepers->own_since_ms;
	survey.history.dropped = survey.own.dropped;
	for (size_t i = 0; i < cluster->n_members; i++)
		survey.history.n_members += cluster->members[i].member;
	if (n->features.gateway != NULL)
		gateway_merge_record_history(n->features.gateway, &survey.history);
	keepers->history = survey.history;

	if (keepers->writing || now_us < keepers->write_due_us)
		return;
	if (cluster->state != CLUSTER_SERVING && cluster->state != CLUSTER_DEGRADED)
		return;
	if (cluster->served && store_version(store) >= STATE_VERSION_0_11)
		update_table(n, &survey, now_us);
}
