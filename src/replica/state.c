#include "replica/state.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "replica/core.h"
#include "replica/parts.h"
#include "store/limits.h"
#include "store/result.h"

enum { STREAM_BUCKETS = 1024 }; /* hash table of pending appends, mostly on distinct streams */

struct state {
	struct core *core;                    /* NULL if used outside the replica's thread */
	state_send_cb send;                   /* forwards commands if core is NULL */
	void *arg;                            /* argument for send */
	uint64_t owner;                       /* owner ID for sessions that this process claims */
	uint64_t secret;                      /* random input for deriving upload IDs */
	uint64_t uploads;                     /* counter for deriving upload IDs */
	size_t waiting_bytes;                 /* memory reserved by pending writes */
	struct buf command;                   /* scratch buffer for encoding */
	struct queue streams[STREAM_BUCKETS]; /* pending appends, oldest first */
};

enum status state_new(struct core *core, uint64_t secret, struct state **ret)
{
	enum status st = state_new_remote(core_origin(core), secret, NULL, NULL, ret);

	if (st == ST_OK)
		(*ret)->core = core;
	return st;
}

enum status state_new_remote(uint64_t owner, uint64_t secret, state_send_cb send, void *arg,
                             struct state **ret)
{
	struct state *s = calloc(1, sizeof *s);

	if (s == NULL)
		return ST_NOMEM;
	s->owner = owner;
	s->secret = secret;
	s->send = send;
	s->arg = arg;
	buf_init(&s->command, COMMAND_MAX);
	for (size_t i = 0; i < STREAM_BUCKETS; i++)
		queue_init(&s->streams[i]);
	*ret = s;
	return ST_OK;
}

void state_free(struct state *s)
{
	if (s == NULL)
		return;
	buf_close(&s->command);
	free(s);
}

/* --- Writes ---------------------------------------------------------------------------------- */

/* Return the oldest pending append with the given stream hash, or NULL. */
static struct state_call *first_of(struct state *s, uint64_t stream)
{
	struct queue *bucket = &s->streams[stream % STREAM_BUCKETS];
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, bucket) {
		struct state_call *c = CONTAINER_OF(pos, struct state_call, link);

		if (c->stream == stream)
			return c;
	}
	return NULL;
}

static void tell(struct state_call *c, enum status st, const uint8_t *result, size_t len)
{
	struct store_answer answer = {.result = RESULT_OK};

	queue_remove(&c->link);
	c->state->waiting_bytes -= c->waiting_bytes;
	c->waiting_bytes = 0;
	buf_close(&c->held);
	parts_free(c->parts);
	c->parts = NULL;
	if (st == ST_OK && store_result_decode(result, len, &answer) != ST_OK) {
		c->why = "its result cannot be read";
		st = ST_UNKNOWN;
	}
	if (st == ST_INVALID && c->why == NULL)
		c->why = "the leader cannot read it: its release may be older";
	c->result = st == ST_OK ? result : NULL;
	c->result_len = st == ST_OK ? len : 0;
	c->done(c, st, &answer);
}

static void written(void *arg, enum status st, const uint8_t *result, size_t len)
{
	state_told(arg, st, result, len);
}

/* Pass the command to the replica. If this fails, no completion follows. */
static enum status start(struct state_call *c, const uint8_t *bytes, size_t len)
{
	struct state *s = c->state;

	if (s->core != NULL)
		return core_write(s->core, bytes, len, written, c);
	s->send(s->arg, c, bytes, len);
	return ST_OK;
}

/* Submit the command once its upload is complete. If a part failed, the command was never sent, so
 * its outcome is not ST_UNKNOWN. */
static void on_parts(void *arg, enum status st, enum store_result result)
{
	const struct store_answer answer = {.result = result};
	uint8_t encoded[RESULT_BYTES_MAX];
	struct state_call *c = arg;

	if (st == ST_OK && result != RESULT_OK) {
		state_told(c, ST_OK, encoded, result_encode(&answer, encoded));
		return;
	}
	if (st == ST_OK)
		st = start(c, c->held.base, c->held.len);
	if (st != ST_OK)
		state_told(c, st == ST_UNKNOWN ? ST_NO_LEADER : st, NULL, 0);
}

static enum status launch(struct state_call *c, const uint8_t *bytes, size_t len)
{
	struct parts *parts = c->parts;

	c->under_way = true;
	if (parts == NULL)
		return start(c, bytes, len);
	c->parts = NULL;
	parts_send(parts, c->state, on_parts, c);
	return ST_OK;
}

/* Start the next deferred append on a stream, completing any that fail immediately. */
static void go_on(struct state *s, uint64_t stream)
{
	struct state_call *c;
	enum status st;

	while ((c = first_of(s, stream)) != NULL && !c->under_way) {
		st = launch(c, c->held.base, c->held.len);
		if (st == ST_OK)
			return;
		tell(c, st, NULL, 0);
	}
}

void state_told(struct state_call *c, enum status st, const uint8_t *result, size_t len)
{
	struct state *s = c->state;
	const uint64_t stream = c->stream;

	tell(c, st, result, len);
	if (stream != 0)
		go_on(s, stream);
}

/* Reserve len bytes until the write completes. Returns false if the limit would be exceeded. */
static bool take_room(struct state_call *c, size_t len)
{
	struct state *s = c->state;

	if (len > STATE_WAITING_MAX - s->waiting_bytes)
		return false;
	s->waiting_bytes += len;
	c->waiting_bytes += len;
	return true;
}

/* Copy the command so that it can be sent after its upload and any earlier appends. */
static bool hold(struct state_call *c, const uint8_t *bytes, size_t len)
{
	buf_init(&c->held, len);
	buf_bytes(&c->held, bytes, len);
	return buf_status(&c->held) == ST_OK;
}

/* Return the nonzero stream hash of an append, or 0 for a command that needs no ordering. */
static uint64_t stream_of(const struct command *cmd)
{
	if (cmd->type != COMMAND_APPEND)
		return 0;
	return XXH64(cmd->id.bytes, sizeof cmd->id.bytes, cmd->fields.numbers[0]) | 1;
}

void state_send(struct state *s, struct state_call *c, const uint8_t *bytes, size_t len)
{
	struct fault fault = {.what = "malformed command"};
	enum status st = ST_OK;
	struct command cmd;
	bool first = true;

	c->state = s;
	queue_init(&c->link);
	if (command_decode(bytes, len, &cmd, &fault) != ST_OK) {
		c->why = fault.what;
		tell(c, ST_INVALID, NULL, 0);
		return;
	}
	/* Upload parts are covered by the reservation for the whole value. */
	if (cmd.type != COMMAND_UPLOAD && !take_room(c, len)) {
		tell(c, ST_BUSY, NULL, 0);
		return;
	}
	c->stream = stream_of(&cmd);
	if (c->stream != 0) {
		first = first_of(s, c->stream) == NULL;
		queue_push(&s->streams[c->stream % STREAM_BUCKETS], &c->link);
	}
	if ((!first || c->parts != NULL) && !hold(c, bytes, len))
		st = ST_BUSY;
	else if (first)
		st = launch(c, bytes, len);
	if (st != ST_OK)
		state_told(c, st, NULL, 0);
}

/* --- Commands -------------------------------------------------------------------------------- */

static struct buf *begin(struct state *s, struct state_call *c)
{
	c->state = s;
	buf_reset(&s->command);
	return &s->command;
}

static void refuse(struct state_call *c, enum status st, const char *why)
{
	queue_init(&c->link);
	c->why = why;
	tell(c, st, NULL, 0);
}

static void end(struct state_call *c)
{
	const struct buf *b = &c->state->command;

	if (buf_status(b) == ST_OK)
		state_send(c->state, c, b->base, b->len);
	else
		refuse(c, ST_INVALID, "the command is too long");
}

/* If the value is too large for one command, prepare a multipart upload, reference it in the
 * command header and empty *value. On failure, complete c with an error and return false. */
static bool shorten(struct state *s, struct state_call *c, struct bytes_view *text)
{
	const uint64_t words[] = {s->secret, ++s->uploads};
	struct session_id id;
	XXH128_hash_t hash;

	c->state = s;
	if (text->len <= TEXT_BYTES_MAX)
		return true;
	if (text->len > VALUE_BYTES_MAX) {
		refuse(c, ST_INVALID, "a text has at most 16 MiB");
		return false;
	}
	hash = XXH3_128bits_withSeed(words, sizeof words, s->owner);
	memcpy(id.bytes, &hash, sizeof id.bytes);
	if (!take_room(c, text->len) || parts_new(&id, *text, &c->parts) != ST_OK) {
		refuse(c, ST_BUSY, NULL);
		return false;
	}
	c->head.upload = parts_upload(c->parts)->bytes;
	c->head.upload_sum = command_text_sum(text->at, text->len);
	*text = (struct bytes_view){NULL, 0};
	return true;
}

static void send_fields(struct state *s, struct state_call *c, enum command_type type,
                        const struct command_fields *f)
{
	command_fields(begin(s, c), &c->head, type, &c->id, f);
	end(c);
}

void state_create(struct state *s, struct state_call *c, const struct session_attrs *attrs)
{
	command_create(begin(s, c), &c->head, &c->id, attrs);
	end(c);
}

void state_put(struct state *s, struct state_call *c, const struct command_key *key,
               struct bytes_view value)
{
	if (!shorten(s, c, &value))
		return;
	command_put(begin(s, c), &c->head, &c->id, key, value.at, value.len);
	end(c);
}

void state_unset(struct state *s, struct state_call *c, const struct command_key *key)
{
	command_unset(begin(s, c), &c->head, &c->id, key);
	end(c);
}

void state_delete(struct state *s, struct state_call *c)
{
	command_delete(begin(s, c), &c->head, &c->id);
	end(c);
}

void state_claim(struct state *s, struct state_call *c)
{
	command_claim(begin(s, c), &c->head, &c->id, s->owner);
	end(c);
}

void state_append(struct state *s, struct state_call *c, uint64_t stream, uint64_t keep,
                  struct bytes_view event)
{
	struct command_fields f = {.numbers = {stream, keep}, .texts = {event}};

	if (shorten(s, c, &f.texts[0]))
		send_fields(s, c, COMMAND_APPEND, &f);
}

void state_trim(struct state *s, struct state_call *c, uint64_t stream, uint64_t last)
{
	const struct command_fields f = {.numbers = {stream, last}};

	send_fields(s, c, COMMAND_TRIM, &f);
}

void state_close(struct state *s, struct state_call *c, uint64_t stream)
{
	const struct command_fields f = {.numbers = {stream}};

	send_fields(s, c, COMMAND_CLOSE, &f);
}

void state_upload(struct state *s, struct state_call *c, size_t len, uint64_t part,
                  struct bytes_view bytes)
{
	const struct command_fields f = {.numbers = {len, part}, .texts = {bytes}};

	send_fields(s, c, COMMAND_UPLOAD, &f);
}

/* --- Reads ----------------------------------------------------------------------------------- */

static void read_done(void *arg, enum status st, const uint8_t *result, size_t len)
{
	struct state_look *l = arg;
	struct core *core = l->state->core;

	(void)result;
	(void)len;
	if (st == ST_OK)
		l->look(l, core_store(core));
	/* With reads = lease, the data is valid only if the lease still holds after the read. */
	if (st == ST_OK && !core_reads_valid(core)) {
		l->confirmed = true;
		st = core_read(core, true, read_done, l);
		if (st == ST_OK)
			return;
	}
	l->done(l, st);
}

void state_read(struct state *s, struct state_look *l)
{
	enum status st;

	l->state = s;
	st = core_read(s->core, l->confirmed, read_done, l);
	if (st != ST_OK)
		l->done(l, st);
}

/* --- Watches --------------------------------------------------------------------------------- */

void state_watch(struct state *s, struct watch *w)
{
	watches_add(core_watches(s->core), w);
}

void state_watch_now(struct state *s, struct watch *w)
{
	state_watch(s, w);
	watches_call(core_watches(s->core), w);
}

void state_unwatch(struct state *s, struct watch *w)
{
	watches_remove(core_watches(s->core), w);
}

const struct store *state_store(const struct state *s)
{
	return core_store(s->core);
}

bool state_refuses(const struct state *s, enum status *ret_why)
{
	return core_refuses(s->core, ret_why);
}

void state_used(struct state *s, const struct session_id *id)
{
	core_used(s->core, id);
}

uint64_t state_process(const struct state *s)
{
	return core_process(s->core);
}

bool state_may_work(const struct state *s, uint64_t process, bool patient)
{
	return core_sight(s->core, process) <= (patient ? SIGHT_SILENT : SIGHT_HEARD);
}
