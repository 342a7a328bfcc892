#include "upstream/transport/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/budget.h"
#include "lib/base/json_text.h"
#include "lib/http/io/client.h"
#include "lib/http/io/pool.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/config.h"
#include "upstream/config/rotation.h"
#include "upstream/transport/signed_headers.h"

enum { SESSION_DELETE_TIMEOUT_MS = 1000 /* short, because an undeleted session expires anyway */ };

enum { TRANSIENT_SECRETS_MAX = 2 * COOKIE_JAR_MAX };

struct http_transport {
	struct transport transport; /* must be first */
	struct http_pool_user user;
	struct transport_ops ops;
	const struct upstream *upstream;
	/* reference to the credentials configured for this URL */
	struct credentials *credentials;
	json_t *user_headers;      /* reference to instance_owner.user_values, or NULL */
	json_t *user_token;        /* reference to instance_owner.token, or NULL */
	json_t *user_secrets;      /* reference to instance_owner.secrets, or NULL */
	json_t *cookies;           /* reference to mcp_http_session.cookies, or NULL */
	json_t *transient_secrets; /* see struct secret_set; owned */
	struct signed_headers signed_headers;
	struct mcp_http *protocol;
	struct buf headers;          /* the credentials, as header lines */
	struct budget_holder memory; /* see mcp_http_buffered() */
	json_t *sent_token;     /* reference to the value of user_token in `headers`, or NULL */
	uint64_t last_id;       /* of the latest HTTP request */
	uint64_t last_stale_id; /* of the latest one with an earlier value */
	bool token_rejected;    /* a later one has received 401 */
	bool awaits_token;      /* see transport_ops.on_token_rejected */
	bool is_behind_nginx;   /* see send_request() */
	bool processing;
	bool closed; /* no more callbacks may run */
};

static int64_t now_ms(const struct http_transport *http)
{
	return upstream_set_now_ms(http->upstream->set);
}

/* Record the bearer token and the cookies, which an upstream may echo in an error. Earlier values
 * are kept for a while, because requests in flight may have used them. */
static void remember_secrets(struct http_transport *http)
{
	static const char bearer[] = "Authorization: Bearer ";
	const char *headers = buf_text(&http->headers);
	const char *token = headers == NULL ? NULL : strstr(headers, bearer);
	char *copy = token == NULL
	                 ? NULL
	                 : xstrndup(token + strlen(bearer), strcspn(token, "\n") - strlen(bearer));
	const char *key;
	json_t *cookie;

	if (json_object_size(http->transient_secrets) > TRANSIENT_SECRETS_MAX)
		(void)json_object_clear(http->transient_secrets);
	if (copy != NULL)
		(void)!secrets_add(&http->transient_secrets, "token", copy, true);
	free(copy);
	json_object_foreach (http->cookies, key, cookie) {
		const char *separator = strrchr(json_string_value(cookie), '\t');

		if (separator != NULL)
			(void)!secrets_add(&http->transient_secrets, "value", separator + 1, true);
	}
}

/* --- HTTP pool callbacks --------------------------------------------------------------------- */

static struct input_source output_source(const struct http_transport *http)
{
	if (http->closed)
		return (struct input_source){.user = NULL};
	return http->ops.source(http->ops.arg);
}

static void on_headers(struct http_pool_user *user, uint64_t request_id,
                       const struct http_client_head *head)
{
	struct http_transport *http = CONTAINER_OF(user, struct http_transport, user);
	const struct mcp_http_headers headers = {
	    .status_code = head->code,
	    .content_type = head->type,
	    .session_id = head->session,
	    .location = head->location,
	    .retry_after_ms = head->retry_after_ms,
	    .names_login = strstr(head->challenge, "resource_metadata") != NULL};
	INPUT_SCOPE(output_source(http));

	http->is_behind_nginx = strncmp(head->server, "nginx", strlen("nginx")) == 0 ||
	                        strncmp(head->server, "openresty", strlen("openresty")) == 0;
	if (head->code >= 300 || json_object_size(http->cookies) > 0)
		remember_secrets(http);
	if (head->code == 401 && request_id > http->last_stale_id)
		http->token_rejected = true;
	if (head->code == 401 || head->code == 403)
		http->ops.on_challenge(http->ops.arg, head->code, head->challenge);
	mcp_http_on_headers(http->protocol, now_ms(http), request_id, &headers);
}

/* The failure is reported by the next process_actions(), on the next tick at the latest. */
static void on_evicted(struct budget_holder *holder)
{
	struct http_transport *http = CONTAINER_OF(holder, struct http_transport, memory);

	mcp_http_shed(http->protocol, PROVIDER_EVICTED_MESSAGE);
}

static void charge_memory(struct http_transport *http)
{
	budget_set_group(&http->memory, http->ops.request_group(http->ops.arg, 0));
	budget_hold(&http->memory, mcp_http_buffered(http->protocol));
}

static void on_body(struct http_pool_user *user, uint64_t request_id, const void *bytes, size_t len)
{
	struct http_transport *http = CONTAINER_OF(user, struct http_transport, user);
	INPUT_SCOPE(output_source(http));

	mcp_http_on_body(http->protocol, now_ms(http), request_id, bytes, len);
	charge_memory(http);
}

static void on_complete(struct http_pool_user *user, uint64_t request_id, const char *failure,
                        bool sent)
{
	const struct http_transport *http = CONTAINER_OF(user, struct http_transport, user);
	INPUT_SCOPE(output_source(http));

	mcp_http_on_complete(http->protocol, now_ms(http), request_id, failure, sent);
	http->ops.on_exchange_end(http->ops.arg);
}

/* --- State machine actions ------------------------------------------------------------------- */

/* If several users share the transport, the response to one's call must not leave a cookie for the
 * others. It may renew those of a shared session, unless the upstream can tell the users apart. */
static enum cookie_access cookie_access(const struct http_transport *http,
                                        const struct mcp_http_action *action)
{
	const struct upstream_config *config = http->upstream->config;
	const bool has_session = mcp_http_has_session(http->protocol);

	if (action->is_foreign)
		return COOKIES_READ;
	if (action->is_handshake || !http->ops.is_shared(http->ops.arg))
		return COOKIES_ADD;
	return has_session && config->forward_headers == NULL ? COOKIES_REPLACE : COOKIES_READ;
}

/* Write all headers of a request to out. http->headers already holds the credentials. The request's
 * own headers can be as large as a tool's arguments, so they are not kept there. Returns NULL, or a
 * static description of the failure. */
static const char *write_request_headers(const struct http_transport *http,
                                         const struct mcp_http_action *action, struct buf *out)
{
	const char *failure;

	buf_bytes(out, http->headers.base, http->headers.len);
	failure = signed_headers_write(&http->signed_headers, action->headers, out);
	if (buf_text(out) == NULL || buf_status(&http->headers) != ST_OK)
		return status_text(ST_NOMEM);
	return failure;
}

/* At each reload, nginx closes its idle connections without notice, and a mutating call that
 * crosses that would have an unknown outcome. "Expect" prevents this. Other servers do not get it,
 * because some proxies fail when they pass it on; nginx answers it by itself. */
static void send_request(struct http_transport *http, const struct mcp_http_action *action)
{
	AUTO_BUF headers = buf_with_limit(SIZE_MAX);
	const char *failure = write_request_headers(http, action, &headers);
	const struct http_client_request req = {
	    .id = action->http_id,
	    .method = action->method,
	    .url = action->url,
	    .headers = buf_text(&headers),
	    .body = action->text,
	    .at_most_once = action->no_retry,
	    .expects_continue = action->no_retry && http->is_behind_nginx,
	    .client_pem = credentials_client_pem(http->credentials),
	    .cookies = http->cookies,
	    .cookie_access = cookie_access(http, action),
	};

	http->last_id = action->http_id;
	if (failure == NULL)
		http_pool_send(&http->user, &req);
	else
		mcp_http_on_complete(http->protocol, now_ms(http), action->http_id, failure, false);
}

static void fail_transport(struct http_transport *http, const char *reason, uint64_t unexecuted_id)
{
	const struct transport_ops ops = http->ops;
	char text[UPSTREAM_REASON_MAX];

	http->closed = true;
	(void)snprintf(text, sizeof text, "%s", reason);
	ops.on_close(ops.arg, text, unexecuted_id);
}

/* Rebuild the credential headers. Returns the status of credentials_append_headers(). */
static enum status build_credentials(struct http_transport *http,
                                     char reason[CREDENTIALS_REASON_MAX])
{
	const char *name;
	json_t *value;

	buf_reset(&http->headers);
	json_object_foreach (http->user_headers, name, value)
		buf_printf(&http->headers, "%s: %s\n", name, json_string_value(value));
	json_object_foreach (http->user_token, name, value) {
		buf_printf(&http->headers, "%s: %s\n", name, json_string_value(value));
		if (value != http->sent_token) {
			json_decref(http->sent_token);
			http->sent_token = json_incref(value);
			http->last_stale_id = http->last_id;
			http->token_rejected = false;
		}
	}
	return credentials_append_headers(http->credentials, http->user.pool, now_ms(http),
	                                  &http->headers, reason);
}

/* Requests are held while a token is pending, and the transport fails if none can be obtained. */
static void refresh_credentials(struct http_transport *http)
{
	char reason[CREDENTIALS_REASON_MAX];
	const enum status st = build_credentials(http, reason);

	mcp_http_set_paused(http->protocol, st != ST_OK || http->awaits_token);
	if (st != ST_OK && st != ST_AGAIN)
		fail_transport(http, st == ST_REFUSED ? reason : status_text(st), 0);
}

/* Requests that were sent with an earlier token are only repeated, so that concurrent rejections
 * cause one refresh. */
static void renew_user_token(struct http_transport *http)
{
	if (http->user_token == NULL || !http->token_rejected || http->awaits_token)
		return;
	http->token_rejected = false;
	http->awaits_token = true;
	http->ops.on_token_rejected(http->ops.arg);
}

static void run_action(struct http_transport *http, const struct mcp_http_action *action)
{
	if (action->wait_ms > 0)
		http->ops.on_wait(http->ops.arg, action->request_id, action->wait_ms);
	switch (action->type) {
	case MCP_HTTP_MESSAGE:
		http->ops.on_message(http->ops.arg, &action->message);
		break;
	case MCP_HTTP_REQUEST_FAILED:
		http->ops.on_request_failed(http->ops.arg, action->request_id, action->reason,
		                            action->not_executed);
		break;
	case MCP_HTTP_START_REQUEST:
		send_request(http, action);
		break;
	case MCP_HTTP_ABORT_REQUEST:
		http_pool_cancel(&http->user, action->http_id);
		break;
	case MCP_HTTP_UNAUTHORIZED:
		credentials_invalidate(http->credentials, now_ms(http));
		rotation_check_after_rejection(http->upstream->config, now_ms(http));
		renew_user_token(http);
		refresh_credentials(http);
		break;
	case MCP_HTTP_CLOSED:
		fail_transport(http, action->reason, action->request_id);
		break;
	case MCP_HTTP_SESSION_EXPIRED:
	case MCP_HTTP_RECONNECTED:
		break; /* reported only for clusters */
	}
}

static void http_transport_free(struct http_transport *http)
{
	budget_hold(&http->memory, 0);
	http_pool_detach(&http->user);
	mcp_http_free(http->protocol);
	credentials_unref(http->credentials);
	json_decref(http->user_headers);
	json_decref(http->user_secrets);
	json_decref(http->user_token);
	json_decref(http->sent_token);
	json_decref(http->cookies);
	json_decref(http->transient_secrets);
	signed_headers_close(&http->signed_headers);
	buf_close(&http->headers);
	free(http);
}

static void process_actions(struct http_transport *http)
{
	struct mcp_http_action action;

	if (http->processing)
		return;
	http->processing = true;
	refresh_credentials(http);
	while (!http->closed && mcp_http_next_action(http->protocol, &action))
		run_action(http, &action);
	http->processing = false;
	if (http->closed)
		http_transport_free(http);
	else
		charge_memory(http);
}

static void on_process(struct http_pool_user *user)
{
	struct http_transport *http = CONTAINER_OF(user, struct http_transport, user);
	INPUT_SCOPE(output_source(http));

	process_actions(http);
}

/* --- Transport methods ----------------------------------------------------------------------- */

static void http_transport_send(struct transport *transport, const struct mcp_outgoing *message)
{
	struct http_transport *http = (struct http_transport *)transport;

	mcp_http_send(http->protocol, now_ms(http), message);
	process_actions(http);
}

static void http_transport_pause(struct transport *transport, bool pause)
{
	http_pool_pause(&((struct http_transport *)transport)->user, pause);
}

static void http_transport_tick(struct transport *transport)
{
	struct http_transport *http = (struct http_transport *)transport;

	mcp_http_tick(http->protocol, now_ms(http));
	process_actions(http);
}

static bool http_transport_has_state(const struct transport *transport)
{
	return mcp_http_has_session(((const struct http_transport *)transport)->protocol);
}

static json_t *build_delete_request(struct http_transport *http)
{
	struct mcp_http_action action;
	AUTO_BUF headers = buf_with_limit(SIZE_MAX);

	if (!mcp_http_delete_session(http->protocol, &action) ||
	    write_request_headers(http, &action, &headers) != NULL)
		return NULL;
	return json_pack("{s:O*, s:I, s:s, s:s, s:o?}", "cookies", http->cookies, "id",
	                 (json_int_t)action.http_id, "url", action.url, "headers",
	                 buf_text(&headers), "pem",
	                 json_string_nocheck(credentials_client_pem(http->credentials)));
}

void transport_http_send_delete(struct upstream_set *set, const json_t *request)
{
	const struct http_client_request req = {
	    .id = (uint64_t)json_get_int(request, "id"),
	    .method = "DELETE",
	    .url = json_opt_str(request, "url"),
	    .headers = json_opt_str(request, "headers"),
	    .client_pem = json_opt_str(request, "pem"),
	    .timeout_ms = SESSION_DELETE_TIMEOUT_MS,
	    .cookies = json_object_get(request, "cookies"),
	};

	if (request != NULL)
		http_pool_send_oneway(set->http, &req);
}

static void http_transport_close(struct transport *transport)
{
	struct http_transport *http = (struct http_transport *)transport;
	json_auto_t *request = build_delete_request(http);

	transport_http_send_delete(http->upstream->set, request);
	http->closed = true;
	if (!http->processing)
		http_transport_free(http);
}

struct mcp_http *transport_http_state(const struct transport *transport)
{
	return transport != NULL && transport->type->close == http_transport_close
	           ? ((const struct http_transport *)transport)->protocol
	           : NULL;
}

void transport_http_add_caller(struct transport *transport, json_t *identity, struct buf *lines)
{
	signed_headers_add_caller(&((struct http_transport *)transport)->signed_headers, identity,
	                          lines);
}

void transport_http_resume(struct transport *transport)
{
	if (transport != NULL)
		((struct http_transport *)transport)->awaits_token = false;
}

struct secret_set transport_secrets(const struct upstream *up, json_t *personal,
                                    const struct transport *transport)
{
	const struct mcp_http *protocol = transport_http_state(transport);

	return (struct secret_set){
	    up->config->secrets, personal,
	    protocol == NULL ? NULL : mcp_http_get_session(protocol).id,
	    protocol == NULL ? NULL
	                     : ((const struct http_transport *)transport)->transient_secrets};
}

static void redact(const void *arg, char *text, size_t cap)
{
	const struct http_transport *http = arg;

	secrets_redact(transport_secrets(http->upstream, http->user_secrets, &http->transport),
	               text, cap);
}

static bool is_anonymous(const struct credentials_config *auth, struct instance_owner owner)
{
	return auth->token_file == NULL && auth->oauth == NULL && auth->cert_file == NULL &&
	       (auth->headers == NULL || auth->headers[0] == '\0') &&
	       json_object_size(owner.user_values) == 0 && owner.token == NULL;
}

enum status transport_open_http(const struct upstream *up, struct instance_owner owner,
                                struct mcp_http_session session, const struct transport_ops *ops,
                                struct transport **ret, char *reason)
{
	static const struct transport_type type = {http_transport_send, http_transport_pause,
	                                           http_transport_tick, http_transport_has_state,
	                                           http_transport_close};
	static const struct http_pool_user_ops user = {on_headers, on_body, on_complete,
	                                               on_process};
	struct http_transport *http = xcalloc(1, sizeof *http);
	enum status st = ST_OK;

	if (up->set->http == NULL)
		st = http_pool_open(up->set->loop, &up->set->http);
	if (st == ST_OK) {
		const struct credentials_config *auth = credentials_config(up->config->credentials);
		struct mcp_http_config config = {
		    .url = up->config->url,
		    .kind = up->config->kind,
		    .session = session,
		    /* A call waits for a client's session. Other starts are repeated anyway. */
		    .retries_initialize = owner.key != NULL,
		    .redact = redact,
		    .redact_arg = http,
		    .renews_token = auth->token_file != NULL || auth->oauth != NULL ||
		                    owner.token != NULL || rotation_has_files(up->config),
		    .http_id_base = http_pool_attach(up->set->http, &http->user, &user)};

		*http = (struct http_transport){
		    .transport = {&type},
		    .user = http->user,
		    .ops = *ops,
		    .upstream = up,
		    .memory = {.budget = up->set->ops.buffers, .evict = on_evicted},
		    .credentials = credentials_ref(up->config->credentials),
		    .user_headers = json_incref(owner.user_values),
		    .user_token = json_incref(owner.token),
		    .user_secrets = json_incref(owner.secrets)};
		buf_init(&http->headers, SIZE_MAX);
		queue_init(&http->user.ready_link);
		signed_headers_open(&http->signed_headers, up, owner);
		config.anonymous =
		    is_anonymous(auth, owner) && http->signed_headers.templates == NULL;
		st = mcp_http_new(&config, now_ms(http), &http->protocol);
	}
	if (st == ST_OK) {
		http->cookies = json_incref(session.cookies);
		*ret = &http->transport;
		return ST_OK;
	}
	credentials_unref(http->credentials);
	json_decref(http->user_headers);
	json_decref(http->user_secrets);
	json_decref(http->user_token);
	signed_headers_close(&http->signed_headers);
	free(http);
	(void)snprintf(reason, UPSTREAM_REASON_MAX, "%s", status_text(st));
	return st;
}

json_t *transport_http_prepare_delete(struct transport *transport)
{
	struct http_transport *http = (struct http_transport *)transport;
	char reason[CREDENTIALS_REASON_MAX];

	return build_credentials(http, reason) == ST_OK ? build_delete_request(http) : NULL;
}

json_t *transport_http_prepare_delete_recorded(const struct upstream *up,
                                               struct instance_owner owner,
                                               struct mcp_http_session session)
{
	static const struct transport_ops no_callbacks;
	char reason[UPSTREAM_REASON_MAX];
	struct transport *transport;
	json_t *request;

	if (transport_open_http(up, owner, session, &no_callbacks, &transport, reason) != ST_OK)
		return NULL;
	request = transport_http_prepare_delete(transport);
	http_transport_free((struct http_transport *)transport);
	return request;
}
