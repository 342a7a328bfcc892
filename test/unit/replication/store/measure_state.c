/* Benchmark of a store with many sessions: memory use, and the time to apply commands and to take
 * and load a snapshot.
 *
 * Usage: measure_state [SESSIONS] */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/prng.h"
#include "replication/store/command.h"
#include "replication/store/expiry.h"
#include "replication/store/limits.h"
#include "replication/store/snapshot.h"
#include "store_digests.h"
#include "support/state.h"

enum { SESSIONS = 1000000, INFO = 64, VALUE = 256, SAMPLES = 200000, COMMAND_CAPACITY = 4096 };

static struct prng ids = {1};
static uint64_t last_seq;

/* Return this process's CPU time in seconds, which excludes time used by other processes. */
static double cpu_seconds(void)
{
	struct timespec t;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Resident memory in bytes. */
static double resident_bytes(void)
{
	FILE *f = fopen("/proc/self/statm", "r");
	unsigned long pages = 0;
	unsigned long total = 0;

	if (f == NULL || fscanf(f, "%lu %lu", &total, &pages) != 2)
		pages = 0;
	if (f != NULL)
		fclose(f);
	return (double)pages * 4096;
}

static void check_ok(enum status st, const char *what)
{
	if (st == ST_OK)
		return;
	fprintf(stderr, "%s: %s\n", what, status_text(st));
	exit(1);
}

static struct session_id next_id(void)
{
	const uint64_t words[2] = {prng_next(&ids), prng_next(&ids)};
	struct session_id id;

	memcpy(id.bytes, words, sizeof id.bytes);
	return id;
}

/* Apply the encoded command at the next log index. Exits on failure. */
static void apply(struct store *s, const struct buf *command, struct buf *result)
{
	buf_reset(result);
	check_ok(store_apply(s, store_index(s) + 1, command->base, command->len, result), "apply");
}

static double measure_creates(struct store *s, size_t n, struct session_id *all)
{
	static const uint8_t info[INFO];
	const struct session_attrs attrs = {.info = info, .info_len = INFO, .ttl_ms = 1800000};
	struct command_header h = {.origin = {.id = 1}};
	double start = cpu_seconds();
	struct buf command;
	struct buf result;
	size_t i;

	buf_init(&command, COMMAND_CAPACITY);
	buf_init(&result, STORE_RESULT_MAX);
	for (i = 0; i < n; i++) {
		all[i] = next_id();
		h.origin.seq = ++last_seq;
		h.now_ms = 1700000000000 + (int64_t)i;
		buf_reset(&command);
		command_create(&command, &h, &all[i], &attrs);
		apply(s, &command, &result);
	}
	buf_close(&command);
	buf_close(&result);
	return cpu_seconds() - start;
}

static double measure_puts(struct store *s, size_t n, const struct session_id *all,
                           double *ret_worst)
{
	static const uint8_t value[VALUE];
	const struct command_key key = {.bytes = (const uint8_t *)"state", .len = 5};
	struct command_header h = {.origin = {.id = 1}};
	double start = cpu_seconds();
	struct buf command;
	struct buf result;
	size_t i;

	if (ret_worst != NULL)
		*ret_worst = 0;
	buf_init(&command, COMMAND_CAPACITY);
	buf_init(&result, STORE_RESULT_MAX);
	for (i = 0; i < SAMPLES; i++) {
		double step = ret_worst == NULL ? 0 : cpu_seconds();

		h.origin.seq = ++last_seq;
		h.now_ms = 1700001000000;
		buf_reset(&command);
		command_put(&command, &h, &all[prng_next(&ids) % n], &key, value, VALUE);
		apply(s, &command, &result);
		if (ret_worst == NULL)
			continue;
		step = cpu_seconds() - step;
		*ret_worst = step > *ret_worst ? step : *ret_worst;
	}
	buf_close(&command);
	buf_close(&result);
	return cpu_seconds() - start;
}

static double measure_touches(struct store *s, size_t n, const struct session_id *all)
{
	const struct command_header h = {.now_ms = 1700002000000};
	struct session_id some[1000];
	double start = cpu_seconds();
	struct buf command;
	struct buf result;
	size_t i;
	size_t k;

	buf_init(&command, COMMAND_MAX);
	buf_init(&result, STORE_RESULT_MAX);
	for (i = 0; i < SAMPLES; i += 1000) {
		for (k = 0; k < 1000; k++)
			some[k] = all[prng_next(&ids) % n];
		buf_reset(&command);
		command_touch(&command, &h, some, 1000);
		apply(s, &command, &result);
	}
	buf_close(&command);
	buf_close(&result);
	return cpu_seconds() - start;
}

/* Encode a complete snapshot into chunks[], copy its manifest to *ret and print the timings. */
static void measure_snapshot(struct store *s, struct buf *chunks, struct manifest *ret)
{
	double longest = 0;
	double start;
	struct store_snapshot *snap;
	enum status st;
	unsigned chunk;

	start = cpu_seconds();
	check_ok(snapshot_begin(s, &snap), "snapshot");
	printf("snapshot: begun in %.2f ms, ", (cpu_seconds() - start) * 1e3);
	for (;;) {
		double step = cpu_seconds();
		struct buf b;

		buf_init(&b, SIZE_MAX);
		st = snapshot_next_chunk(snap, &b, &chunk);
		step = cpu_seconds() - step;
		longest = step > longest ? step : longest;
		if (st != ST_OK)
			break;
		if (chunk == 0)
			printf("chunk 0: %.1f MB in %.2f ms, ", (double)b.len / 1e6, step * 1e3);
		chunks[chunk] = b;
	}
	if (st != ST_NOT_FOUND)
		check_ok(st, "next chunk");
	*ret = *snapshot_manifest(snap);
	snapshot_end(snap);
	printf("%.0f ms in all, longest step %.2f ms\n", (cpu_seconds() - start) * 1e3,
	       longest * 1e3);
}

static void measure_load(struct store *s, struct buf *chunks, const struct manifest *m)
{
	struct store *copy;
	struct snapshot_loader *l;
	struct parse_error fault;
	double start = cpu_seconds();
	unsigned i;

	check_ok(store_new(&copy), "store");
	check_ok(snapshot_load_begin(m, STATE_VERSION_FIRST, &l), "loader");
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		if (m->chunks[i].len > 0)
			check_ok(snapshot_load_chunk(l, i, chunks[i].base, chunks[i].len, &fault),
			         fault.reason);
	check_ok(snapshot_load_finish(l, copy, &fault), fault.reason);
	printf("load: %.2f s\n", cpu_seconds() - start);
	if (store_digest(copy) != store_digest(s))
		printf("THE DIGESTS DIFFER\n");
	start = cpu_seconds();
	store_free(copy);
	printf("release: %.2f s\n", cpu_seconds() - start);
}

static void measure_puts_during_snapshot(struct store *s, size_t n, const struct session_id *all)
{
	struct store_snapshot *snap;
	double seconds;
	double worst;

	check_ok(snapshot_begin(s, &snap), "snapshot");
	seconds = measure_puts(s, n, all, &worst);
	printf("put while a snapshot is taken, including clock reads: %.0f ns, worst %.2f ms, "
	       "kept %.1f MB\n",
	       seconds / SAMPLES * 1e9, worst * 1e3, (double)snapshot_cow_bytes(snap) / 1e6);
	snapshot_end(snap);
}

static void measure_expiry(struct store *s)
{
	struct expiry_scan scan = {0, 0};
	struct expiry *list = malloc(EXPIRE_BATCH_MAX * sizeof *list);
	double start = cpu_seconds();
	size_t n;

	if (list == NULL)
		exit(1);
	n = store_scan_expired(s, &scan, 1700000000000, SIZE_MAX, list, EXPIRE_BATCH_MAX);
	printf("expiry, nothing due: %.1f us, %zu found\n", (cpu_seconds() - start) * 1e6, n);
	start = cpu_seconds();
	n = store_scan_expired(s, &scan, 1800000000000, 4096, list, EXPIRE_BATCH_MAX);
	printf("expiry, all due: %.1f us, %zu found\n", (cpu_seconds() - start) * 1e6, n);
	free(list);
}

static void measure_scrub(const struct store *s)
{
	double start = cpu_seconds();
	unsigned wrong = 0;
	unsigned i;

	for (i = 0; i < STORE_BUCKETS; i++)
		wrong += store_bucket_recompute_digest(s, i) != store_bucket_digest(s, i);
	printf("scrub: %.0f ms, %u buckets wrong\n", (cpu_seconds() - start) * 1e3, wrong);
}

int main(int argc, char **argv)
{
	size_t n = argc > 1 ? strtoul(argv[1], NULL, 10) : SESSIONS;
	static struct buf chunks[SNAPSHOT_CHUNKS];
	static struct manifest m;
	struct session_id *all = malloc(n * sizeof *all);
	struct store *s;
	double bytes;
	size_t i;

	if (all == NULL)
		return 1;
	memset(all, 1, n * sizeof *all);
	check_ok(test_store_new(&s), "store");
	bytes = resident_bytes();
	printf("create: %.0f ns\n", measure_creates(s, n, all) / (double)n * 1e9);
	printf("memory: %.0f B a session (and %d B of information)\n",
	       (resident_bytes() - bytes) / (double)n - INFO, INFO);
	printf("put: %.0f ns\n", measure_puts(s, n, all, NULL) / SAMPLES * 1e9);
	printf("touch: %.0f ns an id\n", measure_touches(s, n, all) / SAMPLES * 1e9);
	measure_snapshot(s, chunks, &m);
	measure_load(s, chunks, &m);
	measure_puts_during_snapshot(s, n, all);
	measure_expiry(s);
	measure_scrub(s);
	for (i = 0; i < SNAPSHOT_CHUNKS; i++)
		buf_close(&chunks[i]);
	store_free(s);
	free(all);
	return 0;
}
