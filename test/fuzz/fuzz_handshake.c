/* Fuzz the Erlang distribution handshake as both initiator and acceptor. The peer does not know the
 * cookie, so no input may complete the handshake. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

#include "erlang/dist/handshake.h"
#include "lib/base/buf.h"

enum { OUT_MAX = 64 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Feed packets with 16-bit length prefixes until the input ends or the handshake fails. */
static void feed_packets(struct handshake *h, const uint8_t *data, size_t size, struct buf *out)
{
	size_t at = 0;

	while (size - at >= 2) {
		size_t len = (size_t)data[at] << 8 | data[at + 1];

		at += 2;
		if (len > size - at)
			len = size - at;
		if (handshake_process_packet(h, data + at, len, out) != ST_OK)
			return;
		assert(h->state != HANDSHAKE_DONE);
		at += len;
		if (h->state == HANDSHAKE_WAIT_DECISION) {
			enum handshake_decision decision =
			    len % 2 ? HANDSHAKE_OK : HANDSHAKE_ALREADY_CONNECTED;

			if (h->is_tls_offered)
				decision = HANDSHAKE_START_TLS;
			if (handshake_decide(h, decision, h->self, "given@host", out) != ST_OK)
				return;
		}
	}
}

static void run_handshake(const char *peer, const uint8_t *data, size_t size)
{
	struct handshake_params start = {.self = "erlmcp@10.77.0.1",
	                                 .cookie = "a secret that no input knows",
	                                 .peer = peer,
	                                 .creation = 5,
	                                 .challenge = 0x12345678,
	                                 .offers_tls = true};
	struct handshake h;
	struct buf out;

	buf_init(&out, OUT_MAX);
	if (peer == NULL)
		handshake_accept(&h, &start);
	else
		handshake_connect(&h, &start, &out);
	feed_packets(&h, data, size, &out);
	buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	run_handshake(NULL, data, size);
	run_handshake("erlmcp@10.77.0.2", data, size);
	return 0;
}
