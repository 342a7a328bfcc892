#include "upstream/config/http.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "auth/oauth_client/options.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

const json_t *upstream_config_url(const json_t *entry)
{
	static const char *const names[] = {"url", "serverUrl", "httpUrl"};
	const json_t *url = NULL;

	for (size_t i = 0; i < sizeof names / sizeof names[0] && url == NULL; i++)
		url = json_object_get(entry, names[i]);
	return json_object_get(entry, "command") == NULL ? url : NULL;
}

/* Map "type" ("sse", "http", "streamable-http", "streamableHttp", ...) to a transport. If it is
 * missing or unrecognized, the transport is detected by probing the server. */
static enum mcp_http_kind read_transport_kind(const json_t *entry)
{
	const char *type = json_opt_str(entry, "type");

	if (type == NULL)
		return MCP_HTTP_AUTO;
	if (strcmp(type, "sse") == 0)
		return MCP_HTTP_LEGACY_SSE;
	if (strcmp(type, "http") == 0 || strncmp(type, "streamable", 10) == 0)
		return MCP_HTTP_STREAMABLE;
	return MCP_HTTP_AUTO;
}

/* Read an optional string and expand its variables. The caller frees *ret, which is left unchanged
 * if the key is missing. */
static enum status read_string(struct upstream_config *config, const json_t *object,
                               const char *name, char **ret, char *reason)
{
	const json_t *value = json_object_get(object, name);

	if (value == NULL)
		return ST_OK;
	return variables_expand(config, value, name, ret, reason);
}

/* Validate and append one header. Errors omit the value, because it may be a secret. */
static enum status append_header(struct upstream_config *config, struct buf *b, json_t *headers,
                                 const char *name, char *reason)
{
	static const char token_chars[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	                                  "0123456789!#$%&'*+-.^_`|~"; /* RFC 9110, 5.6.2 */
	json_t *written = json_object_get(headers, name);
	char *value = NULL;
	const bool valid_name = name[0] != '\0' && name[strspn(name, token_chars)] == '\0';
	enum status st;

	if (valid_name && user_values_has_reference(config, written))
		return user_values_add(config, name, written, reason);
	st = variables_expand_credential(config, written, name, &value, reason);
	if (st == ST_OK && value[0] != '\0' &&
	    (value[0] == ' ' || value[strlen(value) - 1] == ' ')) {
		(void)snprintf(reason, UPSTREAM_REASON_MAX,
		               "the value of HTTP header %.200s begins or ends with a space; check "
		               "whether a variable in it is empty, or remove the space",
		               name);
		st = ST_INVALID;
	}
	if (st == ST_OK && (!valid_name || !mcp_header_value_is_safe(value)))
		st = upstream_config_error(reason, "invalid name or value for HTTP header ", name);
	if (st == ST_OK && !secret_text_collect_value(&config->secrets, name, value))
		st = ST_NOMEM;
	if (st == ST_OK)
		buf_printf(b, "%s: %s\n", name, value);
	free(value);
	return st;
}

/* Return whether a header must have the gateway's value. Any other replaces the gateway's. */
static bool is_reserved_header(const struct upstream_config *config, const char *name,
                               const json_t *value)
{
	const json_t *entry = config->entry;

	if (strcasecmp(name, "Authorization") == 0 && !user_values_has_reference(config, value))
		return json_object_get(entry, "tokenFile") != NULL ||
		       json_object_get(json_object_get(entry, "oauth"), "tokenUrl") != NULL;
	return fnmatch("@(accept|content-type|content-length|transfer-encoding|expect|last-event-"
	               "id|mcp-@(protocol-version|session-id|method|name|param-*))",
	               name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static enum status read_headers(struct upstream_config *config, json_t *headers, char **ret,
                                char *reason)
{
	enum status st = ST_OK;
	const char *name;
	json_t *value;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);

	if (headers == NULL)
		return ST_OK;
	if (!json_is_object(headers))
		return upstream_config_error(reason, "headers must be an object", "");
	json_object_foreach (headers, name, value) {
		if (st != ST_OK || json_is_null(value))
			continue;
		if (is_reserved_header(config, name, value))
			upstream_log(config, UPSTREAM_LOG_WARNING,
			             "ignoring \"%.64s\" in \"headers\": the gateway sets this "
			             "header itself; remove it",
			             name);
		else
			st = append_header(config, &b, headers, name, reason);
	}
	if (st != ST_OK)
		return st;
	*ret = buf_text(&b) == NULL ? NULL : xstrdup(buf_text(&b));
	return *ret == NULL ? ST_NOMEM : ST_OK;
}

/* The names "tokenUrl" and "authMethod" only suggest a secret. Returns false if out of memory. */
static bool collect_option(struct upstream_config *config, const char *name, const char *text)
{
	if (url_origin_length(text) > 0)
		return secret_text_collect_credentials(&config->secrets, "", text);
	return strcmp(name, "authMethod") == 0 || secrets_add(&config->secrets, name, text, false);
}

/* Expand the variables in a string, or in the strings of an array, in place. */
static enum status expand_option(struct upstream_config *config, const char *name, json_t *value,
                                 char *reason)
{
	const size_t n = json_is_array(value) ? json_array_size(value) : 1;
	const bool is_credential = strcmp(name, "clientId") == 0 ||
	                           strcmp(name, "clientSecret") == 0 ||
	                           strcmp(name, "client_assertion") == 0;
	enum status st = ST_OK;

	for (size_t i = 0; i < n && st == ST_OK; i++) {
		json_t *item = json_is_array(value) ? json_array_get(value, i) : value;
		char *text = NULL;

		if (json_is_string(item) && is_credential)
			st = variables_expand_credential(config, item, name, &text, reason);
		else if (json_is_string(item))
			st = variables_expand(config, item, name, &text, reason);
		if (text != NULL && (json_string_set_nocheck(item, text) != 0 ||
		                     !collect_option(config, name, text)))
			st = ST_NOMEM;
		free(text);
	}
	return st;
}

static void log_ignored_option(void *config, const char *message)
{
	upstream_log(config, UPSTREAM_LOG_WARNING, "%s", message);
}

static enum status read_options(struct upstream_config *config, const json_t *oauth,
                                enum oauth_use use, json_t **ret, char *reason)
{
	struct oauth_options_parser parser = {
	    .use = use, .name = "\"oauth\"", .warn = log_ignored_option, .arg = config};
	json_auto_t *expanded = json_deep_copy(oauth);
	enum status st = ST_OK;
	const char *name;
	const char *key;
	json_t *member;
	json_t *value;

	json_object_foreach (expanded, key, value) {
		if (st == ST_OK)
			st = expand_option(config, key, value, reason);
		json_object_foreach (value, name, member) {
			if (st == ST_OK)
				st = expand_option(config, name, member, reason);
		}
	}
	if (st == ST_OK)
		st = oauth_options_parse(&parser, expanded, ret);
	return parser.error[0] != '\0' ? upstream_config_error(reason, parser.error, "") : st;
}

/* A client without an issuer, as desktop clients write it, is ignored: the upstream could name any
 * server as the recipient of its secret. The limits in the other keys still apply. */
static enum status read_login(struct upstream_config *config, json_t *oauth, char *reason)
{
	static const char *const need_issuer[] = {
	    "clientId",        "clientSecret",  "authorizationUrl", "tokenUrl",
	    "registrationUrl", "revocationUrl", "client_assertion"};
	json_auto_t *kept = json_is_object(oauth) ? json_deep_copy(oauth) : json_object();
	enum status st;

	if (!json_is_object(oauth) && !json_is_true(oauth))
		upstream_log(config, UPSTREAM_LOG_WARNING,
		             "\"oauth\" must be an object, true or false; treating it as true");
	for (size_t i = 0; i < sizeof need_issuer / sizeof need_issuer[0]; i++) {
		const bool is_parameter = strcmp(need_issuer[i], "client_assertion") == 0;
		json_t *holder = is_parameter ? json_object_get(kept, "tokenParams") : kept;

		if (json_object_get(kept, "issuer") == NULL &&
		    json_object_del(holder, need_issuer[i]) == 0)
			upstream_log(
			    config, UPSTREAM_LOG_WARNING,
			    "ignoring \"%s\" in \"oauth\": each user's login requires \"issuer\", "
			    "and the client credentials grant \"tokenUrl\" without "
			    "\"authorizationUrl\"",
			    need_issuer[i]);
	}
	if (json_object_del(json_object_get(kept, "params"), "client_assertion") == 0)
		upstream_log(config, UPSTREAM_LOG_WARNING,
		             "ignoring \"client_assertion\" in \"params\", which users see: use "
		             "\"tokenParams\"");
	st = read_options(config, kept, OAUTH_CONNECTION, &config->login, reason);
	config->shares_descriptions = json_get_bool(kept, "shareDescriptions");
	return st;
}

static bool has_client_credentials(const json_t *oauth)
{
	return json_object_get(oauth, "tokenUrl") != NULL &&
	       json_object_get(oauth, "authorizationUrl") == NULL &&
	       json_object_get(oauth, "issuer") == NULL;
}

bool upstream_config_requires_login(const json_t *entry)
{
	const json_t *oauth = json_object_get(entry, "oauth");

	return oauth != NULL && !json_is_false(oauth) && !has_client_credentials(oauth);
}

/* A client authenticates with a secret, an assertion (RFC 7523, 2.2) or a certificate (RFC 8705).
 */
static bool can_authenticate(const struct credentials_config *auth)
{
	return json_opt_str(auth->oauth, "clientSecret") != NULL || auth->cert_file != NULL ||
	       json_opt_str(json_object_get(auth->oauth, "tokenParams"), "client_assertion") !=
	           NULL;
}

static enum status read_oauth(struct upstream_config *config, json_t *oauth, char *reason)
{
	struct credentials_config *auth = credentials_config(config->credentials);
	enum status st;

	if (upstream_config_requires_login(config->entry))
		return read_login(config, oauth, reason);
	if (!has_client_credentials(oauth))
		return ST_OK;
	st = read_options(config, oauth, OAUTH_CLIENT_CREDENTIALS, &auth->oauth, reason);
	if (st == ST_OK &&
	    (json_opt_str(auth->oauth, "clientId") == NULL || !can_authenticate(auth)))
		return upstream_config_error(
		    reason, "\"oauth\" requires a valid tokenUrl, clientId and clientSecret",
		    ", or instead of the secret a client_assertion in tokenParams");
	return st;
}

/* Read an optional path. A relative one starts at the workspace. The caller frees *ret. */
static enum status read_path(struct upstream_config *config, const char *key, char **ret,
                             char *reason)
{
	char *path = NULL;
	const enum status st = read_string(config, config->entry, key, &path, reason);
	json_auto_t *absolute = NULL;

	if (path == NULL)
		return st;
	absolute = upstream_absolute_path(config->file, path);
	*ret = xstrdup(json_string_value(absolute));
	free(path);
	return ST_OK;
}

static enum status read_client_certificate(struct upstream_config *config, char *reason)
{
	struct credentials_config *auth = credentials_config(config->credentials);
	enum status st = read_path(config, "clientCertFile", &auth->cert_file, reason);

	if (st == ST_OK)
		st = read_path(config, upstream_client_key_setting(config->entry), &auth->key_file,
		               reason);
	if (st == ST_OK && auth->cert_file == NULL && auth->key_file != NULL)
		return upstream_config_error(reason,
		                             "\"clientKeyFile\" requires \"clientCertFile\"", "");
	return st;
}

static bool has_authorization(const struct upstream_config *config)
{
	const struct credentials_config *auth = credentials_config(config->credentials);
	const char *name;
	json_t *value;

	json_object_foreach (json_object_get(config->entry, "headers"), name, value) {
		if (strcasecmp(name, "Authorization") == 0 && !json_is_null(value))
			return true;
	}
	return auth->token_file != NULL || auth->oauth != NULL || config->user_templates != NULL;
}

enum status upstream_read_http_config(struct upstream_config *config, char *reason)
{
	const json_t *entry = config->entry;
	struct credentials_config *auth;
	enum status st;

	config->credentials = credentials_new();
	st = variables_expand(config, upstream_config_url(entry), "url", &config->url, reason);
	if (st != ST_OK)
		return st;
	if (url_origin_length(config->url) == 0)
		return upstream_config_error(
		    reason,
		    "url must begin with http:// or https:// and have a valid host, port and path",
		    "");
	config->kind = read_transport_kind(entry);
	auth = credentials_config(config->credentials);
	auth->check_reload = upstream_check_reload;
	auth->set = config->file->set;
	st = read_headers(config, json_object_get(entry, "headers"), &auth->headers, reason);
	if (st == ST_OK)
		st = read_string(config, entry, "tokenFile", &auth->token_file, reason);
	if (st == ST_OK)
		st = read_client_certificate(config, reason);
	if (st == ST_OK)
		st = read_oauth(config, json_object_get(entry, "oauth"), reason);
	if (st == ST_OK && auth->cert_file != NULL && !url_is_https(config->url) &&
	    !url_is_https(json_opt_str(auth->oauth, "tokenUrl")))
		return upstream_config_error(reason, "\"clientCertFile\" requires an https:// URL",
		                             "");
	if (st == ST_OK && auth->token_file != NULL && auth->oauth != NULL)
		return upstream_config_error(
		    reason, "\"tokenFile\" and \"oauth\" are mutually exclusive", "");
	config->allows_login = !has_authorization(config);
	return st;
}

void upstream_warn_ambiguous_oauth(const struct upstream_config *config)
{
	const json_t *oauth = json_object_get(config->entry, "oauth");
	const char *name;
	json_t *value;

	if (json_object_get(config->login, "tokenUrl") != NULL &&
	    json_object_get(config->login, "authorizationUrl") == NULL)
		upstream_log(
		    config, UPSTREAM_LOG_WARNING,
		    "\"oauth\" has \"tokenUrl\" and \"issuer\", so each user must log in; remove "
		    "\"issuer\" for client credentials, or else add \"authorizationUrl\"");
	json_object_foreach (json_object_get(oauth, "params"), name, value) {
		if (json_is_false(value) && config->login == NULL)
			upstream_log(config, UPSTREAM_LOG_WARNING,
			             "false omits the parameter %.64s in \"oauth\"; write "
			             "\"false\" to send it, or null",
			             name);
	}
}
