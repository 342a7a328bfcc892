/* Send queues, fragmentation and write batching. See link_out.h. */
#include "erlang/dist/link_out.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"

enum {
	VERSION = 131,
	PASS_THROUGH = 112,
	HEADER = 68,
	FRAGMENT_FIRST = 69,
	FRAGMENT_NEXT = 70,
	FRAME_HEADER_SIZE = 4,
	FRAME_OVERHEAD_MAX = FRAME_HEADER_SIZE + 4, /* length prefix plus tag and version bytes */
};

static const size_t queue_limits[LINK_CLASSES] = {
    [LINK_URGENT] = LINK_URGENT_MAX,
    [LINK_NORMAL] = LINK_NORMAL_MAX,
    [LINK_BULK] = LINK_BULK_MAX,
};

/* Per-batch byte limit for each priority class. Bulk traffic gets one fragment's worth. */
static const size_t batch_limits[LINK_CLASSES] = {
    [LINK_URGENT] = LINK_WRITE_MAX,
    [LINK_NORMAL] = LINK_WRITE_MAX,
    [LINK_BULK] = LINK_FRAGMENT_SIZE,
};

struct link_out_message {
	struct queue queue;    /* class queue link; unlinked while batched as a whole frame */
	enum link_class klass; /* priority class */
	bool fragmented;       /* sent as fragments; bytes contains no framing */
	uint64_t sequence;     /* sequence ID; 0 until the first fragment is batched */
	size_t sent;           /* bytes written so far, if fragmented */
	size_t len;
	uint8_t bytes[];
};

void link_out_init(struct link_out *out, bool headers, bool fragments)
{
	memset(out, 0, sizeof *out);
	out->headers = headers;
	out->fragments = headers && fragments;
	out->window = SIZE_MAX;
	for (unsigned i = 0; i < LINK_CLASSES; i++)
		queue_init(&out->queues[i]);
}

static void message_free(struct link_out *out, struct link_out_message *m)
{
	out->queued[m->klass] -= m->len;
	queue_remove(&m->queue);
	free(m);
}

void link_out_close(struct link_out *out)
{
	for (size_t i = 0; i < out->n_batch; i++) {
		if (out->entries[i].kind == LINK_ENTRY_FRAME)
			message_free(out, out->entries[i].message);
	}
	out->n_batch = 0;
	for (unsigned i = 0; i < LINK_CLASSES; i++) {
		if (out->queues[i].next == NULL)
			return; /* never initialized */
		QUEUE_EACH (struct link_out_message, message, &out->queues[i], queue)
			message_free(out, message);
	}
	memset(out, 0, sizeof *out);
}

static uint8_t *put_chunk(uint8_t *at, const struct link_chunk *chunk)
{
	if (chunk->len > 0)
		memcpy(at, chunk->base, chunk->len);
	return at + chunk->len;
}

static void put_u32(uint8_t *at, size_t v)
{
	for (unsigned i = 0; i < 4; i++)
		at[i] = (uint8_t)(v >> (24 - 8 * i));
}

static void put_u64(uint8_t *at, uint64_t v)
{
	put_u32(at, (size_t)(v >> 32));
	put_u32(at + 4, (size_t)(v & UINT32_MAX));
}

/* Serialize an unfragmented message as one frame at base. Returns the frame length. */
static size_t frame_write(const struct link_out *out, const struct link_parts *parts, uint8_t *base)
{
	uint8_t *at = base + FRAME_HEADER_SIZE;

	if (out->headers) {
		*at++ = VERSION;
		*at++ = HEADER;
		*at++ = 0; /* no atom cache references */
	} else {
		*at++ = PASS_THROUGH;
		*at++ = VERSION;
	}
	at = put_chunk(at, &parts->control);
	if (parts->payload.len > 0) {
		if (!out->headers)
			*at++ = VERSION;
		at = put_chunk(put_chunk(at, &parts->payload), &parts->tail);
	}
	put_u32(base, (size_t)(at - base) - FRAME_HEADER_SIZE);
	return (size_t)(at - base);
}

/* Concatenate the parts without framing, for later fragmentation. Returns the total length. */
static size_t parts_write(const struct link_parts *parts, uint8_t *base)
{
	uint8_t *at = put_chunk(base, &parts->control);

	at = put_chunk(at, &parts->payload);
	return (size_t)(put_chunk(at, &parts->tail) - base);
}

enum status link_out_enqueue(struct link_out *out, enum link_class klass,
                             const struct link_parts *parts)
{
	const size_t len_max =
	    out->fragments ? (size_t)LINK_MESSAGE_MAX : (size_t)LINK_FRAME_MAX - FRAME_OVERHEAD_MAX;
	size_t len = parts->control.len + parts->payload.len + parts->tail.len;
	bool fragmented = out->fragments && len > LINK_FRAGMENT_SIZE;
	struct link_out_message *m;

	assert(parts->control.len > 0 && parts->control.len <= LINK_CONTROL_MAX);
	if (len > len_max)
		return ST_LIMIT;
	/* An empty queue accepts one message even if it exceeds the queue limit. */
	if (out->queued[klass] > 0 && out->queued[klass] + len > queue_limits[klass])
		return ST_BUSY;
	m = malloc(sizeof *m + FRAME_OVERHEAD_MAX + len);
	if (m == NULL)
		return ST_NOMEM;
	m->klass = klass;
	m->fragmented = fragmented;
	m->sequence = 0;
	m->sent = 0;
	if (fragmented)
		m->len = parts_write(parts, m->bytes);
	else
		m->len = frame_write(out, parts, m->bytes);
	out->queued[klass] += m->len;
	queue_push(&out->queues[klass], &m->queue);
	return ST_OK;
}

void link_out_tick(struct link_out *out)
{
	struct link_out_message *m = xcalloc(1, sizeof *m + FRAME_HEADER_SIZE);

	m->klass = LINK_URGENT;
	m->len = FRAME_HEADER_SIZE;
	out->queued[LINK_URGENT] += m->len;
	queue_push(&out->queues[LINK_URGENT], &m->queue);
}

static void batch_add(struct link_out *out, enum link_entry_kind kind, struct link_out_message *m,
                      const uint8_t *base, size_t len)
{
	assert(out->n_batch < LINK_CHUNKS_MAX);
	out->entries[out->n_batch] = (struct link_entry){kind, m};
	out->chunks[out->n_batch] = (struct link_chunk){base, len};
	out->n_batch++;
}

/* Add the next fragment of m to the batch and return its size, including the header. Fragment IDs
 * count down from the number of fragments to 1. */
static size_t batch_add_fragment(struct link_out *out, struct link_out_message *m)
{
	struct link_fragment *p = &out->frag_headers[m->klass];
	size_t left = m->len - m->sent;
	size_t data_len = left < LINK_FRAGMENT_SIZE ? left : LINK_FRAGMENT_SIZE;
	bool first = m->sent == 0;
	size_t header_len = first ? LINK_FRAGMENT_HEADER_SIZE : LINK_FRAGMENT_HEADER_SIZE - 1;

	if (m->sequence == 0)
		m->sequence = ++out->sequence;
	put_u32(p->header, header_len - FRAME_HEADER_SIZE + data_len);
	p->header[4] = VERSION;
	p->header[5] = first ? FRAGMENT_FIRST : FRAGMENT_NEXT;
	put_u64(p->header + 6, m->sequence);
	put_u64(p->header + 14, (left + LINK_FRAGMENT_SIZE - 1) / LINK_FRAGMENT_SIZE);
	p->header[22] = 0; /* no atom cache references; sent in the first fragment only */
	p->in_use = true;
	batch_add(out, LINK_ENTRY_FRAG_HEADER, m, p->header, header_len);
	batch_add(out, LINK_ENTRY_FRAG_DATA, m, m->bytes + m->sent, data_len);
	return header_len + data_len;
}

void link_out_set_window(struct link_out *out, size_t window)
{
	out->window = window;
}

bool link_out_has_nonurgent(const struct link_out *out)
{
	return out->queued[LINK_NORMAL] > 0 || out->queued[LINK_BULK] > 0;
}

/* Return the per-batch byte limit for a class, taking the send window into account. */
static size_t class_batch_limit(const struct link_out *out, enum link_class klass)
{
	return klass == LINK_URGENT || out->window > batch_limits[klass] ? batch_limits[klass]
	                                                                 : out->window;
}

static void batch_fill_from_class(struct link_out *out, enum link_class klass)
{
	const size_t limit = class_batch_limit(out, klass);
	struct link_out_message *front;
	size_t bytes = 0;

	while (bytes < limit && out->n_batch + 2 <= LINK_CHUNKS_MAX) {
		struct link_out_message *m;

		front = QUEUE_FIRST(struct link_out_message, &out->queues[klass], queue);
		if (front == NULL)
			return;
		m = front;
		if (m->fragmented) {
			if (!out->frag_headers[klass].in_use)
				(void)batch_add_fragment(out, m);
			return;
		}
		queue_remove(&front->queue);
		batch_add(out, LINK_ENTRY_FRAME, m, m->bytes, m->len);
		bytes += m->len;
	}
}

size_t link_out_batch(struct link_out *out, const struct link_chunk **ret)
{
	if (out->n_batch == 0 || out->partial_write) {
		for (unsigned i = 0; i < LINK_CLASSES; i++)
			batch_fill_from_class(out, (enum link_class)i);
	}
	*ret = out->chunks;
	return out->n_batch;
}

/* Account for a fully written batch entry, and free its message if it is now complete. */
static void complete_entry(struct link_out *out, const struct link_entry *e, size_t len)
{
	struct link_out_message *m = e->message;

	if (e->kind == LINK_ENTRY_FRAME) {
		message_free(out, m);
		return;
	}
	if (e->kind == LINK_ENTRY_FRAG_HEADER)
		return;
	out->frag_headers[m->klass].in_use = false;
	m->sent += len;
	if (m->sent == m->len)
		message_free(out, m);
}

/* Requeue all but the first keep batch entries, so that urgent messages can overtake them. */
static void batch_requeue(struct link_out *out, size_t keep)
{
	while (out->n_batch > keep) {
		const struct link_entry *e = &out->entries[--out->n_batch];
		struct link_out_message *m = e->message;

		if (e->kind == LINK_ENTRY_FRAME)
			queue_push(out->queues[m->klass].next, &m->queue);
		else
			out->frag_headers[m->klass].in_use = false;
	}
}

void link_out_consume(struct link_out *out, size_t bytes)
{
	size_t done = 0;
	size_t keep = 0;
	size_t full_len;

	while (done < out->n_batch && bytes >= out->chunks[done].len) {
		bytes -= out->chunks[done].len;
		/* Earlier partial writes may have shortened the chunk; use its original length. */
		full_len = out->chunks[done].len;
		if (out->entries[done].kind == LINK_ENTRY_FRAG_DATA)
			full_len = (size_t)(out->chunks[done].base + full_len -
			                    (out->entries[done].message->bytes +
			                     out->entries[done].message->sent));
		complete_entry(out, &out->entries[done], full_len);
		done++;
	}
	assert(done < out->n_batch || bytes == 0);
	out->n_batch -= done;
	memmove(out->entries, out->entries + done, out->n_batch * sizeof out->entries[0]);
	memmove(out->chunks, out->chunks + done, out->n_batch * sizeof out->chunks[0]);
	if (out->n_batch > 0) {
		out->chunks[0].base += bytes;
		out->chunks[0].len -= bytes;
		out->partial_write = bytes > 0 || (done == 0 && out->partial_write) ||
		                     out->entries[0].kind == LINK_ENTRY_FRAG_DATA;
		if (out->partial_write)
			keep = out->entries[0].kind == LINK_ENTRY_FRAG_HEADER ? 2 : 1;
		batch_requeue(out, keep);
	}
	if (out->n_batch == 0)
		out->partial_write = false;
}

size_t link_out_queued_bytes(const struct link_out *out)
{
	size_t n = 0;

	for (unsigned i = 0; i < LINK_CLASSES; i++)
		n += out->queued[i];
	return n;
}
