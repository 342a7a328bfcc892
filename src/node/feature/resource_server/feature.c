/* OAuth access tokens (doc/guides/oauth.md). src/auth/resource_server has the protocol, and
 * gateway/auth applies it to requests. */
#include "auth/resource_server/resource.h"
#include "auth/resource_server/settings.h"
#include "config/log.h"
#include "config/units.h"
#include "gateway/auth/resource_server.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"

#define FIELD(name) offsetof(struct resource_server_settings, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "oauth_issuer", .type = CONFIG_STRING, .offset = FIELD(issuer),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_ISSUER",
	  .help = "Issuer URL of the identity provider whose JWT access tokens are accepted, exactly as in their iss claim (doc/guides/oauth.md). Setting it makes credentials mandatory for all MCP clients. Must use HTTPS, except on loopback. Default: none." },
	{ .name = "oauth_resource", .type = CONFIG_STRING, .offset = FIELD(resource),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_RESOURCE",
	  .help = "Public URL of the MCP endpoint, such as https://mcp.example.com/mcp. Clients request tokens for this URL, and it is the audience that tokens must have. Required with oauth_issuer, and must be the same on all members." },
	{ .name = "oauth_keep_sign_in", .type = CONFIG_BOOL, .offset = FIELD(keep_sign_in),
	  .default_value = "false", .env = "ERLMCP_OAUTH_KEEP_SIGN_IN",
	  .help = "If true, people's MCP clients keep logging in at account_url, and the tokens of oauth_issuer are accepted for programs (doc/guides/authentication.md). A token with the name or subject of a person is rejected. If false, all clients log in at oauth_issuer." },
	{ .name = "oauth_audience", .type = CONFIG_STRING, .offset = FIELD(audience),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_AUDIENCE",
	  .help = "Comma-separated audiences that are accepted in addition to oauth_resource, for providers that do not copy the resource parameter (RFC 8707) into the aud claim. Default: none." },
	{ .name = "oauth_allow_missing_audience", .type = CONFIG_BOOL, .offset = FIELD(allow_missing_audience),
	  .default_value = "false", .env = "ERLMCP_OAUTH_ALLOW_MISSING_AUDIENCE",
	  .help = "If true, accept an access token that has no aud claim if its client_id (or else azp) is in oauth_audience, as Amazon Cognito requires. Use that client for nothing else." },
	{ .name = "oauth_user_claim", .type = CONFIG_STRING, .offset = FIELD(user_claim),
	  .max = OAUTH_SETTING_MAX, .default_value = "sub", .env = "ERLMCP_OAUTH_USER_CLAIM",
	  .help = "Claim of an access token that holds the user name for rules, blocks, per-user secrets and the audit log. Users must not be able to choose its value. Dots select nested claims." },
	{ .name = "oauth_subject_claim", .type = CONFIG_STRING, .offset = FIELD(subject_claim),
	  .max = OAUTH_SETTING_MAX, .default_value = "sub", .env = "ERLMCP_OAUTH_SUBJECT_CLAIM",
	  .help = "Claim of an access token that equals sub in the same account's ID tokens, such as uid for Okta. Users must not be able to choose its value. Without it, sub is used." },
	{ .name = "oauth_groups_claim", .type = CONFIG_STRING, .offset = FIELD(groups_claim),
	  .max = OAUTH_SETTING_MAX, .default_value = "groups", .env = "ERLMCP_OAUTH_GROUPS_CLAIM",
	  .help = "Claim of an access token that holds the user's groups. Dots select nested claims, as in realm_access.roles; a name that is a URL works too." },
	{ .name = "oauth_groups_separator", .type = CONFIG_STRING, .offset = FIELD(groups_separator),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_GROUPS_SEPARATOR",
	  .help = "Characters that each separate groups if the claim is a string, such as the comma in \"dev,sre\". Spaces around a group are ignored. Arrays are never split. Default: a string is one group." },
	{ .name = "oauth_required_scopes", .type = CONFIG_STRING, .offset = FIELD(required_scopes),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_REQUIRED_SCOPES",
	  .help = "Comma-separated scopes that every access token must have. Other tokens are rejected with HTTP 403 and insufficient_scope. Default: none." },
	{ .name = "oauth_scopes", .type = CONFIG_STRING, .offset = FIELD(scopes),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_SCOPES",
	  .help = "Comma-separated scopes that clients are told to request at login in addition to oauth_required_scopes, such as those that access rules refer to. Default: none." },
	{ .name = "oauth_algorithms", .type = CONFIG_STRING, .offset = FIELD(algorithms),
	  .max = OAUTH_SETTING_MAX, .default_value = JOSE_ALGORITHMS, .env = "ERLMCP_OAUTH_ALGORITHMS",
	  .help = "Comma-separated signature algorithms that access tokens may use. Only those in the default list are supported." },
	{ .name = "oauth_jwks_uri", .type = CONFIG_STRING, .offset = FIELD(jwks_uri),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_JWKS_URI",
	  .help = "URL of the identity provider's signing keys. Default: the jwks_uri in the provider's RFC 8414 or OpenID Connect metadata." },
	{ .name = "oauth_allow_http_jwks", .type = CONFIG_BOOL, .offset = FIELD(allow_http_jwks),
	  .default_value = "false", .env = "ERLMCP_OAUTH_ALLOW_HTTP_JWKS",
	  .help = "If true, signing keys may be fetched from an http:// URL on another host. Anyone who can alter that traffic can forge tokens." },
	{ .name = "oauth_ca_file", .type = CONFIG_STRING, .offset = FIELD(ca_file),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OAUTH_CA_FILE",
	  .help = "PEM file with the CA certificates to trust for connections to the identity provider. Default: SSL_CERT_FILE, or the system's trust store." },
	{ .name = "oauth_jwks_refresh_interval", .type = CONFIG_DURATION, .offset = FIELD(jwks_refresh_interval_ms),
	  .min = 2000, .max = DAY_MS, .default_value = "300", .env = "ERLMCP_OAUTH_JWKS_REFRESH_INTERVAL",
	  .help = "How often each node fetches the identity provider's signing keys, and thus how long a withdrawn key stays trusted. A token with an unknown key ID triggers an earlier refresh." },
	{ .name = "oauth_clock_skew", .type = CONFIG_DURATION, .offset = FIELD(clock_skew_ms),
	  .min = 0, .max = 600000, .default_value = "30", .env = "ERLMCP_OAUTH_CLOCK_SKEW",
	  .help = "How long an access token is still accepted after its exp time, and already accepted before its nbf time." },
	{0},
};
/* clang-format on */

static const char *check_settings(const void *values)
{
	return resource_server_settings_check(values);
}

static void validate_oauth(json_t *list, const struct node_config *config, const void *settings)
{
	const struct resource_server_settings *oauth = settings;
	const struct config_problems p = {list, "oauth_ca_file", oauth->ca_file,
	                                  "use the identity provider's CA certificates"};

	(void)config;
	if (!oauth_ca_file_is_usable(oauth->ca_file))
		config_problems_add(
		    &p, PROBLEM_ERROR, 0,
		    "oauth_ca_file is not a regular file with readable PEM certificates");
}

static enum status start_oauth(struct feature_context *self)
{
	const struct resource_server_settings *settings = self->settings;
	struct feature_host *host = self->host;
	enum status st;

	if (settings->issuer[0] == '\0')
		return ST_OK;
	host->gateway_config.protected_resource = settings;
	host->gateway_config.jwt_use = settings->keep_sign_in ? JWT_FOR_PROGRAMS : JWT_FOR_EVERYONE;
	st = resource_server_new(settings, host->config->data_dir, &host->gateway_config.oauth);
	if (st == ST_INVALID)
		log_line(host->log, LOG_ERROR,
		         "Cannot read oauth_ca_file %s: it must be a readable PEM file with the "
		         "identity provider's CA certificates",
		         settings->ca_file);
	else if (st != ST_OK)
		log_line(host->log, LOG_ERROR, "Cannot enable OAuth: %s", status_text(st));
	return st;
}

static void stop_oauth(struct feature_context *self)
{
	resource_server_free(self->host->gateway_config.oauth);
}

enum {
	METADATA_METHODS =
	    1U << HTTP_METHOD_GET | 1U << HTTP_METHOD_HEAD | 1U << HTTP_METHOD_OPTIONS
};

static const struct route routes[] = {
    {.path = OAUTH_METADATA_PATH, .methods = METADATA_METHODS, .handler = oauth_serve_metadata},
    {.path = OAUTH_METADATA_PATH "/", .methods = METADATA_METHODS, .handler = oauth_serve_metadata},
    {0},
};

const struct feature resource_server_feature = {
    .settings = {.keys = keys,
                 .size = sizeof(struct resource_server_settings),
                 .check = check_settings},
    .routes = routes,
    .validate = validate_oauth,
    .start = start_oauth,
    .stop = stop_oauth,
};
