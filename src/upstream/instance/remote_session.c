/* After an error that could mean a lost session, erlmcp first sends ping. It replaces the
 * session only if that fails while a new session works. A mutating call that may have run is not
 * resent.
 *
 * A session ID, and the cookies that follow a session, can each have up to 16 KiB. Both are
 * redacted from errors and log messages. On an instance that users share, responses to calls
 * cannot add cookies.
 *
 * A session is left to expire instead of being deleted if it has no owner when the client's
 * session times out, or if it needs a user's credentials and the new owner has not used it. On
 * the single loopback node of `erlmcp serve` or `erlmcp stdio`, all sessions end with the node. */
#include "upstream/instance/remote_session.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "auth/vault/keyring.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "mcp/client/client.h"
#include "mcp/headers.h"
#include "mcp/protocol.h"
#include "mcp/skill.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/instance/handover.h"
#include "upstream/instance/schedule.h"
#include "upstream/instance/state.h"
#include "upstream/transport/http.h"
#include "upstream/transport/transport.h"

enum {
	RETRY_MS = 1000,    /* delay before a failed write is repeated */
	RETRY_BUSY_MS = 50, /* with calls in flight; less than a tick */
	/* Without a quorum for this long, the instance may have a new owner. */
	STREAM_RELEASE_MS = 2000,
	/* Calls wait for each write, and some load balancers change a cookie in every response. */
	COOKIE_INTERVAL_MS = 500,
	COOKIE_BYTES_MAX = 16384, /* a larger jar is not recorded */
};

/* Below the limit of mcp_client_read_own_id(), and thus of 2^53. */
#define LAST_ID_MAX ((json_int_t)1 << 48)

/* A "shared" instance and a spare belong to this node alone. */
static bool is_placed(const struct instance *inst)
{
	return inst->upstream->set->ops.load_record != NULL &&
	       (inst->role == INSTANCE_ASSIGNED ||
	        inst->upstream->config->scope == UPSTREAM_SCOPE_CLUSTER);
}

static struct mcp_http *http_of(const struct instance *inst)
{
	return transport_http_state(inst->transport);
}

static void replace(json_t **slot, json_t *value)
{
	json_decref(*slot);
	*slot = value;
}

static const struct keyring *keyring_of(const struct instance *inst)
{
	const struct upstream_set_ops *ops = &inst->upstream->set->ops;

	return ops->keyring == NULL ? NULL : ops->keyring();
}

/* With an unkeyed digest of a stored secret, a backup could be used to test guesses of it. The
 * oldest key is the one that a rotation does not change. */
static bool digest_settings(const struct instance *inst, const char *text, unsigned char *ret)
{
	if (!inst->upstream->config->needs_secret)
		return EVP_Digest(text, strlen(text), ret, NULL, EVP_sha256(), NULL) == 1;
	return keyring_of(inst) != NULL &&
	       keyring_derive(keyring_of(inst), 0, KEYRING_BINDING("upstream session", text),
	                      ret) == ST_OK;
}

/* Any change of the entry ends its sessions, as it does in a reload. The result is empty on
 * failure. */
static void compute_identity(const struct instance *inst, char ret[REMOTE_SESSION_IDENTITY_SIZE])
{
	const struct upstream *up = inst->upstream;
	json_auto_t *settings = up->config->url == NULL
	                            ? NULL
	                            : json_pack("[s, O, O?]", up->config->url, up->config->entry,
	                                        instance_get_owner(inst).user_values);
	char *text = settings == NULL ? NULL : json_dumps(settings, JSON_COMPACT | JSON_SORT_KEYS);
	unsigned char hash[EVP_MAX_MD_SIZE];

	ret[0] = '\0';
	if (text != NULL && digest_settings(inst, text, hash))
		hex_encode(hash, REMOTE_SESSION_IDENTITY_SIZE / 2, ret);
	free(text);
}

static bool has_identity(const json_t *session, const char *identity)
{
	return identity[0] != '\0' && strcmp(json_opt_str(session, "identity"), identity) == 0;
}

/* --- Cookies --------------------------------------------------------------------------------- */

#define COOKIE_BINDING(session) \
	KEYRING_BINDING("cookies", json_opt_str(session, "identity"), json_opt_str(session, "id"))

/* Return a new jar with the cookies in a record that has a valid session. It is empty if there are
 * none, or if this node lacks the key. */
static json_t *unseal_cookies(const struct instance *inst, const json_t *record)
{
	const json_t *sealed = json_object_get(record, "cookies");
	json_t *jar = NULL;
	AUTO_BUF text = buf_with_limit(COOKIE_BYTES_MAX);

	if (keyring_unseal(keyring_of(inst), COOKIE_BINDING(json_object_get(record, "session")),
	                   (struct bytes_view){(const uint8_t *)json_string_value(sealed),
	                                       json_string_length(sealed)},
	                   &text) == ST_OK)
		jar = json_parse(buf_view(&text));
	return jar != NULL ? jar : json_object();
}

static bool cookies_are_due(const struct instance *inst)
{
	const struct remote_session *remote = &inst->remote;

	return remote->session != NULL && !remote->unsaved && keyring_of(inst) != NULL &&
	       json_object_size(remote->cookies) + json_object_size(remote->saved_cookies) > 0 &&
	       upstream_set_now_ms(inst->upstream->set) - remote->sealed_ms >= COOKIE_INTERVAL_MS &&
	       json_equal(remote->cookies, remote->saved_cookies) != 1;
}

/* Return "cookies" for the next record as a new reference, or NULL. */
static json_t *seal_cookies(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;
	json_t *result = NULL;
	AUTO_BUF sealed = buf_with_limit(KEYRING_SEALED_LEN(COOKIE_BYTES_MAX));
	char *text;

	if (remote->session == NULL)
		return NULL;
	if (keyring_of(inst) == NULL &&
	    remote->session == json_object_get(remote->record, "session"))
		return json_incref(json_object_get(remote->record, "cookies"));
	replace(&remote->saved_cookies, json_copy(remote->cookies));
	if (json_object_size(remote->cookies) == 0)
		return NULL;
	remote->sealed_ms = upstream_set_now_ms(inst->upstream->set);
	text = json_dumps(remote->cookies, JSON_COMPACT);
	if (text != NULL && keyring_seal(keyring_of(inst), COOKIE_BINDING(remote->session),
	                                 text_view(text), &sealed) == ST_OK)
		result = json_string(buf_text(&sealed));
	free(text);
	return result;
}

/* --- The record ------------------------------------------------------------------------------ */

static bool is_header_value(const char *text)
{
	return text != NULL && text[0] != '\0' && mcp_header_value_is_safe(text);
}

static bool has_valid_session(const json_t *record)
{
	const json_t *session = json_object_get(record, "session");
	const json_int_t last_id = json_get_int(record, "lastId");

	return last_id > 0 && last_id < LAST_ID_MAX && json_opt_str(session, "identity") != NULL &&
	       is_header_value(json_opt_str(session, "id")) &&
	       is_header_value(json_opt_str(session, "version"));
}

bool remote_session_exists(struct upstream *up, const struct affinity_key *key)
{
	const struct upstream_set_ops *ops = &up->set->ops;

	return ops->load_record != NULL &&
	       has_valid_session(ops->load_record(ops->arg, &up->provider, key));
}

void remote_session_load(struct instance *inst)
{
	struct upstream *up = inst->upstream;
	const struct upstream_set_ops *ops = &up->set->ops;
	struct remote_session *remote = &inst->remote;
	json_t *session;

	if (!is_placed(inst) || remote->record != NULL)
		return;
	remote->record = json_incref(ops->load_record(ops->arg, &up->provider, &inst->owner));
	session = json_object_get(remote->record, "session");
	if (has_valid_session(remote->record)) {
		remote->session = json_incref(session);
		replace(&remote->cookies, unseal_cookies(inst, remote->record));
		remote->last_id = (uint64_t)json_get_int(remote->record, "lastId");
		remote->is_pinged = json_get_bool(remote->record, "pinged");
		remote->is_unattended = true;
		inst->has_state = true;
		if (inst->identity == NULL)
			inst->identity = json_incref(json_object_get(remote->record, "user"));
	}
	inst->state_lost = !upstream_config_is_shared(up->config) &&
	                   (session != remote->session || json_get_bool(remote->record, "lost"));
}

static void submit_record(struct instance *inst)
{
	struct upstream *up = inst->upstream;
	const struct upstream_set_ops *ops = &up->set->ops;
	struct remote_session *remote = &inst->remote;

	remote->unsaved = true;
	remote->rejected = false;
	remote->retry_ms = 0;
	if (!ops->store_record(ops->arg, &up->provider, &inst->owner, remote->record))
		remote->retry_ms = upstream_set_now_ms(up->set) + RETRY_MS;
}

/* A notice that is part of a held result has not reached the client yet. */
static bool has_held_result(const struct instance *inst)
{
	QUEUE_EACH (struct upstream_call, call, &inst->calls, link) {
		if (call->result != NULL)
			return true;
	}
	return false;
}

/* A renewed token causes no write, and calls with alternating tokens do not hold each other up. */
static bool user_is_due(const struct instance *inst)
{
	static const char *const members[] = {"user", "groups", "scopes"};
	const json_t *recorded = json_object_get(inst->remote.record, "user");
	const json_t *current = handover_get_identity(inst);

	if (current == recorded || !queue_empty(&inst->calls))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(members); i++) {
		const json_t *was = json_object_get(recorded, members[i]);
		const json_t *is = json_object_get(current, members[i]);

		if (was != is && json_equal(was, is) != 1)
			return true;
	}
	return (json_opt_str(recorded, "login_id") == NULL) !=
	       (json_opt_str(current, "login_id") == NULL);
}

/* Submit a new record if the current one is out of date. An instance with neither a session nor a
 * record needs none, because its next owner then assumes that state was lost. */
static void update_record(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;
	const bool was_lost = json_get_bool(remote->record, "lost");
	const bool has_other_state = remote->phase == REMOTE_SESSION_OPEN &&
	                             remote->session == NULL &&
	                             transport_has_state(inst->transport);
	const bool lost =
	    inst->state_lost || has_other_state || (was_lost && has_held_result(inst));
	const json_int_t last_id = remote->session == NULL ? 0 : (json_int_t)remote->last_id;
	const bool has_same_flags =
	    lost == was_lost && remote->is_pinged == json_get_bool(remote->record, "pinged");

	if (remote->session == NULL && remote->record == NULL)
		return;
	if (remote->session == json_object_get(remote->record, "session") && has_same_flags &&
	    last_id == json_get_int(remote->record, "lastId") && !cookies_are_due(inst) &&
	    !user_is_due(inst))
		return;
	replace(&remote->record,
	        json_pack("{s:O*, s:I, s:b, s:o*, s:O*}", "session", remote->session, "lastId",
	                  last_id, "lost", lost, "cookies", seal_cookies(inst), "user",
	                  handover_get_identity(inst)));
	if (remote->is_pinged)
		(void)json_object_set_new(remote->record, "pinged", json_true());
	if (remote->session != NULL && inst->principal != NULL)
		(void)json_object_set_new(remote->record, "client", json_string(inst->principal));
	submit_record(inst);
}

static void send_delete_request(struct instance *inst)
{
	transport_http_send_delete(inst->upstream->set, inst->remote.delete_request);
	replace(&inst->remote.delete_request, NULL);
}

bool remote_session_on_stored(struct instance *inst, const json_t *record, enum status st)
{
	if (!inst->remote.unsaved)
		return false;
	if (st == ST_OK && json_equal(record, inst->remote.record) == 1) {
		inst->remote.unsaved = false;
		send_delete_request(inst);
	} else {
		const bool urgent = st != ST_LIMIT && !queue_empty(&inst->calls);

		inst->remote.rejected = st == ST_LIMIT;
		inst->remote.retry_ms =
		    upstream_set_now_ms(inst->upstream->set) + (urgent ? RETRY_BUSY_MS : RETRY_MS);
	}
	return true;
}

/* --- Starting and stopping ------------------------------------------------------------------- */

struct mcp_http_session remote_session_get(const struct instance *inst)
{
	return (struct mcp_http_session){.id = json_opt_str(inst->remote.session, "id"),
	                                 .version = json_opt_str(inst->remote.session, "version"),
	                                 .cookies = inst->remote.cookies};
}

bool remote_session_is_current(const struct instance *inst)
{
	char identity[REMOTE_SESSION_IDENTITY_SIZE];

	compute_identity(inst, identity);
	return inst->remote.session != NULL && has_identity(inst->remote.session, identity);
}

uint64_t remote_session_start(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;
	uint64_t used_id;

	if (inst->upstream->config->scope == UPSTREAM_SCOPE_CLUSTER)
		remote_session_load(inst);
	compute_identity(inst, remote->identity);
	remote->is_unattended = false;
	remote->ping_due_ms = upstream_set_now_ms(inst->upstream->set);
	remote->serving_ms = upstream_set_now_ms(inst->upstream->set);
	if (remote->cookies == NULL || remote->session == NULL ||
	    !has_identity(remote->session, remote->identity))
		replace(&remote->cookies, json_object());
	if (remote->session == NULL)
		return 0;
	if (!has_identity(remote->session, remote->identity)) {
		replace(&remote->session, NULL);
		inst->state_lost = !upstream_config_is_shared(inst->upstream->config);
		inst->has_state = false;
		return 0;
	}
	used_id = remote->last_id;
	remote->last_id += REMOTE_SESSION_ID_BLOCK;
	remote->phase = REMOTE_SESSION_RESERVING;
	update_record(inst);
	return used_id;
}

bool remote_session_on_ready(struct instance *inst, const json_t *result)
{
	static const char *const lists[] = {"tools", "resources", "prompts"};
	struct remote_session *remote = &inst->remote;

	if (remote->phase == REMOTE_SESSION_PROBING) {
		remote->phase = REMOTE_SESSION_OPEN;
		remote->continued = true;
		return false;
	}
	replace(&remote->capabilities, json_object());
	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		if (json_object_get(json_object_get(result, "capabilities"), lists[i]) != NULL)
			(void)json_object_set_new(remote->capabilities, lists[i], json_object());
	}
	if (skill_extension_is_declared(json_object_get(result, "capabilities")))
		(void)json_object_set_new(remote->capabilities, "extensions",
		                          json_pack("{s:{}}", MCP_META("skills")));
	return true;
}

void remote_session_on_request_failed(struct instance *inst)
{
	inst->remote.keep = inst->remote.phase == REMOTE_SESSION_PROBING;
}

bool remote_session_defer_probe(struct instance *inst)
{
	const bool is_awaited =
	    !queue_empty(&inst->calls) || json_object_size(inst->subscriptions) > 0;

	if (!inst->remote.is_unprompted || instance_is_ready(inst) || is_awaited)
		return false;
	inst->remote.keep = true;
	return true;
}

/* The record is not changed until there is a new session. If the upstream has only rejected this
 * node's credentials, another node can then still continue the old one. */
bool remote_session_on_close(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;

	remote->keep = remote->session != NULL && mcp_http_get_session(http_of(inst)).id != NULL;
	if (remote->keep || remote_session_defer_probe(inst))
		return false;
	replace(&remote->session, NULL);
	return remote->phase == REMOTE_SESSION_PROBING;
}

/* Drop the session, and prepare its deletion unless the settings that it needs are gone. */
static void abandon_session(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;

	if (http_of(inst) != NULL) {
		replace(&remote->delete_request, transport_http_prepare_delete(inst->transport));
		mcp_http_forget_session(http_of(inst));
	} else if (remote_session_is_current(inst)) {
		replace(&remote->delete_request,
		        transport_http_prepare_delete_recorded(
		            inst->upstream, instance_get_owner(inst), remote_session_get(inst)));
	}
	replace(&remote->session, NULL);
}

/* Return whether the instance is stopping for a reason that says nothing about its session. The
 * upstream's timeout may expire before the transport gives up on an unreachable server. An instance
 * that awaits a probe has been stopped once already, and kept its session then. */
static bool may_be_intact(const struct instance *inst)
{
	if (inst->remote.keep || inst->state == INSTANCE_AWAITING_PROBE)
		return true;
	return inst->remote.phase == REMOTE_SESSION_PROBING && http_of(inst) != NULL &&
	       mcp_http_is_retrying(http_of(inst));
}

bool remote_session_stop(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;
	const bool lives_on =
	    remote->session != NULL && (may_be_intact(inst) || instance_is_released(inst));

	remote->phase = REMOTE_SESSION_NONE;
	remote->keep = remote->continued = remote->is_unprompted = false;
	if (lives_on && http_of(inst) != NULL)
		mcp_http_forget_session(http_of(inst));
	if (instance_is_released(inst)) {
		remote_session_free(remote);
	} else if (remote->session != NULL && !lives_on) {
		abandon_session(inst);
		inst->state_lost =
		    inst->state_lost ||
		    (inst->has_state && !upstream_config_is_shared(inst->upstream->config));
		update_record(inst);
	}
	if (!lives_on)
		replace(&remote->cookies, NULL);
	return lives_on;
}

void remote_session_end(struct instance *inst)
{
	/* An open transport deletes a session that is not recorded, after the last call. */
	if (inst->remote.phase == REMOTE_SESSION_OPEN)
		replace(&inst->remote.session, NULL);
	else if (inst->remote.session != NULL)
		abandon_session(inst);
	send_delete_request(inst);
}

void remote_session_end_recorded(struct upstream *up, const json_t *record)
{
	struct instance stopped = {.upstream = up, .role = INSTANCE_ASSIGNED};

	if (!has_valid_session(record))
		return;
	stopped.remote.session = json_incref(json_object_get(record, "session"));
	stopped.remote.cookies = unseal_cookies(&stopped, record);
	abandon_session(&stopped);
	send_delete_request(&stopped);
	json_decref(stopped.remote.cookies);
}

void remote_session_free(struct remote_session *remote)
{
	json_decref(remote->record);
	json_decref(remote->session);
	json_decref(remote->capabilities);
	json_decref(remote->cookies);
	json_decref(remote->saved_cookies);
	json_decref(remote->delete_request);
	*remote = (struct remote_session){.phase = REMOTE_SESSION_NONE};
}

/* --- Calls ----------------------------------------------------------------------------------- */

/* Adopt the session of a completed handshake. Its next owner will not send
 * notifications/initialized, so this waits until the upstream has received that. */
static void open_session(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;
	struct mcp_http_session session = {.id = NULL};

	if (http_of(inst) != NULL)
		session = mcp_http_get_session(http_of(inst));
	if (session.id != NULL && session.version == NULL)
		return;
	if (session.id != NULL)
		remote->session = json_pack("{s:s, s:s, s:s, s:O}", "identity", remote->identity,
		                            "id", session.id, "version", session.version,
		                            "capabilities", remote->capabilities);
	remote->last_id = 0;
	remote->phase = REMOTE_SESSION_OPEN;
}

static void refresh_record(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;

	if (instance_is_released(inst) || !instance_is_ready(inst))
		return;
	if (remote->phase == REMOTE_SESSION_NONE)
		open_session(inst);
	if (remote->phase != REMOTE_SESSION_OPEN)
		return;
	/* The margin is for requests other than calls, which do not wait for the record. */
	while (mcp_client_last_id(inst->client) + REMOTE_SESSION_ID_BLOCK / 2 > remote->last_id)
		remote->last_id += REMOTE_SESSION_ID_BLOCK;
	update_record(inst);
}

bool remote_session_is_pending(const struct instance *inst)
{
	const struct remote_session *remote = &inst->remote;

	/* A node's shared session is never recorded, so its phase does not advance. */
	if (inst->upstream->config->scope == UPSTREAM_SCOPE_NODE)
		return false;
	return (http_of(inst) != NULL || remote->record != NULL) &&
	       (remote->phase != REMOTE_SESSION_OPEN || remote->unsaved);
}

bool remote_session_holds_call(struct instance *inst)
{
	if (!is_placed(inst))
		return false;
	refresh_record(inst);
	inst->remote.has_waiting = inst->remote.has_waiting || remote_session_is_pending(inst);
	return remote_session_is_pending(inst);
}

bool remote_session_advance(struct instance *inst)
{
	struct remote_session *remote = &inst->remote;

	if (!is_placed(inst))
		return false;
	if (remote->phase == REMOTE_SESSION_RESERVING && !remote->unsaved &&
	    !instance_is_released(inst)) {
		json_auto_t *result = json_pack("{s:O*}", "capabilities",
		                                json_object_get(remote->session, "capabilities"));

		remote->phase = REMOTE_SESSION_PROBING;
		mcp_client_resume(inst->client, upstream_set_now_ms(inst->upstream->set), result);
		return true;
	}
	refresh_record(inst);
	return false;
}

void remote_session_tick(struct instance *inst, int64_t now_ms)
{
	struct remote_session *remote = &inst->remote;

	if (remote->unsaved && remote->retry_ms != 0 && now_ms >= remote->retry_ms &&
	    !instance_is_released(inst))
		submit_record(inst);
	if (remote->session == NULL || http_of(inst) == NULL)
		return;
	if (inst->upstream->set->serving_ms > remote->serving_ms)
		remote->serving_ms = inst->upstream->set->serving_ms;
	if (now_ms - remote->serving_ms < STREAM_RELEASE_MS)
		remote->has_released_stream = false;
	else if (!remote->has_released_stream)
		remote->has_released_stream = schedule_take_release(inst);
	mcp_http_set_listening(http_of(inst),
	                       !instance_is_released(inst) && !remote->has_released_stream);
}
