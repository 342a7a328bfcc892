/* The authorization server for MCP clients, apart from its tokens (token_endpoint.c): metadata,
 * registration and consent. src/auth/authorization_server has the protocol. */
#include <stdio.h>

#include "auth/authorization_server/client.h"
#include "auth/resource_server/settings.h"
#include "config/log.h"
#include "lib/http/io/pool.h"
#include "mcp/server_url.h"
#include "node/feature/authorization_server/consent.h"
#include "node/feature/authorization_server/logins.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"

#define METADATA_PATH     "/.well-known/oauth-authorization-server"
#define REGISTRATION_PATH "/oauth/register"

struct authorization_server_settings {
	char client_hosts[CONFIG_PATH_MAX];
	char clients_file[CONFIG_PATH_MAX];
};

struct authorization_server {
	bool enabled;
	struct resource_server_settings resource; /* only its issuer and resource are set */
	struct client_directory clients;
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "account_client_hosts", .type = CONFIG_STRING, .offset = offsetof(struct authorization_server_settings, client_hosts),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_ACCOUNT_CLIENT_HOSTS",
	  .default_value = "claude.ai,claude.com,chatgpt.com,vscode.dev,insiders.vscode.dev,www.cursor.com",
	  .help = "Comma-separated hosts, with * as a wildcard, that MCP clients may use for metadata documents and https redirect URIs, and prefixes of other redirect URIs, such as vscode://publisher.extension. With none, clients must register and redirect to loopback, which needs no internet access." },
	{ .name = "account_clients_file", .type = CONFIG_STRING, .offset = offsetof(struct authorization_server_settings, clients_file),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_ACCOUNT_CLIENTS_FILE",
	  .help = "JSON array of client metadata documents, read at startup: local copies, or preregistered clients on any host. Default: none." },
	{0},
};
/* clang-format on */

static struct authorization_server *get_server(void)
{
	return feature_context(&authorization_server_feature)->state;
}

/* Responds with 404 if the authorization server is off. */
static bool admit_if_enabled(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	static const char text[] =
	    "Not found: erlmcp is an authorization server only if account_url "
	    "is set, and oauth_issuer is either unset or combined with oauth_keep_sign_in.\n";

	(void)head;
	if (!get_server()->enabled)
		frontend_respond(
		    f, connection,
		    &(struct http_response){.code = 404,
		                            .content_type = "text/plain; charset=utf-8",
		                            .body = text,
		                            .len = sizeof text - 1});
	return get_server()->enabled;
}

static bool admit_browser(struct frontend *f, uint64_t connection, const struct http_head *head)
{
	return admit_if_enabled(f, connection, head) && browser_session_admit(f, connection, head);
}

/* Send and close a body that any web page may read, since no cookie or credential affects it. */
static void send_public_json(struct frontend *f, uint64_t connection, unsigned code,
                             struct buf *body)
{
	static const struct http_field fields[] = {
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Allow-Headers", "*"},
	    {"X-Content-Type-Options", "nosniff"},
	    {NULL, NULL},
	};

	frontend_respond(
	    f, connection,
	    &(struct http_response){.code = buf_status(body) == ST_OK ? code : 503,
	                            .content_type = body->len == 0 ? NULL : "application/json",
	                            .headers = fields,
	                            .body = body->base,
	                            .len = body->len});
	buf_close(body);
}

/* RFC 8414, 2. account_url has no characters that need escaping. */
static void append_metadata(struct buf *body, const struct authorization_server *server)
{
	const char *base = server->resource.issuer;

	buf_printf(body,
	           "{\"issuer\":\"%s\",\"authorization_endpoint\":\"%s" AUTHORIZATION_PATH "\","
	           "\"token_endpoint\":\"%s" LOGINS_TOKEN_PATH "\","
	           "\"registration_endpoint\":\"%s" REGISTRATION_PATH "\","
	           "\"revocation_endpoint\":\"%s" LOGINS_REVOCATION_PATH "\","
	           "\"response_types_supported\":[\"code\"],"
	           "\"response_modes_supported\":[\"query\"],"
	           "\"grant_types_supported\":[\"authorization_code\",\"refresh_token\"],"
	           "\"code_challenge_methods_supported\":[\"S256\"],"
	           "\"token_endpoint_auth_methods_supported\":[\"none\"],"
	           "\"revocation_endpoint_auth_methods_supported\":[\"none\"],"
	           "\"authorization_response_iss_parameter_supported\":true,"
	           "\"client_id_metadata_document_supported\":%s}\n",
	           base, base, base, base, base,
	           oauth_list_contains(server->clients.hosts, "none", 4) ? "false" : "true");
}

/* The issuer's path follows the well-known one (RFC 8414, 3.1), unless a proxy has removed it. */
static void serve_metadata(struct frontend *f, uint64_t connection,
                           const struct http_request *request)
{
	const struct authorization_server *server = get_server();
	const char *prefix = server->resource.issuer + url_origin_length(server->resource.issuer);
	struct http_text rest = {request->head.path.at + strlen(METADATA_PATH),
	                         request->head.path.len - strlen(METADATA_PATH)};
	unsigned code = 200;
	struct buf body = buf_with_limit(SIZE_MAX);

	rest.len -= rest.len > 0 && rest.at[rest.len - 1] == '/';
	if (request->head.method == HTTP_METHOD_OPTIONS)
		code = 204;
	else if (rest.len == 0 || http_text_equals(&rest, prefix))
		append_metadata(&body, server);
	else
		code = 404;
	send_public_json(f, connection, code, &body);
}

static void serve_registration(struct frontend *f, uint64_t connection,
                               const struct http_request *request)
{
	const char *cause = NULL;
	unsigned code = 204;
	struct buf body = buf_with_limit(SIZE_MAX);

	if (request->head.method == HTTP_METHOD_POST)
		code = client_register((struct bytes_view){request->body, request->body_len},
		                       get_server()->clients.hosts, &body, &cause);
	if (cause != NULL)
		browser_record(f, connection,
		               &(struct browser_event){.action = "register",
		                                       .outcome = CALL_OUTCOME_UNAUTHENTICATED,
		                                       .reason = cause});
	send_public_json(f, connection, code, &body);
}

static void serve_authorization(struct frontend *f, uint64_t connection,
                                const struct http_request *request)
{
	if (request->head.method == HTTP_METHOD_POST)
		consent_submit(f, connection, request);
	else
		client_directory_find(&get_server()->clients, f, connection, request, consent_show);
}

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	struct client_directory *clients = arg;

	(void)f;
	return http_pool_open(loop, &clients->pool);
}

static void close_service(void *arg)
{
	struct client_directory *clients = arg;

	client_directory_stop(clients);
	http_pool_close(clients->pool);
}

static void validate_clients_file(json_t *list, const struct node_config *config,
                                  const void *settings)
{
	const char *path = ((const struct authorization_server_settings *)settings)->clients_file;
	const struct config_problems problems = {list, "account_clients_file", path,
	                                         "list objects with client_id and redirect_uris"};
	const char *cause = NULL;

	(void)config;
	if (path[0] != '\0')
		json_decref(client_directory_load(path, &cause));
	if (cause != NULL)
		config_problems_add(&problems, PROBLEM_ERROR, 0, cause);
}

/* If JWTs are for everyone, clients log in at oauth_issuer, so that oauth_required_scopes holds for
 * all. */
static enum status start_authorization(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {
	    .name = "authorization", .open = open_service, .close = close_service};
	const struct authorization_server_settings *settings = self->settings;
	struct gateway_config *gateway = &self->host->gateway_config;
	struct authorization_server *server = self->state;
	const char *base = sign_in_base_url();
	const char *cause = NULL;

	if (base == NULL || gateway->jwt_use == JWT_FOR_EVERYONE)
		return ST_OK;
	if (settings->clients_file[0] != '\0')
		server->clients.configured = client_directory_load(settings->clients_file, &cause);
	if (cause != NULL) {
		log_line(self->host->log, LOG_ERROR, "Cannot use account_clients_file %s: %s",
		         settings->clients_file, cause);
		return ST_INVALID;
	}
	(void)snprintf(server->resource.issuer, OAUTH_SETTING_MAX, "%s", base);
	(void)snprintf(server->resource.resource, OAUTH_SETTING_MAX, "%s" OAUTH_RESOURCE_PATH,
	               base);
	server->clients.hosts = settings->client_hosts;
	queue_init(&server->clients.lookups);
	server->enabled = true;
	gateway->protected_resource = &server->resource;
	self->service = (struct frontend_service){&ops, &server->clients};
	sign_in_set_client_callback(consent_finish);
	return ST_OK;
}

static void stop_authorization(struct feature_context *self)
{
	struct authorization_server *server = self->state;

	json_decref(server->clients.configured);
	json_decref(server->clients.cache);
}

enum {
	METADATA_METHODS =
	    1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_HEAD | 1U << HTTP_METHOD_OPTIONS,
	CONSENT_FORM_MAX = 8192,
};

static const struct route routes[] = {
    {.path = METADATA_PATH,
     .methods = METADATA_METHODS,
     .admit = admit_if_enabled,
     .handler = serve_metadata},
    {.path = METADATA_PATH "/",
     .methods = METADATA_METHODS,
     .admit = admit_if_enabled,
     .handler = serve_metadata},
    {.path = REGISTRATION_PATH,
     .methods = 1U << HTTP_METHOD_POST | 1U << HTTP_METHOD_OPTIONS,
     .limits = {.body_max = CLIENT_METADATA_MAX},
     .admit = admit_browser,
     .handler = serve_registration},
    {.path = AUTHORIZATION_PATH,
     .methods = 1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_POST,
     .limits = {.body_max = CONSENT_FORM_MAX, .long_running = true},
     .admit = admit_browser,
     .handler = serve_authorization},
    {0},
};

const struct feature authorization_server_feature = {
    .settings = {.keys = keys, .size = sizeof(struct authorization_server_settings)},
    .routes = routes,
    .state_size = sizeof(struct authorization_server),
    .validate = validate_clients_file,
    .start = start_authorization,
    .stop = stop_authorization,
};
