/* The routes at which users connect accounts at upstreams (doc/guides/connected-accounts.md). */
#include <stdio.h>
#include <string.h>

#include <curl/curl.h>

#include "auth/upstream_oauth/challenge.h"
#include "auth/upstream_oauth/registration.h"
#include "gateway/access/access.h"
#include "gateway/core/state.h"
#include "lib/http/io/pool.h"
#include "lib/web/form.h"
#include "mcp/jsonrpc.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/sign_in.h"
#include "node/feature/upstream_oauth/attempt.h"
#include "node/feature/upstream_oauth/link.h"
#include "upstream/login.h"

enum { NAME_SIZE = 256, TAG_SIZE = 64 };

static struct connect_attempts *attempts_of_node(void)
{
	return feature_context(&upstream_oauth_feature)->state;
}

/* Decode the upstream's name that follows prefix in the path. It is empty if it is invalid. */
static void read_name(const struct http_head *head, const char *prefix, char ret[NAME_SIZE])
{
	const size_t skip = strlen(prefix);
	int len = 0;
	char *name = head->path.len <= skip
	                 ? NULL
	                 : curl_easy_unescape(NULL, head->path.at + skip,
	                                      (int)(head->path.len - skip), &len);

	(void)snprintf(ret, NAME_SIZE, "%s",
	               name != NULL && len < NAME_SIZE && strlen(name) == (size_t)len ? name : "");
	curl_free(name);
}

/* Set request->login to the named upstream. Returns false after responding. An upstream that the
 * access rules hide from the user does not exist. */
static bool find_upstream(struct frontend *f, struct connect_request *request, const char *name,
                          struct upstream_login *login)
{
	const struct gateway *gw = gateway_of(f);

	if (secrets_keyring() == NULL)
		connect_reject(f, request, 503, "the gateway's key file is missing or wrong", NULL);
	else if (!upstream_set_find_login(gw->config.upstreams, name, login) ||
	         !access_allows_some(gw, &request->session->caller, name))
		connect_reject(f, request, 404,
		               "none of your servers that need a login has this name", NULL);
	else
		request->login = login;
	return request->login != NULL;
}

static void reject_foreign_link(struct frontend *f, const struct connect_request *request)
{
	static const char foreign[] =
	    "the link is incomplete or was made for another user than the one who is signed in";
	const char *mismatch = sign_in_claim_mismatch(
	    feature_context(&upstream_oauth_feature)->host->config, sign_in_settings());
	char cause[512];

	(void)snprintf(cause, sizeof cause, "%s. For the operator: %s", foreign,
	               mismatch == NULL ? "" : mismatch);
	if (mismatch == NULL)
		connect_reject(f, request, 403, foreign, NULL);
	else
		connect_reject(f, request, 403, cause, foreign);
}

static void serve_link(struct frontend *f, uint64_t connection, const struct http_request *http)
{
	struct connect_request request = {connection, &http->head, NULL, NULL};
	const struct http_text query = form_of_query(&http->head);
	char scope[CONNECT_SCOPE_SIZE];
	struct upstream_login login;
	char name[NAME_SIZE];
	char tag[TAG_SIZE];
	const enum status scope_st = form_field(query, "scope", scope, sizeof scope);

	/* A field that is invalid is empty. */
	(void)!form_field(query, "upstream", name, sizeof name);
	(void)!form_field(query, "for", tag, sizeof tag);
	request.session = sign_in_require(f, connection, http, "The account was not connected.");
	if (request.session == NULL || !find_upstream(f, &request, name, &login))
		return;
	if (scope_st == ST_LIMIT)
		connect_reject(f, &request, 400, "the further scopes that it asks for exceed 2 KiB",
		               NULL);
	else if (connect_link_matches(
	             &(struct connect_link){request.session->caller.identity.user, name, scope},
	             tag))
		connect_begin(attempts_of_node(), &request, scope);
	else
		reject_foreign_link(f, &request);
}

/* Signing in at this point would start another session, to which the attempt does not belong. */
static void serve_callback(struct frontend *f, uint64_t connection, const struct http_request *http)
{
	struct connect_request request = {connection, &http->head,
	                                  browser_session_of(f, connection), NULL};
	struct upstream_login login;
	char name[NAME_SIZE];

	read_name(&http->head, CONNECT_CALLBACK_PATH, name);
	if (request.session == NULL)
		connect_reject(f, &request, 403, "this browser is not signed in", NULL);
	else if (find_upstream(f, &request, name, &login))
		connect_complete(attempts_of_node(), &request);
}

/* There is a document for every name, so that anonymous clients cannot probe for upstreams. */
static void serve_document(struct frontend *f, uint64_t connection, const struct http_request *http)
{
	json_auto_t *document = NULL;
	char name[NAME_SIZE];
	AUTO_BUF callback = buf_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	read_name(&http->head, CONNECT_CLIENT_PATH, name);
	if (sign_in_base_url() != NULL && name[0] != '\0') {
		connect_write_url(CONNECT_CLIENT_PATH, name, &text);
		connect_write_url(CONNECT_CALLBACK_PATH, name, &callback);
		if (buf_text(&callback) != NULL)
			document = registration_document(buf_text(&text), buf_text(&callback));
	}
	buf_reset(&text);
	if (document != NULL)
		rpc_put_value(&text, document);
	frontend_respond(f, connection,
	                 &(struct http_response){.code = document != NULL ? 200 : 404,
	                                         .content_type = "application/json",
	                                         .body = text.base,
	                                         .len = text.len});
}

static void write_link(const char *upstream, const char *user, const char *challenge,
                       struct buf *link)
{
	char scope[CHALLENGE_SIZE];

	(void)challenge_parameter(challenge != NULL ? challenge : "", "scope", scope, sizeof scope);
	connect_link_write(&(struct connect_link){user, upstream, scope}, link);
}

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct connect_attempts *attempts = arg;

	attempts->frontend = f;
	return http_pool_open(loop, &attempts->pool);
}

static void tick_service(void *arg)
{
	connect_check_upstreams(arg);
}

static void close_service(void *arg)
{
	struct connect_attempts *attempts = arg;

	connect_cancel_all(attempts);
	http_pool_close(attempts->pool);
}

static enum status start_connections(struct feature_context *self)
{
	static const struct frontend_service_ops service = {.name = "connections",
	                                                    .open = open_service,
	                                                    .tick = tick_service,
	                                                    .close = close_service};
	struct upstream_set *upstreams = self->host->gateway_config.upstreams;
	struct connect_attempts *attempts = self->state;

	queue_init(&attempts->running);
	if (sign_in_base_url() == NULL || upstreams == NULL)
		return ST_OK;
	upstream_set_enable_logins(upstreams, write_link);
	self->service = (struct frontend_service){&service, attempts};
	return ST_OK;
}

static const struct route routes[] = {
    {.path = CONNECT_PATH,
     .methods = 1U << HTTP_METHOD_GET,
     .handler = serve_link,
     .admit = browser_session_admit},
    {.path = CONNECT_CALLBACK_PATH,
     .methods = 1U << HTTP_METHOD_GET,
     .handler = serve_callback,
     .admit = browser_session_admit},
    {.path = CONNECT_CLIENT_PATH, .methods = 1U << HTTP_METHOD_GET, .handler = serve_document},
    {0}};

const struct feature upstream_oauth_feature = {
    .routes = routes, .state_size = sizeof(struct connect_attempts), .start = start_connections};
