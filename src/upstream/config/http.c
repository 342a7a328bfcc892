#include "upstream/config/http.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/spelling.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"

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
	const char *type = json_string_value(json_object_get(entry, "type"));

	if (type == NULL)
		return MCP_HTTP_AUTO;
	return strcmp(type, "sse") == 0               ? MCP_HTTP_LEGACY_SSE
	       : strcmp(type, "http") == 0            ? MCP_HTTP_STREAMABLE
	       : strncmp(type, "streamable", 10) == 0 ? MCP_HTTP_STREAMABLE
	                                              : MCP_HTTP_AUTO;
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
	char *value = NULL;
	const bool valid_name = name[0] != '\0' && name[strspn(name, token_chars)] == '\0';
	enum status st;

	if (valid_name && user_values_has_reference(config, json_object_get(headers, name)))
		return user_values_add(config, name, json_object_get(headers, name), reason);
	st = read_string(config, headers, name, &value, reason);
	if (st == ST_OK && (!valid_name || !mcp_header_value_is_safe(value)))
		st = upstream_config_error(reason, "invalid name or value for HTTP header ", name);
	if (st == ST_OK && !secrets_add(&config->secrets, name, value, false))
		st = ST_NOMEM;
	if (st == ST_OK)
		buf_printf(b, "%s: %s\n", name, value);
	free(value);
	return st;
}

static enum status read_headers(struct upstream_config *config, json_t *headers, char **ret,
                                char *reason)
{
	enum status st = ST_OK;
	const char *name;
	json_t *value;
	struct buf b;

	if (headers == NULL)
		return ST_OK;
	if (!json_is_object(headers))
		return upstream_config_error(reason, "headers must be an object", "");
	buf_init(&b, SIZE_MAX);
	json_object_foreach (headers, name, value) {
		if (st == ST_OK && !json_is_null(value))
			st = append_header(config, &b, headers, name, reason);
	}
	if (st == ST_OK)
		*ret = buf_text(&b) == NULL ? NULL : strdup(buf_text(&b));
	buf_close(&b);
	return st != ST_OK ? st : *ret == NULL ? ST_NOMEM : ST_OK;
}

/* Add a parameter of the token request. An array is joined with spaces, as scopes are. */
static enum status read_parameter(struct upstream_config *config, const char *name,
                                  const json_t *value, char *reason)
{
	json_t *parameters = credentials_config(config->credentials)->parameters;
	const size_t n = json_is_array(value) ? json_array_size(value) : 1;
	enum status st = ST_OK;
	struct buf joined;

	if (json_object_get(parameters, name) != NULL || strcmp(name, "grant_type") == 0 ||
	    strcmp(name, "client_id") == 0 || strcmp(name, "client_secret") == 0)
		return upstream_config_error(reason, "\"oauth\" already sets the parameter ", name);
	if (n == 0 || json_is_null(value))
		return ST_OK;
	buf_init(&joined, SIZE_MAX);
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		char *text = NULL;

		st = variables_expand(config,
		                      json_is_array(value) ? json_array_get(value, i) : value, name,
		                      &text, reason);
		if (st == ST_OK)
			buf_printf(&joined, "%s%s", i == 0 ? "" : " ", text);
		free(text);
	}
	if (st == ST_OK &&
	    (json_object_set_new(parameters, name, json_string_nocheck(buf_text(&joined))) != 0 ||
	     !secrets_add(&config->secrets, name, buf_text(&joined), false)))
		st = ST_NOMEM;
	buf_close(&joined);
	return st;
}

static void log_unknown_oauth_key(const struct upstream_config *config, const char *key)
{
	static const char *const known[] = {"tokenUrl", "clientId", "clientSecret", "scope",
	                                    "resource", "audience", "params"};

	for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
		if (spelling_distance(key, known[i]) > 1)
			continue;
		upstream_log(config, UPSTREAM_LOG_WARNING,
		             "ignoring unknown key \"%.64s\" in \"oauth\"; did you mean \"%s\"?",
		             key, known[i]);
		return;
	}
	upstream_log(config, UPSTREAM_LOG_WARNING,
	             "ignoring unknown key \"%.64s\" in \"oauth\"; to send it to the token "
	             "endpoint, move it to \"params\"",
	             key);
}

static enum status read_oauth_member(struct upstream_config *config, const char *key, json_t *value,
                                     char *reason)
{
	struct credentials_config *auth = credentials_config(config->credentials);
	enum status st = ST_OK;
	const char *name;
	json_t *member;

	if (strcmp(key, "tokenUrl") == 0)
		return variables_expand(config, value, key, &auth->token_url, reason);
	if (strcmp(key, "clientId") == 0)
		return variables_expand(config, value, key, &auth->client_id, reason);
	if (strcmp(key, "clientSecret") == 0)
		return variables_expand(config, value, key, &auth->client_secret, reason);
	if (strcmp(key, "scope") == 0 || strcmp(key, "scopes") == 0)
		return read_parameter(config, "scope", value, reason);
	if (strcmp(key, "resource") == 0 || strcmp(key, "audience") == 0)
		return read_parameter(config, key, value, reason);
	if (strcmp(key, "params") != 0) {
		log_unknown_oauth_key(config, key);
		return ST_OK;
	}
	if (!json_is_object(value))
		return upstream_config_error(reason, "\"params\" in \"oauth\" must be an object",
		                             "");
	json_object_foreach (value, name, member) {
		if (st == ST_OK)
			st = read_parameter(config, name, member, reason);
	}
	return st;
}

/* Read the settings for each user's login. A client without an issuer, as desktop clients write it,
 * is ignored: the upstream could name any server as the recipient of its secret. */
static enum status read_login(struct upstream_config *config, json_t *oauth, char *reason)
{
	static const char *const keys[] = {"issuer", "clientId", "clientSecret"};
	struct credentials_config *auth = credentials_config(config->credentials);
	const json_t *scope = json_object_get(oauth, "scope");
	const json_t *shares = json_object_get(oauth, "shareDescriptions");
	enum status st = ST_OK;

	if (shares != NULL && !json_is_boolean(shares))
		return upstream_config_error(
		    reason, "\"shareDescriptions\" in \"oauth\" must be true or false", "");
	config->hides_descriptions = json_is_false(shares);
	if (!json_is_object(oauth) || (json_object_get(oauth, "clientId") != NULL &&
	                               json_object_get(oauth, "issuer") == NULL)) {
		upstream_log(
		    config, UPSTREAM_LOG_WARNING,
		    "ignoring \"oauth\": clientId requires issuer for each user's login, or "
		    "tokenUrl for the client credentials grant");
		return ST_OK;
	}
	auth->parameters = json_object();
	config->login = json_incref(auth->parameters);
	if (scope == NULL)
		scope = json_object_get(oauth, "scopes");
	if (scope != NULL)
		st = read_parameter(config, "scope", scope, reason);
	for (size_t i = 0; i < sizeof keys / sizeof keys[0] && st == ST_OK; i++) {
		char *text = NULL;

		st = read_string(config, oauth, keys[i], &text, reason);
		if (text != NULL &&
		    (json_object_set_new(config->login, keys[i], json_string(text)) != 0 ||
		     (strcmp(keys[i], "clientSecret") == 0 &&
		      !secrets_add(&config->secrets, keys[i], text, false))))
			st = ST_NOMEM;
		free(text);
	}
	return st;
}

/* Read "oauth", which has client credentials if it has a tokenUrl. */
static enum status read_oauth(struct upstream_config *config, json_t *oauth, char *reason)
{
	struct credentials_config *auth = credentials_config(config->credentials);
	enum status st = ST_OK;
	const char *key;
	json_t *value;

	if (oauth == NULL)
		return ST_OK;
	if (json_object_get(oauth, "tokenUrl") == NULL)
		return read_login(config, oauth, reason);
	auth->parameters = json_object();
	json_object_foreach (oauth, key, value) {
		if (st == ST_OK)
			st = read_oauth_member(config, key, value, reason);
	}
	if (st == ST_OK && auth->client_secret != NULL &&
	    !secrets_add(&config->secrets, "clientSecret", auth->client_secret, false))
		return ST_NOMEM;
	if (st == ST_OK &&
	    (auth->client_id == NULL || (auth->client_secret == NULL && auth->cert_file == NULL) ||
	     url_origin_length(auth->token_url) == 0))
		return upstream_config_error(
		    reason, "\"oauth\" requires a valid tokenUrl, clientId and clientSecret", "");
	return st;
}

/* Read an optional path. A relative one starts at the workspace. The caller frees *ret. */
static enum status read_path(struct upstream_config *config, const char *key, char **ret,
                             char *reason)
{
	char *path = NULL;
	const enum status st = read_string(config, config->entry, key, &path, reason);
	json_t *absolute;

	if (path == NULL)
		return st;
	absolute = upstream_absolute_path(config->file, path);
	*ret = absolute == NULL ? NULL : strdup(json_string_value(absolute));
	json_decref(absolute);
	free(path);
	return *ret == NULL ? ST_NOMEM : ST_OK;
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

static bool is_https(const char *url)
{
	return url != NULL && strncasecmp(url, "https:", strlen("https:")) == 0;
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
	return auth->token_file != NULL || auth->token_url != NULL ||
	       config->user_templates != NULL;
}

enum status upstream_read_http_config(struct upstream_config *config, char *reason)
{
	const json_t *entry = config->entry;
	struct credentials_config *auth;
	enum status st;

	config->credentials = credentials_new();
	st = config->credentials == NULL ? ST_NOMEM
	                                 : variables_expand(config, upstream_config_url(entry),
	                                                    "url", &config->url, reason);
	if (st != ST_OK)
		return st;
	if (url_origin_length(config->url) == 0)
		return upstream_config_error(
		    reason, "url must begin with http:// or https:// and include a host", "");
	config->kind = read_transport_kind(entry);
	auth = credentials_config(config->credentials);
	st = read_headers(config, json_object_get(entry, "headers"), &auth->headers, reason);
	if (st == ST_OK)
		st = read_string(config, entry, "tokenFile", &auth->token_file, reason);
	if (st == ST_OK)
		st = read_client_certificate(config, reason);
	if (st == ST_OK)
		st = read_oauth(config, json_object_get(entry, "oauth"), reason);
	if (st == ST_OK && auth->cert_file != NULL && !is_https(config->url) &&
	    !is_https(auth->token_url))
		return upstream_config_error(reason, "\"clientCertFile\" requires an https:// URL",
		                             "");
	if (st == ST_OK && auth->token_file != NULL && auth->token_url != NULL)
		return upstream_config_error(
		    reason, "\"tokenFile\" and \"oauth\" are mutually exclusive", "");
	config->allows_login = !has_authorization(config);
	return st;
}
