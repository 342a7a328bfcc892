/* Benchmark of how long blob operations block the event loop. Prints the longest single step of
 * each operation, in milliseconds. Every session is filled to capacity.
 *
 * Usage: measure_blob [SESSIONS] */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "replication/store/command.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "store_digests.h"
#include "support/state.h"

enum { SESSIONS = 10, BLOB_BYTES = 15 * 1024 * 1024, KEYS = 2 };

/* Maximum and total duration of the steps of one operation. */
struct step_timing {
	const char *label;
	double max_ms;
	double total_ms;
};

static struct store *store;
static struct buf command;
static uint64_t last_seq;

static double now_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static void record_step(struct step_timing *timing, double since_ms)
{
	const double took = now_ms() - since_ms;

	timing->total_ms += took;
	if (took > timing->max_ms)
		timing->max_ms = took;
}

static void print_timing(const struct step_timing *timing)
{
	printf("%-46s longest %8.3f ms, all %9.3f ms\n", timing->label, timing->max_ms,
	       timing->total_ms);
}

static void check(bool ok, const char *what)
{
	if (ok)
		return;
	fprintf(stderr, "measure_blob: %s\n", what);
	exit(1);
}

static struct session_id make_id(unsigned n)
{
	struct session_id id = {.bytes = {(uint8_t)(n * 37), (uint8_t)n}};

	return id;
}

static void apply(struct step_timing *timing)
{
	struct store_reply reply;
	double since;
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	since = now_ms();
	check(store_apply(store, store_index(store) + 1, command.base, command.len, &result) ==
	          ST_OK,
	      "out of memory");
	record_step(timing, since);
	check(store_result_decode(result.base, result.len, &reply) == ST_OK &&
	          reply.result == RESULT_OK,
	      "a command was refused");
	buf_close(&result);
	buf_reset(&command);
}

static struct command_header next_header(void)
{
	const struct command_header h = {.origin = {1, ++last_seq}, .now_ms = 1000};

	return h;
}

static void upload(const struct session_id *id, const uint8_t *blob, struct step_timing *timing)
{
	for (size_t at = 0, n = 0; at < BLOB_BYTES; at += UPLOAD_PART_BYTES, n++) {
		const struct command_header h = next_header();
		const size_t left = BLOB_BYTES - at;
		struct command_fields f = {.numbers = {BLOB_BYTES, n}};

		f.strings[0].at = blob + at;
		f.strings[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
		command_fields(&command, &h, COMMAND_UPLOAD, id, &f);
		apply(timing);
	}
}

static void put_blob(unsigned n, const char *name, const uint8_t *blob, struct step_timing parts[2])
{
	const struct session_id upload_id = make_id(UINT8_MAX);
	const struct session_id id = make_id(n);
	const struct command_key key = {.bytes = (const uint8_t *)name, .len = 1};
	struct command_header h;

	upload(&upload_id, blob, &parts[0]);
	h = next_header();
	h.upload_id = upload_id.bytes;
	h.upload_checksum = command_value_checksum(blob, BLOB_BYTES);
	command_put(&command, &h, &id, &key, NULL, 0);
	apply(&parts[1]);
}

static void fill_sessions(unsigned sessions, const uint8_t *blob)
{
	struct step_timing timing[] = {{.label = "apply a part"},
	                               {.label = "store the blob as a value"}};
	const struct session_attrs attrs = {.ttl_ms = 0};
	struct step_timing creates = {0};

	for (unsigned i = 0; i < sessions; i++) {
		const struct command_header h = next_header();
		const struct session_id id = make_id(i);

		command_create(&command, &h, &id, &attrs);
		apply(&creates);
		put_blob(i, "a", blob, timing);
		put_blob(i, "b", blob, timing);
	}
	print_timing(&timing[0]);
	print_timing(&timing[1]);
}

static void modify_sessions(unsigned sessions)
{
	struct step_timing timing = {.label = "change a full session while a snapshot is taken"};

	for (unsigned i = 0; i < sessions; i++) {
		const struct command_header h = next_header();
		const struct session_id id = make_id(i);
		const struct command_key key = {.bytes = (const uint8_t *)"a", .len = 1};

		command_unset(&command, &h, &id, &key);
		apply(&timing);
	}
	print_timing(&timing);
}

/* Measure encoding a snapshot and loading it again, chunk by chunk. */
static void measure_snapshot(unsigned sessions)
{
	struct step_timing encodes = {.label = "take a snapshot, a step"};
	struct step_timing loads = {.label = "load a snapshot, a step"};
	struct snapshot_loader *loader = NULL;
	struct buf *chunks = calloc(SNAPSHOT_CHUNKS, sizeof *chunks);
	enum status st = ST_OK;
	struct parse_error fault;
	struct store_snapshot *snap;

	check(chunks != NULL && snapshot_begin(store, &snap) == ST_OK, "cannot begin a snapshot");
	modify_sessions(sessions);
	while (st != ST_NOT_FOUND) {
		unsigned chunk = 0;
		struct buf b;

		buf_init(&b, SIZE_MAX);
		do {
			const double since = now_ms();

			st = snapshot_step(snap, &b, &chunk);
			record_step(&encodes, since);
		} while (st == ST_BUSY);
		check(st == ST_OK || st == ST_NOT_FOUND, "no chunk");
		if (st == ST_OK)
			chunks[chunk] = b;
	}
	print_timing(&encodes);
	check(snapshot_load_begin(snapshot_manifest(snap), STATE_VERSION_FIRST, &loader) == ST_OK,
	      "no loader");
	for (unsigned i = 0; i < SNAPSHOT_CHUNKS; i++) {
		st = chunks[i].len == 0 ? ST_OK : ST_BUSY;
		while (st == ST_BUSY) {
			const double since = now_ms();

			st = snapshot_load_step(loader, i, chunks[i].base, chunks[i].len, &fault);
			record_step(&loads, since);
		}
		check(st == ST_OK, "no chunk");
		buf_close(&chunks[i]);
	}
	print_timing(&loads);
	snapshot_end(snap);
	check(snapshot_load_finish(loader, store, &fault) == ST_OK, "loaded state differs");
	free(chunks);
}

static void measure_scrub(void)
{
	struct step_timing timing = {.label = "scrub a bucket"};

	for (unsigned i = 0; i < STORE_BUCKETS; i++) {
		const double since = now_ms();

		check(store_bucket_recompute_digest(store, i) == store_bucket_digest(store, i),
		      "damaged");
		record_step(&timing, since);
	}
	print_timing(&timing);
}

int main(int argc, char **argv)
{
	const unsigned sessions = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : SESSIONS;
	uint8_t *blob = malloc(BLOB_BYTES);

	check(blob != NULL && sessions < UINT8_MAX && test_store_new(&store) == ST_OK, "no memory");
	memset(blob, 'x', BLOB_BYTES);
	buf_init(&command, COMMAND_MAX);
	fill_sessions(sessions, blob);
	measure_snapshot(sessions);
	measure_scrub();
	free(blob);
	buf_close(&command);
	store_free(store);
	return 0;
}
