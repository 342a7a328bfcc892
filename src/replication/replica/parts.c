#include "replication/replica/parts.h"

#include <stdlib.h>
#include <string.h>

#include "replication/replica/state.h"
#include "replication/store/limits.h"

struct part {
	struct state_write call;
	struct multipart *upload;
};

struct multipart {
	struct session_id upload_id;
	struct state *state;
	multipart_done_cb done;
	void *arg;
	size_t offset;      /* offset in data of the next part */
	unsigned in_flight; /* parts sent and not yet completed */
	bool sending;       /* guards fill_window() against reentry */
	enum status st;     /* first delivery error, or ST_OK */
	enum store_result result;
	struct part window[MULTIPART_IN_FLIGHT_MAX];
	size_t len;
	uint8_t data[] __attribute__((counted_by(len)));
};

enum status multipart_new(const struct session_id *upload_id, struct bytes_view data,
                          struct multipart **ret)
{
	struct multipart *p = calloc(1, sizeof *p + data.len);

	if (p == NULL)
		return ST_NOMEM;
	p->upload_id = *upload_id;
	p->len = data.len;
	memcpy(p->data, data.at, data.len);
	*ret = p;
	return ST_OK;
}

const struct session_id *multipart_upload_id(const struct multipart *p)
{
	return &p->upload_id;
}

void multipart_free(struct multipart *p)
{
	free(p);
}

static bool should_stop_sending(const struct multipart *p)
{
	return p->offset == p->len || p->st != ST_OK || p->result != RESULT_OK;
}

static void on_part_done(struct state_write *c, enum status st, const struct store_reply *reply);

static void send_part(struct multipart *p, struct part *part)
{
	const size_t left = p->len - p->offset;
	const size_t n = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	const struct bytes_view bytes = {p->data + p->offset, n};
	const uint64_t number = p->offset / UPLOAD_PART_BYTES;

	part->upload = p;
	part->call = (struct state_write){.id = p->upload_id, .done = on_part_done};
	p->offset += n;
	p->in_flight++;
	state_upload(p->state, &part->call, p->len, number, bytes);
}

/* Send parts until the window is full, and complete the upload once none is in flight. A part may
 * fail synchronously; the loop condition detects that. */
static void fill_window(struct multipart *p)
{
	const multipart_done_cb done = p->done;
	void *const arg = p->arg;
	enum store_result result;
	enum status st;

	if (p->sending)
		return;
	p->sending = true;
	for (unsigned i = 0; i < MULTIPART_IN_FLIGHT_MAX && !should_stop_sending(p); i++) {
		if (p->window[i].upload == NULL)
			send_part(p, &p->window[i]);
	}
	p->sending = false;
	if (p->in_flight > 0)
		return;
	st = p->st;
	result = p->result;
	multipart_free(p);
	done(arg, st, result);
}

static void on_part_done(struct state_write *c, enum status st, const struct store_reply *reply)
{
	struct part *part = CONTAINER_OF(c, struct part, call);
	struct multipart *p = part->upload;

	part->upload = NULL;
	p->in_flight--;
	if (p->st == ST_OK)
		p->st = st;
	if (st == ST_OK && p->result == RESULT_OK)
		p->result = reply->result;
	fill_window(p);
}

void multipart_send(struct multipart *p, struct state *s, multipart_done_cb done, void *arg)
{
	p->state = s;
	p->done = done;
	p->arg = arg;
	fill_window(p);
}
