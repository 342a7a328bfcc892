/* The store has no condition that spans two keys, so a write takes three steps: read the placement
 * and the record, replace that revision of the record, and read both again. A former owner's write
 * fails if its successor has written in between, and is not confirmed if the placement has changed.
 * Every confirmed record is therefore seen by the next owner. */
#include "gateway/placement/instance_record.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/placement.h"
#include "lib/base/alloc.h"
#include "upstream/upstream.h"

/* Prefix of the session key. The upstream's name follows it, and the value is [EPOCH, RECORD]. */
#define RECORD_KEY_PREFIX MCP_KEY_PREFIX "record/"

struct record_write {
	struct replica_request read;
	struct state_write write;
	struct gateway *gateway;
	struct placement_key key;
	struct session_id session;
};

json_t *instance_record_find(struct ipc_session session, const struct provider *provider,
                             uint64_t epoch)
{
	const struct ipc_key key =
	    upstream_key_find(session, RECORD_KEY_PREFIX, provider->affinity->name);
	json_auto_t *stored = NULL;
	json_t *value;

	if (key.revision == 0)
		return epoch == 0 ? json_object() : NULL;
	stored = rpc_load(key.value.at, key.value.len);
	value = json_array_get(stored, 1);
	if (!json_is_object(value) ||
	    (epoch != 0 && (uint64_t)json_integer_value(json_array_get(stored, 0)) != epoch))
		value = NULL;
	json_incref(value);
	return value;
}

void instance_record_clear(struct instance_record *record)
{
	json_decref(record->value);
	*record = (struct instance_record){.value = NULL};
}

json_t *instance_record_load(void *gateway, struct provider *p, const struct affinity_key *owner)
{
	const struct placement_key key = placement_key_of_instance(p, owner);
	const struct instance_record *record = placement_record(gateway, &key, NULL);

	return record == NULL ? NULL : record->value;
}

/* --- Sessions without an owner --------------------------------------------------------------- */

static bool has_active_owner(const struct gateway *gw, struct ipc_session session,
                             const struct provider *provider)
{
	const struct placement_owner owner = placement_stored_owner(&session, NULL, provider);
	json_auto_t *own_record = instance_record_find(session, provider, owner.epoch);
	const bool has_written = own_record != NULL;

	return has_written && frontend_process_is_available(gw->frontend, owner.process);
}

json_t *instance_record_find_orphans(struct gateway *gw, struct ipc_session session)
{
	const size_t skip = sizeof RECORD_KEY_PREFIX - 1;
	json_t *orphans = json_object();
	struct ipc_key key;

	for (struct ipc_session keys = session; ipc_next_key(&keys, &key);) {
		const struct provider *provider;
		char name[SESSION_KEY_MAX];

		if (key.name.len <= skip || memcmp(key.name.at, RECORD_KEY_PREFIX, skip) != 0)
			continue;
		(void)snprintf(name, sizeof name, "%.*s", (int)(key.name.len - skip),
		               (const char *)key.name.at + skip);
		provider = placement_find_provider(gw, name);
		if (provider != NULL && !has_active_owner(gw, session, provider))
			(void)json_object_set_new(orphans, name,
			                          instance_record_find(session, provider, 0));
	}
	return orphans;
}

void instance_record_end_orphans(struct gateway *gw, json_t *orphans)
{
	const char *name;
	json_t *record;

	json_object_foreach (orphans, name, record) {
		struct provider *provider = gw->closing ? NULL : placement_find_provider(gw, name);

		if (provider != NULL)
			upstream_end_recorded_session(provider, record);
	}
}

/* --- Writing --------------------------------------------------------------------------------- */

/* committed is borrowed, and NULL unless st is ST_OK. */
static void finish(struct record_write *w, const json_t *committed, enum status st)
{
	/* At shutdown, placements and instances are being freed. */
	if (st != ST_CLOSED && !w->gateway->closing) {
		struct instance_record *record = placement_record(w->gateway, &w->key, NULL);

		if (record != NULL)
			record->storing = false;
		upstream_record_stored(w->key.provider, &w->key.affinity, committed, st);
	}
	free(w);
}

static void read_record(struct record_write *w)
{
	frontend_read_session(w->gateway->frontend, &w->read, &w->session, MCP_KEY_PREFIX, 0);
}

static void on_written(struct state_write *write, enum status st, const struct store_reply *reply)
{
	struct record_write *w = CONTAINER_OF(write, struct record_write, write);

	if (st != ST_OK || w->gateway->closing) {
		finish(w, NULL, st);
	} else if (reply->result == RESULT_OK || reply->result == RESULT_CONFLICT ||
	           reply->result == RESULT_NOT_FOUND) {
		read_record(w);
	} else {
		gateway_log_warning(w->gateway, w->key.provider, "cannot replicate a session",
		                    store_result_text(reply->result));
		finish(w, NULL, ST_LIMIT);
	}
}

static void write_record(struct record_write *w, const struct instance_record *record,
                         struct ipc_session session)
{
	const char *upstream = w->key.provider->affinity->name;
	const uint64_t revision = upstream_key_find(session, RECORD_KEY_PREFIX, upstream).revision;
	char name[SESSION_KEY_MAX];
	const struct command_key key = {.bytes = (const uint8_t *)name,
	                                .len = upstream_key_name(RECORD_KEY_PREFIX, upstream, name),
	                                .conditional = true,
	                                .expected = revision};
	json_auto_t *stored = json_pack("[I, O]", (json_int_t)record->epoch, record->value);
	AUTO_BUF text = buf_with_limit(INLINE_VALUE_MAX);

	rpc_put_value(&text, stored);
	w->write = (struct state_write){.id = w->session, .done = on_written};
	if (stored != NULL && buf_status(&text) == ST_OK)
		state_put(frontend_state(w->gateway->frontend), &w->write, &key, buf_view(&text));
	else
		finish(w, NULL, ST_NOMEM);
}

static void on_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct record_write *w = CONTAINER_OF(read, struct record_write, read);
	const struct instance_record *record = NULL;
	struct ipc_session session;
	json_auto_t *stored = NULL;

	if (reply->outcome == IPC_DONE && !w->gateway->closing &&
	    ipc_decode_session(reply, &session) == ST_OK)
		record = placement_record(w->gateway, &w->key, &session);
	if (record == NULL || record->value == NULL) {
		finish(w, NULL, reply->outcome == IPC_REJECTED ? reply->st : ST_AGAIN);
		return;
	}
	stored = instance_record_find(session, w->key.provider, record->epoch);
	if (json_equal(stored, record->value) == 1)
		finish(w, stored, ST_OK);
	else
		write_record(w, record, session);
}

bool instance_record_store(void *gateway, struct provider *p, const struct affinity_key *owner,
                           json_t *value)
{
	struct gateway *gw = gateway;
	const struct placement_key key = placement_key_of_instance(p, owner);
	struct instance_record *record = gw->closing ? NULL : placement_record(gw, &key, NULL);
	struct record_write *w;

	if (record == NULL)
		return false;
	json_incref(value);
	json_decref(record->value);
	record->value = value;
	if (record->storing)
		return true; /* that write continues until the latest value is stored */
	w = xcalloc(1, sizeof *w);
	*w = (struct record_write){
	    .read.on_reply = on_read, .gateway = gw, .key = key, .session = record->session};
	record->storing = true;
	read_record(w);
	return true;
}
