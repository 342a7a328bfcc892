/* After COPY_MESSAGE, a message has a u8 enum message_kind and these fields. Strings have a u16
 * length, a HOME is its owner and its server, and other numbers are u64.
 *
 *   CHUNK     step, HOME, pack, generation, sender's disk, receiver's disk, size, offset, bytes
 *   ANSWER    step, u8 enum copy_verdict, offset
 *   LEAVING   u32 member
 *   RELEASE   HOME, pack, its generation, its time, the asker's disk
 *   RELEASED  HOME, pack
 *
 * A step is a number that changes with each answer, so that a repeated answer has no effect. */
#include "gateway/placement/copy_transfer.h"

#include <stdlib.h>

#include "gateway/frontend/frontend.h"
#include "lib/base/alloc.h"

enum {
	TRANSFERS_MAX = 4,
	LARGE_BYTES = 8 << 20,
	RECEIPTS_MAX = 32, /* chunks that wait for this node's disk; further ones are dropped */
};

enum message_kind { CHUNK, ANSWER, LEAVING, RELEASE, RELEASED };

enum transfer_state {
	TRANSFER_UNUSED,
	TRANSFER_AWAITING_ANSWER,
	TRANSFER_YIELDING, /* to this node's clients, until the next tick */
	TRANSFER_READING,
};

struct transfer {
	struct copy_link *link;
	enum transfer_state state;
	void *owner;
	uint64_t process;
	struct copy_offer offer;
	uint64_t step;
	uint64_t offset;   /* of the chunk that the receiver needs */
	uint64_t furthest; /* the highest that it has named */
	int64_t sent_us;
	int64_t progress_us;
};

/* A chunk that is being stored. The slot is free if process is 0. */
struct receipt {
	struct copy_link *link;
	uint64_t process;
	uint64_t step;
	uint64_t bytes;
};

struct copy_link {
	struct frontend *frontend;
	struct pack_store *store;
	struct copy_link_ops ops;
	uint64_t steps;
	struct transfer transfers[TRANSFERS_MAX];
	struct receipt receipts[RECEIPTS_MAX];
};

struct copy_link *copy_link_new(struct frontend *frontend, struct pack_store *store,
                                const struct copy_link_ops *ops)
{
	struct copy_link *link = xcalloc(1, sizeof *link);

	link->frontend = frontend;
	link->store = store;
	link->ops = *ops;
	return link;
}

void copy_link_free(struct copy_link *link)
{
	free(link);
}

static struct buf begin_message(enum message_kind kind)
{
	struct buf message = buf_with_limit(SIZE_MAX);

	buf_u8(&message, COPY_MESSAGE);
	buf_u8(&message, (uint8_t)kind);
	return message;
}

static void put_pack(struct buf *message, const struct home_name *name, const char *pack)
{
	buf_text16(message, name->owner);
	buf_text16(message, name->server);
	buf_text16(message, pack);
}

static bool take_pack(struct cursor *c, struct home_name *ret_name, char ret_pack[PACK_NAME_SIZE])
{
	return cursor_text16(c, ret_name->owner, sizeof ret_name->owner) == ST_OK &&
	       cursor_text16(c, ret_name->server, sizeof ret_name->server) == ST_OK &&
	       cursor_text16(c, ret_pack, PACK_NAME_SIZE) == ST_OK;
}

/* A message that cannot be sent is like one that is lost. */
static void send_message(const struct copy_link *link, uint64_t process, const struct buf *message,
                         struct bytes_view chunk)
{
	if (buf_status(message) == ST_OK)
		(void)!frontend_peer_send(link->frontend, process, buf_view(message), chunk);
}

/* --- Sending --------------------------------------------------------------------------------- */

static void send_chunk(struct transfer *transfer, struct bytes_view chunk)
{
	const struct copy_offer *offer = &transfer->offer;
	AUTO_BUF message = begin_message(CHUNK);

	buf_u64(&message, transfer->step);
	put_pack(&message, &offer->name, offer->pack);
	buf_u64(&message, offer->generation);
	buf_u64(&message, offer->from_disk);
	buf_u64(&message, offer->to_disk);
	buf_u64(&message, offer->bytes);
	buf_u64(&message, transfer->offset);
	send_message(transfer->link, transfer->process, &message, chunk);
	transfer->state = TRANSFER_AWAITING_ANSWER;
	transfer->sent_us = frontend_now_us(transfer->link->frontend);
}

static void end_transfer(struct transfer *transfer, enum copy_verdict verdict)
{
	const struct copy_link_ops *ops = &transfer->link->ops;

	transfer->state = TRANSFER_UNUSED;
	ops->on_sent(ops->arg, transfer->owner, verdict);
}

static void on_chunk_read(void *arg, const struct pack_result *result)
{
	if (result->outcome != PACK_DONE)
		end_transfer(arg, COPY_FAILED);
	else if (result->chunk.len == 0)
		end_transfer(arg, COPY_DAMAGED); /* the file has been cut off */
	else
		send_chunk(arg, result->chunk);
}

static void read_chunk(struct transfer *transfer)
{
	transfer->state = TRANSFER_READING;
	pack_store_read(transfer->link->store, transfer->offer.pack, transfer->offset,
	                COPY_CHUNK_BYTES, on_chunk_read, transfer);
}

bool copy_link_send(struct copy_link *link, uint64_t process, const struct copy_offer *offer,
                    void *owner)
{
	struct transfer *unused = NULL;

	for (struct transfer *t = link->transfers; t < link->transfers + TRANSFERS_MAX; t++) {
		if (t->state == TRANSFER_UNUSED)
			unused = t;
		else if (t->offer.bytes > LARGE_BYTES && offer->bytes > LARGE_BYTES)
			return false;
	}
	if (unused == NULL)
		return false;
	*unused = (struct transfer){.link = link,
	                            .owner = owner,
	                            .process = process,
	                            .offer = *offer,
	                            .step = ++link->steps,
	                            .progress_us = frontend_now_us(link->frontend)};
	send_chunk(unused, text_view(""));
	return true;
}

static bool has_stalled(const struct transfer *transfer)
{
	return frontend_now_us(transfer->link->frontend) - transfer->progress_us >= COPY_STALL_US;
}

static void continue_transfer(struct transfer *transfer, uint64_t offset)
{
	struct copy_link *link = transfer->link;

	transfer->step = ++link->steps;
	transfer->offset = offset;
	if (offset > transfer->furthest) {
		transfer->furthest = offset;
		transfer->progress_us = frontend_now_us(link->frontend);
	}
	if (offset >= transfer->offer.bytes || has_stalled(transfer))
		end_transfer(transfer, COPY_FAILED);
	else if (frontend_is_busy(link->frontend))
		transfer->state = TRANSFER_YIELDING;
	else
		read_chunk(transfer);
}

static void on_answer(struct copy_link *link, uint64_t from, struct cursor *c)
{
	uint64_t step;
	uint64_t offset;
	uint8_t verdict;

	if (cursor_u64(c, &step) != ST_OK || cursor_u8(c, &verdict) != ST_OK ||
	    cursor_u64(c, &offset) != ST_OK)
		return;
	for (struct transfer *t = link->transfers; t < link->transfers + TRANSFERS_MAX; t++) {
		if (t->state != TRANSFER_AWAITING_ANSWER || t->step != step || t->process != from)
			continue;
		if (verdict == COPY_CONTINUE)
			continue_transfer(t, offset);
		else
			end_transfer(t, verdict < COPY_VERDICTS ? verdict : COPY_FAILED);
		return;
	}
}

void copy_link_tick(struct copy_link *link)
{
	for (struct transfer *t = link->transfers; t < link->transfers + TRANSFERS_MAX; t++) {
		if (t->state == TRANSFER_YIELDING)
			read_chunk(t);
		if (t->state != TRANSFER_AWAITING_ANSWER ||
		    frontend_now_us(link->frontend) - t->sent_us < COPY_RESEND_US)
			continue;
		if (has_stalled(t) || !frontend_process_is_available(link->frontend, t->process))
			end_transfer(t, COPY_SILENT);
		else
			send_chunk(t, text_view(""));
	}
}

/* --- Receiving ------------------------------------------------------------------------------- */

static void answer(const struct receipt *receipt, enum copy_verdict verdict, uint64_t offset)
{
	AUTO_BUF message = begin_message(ANSWER);

	buf_u64(&message, receipt->step);
	buf_u8(&message, (uint8_t)verdict);
	buf_u64(&message, offset);
	send_message(receipt->link, receipt->process, &message, text_view(""));
}

static void on_chunk_stored(void *arg, const struct pack_result *result)
{
	struct receipt *receipt = arg;
	enum copy_verdict verdict = COPY_FAILED;

	if (result->outcome == PACK_DONE)
		verdict = result->offset == receipt->bytes ? COPY_COMPLETE : COPY_CONTINUE;
	else if (result->outcome == PACK_NO_ROOM)
		verdict = COPY_NO_ROOM;
	else if (result->outcome == PACK_DAMAGED)
		verdict = COPY_DAMAGED;
	answer(receipt, verdict, result->offset);
	receipt->process = 0;
}

/* Return a free slot, or NULL if there is none or this step is already being stored. */
static struct receipt *find_slot(struct copy_link *link, const struct receipt *receipt)
{
	struct receipt *slot = NULL;

	for (struct receipt *r = link->receipts; r < link->receipts + RECEIPTS_MAX; r++) {
		if (r->process == receipt->process && r->step == receipt->step)
			return NULL;
		if (r->process == 0)
			slot = r;
	}
	return slot;
}

static void on_chunk(struct copy_link *link, uint64_t from, struct cursor *c)
{
	struct receipt receipt = {.link = link, .process = from};
	struct receipt *slot;
	struct copy_offer offer;
	enum copy_verdict verdict;
	uint64_t offset;

	if (cursor_u64(c, &receipt.step) != ST_OK || !take_pack(c, &offer.name, offer.pack) ||
	    cursor_u64(c, &offer.generation) != ST_OK || cursor_u64(c, &offer.from_disk) != ST_OK ||
	    cursor_u64(c, &offer.to_disk) != ST_OK || cursor_u64(c, &offer.bytes) != ST_OK ||
	    cursor_u64(c, &offset) != ST_OK)
		return;
	receipt.bytes = offer.bytes;
	verdict = link->ops.judge(link->ops.arg, &offer);
	if (verdict != COPY_CONTINUE) {
		answer(&receipt, verdict, 0);
		return;
	}
	slot = find_slot(link, &receipt);
	if (slot == NULL)
		return;
	*slot = receipt;
	pack_store_receive(link->store, offer.pack, offer.bytes, offset,
	                   (struct bytes_view){c->at, c->left}, on_chunk_stored, slot);
}

/* --- Other messages -------------------------------------------------------------------------- */

void copy_link_ask_release(struct copy_link *link, uint64_t process, const struct pack_info *pack,
                           uint64_t disk)
{
	const struct home_name name = copy_name_of(pack);
	AUTO_BUF message = begin_message(RELEASE);

	put_pack(&message, &name, pack->name);
	buf_u64(&message, pack->generation);
	buf_u64(&message, (uint64_t)pack->time_ms);
	buf_u64(&message, disk);
	send_message(link, process, &message, text_view(""));
}

static void on_release(struct copy_link *link, uint64_t from, struct cursor *c)
{
	AUTO_BUF message = begin_message(RELEASED);
	char pack[PACK_NAME_SIZE];
	struct home_name name;
	uint64_t generation;
	uint64_t time_ms;
	uint64_t disk;

	if (!take_pack(c, &name, pack) || cursor_u64(c, &generation) != ST_OK ||
	    cursor_u64(c, &time_ms) != ST_OK || cursor_u64(c, &disk) != ST_OK)
		return;
	if (!link->ops.may_release(link->ops.arg, &name,
	                           (struct copy_version){generation, (int64_t)time_ms}, disk))
		return;
	put_pack(&message, &name, pack);
	send_message(link, from, &message, text_view(""));
}

void copy_link_announce_leaving(struct copy_link *link, uint32_t member)
{
	uint64_t peers[MEMBERS_MAX];
	const size_t n = frontend_peer_list(link->frontend, peers, MEMBERS_MAX);
	AUTO_BUF message = begin_message(LEAVING);

	buf_u32(&message, member);
	for (size_t i = 0; i < n; i++)
		send_message(link, peers[i], &message, text_view(""));
}

void copy_link_on_message(struct copy_link *link, uint64_t from, struct bytes_view message)
{
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	char pack[PACK_NAME_SIZE];
	struct home_name name;
	uint32_t member;
	uint8_t kind;

	if (cursor_u8(&c, &kind) != ST_OK)
		return;
	if (kind == CHUNK)
		on_chunk(link, from, &c);
	else if (kind == ANSWER)
		on_answer(link, from, &c);
	else if (kind == LEAVING && cursor_u32(&c, &member) == ST_OK)
		link->ops.on_leaving(link->ops.arg, member);
	else if (kind == RELEASE)
		on_release(link, from, &c);
	else if (kind == RELEASED && take_pack(&c, &name, pack))
		link->ops.on_released(link->ops.arg, &name, pack);
}
