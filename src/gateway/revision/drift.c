#include "gateway/revision/drift.h"

#include <stdio.h>

#include <openssl/hmac.h>

#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "replication/cluster/limits.h"
#include "upstream/reload.h"

enum { GRACE_US = 60000000, PEER_LIFETIME_US = 10000000, DIGEST_BYTES = 8 };

/* What another node process has reported. */
struct drift_peer {
	struct peer_entry entry;
	char node[NODE_NAME_MAX];
	json_t *since_us; /* by upstream, since when its digest has differed; owned */
};

/* The key keeps the digest from being used to test guesses. Returns NULL on failure. */
static json_t *digest_contents(const struct gateway *gw, json_t *contents)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	uint8_t digest[EVP_MAX_MD_SIZE];
	char hex[2 * DIGEST_BYTES + 1];

	buf_printf(&text, "erlmcp: credential files");
	json_write(&text, json_incref(contents));
	if (HMAC(EVP_sha256(), gw->digest_key, sizeof gw->digest_key, text.base, text.len, digest,
	         NULL) == NULL)
		return NULL;
	hex_encode(digest, DIGEST_BYTES, hex);
	return json_string(hex);
}

void drift_write_report(struct credential_drift *drift, const struct gateway *gw, struct buf *ret)
{
	json_auto_t *files = NULL;
	const char *upstream;
	json_t *contents;

	if (gw->config.upstreams == NULL || !gw->digest_key_known)
		return;
	files = upstream_set_credential_files(gw->config.upstreams);
	json_decref(drift->digests);
	drift->digests = json_object();
	json_object_foreach (files, upstream, contents)
		(void)json_object_set_new(drift->digests, upstream, digest_contents(gw, contents));
	if (json_object_size(drift->digests) > 0)
		json_write(ret, json_pack("{s:s?, s:O}", "node", gw->config.node, "digests",
		                          drift->digests));
}

static void release_peer(void *entry)
{
	json_decref(((struct drift_peer *)entry)->since_us);
}

void drift_on_report(struct credential_drift *drift, uint64_t process, struct bytes_view body,
                     int64_t now_us)
{
	struct drift_peer *peer = peer_table_touch(&drift->peers, process, now_us, sizeof *peer);
	json_auto_t *report = json_parse(body);
	json_auto_t *previous = peer->since_us;
	const char *upstream;
	json_t *own;

	peer->entry.release = release_peer;
	peer->since_us = json_object();
	(void)snprintf(peer->node, sizeof peer->node, "%s", json_get_str(report, "node"));
	json_object_foreach (drift->digests, upstream, own) {
		const json_t *other = json_object_get(json_object_get(report, "digests"), upstream);
		json_t *since_us = json_object_get(previous, upstream);

		if (other == NULL || json_equal(own, other) == 1)
			continue;
		(void)json_object_set_new(peer->since_us, upstream,
		                          since_us != NULL ? json_incref(since_us)
		                                           : json_integer(now_us));
	}
}

void drift_describe(const struct credential_drift *drift, int64_t now_us, struct buf *status)
{
	const size_t start = status->len;

	for (const struct drift_peer *p = drift->peers.first; p != NULL; p = p->entry.next) {
		const char *upstream;
		json_t *since_us;

		if (now_us - p->entry.touched_us > PEER_LIFETIME_US)
			continue;
		json_object_foreach (p->since_us, upstream, since_us) {
			if (p->entry.touched_us - json_integer_value(since_us) > GRACE_US)
				buf_printf(status, "%sa credential file of %.64s differs on %s",
				           status->len > 0 ? "; " : "", upstream, p->node);
		}
	}
	if (status->len > start)
		buf_printf(status, ". Install the same file on every node, or use ${secret:NAME}");
}

void drift_close(struct credential_drift *drift)
{
	json_decref(drift->digests);
	peer_table_close(&drift->peers);
}
