#include "node/feature/upstream_oauth/clients.h"

#include <string.h>

#include "auth/oauth_client/code_flow.h"
#include "auth/upstream_oauth/discovery.h"
#include "auth/vault/keyring.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/json_text.h"
#include "node/feature/fetch/guard.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "replication/table/list.h"
#include "upstream/auth/token_response.h"
#include "upstream/login.h"

#define BINDING(upstream) KEYRING_BINDING("registration", upstream)

enum {
	CHECK_INTERVAL_MS = 10 * 60 * 1000,
	REPLACE_AFTER_MS =
	    3600 * 1000,    /* the least age of a client that is replaced on suspicion */
	ROW_MAX = 60 << 10, /* fits the most scopes, and any client that fits into a cookie */
};

/* The issuer is not part of the key in upstream_clients_table, or an upstream could fill the table
 * by changing it. */

struct registered_clients {
	struct frontend *frontend;
	struct http_pool *pool;
	struct table_mirror mirror;
	struct queue lookups; /* oldest first */
	struct replica_request discard;
};

static struct registered_clients *state(void)
{
	return feature_context(&registered_clients_feature)->state;
}

/* Returns a new reference, or NULL. After its key is retired, a registration is simply repeated. */
static json_t *load_registration(const char *upstream)
{
	const struct table_row *row = table_mirror_find(&state()->mirror, upstream, 0);
	json_t *registration = NULL;
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	if (row != NULL &&
	    keyring_unseal(secrets_keyring(), BINDING(upstream), row->value, &plain) == ST_OK)
		registration = json_parse(buf_view(&plain));
	return registration;
}

static bool has_client_id(const json_t *registration, const char *id)
{
	return id != NULL && oauth_lists(json_object_get(registration, "client"), "client_id", id);
}

static void finish_lookup(struct client_lookup *lookup)
{
	lookup->done(lookup, json_object_get(lookup->registration, "client"));
}

/* body may be NULL after an error. */
static void post(struct client_lookup *lookup, const char *endpoint, const char *headers,
                 const char *body, void (*on_done)(struct http_fetch *fetch))
{
	const struct http_client_request request = {
	    .method = "POST",
	    .url = json_opt_str(lookup->discovery->server, endpoint),
	    .headers = headers,
	    .body = {(const uint8_t *)body, body == NULL ? 0 : strlen(body)},
	    .at_most_once = true,
	    .guard = fetch_guard()};

	if (body != NULL && http_fetch_start(&lookup->fetch, state()->pool, &request,
	                                     OAUTH_DOCUMENT_MAX, on_done) == ST_OK)
		return;
	oauth_error_set(&lookup->error, "the request cannot be encoded", NULL, NULL);
	lookup->done(lookup, NULL);
}

/* Read the response, without any tokens, and store its error in the lookup. */
static struct oauth_response read_error(struct client_lookup *lookup)
{
	const struct http_fetch *fetch = &lookup->fetch;
	const struct oauth_response response = oauth_response_of_fetch(&lookup->probe, fetch);

	lookup->error = response.error;
	json_decref(response.tokens);
	return (struct oauth_response){.outcome = response.outcome, .error = response.error};
}

/* --- Registering ------------------------------------------------------------------------------ */

/* The client works even if it could not be stored, or if another node's has replaced it. */
static void on_stored(struct replica_request *write, const struct ipc_reply *reply)
{
	if (reply->st != ST_CLOSED)
		finish_lookup(CONTAINER_OF(write, struct client_lookup, write));
}

static void store_registration(struct client_lookup *lookup)
{
	AUTO_BUF sealed = buf_with_limit(ROW_MAX);
	AUTO_BUF plain = buf_with_limit(SIZE_MAX);

	json_write(&plain, json_incref(lookup->registration));
	lookup->write.on_reply = on_stored;
	if (buf_status(&plain) == ST_OK &&
	    keyring_seal(secrets_keyring(), BINDING(lookup->upstream), buf_view(&plain), &sealed) ==
	        ST_OK)
		frontend_table_submit(state()->frontend, &lookup->write,
		                      &(struct table_request){.table = &upstream_clients_table,
		                                              .action = TABLE_PUT,
		                                              .key = lookup->upstream,
		                                              .value = buf_view(&sealed)});
	else
		finish_lookup(lookup);
}

static void register_client(struct client_lookup *lookup, bool may_be_public);

/* If the server registers no new client, any that has not been rejected is still worth trying. */
static void on_registered(struct http_fetch *fetch)
{
	struct client_lookup *lookup = CONTAINER_OF(fetch, struct client_lookup, fetch);
	json_t *registration = registration_read_response(
	    lookup->discovery, lookup->request, fetch->code, buf_view(&fetch->body),
	    frontend_agreed_wall_ms(state()->frontend));

	if (registration != NULL) {
		json_decref(lookup->registration);
		lookup->registration = registration;
		store_registration(lookup);
	} else if (read_error(lookup).outcome == OAUTH_REJECTED &&
	           oauth_lists(lookup->request, "token_endpoint_auth_method", "none")) {
		register_client(lookup, false);
	} else {
		finish_lookup(lookup);
	}
}

/* Earlier scopes are kept, or users who need different ones would replace each other's client. */
static void register_client(struct client_lookup *lookup, bool may_be_public)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	oauth_scope_add(&text, lookup->scope);
	if (discovery_scope_ceiling(lookup->discovery->options) == NULL)
		oauth_scope_add(&text, json_opt_str(lookup->registration, "scope"));
	json_decref(lookup->request);
	lookup->request = registration_request(
	    lookup->discovery, lookup->redirect_uri,
	    buf_text(&text) != NULL ? buf_text(&text) : lookup->scope, may_be_public);
	buf_reset(&text);
	json_write(&text, json_incref(lookup->request));
	post(lookup, "registration_endpoint",
	     "Content-Type: application/json\nAccept: application/json\n", buf_text(&text),
	     on_registered);
}

static void replace_client(struct client_lookup *lookup)
{
	json_decref(lookup->registration);
	lookup->registration = NULL;
	register_client(lookup, true);
}

/* --- Reusing ---------------------------------------------------------------------------------- */

static void on_checked(struct http_fetch *fetch)
{
	struct client_lookup *lookup = CONTAINER_OF(fetch, struct client_lookup, fetch);
	struct oauth_response response = read_error(lookup);

	if (oauth_request_retry(&lookup->probe, &response))
		post(lookup, "token_endpoint", buf_text(&lookup->probe.headers),
		     buf_text(&lookup->probe.body), on_checked);
	else if (response.outcome == OAUTH_BAD_CLIENT)
		replace_client(lookup);
	else
		finish_lookup(lookup);
}

/* A server that has forgotten a client shows that only to the browser (RFC 6749, 4.1.2.1), so the
 * gateway finds out by redeeming a code that does not exist. */
static void check_client(struct client_lookup *lookup)
{
	static const char invalid[] = "erlmcp-checks-that-its-client-is-still-registered";
	const struct oauth_credentials client =
	    registration_credentials(json_object_get(lookup->registration, "client"));
	const bool is_encoded = oauth_request_encode(
	    &lookup->probe, &client,
	    json_pack("{s:s, s:s, s:s, s:s}", "grant_type", "authorization_code", "code", invalid,
	              "code_verifier", invalid, "redirect_uri", lookup->redirect_uri),
	    lookup->discovery->options);

	post(lookup, "token_endpoint", buf_text(&lookup->probe.headers),
	     is_encoded ? buf_text(&lookup->probe.body) : NULL, on_checked);
}

/* Token endpoints have rate limits, which all users share. */
static bool take_periodic_check(const char *upstream)
{
	const int64_t now_ms = frontend_now_us(state()->frontend) / 1000;
	struct upstream_login login;

	if (!upstream_set_find_login(gateway_of(state()->frontend)->config.upstreams, upstream,
	                             &login) ||
	    now_ms < login.health->next_client_check_ms)
		return false;
	login.health->next_client_check_ms = now_ms + CHECK_INTERVAL_MS;
	return true;
}

/* Some servers check the code before the client, so an old client is also replaced on suspicion. */
static void run_lookup(struct client_lookup *lookup)
{
	const int64_t now_ms = frontend_agreed_wall_ms(state()->frontend);
	json_t *stored = load_registration(lookup->upstream);
	const int64_t age_ms = now_ms - json_get_int(stored, "created_ms");
	const bool is_suspect = has_client_id(stored, lookup->abandoned_id);

	lookup->state = CLIENT_RUNNING;
	lookup->registration = stored;
	if (!registration_is_current(stored, lookup->discovery, lookup->redirect_uri, now_ms))
		replace_client(lookup);
	else if (!oauth_scope_covers(json_opt_str(stored, "scope"), lookup->scope) ||
	         (is_suspect && age_ms >= REPLACE_AFTER_MS))
		register_client(lookup, true);
	else if (is_suspect ||
	         (age_ms >= CHECK_INTERVAL_MS && take_periodic_check(lookup->upstream)))
		check_client(lookup);
	else
		finish_lookup(lookup);
}

static bool is_first_of_upstream(const struct client_lookup *lookup)
{
	for (struct queue *pos = state()->lookups.next; pos != &lookup->link; pos = pos->next) {
		if (strcmp(CONTAINER_OF(pos, struct client_lookup, link)->upstream,
		           lookup->upstream) == 0)
			return false;
	}
	return true;
}

void client_lookup_start(struct client_lookup *lookup)
{
	lookup->state = CLIENT_QUEUED;
	queue_push(&state()->lookups, &lookup->link);
	if (is_first_of_upstream(lookup))
		run_lookup(lookup);
}

void client_lookup_close(struct client_lookup *lookup)
{
	if (lookup->state == CLIENT_UNUSED)
		return;
	lookup->state = CLIENT_UNUSED;
	queue_remove(&lookup->link);
	frontend_cancel_request(state()->frontend, &lookup->write);
	http_fetch_close(&lookup->fetch);
	oauth_request_close(&lookup->probe);
	json_decref(lookup->request);
	json_decref(lookup->registration);
}

static void on_discarded(struct replica_request *request, const struct ipc_reply *reply)
{
	(void)request;
	(void)reply;
}

void registered_client_discard(const char *upstream, const char *client_id)
{
	json_auto_t *stored = load_registration(upstream);

	if (has_client_id(stored, client_id) && state()->discard.id == 0)
		frontend_table_submit(state()->frontend, &state()->discard,
		                      &(struct table_request){.table = &upstream_clients_table,
		                                              .action = TABLE_DELETE,
		                                              .key = upstream});
}

/* --- Lifecycle -------------------------------------------------------------------------------- */

static enum status open_clients(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct registered_clients *clients = arg;

	clients->frontend = f;
	frontend_mirror_table(f, &clients->mirror);
	return http_pool_open(loop, &clients->pool);
}

static void run_queued_lookups(void *arg)
{
	QUEUE_EACH (struct client_lookup, lookup, &((struct registered_clients *)arg)->lookups,
	            link) {
		if (lookup->state == CLIENT_QUEUED && is_first_of_upstream(lookup))
			run_lookup(lookup);
	}
}

static void close_clients(void *arg)
{
	struct registered_clients *clients = arg;
	struct client_lookup *first;

	while ((first = QUEUE_FIRST(struct client_lookup, &clients->lookups, link)) != NULL)
		client_lookup_close(first);
	http_pool_close(clients->pool);
}

static enum status start_clients(struct feature_context *self)
{
	static const struct frontend_service_ops service = {.name = "registered clients",
	                                                    .open = open_clients,
	                                                    .tick = run_queued_lookups,
	                                                    .close = close_clients};
	struct registered_clients *clients = self->state;

	clients->mirror.table = &upstream_clients_table;
	clients->discard.on_reply = on_discarded;
	queue_init(&clients->lookups);
	if (secrets_are_enabled())
		self->service = (struct frontend_service){&service, clients};
	return ST_OK;
}

static void stop_clients(struct feature_context *self)
{
	table_mirror_close(&((struct registered_clients *)self->state)->mirror);
}

const struct feature registered_clients_feature = {
    .state_size = sizeof(struct registered_clients), .start = start_clients, .stop = stop_clients};
