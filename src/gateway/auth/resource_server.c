#include "gateway/auth/resource_server.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <openssl/err.h>
#include <openssl/x509_vfy.h>

#include "auth/resource_server/key_refresh.h"
#include "auth/resource_server/token_cache.h"
#include "gateway/auth/key_fetch.h"
#include "gateway/core/state.h"
#include "gateway/frontend/internal.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/url.h"
#include "lib/os/async_writer.h"
#include "lib/os/atomic_file.h"
#include "lib/os/regular_file.h"
#include "upstream/core/ops.h"

enum {
	TOKEN_CACHE_BYTES = 8 << 20,
	/* Anyone can send a token with an unknown key ID, and each holds a connection. */
	WAITING_MAX = 256,
	SAVED_KEYS_BYTES_MAX = 2 * KEY_REFRESH_BODY_MAX,
	ALARM_FAILURES = 2, /* consecutive failed refreshes, if the node has keys */
};

struct resource_server {
	const struct resource_server_settings *settings;
	struct frontend *frontend;
	struct key_refresh refresh;
	struct token_cache *tokens;
	uint64_t cached_version; /* of the keys that verified them */
	struct queue waiting;    /* struct authentication: requests that wait for a refresh */

	struct key_fetch http; /* its pool is NULL unless the server is open */

	char *keys_path;
	struct async_writer *writer;
	atomic_int save_errno; /* set by the writer's thread */
	uint64_t saved_version;
};

/* --- Keys on disk ---------------------------------------------------------------------------- */

/* Saved keys let a node accept tokens even if it restarts during an outage of the provider. */
static void load_keys(struct resource_server *s)
{
	const char *cause;
	AUTO_BUF text = buf_with_limit(SAVED_KEYS_BYTES_MAX);

	if (regular_file_read(s->keys_path, &text, &cause) == ST_OK && text.len > 0)
		(void)key_refresh_restore(&s->refresh, buf_view(&text));
	s->saved_version = s->cached_version = s->refresh.version;
}

/* An outdated file would bring back withdrawn keys, so it is removed if it cannot be replaced. */
static void write_keys(void *arg, const void *text, size_t len)
{
	struct resource_server *s = arg;

	if (atomic_file_replace(s->keys_path, 0600, text, len) == ST_OK)
		return;
	atomic_store(&s->save_errno, errno);
	(void)remove(s->keys_path);
}

static void save_keys(struct resource_server *s)
{
	char *text = key_refresh_save(&s->refresh);

	if (text != NULL && async_writer_enqueue(s->writer, text, strlen(text)) == ST_OK)
		s->saved_version = s->refresh.version;
	free(text);
}

/* --- Fetching keys --------------------------------------------------------------------------- */

static void update_alarm(const struct resource_server *s)
{
	const bool has_keys = jwks_count(s->refresh.keys) > 0;
	const unsigned threshold = has_keys ? ALARM_FAILURES : 1;
	char detail[FRONTEND_LOG_MAX];

	(void)snprintf(detail, sizeof detail, "%s; %s. Check the provider and the oauth_ settings",
	               s->refresh.error,
	               has_keys ? "tokens signed with cached keys still work"
	                        : "no access token can be verified");
	frontend_set_alarm(s->frontend, ALARM_OAUTH_KEYS,
	                   s->refresh.failures >= threshold ? detail : NULL);
}

const char *resource_server_problem(const struct resource_server *server)
{
	if (jwks_count(server->refresh.keys) > 0)
		return NULL;
	return server->refresh.failures == 0 ? "" : server->refresh.error;
}

static void on_refreshed(struct key_fetch *keys)
{
	struct resource_server *s = CONTAINER_OF(keys, struct resource_server, http);

	if (s->refresh.version != s->cached_version)
		token_cache_clear(s->tokens);
	s->cached_version = s->refresh.version;
	if (s->refresh.version != s->saved_version)
		save_keys(s);
	update_alarm(s);
	auth_resume_all(&s->waiting);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static bool has_certificates(const char *path)
{
	X509_STORE *store = X509_STORE_new();
	const bool loaded = store != NULL && regular_file_check(path) == NULL &&
	                    X509_STORE_load_file(store, path) == 1;

	X509_STORE_free(store);
	ERR_clear_error();
	return loaded;
}

bool oauth_ca_file_is_usable(const char *path)
{
	return path[0] == '\0' || has_certificates(path);
}

enum status resource_server_new(const struct resource_server_settings *settings,
                                const char *data_dir, struct resource_server **ret)
{
	struct resource_server *s;

	if (!oauth_ca_file_is_usable(settings->ca_file))
		return ST_INVALID;
	s = xcalloc(1, sizeof *s);
	s->settings = settings;
	queue_init(&s->waiting);
	key_refresh_init(&s->refresh, settings);
	s->tokens = token_cache_new(TOKEN_CACHE_BYTES);
	s->keys_path = xasprintf("%s/oauth-keys.json", data_dir);
	if (async_writer_new(write_keys, s, &s->writer) != ST_OK) {
		resource_server_free(s);
		return ST_NOMEM;
	}
	load_keys(s);
	*ret = s;
	return ST_OK;
}

enum status resource_server_open(struct resource_server *server, struct frontend *f,
                                 struct uv_loop_s *loop)
{
	if (server == NULL)
		return ST_OK;
	server->frontend = f;
	server->http = (struct key_fetch){
	    .refresh = &server->refresh, .frontend = f, .on_finished = on_refreshed};
	return http_pool_open(loop, &server->http.pool);
}

void resource_server_tick(struct resource_server *server)
{
	int error;

	if (server == NULL || server->http.pool == NULL)
		return;
	key_fetch_tick(&server->http);
	error = atomic_exchange(&server->save_errno, 0);
	if (error == 0)
		return;
	server->saved_version = 0; /* try again after the next refresh */
	frontend_log(server->frontend, LOG_WARNING,
	             "Cannot save the OAuth signing keys to %.1024s: %s. After a restart, this "
	             "node needs the identity provider to verify tokens",
	             server->keys_path, strerror(error));
}

void resource_server_close(struct resource_server *server)
{
	if (server == NULL || server->http.pool == NULL)
		return;
	http_fetch_close(&server->http.fetch);
	http_pool_close(server->http.pool);
	server->http.pool = NULL;
}

void resource_server_free(struct resource_server *server)
{
	if (server == NULL)
		return;
	async_writer_free(server->writer);
	token_cache_free(server->tokens);
	key_refresh_close(&server->refresh);
	free(server->keys_path);
	free(server);
}

/* --- Requests -------------------------------------------------------------------------------- */

static bool is_host_of(const char *url, const struct http_text *name)
{
	return url_span_iequals(url_split(url, strlen(url)).host, name->at, name->len);
}

bool oauth_is_own_host(const struct gateway_config *config, const struct http_text *name)
{
	if (name->len == 0)
		return false;
	if (config->oauth != NULL && is_host_of(config->oauth->settings->resource, name))
		return true;
	return config->account_url != NULL && is_host_of(config->account_url, name);
}

void oauth_select_resource(struct authentication *a, const struct http_text *path)
{
	const struct bytes_view resource =
	    oauth_resource_of_path((struct bytes_view){(const uint8_t *)path->at, path->len});

	memcpy(a->resource, resource.at, resource.len);
	a->resource[resource.len] = '\0';
}

static struct bytes_view resource_of(const struct authentication *a)
{
	return text_view(a->resource);
}

/* Only a refresh that started after the request arrived can prove that a key does not exist. While
 * the provider is unavailable the answer is 503, because 401 makes clients discard their token. */
static enum auth_result await_key(struct resource_server *s, struct authentication *a)
{
	size_t waiting = 0;

	if (a->keys_wanted_us == 0)
		a->keys_wanted_us = frontend_now_us(s->frontend);
	if (key_refresh_has_answered(&s->refresh, a->keys_wanted_us)) {
		if (s->refresh.failures == 0)
			return AUTH_BAD_TOKEN;
		a->reason =
		    "the token's signing key is not cached, and the identity provider's keys "
		    "cannot be fetched (see the alarm oauth_keys)";
		return AUTH_UNAVAILABLE;
	}
	key_refresh_demand(&s->refresh);
	for (const struct queue *q = s->waiting.next; q != &s->waiting; q = q->next)
		waiting++;
	if (waiting < WAITING_MAX)
		return auth_wait(a, &s->waiting);
	a->reason = "too many requests are waiting for the identity provider's keys";
	return AUTH_UNAVAILABLE;
}

enum auth_result oauth_verify(struct authentication *a, struct http_text token)
{
	struct resource_server *s = a->gateway->config.oauth;
	const struct token_context context = {s->settings, s->refresh.keys,
	                                      frontend_agreed_wall_ms(s->frontend)};
	const struct bytes_view text = {(const uint8_t *)token.at, token.len};
	const struct oauth_token *valid;
	const enum status st = token_cache_validate(s->tokens, &context, text, &valid, &a->reason);

	if (st == ST_NOT_FOUND)
		return await_key(s, a);
	if (st != ST_OK)
		return st == ST_NOMEM ? AUTH_UNAVAILABLE : AUTH_BAD_TOKEN;
	if (!oauth_audience_matches(s->settings, valid, resource_of(a))) {
		a->reason =
		    json_array_size(valid->audiences) == 0
		        ? "the token has no audience: without an aud claim, it needs "
		          "oauth_allow_missing_audience and its client ID in oauth_audience"
		        : "the token is meant for another resource: its aud claim matches neither "
		          "oauth_resource nor oauth_audience";
		return AUTH_BAD_TOKEN;
	}
	auth_set_user(a, valid->principal, valid->identity);
	a->reason = oauth_has_required_scopes(s->settings, valid)
	                ? NULL
	                : "the token lacks a scope in oauth_required_scopes";
	return a->reason == NULL ? AUTH_VALID_USER : AUTH_INSUFFICIENT_SCOPE;
}

void oauth_put_challenge(const struct authentication *a, struct buf *b, const char *error,
                         const char *description)
{
	oauth_append_challenge(b, a->gateway->config.protected_resource,
	                       &(struct oauth_challenge){resource_of(a), error, description, NULL});
}

void oauth_serve_metadata(struct frontend *f, uint64_t connection, const struct http_request *req)
{
	static const struct http_field fields[] = {
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Allow-Methods", "GET"},
	    {"Access-Control-Allow-Headers", "*"},
	    {NULL, NULL},
	};
	const struct gateway *gw = gateway_of(f);
	const struct resource_server_settings *s =
	    gw == NULL ? NULL : gw->config.protected_resource;
	const struct bytes_view path = {(const uint8_t *)req->head.path.at, req->head.path.len};
	struct http_response response = {.code = 204, .headers = fields};
	struct bytes_view resource;
	AUTO_BUF body = buf_with_limit(SIZE_MAX);

	if (s == NULL || !oauth_resource_of_metadata_path(s, path, &resource)) {
		response.code = 404;
		response.content_type = "text/plain; charset=utf-8";
		buf_printf(
		    &body, "Not found: %s.\n",
		    s == NULL
		        ? "OAuth is disabled, because oauth_issuer is not set, nor is account_url"
		        : "the protected resources are /mcp, /mcp/NAME and /sse");
	} else if (req->head.method != HTTP_METHOD_OPTIONS) {
		response.content_type = "application/json";
		oauth_append_metadata(&body, s, resource);
		response.code = buf_status(&body) == ST_OK ? 200 : 503;
	}
	response.body = body.base;
	response.len = body.len;
	frontend_respond(f, connection, &response);
}
