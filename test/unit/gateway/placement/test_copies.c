/* Three nodes run the real copy_*.c on a fake table, network and disks. There is one user. */
#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/frontend/members.h"
#include "gateway/placement/copy_service.h"
#include "gateway/placement/copy_transfer.h"
#include "gateway/placement/home_census.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_rules.h"
#include "gateway/placement/home_table.h"
#include "gateway/placement/placement.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "replication/store/store.h"
#include "testing.h"
#include "upstream/home_processes.h"
#include "upstream/homes.h"

enum { NODES = 3, PACKS_MAX = 8, TICK_US = 100000, SECOND_US = 1000000, MINUTE = 60 };

#define OWNER "01000000000000000000000000000001"
#define ENTRY "0123456789abcdef01234567"

/* A node stands for its frontend, table, report, store and upstream set. */
struct node {
	struct gateway gateway;
	struct home_member *member;
	bool is_away;
	bool is_full;
	bool corrupts; /* the packs that it makes */
	bool is_too_large;
	bool has_entry;
	bool has_withheld_entry;
	bool has_changed;
	bool has_admitted_call; /* which has yet to reach the instance */
	enum home_activity activity;
	struct pack_info packs[PACKS_MAX];
	size_t n_packs;
	char draft[PACK_NAME_SIZE];
	uint64_t draft_bytes;
	unsigned checks;                /* calls of pack_store_pack() */
	char unpacked[PACK_ENTRY_SIZE]; /* the latest entry that was made from a pack */
};

/* Something that happens on the next iteration of the loop. */
struct event {
	struct queue link;
	struct node *node;
	uint64_t from;
	struct buf message;
	pack_done_fn *on_pack;
	struct pack_result result;
	struct pack_info pack;
	home_write_cb on_write;
	enum status st;
	void *arg;
};

static struct {
	int64_t now_us;
	struct node nodes[NODES];
	struct home_member members[NODES];
	struct member_names membership;
	struct home_entry entry;
	struct home_row row;              /* its revision is 0 if there is none */
	struct home_place other_original; /* of a row that is only counted, or nowhere */
	uint64_t changes;
	uint64_t deleted_generation;
	bool has_lost_removal;
	struct queue events;
	struct pack_info made[256]; /* all packs, as their files describe them */
	size_t n_made;
	uint64_t pack_bytes;
	unsigned messages;
	unsigned loses_one_in;
	size_t largest_message;
	bool loses_handovers; /* such a write has an unknown outcome, and is kept in late_row */
	bool is_table_stuck;
	struct home_row late_row;
} world;

static struct node *node_of(const void *object)
{
	return &world.nodes[((uintptr_t)object - (uintptr_t)world.nodes) / sizeof(struct node)];
}

static struct node *find_process(uint64_t process)
{
	for (struct node *node = world.nodes; node < world.nodes + NODES; node++) {
		if (node->member->process == process && !node->is_away)
			return node;
	}
	return NULL;
}

static struct event *add_event(struct node *node, void *arg)
{
	struct event *event = xcalloc(1, sizeof *event);

	event->node = node;
	event->arg = arg;
	buf_init(&event->message, SIZE_MAX);
	queue_push(&world.events, &event->link);
	return event;
}

static void free_event(struct event *event)
{
	queue_remove(&event->link);
	buf_close(&event->message);
	free(event);
}

/* --- The frontend ---------------------------------------------------------------------------- */

int64_t frontend_now_us(const struct frontend *)
{
	return world.now_us;
}

uint64_t frontend_random(const struct frontend *)
{
	return 128;
}

bool frontend_is_busy(const struct frontend *)
{
	return false;
}

bool frontend_is_loading(const struct frontend *)
{
	return false;
}

uint32_t frontend_state_version(const struct frontend *)
{
	return STATE_VERSION_0_12;
}

void frontend_log(struct frontend *, enum log_level, const char *, ...)
{
}

void frontend_notify_node(struct frontend *, enum node_request_type, const void *, size_t)
{
}

bool frontend_process_is_available(const struct frontend *, uint64_t process)
{
	return find_process(process) != NULL;
}

size_t frontend_peer_list(const struct frontend *f, uint64_t *ret, size_t)
{
	size_t n = 0;

	for (const struct node *node = world.nodes; node < world.nodes + NODES; node++) {
		if (node != node_of(f) && !node->is_away)
			ret[n++] = node->member->process;
	}
	return n;
}

enum status frontend_peer_send(struct frontend *f, uint64_t process, struct bytes_view header,
                               struct bytes_view payload)
{
	struct event *event;

	world.messages++;
	if (header.len + payload.len > world.largest_message)
		world.largest_message = header.len + payload.len;
	if (find_process(process) == NULL ||
	    (world.loses_one_in != 0 && world.messages % world.loses_one_in == 0))
		return ST_OK;
	event = add_event(find_process(process), NULL);
	event->from = node_of(f)->member->process;
	buf_bytes(&event->message, header.at, header.len);
	buf_bytes(&event->message, payload.at, payload.len);
	return ST_OK;
}

/* --- The table and the report ---------------------------------------------------------------- */

struct home_table *home_table_of(const struct gateway *gw)
{
	return (struct home_table *)node_of(gw);
}

bool home_table_is_current(const struct home_table *)
{
	return true;
}

uint64_t home_table_count_changes(const struct home_table *)
{
	return world.changes;
}

bool home_table_find(const struct home_table *, const struct home_name *, struct home_row *ret)
{
	*ret = world.row;
	return world.row.revision != 0;
}

bool home_table_next(const struct home_table *table, size_t *position, struct home_row *ret)
{
	if ((*position)++ == 0)
		return home_table_find(table, NULL, ret);
	*ret = (struct home_row){.original = world.other_original, .copy = world.other_original};
	return *position == 2 && world.other_original.disk != 0;
}

const struct home_member *home_table_members(const struct home_table *, size_t *ret_n)
{
	*ret_n = NODES;
	return world.members;
}

const struct home_member *home_table_find_member(const struct home_table *, uint32_t id)
{
	for (size_t i = 0; i < NODES; i++) {
		if (world.members[i].id == id)
			return &world.members[i];
	}
	return NULL;
}

const struct member_names *home_table_membership(const struct home_table *)
{
	return &world.membership;
}

struct home_place home_table_self(const struct home_table *table)
{
	return (struct home_place){node_of(table)->member->id, node_of(table)->member->disk};
}

bool home_table_is_gone(const struct home_table *, uint64_t disk)
{
	for (size_t i = 0; i < NODES; i++) {
		if (world.members[i].disk == disk)
			return false;
	}
	return true;
}

bool home_table_covers_pack(const struct home_table *, const struct home_name *, int64_t,
                            uint64_t generation)
{
	return world.deleted_generation != 0 && generation <= world.deleted_generation;
}

bool home_table_covers_entry(const struct home_table *, const struct home_name *, int64_t)
{
	return world.deleted_generation != 0;
}

bool home_table_withholds(const struct home_table *, const char *, int64_t)
{
	return world.has_lost_removal;
}

static enum status commit(struct home_row row)
{
	if (row.revision != world.row.revision)
		return ST_REFUSED;
	world.row = row;
	world.row.revision = ++world.changes;
	return ST_OK;
}

void home_table_write(struct home_table *table, const struct home_row *row, home_write_cb done,
                      void *arg)
{
	struct event *event = add_event(node_of(table), arg);

	event->on_write = done;
	event->st = world.is_table_stuck ? ST_UNKNOWN : commit(*row);
}

void home_table_hand_over(struct home_table *table, const struct home_row *row, home_write_cb done,
                          void *arg)
{
	assert_int_equal(node_of(table)->activity, HOME_STOPPED);
	assert_false(node_of(table)->has_changed);
	world.late_row = *row;
	home_rules_hand_over(&world.late_row, world.now_us / 1000);
	world.is_table_stuck = world.loses_handovers;
	home_table_write(table, &world.late_row, done, arg);
}

void home_table_retire(struct home_table *table, const char *, bool is_retired, home_write_cb,
                       void *)
{
	node_of(table)->member->is_retired = is_retired;
}

struct home_report *home_report_of(const struct gateway *gw)
{
	return (struct home_report *)node_of(gw);
}

bool home_report_is_complete(const struct home_report *)
{
	return true;
}

void home_report_refresh(struct home_report *)
{
}

const struct home_entry *home_report_find_original(const struct home_report *report,
                                                   const struct home_row *row)
{
	return node_of(report)->has_entry && row->rank == world.entry.rank ? &world.entry : NULL;
}

int64_t home_report_find_rank(const struct home_report *report, const struct home_name *)
{
	return node_of(report)->has_entry ? world.entry.rank : 0;
}

const struct home_entry *home_report_next(const struct home_report *report, size_t *position)
{
	return (*position)++ == 0 && node_of(report)->has_entry ? &world.entry : NULL;
}

/* test_home_commands.py has a real member of the earlier release. */
struct home_census *home_census_new(struct gateway *, const char *, json_t *)
{
	abort();
}

void home_census_free(struct home_census *census)
{
	assert_null(census);
}

bool home_census_is_open(const struct home_census *, const char *)
{
	abort();
}

json_t *home_census_poll(struct home_census *)
{
	abort();
}

void home_census_on_message(struct home_census *, struct bytes_view)
{
	abort();
}

/* --- Instances ------------------------------------------------------------------------------- */

bool upstream_set_has_home_directory(const struct upstream_set *)
{
	return true;
}

const struct provider *upstream_set_find_shared_home(const struct upstream_set *, const char *)
{
	return NULL;
}

void upstream_home_name(const struct provider *, const char *, struct home_name *ret)
{
	*ret = world.entry.name;
}

bool home_disk_find_id(const struct provider *, const char *, char ret[HOME_ENTRY_ID_SIZE])
{
	memcpy(ret, ENTRY, sizeof ENTRY);
	return true;
}

enum home_activity upstream_set_find_home_activity(const struct upstream_set *set, const char *)
{
	return node_of(set)->activity;
}

bool placement_has_calls_for_home(const struct gateway *gw, const struct home_name *)
{
	return node_of(gw)->has_admitted_call;
}

static enum copy_access access_at(const struct node *node)
{
	return copies_find_access(&node->gateway, NULL, "alice");
}

size_t upstream_set_vacate_homes(struct upstream_set *set)
{
	struct node *node = node_of(set);

	if (node->activity == HOME_IDLE && access_at(node) >= COPY_ACCESS_CLOSED) {
		node->activity = HOME_STOPPED;
		node->has_changed = true;
		copies_on_home_used(&node->gateway, ENTRY, NULL);
	}
	return node->activity != HOME_STOPPED;
}

/* --- The store ------------------------------------------------------------------------------- */

struct pack_store *upstream_set_packs(struct upstream_set *set)
{
	return (struct pack_store *)node_of(set);
}

static struct event *complete(struct node *node, enum pack_outcome outcome, pack_done_fn *done,
                              void *arg)
{
	struct event *event = add_event(node, arg);

	event->on_pack = done;
	event->result = (struct pack_result){.outcome = outcome, .message = ""};
	return event;
}

void pack_store_load(struct pack_store *store, pack_done_fn *done, void *arg)
{
	static const struct pack_home withheld = {HOME_WITHHELD_PREFIX "0123456789ab", "notes",
	                                          "alice", OWNER};
	struct event *event = complete(node_of(store), PACK_DONE, done, arg);

	event->result.homes = &withheld;
	event->result.n_homes = node_of(store)->has_withheld_entry;
}

const struct pack_info *pack_store_next(const struct pack_store *store, const char *,
                                        const struct pack_info *previous)
{
	const struct node *node = node_of(store);
	const struct pack_info *next = previous == NULL ? node->packs : previous + 1;

	return next < node->packs + node->n_packs ? next : NULL;
}

/* Keep the latest pack of the source, and its latest stopped one. */
static void add_pack(struct node *node, const struct pack_info *added)
{
	assert_true(node->n_packs < PACKS_MAX);
	for (size_t i = node->n_packs; i-- > 0;) {
		const struct pack_info *pack = &node->packs[i];

		if (strcmp(pack->source, added->source) == 0 && pack->time_ms <= added->time_ms &&
		    (added->is_stopped || !pack->is_stopped))
			node->packs[i] = node->packs[--node->n_packs];
	}
	node->packs[node->n_packs++] = *added;
}

static const struct pack_info *newest_at(const struct node *node)
{
	const struct pack_info *newest = NULL;

	for (const struct pack_info *pack = node->packs; pack < node->packs + node->n_packs;
	     pack++) {
		if (newest == NULL || pack->time_ms > newest->time_ms)
			newest = pack;
	}
	return newest;
}

static struct pack_info make_pack(const struct node *node, uint64_t generation)
{
	struct pack_info pack = {.owner = OWNER,
	                         .rank = world.entry.rank,
	                         .has_removal = true,
	                         .bytes = world.pack_bytes,
	                         .generation = generation,
	                         .time_ms = world.now_us / 1000,
	                         .is_stopped = node->activity == HOME_STOPPED,
	                         .fingerprint = node->corrupts};

	(void)snprintf(pack.source, sizeof pack.source, "%024u", (unsigned)node->member->disk);
	(void)snprintf(pack.disk, sizeof pack.disk, "%x", (unsigned)node->member->disk);
	memcpy(pack.server, world.entry.name.server, sizeof pack.server);
	(void)snprintf(pack.name, sizeof pack.name, "%zu", world.n_made);
	if (world.n_made >= ARRAY_LEN(world.made))
		abort();
	world.made[world.n_made++] = pack;
	return pack;
}

void pack_store_pack(struct pack_store *store, const struct pack_request *request,
                     pack_done_fn *done, void *arg)
{
	struct node *node = node_of(store);
	const struct pack_info *newest = newest_at(node);
	struct event *event = complete(node, PACK_UNCHANGED, done, arg);

	node->checks++;
	if (node->is_too_large || !node->has_entry) {
		event->result.outcome = node->has_entry ? PACK_TOO_LARGE : PACK_NOT_FOUND;
		return;
	}
	if (node->has_changed || newest == NULL || newest->generation != request->generation) {
		event->pack = make_pack(node, request->generation);
		event->pack.kind = world.made[world.n_made - 1].kind = request->kind;
		add_pack(node, &event->pack);
		event->result.outcome = PACK_DONE;
	}
	node->has_changed = false;
	event->pack = *newest_at(node);
	event->result.pack = &event->pack;
}

void pack_store_unpack(struct pack_store *store, const char *, const char *entry,
                       pack_done_fn *done, void *arg)
{
	(void)snprintf(node_of(store)->unpacked, PACK_ENTRY_SIZE, "%s", entry);
	(void)complete(node_of(store), PACK_DONE, done, arg);
}

void pack_store_read(struct pack_store *store, const char *name, uint64_t offset, size_t len,
                     pack_done_fn *done, void *arg)
{
	static const uint8_t zeros[COPY_CHUNK_BYTES];
	const uint64_t left = world.made[strtol(name, NULL, 10)].bytes - offset;

	complete(node_of(store), PACK_DONE, done, arg)->result.chunk =
	    (struct bytes_view){zeros, left < len ? left : len};
}

/* NOLINTNEXTLINE(readability-function-size): the parameters are those of upstream/packs.h */
void pack_store_receive(struct pack_store *store, const char *name, uint64_t bytes, uint64_t offset,
                        struct bytes_view chunk, pack_done_fn *done, void *arg)
{
	struct node *node = node_of(store);
	const struct pack_info *pack = &world.made[strtol(name, NULL, 10)];
	struct event *event = complete(node, node->is_full ? PACK_NO_ROOM : PACK_DONE, done, arg);

	if (node->is_full)
		return;
	if (strcmp(node->draft, name) != 0)
		node->draft_bytes = 0;
	(void)snprintf(node->draft, sizeof node->draft, "%s", name);
	if (offset == node->draft_bytes)
		node->draft_bytes += chunk.len;
	event->result.offset = node->draft_bytes;
	if (node->draft_bytes < bytes)
		return;
	node->draft[0] = '\0';
	if (pack->fingerprint != 0)
		event->result.outcome = PACK_DAMAGED;
	else
		add_pack(node, pack);
}

void pack_store_delete(struct pack_store *store, const char *name_or_source, pack_done_fn *done,
                       void *arg)
{
	struct node *node = node_of(store);

	for (size_t i = node->n_packs; i-- > 0;) {
		if (strcmp(node->packs[i].name, name_or_source) == 0 ||
		    strcmp(node->packs[i].source, name_or_source) == 0)
			node->packs[i] = node->packs[--node->n_packs];
	}
	(void)complete(node, PACK_DONE, done, arg);
}

/* --- Running the world ----------------------------------------------------------------------- */

static struct node *const first = &world.nodes[0];

static void run_event(void)
{
	struct event *event = QUEUE_FIRST(struct event, &world.events, link);

	queue_remove(&event->link);
	world.now_us += 100;
	if (event->on_pack != NULL)
		event->on_pack(event->arg, &event->result);
	else if (event->on_write != NULL)
		event->on_write(event->arg, event->st);
	else
		copies_on_message(&event->node->gateway, event->from, buf_view(&event->message));
	free_event(event);
}

static void tick(void)
{
	for (int i = 0; i < 100 && !queue_empty(&world.events); i++)
		run_event();
	world.now_us += TICK_US;
	for (struct node *node = world.nodes; node < world.nodes + NODES; node++) {
		if (!node->is_away)
			copies_tick(&node->gateway);
	}
}

static void run(int seconds)
{
	const int64_t end_us = world.now_us + ((int64_t)seconds * SECOND_US);

	while (world.now_us < end_us)
		tick();
}

static void stop(struct node *node)
{
	QUEUE_EACH (struct event, event, &world.events, link) {
		if (event->node == node)
			free_event(event);
	}
	copies_free(&node->gateway);
}

static void start(struct node *node)
{
	node->member->process += NODES;
	node->is_away = false;
	world.changes++;
	node->gateway = (struct gateway){.frontend = (struct frontend *)node,
	                                 .config.upstreams = (struct upstream_set *)node};
	copies_open(&node->gateway);
}

static void restart(struct node *node)
{
	stop(node);
	start(node);
}

static void write_note(void)
{
	first->has_changed = true;
	copies_on_home_used(&first->gateway, ENTRY, NULL);
}

static struct node *holder(void)
{
	const struct home_member *member = home_table_find_member(NULL, world.row.copy.member);

	assert_non_null(member);
	return &world.nodes[member - world.members];
}

/* Return the node that has neither the original nor the copy. */
static struct node *third(void)
{
	return holder() == &world.nodes[1] ? &world.nodes[2] : &world.nodes[1];
}

static bool is_copied(void)
{
	return !first->has_changed && world.row.copy.disk != 0 && newest_at(holder()) != NULL &&
	       newest_at(holder())->time_ms == newest_at(first)->time_ms;
}

/* Poll as a command does. Returns the last progress, once it is not "waiting" or time is up. */
static json_t *hand_over(struct node *node, int seconds)
{
	json_t *progress = copies_hand_over(&node->gateway);

	while (strcmp(json_opt_str(progress, "state"), "waiting") == 0 && seconds-- > 0) {
		json_decref(progress);
		run(1);
		progress = copies_hand_over(&node->gateway);
	}
	return progress;
}

static void expect_state(struct node *node, int seconds, const char *state)
{
	json_auto_t *progress = hand_over(node, seconds);

	assert_string_equal(json_opt_str(progress, "state"), state);
}

static void expect_obstacle(struct node *node, const char *cause)
{
	json_auto_t *progress = hand_over(node, MINUTE);
	const json_t *obstacle = json_array_get(json_object_get(progress, "obstacles"), 0);

	assert_string_equal(json_opt_str(progress, "state"), "impossible");
	assert_string_equal(json_opt_str(obstacle, "user"), "alice");
	assert_string_equal(json_opt_str(obstacle, "cause"), cause);
}

/* The first node has a home with an idle instance, which has yet to be packed. */
static int set_up(void **)
{
	memset(&world, 0, sizeof world);
	world.now_us = 1000LL * SECOND_US;
	world.pack_bytes = 200000;
	queue_init(&world.events);
	for (size_t i = 0; i < NODES; i++) {
		struct home_member *member = &world.members[i];

		(void)snprintf(member->name, sizeof member->name, "node%zu", i);
		memcpy(world.membership.names[world.membership.n++], member->name, sizeof "node0");
		member->id = home_member_id(member->name);
		member->disk = member->process = i + 1;
		world.nodes[i].member = member;
		start(&world.nodes[i]);
	}
	world.entry =
	    (struct home_entry){.id = ENTRY, .name = {OWNER, "notes"}, .user = "alice", .rank = 7};
	(void)commit((struct home_row){.name = world.entry.name,
	                               .user = "alice",
	                               .original = {first->member->id, 1},
	                               .rank = 7,
	                               .generation = 10});
	first->has_entry = first->has_changed = true;
	first->activity = HOME_IDLE;
	return 0;
}

static int tear_down(void **)
{
	for (size_t i = 0; i < NODES; i++)
		stop(&world.nodes[i]);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

/* --- Copies ---------------------------------------------------------------------------------- */

TEST(an_idle_home_is_copied_within_seconds_in_small_chunks)
{
	run(2);
	assert_int_equal(copies_count(&first->gateway).uncopied, 1);
	run(5);
	assert_true(is_copied());
	assert_int_equal(third()->n_packs, 0);
	assert_int_equal(copies_count(&first->gateway).homes, 1);
	assert_int_equal(copies_count(&first->gateway).uncopied, 0);
	assert_in_range(world.largest_message, COPY_CHUNK_BYTES, 64 << 10);
	assert_int_equal(copies_find_time(&holder()->gateway, &world.row),
	                 newest_at(first)->time_ms);
}

TEST(an_unchanged_home_costs_nothing)
{
	uint64_t changes;

	first->activity = HOME_STOPPED;
	run(10);
	changes = world.changes;
	world.messages = first->checks = 0;
	run(90 * MINUTE);
	assert_int_equal(world.messages, 0);
	assert_int_equal(first->checks, 0);
	assert_int_equal(world.changes, changes);
}

TEST(a_change_without_a_call_is_copied_within_five_minutes)
{
	run(10);
	first->has_changed = true;
	run(4 * MINUTE);
	assert_true(is_copied());
}

TEST(a_home_in_constant_use_is_packed_rarely_and_between_calls)
{
	run(10);
	first->checks = 0;
	for (int second = 0; second < 10 * MINUTE; second++) {
		write_note();
		run(1);
	}
	assert_in_range(first->checks, 4, 5);
	first->activity = HOME_BUSY;
	first->checks = 0;
	run(15 * MINUTE);
	assert_int_equal(first->checks, 0);
	run(6 * MINUTE);
	assert_true(is_copied());
}

TEST(the_last_pack_of_a_stopped_instance_is_copied_too)
{
	first->activity = HOME_STOPPED;
	world.nodes[1].is_away = world.nodes[2].is_away = true;
	run(10);
	first->activity = HOME_IDLE;
	write_note();
	run(20);
	world.nodes[1].is_away = world.nodes[2].is_away = false;
	run(MINUTE);
	assert_true(is_copied());
	assert_int_equal(holder()->n_packs, 2);
}

TEST(a_transfer_survives_lost_messages_and_restarts_of_both_ends)
{
	world.pack_bytes = 3000000;
	world.loses_one_in = 7;
	run(10);
	assert_int_equal(world.row.copy.disk, 0);
	restart(&world.nodes[1]);
	restart(&world.nodes[2]);
	run(3);
	restart(first);
	run(MINUTE);
	assert_true(is_copied());
}

TEST(a_restart_sends_no_pack_again)
{
	run(10);
	world.largest_message = 0;
	restart(first);
	restart(holder());
	run(MINUTE);
	assert_in_range(world.largest_message, 1, 256);
	assert_int_equal(copies_count(&first->gateway).uncopied, 0);
}

TEST(a_lost_copy_is_made_again)
{
	struct node *emptied;

	run(10);
	emptied = holder();
	emptied->n_packs = 0;
	emptied->member->disk = 9;
	restart(emptied);
	run(5);
	assert_true(is_copied());
	assert_false(home_table_is_gone(NULL, world.row.copy.disk));
}

TEST(a_superseded_copy_is_dropped_only_after_its_successor_is_complete)
{
	struct node *former;
	struct node *next;

	run(10);
	former = holder();
	next = third();
	former->is_away = true;
	write_note();
	run(MINUTE);
	assert_ptr_equal(holder(), former);
	next->is_full = true;
	run(5 * MINUTE);
	assert_ptr_equal(holder(), former);
	assert_int_equal(copies_count(&first->gateway).uncopied, 1);
	next->is_full = false;
	run(2 * MINUTE);
	assert_ptr_equal(holder(), next);
	assert_true(is_copied());

	first->is_away = true;
	former->is_away = false;
	run(MINUTE);
	assert_int_equal(former->n_packs, 1);
	first->is_away = false;
	run(MINUTE);
	assert_int_equal(former->n_packs, 0);
}

TEST(a_full_member_is_passed_over)
{
	run(10);
	holder()->is_full = true;
	write_note();
	run(20);
	assert_false(holder()->is_full);
	assert_true(is_copied());
}

TEST(a_damaged_pack_is_made_again)
{
	first->corrupts = true;
	while (first->n_packs == 0)
		tick();
	first->corrupts = false;
	run(MINUTE);
	assert_true(is_copied());
}

TEST(members_on_one_disk_only_pack)
{
	world.members[1].disk = world.members[2].disk = 1;
	run(10);
	assert_int_equal(first->n_packs, 1);
	assert_int_equal(world.messages, 0);
	assert_int_equal(copies_count(&first->gateway).uncopied, 0);
	expect_state(first, 0, "done");
	assert_int_equal(first->activity, HOME_IDLE);
}

TEST(a_former_original_cannot_replace_the_copy)
{
	world.pack_bytes = 3000000;
	while (world.nodes[1].draft_bytes + world.nodes[2].draft_bytes == 0)
		tick();
	world.row.original = (struct home_place){world.members[1].id, 2};
	world.row.generation++;
	world.row.rank++;
	run(MINUTE);
	assert_null(copy_next_pack((struct pack_store *)&world.nodes[1], &world.row.name, NULL));
	assert_null(copy_next_pack((struct pack_store *)&world.nodes[2], &world.row.name, NULL));
	assert_int_equal(newest_at(first)->kind, PACK_KIND_ASIDE);
}

TEST(the_only_pack_of_lost_files_outlives_their_successor)
{
	const struct pack_info remnant = make_pack(&world.nodes[1], 5);

	add_pack(&world.nodes[1], &remnant);
	add_pack(&world.nodes[2], &remnant);
	world.row.loss = HOME_LOSS_TOTAL;
	world.row.loss_ms = 9;
	run(2 * MINUTE);
	assert_int_equal(holder()->n_packs, 2);
	assert_int_equal(third()->n_packs, 1);
}

TEST(only_a_recorded_deletion_deletes_packs_also_on_a_member_that_was_away)
{
	struct node *away;

	run(10);
	away = holder();
	first->has_entry = false;
	world.row.revision = 0;
	world.changes++;
	run(2 * MINUTE);
	assert_int_equal(first->n_packs + away->n_packs, 2);
	away->is_away = true;
	world.deleted_generation = 10;
	world.changes++;
	run(3);
	assert_int_equal(first->n_packs, 0);
	restart(away);
	run(3);
	assert_int_equal(away->n_packs, 0);
}

TEST(malformed_messages_are_ignored)
{
	uint8_t message[64] = {COPY_MESSAGE};

	for (message[1] = 0; message[1] < 8; message[1]++) {
		for (size_t len = 1; len <= sizeof message; len++)
			copies_on_message(&first->gateway, 99, (struct bytes_view){message, len});
	}
	run(10);
	assert_true(is_copied());
}

/* --- Handovers ------------------------------------------------------------------------------- */

TEST(a_handover_waits_for_calls_and_moves_the_last_change)
{
	struct node *heir;

	run(10);
	heir = holder();
	first->has_admitted_call = true;
	expect_state(first, 20, "waiting");
	assert_int_equal(access_at(first), COPY_ACCESS_HELD);
	first->has_admitted_call = false;
	first->activity = HOME_BUSY;
	expect_state(first, 20, "waiting");
	assert_int_equal(access_at(first), COPY_ACCESS_HELD);
	write_note();
	first->activity = HOME_IDLE;
	expect_state(first, 10, "done");
	assert_int_equal(access_at(first), COPY_ACCESS_ELSEWHERE);
	assert_true(world.row.is_packed);
	assert_int_equal(world.row.original.disk, heir->member->disk);
	assert_int_equal(newest_at(heir)->time_ms, world.made[world.n_made - 1].time_ms);
	assert_true(newest_at(heir)->is_stopped);
	assert_ptr_not_equal(holder(), first);
	assert_string_equal(newest_at(holder())->name, newest_at(heir)->name);
}

TEST(a_home_is_handed_to_the_member_with_the_fewest)
{
	struct node *emptiest;

	run(10);
	emptiest = third();
	world.other_original = world.row.copy;
	expect_state(first, 10, "done");
	assert_int_equal(world.row.original.disk, emptiest->member->disk);
}

TEST(a_home_is_handed_to_another_member_if_that_one_is_full)
{
	struct node *heir;

	run(10);
	heir = holder();
	third()->is_full = true;
	world.other_original = world.row.copy;
	expect_state(first, 10, "waiting");
	assert_int_equal(world.row.original.disk, heir->member->disk);
}

TEST(a_packed_original_is_handed_over_as_it_is)
{
	struct node *heir;

	run(10);
	heir = holder();
	expect_state(first, 10, "done");
	copies_cancel_handover(&first->gateway);
	run(15);
	expect_state(heir, 30, "done");
	assert_int_not_equal(world.row.original.disk, heir->member->disk);
	assert_ptr_not_equal(holder(), heir);
	assert_int_equal(heir->checks, 0);
}

TEST(a_home_that_is_busy_as_soon_as_it_has_moved_gets_a_copy_at_once)
{
	const struct pack_info moved = make_pack(&world.nodes[1], 9);

	add_pack(first, &moved);
	world.row.rank = world.entry.rank = (int64_t)world.row.generation;
	first->activity = HOME_BUSY;
	run(3);
	assert_string_equal(newest_at(holder())->name, moved.name);
}

TEST(the_copies_of_a_leaving_member_are_made_elsewhere)
{
	struct node *leaving;

	run(10);
	leaving = holder();
	expect_state(leaving, 0, "waiting");
	expect_state(leaving, 10, "done");
	assert_ptr_not_equal(holder(), leaving);
	assert_true(is_copied());
}

TEST(the_only_reachable_copy_cannot_leave)
{
	run(10);
	first->is_away = true;
	expect_obstacle(holder(), "this member has its only copy, and its original is away");
}

TEST(a_home_that_is_too_large_is_reported_and_stays_in_use)
{
	first->is_too_large = true;
	run(10);
	assert_int_equal(copies_count(&first->gateway).too_large, 1);
	expect_obstacle(first, "it is too large to pack");
	assert_int_equal(access_at(first), COPY_ACCESS_OPEN);
}

TEST(a_handover_is_impossible_without_room_elsewhere)
{
	world.nodes[1].is_full = world.nodes[2].is_full = true;
	expect_obstacle(first, "no other member has room for it");
	assert_int_equal(world.row.original.disk, 1);
}

TEST(a_handover_is_impossible_while_the_others_are_away)
{
	world.nodes[1].is_away = world.nodes[2].is_away = true;
	expect_obstacle(first, "the members that could take it are away");
	assert_int_equal(first->activity, HOME_IDLE);
}

TEST(an_instance_without_files_delays_no_removal_if_it_cannot_move)
{
	first->has_entry = false;
	world.row.revision = 0;
	world.members[1].is_retired = world.members[2].is_retired = true;
	run(1);
	expect_state(first, 1, "done");
}

TEST(an_abandoned_handover_ends)
{
	run(10);
	first->activity = HOME_BUSY;
	expect_state(first, 2, "waiting");
	assert_true(copies_is_leaving(&first->gateway));
	run(COPY_HANDOVER_LEASE_US / SECOND_US);
	tick();
	assert_false(copies_is_leaving(&first->gateway));
	assert_int_equal(access_at(first), COPY_ACCESS_OPEN);
}

TEST(a_home_stays_closed_while_its_move_may_still_take_effect)
{
	run(10);
	world.loses_handovers = true;
	expect_state(first, 3, "waiting");
	copies_cancel_handover(&first->gateway);
	run(MINUTE);
	assert_int_equal(access_at(first), COPY_ACCESS_CLOSED);
	world.is_table_stuck = false;
	run(MINUTE);
	assert_int_equal(access_at(first), COPY_ACCESS_OPEN);
	assert_int_equal(commit(world.late_row), ST_REFUSED);
}

TEST(a_leaver_prolongs_only_a_handover_that_has_begun)
{
	run(10);
	copies_prolong_handover(&first->gateway);
	run(1);
	assert_false(copies_is_leaving(&first->gateway));
	expect_state(first, 10, "done");
	for (int second = 0; second < 2 * MINUTE; second++) {
		copies_prolong_handover(&first->gateway);
		run(1);
	}
	assert_int_equal(access_at(first), COPY_ACCESS_ELSEWHERE);
}

TEST(a_member_whose_removal_never_began_is_not_retired)
{
	run(10);
	expect_state(first, 10, "done");
	first->member->is_retired = true;
	run(MINUTE);
	assert_false(first->member->is_retired);
}

/* --- Strays ---------------------------------------------------------------------------------- */

/* The original is a pack on a disk that is away, and the first node's home stands in for it. */
static void make_stand_in(void)
{
	world.row.original = (struct home_place){9, 9};
	world.row.rank = 3;
	world.row.stand_in = first->member->id;
}

/* Return the other node that has the first one's newest pack. */
static struct node *stray_holder(void)
{
	struct node *node = world.nodes[1].n_packs > 0 ? &world.nodes[1] : &world.nodes[2];

	assert_non_null(newest_at(node));
	assert_string_equal(newest_at(node)->name, world.made[world.n_made - 1].name);
	return node;
}

static void lose_first_disk(void)
{
	first->has_entry = false;
	first->n_packs = 0;
	first->member->disk = 8;
	restart(first);
}

TEST(a_home_without_a_row_has_a_copy_but_cannot_move)
{
	world.row.revision = 0;
	run(5);
	assert_int_equal(copies_count(&first->gateway).uncopied, 1);
	run(10);
	assert_true(
	    copy_is_in_reserve(home_table_of(&stray_holder()->gateway), newest_at(stray_holder())));
	assert_int_equal(copies_count(&first->gateway).uncopied, 0);
	expect_obstacle(first, "the table of homes has no room for it");
	assert_int_equal(access_at(first), COPY_ACCESS_OPEN);
}

TEST(the_copy_of_a_stand_in_is_unpacked_only_once_its_disk_is_gone)
{
	struct node *heir;

	make_stand_in();
	run(15);
	heir = stray_holder();
	assert_int_equal(newest_at(heir)->kind, PACK_KIND_ASIDE);
	first->is_away = true;
	run(5 * MINUTE);
	assert_string_equal(heir->unpacked, "");
	lose_first_disk();
	run(5);
	assert_string_equal(heir->unpacked, HOME_SET_ASIDE_PREFIX "000000000001");
	assert_int_equal(heir->n_packs, 0);
}

TEST(the_copy_of_a_former_holders_home_stays_withheld)
{
	struct node *heir;

	make_stand_in();
	run(15);
	heir = stray_holder();
	world.has_lost_removal = true;
	lose_first_disk();
	run(5);
	assert_string_equal(heir->unpacked, HOME_WITHHELD_PREFIX "000000000001");
}

TEST(a_stand_in_is_stopped_and_its_last_change_handed_over)
{
	make_stand_in();
	run(15);
	first->activity = HOME_BUSY;
	expect_state(first, 20, "waiting");
	assert_int_equal(access_at(first), COPY_ACCESS_ELSEWHERE);
	write_note();
	first->activity = HOME_IDLE;
	expect_state(first, 10, "done");
	assert_false(first->has_changed);
	assert_true(newest_at(stray_holder())->is_stopped);
}

TEST(a_stray_that_nobody_has_room_for_is_an_obstacle)
{
	make_stand_in();
	world.nodes[1].is_full = world.nodes[2].is_full = true;
	expect_obstacle(first, "no other member has room for it");
}

TEST(a_home_of_an_unknown_server_outlasts_two_removals)
{
	struct node *heir;

	world.row.revision = 0;
	world.entry.name.server[0] = '\0';
	first->activity = HOME_STOPPED;
	expect_state(first, 10, "done");
	heir = stray_holder();
	first->is_away = true;
	first->member->is_retired = true;
	first->member->disk = 8;
	expect_state(heir, 10, "done");
	assert_int_equal(world.nodes[1].n_packs, 1);
	assert_int_equal(world.nodes[2].n_packs, 1);
	assert_string_equal(heir->unpacked, "");
}

TEST(a_withheld_home_is_not_left_behind)
{
	run(10);
	first->has_withheld_entry = true;
	expect_obstacle(first, "it is withheld; save its files");
}

TEST(a_deletion_covers_the_copy_of_a_stray)
{
	struct node *heir;

	make_stand_in();
	run(15);
	heir = stray_holder();
	world.deleted_generation = 1;
	world.changes++;
	run(3);
	assert_int_equal(first->n_packs + heir->n_packs, 0);
}
