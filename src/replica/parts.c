#include "replica/parts.h"

#include <stdlib.h>
#include <string.h>

#include "replica/state.h"
#include "store/limits.h"

struct part {
	struct state_call call;
	struct parts *parts;
};

struct parts {
	struct session_id upload;
	struct state *state;
	parts_done_cb done;
	void *arg;
	size_t next;        /* offset in data of the next part */
	unsigned under_way; /* parts sent and not yet completed */
	bool sending;       /* guards fill_window() against reentry */
	enum status st;     /* first delivery error, or ST_OK */
	enum store_result result;
	struct part ahead[PARTS_AHEAD];
	size_t len;
	uint8_t text[];
};

enum status parts_new(const struct session_id *upload, struct bytes_view text, struct parts **ret)
{
	struct parts *p = calloc(1, sizeof *p + text.len);

	if (p == NULL)
		return ST_NOMEM;
	p->upload = *upload;
	p->len = text.len;
	memcpy(p->text, text.at, text.len);
	*ret = p;
	return ST_OK;
}

const struct session_id *parts_upload(const struct parts *p)
{
	return &p->upload;
}

void parts_free(struct parts *p)
{
	free(p);
}

static bool is_over(const struct parts *p)
{
	return p->next == p->len || p->st != ST_OK || p->result != RESULT_OK;
}

static void on_part(struct state_call *c, enum status st, const struct store_answer *answer);

static void send_part(struct parts *p, struct part *part)
{
	const size_t left = p->len - p->next;
	const size_t n = left < UPLOAD_PART_BYTES ? left : UPLOAD_PART_BYTES;
	const struct bytes_view bytes = {p->text + p->next, n};
	const uint64_t number = p->next / UPLOAD_PART_BYTES;

	part->parts = p;
	part->call = (struct state_call){.id = p->upload, .done = on_part};
	p->next += n;
	p->under_way++;
	state_upload(p->state, &part->call, p->len, number, bytes);
}

/* Send parts until the window is full, and complete the upload once none is in flight. A part may
 * fail synchronously; the loop condition detects that. */
static void send_more(struct parts *p)
{
	const parts_done_cb done = p->done;
	void *const arg = p->arg;
	enum store_result result;
	enum status st;

	if (p->sending)
		return;
	p->sending = true;
	for (unsigned i = 0; i < PARTS_AHEAD && !is_over(p); i++) {
		if (p->ahead[i].parts == NULL)
			send_part(p, &p->ahead[i]);
	}
	p->sending = false;
	if (p->under_way > 0)
		return;
	st = p->st;
	result = p->result;
	parts_free(p);
	done(arg, st, result);
}

static void on_part(struct state_call *c, enum status st, const struct store_answer *answer)
{
	struct part *part = CONTAINER_OF(c, struct part, call);
	struct parts *p = part->parts;

	part->parts = NULL;
	p->under_way--;
	if (p->st == ST_OK)
		p->st = st;
	if (st == ST_OK && p->result == RESULT_OK)
		p->result = answer->result;
	send_more(p);
}

void parts_send(struct parts *p, struct state *s, parts_done_cb done, void *arg)
{
	p->state = s;
	p->done = done;
	p->arg = arg;
	send_more(p);
}
