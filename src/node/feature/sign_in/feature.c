/* Signing in and browser sessions (doc/guides/sign-in.md). src/auth/sign_in has the protocol. */
#include <string.h>

#include "auth/identity/allow_list.h"
#include "config/log.h"
#include "config/units.h"
#include "gateway/auth/resource_server.h"
#include "lib/control/server.h"
#include "node/feature/list.h"
#include "node/feature/problems.h"
#include "node/feature/sign_in/monitor.h"
#include "node/feature/sign_in/sign_in.h"

struct sign_in {
	json_t *options; /* from oidc_options_parse() */
	json_t *allow;   /* oidc_allow */
};

#define FIELD(name) offsetof(struct sign_in_settings, name)

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "account_url", .type = CONFIG_STRING, .offset = FIELD(account_url),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_ACCOUNT_URL",
	  .help = "Public base URL of the gateway, such as https://mcp.example.com. Turns on sign-in (doc/guides/sign-in.md), and needs secrets_key_file and either oidc_issuer or mcp_api_keys. Default: none." },
	{ .name = "oidc_issuer", .type = CONFIG_STRING, .offset = FIELD(issuer),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OIDC_ISSUER",
	  .help = "Issuer URL of the OpenID Connect provider. Default: people sign in with API keys." },
	{ .name = "oidc_previous_issuer", .type = CONFIG_STRING, .offset = FIELD(previous_issuer),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OIDC_PREVIOUS_ISSUER",
	  .help = "The former oidc_issuer. Each of its users passes, with their secrets, to the first account that signs in with the same name and verified address. Default: none." },
	{ .name = "oidc_client_id", .type = CONFIG_STRING, .offset = FIELD(client_id),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OIDC_CLIENT_ID",
	  .help = "The gateway's client ID at that provider." },
	{ .name = "oidc_client_secret", .type = CONFIG_STRING, .offset = FIELD(client_secret),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OIDC_CLIENT_SECRET", .secret = true, .no_option = true,
	  .help = "That client's secret. Default: none." },
	{ .name = "oidc_allow", .type = CONFIG_STRING, .offset = FIELD(allow),
	  .max = OIDC_ALLOW_MAX, .env = "ERLMCP_OIDC_ALLOW",
	  .help = "Comma-separated domain:NAME, group:NAME and user:NAME entries that may sign in. Required with oidc_issuer, unless the access rules have signIn, which replaces it." },
	{ .name = "oidc_scopes", .type = CONFIG_STRING, .offset = FIELD(scopes),
	  .max = OAUTH_SETTING_MAX, .default_value = "email,profile", .env = "ERLMCP_OIDC_SCOPES",
	  .help = "Comma-separated scopes to request besides openid." },
	{ .name = "oidc_user_claim", .type = CONFIG_STRING, .offset = FIELD(user_claim),
	  .max = OAUTH_SETTING_MAX, .default_value = "email", .env = "ERLMCP_OIDC_USER_CLAIM",
	  .help = "Claim that holds the user name. Users must not be able to choose its value." },
	{ .name = "oidc_groups_claim", .type = CONFIG_STRING, .offset = FIELD(groups_claim),
	  .max = OAUTH_SETTING_MAX, .default_value = "groups", .env = "ERLMCP_OIDC_GROUPS_CLAIM",
	  .help = "Claim that holds the user's groups. Dots select nested claims." },
	{ .name = "oidc_options", .type = CONFIG_STRING, .offset = FIELD(options),
	  .max = OIDC_OPTIONS_MAX, .env = "ERLMCP_OIDC_OPTIONS",
	  .help = "JSON object that overrides the provider's endpoints and the request parameters (doc/guides/identity-providers.md). Default: none." },
	{ .name = "oidc_ca_file", .type = CONFIG_STRING, .offset = FIELD(ca_file),
	  .max = OAUTH_SETTING_MAX, .env = "ERLMCP_OIDC_CA_FILE",
	  .help = "PEM file with the provider's CA certificates. Default: SSL_CERT_FILE, or the system's trust store." },
	{ .name = "oidc_login_max_age", .type = CONFIG_DURATION, .offset = FIELD(login_max_age_ms),
	  .min = 1000, .max = 365LL * DAY_MS, .default_value = "24h", .env = "ERLMCP_OIDC_LOGIN_MAX_AGE",
	  .help = "How long an MCP client stays logged in if the provider issues no refresh token to recheck the user with." },
	{0},
};
/* clang-format on */

static const char *check_settings(const void *values)
{
	return sign_in_settings_check(values);
}

/* Return what is wrong with the other settings and the files that sign-in needs, or NULL. */
static const char *find_problem(const struct node_config *config,
                                const struct sign_in_settings *settings)
{
	if (settings->account_url[0] == '\0' && config_get_bool(config, "oauth_keep_sign_in"))
		return "oauth_keep_sign_in is set, but sign-in is off: set account_url and "
		       "oidc_issuer, or remove oauth_keep_sign_in";
	if (settings->account_url[0] == '\0')
		return NULL;
	if (config_get_text(config, "secrets_key_file")[0] == '\0')
		return "account_url needs secrets_key_file: create a key file as described in "
		       "doc/guides/sign-in.md";
	if (settings->issuer[0] == '\0' && !config_get_bool(config, "mcp_api_keys"))
		return "account_url is set, but nobody could sign in: set oidc_issuer, or set "
		       "mcp_api_keys to true";
	if (settings->issuer[0] == '\0' && config_get_text(config, "oauth_issuer")[0] != '\0')
		return "account_url with oauth_issuer needs oidc_issuer, or an access token could "
		       "use the secrets of an API key's holder: set oidc_issuer, or remove "
		       "oauth_issuer";
	if (settings->issuer[0] != '\0' && settings->allow[0] == '\0' &&
	    config_get_text(config, "mcp_rules_file")[0] == '\0')
		return "nobody may sign in: set oidc_allow, or list \"signIn\" in mcp_rules_file";
	if (!oauth_ca_file_is_usable(settings->ca_file))
		return "oidc_ca_file is not a regular file with readable PEM certificates: use the "
		       "provider's CA certificates";
	return NULL;
}

static void add_warning(void *problems, const struct error *warning)
{
	config_problems_add_error(problems, PROBLEM_WARNING, warning);
}

static void log_warning(void *log, const struct error *warning)
{
	char text[CONFIG_MESSAGE_MAX];

	error_format(warning, ERROR_FOR_OPERATOR, text, sizeof text);
	log_line(log, LOG_WARNING, "Sign-in: %s", text);
}

static void validate_sign_in(json_t *list, const struct node_config *config, const void *settings)
{
	struct config_problems problems = {list, "account_url", NULL, "see doc/guides/sign-in.md"};
	AUTO_ERROR_LIST errors = {0};
	struct oauth_options_parser parser = {
	    .warn = add_warning, .arg = &problems, .errors = &errors};
	const char *problem = find_problem(config, settings);
	const char *mismatch = sign_in_claim_mismatch(config, settings);

	if (problem != NULL)
		config_problems_add(&problems, PROBLEM_ERROR, 0, problem);
	problems.setting = "oauth_user_claim";
	if (mismatch != NULL)
		config_problems_add(&problems, PROBLEM_WARNING, 0, mismatch);
	problems.setting = "oauth_required_scopes";
	if (config_get_bool(config, "oauth_keep_sign_in") &&
	    config_get_text(config, "oauth_required_scopes")[0] == '\0')
		config_problems_add(&problems, PROBLEM_WARNING, 0,
		                    "anyone who can get a token for this gateway is served as a "
		                    "program: require a scope that only programs get");
	problems.setting = "oidc_options";
	json_decref(oidc_options_parse(settings, &parser));
	config_problems_add_errors(&problems, &errors);
}

static enum status open_service(void *arg, struct frontend *f, struct uv_loop_s *loop)
{
	const struct sign_in *state = arg;

	browser_sessions_open(f);
	idp_monitor_open(f);
	return idp_open(f, loop, state->options, state->allow);
}

static void tick_service(void *arg)
{
	(void)arg;
	idp_monitor_tick();
	idp_tick();
}

static void close_service(void *arg)
{
	(void)arg;
	idp_monitor_close();
	idp_close();
}

static enum status start_sign_in(struct feature_context *self)
{
	static const struct frontend_service_ops service = {
	    .name = "sign_in", .open = open_service, .tick = tick_service, .close = close_service};
	const struct sign_in_settings *settings = self->settings;
	const struct node_config *config = self->host->config;
	const char *problem = find_problem(config, settings);
	AUTO_ERROR_LIST errors = {0};
	struct oauth_options_parser parser = {
	    .warn = log_warning, .arg = self->host->log, .errors = &errors};
	struct sign_in *state = self->state;
	char text[CONFIG_MESSAGE_MAX];

	state->options = oidc_options_parse(settings, &parser);
	if (problem == NULL && error_list_format(&errors, NULL, text, sizeof text) != ST_OK)
		problem = text;
	if (problem != NULL) {
		log_line(self->host->log, LOG_ERROR, "Cannot turn on sign-in: %s", problem);
		return ST_INVALID;
	}
	sign_in_configure(settings);
	state->allow = allow_list_split(settings->allow);
	self->host->gateway_config.admit = sign_in_has_provider() ? idp_admit : NULL;
	self->host->gateway_config.needs_sign_in_list =
	    sign_in_has_provider() && settings->allow[0] == '\0';
	self->host->gateway_config.account_url = sign_in_base_url();
	/* An address in an access token need not be verified, so it proves nothing. */
	self->host->gateway_config.oauth_shares_names =
	    strcmp(settings->user_claim, "email") != 0 &&
	    strcmp(config_get_text(config, "oauth_issuer"), settings->issuer) == 0 &&
	    strcmp(config_get_text(config, "oauth_user_claim"), settings->user_claim) == 0;
	if (sign_in_base_url() != NULL)
		self->service = (struct frontend_service){&service, state};
	return ST_OK;
}

static void stop_sign_in(struct feature_context *self)
{
	json_decref(((struct sign_in *)self->state)->options);
	json_decref(((struct sign_in *)self->state)->allow);
	browser_sessions_free();
}

/* The reply has the exit code 0, any problem as its output and any warning as its error output, or
 * the exit code 1 if nothing was probed. */
static void respond_with_probe(struct control_server *control, uint64_t id,
                               const struct frontend_reply *reply)
{
	const struct bytes_view body = reply->body;
	const size_t len = body.len == 0 ? 0 : strnlen((const char *)body.at, body.len);
	AUTO_BUF problem = buf_with_limit(SIZE_MAX);
	AUTO_BUF warning = buf_with_limit(SIZE_MAX);

	buf_bytes(&problem, body.at, len);
	if (len < body.len)
		buf_bytes(&warning, body.at + len + 1, body.len - len - 1);
	control_reply(control, id, reply->st == ST_OK ? 0 : 1, &problem, &warning);
}

static void on_probe_request(struct feature_context *self, uint64_t id, const char *const *args,
                             size_t n_args)
{
	(void)args;
	(void)n_args;
	feature_forward_control(self, id, TO_FRONTEND_PROBE_SIGN_IN, "", respond_with_probe);
}

static const struct feature_control controls[] = {{"probe-sign-in", on_probe_request}, {0}};

const struct feature sign_in_feature = {
    .settings = {.keys = keys, .size = sizeof(struct sign_in_settings), .check = check_settings},
    .routes = sign_in_routes,
    .metrics = sign_in_metrics,
    .controls = controls,
    .state_size = sizeof(struct sign_in),
    .validate = validate_sign_in,
    .start = start_sign_in,
    .stop = stop_sign_in,
};
