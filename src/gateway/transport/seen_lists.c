#include "gateway/transport/seen_lists.h"

#include <stdlib.h>

#include "gateway/catalog/list_version.h"
#include "gateway/core/digest.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/revision/store.h"
#include "gateway/transport/request.h"
#include "lib/base/alloc.h"

/* The prefix of the session keys. One of the names below follows, or the catalog_kind_name() of a
 * list. The value is a u64 cluster ID, a u32 digest and a u64 position. */
#define KEY_PREFIX  MCP_KEY_PREFIX "seen/"
#define INITIAL_KEY "initial"
#define STREAM_KEY  "stream" /* exists once a client without priming events has had a stream */

enum { ALL_KINDS = (1U << CATALOG_KINDS) - 1 };

/* No node is ever at this position. */
static const struct list_version unknown_version = {.position = UINT64_MAX};

static bool is_supported(const struct gateway *gw)
{
	return frontend_state_version(gw->frontend) >= STATE_VERSION_0_12;
}

/* --- Writing --------------------------------------------------------------------------------- */

struct version_write {
	struct state_write write;
	struct gateway *gateway;
	bool supersedes_initial; /* the initial version is wrong if this write fails */
};

static void write_version(struct gateway *gw, const struct session_id *session, const char *name,
                          struct list_version version, bool supersedes_initial);

/* A full store refuses a new key, but accepts another value of the same size. */
static void on_stored(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct version_write *pending = CONTAINER_OF(write, struct version_write, write);
	const bool has_failed = st != ST_OK || reply->result != RESULT_OK;
	const bool is_closing = st == ST_CLOSED || pending->gateway->closing;

	if (has_failed && pending->supersedes_initial && !is_closing)
		write_version(pending->gateway, &write->id, INITIAL_KEY, unknown_version, false);
	free(pending);
}

static void write_version(struct gateway *gw, const struct session_id *session, const char *name,
                          struct list_version version, bool supersedes_initial)
{
	struct version_write *pending = xcalloc(1, sizeof *pending);
	char text[SESSION_KEY_MAX];
	const struct command_key key = {.bytes = (const uint8_t *)text,
	                                .len = upstream_key_name(KEY_PREFIX, name, text)};
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	buf_u64(&value, frontend_cluster_id(gw->frontend));
	buf_u32(&value, version.digest);
	buf_u64(&value, version.position);
	pending->gateway = gw;
	pending->supersedes_initial = supersedes_initial;
	pending->write.id = *session;
	pending->write.done = on_stored;
	state_put(frontend_state(gw->frontend), &pending->write, &key, buf_view(&value));
}

/* --- Reading --------------------------------------------------------------------------------- */

static bool has_key(struct ipc_session stored, const char *name)
{
	return upstream_key_find(stored, KEY_PREFIX, name).revision != 0;
}

static struct list_version load_version(const struct gateway *gw, struct ipc_session stored,
                                        enum catalog_kind kind)
{
	struct ipc_key key = upstream_key_find(stored, KEY_PREFIX, catalog_kind_name(kind));
	struct list_version version;
	uint64_t cluster_id;
	struct cursor value;

	if (key.revision == 0)
		key = upstream_key_find(stored, KEY_PREFIX, INITIAL_KEY);
	value = cursor_of(key.value.at, key.value.len);
	if (cursor_u64(&value, &cluster_id) != ST_OK ||
	    cursor_u32(&value, &version.digest) != ST_OK ||
	    cursor_u64(&value, &version.position) != ST_OK)
		return unknown_version;
	return cluster_id == frontend_cluster_id(gw->frontend) ? version : unknown_version;
}

/* The lists of a client's own instances come from reads, which are as recent as the request. */
static struct list_version current_version(const struct mcp_request *request)
{
	return (struct list_version){.digest =
	                                 list_version_digest(request->gateway, request->caller,
	                                                     request_endpoint_name(request)),
	                             .position = request->changes_position};
}

static bool is_current(const struct mcp_request *request, struct list_version seen, uint32_t digest)
{
	const struct gateway *gw = request->gateway;

	return seen.digest == digest &&
	       list_version_covers_instances(
	           gw, seen, &request->session.id,
	           gateway_principal_digest(gw, request->caller->principal));
}

/* --- Events ---------------------------------------------------------------------------------- */

void seen_lists_on_initialize(const struct mcp_request *request, const struct session_id *session,
                              enum mcp_version version)
{
	if (is_supported(request->gateway) && !mcp_supports_priming(version))
		write_version(request->gateway, session, INITIAL_KEY, current_version(request),
		              false);
}

static bool is_recorded(const struct mcp_request *request)
{
	if (!is_supported(request->gateway) || !request->has_session_id || request->legacy_sse)
		return false;
	return !mcp_supports_priming(request->session.version) ||
	       has_key(*request->stored, INITIAL_KEY);
}

void seen_lists_on_list(const struct mcp_request *request, enum catalog_kind kind,
                        bool is_first_page)
{
	struct list_version seen;
	struct list_version served;
	bool is_known;

	if (!is_recorded(request))
		return;
	seen = load_version(request->gateway, *request->stored, kind);
	served = current_version(request);
	is_known = seen.position != unknown_version.position;
	if (is_current(request, seen, served.digest))
		return;
	if (!is_first_page && !is_known)
		return;
	/* The client has pages of two versions if the list has changed since its first page. */
	write_version(request->gateway, &request->session.id, catalog_kind_name(kind),
	              is_first_page ? served : unknown_version, is_known);
}

/* A client without priming events is always notified, because that is how it learns its
 * reconnection delay. Any other is notified of a revision that is newer than its session. */
static unsigned on_first_stream(const struct mcp_request *request, struct ipc_session stored)
{
	struct gateway *gw = request->gateway;
	const bool is_primed = mcp_supports_priming(request->session.version);
	const bool is_notified = !is_primed || revision_replaced_index(gw) >= stored.epoch_index;

	if (is_supported(gw))
		write_version(gw, &request->session.id, is_primed ? INITIAL_KEY : STREAM_KEY,
		              is_notified ? unknown_version : current_version(request), false);
	return is_notified ? ALL_KINDS : 0;
}

unsigned seen_lists_on_stream(const struct mcp_request *request, struct ipc_session stored)
{
	const bool is_primed = mcp_supports_priming(request->session.version);
	unsigned changed = 0;
	uint32_t digest;

	if (!has_key(stored, is_primed ? INITIAL_KEY : STREAM_KEY))
		return on_first_stream(request, stored);
	digest = current_version(request).digest;
	for (enum catalog_kind kind = 0; kind < CATALOG_KINDS; kind++) {
		if (!is_current(request, load_version(request->gateway, stored, kind), digest))
			changed |= 1U << kind;
	}
	return changed;
}
