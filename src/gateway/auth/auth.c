/* Authentication and access control for the MCP endpoint.
 *
 * A web page can send requests to the machine that its browser runs on, and can read the responses
 * by pointing its own domain at 127.0.0.1 (DNS rebinding). The Host and Origin headers are
 * therefore validated (MCP 2025-11-25, Transports, "Security Warning"). */
#include "gateway/auth/auth.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "auth/authorization_server/login.h"
#include "gateway/auth/resource_server.h"
#include "gateway/core/config.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "replication/table/mirror.h"

/* Return the host part of "name", "name:port" or "[address]:port". */
static struct http_text host_name(const struct http_text *host)
{
	const char *colon = memrchr(host->at, ':', host->len);
	const char *bracket = memrchr(host->at, ']', host->len);

	if (colon == NULL || (bracket != NULL && colon < bracket))
		return *host;
	return (struct http_text){host->at, (size_t)(colon - host->at)};
}

/* Return whether name is a numeric address in 127.0.0.0/8, which DNS cannot rebind. */
static bool is_loopback(const struct http_text *name)
{
	for (size_t i = 0; i < name->len; i++) {
		if (name->at[i] != '.' && (name->at[i] < '0' || name->at[i] > '9'))
			return false;
	}
	return name->len > 4 && memcmp(name->at, "127.", 4) == 0;
}

static bool is_allowed_host(const struct gateway *gw, const struct http_text *host)
{
	static const char *const local_names[] = {"localhost", "[::1]"};
	const struct http_text name = host_name(host);
	const struct http_text hosts = {gw->config.allowed_hosts, strlen(gw->config.allowed_hosts)};
	char name_str[256] = "";

	if (is_loopback(&name) || oauth_is_own_host(&gw->config, &name))
		return true;
	for (size_t i = 0; i < ARRAY_LEN(local_names); i++) {
		if (http_text_iequals(&name, local_names[i]))
			return true;
	}
	if (name.len == 0 || name.len >= sizeof name_str)
		return false;
	memcpy(name_str, name.at, name.len);
	return http_list_contains(&hosts, name_str);
}

/* Return whether host is an address, or a name that nobody can register in the public DNS and
 * therefore rebind: a single label, as in Compose, or a name under a private top-level domain, as
 * in Kubernetes. Public top-level domains contain a hyphen only in the "xn--" form (RFC 5890). */
static bool is_private_host(const struct http_text *host)
{
	static const char *const patterns[] = {"*.internal", "*.localhost", "*.svc",
	                                       "*.cluster.local"};
	const struct http_text name = host_name(host);
	char text[256] = "";
	const char *last;

	if (name.len == 0 || name.len >= sizeof text)
		return false;
	memcpy(text, name.at, name.len - (name.at[name.len - 1] == '.'));
	last = strrchr(text, '.');
	if (last == NULL)
		return name.at[name.len - 1] != '.';
	if (text[0] == '[' || text[strspn(text, "0123456789.")] == '\0')
		return true;
	for (size_t i = 0; i < ARRAY_LEN(patterns); i++) {
		if (fnmatch(patterns[i], text, FNM_CASEFOLD) == 0)
			return true;
	}
	return strchr(last, '-') != NULL && strncasecmp(last, ".xn--", 5) != 0;
}

static bool credentials_required(const struct gateway *gw)
{
	return gw->config.token[0] != '\0' || gw->config.api_keys || gw->config.oauth != NULL ||
	       gw->config.account_url != NULL;
}

bool auth_admits_only_local(const struct gateway *gw)
{
	return !gw->config.allow_anonymous && !credentials_required(gw);
}

/* A browser sends no Origin with a same-origin GET, so only Host reveals DNS rebinding. A token
 * makes that check unnecessary for remote clients, since a rebound page does not know it. */
static bool check_host(const struct gateway *gw, const struct http_text *host, bool local)
{
	if (host == NULL || is_allowed_host(gw, host))
		return true;
	if (local || gw->config.allowed_hosts[0] != '\0')
		return false;
	return credentials_required(gw) || is_private_host(host);
}

/* Return whether another site caused a request that has no Origin, for example with an image tag
 * (Fetch Metadata Request Headers, 2.3). Links to pages that are meant for browsers are exempt. */
static bool is_cross_site(const struct http_head *head, bool is_page)
{
	const struct http_text *site = http_header(head, "sec-fetch-site");
	const struct http_text *mode = http_header(head, "sec-fetch-mode");

	return site != NULL && http_text_iequals(site, "cross-site") &&
	       !(is_page && mode != NULL && http_text_iequals(mode, "navigate"));
}

/* Return whether origin, of the form scheme://host[:port], names an allowed host. */
static bool is_allowed_origin(const struct gateway *gw, const struct http_text *origin)
{
	const struct url_parts parts = url_split(origin->at, origin->len);
	const struct http_text host = {parts.host_and_port.at, parts.host_and_port.len};

	if (parts.scheme.at == NULL || parts.userinfo.at != NULL || parts.origin_len != origin->len)
		return false;
	return is_allowed_host(gw, &host);
}

/* Compare a presented credential with the secret without revealing through timing how many bytes
 * match. */
static bool constant_time_equal(const char *secret, const char *presented, size_t len)
{
	const size_t secret_len = strlen(secret);
	unsigned char differs = secret_len != len;

	for (size_t i = 0; i < len; i++)
		differs |=
		    (unsigned char)((unsigned char)presented[i] ^
		                    (unsigned char)secret[secret_len == 0 ? 0 : i % secret_len]);
	return differs == 0;
}

/* Return the credentials that follow scheme, which ends with a space, in the Authorization header.
 * Returns an empty string if the header is missing or uses another scheme. */
static struct http_text get_credentials(const struct http_head *head, const char *scheme)
{
	const struct http_text *presented = http_header(head, "authorization");
	size_t len = strlen(scheme);

	if (presented == NULL || presented->len <= len ||
	    strncasecmp(presented->at, scheme, len) != 0)
		return (struct http_text){"", 0};
	while (len < presented->len && presented->at[len] == ' ')
		len++;
	return (struct http_text){presented->at + len, presented->len - len};
}

static bool has_several_authorizations(const struct http_head *head)
{
	size_t n = 0;

	for (size_t i = 0; i < head->n_headers; i++)
		n += http_text_iequals(&head->headers[i].name, "authorization");
	return n > 1;
}

const char *auth_find_syntax_error(const struct http_head *head)
{
	const struct http_text *header = http_header(head, "authorization");
	const struct http_text token = get_credentials(head, "Bearer ");

	if (has_several_authorizations(head))
		return "the request has more than one Authorization header";
	if ((header != NULL && http_text_iequals(header, "Bearer")) ||
	    memchr(token.at, ' ', token.len) != NULL || memchr(token.at, '\t', token.len) != NULL)
		return "the Authorization header must have exactly one token after Bearer";
	return NULL;
}

/* Decode the HTTP Basic password (RFC 7617) into plain and return it. The user name is ignored. */
static struct http_text get_password(const struct http_head *head, struct buf *plain)
{
	const struct http_text presented = get_credentials(head, "Basic ");
	const struct bytes_view digits = {(const uint8_t *)presented.at, presented.len};
	const uint8_t *colon = NULL;

	if (digits.len > 0 && base64_decode(digits, plain) == ST_OK)
		colon = memchr(plain->base, ':', plain->len);
	if (colon == NULL)
		return (struct http_text){"", 0};
	return (struct http_text){(const char *)colon + 1,
	                          (size_t)(plain->base + plain->len - colon - 1)};
}

/* A key that this node rejects may have just been created or reinstated on another node. */
enum auth_result auth_verify_api_key(struct authentication *a, struct http_text key, const char *id)
{
	const struct known_key *entry;
	char principal[MCP_PRINCIPAL_MAX];

	if (auth_find_key(a->gateway, id, &entry) != ST_OK) {
		a->reason = status_text(ST_NOMEM);
		return AUTH_UNAVAILABLE;
	}
	if (!a->confirmed && (entry == NULL || api_key_is_suspended(entry->hash)))
		return auth_wait_for_table(a);
	if (entry != NULL && api_key_matches_suspended(key.at, key.len, entry->hash)) {
		memcpy(a->rejected_key_id, id, sizeof a->rejected_key_id);
		a->reason = API_KEY_SUSPENDED_REASON;
		return AUTH_BAD_TOKEN;
	}
	if (entry == NULL || !api_key_matches(key.at, key.len, entry->hash)) {
		memcpy(a->rejected_key_id, id, sizeof a->rejected_key_id);
		a->key_revoked = auth_was_issued(a->gateway, key, id);
		a->reason = "the API key is wrong or has been revoked";
		return AUTH_BAD_TOKEN;
	}
	(void)snprintf(principal, sizeof principal, "user:%s",
	               user_identity_decode(entry->identity).user);
	auth_set_user(a, principal, entry->identity);
	return AUTH_VALID_USER;
}

bool auth_update_groups(const struct gateway *gw, const struct login *login, json_t *identity)
{
	const json_t *account = auth_find_provider_user(gw, login->user);
	const char *owner = json_opt_str(account, "principal");

	return owner == NULL || strcmp(owner, login->principal) != 0 ||
	       json_get_int(account, "signed_in_ms") <= login_groups_updated_ms(login) ||
	       json_object_set(identity, "groups", json_object_get(account, "groups")) == 0;
}

/* A token that this node does not know may have just been issued by another node. */
static enum auth_result verify_login_token(struct authentication *a,
                                           const struct login_token *token)
{
	const struct table_mirror *logins = auth_logins(a->gateway);
	const struct table_row *row =
	    table_mirror_find(logins, token->id, frontend_agreed_wall_ms(a->gateway->frontend));
	enum status st = logins->lost ? ST_NOMEM : ST_REFUSED;
	struct login login;
	json_t *identity;
	bool is_audience;

	if (row != NULL && login_decode(row->value, &login))
		st = login_identify(&login, token, &identity);
	if (st == ST_OK && !auth_update_groups(a->gateway, &login, identity)) {
		json_decref(identity);
		st = ST_NOMEM;
	}
	if (st == ST_REFUSED && !a->confirmed)
		return auth_wait_for_table(a);
	if (st != ST_OK) {
		a->reason = st == ST_REFUSED ? "the access token is wrong, expired or revoked"
		                             : status_text(st);
		return st == ST_REFUSED ? AUTH_BAD_TOKEN : AUTH_UNAVAILABLE;
	}
	is_audience = !a->is_page && login_covers(&login, a->resource);
	if (is_audience)
		auth_set_user(a, login.principal, identity);
	else
		a->reason = "the access token is meant for another resource";
	json_decref(identity);
	return is_audience ? AUTH_VALID_USER : AUTH_BAD_TOKEN;
}

/* Pass a nonempty credential to the verifier for its kind. A verifier that returns AUTH_VALID_USER
 * calls auth_set_user(), one that denies sets a->reason, and one that needs to wait
 * returns auth_wait(). */
static enum auth_result verify_credential(struct authentication *a, struct http_text credential)
{
	const struct gateway_config *config = &a->gateway->config;
	char id[API_KEY_ID_SIZE];
	struct login_token token;

	if (constant_time_equal(config->token, credential.at, credential.len)) {
		(void)snprintf(a->principal, sizeof a->principal, "token");
		return AUTH_VALID_TOKEN;
	}
	if (config->api_keys && api_key_parse(credential.at, credential.len, id))
		return auth_verify_api_key(a, credential, id);
	/* Logins from before oauth_issuer was set would bypass oauth_required_scopes. */
	if (config->account_url != NULL && config->jwt_use != JWT_FOR_EVERYONE &&
	    login_token_parse(credential.at, credential.len, &token))
		return verify_login_token(a, &token);
	if (config->oauth != NULL)
		return oauth_verify(a, credential);
	a->reason = "the credential is not recognized";
	return AUTH_BAD_TOKEN;
}

enum auth_result auth_result_of_lapse(enum auth_lapse lapse)
{
	static const enum auth_result results[] = {
	    [LAPSE_NONE] = AUTH_VALID_USER,          [LAPSE_REVOKED] = AUTH_BAD_TOKEN,
	    [LAPSE_BLOCKED] = AUTH_BLOCKED,          [LAPSE_EXPIRED] = AUTH_BAD_TOKEN,
	    [LAPSE_UNVERIFIABLE] = AUTH_UNAVAILABLE,
	};

	return results[lapse];
}

/* Apply revocations and blocks to a user whose credential is genuine. A block may have just been
 * lifted on another node, and a page makes no confirmed read of its own. */
static enum auth_result admit_user(struct authentication *a)
{
	const enum auth_lapse lapse = auth_find_lapse(a);
	const bool must_confirm =
	    !a->confirmed && (lapse == LAPSE_BLOCKED || (lapse == LAPSE_NONE && a->is_page));

	if (lapse == LAPSE_NONE && !must_confirm) {
		auth_monitor(a);
		auth_note_use(a);
		return AUTH_VALID_USER;
	}
	if (!must_confirm)
		return auth_result_of_lapse(lapse);
	auth_release(a);
	return auth_wait_for_table(a);
}

static enum auth_result check_credential(struct authentication *a, const struct http_head *head)
{
	struct http_text credential = get_credentials(head, "Bearer ");
	AUTO_BUF plain = buf_with_limit(HTTP_HEAD_MAX);
	enum auth_result result;

	if (a->gateway->config.oauth != NULL || a->gateway->config.account_url != NULL)
		oauth_select_resource(a, &head->path);
	if (credential.len == 0 && a->is_page)
		credential = get_password(head, &plain);
	if (credential.len == 0 || has_several_authorizations(head))
		return AUTH_BAD_TOKEN;
	result = verify_credential(a, credential);
	return result == AUTH_VALID_USER ? admit_user(a) : result;
}

enum auth_result auth_check(struct authentication *a, const struct http_head *head)
{
	const struct gateway *gw = a->gateway;
	const struct http_text *origin = http_header(head, "origin");
	const struct http_text *host = http_header(head, "host");
	const bool local = frontend_is_local(gw->frontend, a->connection);

	a->reason = NULL;
	memcpy(a->principal, MCP_PRINCIPAL_ANONYMOUS, sizeof MCP_PRINCIPAL_ANONYMOUS);
	if (auth_admits_only_local(gw) && frontend_is_remote(gw->frontend, a->connection, head))
		return AUTH_REMOTE_DENIED;
	if (origin != NULL && !is_allowed_origin(gw, origin))
		return AUTH_BAD_HOST_OR_ORIGIN;
	if (origin == NULL && is_cross_site(head, a->is_page))
		return AUTH_BAD_HOST_OR_ORIGIN;
	if (!check_host(gw, host, local))
		return AUTH_BAD_HOST_OR_ORIGIN;
	/* A CORS preflight request carries no credentials. */
	if (head->method == HTTP_METHOD_OPTIONS && !a->is_page)
		return AUTH_ANONYMOUS;
	/* Operators need the status page after a restore. Its users are subject to a lapse. */
	if (auth_is_closed(gw) && !a->is_page)
		return auth_reject_closed(a);
	if (!credentials_required(gw))
		return AUTH_ANONYMOUS;
	return check_credential(a, head);
}

const char *auth_explain_forbidden(enum auth_result result, const struct http_head *head)
{
	if (result == AUTH_REMOTE_DENIED)
		return "remote access denied: only localhost clients are accepted, also through a "
		       "proxy, unless mcp_token is set, or mcp_api_keys or mcp_allow_anonymous is "
		       "true";
	if (http_header(head, "origin") == NULL && is_cross_site(head, false))
		return "cross-site browser request without an Origin header: send it "
		       "with fetch() in CORS mode from an allowed origin";
	return "Host or Origin header not allowed: add the host name to mcp_allowed_hosts";
}
