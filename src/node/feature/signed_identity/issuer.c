#include "node/feature/signed_identity/issuer.h"

#include "auth/identity/signer.h"
#include "auth/identity/user.h"
#include "gateway/access/access.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "upstream/signed_identity.h"

/* The state of the feature. After startup, only the HTTP thread uses it. */
struct identity_issuer {
	const char *url; /* NULL if this node does not sign */
	struct gateway *gateway;
	struct identity_signer signer;
};

const char *signed_identity_issuer(const struct node_config *config)
{
	const char *url = config_get_text(config, "account_url");

	if (url[0] == '\0')
		url = config_get_text(config, "oauth_resource");
	return url[0] != '\0' && config_get_text(config, "secrets_key_file")[0] != '\0' ? url
	                                                                                : NULL;
}

static int64_t now_ms(const struct identity_issuer *issuer)
{
	return frontend_now_us(issuer->gateway->frontend) / 1000;
}

static const char *sign_identity(const json_t *encoded, const char *audience, struct buf *out)
{
	struct identity_issuer *issuer = feature_context(&signed_identity_feature)->state;
	const struct user_identity identity = user_identity_decode(encoded);
	json_auto_t *groups =
	    identity.user == NULL ? json_array() : access_list_groups(issuer->gateway, &identity);
	const struct identity_claims claims = {
	    .issuer = issuer->url,
	    .audience = audience,
	    .user = identity.user,
	    .groups = groups,
	    .wall_ms = frontend_agreed_wall_ms(issuer->gateway->frontend)};
	enum status st;

	if (encoded != NULL && identity.user == NULL)
		return "cannot sign ${user:jwt}: the caller is not a user";
	if (secrets_keyring() == NULL)
		return "cannot sign ${user:jwt}: " SEALING_UNAVAILABLE_MESSAGE;
	st = identity_signer_sign(&issuer->signer, secrets_keyring(), now_ms(issuer), &claims, out);
	if (st == ST_REFUSED)
		return "cannot sign ${user:jwt}: the user's name is the gateway's URL; use another "
		       "name";
	return st == ST_OK ? NULL : status_text(st);
}

/* A failure must not look like an empty set, which verifiers would cache. */
static void serve_keys(struct frontend *f, uint64_t connection, const struct http_request *request)
{
	static const struct http_field cacheable[] = {{"Cache-Control", "max-age=300"},
	                                              {NULL, NULL}};
	struct identity_issuer *issuer = feature_context(&signed_identity_feature)->state;
	struct http_response response = {.code = 503, .content_type = "text/plain"};
	AUTO_BUF body = buf_with_limit(SIZE_MAX);

	(void)request;
	if (issuer->url == NULL) {
		response.code = 404;
		buf_printf(&body, "%s\n", IDENTITY_TOKEN_SETTINGS_MESSAGE);
	} else if (secrets_keyring() == NULL) {
		buf_printf(&body, "%s\n", SEALING_UNAVAILABLE_MESSAGE);
	} else if (identity_signer_write_jwks(&issuer->signer, secrets_keyring(), now_ms(issuer),
	                                      &body) == ST_OK) {
		response = (struct http_response){
		    .code = 200, .content_type = "application/json", .headers = cacheable};
	} else {
		buf_reset(&body);
	}
	response.body = body.base;
	response.len = body.len;
	frontend_respond(f, connection, &response);
}

static void follow_rotation(void *arg)
{
	struct identity_issuer *issuer = arg;

	if (secrets_keyring() != NULL)
		identity_signer_update(&issuer->signer, secrets_keyring(), now_ms(issuer));
}

static enum status start_issuer(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {.name = "signed_identity",
	                                                .tick = follow_rotation};
	struct identity_issuer *issuer = self->state;

	issuer->url = signed_identity_issuer(self->host->config);
	issuer->gateway = self->host->gateway;
	if (issuer->url == NULL)
		return ST_OK;
	self->service = (struct frontend_service){&ops, issuer};
	if (issuer->gateway->config.upstreams != NULL)
		upstream_set_enable_signing(issuer->gateway->config.upstreams, sign_identity);
	return ST_OK;
}

static void stop_issuer(struct feature_context *self)
{
	struct identity_issuer *issuer = self->state;

	identity_signer_close(&issuer->signer);
}

static const struct route routes[] = {
    {.path = "/.well-known/jwks.json", .methods = 1U << HTTP_METHOD_GET, .handler = serve_keys},
    {0}};

const struct feature signed_identity_feature = {.routes = routes,
                                                .state_size = sizeof(struct identity_issuer),
                                                .start = start_issuer,
                                                .stop = stop_issuer};
