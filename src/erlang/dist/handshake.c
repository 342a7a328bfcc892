/* Erlang distribution handshake; see handshake.h.
 *
 * The initiator proves its cookie first, so during a rotation it tries the current one and then, at
 * once, the previous one. The cookie changes only with a restart, which also closes every link of
 * the old one. Reloading it would leave ERLANG_COOKIE stale in containers, where the runbooks use
 * it. */
#include "erlang/dist/handshake.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cursor.h"

enum { DIGEST_LEN = 16 };

#define TLS_OFFER  "erlmcp-tls" /* follows the initiator's name */
#define TLS_STATUS "tls"

#define BIT(n) (1U << (n))

static const unsigned allowed_transitions[HANDSHAKE_STATE_COUNT] = {
    [HANDSHAKE_WAIT_NAME] = BIT(HANDSHAKE_WAIT_DECISION) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_DECISION] = BIT(HANDSHAKE_WAIT_ALIVE_REPLY) | BIT(HANDSHAKE_WAIT_COMPLEMENT) |
                                BIT(HANDSHAKE_WAIT_REPLY) | BIT(HANDSHAKE_WAIT_TLS) |
                                BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_ALIVE_REPLY] =
        BIT(HANDSHAKE_WAIT_COMPLEMENT) | BIT(HANDSHAKE_WAIT_REPLY) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_COMPLEMENT] = BIT(HANDSHAKE_WAIT_REPLY) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_REPLY] = BIT(HANDSHAKE_VERIFIED) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_VERIFIED] = BIT(HANDSHAKE_DONE) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_STATUS] =
        BIT(HANDSHAKE_WAIT_CHALLENGE) | BIT(HANDSHAKE_WAIT_TLS) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_CHALLENGE] = BIT(HANDSHAKE_WAIT_ACK) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_ACK] = BIT(HANDSHAKE_DONE) | BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_WAIT_TLS] = BIT(HANDSHAKE_FAILED),
    [HANDSHAKE_DONE] = 0,
    [HANDSHAKE_FAILED] = 0,
};

static void handshake_transition(struct handshake *h, enum handshake_state next)
{
	assert(h->state < HANDSHAKE_STATE_COUNT && (allowed_transitions[h->state] & BIT(next)));
	h->state = next;
}

static enum status fail_handshake(struct handshake *h, enum status st, const char *reason)
{
	handshake_transition(h, HANDSHAKE_FAILED);
	h->error = reason;
	return st;
}

static enum status decline_handshake(struct handshake *h, enum status st, const char *reason)
{
	h->is_declined = true;
	return fail_handshake(h, st, reason);
}

const char *dist_name_host(const char *name)
{
	const char *at = strchr(name, '@');

	return at == NULL ? "" : at + 1;
}

bool dist_name_valid(const char *name)
{
	const char *at = strchr(name, '@');

	if (at == NULL || at == name || at[1] == '\0' || strchr(at + 1, '@') != NULL)
		return false;
	for (const char *c = name; *c != '\0'; c++) {
		if ((unsigned char)*c <= ' ' || *c == 0x7f)
			return false;
	}
	return strlen(name) < DIST_NAME_MAX;
}

enum status handshake_digest(const char *cookie, uint32_t challenge, uint8_t ret[16])
{
	EVP_MD_CTX *ctx = EVP_MD_CTX_new();
	unsigned char digest[EVP_MAX_MD_SIZE];
	unsigned len = 0;
	char text[16];
	int n = snprintf(text, sizeof text, "%u", (unsigned)challenge);
	bool ok;

	if (ctx == NULL)
		return ST_NOMEM;
	ok = EVP_DigestInit_ex(ctx, EVP_md5(), NULL) == 1 &&
	     EVP_DigestUpdate(ctx, cookie, strlen(cookie)) == 1 &&
	     EVP_DigestUpdate(ctx, text, (size_t)n) == 1 &&
	     EVP_DigestFinal_ex(ctx, digest, &len) == 1 && len == DIGEST_LEN;
	EVP_MD_CTX_free(ctx);
	if (!ok)
		return ST_UNSUPPORTED;
	memcpy(ret, digest, DIGEST_LEN);
	return ST_OK;
}

/* Start a packet with a placeholder length. Pass the returned offset to packet_end(), which fills
 * in the length. */
static size_t packet_begin(struct buf *out, char tag)
{
	buf_u16(out, 0);
	buf_u8(out, (uint8_t)tag);
	return out->len;
}

static void packet_end(struct buf *out, size_t begin)
{
	size_t len;

	if (buf_status(out) != ST_OK)
		return;
	len = out->len - begin + 1;
	out->base[begin - 3] = (uint8_t)(len >> 8);
	out->base[begin - 2] = (uint8_t)len;
}

static void handshake_init(struct handshake *h, const struct handshake_params *params)
{
	assert(dist_name_valid(params->self));
	memset(h, 0, sizeof *h);
	snprintf(h->self, sizeof h->self, "%s", params->self);
	h->cookie = params->cookie;
	h->creation = params->creation;
	h->challenge = params->challenge;
}

void handshake_accept(struct handshake *h, const struct handshake_params *params)
{
	handshake_init(h, params);
	h->previous_cookie = params->previous_cookie;
	h->state = HANDSHAKE_WAIT_NAME;
}

void handshake_connect(struct handshake *h, const struct handshake_params *params, struct buf *out)
{
	size_t begin;

	assert(dist_name_valid(params->peer));
	handshake_init(h, params);
	h->state = HANDSHAKE_WAIT_STATUS;
	snprintf(h->peer, sizeof h->peer, "%s", params->peer);
	begin = packet_begin(out, 'N');
	buf_u64(out, DIST_FLAGS_SELF);
	buf_u32(out, h->creation);
	buf_text16(out, h->self);
	h->is_tls_offered = params->offers_tls;
	if (h->is_tls_offered)
		buf_bytes(out, TLS_OFFER, strlen(TLS_OFFER));
	packet_end(out, begin);
}

static void write_status(struct buf *out, const char *text)
{
	size_t begin = packet_begin(out, 's');

	buf_bytes(out, text, strlen(text));
	packet_end(out, begin);
}

static void write_challenge(struct handshake *h, struct buf *out)
{
	size_t begin = packet_begin(out, 'N');

	buf_u64(out, DIST_FLAGS_SELF);
	buf_u32(out, h->challenge);
	buf_u32(out, h->creation);
	buf_text16(out, h->self);
	packet_end(out, begin);
}

/* Parse a version 5 name message, which has no name length and only 32 flag bits. A peer that
 * supports version 6 indicates this in the flags, and sends the remaining flags and its creation
 * later. */
static enum status read_v5_name(struct handshake *h, struct cursor *c)
{
	uint16_t version;
	uint32_t flags;

	if (cursor_u16(c, &version) != ST_OK || cursor_u32(c, &flags) != ST_OK)
		return ST_MALFORMED;
	if (c->left == 0 || c->left >= sizeof h->peer || memchr(c->at, 0, c->left) != NULL)
		return ST_MALFORMED;
	memcpy(h->peer, c->at, c->left);
	h->peer[c->left] = '\0';
	h->peer_flags = flags;
	h->v5_name = true;
	return ST_OK;
}

static bool remaining_equals(const struct cursor *c, const char *text)
{
	return c->left == strlen(text) && memcmp(c->at, text, c->left) == 0;
}

static enum status read_v6_name(struct handshake *h, struct cursor *c)
{
	/* "Any extra data after the node name must be ignored." */
	if (cursor_u64(c, &h->peer_flags) != ST_OK || cursor_u32(c, &h->peer_creation) != ST_OK ||
	    cursor_text16(c, h->peer, sizeof h->peer) != ST_OK)
		return ST_MALFORMED;
	h->is_tls_offered = remaining_equals(c, TLS_OFFER);
	return ST_OK;
}

static bool has_mandatory_flags(uint64_t flags, uint64_t mandatory)
{
	/* DFLAG_MANDATORY_25_DIGEST implies all flags that are mandatory in OTP 25. */
	if (flags & DFLAG_MANDATORY_25_DIGEST)
		flags |= DIST_FLAGS_MANDATORY_25;
	return (flags & mandatory) == mandatory;
}

static enum status read_name(struct handshake *h, struct cursor *c, uint8_t tag, struct buf *out)
{
	enum status st = ST_MALFORMED;

	if (tag == 'N')
		st = read_v6_name(h, c);
	else if (tag == 'n')
		st = read_v5_name(h, c);
	if (st != ST_OK) {
		h->peer[0] = '\0';
		return fail_handshake(h, ST_MALFORMED, "not an Erlang node: name message expected");
	}
	h->name_requested = (h->peer_flags & DFLAG_NAME_ME) != 0 && strchr(h->peer, '@') == NULL;
	if (!h->name_requested && !dist_name_valid(h->peer)) {
		h->peer[0] = '\0';
		return fail_handshake(h, ST_MALFORMED,
		                      "peer's node name is not of the form name@host");
	}
	/* A version 5 name message carries only the low 32 flag bits. */
	if (!has_mandatory_flags(h->peer_flags, h->v5_name ? (uint64_t)DFLAG_HANDSHAKE_23
	                                                   : DIST_FLAGS_MANDATORY_25)) {
		write_status(out, "not_allowed");
		return fail_handshake(h, ST_UNSUPPORTED,
		                      "peer uses a distribution protocol older than OTP 25's");
	}
	handshake_transition(h, HANDSHAKE_WAIT_DECISION);
	return ST_OK;
}

static void begin_challenge(struct handshake *h, struct buf *out)
{
	write_challenge(h, out);
	handshake_transition(h, h->v5_name ? HANDSHAKE_WAIT_COMPLEMENT : HANDSHAKE_WAIT_REPLY);
}

static void write_named_status(struct handshake *h, const char *assigned_name, struct buf *out)
{
	size_t begin = packet_begin(out, 's');

	buf_bytes(out, "named:", 6);
	buf_text16(out, assigned_name);
	buf_u32(out, h->peer_creation);
	packet_end(out, begin);
	snprintf(h->peer, sizeof h->peer, "%s", assigned_name);
}

enum status handshake_decide(struct handshake *h, enum handshake_decision decision,
                             const char *self, const char *assigned_name, struct buf *out)
{
	assert(h->state == HANDSHAKE_WAIT_DECISION);
	assert(dist_name_valid(self));
	snprintf(h->self, sizeof h->self, "%s", self);
	switch (decision) {
	case HANDSHAKE_OK:
		if (h->name_requested && assigned_name != NULL)
			write_named_status(h, assigned_name, out);
		else
			write_status(out, "ok");
		begin_challenge(h, out);
		return ST_OK;
	case HANDSHAKE_OK_SIMULTANEOUS:
		write_status(out, "ok_simultaneous");
		begin_challenge(h, out);
		return ST_OK;
	case HANDSHAKE_ALREADY_CONNECTED:
		write_status(out, "alive");
		handshake_transition(h, HANDSHAKE_WAIT_ALIVE_REPLY);
		return ST_OK;
	case HANDSHAKE_START_TLS:
		write_status(out, TLS_STATUS);
		handshake_transition(h, HANDSHAKE_WAIT_TLS);
		return ST_OK;
	case HANDSHAKE_NOK:
		write_status(out, "nok");
		return decline_handshake(h, ST_EXISTS,
		                         "simultaneous connect: using the other connection");
	case HANDSHAKE_NOT_ALLOWED:
		break;
	}
	write_status(out, "not_allowed");
	return decline_handshake(h, ST_REFUSED, "not allowed");
}

/* Handle the peer's reply to the "alive" status. "true" means that it has lost the old connection
 * and wants to continue with this one. */
static enum status read_alive(struct handshake *h, struct cursor *c, uint8_t tag, struct buf *out)
{
	if (tag != 's' || !remaining_equals(c, "true"))
		return fail_handshake(h, ST_EXISTS, "already connected to this peer");
	begin_challenge(h, out);
	return ST_OK;
}

static enum status read_complement(struct handshake *h, struct cursor *c, uint8_t tag)
{
	uint32_t high;

	if (tag != 'c' || cursor_u32(c, &high) != ST_OK ||
	    cursor_u32(c, &h->peer_creation) != ST_OK)
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: complement expected");
	h->peer_flags |= (uint64_t)high << 32;
	if (!has_mandatory_flags(h->peer_flags, DIST_FLAGS_MANDATORY_25))
		return fail_handshake(h, ST_UNSUPPORTED,
		                      "peer uses a distribution protocol older than OTP 25's");
	handshake_transition(h, HANDSHAKE_WAIT_REPLY);
	return ST_OK;
}

static enum status fail_for_cookie(struct handshake *h)
{
	h->refusal = REFUSAL_WRONG_COOKIE;
	return fail_handshake(h, ST_REFUSED, "wrong cookie");
}

/* Verify the peer's digest of our challenge, using a constant-time comparison. */
static enum status check_digest(struct handshake *h, const uint8_t *peer_digest)
{
	const char *const cookies[] = {h->cookie, h->previous_cookie};
	const size_t n_cookies =
	    h->previous_cookie != NULL && h->previous_cookie[0] != '\0' ? 2 : 1;

	for (size_t i = 0; i < n_cookies; i++) {
		uint8_t digest[DIGEST_LEN];
		const enum status st = handshake_digest(cookies[i], h->challenge, digest);

		if (st != ST_OK)
			return fail_handshake(h, st, "MD5 is not available");
		if (CRYPTO_memcmp(digest, peer_digest, sizeof digest) == 0) {
			h->cookie = cookies[i];
			return ST_OK;
		}
	}
	return fail_for_cookie(h);
}

static enum status write_digest(struct handshake *h, struct buf *out)
{
	uint8_t digest[DIGEST_LEN];
	enum status st = handshake_digest(h->cookie, h->peer_challenge, digest);

	if (st != ST_OK)
		return fail_handshake(h, st, "MD5 is not available");
	buf_bytes(out, digest, sizeof digest);
	return ST_OK;
}

static enum status read_reply(struct handshake *h, struct cursor *c, uint8_t tag, struct buf *out)
{
	const uint8_t *digest;
	enum status st;

	if (tag != 'r' || cursor_u32(c, &h->peer_challenge) != ST_OK ||
	    cursor_bytes(c, DIGEST_LEN, &digest) != ST_OK || c->left != 0)
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: digest expected");
	st = check_digest(h, digest);
	/* Send the reason so that erlmcp peers can report it. Erlang/OTP would just disconnect, and
	 * treats any status here as a disconnect. */
	if (h->refusal != REFUSAL_NONE)
		write_status(out, refusal_to_string(h->refusal));
	if (st != ST_OK)
		return st;
	handshake_transition(h, HANDSHAKE_VERIFIED);
	return ST_OK;
}

void handshake_reject_duplicate_name(struct handshake *h, struct buf *out)
{
	assert(h->state == HANDSHAKE_VERIFIED);
	write_status(out, refusal_to_string(REFUSAL_DUPLICATE_NAME));
	(void)fail_handshake(h, ST_REFUSED, "duplicate node name");
}

enum status handshake_confirm(struct handshake *h, struct buf *out)
{
	size_t begin;
	enum status st;

	assert(h->state == HANDSHAKE_VERIFIED);
	begin = packet_begin(out, 'a');
	st = write_digest(h, out);
	if (st != ST_OK)
		return st;
	packet_end(out, begin);
	handshake_transition(h, HANDSHAKE_DONE);
	return ST_OK;
}

static enum status read_status(struct handshake *h, struct cursor *c, uint8_t tag, struct buf *out)
{
	if (tag != 's')
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: status expected");
	if (remaining_equals(c, "nok"))
		return decline_handshake(h, ST_EXISTS,
		                         "simultaneous connect: using the other connection");
	if (remaining_equals(c, "not_allowed"))
		return fail_handshake(h, ST_REFUSED, "peer does not allow this node to connect");
	if (h->is_tls_offered && remaining_equals(c, TLS_STATUS)) {
		handshake_transition(h, HANDSHAKE_WAIT_TLS);
		return ST_OK;
	}
	if (remaining_equals(c, "alive"))
		write_status(out, "true");
	else if (remaining_equals(c, "ok_simultaneous"))
		h->simultaneous = true;
	else if (!remaining_equals(c, "ok"))
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: unknown status");
	/* "alive" is followed by the challenge alone, without a second status. */
	handshake_transition(h, HANDSHAKE_WAIT_CHALLENGE);
	return ST_OK;
}

static enum status read_challenge(struct handshake *h, struct cursor *c, uint8_t tag,
                                  struct buf *out)
{
	char name[DIST_NAME_MAX];
	size_t begin;
	enum status st;

	if (tag == 'n')
		return fail_handshake(h, ST_UNSUPPORTED,
		                      "peer uses a distribution protocol older than OTP 25's");
	if (tag != 'N' || cursor_u64(c, &h->peer_flags) != ST_OK ||
	    cursor_u32(c, &h->peer_challenge) != ST_OK ||
	    cursor_u32(c, &h->peer_creation) != ST_OK ||
	    cursor_text16(c, name, sizeof name) != ST_OK)
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: challenge expected");
	if (strcmp(name, h->peer) != 0)
		return fail_handshake(h, ST_REFUSED,
		                      "another node is listening at the peer's address");
	if (!has_mandatory_flags(h->peer_flags, DIST_FLAGS_MANDATORY_25))
		return fail_handshake(h, ST_UNSUPPORTED,
		                      "peer uses a distribution protocol older than OTP 25's");
	begin = packet_begin(out, 'r');
	buf_u32(out, h->challenge);
	st = write_digest(h, out);
	if (st != ST_OK)
		return st;
	packet_end(out, begin);
	handshake_transition(h, HANDSHAKE_WAIT_ACK);
	return ST_OK;
}

static enum status fail_for_refusal(struct handshake *h, enum node_refusal refusal)
{
	static const char *const texts[REFUSAL_COUNT] = {
	    [REFUSAL_NONE] = "peer rejected this node",
	    [REFUSAL_WRONG_COOKIE] = "peer rejected this node: wrong cookie",
	    [REFUSAL_DUPLICATE_NAME] =
	        "peer rejected this node: duplicate node name, already in use",
	};

	h->refusal = refusal;
	return fail_handshake(h, ST_REFUSED, texts[refusal]);
}

void handshake_reject_cookie(struct handshake *h, bool is_initiator)
{
	assert(h->state == HANDSHAKE_WAIT_TLS);
	if (is_initiator)
		(void)fail_for_refusal(h, REFUSAL_WRONG_COOKIE);
	else
		(void)fail_for_cookie(h);
}

static enum status read_ack(struct handshake *h, struct cursor *c, uint8_t tag)
{
	const uint8_t *digest;
	enum status st;

	if (tag == 's')
		return fail_for_refusal(h, refusal_from_string(c->at, c->left));
	if (tag != 'a' || cursor_bytes(c, DIGEST_LEN, &digest) != ST_OK || c->left != 0)
		return fail_handshake(h, ST_MALFORMED, "malformed handshake: digest expected");
	st = check_digest(h, digest);
	if (st != ST_OK)
		return st;
	handshake_transition(h, HANDSHAKE_DONE);
	return ST_OK;
}

enum status handshake_process_packet(struct handshake *h, const uint8_t *bytes, size_t len,
                                     struct buf *out)
{
	struct cursor c = cursor_of(bytes, len);
	uint8_t tag;

	if (len > HANDSHAKE_PACKET_MAX || cursor_u8(&c, &tag) != ST_OK)
		return fail_handshake(h, ST_MALFORMED,
		                      "malformed handshake: empty or oversized packet");
	switch (h->state) {
	case HANDSHAKE_WAIT_NAME:
		return read_name(h, &c, tag, out);
	case HANDSHAKE_WAIT_ALIVE_REPLY:
		return read_alive(h, &c, tag, out);
	case HANDSHAKE_WAIT_COMPLEMENT:
		return read_complement(h, &c, tag);
	case HANDSHAKE_WAIT_REPLY:
		return read_reply(h, &c, tag, out);
	case HANDSHAKE_WAIT_STATUS:
		return read_status(h, &c, tag, out);
	case HANDSHAKE_WAIT_CHALLENGE:
		return read_challenge(h, &c, tag, out);
	case HANDSHAKE_WAIT_ACK:
		return read_ack(h, &c, tag);
	case HANDSHAKE_WAIT_DECISION:
	case HANDSHAKE_VERIFIED:
	case HANDSHAKE_WAIT_TLS:
	case HANDSHAKE_DONE:
	case HANDSHAKE_FAILED:
	case HANDSHAKE_STATE_COUNT:
		break;
	}
	return fail_handshake(h, ST_MALFORMED, "malformed handshake: unexpected packet");
}
