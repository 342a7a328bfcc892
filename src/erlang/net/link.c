/* Established links: message I/O, keepalives and idle timeouts. See internal.h.
 *
 * Output queued during a loop iteration is batched into one writev where possible, by link_flush(),
 * which runs before and after the loop polls. Data that the kernel does not accept stays in our
 * queues, so that urgent messages can still overtake it. Only one small batch is passed to libuv,
 * to learn when the socket is writable again.
 *
 * Members connect as hidden Erlang nodes, because OTP's global module disconnects visible ones to
 * prevent overlapping partitions. Their messages are REG_SEND to "erlmcp" with one binary. A new
 * authenticated connection replaces the link at once if it has the same creation, which identifies
 * one run of a node, and otherwise only if the old link is unresponsive.
 *
 * A kernel acknowledges segments even if its process does not run, so a peer that times out while
 * no acknowledgment is overdue is stalled, not cut off. A node that is not serving keeps such a
 * link for STALL_GRACE_MS more. Otherwise, on slow disks, each voter's link would be closed before
 * its vote arrived, and no election would finish. A longer idle timeout would slow the healing of
 * every partition, and storing votes asynchronously would need another interface to libraft.
 *
 * Acknowledgments are not authenticated, but forging them only keeps a fenced node running. A node
 * whose quorum is suspended stays fenced, without shutting down, until its connection attempts have
 * filled the peers' accept queues. */
#include <string.h>

#include "erlang/net/internal.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/net/socket.h"

/* How long a link to a stalled member can outlast its idle timeout. The acknowledgments might come
 * from a proxy whose own connection is broken. */
enum { STALL_GRACE_MS = 3000 };

/* Return the keep-alive interval: a quarter of the idle timeout for a member (at least 10 ms), or a
 * quarter of net_ticktime for other nodes. */
static int64_t keepalive_interval_ms(const struct net_conn *c)
{
	const struct net_config *config = &c->net->config;

	if (!c->peer->member)
		return (int64_t)config->ticktime_s * 1000 / 4;
	return config->peer_idle_timeout_ms < 40 ? 10 : config->peer_idle_timeout_ms / 4;
}

static int64_t idle_timeout_ms(const struct net_conn *c)
{
	if (!c->peer->member)
		return (int64_t)c->net->config.ticktime_s * 1000;
	return c->net->config.peer_idle_timeout_ms;
}

enum status link_init(struct net_conn *c)
{
	struct dist_identity self = {c->handshake.self, c->net->creation};
	uint64_t flags = c->handshake.peer_flags & DIST_FLAGS_SELF;
	bool headers = (flags & DFLAG_DIST_HDR_ATOM_CACHE) != 0;

	link_in_init(&c->in, headers);
	link_out_init(&c->out, headers, (flags & DFLAG_FRAGMENTS) != 0);
	link_window_init(&c->window);
	services_init(&c->services, &self, (flags & DFLAG_EXIT_PAYLOAD) != 0);
	buf_init(&c->member_header, LINK_CONTROL_MAX);
	dist_encode_member_header(&c->member_header, &self);
	return buf_status(&c->member_header);
}

/* Also safe for a connection that never completed the handshake. */
void link_close(struct net_conn *c)
{
	link_in_close(&c->in);
	link_out_close(&c->out);
	services_close(&c->services);
	buf_close(&c->member_header);
}

void link_schedule_flush(struct net_conn *c)
{
	if (queue_empty(&c->dirty))
		queue_push(&c->net->dirty, &c->dirty);
	if (link_out_queued_bytes(&c->out) >= NET_FLUSH_BYTES)
		link_flush(c);
}

static void link_on_write(uv_write_t *req, int status)
{
	struct net_conn *c = req->data;

	c->writing = false;
	if (c->state == CONN_CLOSED)
		return;
	if (status != 0) {
		conn_close(c, uv_strerror(status));
		return;
	}
	c->bytes_out += c->writing_bytes;
	c->last_write_ms = net_now(c->net);
	link_window_consume(&c->window, c->writing_bytes);
	link_out_consume(&c->out, c->writing_bytes);
	link_flush(c);
}

/* Cast away const: libuv does not modify write buffers, but uv_buf_t has no const variant. */
static uv_buf_t chunk_buf(const struct link_chunk *chunk)
{
	union {
		const uint8_t *from;
		char *to;
	} base = {chunk->base};

	return uv_buf_init(base.to, (unsigned)chunk->len);
}

/* The socket buffer is full. Pass libuv a small batch, starting with any partially written message,
 * and resume in the write callback. */
static void link_write_async(struct net_conn *c)
{
	const struct link_chunk *chunks;
	uv_buf_t bufs[LINK_CHUNKS_MAX];
	size_t n = link_out_batch(&c->out, &chunks);
	size_t bytes = 0;
	unsigned i = 0;

	/* Take at least two chunks, to keep a fragment's header and payload together. */
	while (i < n && (i < 2 || bytes + chunks[i].len <= LINK_FRAGMENT_SIZE)) {
		bufs[i] = chunk_buf(&chunks[i]);
		bytes += chunks[i].len;
		i++;
	}
	if (i == 0)
		return;
	c->writing_bytes = bytes;
	c->writing = true;
	if (uv_write(&c->write, (uv_stream_t *)&c->tcp, bufs, i, link_on_write) != 0) {
		c->writing = false;
		conn_close(c, "socket write failed");
	}
}

/* Write the chunks with one non-blocking writev. Returns ST_AGAIN after a short write, or ST_CLOSED
 * if an error closed the connection. */
static enum status link_try_write(struct net_conn *c, const struct link_chunk *chunks, size_t n)
{
	__attribute__((uninitialized)) uv_buf_t bufs[LINK_CHUNKS_MAX]; /* too large to clear */
	size_t bytes = 0;
	int rc;

	for (size_t i = 0; i < n; i++) {
		bufs[i] = chunk_buf(&chunks[i]);
		bytes += chunks[i].len;
	}
	rc = uv_try_write((uv_stream_t *)&c->tcp, bufs, (unsigned)n);
	if (rc < 0 && rc != UV_EAGAIN) {
		conn_close(c, uv_strerror(rc));
		return ST_CLOSED;
	}
	if (rc > 0) {
		c->bytes_out += (uint64_t)rc;
		link_window_consume(&c->window, (size_t)rc);
		c->last_write_ms = net_now(c->net);
	}
	link_out_consume(&c->out, rc > 0 ? (size_t)rc : 0);
	return rc >= 0 && (size_t)rc == bytes ? ST_OK : ST_AGAIN;
}

/* Encrypt as much of the batch as fits in the next secure_flush(). Taking less would starve bulk
 * traffic on a slow link, because its fragment comes last and the rest of a batch is requeued.
 * Returns false if an error closed the connection. */
static bool link_encrypt_batch(struct net_conn *c, const struct link_chunk *chunks, size_t n)
{
	const size_t limit = LINK_WRITE_MAX - c->secure.output.len;
	__attribute__((uninitialized)) uint8_t plain[LINK_WRITE_MAX]; /* too large to clear */
	size_t len = 0;

	for (size_t i = 0; i < n && len < limit; i++) {
		const size_t room = limit - len;
		const size_t part = chunks[i].len < room ? chunks[i].len : room;

		memcpy(plain + len, chunks[i].base, part);
		len += part;
	}
	if (!tls_stream_encrypt(c->secure.stream, plain, len)) {
		conn_close(c, "TLS failed: cannot encrypt");
		return false;
	}
	c->bytes_out += len;
	c->last_write_ms = net_now(c->net);
	link_window_consume(&c->window, len);
	link_out_consume(&c->out, len);
	return true;
}

/* Apply flow control: hold back non-urgent output while the send window is full. */
static void apply_send_window(struct net_conn *c)
{
	struct link_tcp_stats path;
	uv_os_fd_t fd;

	c->window_blocked = false;
	if (!link_out_has_nonurgent(&c->out))
		return;
	if (link_window_available(&c->window) == 0 && uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0) {
		net_socket_path_stats(fd, &path);
		link_window_update(&c->window, &path, (int64_t)(uv_hrtime() / 1000));
	}
	link_out_set_window(&c->out, link_window_available(&c->window));
	c->window_blocked = link_window_available(&c->window) == 0;
	if (c->window_blocked)
		net_wake_at(c->net, net_now(c->net) + NET_SEND_WINDOW_POLL_MS);
}

static size_t link_next_batch(struct net_conn *c, const struct link_chunk **ret)
{
	apply_send_window(c);
	return link_out_batch(&c->out, ret);
}

/* Send several records with each write. An urgent message cannot overtake them, so they are limited
 * by LINK_WRITE_MAX and by the send window. A full window is refreshed from the kernel's counters,
 * which must by then include all records. */
static void link_flush_encrypted(struct net_conn *c)
{
	const struct link_chunk *chunks;
	size_t n;

	do {
		const bool full = c->secure.output.len + TLS_RECORD_MAX >= LINK_WRITE_MAX ||
		                  link_window_available(&c->window) == 0;

		if (full && (!secure_flush(c) || c->writing))
			return;
		n = link_next_batch(c, &chunks);
		if (n > 0 && !link_encrypt_batch(c, chunks, n))
			return;
	} while (n > 0);
	(void)secure_flush(c);
}

void link_flush(struct net_conn *c)
{
	const struct link_chunk *chunks;
	size_t n;

	queue_remove(&c->dirty);
	if (c->state != CONN_UP || c->writing)
		return;
	if (c->secure.stream != NULL) {
		link_flush_encrypted(c);
		return;
	}
	while ((n = link_next_batch(c, &chunks)) > 0) {
		const enum status st = link_try_write(c, chunks, n);

		if (st == ST_CLOSED)
			return;
		if (st == ST_AGAIN) {
			link_write_async(c);
			return;
		}
	}
}

enum status link_send_message(struct net_conn *c, const struct dist_message *m)
{
	struct link_parts parts;
	AUTO_BUF control = buf_with_limit(LINK_MESSAGE_MAX);
	AUTO_BUF payload = buf_with_limit(LINK_MESSAGE_MAX);
	enum status st;

	memset(&parts, 0, sizeof parts);
	st = term_encode_bare(m->control, &control);
	if (st == ST_OK && m->payload != NULL)
		st = term_encode_bare(m->payload, &payload);
	if (st == ST_OK && control.len > LINK_CONTROL_MAX)
		st = ST_LIMIT;
	if (st == ST_OK) {
		parts.control = (struct link_chunk){control.base, control.len};
		parts.payload = (struct link_chunk){payload.base, payload.len};
		st = link_out_enqueue(&c->out, LINK_NORMAL, &parts);
	}
	if (st == ST_OK)
		link_schedule_flush(c);
	return st;
}

static void reject_big_integer(struct net *n, uint64_t call_id)
{
	static const char text[] =
	    "integers must fit in 64 bits, with a sign; send a binary instead";
	AUTO_ARENA a = arena_with_limit(4096);
	const struct term *reason = term_tuple2(&a, term_atom(&a, "integer_too_large"),
	                                        term_binary(&a, text, sizeof text - 1));

	if (reason != NULL)
		(void)!net_call_fail(n, call_id, "error", reason);
}

static void dispatch_call(struct net_conn *c, const struct service_result *r)
{
	struct net *n = c->net;
	struct net_call call = {.from = c->peer->name,
	                        .module = r->module,
	                        .function = r->function,
	                        .args = r->args,
	                        .id = r->id};

	if (term_contains_big(call.args))
		reject_big_integer(n, call.id);
	else if (n->ops.on_call != NULL)
		n->ops.on_call(n->ops.arg, &call);
}

/* Decode a message and pass it to the Erlang services, which handle everything except cluster
 * payloads. */
static enum status dispatch_to_services(struct net_conn *c, struct arena *a,
                                        const struct link_body *body)
{
	struct service_result result;
	struct dist_message message;
	enum status st;

	st = link_decode(body, a, &message);
	if (st != ST_OK)
		return st;
	st = services_receive(&c->services, a, &message, ++c->net->last_call_id, &result);
	if (st != ST_OK)
		return st;
	for (size_t i = 0; i < result.n_out; i++) {
		st = link_send_message(c, &result.out[i]);
		if (st != ST_OK)
			return st;
	}
	if (result.event == SERVICE_REPLY)
		net_requests_on_reply(c, result.id, result.result);
	else if (result.event == SERVICE_CALL)
		dispatch_call(c, &result);
	return ST_OK;
}

static void dispatch_message(struct net_conn *c, const struct link_body *body)
{
	struct net *n = c->net;
	const uint8_t *bytes;
	AUTO_ARENA arena = arena_with_limit(SERVICE_ARENA_MAX);
	size_t len;
	enum status st;

	if (!c->peer->member && n->ops.on_nonmember_message != NULL &&
	    dist_decode_member_payload(body, &bytes, &len)) {
		n->ops.on_nonmember_message(n->ops.arg, c->peer->name, bytes, len);
		return;
	}
	if (c->peer->member && dist_decode_member_payload(body, &bytes, &len)) {
		if (n->ops.on_member_message != NULL)
			n->ops.on_member_message(n->ops.arg, c->peer->name, c->epoch, bytes, len);
		return;
	}
	st = dispatch_to_services(c, &arena, body);
	if (st == ST_OK)
		return;
	net_trace(n, "dropped a message from %s: %s", c->peer->name, status_text(st));
	if (st == ST_MALFORMED) {
		net_report_rejection(n, c->peer->name, c->address,
		                     "malformed Erlang distribution message");
		conn_close(c, "malformed message");
	}
}

static void handle_protocol_error(struct net_conn *c, enum status st)
{
	const char *reason = st == ST_LIMIT ? "frame or message exceeds the size limit"
	                                    : "malformed Erlang distribution frame";

	if (st == ST_NOMEM)
		reason = "out of memory";
	net_report_rejection(c->net, c->peer->name, c->address, reason);
	conn_close(c, reason);
}

void link_read(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	const struct link_body *body = NULL;
	enum link_item item;
	enum status st = link_in_feed(&c->in, bytes, len);

	while (st == ST_OK) {
		st = link_in_next(&c->in, &item, &body);
		if (st != ST_OK)
			break;
		if (item == LINK_MESSAGE)
			dispatch_message(c, body);
		if (c->state != CONN_UP)
			return; /* the message handler closed the connection */
	}
	if (st == ST_AGAIN)
		st = link_in_feed_end(&c->in);
	if (st != ST_OK)
		handle_protocol_error(c, st);
}

/* Detect a path MTU black hole and report it once. Small packets get through, but a lost large one
 * blocks all later data, which would otherwise look like a partition. */
static void check_mtu_blackhole(struct net_conn *c)
{
	const struct net_ops *ops = &c->net->ops;
	struct link_tcp_stats path;
	uv_os_fd_t fd;

	if (c->blackhole_reported || !c->peer->member || ops->on_mtu_blackhole == NULL ||
	    uv_fileno((uv_handle_t *)&c->tcp, &fd) != 0)
		return;
	net_socket_path_stats(fd, &path);
	c->blackhole_reported = path.blackhole_size > 0;
	if (c->blackhole_reported)
		ops->on_mtu_blackhole(ops->arg, c->peer->name, path.blackhole_size);
}

/* Decide on a link whose idle timeout has expired. Returns false if it has been closed. */
static bool keep_idle_link(struct net_conn *c, int64_t overdue_ms)
{
	c->stalled = conn_is_acknowledged(c) && peer_report_stall(c->peer);
	if (!c->stalled || overdue_ms >= STALL_GRACE_MS)
		conn_close(c, c->peer->member ? "idle timeout" : "net_tick_timeout");
	return c->state == CONN_UP;
}

int64_t link_tick(struct net_conn *c, int64_t now_ms)
{
	int64_t idle_deadline = c->last_read_ms + idle_timeout_ms(c);
	int64_t tick_at = c->last_write_ms + keepalive_interval_ms(c);

	if (c->peer->member && secure_forbids_plaintext(c, c->peer)) {
		conn_close(c, NET_REASON_PLAINTEXT);
		return INT64_MAX;
	}
	check_mtu_blackhole(c);
	if (now_ms >= idle_deadline && !c->idle_expired) {
		/* This process may have stalled while data arrived. Poll the socket once more
		 * before closing it. */
		c->idle_expired = true;
		return now_ms + 1;
	}
	if (now_ms >= idle_deadline) {
		if (!keep_idle_link(c, now_ms - idle_deadline))
			return INT64_MAX;
		idle_deadline = now_ms + keepalive_interval_ms(c);
	}
	if (c->window_blocked) {
		link_flush(c);
		if (c->state != CONN_UP)
			return INT64_MAX;
	}
	if (now_ms >= tick_at) {
		if (link_out_queued_bytes(&c->out) == 0) {
			link_out_tick(&c->out);
			link_schedule_flush(c);
		}
		c->last_write_ms = now_ms;
		tick_at = now_ms + keepalive_interval_ms(c);
	}
	if (c->window_blocked && now_ms + NET_SEND_WINDOW_POLL_MS < tick_at)
		tick_at = now_ms + NET_SEND_WINDOW_POLL_MS;
	return idle_deadline < tick_at ? idle_deadline : tick_at;
}
