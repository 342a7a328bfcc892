#include "gateway/core/config_drift.h"

#include <string.h>

#include "gateway/frontend/internal.h"

enum {
	ANNOUNCE_INTERVAL_US = 1000000,
	DIGEST_LIFETIME_US = 5000000, /* a peer that is silent for this long is not compared */
};

static struct config_difference *find_difference(struct config_drift *d, uint64_t process)
{
	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		if (d->differences[i].process == process)
			return &d->differences[i];
	}
	return NULL;
}

bool config_drift_record(struct config_drift *d, uint64_t from,
                         const uint8_t digest[CONFIG_DIGEST_BYTES], int64_t now_us)
{
	struct config_difference *peer = find_difference(d, from);

	if (memcmp(digest, d->digest, CONFIG_DIGEST_BYTES) == 0) {
		if (peer != NULL)
			peer->process = 0;
		return false;
	}
	if (peer == NULL)
		peer = find_difference(d, 0);
	if (peer != NULL)
		*peer = (struct config_difference){
		    from, peer->process == 0 ? now_us : peer->since_us, now_us};
	return true;
}

bool config_drift_is_overdue(struct config_drift *d, int64_t now_us)
{
	bool overdue = false;

	for (size_t i = 0; i < MEMBERS_MAX; i++) {
		struct config_difference *peer = &d->differences[i];

		if (now_us - peer->seen_us > DIGEST_LIFETIME_US)
			peer->process = 0;
		overdue = overdue ||
		          (peer->process != 0 && peer->seen_us - peer->since_us >= d->grace_us);
	}
	return overdue;
}

/* A node without configuration only replies, so that a cluster without any sends no messages. */
static bool is_configured(const struct config_drift *d)
{
	static const uint8_t none[CONFIG_DIGEST_BYTES] = {0};

	return memcmp(d->digest, none, sizeof none) != 0;
}

/* A lost message is replaced by the next one. */
static void send_digest(const struct config_drift *d, struct frontend *f, uint64_t process)
{
	(void)!frontend_peer_send(f, process, (struct bytes_view){&d->message_type, 1},
	                          (struct bytes_view){d->digest, CONFIG_DIGEST_BYTES});
}

void config_drift_on_message(struct config_drift *d, struct frontend *f, uint64_t from,
                             struct bytes_view message)
{
	if (message.len == 1 + CONFIG_DIGEST_BYTES &&
	    config_drift_record(d, from, message.at + 1, frontend_now_us(f)) && !is_configured(d))
		send_digest(d, f, from);
}

void config_drift_announce(struct config_drift *d, struct frontend *f)
{
	const int64_t now_us = frontend_now_us(f);
	uint64_t peers[MEMBERS_MAX];

	if (!is_configured(d) || now_us - d->announced_us < ANNOUNCE_INTERVAL_US)
		return;
	d->announced_us = now_us;
	for (size_t n = frontend_peer_list(f, peers, MEMBERS_MAX); n > 0; n--)
		send_digest(d, f, peers[n - 1]);
}
