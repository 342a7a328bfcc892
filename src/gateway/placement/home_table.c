#include "gateway/placement/home_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/core/state.h"
#include "gateway/frontend/members.h"
#include "gateway/frontend/tables.h"
#include "gateway/placement/home_rules.h"
#include "lib/base/alloc.h"
#include "upstream/homes.h"

enum {
	RECORDS_MAX = 256, /* twice the limit of home_members_table, which racing puts can exceed */
	QUERY_PAUSE_US = 1000000,
	ARRIVAL_US =
	    5000000, /* how long a node that has begun to serve may take to record its disk */
	CAUGHT_UP_US = 2000000, /* a longer pause between ticks calls for another confirmation */
};

#define DELETION_KEPT_MS (365 * 86400000LL)

struct home_table {
	struct gateway *gateway;
	struct home_table_ops ops;
	struct table_mirror homes;
	struct table_mirror members;
	struct table_mirror deletions;
	uint64_t changes;

	struct home_member records[RECORDS_MAX]; /* the rows of members */
	size_t n_records;
	struct home_place self; /* its disk is 0 until it is on record */
	bool is_writing_record;
	int64_t record_due_us;

	struct replica_request confirmation;
	bool is_confirmed;
	int64_t ticked_us;

	struct member_names membership;
	struct replica_request membership_query;
	int64_t membership_due_us;

	bool is_whole;
	uint64_t strangers;   /* a digest of the serving processes that are not on record */
	int64_t strangers_us; /* when it last changed */
};

struct write {
	struct replica_request request;
	home_write_cb done;
	void *arg;
};

static struct frontend *frontend_of(const struct home_table *table)
{
	return table->gateway->frontend;
}

static int64_t now_ms(const struct home_table *table)
{
	return frontend_agreed_wall_ms(frontend_of(table));
}

/* --- Mirrors --------------------------------------------------------------------------------- */

static bool on_home(struct table_mirror *mirror, const struct table_row *old,
                    const struct table_row *row)
{
	struct home_table *table = CONTAINER_OF(mirror, struct home_table, homes);
	struct home_name name;

	table->changes++;
	if (home_row_parse_key(row != NULL ? row->key : old->key, &name))
		table->ops.on_change(table->ops.arg, &name);
	return true;
}

static void on_members(struct table_mirror *mirror)
{
	struct home_table *table = CONTAINER_OF(mirror, struct home_table, members);

	table->n_records = 0;
	for (size_t i = 0; i < mirror->n_rows && table->n_records < RECORDS_MAX; i++) {
		if (home_member_decode(&mirror->rows[i], &table->records[table->n_records]))
			table->n_records++;
	}
	table->changes++;
	table->ops.on_change(table->ops.arg, NULL);
}

static void on_deletions(struct table_mirror *mirror)
{
	struct home_table *table = CONTAINER_OF(mirror, struct home_table, deletions);

	table->changes++;
	table->ops.on_change(table->ops.arg, NULL);
}

/* --- Reading --------------------------------------------------------------------------------- */

bool home_table_is_used(const struct home_table *table)
{
	return frontend_state_version(frontend_of(table)) >= STATE_VERSION_0_12 &&
	       !table->homes.lost && !table->members.lost && !table->deletions.lost;
}

bool home_table_is_current(const struct home_table *table)
{
	return table->is_confirmed && home_table_is_used(table) && !table->gateway->closing &&
	       frontend_is_serving(frontend_of(table));
}

bool home_table_is_whole(const struct home_table *table)
{
	return table->is_whole && home_table_is_used(table);
}

uint64_t home_table_count_changes(const struct home_table *table)
{
	return table->changes;
}

static int64_t find_removal(const struct home_table *table, const struct home_name *name)
{
	const struct upstream_set *upstreams = table->gateway->config.upstreams;

	return upstreams == NULL ? 0 : upstream_set_find_removal(upstreams, name->owner);
}

/* Return the greatest generation that the home's deletions cover, and whether one names rank. */
static uint64_t read_deletions(const struct home_table *table, const struct home_name *name,
                               int64_t rank, bool *ret_is_named)
{
	char prefix[HOME_DELETION_KEY_SIZE];
	uint64_t generation = 0;
	size_t first;
	size_t n;

	*ret_is_named = false;
	if (table->deletions.n_rows == 0)
		return 0;
	(void)snprintf(prefix, sizeof prefix, "%s/%s/", name->owner, name->server);
	n = table_mirror_range(&table->deletions, prefix, &first);
	for (size_t i = first; i < first + n; i++) {
		struct home_deletion deletion;

		if (!home_deletion_decode(&table->deletions.rows[i], &deletion))
			continue;
		if (rank != 0 && (deletion.rank == rank || deletion.former_rank == rank))
			*ret_is_named = true;
		if (deletion.generation > generation)
			generation = deletion.generation;
	}
	return generation;
}

bool home_table_covers_entry(const struct home_table *table, const struct home_name *name,
                             int64_t rank)
{
	bool is_named;

	(void)read_deletions(table, name, rank, &is_named);
	return is_named;
}

bool home_table_covers_pack(const struct home_table *table, const struct home_name *name,
                            int64_t removal_ms, uint64_t generation)
{
	bool is_named;
	const uint64_t covered =
	    name->server[0] == '\0' ? 0 : read_deletions(table, name, 0, &is_named);

	return removal_ms < find_removal(table, name) || (covered != 0 && generation <= covered);
}

static struct home_name name_without_server(const char *owner)
{
	struct home_name name = {0};

	(void)snprintf(name.owner, sizeof name.owner, "%s", owner);
	return name;
}

/* A rank is the time of the home's first files, or negative if that is long ago. */
bool home_table_withholds(const struct home_table *table, const char *owner, int64_t rank)
{
	const struct home_name name = name_without_server(owner);
	bool is_named;
	const int64_t lost_ms = (int64_t)read_deletions(table, &name, 0, &is_named);

	return rank < lost_ms && lost_ms > find_removal(table, &name);
}

static bool decode_live(const struct home_table *table, const struct table_row *stored,
                        struct home_row *ret)
{
	return home_row_decode(stored, ret) && ret->removal_ms >= find_removal(table, &ret->name) &&
	       !home_table_covers_entry(table, &ret->name, ret->rank);
}

bool home_table_find(const struct home_table *table, const struct home_name *name,
                     struct home_row *ret)
{
	char key[HOME_KEY_SIZE];
	const struct table_row *stored =
	    table_mirror_find(&table->homes, home_row_key(name, key), 0);
	struct home_row row = {0};
	uint64_t covered;
	bool is_named;

	if (stored != NULL && decode_live(table, stored, &row)) {
		*ret = row;
		return true;
	}
	covered = read_deletions(table, name, 0, &is_named);
	*ret = (struct home_row){.name = *name,
	                         .removal_ms = find_removal(table, name),
	                         .revision = row.revision,
	                         .generation = covered > row.generation ? covered : row.generation};
	return false;
}

bool home_table_next(const struct home_table *table, size_t *position, struct home_row *ret)
{
	while (*position < table->homes.n_rows) {
		if (decode_live(table, &table->homes.rows[(*position)++], ret))
			return true;
	}
	return false;
}

bool home_table_next_name(const struct home_table *table, struct home_name *name)
{
	char key[HOME_KEY_SIZE] = "";
	size_t at = 0;

	if (name->owner[0] != '\0') {
		(void)table_mirror_range(&table->homes, home_row_key(name, key), &at);
		at += table_mirror_find(&table->homes, key, 0) != NULL;
	}
	for (; at < table->homes.n_rows; at++) {
		if (home_row_parse_key(table->homes.rows[at].key, name))
			return true;
	}
	return false;
}

const struct home_member *home_table_members(const struct home_table *table, size_t *ret_n)
{
	*ret_n = table->n_records;
	return table->records;
}

const struct home_member *home_table_find_member(const struct home_table *table, uint32_t id)
{
	for (size_t i = 0; i < table->n_records; i++) {
		if (table->records[i].id == id)
			return &table->records[i];
	}
	return NULL;
}

const struct member_names *home_table_membership(const struct home_table *table)
{
	return &table->membership;
}

struct home_place home_table_self(const struct home_table *table)
{
	const struct home_member *own = home_table_find_member(table, table->self.member);

	if (own == NULL || own->disk != table->self.disk)
		return (struct home_place){0};
	return table->self;
}

bool home_table_is_gone(const struct home_table *table, uint64_t disk)
{
	for (size_t i = 0; i < table->n_records; i++) {
		if (table->records[i].disk == disk)
			return false;
	}
	return true;
}

static bool is_on_record(const struct home_table *table, uint64_t process)
{
	for (size_t i = 0; i < table->n_records; i++) {
		if (table->records[i].process == process)
			return true;
	}
	return false;
}

static uint64_t digest_strangers(const struct home_table *table)
{
	uint64_t serving[MEMBERS_MAX];
	const size_t n = frontend_peer_list(frontend_of(table), serving, MEMBERS_MAX);
	uint64_t strangers = 0;

	for (size_t i = 0; i < n; i++) {
		if (!is_on_record(table, serving[i]))
			strangers ^= serving[i];
	}
	return strangers;
}

bool home_table_awaits_member(struct home_table *table)
{
	const int64_t now_us = frontend_now_us(frontend_of(table));
	const uint64_t strangers = digest_strangers(table);

	if (strangers != table->strangers)
		table->strangers_us = now_us;
	table->strangers = strangers;
	return strangers != 0 && now_us - table->strangers_us < ARRIVAL_US;
}

/* --- Writing --------------------------------------------------------------------------------- */

static void on_written(struct replica_request *request, const struct ipc_reply *reply)
{
	struct write *write = CONTAINER_OF(request, struct write, request);
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	if (write->done != NULL)
		write->done(write->arg, st == ST_NOT_FOUND ? ST_OK : st);
	free(write);
}

static void submit(const struct home_table *table, const struct table_request *request,
                   home_write_cb done, void *arg)
{
	struct write *write = xcalloc(1, sizeof *write);

	*write = (struct write){.request.on_reply = on_written, .done = done, .arg = arg};
	frontend_table_submit(frontend_of(table), &write->request, request);
}

void home_table_write(struct home_table *table, const struct home_row *row, home_write_cb done,
                      void *arg)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	char key[HOME_KEY_SIZE];

	home_row_encode(row, &value);
	submit(table,
	       &(struct table_request){.table = &homes_table,
	                               .action = row->rank == 0 ? TABLE_DELETE : TABLE_PUT,
	                               .key = home_row_key(&row->name, key),
	                               .value = buf_view(&value),
	                               .conditional = true,
	                               .revision = row->revision},
	       done, arg);
}

void home_table_hand_over(struct home_table *table, const struct home_row *row, home_write_cb done,
                          void *arg)
{
	struct home_row next = *row;

	home_rules_hand_over(&next, now_ms(table));
	home_table_write(table, &next, done, arg);
}

void home_table_make_original(struct home_table *table, const struct home_row *row,
                              struct home_place place, int64_t rank, home_write_cb done, void *arg)
{
	struct home_row next = *row;

	home_rules_make_original(&next, place, rank, now_ms(table));
	home_table_write(table, &next, done, arg);
}

/* A repetition must not forget the packs and the predecessor that the first record has named. */
static void write_deletion(const struct home_table *table, const struct home_name *name,
                           const struct home_deletion *deletion, home_write_cb done, void *arg)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	char key[HOME_DELETION_KEY_SIZE];
	const struct table_row *stored =
	    table_mirror_find(&table->deletions, home_deletion_key(name, deletion->rank, key), 0);

	home_deletion_encode(deletion, &value);
	submit(table,
	       &(struct table_request){.table = &home_deletions_table,
	                               .action = TABLE_PUT,
	                               .key = key,
	                               .value = stored != NULL ? stored->value : buf_view(&value),
	                               .expires_ms = now_ms(table) + DELETION_KEPT_MS,
	                               .lifetime_ms = DELETION_KEPT_MS},
	       done, arg);
}

void home_table_delete(struct home_table *table, const struct home_name *name, int64_t rank,
                       home_write_cb done, void *arg)
{
	struct home_row row;
	const bool has_row = home_table_find(table, name, &row);
	const struct home_deletion deletion =
	    home_rules_delete(has_row ? &row : NULL, rank, now_ms(table));

	write_deletion(table, name, &deletion, done, arg);
}

/* A time from a fast clock must not withhold the homes that are made from now on. */
void home_table_record_lost_removal(struct home_table *table, const char *owner, int64_t removal_ms,
                                    home_write_cb done, void *arg)
{
	const struct home_name name = name_without_server(owner);
	const struct home_deletion record = {
	    .rank = removal_ms, .generation = (uint64_t)MIN(removal_ms, now_ms(table))};

	if (!home_table_covers_entry(table, &name, removal_ms))
		write_deletion(table, &name, &record, done, arg);
}

static void write_record(const struct home_table *table, const struct home_member *record,
                         enum table_action action, home_write_cb done, void *arg)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	home_member_encode(record, &value);
	submit(table,
	       &(struct table_request){.table = &home_members_table,
	                               .action = action,
	                               .key = record->name,
	                               .value = buf_view(&value),
	                               .conditional = true,
	                               .revision = record->revision},
	       done, arg);
}

void home_table_retire(struct home_table *table, const char *name, bool is_retired,
                       home_write_cb done, void *arg)
{
	const struct home_member *stored = home_table_find_member(table, home_member_id(name));
	struct home_member record = {0};

	if (stored != NULL)
		record = *stored;
	(void)snprintf(record.name, sizeof record.name, "%s", name);
	record.is_retired = is_retired;
	/* Without a record, the conditional deletion confirms that there is none. */
	write_record(table, &record, stored != NULL ? TABLE_PUT : TABLE_DELETE, done, arg);
}

/* --- Keeping the records --------------------------------------------------------------------- */

static void on_record_written(void *arg, enum status st)
{
	struct home_table *table = arg;

	table->is_writing_record = false;
	if (st != ST_OK && st != ST_REFUSED)
		table->record_due_us = frontend_now_us(frontend_of(table)) + QUERY_PAUSE_US;
}

static void update_record(struct home_table *table, const struct home_member *record,
                          enum table_action action)
{
	if (table->is_writing_record || frontend_now_us(frontend_of(table)) < table->record_due_us)
		return;
	table->is_writing_record = true;
	write_record(table, record, action, on_record_written, table);
}

static void record_disk(struct home_table *table, uint64_t disk, bool has_reported)
{
	const char *name = upstream_set_node_name(table->gateway->config.upstreams);
	const struct home_member *stored = home_table_find_member(table, home_member_id(name));
	struct home_member record = {.disk = disk,
	                             .process = frontend_process_id(frontend_of(table)),
	                             .has_reported = has_reported,
	                             .revision = stored == NULL ? 0 : stored->revision};

	table->self = (struct home_place){home_member_id(name), disk};
	if (stored != NULL && stored->disk == disk && stored->process == record.process) {
		if (stored->has_reported == has_reported)
			return;
		record.is_retired = stored->is_retired;
	}
	(void)snprintf(record.name, sizeof record.name, "%s", name);
	update_record(table, &record, TABLE_PUT);
}

static bool is_member(const struct home_table *table, const char *name)
{
	for (size_t i = 0; i < table->membership.n; i++) {
		if (strcmp(table->membership.names[i], name) == 0)
			return true;
	}
	return table->membership.n == 0;
}

static void on_membership(struct replica_request *query, const struct ipc_reply *reply)
{
	struct home_table *table = CONTAINER_OF(query, struct home_table, membership_query);

	if (reply->outcome != IPC_DONE || reply->len != sizeof table->membership)
		return;
	memcpy(&table->membership, reply->bytes, reply->len);
	for (size_t i = 0; i < table->n_records && home_table_is_current(table); i++) {
		if (table->records[i].is_retired && !is_member(table, table->records[i].name))
			update_record(table, &table->records[i], TABLE_DELETE);
	}
}

static void on_confirmed(struct replica_request *request, const struct ipc_reply *reply)
{
	struct home_table *table = CONTAINER_OF(request, struct home_table, confirmation);

	table->is_confirmed = reply->outcome == IPC_CONFIRMED;
}

static bool have_all_reported(const struct home_table *table)
{
	for (size_t i = 0; i < table->membership.n; i++) {
		const struct home_member *member =
		    home_table_find_member(table, home_member_id(table->membership.names[i]));

		if (member == NULL || !member->has_reported)
			return false;
	}
	return table->membership.n > 0 && digest_strangers(table) == 0 &&
	       is_on_record(table, frontend_process_id(frontend_of(table)));
}

static void update_wholeness(struct home_table *table)
{
	if (table->is_whole == have_all_reported(table))
		return;
	table->is_whole = !table->is_whole;
	table->changes++;
	table->ops.on_change(table->ops.arg, NULL);
}

void home_table_tick(struct home_table *table, uint64_t disk, bool has_reported)
{
	struct frontend *f = frontend_of(table);
	const int64_t now_us = frontend_now_us(f);

	if (!frontend_is_serving(f) || now_us - table->ticked_us > CAUGHT_UP_US)
		table->is_confirmed = false;
	table->ticked_us = now_us;
	if (!frontend_is_serving(f))
		return;
	if (!table->is_confirmed && table->confirmation.id == 0)
		frontend_confirm(f, &table->confirmation);
	if (table->membership_query.id == 0 && now_us >= table->membership_due_us) {
		table->membership_due_us = now_us + QUERY_PAUSE_US;
		frontend_query_node(f, &table->membership_query, TO_NODE_MEMBERS, NULL, 0);
	}
	if (disk != 0 && home_table_is_current(table))
		record_disk(table, disk, has_reported);
	update_wholeness(table);
}

struct home_table *home_table_new(struct gateway *gw, struct home_table_ops ops)
{
	struct home_table *table = xcalloc(1, sizeof *table);

	table->gateway = gw;
	table->ops = ops;
	table->homes = (struct table_mirror){.table = &homes_table, .on_row = on_home};
	table->members =
	    (struct table_mirror){.table = &home_members_table, .on_change = on_members};
	table->deletions =
	    (struct table_mirror){.table = &home_deletions_table, .on_change = on_deletions};
	table->confirmation.on_reply = on_confirmed;
	table->membership_query.on_reply = on_membership;
	frontend_mirror_table(gw->frontend, &table->homes);
	frontend_mirror_table(gw->frontend, &table->members);
	frontend_mirror_table(gw->frontend, &table->deletions);
	return table;
}

void home_table_free(struct home_table *table)
{
	table_mirror_close(&table->homes);
	table_mirror_close(&table->members);
	table_mirror_close(&table->deletions);
	free(table);
}
