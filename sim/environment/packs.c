/* The pack store of a simulated node. Implements upstream/packs.h on the disks of homes.h.
 *
 * The bytes of a pack follow from its name. A receiver checks them, and then takes the notes from
 * the pack of that name as it was made. */
#include "upstream/packs.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/fnv.h"
#include "sim/checkers/notes.h"
#include "sim/environment/delivery.h"
#include "sim/environment/homes.h"
#include "sim/environment/loop.h"
#include "upstream/core/state.h"

enum {
	SMALL_BYTES_MAX = 10000,
	LARGE_BYTES_MAX = 300000, /* so that some packs take several chunks */
	LARGE_PERCENT = 10,
};

enum lane { LANE_PACK, LANE_UNPACK, LANE_OTHER, LANES };

struct pack_store {
	struct node *node;
	bool is_loaded;
	struct delivery_route lanes[LANES];
	json_t *drafts; /* the bytes received so far, by name */
};

struct operation;

typedef enum pack_outcome operation_fn(struct operation *op, struct pack_result *result);

struct operation {
	struct queue link;
	struct pack_store *store;
	operation_fn *run;
	pack_done_fn *done;
	void *arg;
	struct pack_info info; /* the arguments, as far as they fit */
	uint64_t offset;
	size_t len;
	bool is_intact; /* the chunk has the bytes of the pack */
	void *memory;   /* of the result */
};

struct pack_store *upstream_set_packs(struct upstream_set *set)
{
	if (set->packs != NULL)
		return set->packs;
	set->packs = calloc(1, sizeof *set->packs);
	assert(set->packs != NULL);
	set->packs->node = set->loop->node;
	set->packs->drafts = json_object();
	for (unsigned i = 0; i < LANES; i++)
		set->packs->lanes[i] = delivery_route_to(set->loop->node);
	return set->packs;
}

void pack_store_close(struct pack_store *store)
{
	(void)store; /* the process is exiting, so nothing more is delivered to it */
}

void pack_store_free(struct pack_store *store)
{
	if (store != NULL)
		json_decref(store->drafts);
	free(store);
}

bool pack_store_is_loaded(const struct pack_store *store)
{
	return store->is_loaded;
}

const struct pack_info *pack_store_next(const struct pack_store *store, const char *owner,
                                        const struct pack_info *previous)
{
	bool is_past_previous = previous == NULL;

	QUEUE_EACH (const struct sim_pack, pack, &sim_homes_disk(store->node)->packs, link) {
		if (store->is_loaded && is_past_previous &&
		    (owner == NULL || strcmp(pack->info.owner, owner) == 0))
			return &pack->info;
		is_past_previous = is_past_previous || &pack->info == previous;
	}
	return NULL;
}

/* --- Packs on a disk ------------------------------------------------------------------------- */

static struct sim_home_disk *disk_of(const struct operation *op)
{
	return sim_homes_disk(op->store->node);
}

static void trace_pack(const struct sim_home_disk *disk, const struct pack_info *info,
                       const char *event)
{
	world_trace(disk->node->world, disk->node, "home",
	            "%s of %s on %s, generation %" PRIu64 "%s: %s", info->name, info->user,
	            info->server, info->generation, info->is_stopped ? ", stopped" : "", event);
}

static struct sim_pack *find_pack(const struct queue *packs, const char *name)
{
	QUEUE_EACH (struct sim_pack, pack, packs, link) {
		if (strcmp(pack->info.name, name) == 0)
			return pack;
	}
	return NULL;
}

/* As in upstream/packs.c, only a disk's own packs are ordered by their time alone. */
static bool is_later(const struct sim_home_disk *disk, const struct pack_info *a,
                     const struct pack_info *b)
{
	if (a->generation != b->generation && strtoull(a->disk, NULL, 16) != disk->id)
		return a->generation > b->generation;
	return a->time_ms > b->time_ms;
}

static const struct pack_info *find_latest(const struct sim_home_disk *disk, const char *source,
                                           bool must_be_stopped)
{
	const struct pack_info *latest = NULL;

	QUEUE_EACH (const struct sim_pack, pack, &disk->packs, link) {
		if (strcmp(pack->info.source, source) == 0 &&
		    (pack->info.is_stopped || !must_be_stopped) &&
		    (latest == NULL || is_later(disk, &pack->info, latest)))
			latest = &pack->info;
	}
	return latest;
}

static void append_pack(struct queue *packs, const struct sim_pack *pack)
{
	struct sim_pack *copy = malloc(sizeof *copy);

	assert(copy != NULL);
	*copy = *pack;
	queue_push(packs, &copy->link);
}

static void delete_pack(struct sim_home_disk *disk, struct sim_pack *pack)
{
	struct world *w = disk->node->world;

	queue_remove(&pack->link);
	queue_push(&w->homes->deleted_packs, &pack->link);
	notes_check_deletion(w, &pack->notes, pack->info.name);
}

/* Returns the latest pack of its source. */
static const struct pack_info *store_pack(struct sim_home_disk *disk, const struct sim_pack *added)
{
	const char *source = added->info.source;

	append_pack(&disk->packs, added);
	QUEUE_EACH (struct sim_pack, pack, &disk->packs, link) {
		if (strcmp(pack->info.source, source) == 0 &&
		    &pack->info != find_latest(disk, source, false) &&
		    &pack->info != find_latest(disk, source, true))
			delete_pack(disk, pack);
	}
	return find_latest(disk, source, false);
}

static void fill_chunk(const char *name, uint64_t offset, uint8_t *bytes, size_t len)
{
	const uint32_t hash = fnv32_text(FNV32_BASIS, name);

	for (size_t i = 0; i < len; i++)
		bytes[i] = (uint8_t)((hash + offset + i) % 251);
}

/* --- Operations ------------------------------------------------------------------------------ */

static enum pack_outcome run_load(struct operation *op, struct pack_result *result)
{
	QUEUE_EACH (const struct sim_home, home, &disk_of(op)->homes, link) {
		struct pack_home *listed;

		if (home->written_ms == 0)
			continue;
		op->memory = reallocarray(op->memory, result->n_homes + 1, sizeof *listed);
		assert(op->memory != NULL);
		listed = (struct pack_home *)op->memory + result->n_homes++;
		memcpy(listed->entry, home->entry.id, sizeof listed->entry);
		memcpy(listed->server, home->entry.name.server, sizeof listed->server);
		memcpy(listed->owner, home->entry.name.owner, sizeof listed->owner);
		(void)snprintf(listed->user, sizeof listed->user, "%s", home->entry.user);
	}
	result->homes = op->memory;
	op->store->is_loaded = true;
	return PACK_DONE;
}

/* Add what an entry knows to the fields of a struct pack_request. */
static void describe_home(struct sim_home *home, struct pack_info *info)
{
	memcpy(info->server, home->entry.name.server, sizeof info->server);
	memcpy(info->owner, home->entry.name.owner, sizeof info->owner);
	(void)snprintf(info->user, sizeof info->user, "%s", home->entry.user);
	(void)snprintf(info->node, sizeof info->node, "%s", home->disk->node->name);
	info->removal_ms = home->entry.removal_ms;
	info->has_removal = true;
	info->rank = sim_home_rank(home);
	pack_info_set_source(info);
	info->is_stopped = !sim_home_is_used(home);
	info->fingerprint = home->version;
}

static enum pack_outcome run_check(struct operation *op, struct pack_result *result)
{
	struct sim_home *home = sim_home_find(disk_of(op), op->info.entry);
	const struct pack_info *latest;

	if (home == NULL)
		return PACK_NOT_FOUND;
	describe_home(home, &op->info);
	latest = result->pack = find_latest(disk_of(op), op->info.source, false);
	result->is_as_unpacked = home->version == home->unpacked_version;
	if (latest == NULL)
		return home->written_ms == 0 ? PACK_NO_FILES : PACK_DONE;
	if (latest->fingerprint != home->version || latest->kind != op->info.kind ||
	    latest->generation != op->info.generation || latest->rank != op->info.rank)
		return PACK_DONE;
	return op->info.is_stopped && !latest->is_stopped ? PACK_DONE : PACK_UNCHANGED;
}

static enum pack_outcome run_pack(struct operation *op, struct pack_result *result)
{
	struct sim_homes *all = op->store->node->world->homes;
	const enum pack_outcome outcome = run_check(op, result);
	struct sim_pack pack = {.info = op->info};
	int64_t bytes_max;

	if (outcome != PACK_DONE)
		return outcome;
	bytes_max = world_chance(&all->random, LARGE_PERCENT) ? LARGE_BYTES_MAX : SMALL_BYTES_MAX;
	pack.notes = sim_home_find(disk_of(op), op->info.entry)->notes;
	pack.info.bytes = (uint64_t)prng_range(&all->random, PACK_HEADER_BYTES, bytes_max);
	pack.info.time_ms = sim_homes_wall_ms(op->store->node);
	if (result->pack != NULL && pack.info.time_ms <= result->pack->time_ms)
		pack.info.time_ms = result->pack->time_ms + 1;
	(void)snprintf(pack.info.digest, sizeof pack.info.digest, "%016" PRIx64 "%048d",
	               prng_next(&all->random), 0);
	pack_info_set_name(&pack.info);
	trace_pack(disk_of(op), &pack.info, "packed");
	append_pack(&all->made_packs, &pack);
	result->pack = store_pack(disk_of(op), &pack);
	return PACK_DONE;
}

static enum pack_outcome run_unpack(struct operation *op, struct pack_result *result)
{
	const struct sim_pack *pack = find_pack(&disk_of(op)->packs, op->info.name);
	struct home_entry entry = {.has_removal = true};
	struct sim_home *home;

	if (pack == NULL)
		return PACK_NOT_FOUND;
	if (sim_home_find(disk_of(op), op->info.entry) != NULL)
		return PACK_EXISTS;
	memcpy(entry.id, op->info.entry, sizeof entry.id);
	memcpy(entry.name.server, pack->info.server, sizeof entry.name.server);
	memcpy(entry.name.owner, pack->info.owner, sizeof entry.name.owner);
	memcpy(entry.user, pack->info.user, sizeof entry.user - 1);
	entry.removal_ms = pack->info.removal_ms;
	entry.is_renamed = pack->info.kind == PACK_KIND_ASIDE;
	trace_pack(disk_of(op), &pack->info, "unpacked");
	home = sim_home_new(disk_of(op), &entry);
	sim_home_write(home, &pack->notes);
	home->unpacked_version = home->version;
	result->pack = &pack->info;
	return PACK_DONE;
}

static enum pack_outcome run_read(struct operation *op, struct pack_result *result)
{
	const struct sim_pack *pack = find_pack(&disk_of(op)->packs, op->info.name);
	size_t len;

	if (pack == NULL)
		return PACK_NOT_FOUND;
	len = op->offset < pack->info.bytes ? pack->info.bytes - op->offset : 0;
	len = len < op->len ? len : op->len;
	op->memory = malloc(len + 1);
	assert(op->memory != NULL);
	fill_chunk(op->info.name, op->offset, op->memory, len);
	result->chunk = (struct bytes_view){op->memory, len};
	return PACK_DONE;
}

static enum pack_outcome run_receive(struct operation *op, struct pack_result *result)
{
	const char *name = op->info.name;
	const struct sim_pack *made = find_pack(&op->store->node->world->homes->made_packs, name);
	json_t *drafts = op->store->drafts;

	assert(made != NULL && made->info.bytes == op->info.bytes && op->is_intact);
	if (find_pack(&disk_of(op)->packs, name) != NULL) {
		result->offset = op->info.bytes;
		result->pack = find_latest(disk_of(op), made->info.source, false);
		return PACK_DONE;
	}
	result->offset = (uint64_t)json_integer_value(json_object_get(drafts, name));
	if (result->offset == op->offset)
		result->offset += op->len;
	if (result->offset < op->info.bytes) {
		(void)json_object_set_new(drafts, name, json_integer((json_int_t)result->offset));
		return PACK_DONE;
	}
	(void)json_object_del(drafts, name);
	trace_pack(disk_of(op), &made->info, "received");
	result->pack = store_pack(disk_of(op), made);
	return PACK_DONE;
}

static enum pack_outcome run_delete(struct operation *op, struct pack_result *result)
{
	(void)result;
	QUEUE_EACH (struct sim_pack, pack, &disk_of(op)->packs, link) {
		if (strcmp(pack->info.name, op->info.name) != 0 &&
		    strcmp(pack->info.source, op->info.name) != 0)
			continue;
		trace_pack(disk_of(op), &pack->info, "deleted");
		delete_pack(disk_of(op), pack);
	}
	return PACK_DONE;
}

static void run_operation(void *arg, const char *text)
{
	struct operation *op = arg;
	struct pack_result result = {.outcome = PACK_FAILED, .message = ""};

	(void)text;
	if ((op->store->is_loaded || op->run == run_load) && !sim_homes_fail(op->store->node))
		result.outcome = op->run(op, &result);
	else
		result.message = "Input/output error";
	if (op->done != NULL)
		op->done(op->arg, &result);
	queue_remove(&op->link);
	free(op->memory);
	free(op);
}

/* Queue an operation. The caller adds its arguments. */
static struct operation *start(struct pack_store *store, enum lane lane, operation_fn *run,
                               pack_done_fn *done, void *arg)
{
	struct operation *op = malloc(sizeof *op);

	assert(op != NULL);
	*op = (struct operation){.store = store, .run = run, .done = done, .arg = arg};
	queue_push(&store->node->world->homes->operations, &op->link);
	delivery_send(&store->lanes[lane], sim_homes_choose_time(store->node), run_operation, op,
	              DELIVERY_EMPTY);
	return op;
}

static void set_name(struct operation *op, const char *name)
{
	(void)snprintf(op->info.name, sizeof op->info.name, "%s", name);
}

static void set_request(struct operation *op, const struct pack_request *request)
{
	(void)snprintf(op->info.entry, sizeof op->info.entry, "%s", request->entry);
	(void)snprintf(op->info.disk, sizeof op->info.disk, "%s", request->disk);
	op->info.kind = request->kind;
	op->info.generation = request->generation;
}

void pack_store_load(struct pack_store *store, pack_done_fn *done, void *arg)
{
	(void)start(store, LANE_OTHER, run_load, done, arg);
}

void pack_store_pack(struct pack_store *store, const struct pack_request *request,
                     pack_done_fn *done, void *arg)
{
	set_request(start(store, LANE_PACK, run_pack, done, arg), request);
}

void pack_store_check(struct pack_store *store, const struct pack_request *request,
                      pack_done_fn *done, void *arg)
{
	set_request(start(store, LANE_PACK, run_check, done, arg), request);
}

void pack_store_unpack(struct pack_store *store, const char *name, const char *entry,
                       pack_done_fn *done, void *arg)
{
	struct operation *op = start(store, LANE_UNPACK, run_unpack, done, arg);

	set_name(op, name);
	(void)snprintf(op->info.entry, sizeof op->info.entry, "%s", entry);
}

void pack_store_read(struct pack_store *store, const char *name, uint64_t offset, size_t len,
                     pack_done_fn *done, void *arg)
{
	struct operation *op = start(store, LANE_OTHER, run_read, done, arg);

	set_name(op, name);
	op->offset = offset;
	op->len = len;
}

/* NOLINTNEXTLINE(readability-function-size): upstream/packs.h declares it so */
void pack_store_receive(struct pack_store *store, const char *name, uint64_t bytes, uint64_t offset,
                        struct bytes_view chunk, pack_done_fn *done, void *arg)
{
	struct operation *op = start(store, LANE_OTHER, run_receive, done, arg);
	uint8_t *expected = malloc(chunk.len + 1);

	assert(expected != NULL);
	fill_chunk(name, offset, expected, chunk.len);
	set_name(op, name);
	op->info.bytes = bytes;
	op->offset = offset;
	op->len = chunk.len;
	op->is_intact = chunk.len == 0 || memcmp(chunk.at, expected, chunk.len) == 0;
	free(expected);
}

void pack_store_delete(struct pack_store *store, const char *name_or_source, pack_done_fn *done,
                       void *arg)
{
	set_name(start(store, LANE_OTHER, run_delete, done, arg), name_or_source);
}
