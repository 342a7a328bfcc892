/* TLS on distribution connections, in one of two ways.
 *
 * With certificates, every connection begins with mutual TLS, as with `erl -proto_dist inet_tls`.
 * Nothing else is accepted, so a peer needs both a certificate and the cookie.
 *
 * Without them, a connection begins in plain text, because an Erlang node would take a TLS record
 * for an incomplete packet and wait. Unless it connects over loopback, the initiator offers TLS
 * with its name (dist/handshake.h), and the key is derived from the cookie (lib/net/tls_psk.h).
 * Anyone on the path can remove that offer, so net_ops.requires_encryption decides whether a
 * connection may continue without TLS.
 *
 * Either way, the TLS handshake is part of CONN_HANDSHAKE. A complete distribution handshake
 * follows it, whose packets then have a 4-byte length, so nothing that was sent in plain text is
 * trusted. Steps of incoming handshakes are paced, because this loop also carries the heartbeats.
 *
 * A liveness connection (liveness.c) carries no data and does not use TLS. Its one packet is
 * derived from the keys of its link. */
#include <stdio.h>
#include <string.h>

#include "erlang/net/internal.h"

/* Encrypted output is at most one flight of the handshake, or about LINK_WRITE_MAX bytes. */
enum { OUTPUT_MAX = 128 * 1024, REASON_MAX = 200 };

/* A fatal handshake_failure alert (RFC 8446, 6), by which a peer without TLS learns of the
 * mismatch. */
static const uint8_t failure_alert[] = {TLS_RECORD_ALERT, 3, 3, 0, 2, 2, 40};

static int64_t precise_now_us(void)
{
	return (int64_t)(uv_hrtime() / 1000);
}

static void report_failure(struct net_conn *c, const char *node, const char *reason)
{
	const struct net_ops *ops = &c->net->ops;

	net_report_rejection(c->net, node, c->address, reason);
	if (ops->on_tls_failure != NULL)
		ops->on_tls_failure(ops->arg, node, c->address, reason);
}

void secure_report_failure(struct net_conn *c, const char *reason)
{
	report_failure(c, c->peer != NULL ? c->peer->name : c->handshake.peer, reason);
}

static void reject(struct net_conn *c, const char *reason)
{
	secure_report_failure(c, reason);
	conn_close(c, reason);
}

static void send_failure_alert(struct net_conn *c)
{
	uint8_t alert[sizeof failure_alert];
	const uv_buf_t bytes = uv_buf_init((char *)alert, sizeof alert);

	memcpy(alert, failure_alert, sizeof alert);
	(void)uv_try_write((uv_stream_t *)&c->tcp, &bytes,
	                   1); /* the connection is about to close */
}

/* On a node without certificates, a peer that has them reveals it with its first byte. */
static void read_plaintext(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	if (c->bytes_in == 0 && (bytes[0] == TLS_RECORD_HANDSHAKE || bytes[0] == TLS_RECORD_ALERT))
		reject(c,
		       "TLS mismatch: the peer uses TLS with certificates, and this node has none. "
		       "Set dist_tls_cert_file, dist_tls_key_file and dist_tls_ca_file");
	else
		conn_deliver(c, bytes, len);
}

bool secure_is_exposed(const struct net_conn *c)
{
	return c->secure.stream == NULL && !address_is_loopback(&c->remote);
}

bool secure_forbids_plaintext(struct net_conn *c, const struct net_peer *peer)
{
	const struct net_ops *ops = &c->net->ops;

	if (!secure_is_exposed(c) || ops->requires_encryption == NULL ||
	    !ops->requires_encryption(ops->arg, peer->member))
		return false;
	report_failure(c, peer->name, NET_REASON_PLAINTEXT);
	return true;
}

void secure_reject_plaintext(struct net_conn *c)
{
	send_failure_alert(c);
	reject(c, "TLS mismatch: this node requires TLS with certificates, and the peer has none. "
	          "Configure dist_tls_* there, or -proto_dist inet_tls");
}

static void on_written(uv_write_t *req, int status)
{
	struct net_conn *c = req->data;

	c->writing = false;
	buf_close(&c->secure.sending);
	if (c->state == CONN_CLOSED)
		return;
	if (status != 0)
		conn_close(c, uv_strerror(status));
	else if (secure_flush(c))
		link_flush(c);
}

bool secure_flush(struct net_conn *c)
{
	struct secure_conn *s = &c->secure;
	uv_buf_t bytes = uv_buf_init((char *)s->output.base, (unsigned)s->output.len);
	int rc;

	if (c->writing || bytes.len == 0)
		return true;
	rc = uv_try_write((uv_stream_t *)&c->tcp, &bytes, 1);
	if (rc == (int)bytes.len) {
		buf_reset(&s->output);
		return true;
	}
	if (rc >= 0 || rc == UV_EAGAIN) {
		const unsigned sent = rc > 0 ? (unsigned)rc : 0;

		bytes = uv_buf_init(bytes.base + sent, (unsigned)bytes.len - sent);
		s->sending = s->output;
		buf_init(&s->output, OUTPUT_MAX);
		rc = uv_write(&c->write, (uv_stream_t *)&c->tcp, &bytes, 1, on_written);
	}
	c->writing = rc == 0;
	if (rc != 0)
		conn_close(c, uv_strerror(rc));
	return rc == 0;
}

static const char *failure_hint(const struct net_conn *c, const char *error)
{
	if (c->state == CONN_UP || c->net->config.tls == NULL)
		return "";
	return strstr(error, "alert") != NULL ? ". The peer rejected this side's certificate"
	                                      : ". Check the peer's certificate and CA";
}

static void fail_stream(struct net_conn *c, enum status st)
{
	const char *error = tls_stream_error(c->secure.stream);
	char reason[REASON_MAX];
	uv_buf_t alert = uv_buf_init((char *)c->secure.output.base, (unsigned)c->secure.output.len);

	if (st == ST_CLOSED) {
		conn_on_read_error(c, UV_EOF);
		return;
	}
	if (!c->writing && alert.len > 0)
		(void)uv_try_write((uv_stream_t *)&c->tcp, &alert, 1);
	if (tls_stream_secrets_differ(c->secure.stream)) {
		conn_reject_cookie(c);
		return;
	}
	(void)snprintf(reason, sizeof reason, "TLS %s: %.80s%s",
	               c->state == CONN_UP ? "failed" : "handshake failed", error,
	               failure_hint(c, error));
	reject(c, reason);
}

/* Deliver all complete records of the stream's input. */
static void decrypt_input(struct net_conn *c)
{
	__attribute__((uninitialized)) uint8_t plain[TLS_RECORD_MAX]; /* too large to clear */
	enum status st = ST_OK;
	size_t len;

	while (c->state != CONN_CLOSED &&
	       (st = tls_stream_read(c->secure.stream, plain, sizeof plain, &len)) == ST_OK)
		conn_deliver(c, plain, len);
	if (c->state == CONN_CLOSED)
		return;
	if (st == ST_AGAIN)
		(void)secure_flush(c);
	else
		fail_stream(c, st);
}

static void continue_handshake(struct net_conn *c)
{
	const enum status st = tls_stream_handshake(c->secure.stream);

	if (st != ST_OK && st != ST_AGAIN) {
		fail_stream(c, st);
		return;
	}
	if (!secure_flush(c) || st == ST_AGAIN)
		return;
	conn_handshake_start(c);
	decrypt_input(c);
}

/* Closes c and returns false on failure. */
static bool create_stream(struct net_conn *c)
{
	struct tls_context *certificates = c->net->config.tls;
	const char *host = c->outgoing ? dist_name_host(c->peer->name) : NULL;
	struct secure_conn *s = &c->secure;

	buf_init(&s->output, OUTPUT_MAX);
	if (certificates != NULL)
		s->stream = tls_stream_on_buffers(certificates, host, &s->output);
	else
		s->stream = tls_stream_with_secret(
		    c->handshake.cookie, c->handshake.previous_cookie, c->outgoing, &s->output);
	if (s->stream == NULL)
		conn_close(c, "cannot set up TLS for this host name");
	return s->stream != NULL;
}

void secure_connect(struct net_conn *c)
{
	conn_arm_handshake_timeout(c);
	if (create_stream(c))
		continue_handshake(c);
}

bool secure_is_handshaking(const struct net_conn *c)
{
	return c->secure.stream != NULL && !tls_stream_is_established(c->secure.stream);
}

/* Keep the bytes of an incoming handshake, and read no more until the pacer admits them. */
static void defer_handshake(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	struct net *n = c->net;

	buf_init(&c->secure.deferred, NET_READ_MAX);
	buf_bytes(&c->secure.deferred, bytes, len);
	if (buf_status(&c->secure.deferred) != ST_OK) {
		conn_close(c, "out of memory");
		return;
	}
	(void)uv_read_stop((uv_stream_t *)&c->tcp);
	handshake_pacer_push(&n->pacer, &c->secure.link, address_network(&c->remote),
	                     c->secure.stream != NULL);
	net_wake_at(n, net_now(n));
}

void secure_read(struct net_conn *c, const uint8_t *bytes, size_t len)
{
	const bool expects_tls =
	    c->net->config.tls != NULL || c->handshake.state == HANDSHAKE_WAIT_TLS;

	if (c->secure.stream == NULL && !expects_tls) {
		read_plaintext(c, bytes, len);
	} else if (c->secure.stream == NULL &&
	           (c->packets.len > 0 || bytes[0] != TLS_RECORD_HANDSHAKE)) {
		conn_handshake_read(c, bytes, len); /* accepts only a liveness packet */
	} else if (c->secure.stream == NULL || (!c->outgoing && secure_is_handshaking(c))) {
		defer_handshake(c, bytes, len);
	} else {
		tls_stream_feed(c->secure.stream, bytes, len);
		if (secure_is_handshaking(c))
			continue_handshake(c);
		else
			decrypt_input(c);
	}
}

static void resume_handshake(struct net_conn *c)
{
	if (c->secure.stream == NULL) {
		/* An Erlang node loads its TLS modules during its first handshake. */
		c->deadline_ms = c->since_ms + NET_FOREIGN_HANDSHAKE_MS;
		if (!create_stream(c))
			return;
	}
	tls_stream_feed(c->secure.stream, c->secure.deferred.base, c->secure.deferred.len);
	continue_handshake(c);
	buf_close(&c->secure.deferred);
	if (c->state != CONN_CLOSED && conn_resume_reading(c) != ST_OK)
		conn_close(c, "connection lost during the handshake");
}

int64_t secure_tick(struct net *n)
{
	int64_t now_us = precise_now_us();
	struct queue *link;
	int64_t delay_ms;

	while ((link = handshake_pacer_pop(&n->pacer, now_us)) != NULL) {
		const int64_t start_us = now_us;

		resume_handshake(CONTAINER_OF(link, struct net_conn, secure.link));
		now_us = precise_now_us();
		handshake_pacer_charge(&n->pacer, start_us, now_us);
	}
	delay_ms = handshake_pacer_delay_ms(&n->pacer, now_us);
	return delay_ms < 0 ? INT64_MAX : net_now(n) + delay_ms;
}

void secure_close(struct net_conn *c)
{
	tls_stream_free(c->secure.stream);
	buf_close(&c->secure.deferred);
	buf_close(&c->secure.output);
	buf_close(&c->secure.sending);
}
