#include "node/feature/upstream_oauth/grants.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "auth/identity/tables.h"
#include "auth/upstream_oauth/grant_refresh.h"
#include "auth/upstream_oauth/grant_settings.h"
#include "auth/vault/keyring.h"
#include "gateway/audit/audit.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/http/io/fetch.h"
#include "node/feature/fetch/guard.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/upstream_oauth/clients.h"
#include "node/feature/upstream_oauth/revoker.h"
#include "upstream/auth/token_response.h"
#include "upstream/core/ops.h"
#include "upstream/core/user_credential.h"
#include "upstream/login.h"
#include "upstream/reload.h"

enum {
	REFRESH_WAIT_MS =
	    27000, /* a call outwaits one lost claim and the request that follows it */
	WAIT_MS = 30000,
	PAUSE_MAX_MS = 10000,       /* for which a call waits if the provider asks for that */
	REFRESH_TIMEOUT_MS = 60000, /* a late response may have the only valid refresh token */
	REVOKE_TIMEOUT_MS = 5000,
	MESSAGE_SIZE = 768,
};

static const struct grant_timing timing = {
    .send_ms = 3000, .request_ms = 10000, .claim_ms = 15000, .retry_ms = 1000};

/* The feature's state. */
struct grants {
	struct frontend *frontend;
	struct http_pool *pool; /* NULL once the service has closed */
	struct table_mirror mirror;
	struct queue refreshers;
	struct queue lookups;
	struct queue changes;

	/* Key rotation. */
	struct replica_request reseal;
	char sealing_id[KEYRING_ID_LEN + 1]; /* of the last scan; emptied to repeat it */
	bool has_old_rows;
};

/* Runs the state machine of a grant that is claimed, or that this node has tried to refresh. */
struct refresher {
	struct queue link;
	struct grant_refresh machine;
	struct replica_request table_request;
	struct replica_request extension;
	struct oauth_request request;
	struct http_fetch fetch;
	json_t *grant;          /* decrypted, from the request on; owned */
	struct keyring keyring; /* seals the response, even if the key file is gone by then */
	bool has_configured_client;
	enum oauth_outcome outcome;
	int64_t used_ms;
	int64_t resume_ms; /* until when the provider has asked to wait, or 0 */
	char key[GRANT_KEY_SIZE];
	char subject[MESSAGE_SIZE / 2]; /* for logs and audit records */
};

/* A request for an access token. */
struct lookup {
	struct queue link;
	struct user_credential_request *request;
	struct replica_request read;
	struct refresher *awaited; /* or NULL */
	uint64_t stale;            /* the generation for which it has waited, or 0 */
	enum status refreshed;     /* the outcome of that wait */
	int64_t started_ms;
	int64_t resume_ms; /* that of the refresher for which it has waited */
	bool is_paused;    /* until then */
	char key[GRANT_KEY_SIZE];
};

/* A grants_store() or grants_delete() in progress. */
struct change {
	struct queue link;
	struct replica_request write;
	bool is_delete;
	grants_done_cb done;
	void *arg;
	char key[GRANT_KEY_SIZE];
	char subject[MESSAGE_SIZE / 2];
};

static struct grants *state(void)
{
	return feature_context(&grants_feature)->state;
}

static int64_t monotonic_ms(void)
{
	return frontend_now_us(state()->frontend) / 1000;
}

static void audit(const char *action, const char *via, const char *subject, const char *reason)
{
	gateway_record_change(gateway_of(state()->frontend),
	                      &(struct admin_change){.time_ms = frontend_wall_ms(state()->frontend),
	                                             .action = action,
	                                             .via = via,
	                                             .detail = subject,
	                                             .reason = reason,
	                                             .outcome = reason != NULL ? CALL_OUTCOME_ERROR
	                                                                       : CALL_OUTCOME_OK});
}

static struct bytes_view sealed_of(const struct grant_row *row)
{
	return text_view(row->sealed);
}

/* A grant whose key is merely missing still counts, because the key may return. */
static bool is_usable(const struct grant_row *row, const char *url)
{
	char digest[GRANT_DIGEST_SIZE];

	grant_digest(url, digest);
	return strcmp(digest, row->url_digest) == 0 &&
	       (secrets_keyring() == NULL || !keyring_is_lost(secrets_keyring(), sealed_of(row)));
}

/* Describe the upstream of the row with this key. Returns false if it is gone or has another URL.
 */
static bool find_login(const char *key, const struct grant_row *row, struct upstream_login *ret)
{
	return strlen(key) > GRANT_DIGEST_SIZE &&
	       upstream_set_find_possible_login(gateway_of(state()->frontend)->config.upstreams,
	                                        key + GRANT_DIGEST_SIZE, ret) &&
	       is_usable(row, ret->url);
}

/* Return whether an upstream, current or proposed, may use a row's decrypted grant. */
static bool is_allowed(const struct grant_row *row, const json_t *grant,
                       const struct upstream_login *login)
{
	return grant == NULL || grant_settings_are_allowed(json_object_get(grant, GRANT_SETTINGS),
	                                                   row->issuer, login->url, login->options);
}

/* Return whether a row counts as a connection to an upstream, current or proposed. */
static bool is_connected(const char *key, const struct grant_row *row,
                         const struct upstream_login *login)
{
	json_auto_t *grant = grant_unseal(secrets_keyring(), key, row);

	return is_usable(row, login->url) && is_allowed(row, grant, login);
}

/* Apply the current configuration to a row's decrypted grant. Returns as grant_configure(). */
static bool configure_grant(json_t *grant, const char *key, const struct grant_row *row)
{
	struct upstream_login login;

	return find_login(key, row, &login) && grant_configure(grant, row->issuer, login.options);
}

/* Send an encoded request. Fails if url is NULL. */
static bool send_request(const char *url, enum grant_request kind, struct oauth_request *encoded,
                         struct http_fetch *fetch, void (*on_done)(struct http_fetch *fetch))
{
	struct http_client_request request = {
	    .method = "POST",
	    .url = url,
	    .headers = buf_text(&encoded->headers),
	    .body = buf_view(&encoded->body),
	    .timeout_ms = kind == GRANT_REFRESH ? REFRESH_TIMEOUT_MS : REVOKE_TIMEOUT_MS,
	    .at_most_once = true,
	    .guard = fetch_guard()};
	struct http_pool *pool = state()->pool;

	return url != NULL && pool != NULL &&
	       http_fetch_start(fetch, pool, &request, OAUTH_DOCUMENT_MAX, on_done) == ST_OK;
}

/* Encode a request for a grant, which may be NULL, and send it. */
static bool post(const json_t *grant, enum grant_request kind, struct oauth_request *encoded,
                 struct http_fetch *fetch, void (*on_done)(struct http_fetch *fetch))
{
	return send_request(grant_encode_request(grant, kind, encoded), kind, encoded, fetch,
	                    on_done);
}

/* --- Refreshing ------------------------------------------------------------------------------ */

static void on_response(struct http_fetch *fetch);

static void read_grant(struct lookup *lookup)
{
	lookup->awaited = NULL;
	frontend_table_submit(state()->frontend, &lookup->read,
	                      &(struct table_request){
	                          .table = &grants_table, .action = TABLE_GET, .key = lookup->key});
}

static void finish_refresh(struct refresher *refresher)
{
	const enum status st = refresher->machine.status;

	if (refresher->grant != NULL && st == ST_NOT_FOUND && refresher->outcome == OAUTH_ISSUED)
		/* It was disconnected meanwhile. */
		revoker_add(refresher->key, refresher->machine.request.value);
	if (refresher->grant != NULL && st == ST_NOT_FOUND && refresher->outcome == OAUTH_REFUSED)
		audit("disconnect_account", "refresh", refresher->subject, NULL);
	json_decref(refresher->grant);
	refresher->grant = NULL;
	QUEUE_EACH (struct lookup, lookup, &state()->lookups, link) {
		if (lookup->awaited == refresher) {
			lookup->refreshed = st;
			lookup->resume_ms = refresher->resume_ms;
			read_grant(lookup);
		}
	}
}

static void perform(struct refresher *refresher, enum grant_action action)
{
	struct grant_refresh *machine = &refresher->machine;

	if (action == GRANT_DO_SEND) {
		refresher->outcome = OAUTH_UNAVAILABLE;
		refresher->grant = grant_unseal(secrets_keyring(), refresher->key, &machine->row);
		if (refresher->grant != NULL)
			refresher->keyring = *secrets_keyring();
		refresher->has_configured_client =
		    configure_grant(refresher->grant, refresher->key, &machine->row);
		if (!post(refresher->grant, GRANT_REFRESH, &refresher->request, &refresher->fetch,
		          on_response))
			action = grant_refresh_on_response(machine, OAUTH_UNAVAILABLE, NULL,
			                                   monotonic_ms());
	}
	if (action == GRANT_DO_SUBMIT) {
		struct table_request request = machine->request;

		request.key = refresher->key;
		memcpy(request.user, refresher->key, GRANT_DIGEST_SIZE - 1);
		frontend_table_submit(state()->frontend, &refresher->table_request, &request);
	}
	if (action == GRANT_DO_FINISH)
		finish_refresh(refresher);
	if (action != GRANT_DO_NOTHING)
		refresher->used_ms = monotonic_ms();
}

static const char *describe_consequence(enum oauth_outcome failure)
{
	if (failure == OAUTH_REFUSED)
		return "the provider refuses it, so the user must connect again";
	if (failure == OAUTH_REJECTED)
		return "it is kept, but the user is asked to connect again";
	return "it is kept, and the next call tries again";
}

static void report_outcome(const struct refresher *refresher, const struct oauth_error *error)
{
	const enum oauth_outcome outcome = refresher->outcome;
	struct upstream_login login;

	if (outcome != OAUTH_REFUSED && find_login(refresher->key, &refresher->machine.row, &login))
		(void)snprintf(
		    login.health->request_problem, OAUTH_PROBLEM_SIZE, "%s%s",
		    outcome == OAUTH_ISSUED ? "" : "the latest refresh failed: ", error->detail);
	if (outcome == OAUTH_ISSUED)
		return;
	frontend_log(state()->frontend, LOG_WARNING, "cannot refresh the login of %s: %s; %s",
	             refresher->subject, error->detail, describe_consequence(outcome));
}

static void on_response(struct http_fetch *fetch)
{
	struct refresher *refresher = CONTAINER_OF(fetch, struct refresher, fetch);
	const int64_t wall_ms = frontend_agreed_wall_ms(state()->frontend);
	struct grant_row row = refresher->machine.row;
	struct oauth_response response = oauth_response_of_fetch(&refresher->request, fetch);
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	enum grant_action action;

	if (oauth_request_retry(&refresher->request, &response) &&
	    monotonic_ms() <= refresher->machine.send_by_ms &&
	    send_request(json_opt_str(refresher->grant, "token_endpoint"), GRANT_REFRESH,
	                 &refresher->request, fetch, on_response))
		return;
	if (response.outcome == OAUTH_ISSUED)
		grant_remember_method(refresher->grant, &refresher->request);
	if (response.outcome == OAUTH_ISSUED &&
	    (!grant_set_tokens(refresher->grant, &response, wall_ms, &row) ||
	     grant_seal(&refresher->keyring, refresher->key, &row, refresher->grant, &sealed) !=
	         ST_OK)) {
		json_decref(response.tokens);
		response = oauth_response_missing(OAUTH_TOKEN_TOO_LONG, false);
	}
	/* No operator can repair a client that was registered automatically, or has been replaced.
	 */
	if (response.outcome == OAUTH_BAD_CLIENT && !refresher->has_configured_client &&
	    strstr(response.error.code, "client") != NULL) {
		registered_client_discard(refresher->key + GRANT_DIGEST_SIZE,
		                          json_opt_str(refresher->grant, "client_id"));
		response.outcome = OAUTH_REJECTED;
	}
	row.sealed = buf_text(&sealed);
	refresher->outcome = response.outcome;
	report_outcome(refresher, &response.error);
	http_fetch_close(fetch);
	action =
	    grant_refresh_on_response(&refresher->machine, response.outcome, &row, monotonic_ms());
	refresher->resume_ms = response.wait_ms > 0 ? monotonic_ms() + response.wait_ms : 0;
	grant_refresh_postpone(&refresher->machine, refresher->resume_ms);
	perform(refresher, action);
	json_decref(response.tokens);
}

static void on_extended(struct replica_request *request, const struct ipc_reply *reply)
{
	(void)request;
	(void)reply;
}

static void tick_refresher(struct refresher *refresher)
{
	const struct table_row *stored = table_mirror_find(&state()->mirror, refresher->key, 0);

	if (refresher->extension.id == 0 &&
	    grant_refresh_extends(&refresher->machine, stored, monotonic_ms()))
		frontend_table_submit(state()->frontend, &refresher->extension,
		                      &(struct table_request){.table = &grants_table,
		                                              .action = TABLE_PUT,
		                                              .key = refresher->key,
		                                              .value = stored->value,
		                                              .conditional = true,
		                                              .revision = stored->revision});
	perform(refresher, grant_refresh_tick(&refresher->machine));
}

static void on_table_reply(struct replica_request *request, const struct ipc_reply *reply)
{
	struct refresher *refresher = CONTAINER_OF(request, struct refresher, table_request);
	struct table_row stored;
	const enum status st = frontend_table_result(reply, &stored);

	if (st != ST_CLOSED)
		perform(refresher,
		        grant_refresh_on_row(&refresher->machine, st, &stored, monotonic_ms()));
}

/* Return the refresher of the row with this key, or NULL if the key is too long. */
static struct refresher *get_refresher(struct bytes_view key)
{
	struct queue *refreshers = &state()->refreshers;
	struct refresher *refresher;

	QUEUE_EACH (struct refresher, existing, refreshers, link) {
		if (strlen(existing->key) == key.len && memcmp(existing->key, key.at, key.len) == 0)
			return existing;
	}
	if (key.len >= GRANT_KEY_SIZE)
		return NULL;
	refresher = xcalloc(1, sizeof *refresher);
	memcpy(refresher->key, key.at, key.len);
	refresher->machine.timing = &timing;
	refresher->machine.random.state = frontend_random(state()->frontend);
	refresher->table_request.on_reply = on_table_reply;
	refresher->extension.on_reply = on_extended;
	refresher->used_ms = monotonic_ms();
	queue_push(refreshers, &refresher->link);
	return refresher;
}

static void refresher_free(struct refresher *refresher)
{
	queue_remove(&refresher->link);
	frontend_cancel_request(state()->frontend, &refresher->table_request);
	frontend_cancel_request(state()->frontend, &refresher->extension);
	http_fetch_close(&refresher->fetch);
	oauth_request_close(&refresher->request);
	grant_refresh_close(&refresher->machine);
	json_decref(refresher->grant);
	OPENSSL_cleanse(&refresher->keyring, sizeof refresher->keyring);
	free(refresher);
}

/* Start timing each claim at once, so that no call waits for one that was abandoned long ago. */
static bool on_grant_row(struct table_mirror *mirror, const struct table_row *old,
                         const struct table_row *stored)
{
	const struct keyring *keyring = secrets_keyring();
	struct refresher *refresher = NULL;
	struct grant_row row;
	const bool exists = stored != NULL && grant_row_decode(stored->value, &row);

	(void)mirror;
	(void)old;
	if (keyring == NULL || state()->has_old_rows ||
	    (exists && keyring_find(keyring, sealed_of(&row)) != (int)keyring->sealing))
		state()->sealing_id[0] = '\0';
	if (exists && row.claim != 0 && state()->pool != NULL)
		refresher = get_refresher(stored->key);
	if (refresher != NULL)
		grant_refresh_observe(&refresher->machine, stored, monotonic_ms());
	return true;
}

static bool find_row(const char *key, struct grant_row *ret)
{
	const struct table_row *stored = table_mirror_find(&state()->mirror, key, 0);

	return stored != NULL && grant_row_decode(stored->value, ret);
}

static bool is_obsolete(const struct refresher *refresher)
{
	struct grant_row row;

	return refresher->machine.state == GRANT_IDLE &&
	       monotonic_ms() - refresher->used_ms > timing.retry_ms &&
	       monotonic_ms() >= refresher->resume_ms &&
	       (!find_row(refresher->key, &row) || row.claim == 0);
}

/* --- Access tokens for calls ----------------------------------------------------------------- */

static void cancel_lookup(struct user_credential_request *request)
{
	struct lookup *lookup = request->source_data;

	frontend_cancel_request(state()->frontend, &lookup->read);
	queue_remove(&lookup->link);
	free(lookup);
}

static void complete_lookup(struct lookup *lookup, const char *token, const struct error *error)
{
	struct user_credential_request *request = lookup->request;

	cancel_lookup(request);
	request->done(request, token, error);
}

static const char *explain_failed_lookup(enum status st)
{
	if (st == ST_IO)
		return "the server's login provider is unavailable";
	if (st == ST_UNSUPPORTED)
		return "the gateway's key file lacks the key to decrypt it";
	return status_text(st);
}

static void fail_lookup(struct lookup *lookup, enum status st)
{
	const int64_t wait_ms = lookup->resume_ms - monotonic_ms();
	const bool must_wait = st == ST_IO && wait_ms > 0;
	AUTO_ERROR error = {0};

	if (st == ST_NOT_FOUND)
		(void)error_set(&error, st, "connect your account on the account page");
	else
		(void)error_set(
		    &error, st,
		    "your access token cannot be obtained: %s. Your account is still connected",
		    must_wait ? "the server's login provider asks to wait"
		              : explain_failed_lookup(st));
	if (must_wait)
		error_set_fix(&error, "retry in %" PRId64 " s", (wait_ms + 999) / 1000);
	else if (st != ST_NOT_FOUND)
		error_set_fix(&error, "retry later");
	complete_lookup(lookup, NULL, &error);
}

static void await_refresh(struct lookup *lookup, uint64_t generation)
{
	struct refresher *refresher = get_refresher(text_view(lookup->key));

	if (refresher == NULL) {
		fail_lookup(lookup, ST_NOMEM);
		return;
	}
	(void)snprintf(refresher->subject, sizeof refresher->subject, "%s at %s",
	               lookup->request->user, lookup->request->upstream);
	lookup->awaited = refresher;
	lookup->stale = generation;
	perform(refresher, grant_refresh_start(&refresher->machine, generation, monotonic_ms()));
}

/* Tokens that are newer than those that a lookup has waited for are used whatever this node's wall
 * clock says, so each lookup causes at most one refresh. */
static void use_grant(struct lookup *lookup, const struct grant_row *row, const json_t *grant)
{
	const int64_t wall_ms = frontend_agreed_wall_ms(state()->frontend);
	const char *token = grant_access_token(grant);
	const char *rejected = lookup->request->rejected;
	const bool is_rejected = rejected != NULL && strcmp(rejected, token) == 0;
	const bool is_renewed = lookup->stale != 0 && lookup->stale != row->generation;
	const bool has_failed = lookup->stale == row->generation && lookup->refreshed != ST_OK &&
	                        lookup->refreshed != ST_NOT_FOUND;
	const bool is_refused = has_failed && lookup->refreshed == ST_REFUSED;
	const bool is_current =
	    !is_rejected && wall_ms < (has_failed ? row->expires_ms : row->renew_ms);
	const bool can_wait = lookup->resume_ms > lookup->started_ms &&
	                      lookup->resume_ms <= lookup->started_ms + PAUSE_MAX_MS;

	if (!is_refused && (is_renewed || is_current))
		complete_lookup(lookup, token, NULL);
	else if (has_failed && can_wait)
		lookup->is_paused = true;
	else if (has_failed)
		fail_lookup(lookup, is_refused ? ST_NOT_FOUND : lookup->refreshed);
	else if (!grant_is_refreshable(grant))
		fail_lookup(lookup, ST_NOT_FOUND); /* it is kept, as a 401 can have other causes */
	else
		await_refresh(lookup, row->generation);
}

static void on_grant_read(struct replica_request *read, const struct ipc_reply *reply)
{
	struct lookup *lookup = CONTAINER_OF(read, struct lookup, read);
	struct table_row stored;
	enum status st = frontend_table_result(reply, &stored);
	struct upstream_login login;
	struct grant_row row;
	json_auto_t *grant = NULL;

	if (st == ST_OK && (!grant_row_decode(stored.value, &row) ||
	                    !is_usable(&row, lookup->request->destination)))
		st = ST_NOT_FOUND;
	if (st != ST_OK) {
		fail_lookup(lookup, st);
		return;
	}
	grant = grant_unseal(secrets_keyring(), lookup->key, &row);
	if (grant_access_token(grant) == NULL)
		fail_lookup(lookup, ST_UNSUPPORTED);
	else if (find_login(lookup->key, &row, &login) && is_allowed(&row, grant, &login))
		use_grant(lookup, &row, grant);
	else
		fail_lookup(lookup, ST_NOT_FOUND);
}

/* Each call has its own confirmed read, so a disconnect takes effect on the next call. */
static void start_lookup(struct user_credential_request *request)
{
	struct lookup *lookup = xcalloc(1, sizeof *lookup);

	request->source_data = lookup;
	lookup->request = request;
	lookup->read.on_reply = on_grant_read;
	lookup->started_ms = monotonic_ms();
	queue_push(&state()->lookups, &lookup->link);
	if (state()->pool == NULL)
		fail_lookup(lookup, ST_CLOSED);
	else if (!grant_key(request->user, request->upstream, lookup->key))
		fail_lookup(lookup, ST_INVALID);
	else
		read_grant(lookup);
}

/* --- Storing, deleting and listing ----------------------------------------------------------- */

static enum status send_revocation(const char *key, struct bytes_view value,
                                   struct oauth_request *request, struct http_fetch *fetch,
                                   void (*on_done)(struct http_fetch *fetch))
{
	struct grant_row row;
	json_auto_t *grant =
	    grant_row_decode(value, &row) ? grant_unseal(secrets_keyring(), key, &row) : NULL;
	const char *url;

	if (grant == NULL)
		return ST_UNSUPPORTED;
	(void)configure_grant(grant, key, &row);
	url = json_opt_str(grant, "revocation_endpoint");
	if (url == NULL)
		return ST_NOT_FOUND;
	if (!request->is_retry)
		url = grant_encode_request(grant, GRANT_REVOKE, request);
	return send_request(url, GRANT_REVOKE, request, fetch, on_done) ? ST_OK : ST_NOMEM;
}

static void on_changed(struct replica_request *write, const struct ipc_reply *reply)
{
	struct change *change = CONTAINER_OF(write, struct change, write);
	struct table_row stored;
	const enum status st = frontend_table_result(reply, &stored);
	const bool was_deleted = change->is_delete && st == ST_OK;
	const bool user_was_blocked = !change->is_delete && st == ST_REFUSED;

	if (was_deleted && revoker_could_end_logins(change->key, stored.value))
		frontend_log(
		    state()->frontend, LOG_NOTICE,
		    "the deleted connection of %s is not revoked at its provider, because "
		    "sign-in uses the same application and the user's logins could end too",
		    change->subject);
	else if (was_deleted || user_was_blocked)
		revoker_add(change->key, stored.value);
	if (st != ST_NOT_FOUND)
		audit(change->is_delete ? "disconnect_account" : "connect_account", "http",
		      change->subject, st == ST_OK ? NULL : status_text(st));
	queue_remove(&change->link);
	if (change->done != NULL)
		change->done(change->arg, st);
	free(change);
}

static enum status submit_change(const struct grant_name *name, const struct table_request *request,
                                 grants_done_cb done, void *arg)
{
	struct change *change;

	if (state()->pool == NULL)
		return ST_CLOSED;
	change = xmalloc(sizeof *change);
	*change = (struct change){.write = {.on_reply = on_changed},
	                          .is_delete = request->action == TABLE_DELETE,
	                          .done = done,
	                          .arg = arg};
	(void)snprintf(change->key, sizeof change->key, "%s", request->key);
	(void)snprintf(change->subject, sizeof change->subject, "%s at %s", name->user,
	               name->upstream);
	queue_push(&state()->changes, &change->link);
	frontend_table_submit(state()->frontend, &change->write, request);
	return ST_OK;
}

void grants_store(const struct grant_name *name, const char *issuer, json_t *grant,
                  const struct oauth_response *response, grants_done_cb done, void *arg)
{
	char url_digest[GRANT_DIGEST_SIZE];
	char key[GRANT_KEY_SIZE];
	struct grant_row row = {.generation = frontend_random(state()->frontend) | 1U,
	                        .created_ms = frontend_agreed_wall_ms(state()->frontend),
	                        .url_digest = url_digest,
	                        .issuer = issuer};
	enum status st = grant_key(name->user, name->upstream, key) ? ST_OK : ST_INVALID;
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	grant_digest(name->url, url_digest);
	if (st == ST_OK && !grant_set_tokens(grant, response, row.created_ms, &row))
		st = ST_MALFORMED;
	if (st == ST_OK)
		st = grant_seal(secrets_keyring(), key, &row, grant, &sealed);
	if (st == ST_OK) {
		row.sealed = buf_text(&sealed);
		grant_row_encode(&value, &row);
		st = buf_status(&value);
	}
	if (st == ST_OK)
		st = submit_change(
		    name,
		    table_request_unless_blocked(&(struct table_request){.table = &grants_table,
		                                                         .action = TABLE_PUT,
		                                                         .key = key,
		                                                         .value = buf_view(&value)},
		                                 name->user),
		    done, arg);
	if (st != ST_OK)
		done(arg, st);
}

void grants_delete(const char *user, const char *upstream, grants_done_cb done, void *arg)
{
	char key[GRANT_KEY_SIZE];
	const struct table_request request = {
	    .table = &grants_table, .action = TABLE_DELETE, .key = key};
	const enum status st =
	    grant_key(user, upstream, key)
	        ? submit_change(&(struct grant_name){user, upstream, NULL}, &request, done, arg)
	        : ST_NOT_FOUND;

	if (st != ST_OK && done != NULL)
		done(arg, st);
}

bool grants_exists(const struct grant_name *name)
{
	char key[GRANT_KEY_SIZE];
	struct upstream_login login;
	struct grant_row row;

	return grant_key(name->user, name->upstream, key) && find_row(key, &row) &&
	       is_usable(&row, name->url) && find_login(key, &row, &login) &&
	       is_connected(key, &row, &login);
}

static size_t count_lost_grants(const char *upstream, const struct upstream_set *proposed)
{
	const struct table_mirror *mirror = &state()->mirror;
	struct upstream_login after;
	const bool stays = upstream_set_find_login(proposed, upstream, &after);
	size_t n = 0;

	for (const struct table_row *at = mirror->rows;
	     at != NULL && at < mirror->rows + mirror->n_rows; at++) {
		struct upstream_login before;
		char key[GRANT_KEY_SIZE];
		struct grant_row row;

		(void)snprintf(key, sizeof key, "%.*s", (int)at->key.len, (const char *)at->key.at);
		n += grant_row_decode(at->value, &row) && find_login(key, &row, &before) &&
		     strcmp(before.name, upstream) == 0 && upstream_needs_login(before.provider) &&
		     is_connected(key, &row, &before) &&
		     !(stays && is_connected(key, &row, &after));
	}
	return n;
}

json_t *grants_list(const char *user)
{
	const struct table_mirror *mirror = &state()->mirror;
	char prefix[GRANT_KEY_SIZE];
	size_t first = 0;
	const size_t n =
	    grant_key(user, "", prefix) ? table_mirror_range(mirror, prefix, &first) : 0;
	const size_t prefix_len = strlen(prefix);
	json_t *list = json_array();

	for (size_t i = first; i < first + n; i++) {
		const struct bytes_view key = mirror->rows[i].key;
		struct grant_row row;

		if (grant_row_decode(mirror->rows[i].value, &row))
			(void)json_array_append_new(
			    list, json_pack("{s:s%, s:s, s:I}", "upstream", key.at + prefix_len,
			                    key.len - prefix_len, "issuer", row.issuer,
			                    "created_ms", (json_int_t)row.created_ms));
	}
	return list;
}

/* --- Key rotation ---------------------------------------------------------------------------- */

static void on_resealed(struct replica_request *reseal, const struct ipc_reply *reply)
{
	(void)reseal;
	(void)reply;
	state()->sealing_id[0] = '\0';
}

/* Any claim stays in the row, so that its holder can still commit its result. */
static void reseal_row(const struct keyring *keyring, const struct table_row *stored,
                       struct grant_row row)
{
	char key[GRANT_KEY_SIZE];
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	json_auto_t *grant = NULL;

	(void)snprintf(key, sizeof key, "%.*s", (int)stored->key.len, (const char *)stored->key.at);
	grant = grant_unseal(keyring, key, &row);
	if (grant != NULL && grant_seal(keyring, key, &row, grant, &sealed) == ST_OK) {
		row.sealed = buf_text(&sealed);
		grant_row_encode(&value, &row);
	}
	if (value.len > 0 && buf_status(&value) == ST_OK)
		frontend_table_submit(state()->frontend, &state()->reseal,
		                      &(struct table_request){.table = &grants_table,
		                                              .action = TABLE_PUT,
		                                              .key = key,
		                                              .value = buf_view(&value),
		                                              .conditional = true,
		                                              .revision = stored->revision});
}

bool grants_need_older_key(const struct keyring *keyring)
{
	const struct grants *grants = state();
	const bool is_scanned = strcmp(grants->sealing_id, keyring->keys[keyring->sealing].id) == 0;

	return grants->mirror.lost ||
	       (grants->mirror.n_rows > 0 && (grants->has_old_rows || !is_scanned));
}

/* Seal one of the grants that have an older key again. */
static void advance_rotation(struct grants *grants, const struct keyring *keyring)
{
	const bool had_old_rows = grants->has_old_rows;

	if (keyring == NULL || grants->reseal.id != 0 || !frontend_is_serving(grants->frontend) ||
	    strcmp(grants->sealing_id, keyring->keys[keyring->sealing].id) == 0)
		return;
	memcpy(grants->sealing_id, keyring->keys[keyring->sealing].id, sizeof grants->sealing_id);
	grants->has_old_rows = false;
	for (size_t i = 0; i < grants->mirror.n_rows && grants->reseal.id == 0; i++) {
		struct grant_row row;
		const int key = grant_row_decode(grants->mirror.rows[i].value, &row)
		                    ? keyring_find(keyring, sealed_of(&row))
		                    : -1;

		if (key >= 0 && (size_t)key < keyring->sealing) {
			grants->has_old_rows = true;
			reseal_row(keyring, &grants->mirror.rows[i], row);
		}
	}
	if (had_old_rows && !grants->has_old_rows)
		frontend_log(grants->frontend, LOG_NOTICE,
		             "secrets_key_file: all connected accounts use the new key");
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static enum status open_grants(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct grants *grants = arg;

	grants->frontend = f;
	frontend_mirror_table(f, &grants->mirror);
	revoker_open(f, &grants->mirror, send_revocation);
	return http_pool_open(loop, &grants->pool);
}

static void tick_grants(void *arg)
{
	struct grants *grants = arg;
	struct lookup *first;

	QUEUE_EACH (struct refresher, refresher, &grants->refreshers, link) {
		if (is_obsolete(refresher))
			refresher_free(refresher);
		else
			tick_refresher(refresher);
	}
	QUEUE_EACH (struct lookup, lookup, &grants->lookups, link) {
		if (lookup->awaited != NULL &&
		    monotonic_ms() - lookup->started_ms >= REFRESH_WAIT_MS) {
			lookup->refreshed = ST_IO; /* the old token may still be valid */
			read_grant(lookup);
		} else if (lookup->is_paused && monotonic_ms() >= lookup->resume_ms) {
			lookup->is_paused = false;
			lookup->stale = 0;
			lookup->resume_ms = 0;
			read_grant(lookup);
		}
	}
	revoker_tick();
	advance_rotation(grants, secrets_keyring());
	/* The oldest is first. Failing it may cancel others. */
	while ((first = QUEUE_FIRST(struct lookup, &grants->lookups, link)) != NULL &&
	       first->started_ms + WAIT_MS <= monotonic_ms())
		fail_lookup(first, ST_TIMEOUT);
}

/* Exiting before a new refresh token is committed would lose the grant. */
static void count_refreshes(void *arg, struct drain_status *status)
{
	const struct queue *refreshers = &((struct grants *)arg)->refreshers;

	QUEUE_EACH (struct refresher, refresher, refreshers, link) {
		if (status->calls == 0 && refresher->machine.state >= GRANT_CLAIMING)
			status->calls = 1;
	}
}

static void close_grants(void *arg)
{
	struct grants *grants = arg;
	struct http_pool *pool = grants->pool;
	struct lookup *first;

	grants->pool = NULL;
	while ((first = QUEUE_FIRST(struct lookup, &grants->lookups, link)) != NULL)
		fail_lookup(first, ST_CLOSED);
	QUEUE_EACH (struct change, change, &grants->changes, link) {
		struct replica_request *write = &change->write;

		frontend_cancel_request(grants->frontend, write);
		on_changed(write, &(struct ipc_reply){.st = ST_CLOSED});
	}
	QUEUE_EACH (struct refresher, refresher, &grants->refreshers, link)
		refresher_free(refresher);
	revoker_close();
	http_pool_close(pool);
}

static enum status start_grants(struct feature_context *self)
{
	static const struct user_credential_source source = {start_lookup, cancel_lookup,
	                                                     count_lost_grants};
	static const struct frontend_service_ops service = {.name = "grants",
	                                                    .open = open_grants,
	                                                    .tick = tick_grants,
	                                                    .count_work = count_refreshes,
	                                                    .close = close_grants};
	struct grants *grants = self->state;

	grants->mirror = (struct table_mirror){.table = &grants_table, .on_row = on_grant_row};
	grants->reseal.on_reply = on_resealed;
	queue_init(&grants->refreshers);
	queue_init(&grants->lookups);
	queue_init(&grants->changes);
	if (secrets_are_enabled()) {
		self->host->gateway_config.user_credentials[USER_CREDENTIAL_TOKEN] = &source;
		self->service = (struct frontend_service){&service, grants};
	}
	return ST_OK;
}

static void stop_grants(struct feature_context *self)
{
	struct grants *grants = self->state;

	table_mirror_close(&grants->mirror);
	revoker_free();
}

const struct feature grants_feature = {
    .state_size = sizeof(struct grants), .start = start_grants, .stop = stop_grants};
