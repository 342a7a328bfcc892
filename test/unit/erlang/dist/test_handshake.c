#include <stdio.h>
#include <string.h>

#include "erlang/dist/handshake.h"
#include "lib/base/cursor.h"
#include "testing.h"

static const struct handshake_params start_a = {.self = "a@host",
                                                .cookie = "secret",
                                                .peer = "b@host",
                                                .creation = 0x0a0a0a0a,
                                                .challenge = 1111};
static const struct handshake_params start_b = {
    .self = "b@host", .cookie = "secret", .creation = 0x0b0b0b0b, .challenge = 2222};

struct pair {
	struct handshake a; /* initiator */
	struct handshake b; /* acceptor */
	struct buf to_a;
	struct buf to_b;
};

static void pair_open(struct pair *p, const char *cookie_b)
{
	struct handshake_params b = start_b;

	b.cookie = cookie_b;
	buf_init(&p->to_a, 4096);
	buf_init(&p->to_b, 4096);
	handshake_connect(&p->a, &start_a, &p->to_b);
	handshake_accept(&p->b, &b);
}

static void pair_close(struct pair *p)
{
	buf_close(&p->to_a);
	buf_close(&p->to_b);
}

/* Remove the first packet from `from` and pass it to h, which appends any reply to `out`. */
static enum status deliver(struct handshake *h, struct buf *from, struct buf *out)
{
	struct cursor c = cursor_of(from->base, from->len);
	const uint8_t *packet = NULL;
	uint8_t copy[HANDSHAKE_PACKET_MAX];
	uint16_t len = 0;

	assert_int_equal(cursor_u16(&c, &len), ST_OK);
	assert_int_equal(cursor_bytes(&c, len, &packet), ST_OK);
	memcpy(copy, packet, len);
	buf_consume(from, 2U + len);
	return handshake_process_packet(h, copy, len, out);
}

/* Run the handshake until both sides have sent their challenge. */
static void pair_challenge(struct pair *p)
{
	assert_int_equal(deliver(&p->b, &p->to_b, &p->to_a), ST_OK);
	assert_int_equal(handshake_decide(&p->b, HANDSHAKE_OK, "b@host", NULL, &p->to_a), ST_OK);
	assert_int_equal(deliver(&p->a, &p->to_a, &p->to_b), ST_OK);
	assert_int_equal(deliver(&p->a, &p->to_a, &p->to_b), ST_OK);
}

static void assert_bytes(const struct buf *b, const void *bytes, size_t len)
{
	assert_int_equal(b->len, len);
	assert_memory_equal(b->base, bytes, len);
}

TEST(handshake_succeeds_with_shared_cookie)
{
	struct pair p;

	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(p.b.state, HANDSHAKE_WAIT_DECISION);
	assert_string_equal(p.b.peer, "a@host");
	assert_int_equal(handshake_decide(&p.b, HANDSHAKE_OK, "b@host", NULL, &p.to_a), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(p.b.state, HANDSHAKE_VERIFIED);
	assert_int_equal(p.to_a.len, 0);
	assert_int_equal(handshake_confirm(&p.b, &p.to_a), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(p.a.state, HANDSHAKE_DONE);
	assert_int_equal(p.b.state, HANDSHAKE_DONE);
	assert_int_equal(p.a.peer_creation, 0x0b0b0b0b);
	assert_int_equal(p.b.peer_creation, 0x0a0a0a0a);
	assert_true(p.a.peer_flags == DIST_FLAGS_SELF);
	pair_close(&p);
}

TEST(offer_of_tls_can_be_accepted_or_ignored)
{
	for (int accepts = 0; accepts < 2; accepts++) {
		const enum handshake_decision decision =
		    accepts ? HANDSHAKE_START_TLS : HANDSHAKE_OK;
		struct handshake_params a = start_a;
		struct pair p;

		pair_open(&p, "secret");
		buf_reset(&p.to_b);
		a.offers_tls = true;
		handshake_connect(&p.a, &a, &p.to_b);
		assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
		assert_true(p.b.is_tls_offered);
		assert_string_equal(p.b.peer, "a@host");
		assert_int_equal(handshake_decide(&p.b, decision, "b@host", NULL, &p.to_a), ST_OK);
		assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
		assert_int_equal(p.a.state,
		                 accepts ? HANDSHAKE_WAIT_TLS : HANDSHAKE_WAIT_CHALLENGE);
		assert_int_equal(p.b.state, accepts ? HANDSHAKE_WAIT_TLS : HANDSHAKE_WAIT_REPLY);
		pair_close(&p);
	}
}

TEST(tls_is_not_started_without_an_offer)
{
	struct pair p;

	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_false(p.b.is_tls_offered);
	assert_int_equal(handshake_decide(&p.b, HANDSHAKE_START_TLS, "b@host", NULL, &p.to_a),
	                 ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_MALFORMED);
	pair_close(&p);
}

/* Compare every byte sent by the initiator with the distribution protocol specification. */
TEST(initiator_sends_expected_bytes)
{
	static const uint8_t name[] = {0,    21,   'N',  0,    0,    0,    0x0d, 0x07,
	                               0xc7, 0x7f, 0xbc, 0x0a, 0x0a, 0x0a, 0x0a, 0,
	                               6,    'a',  '@',  'h',  'o',  's',  't'};
	static const uint8_t ok[] = {'s', 'o', 'k'};
	uint8_t challenge[] = {'N', 0, 0, 0, 0xd, 0x07, 0xc7, 0x7f, 0xbc, 0,   0,   8,  0xae,
	                       1,   2, 3, 4, 0,   6,    'b',  '@',  'h',  'o', 's', 't'};
	uint8_t expected[2 + 1 + 4 + 16] = {0, 21, 'r', 0, 0, 4, 0x57};
	struct handshake h;
	struct buf out;
	uint8_t ack[17] = {'a'};

	buf_init(&out, 4096);
	handshake_connect(&h, &start_a, &out);
	assert_true(DIST_FLAGS_SELF == 0x0d07c77fbcU);
	assert_bytes(&out, name, sizeof name);
	buf_reset(&out);
	assert_int_equal(handshake_process_packet(&h, ok, sizeof ok, &out), ST_OK);
	assert_int_equal(handshake_process_packet(&h, challenge, sizeof challenge, &out), ST_OK);
	assert_int_equal(handshake_digest("secret", 2222, expected + 7), ST_OK);
	assert_bytes(&out, expected, sizeof expected);
	assert_int_equal(handshake_digest("secret", 1111, ack + 1), ST_OK);
	assert_int_equal(handshake_process_packet(&h, ack, sizeof ack, &out), ST_OK);
	assert_int_equal(h.state, HANDSHAKE_DONE);
	buf_close(&out);
}

/* The digest is the MD5 hash of the cookie followed by the challenge in decimal, here
 * md5("monster4711"). */
TEST(the_digest_is_md5_of_cookie_and_decimal_challenge)
{
	static const uint8_t known[16] = {0x6e, 0xba, 0xcd, 0x5d, 0x9d, 0x5f, 0x78, 0x13,
	                                  0x44, 0xfc, 0x06, 0x94, 0xb4, 0x88, 0x1c, 0x2a};
	uint8_t digest[16];

	assert_int_equal(handshake_digest("monster", 4711, digest), ST_OK);
	assert_memory_equal(digest, known, sizeof known);
}

/* OTP 24 and earlier send the old-style name message first, and a complement message later. */
TEST(old_name_message_is_followed_by_complement)
{
	uint8_t name[] = {'n', 0, 5, 0x07, 0xc7, 0x7f, 0xbc, 'o', '@', 'h'};
	static const uint8_t complement[] = {'c', 0, 0, 0, 0x0d, 9, 9, 9, 9};
	uint8_t reply[21] = {'r', 0, 0, 0, 5};
	struct handshake h;
	struct buf out;

	buf_init(&out, 4096);
	handshake_accept(&h, &start_b);
	assert_int_equal(handshake_process_packet(&h, name, sizeof name, &out), ST_OK);
	assert_string_equal(h.peer, "o@h");
	assert_int_equal(handshake_decide(&h, HANDSHAKE_OK, "b@host", NULL, &out), ST_OK);
	assert_int_equal(h.state, HANDSHAKE_WAIT_COMPLEMENT);
	assert_int_equal(handshake_process_packet(&h, complement, sizeof complement, &out), ST_OK);
	assert_int_equal(h.peer_creation, 0x09090909);
	assert_true((h.peer_flags & DFLAG_V4_NC) != 0);
	assert_int_equal(handshake_digest("secret", 2222, reply + 5), ST_OK);
	assert_int_equal(handshake_process_packet(&h, reply, sizeof reply, &out), ST_OK);
	assert_int_equal(h.state, HANDSHAKE_VERIFIED);
	buf_close(&out);
}

TEST(a_node_before_version_6_is_not_allowed)
{
	static const uint8_t name[] = {'n', 0, 5, 0, 0, 0, 4, 'o', '@', 'h'};
	static const uint8_t status_packet[] = "\0\x0csnot_allowed";
	struct handshake h;
	struct buf out;

	buf_init(&out, 4096);
	handshake_accept(&h, &start_b);
	assert_int_equal(handshake_process_packet(&h, name, sizeof name, &out), ST_UNSUPPORTED);
	assert_bytes(&out, status_packet, sizeof status_packet - 1);
	buf_close(&out);
}

/* On a wrong cookie, Erlang closes the connection without a reply. It treats any status sent at
 * this point the same way. */
TEST(wrong_cookie_gets_only_an_error_status)
{
	static const uint8_t status_packet[] = "\0\x0dswrong_cookie";
	struct pair p;

	pair_open(&p, "other");
	pair_challenge(&p);
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_REFUSED);
	assert_string_equal(p.b.error, "wrong cookie");
	assert_bytes(&p.to_a, status_packet, sizeof status_packet - 1);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_REFUSED);
	assert_int_equal(p.a.refusal, REFUSAL_WRONG_COOKIE);
	pair_close(&p);
}

TEST(duplicate_name_is_reported_to_initiator)
{
	struct pair p;

	pair_open(&p, "secret");
	pair_challenge(&p);
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	handshake_reject_duplicate_name(&p.b, &p.to_a);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_REFUSED);
	assert_int_equal(p.a.refusal, REFUSAL_DUPLICATE_NAME);
	pair_close(&p);
}

/* The acceptor must also prove that it knows the cookie. */
TEST(acceptor_with_wrong_digest_is_rejected)
{
	static const uint8_t ack[17] = {'a'};
	struct pair p;

	pair_open(&p, "secret");
	pair_challenge(&p);
	assert_int_equal(handshake_process_packet(&p.a, ack, sizeof ack, &p.to_b), ST_REFUSED);
	pair_close(&p);
}

TEST(acceptor_with_unexpected_name_is_rejected)
{
	struct pair p;

	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(handshake_decide(&p.b, HANDSHAKE_OK, "c@host", NULL, &p.to_a), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_REFUSED);
	pair_close(&p);
}

/* When both nodes connect simultaneously, the acceptor decides which attempt continues. */
TEST(simultaneous_connect_keeps_one_attempt)
{
	struct pair p;

	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(handshake_decide(&p.b, HANDSHAKE_NOK, "b@host", NULL, &p.to_a), ST_EXISTS);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_EXISTS);
	pair_close(&p);
	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(handshake_decide(&p.b, HANDSHAKE_OK_SIMULTANEOUS, "b@host", NULL, &p.to_a),
	                 ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_true(p.a.simultaneous);
	assert_int_equal(p.a.state, HANDSHAKE_WAIT_CHALLENGE);
	pair_close(&p);
}

TEST(initiator_continues_after_alive_status)
{
	struct pair p;

	pair_open(&p, "secret");
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(
	    handshake_decide(&p.b, HANDSHAKE_ALREADY_CONNECTED, "b@host", NULL, &p.to_a), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(deliver(&p.b, &p.to_b, &p.to_a), ST_OK);
	assert_int_equal(deliver(&p.a, &p.to_a, &p.to_b), ST_OK);
	assert_int_equal(p.a.state, HANDSHAKE_WAIT_ACK);
	pair_close(&p);
}

/* `erl -sname undefined` sends only a host name and requests a dynamic node name. */
TEST(unnamed_initiator_gets_dynamic_name)
{
	static const uint8_t name[] = {'N',  0, 0, 0, 0x0f, 0x07, 0xc7, 0x7f,
	                               0xbc, 0, 0, 0, 7,    0,    1,    'h'};
	static const uint8_t named[] = "\0\x14snamed:\0\x07n123@hx\0\0\0\x07";
	struct handshake h;
	struct buf out;

	buf_init(&out, 4096);
	handshake_accept(&h, &start_b);
	assert_int_equal(handshake_process_packet(&h, name, sizeof name, &out), ST_OK);
	assert_true(h.name_requested);
	assert_int_equal(handshake_decide(&h, HANDSHAKE_OK, "b@host", "n123@hx", &out), ST_OK);
	assert_memory_equal(out.base, named, sizeof named - 1);
	assert_string_equal(h.peer, "n123@hx");
	buf_close(&out);
}

TEST(malformed_packets_end_the_handshake_in_every_state)
{
	static const uint8_t packets[][12] = {"", "X", "N123", "n", "s", "sno", "r123", "a", "c1"};

	for (size_t i = 0; i < sizeof packets / sizeof packets[0]; i++) {
		size_t len = strlen((const char *)packets[i]);
		struct handshake h;
		struct buf out;

		buf_init(&out, 4096);
		handshake_accept(&h, &start_b);
		assert_int_not_equal(handshake_process_packet(&h, packets[i], len, &out), ST_OK);
		assert_non_null(h.error);
		handshake_connect(&h, &start_a, &out);
		assert_int_not_equal(handshake_process_packet(&h, packets[i], len, &out), ST_OK);
		assert_int_equal(h.state, HANDSHAKE_FAILED);
		buf_close(&out);
	}
}

TEST(node_names_are_checked)
{
	assert_true(dist_name_valid("erlmcp@10.77.0.1"));
	assert_false(dist_name_valid("erlmcp"));
	assert_false(dist_name_valid("@host"));
	assert_false(dist_name_valid("a@"));
	assert_false(dist_name_valid("a@b@c"));
	assert_false(dist_name_valid("a b@c"));
	assert_false(dist_name_valid("a@b\n"));
	assert_string_equal(dist_name_host("a@b.c"), "b.c");
}
