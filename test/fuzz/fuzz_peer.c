/* Fuzz the peer channel with a sequence of frames, each preceded by its length in one byte. Every
 * record is also decoded as a directory. The channel belongs to process 1 and has a direct route to
 * process 2. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "replication/replica/peer_channel.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void on_send(void *arg, uint64_t next_hop, const struct peer_frame *frame)
{
	(void)arg;
	assert(next_hop == 2 && frame->chunk.len <= PEER_CHUNK_MAX);
}

static void on_deliver(void *arg, struct ipc_reply *reply)
{
	(void)arg;
	assert(reply->len <= PEER_MESSAGE_MAX && reply->bytes[reply->len] == '\0');
	free(reply);
}

static void receive_frame(struct peer_channel *channel, struct bytes_view record)
{
	struct peer_frame frame;
	struct buf b;

	if (peer_frame_decode(record, &frame) != ST_OK)
		return;
	buf_init(&b, SIZE_MAX);
	peer_frame_encode(&frame, &b);
	assert(b.len == record.len && memcmp(b.base, record.at, b.len) == 0);
	buf_close(&b);
	peer_channel_receive(channel, 2, &frame);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct peer_view view = {.self_id = 1,
	                               .leader_id = 2,
	                               .n = 1,
	                               .peers = {{.raft_id = 2, .process = 2, .connected = true}}};
	struct cursor c = cursor_of(data, size);
	struct peer_routes routes = {0};
	struct peer_channel *channel;
	struct bytes_view record;
	int64_t now_us = 0;
	uint8_t len;

	if (peer_channel_new(&(struct peer_transport){.send = on_send}, &channel) != ST_OK)
		return 0;
	peer_channel_listen(channel, &(struct peer_listener){.deliver = on_deliver});
	while (cursor_u8(&c, &len) == ST_OK && cursor_bytes(&c, len, &record.at) == ST_OK) {
		record.len = len;
		now_us += PEER_PROBE_US / 2;
		peer_routes_update(&routes, &view, now_us);
		peer_channel_step(channel, 1, &routes, now_us);
		if (peer_routes_receive(&routes, 2, record) != ST_OK)
			receive_frame(channel, record);
	}
	peer_channel_free(channel);
	return 0;
}
