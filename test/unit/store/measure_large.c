/* Benchmark of how long blob operations block the event loop. Prints the longest single step of
 * each operation, in milliseconds. Every session is filled to capacity.
 *
 * Usage: measure_large [SESSIONS] */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "store/command.h"
#include "store/limits.h"
#include "store/snapshot.h"
#include "support/state.h"

enum { SESSIONS = 10, TEXT = 15 * 1024 * 1024, KEYS = 2 };

/* Maximum and total duration of the steps of one operation. */
struct longest {
	const char *what;
	double ms;
	double all_ms;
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

static void note(struct longest *l, double since_ms)
{
	const double took = now_ms() - since_ms;

	l->all_ms += took;
	if (took > l->ms)
		l->ms = took;
}

static void tell(const struct longest *l)
{
	printf("%-46s longest %8.3f ms, all %9.3f ms\n", l->what, l->ms, l->all_ms);
}

static void check(bool ok, const char *what)
{
	if (ok)
		return;
	fprintf(stderr, "measure_large: %s\n", what);
	exit(1);
}

static struct session_id id_of(unsigned n)
{
	struct session_id id = {.bytes = {(uint8_t)(n * 37), (uint8_t)n}};

	return id;
}

static void apply(struct longest *l)
{
	struct store_answer answer;
	double since;
	struct buf result;

	buf_init(&result, STORE_RESULT_MAX);
	since = now_ms();
	check(store_apply(store, store_index(store) + 1, command.base, command.len, &result) ==
	          ST_OK,
	      "out of memory");
	note(l, since);
	check(store_result_decode(result.base, result.len, &answer) == ST_OK &&
	          answer.result == RESULT_OK,
	      "a command was refused");
	buf_close(&result);
	buf_reset(&command);
}

static struct command_head next_head(void)
{
	const struct command_head h = {.origin = {1, ++last_seq}, .now_ms = 1000};

	return h;
}

static void upload(const struct session_id *id, const uint8_t *text, struct longest *l)
{
	for (size_t at = 0, n = 0; at < TEXT; at += UPLOAD_PART_BYTES, n++) {
		const struct command_head h = next_head();
		const size_t left = TEXT - at;
		struct command_fields f = {.numbers = {TEXT, n}};

		f.texts[0].at = text + at;
		f.texts[0].len = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
		command_fields(&command, &h, COMMAND_UPLOAD, id, &f);
		apply(l);
	}
}

static void put(unsigned n, const char *name, const uint8_t *text, struct longest parts[2])
{
	const struct session_id upload_id = id_of(UINT8_MAX);
	const struct session_id id = id_of(n);
	const struct command_key key = {.bytes = (const uint8_t *)name, .len = 1};
	struct command_head h;

	upload(&upload_id, text, &parts[0]);
	h = next_head();
	h.upload = upload_id.bytes;
	h.upload_sum = command_text_sum(text, TEXT);
	command_put(&command, &h, &id, &key, NULL, 0);
	apply(&parts[1]);
}

static void fill(unsigned sessions, const uint8_t *text)
{
	struct longest l[] = {{.what = "apply a part"}, {.what = "take the text as a value"}};
	const struct session_attrs attrs = {.ttl_ms = 0};
	struct longest creates = {0};

	for (unsigned i = 0; i < sessions; i++) {
		const struct command_head h = next_head();
		const struct session_id id = id_of(i);

		command_create(&command, &h, &id, &attrs);
		apply(&creates);
		put(i, "a", text, l);
		put(i, "b", text, l);
	}
	tell(&l[0]);
	tell(&l[1]);
}

static void touch(unsigned sessions)
{
	struct longest l = {.what = "change a full session while an image is taken"};

	for (unsigned i = 0; i < sessions; i++) {
		const struct command_head h = next_head();
		const struct session_id id = id_of(i);
		const struct command_key key = {.bytes = (const uint8_t *)"a", .len = 1};

		command_unset(&command, &h, &id, &key);
		apply(&l);
	}
	tell(&l);
}

/* Measure encoding a snapshot and loading it again, chunk by chunk. */
static void images(unsigned sessions)
{
	struct longest takes = {.what = "take an image, a step"};
	struct longest loads = {.what = "load an image, a step"};
	struct image_loader *loader = NULL;
	struct buf *chunks = calloc(IMAGE_CHUNKS, sizeof *chunks);
	enum status st = ST_OK;
	struct fault fault;
	struct image *im;

	check(chunks != NULL && image_begin(store, &im) == ST_OK, "no image");
	touch(sessions);
	while (st != ST_NOT_FOUND) {
		unsigned chunk = 0;
		struct buf b;

		buf_init(&b, SIZE_MAX);
		do {
			const double since = now_ms();

			st = image_step(im, &b, &chunk);
			note(&takes, since);
		} while (st == ST_BUSY);
		check(st == ST_OK || st == ST_NOT_FOUND, "no chunk");
		if (st == ST_OK)
			chunks[chunk] = b;
	}
	tell(&takes);
	check(image_load(image_manifest(im), STATE_VERSION_FIRST, &loader) == ST_OK, "no loader");
	for (unsigned i = 0; i < IMAGE_CHUNKS; i++) {
		st = chunks[i].len == 0 ? ST_OK : ST_BUSY;
		while (st == ST_BUSY) {
			const double since = now_ms();

			st = image_load_step(loader, i, chunks[i].base, chunks[i].len, &fault);
			note(&loads, since);
		}
		check(st == ST_OK, "no chunk");
		buf_close(&chunks[i]);
	}
	tell(&loads);
	image_end(im);
	check(image_load_finish(loader, store, &fault) == ST_OK, "another state");
	free(chunks);
}

static void recount(void)
{
	struct longest l = {.what = "recount a bucket"};

	for (unsigned i = 0; i < STORE_BUCKETS; i++) {
		const double since = now_ms();

		check(store_bucket_recount(store, i) == store_bucket_digest(store, i), "damaged");
		note(&l, since);
	}
	tell(&l);
}

int main(int argc, char **argv)
{
	const unsigned sessions = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : SESSIONS;
	uint8_t *text = malloc(TEXT);

	check(text != NULL && sessions < UINT8_MAX && state_new(&store) == ST_OK, "no memory");
	memset(text, 'x', TEXT);
	buf_init(&command, COMMAND_MAX);
	fill(sessions, text);
	images(sessions);
	recount();
	free(text);
	buf_close(&command);
	store_free(store);
	return 0;
}
