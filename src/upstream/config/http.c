#include "upstream/config/http.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "auth/oauth_client/options.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/auth/credentials.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/sandbox.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/user_values.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"

static const char *find_url_key(const json_t *entry)
{
	static const char *const names[] = {"url", "serverUrl", "httpUrl"};

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (json_object_get(entry, names[i]) != NULL)
			return names[i];
	}
	return names[0];
}

const json_t *upstream_config_url(const json_t *entry)
{
	return json_object_get(entry, "command") == NULL
	           ? json_object_get(entry, find_url_key(entry))
	           : NULL;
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

/* Validate and append one header. Errors omit the value, because it may be a secret. */
static void append_header(struct upstream_config *config, struct buf *b, const char *name,
                          const json_t *written, struct error_list *errors)
{
	static const char token_chars[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	                                  "0123456789!#$%&'*+-.^_`|~"; /* RFC 9110, 5.6.2 */
	const bool valid_name = name[0] != '\0' && name[strspn(name, token_chars)] == '\0';
	char *value;
	ERRORS_IN_MEMBER(errors, name);

	if (valid_name && user_values_has_reference(config, written)) {
		user_values_add(config, name, written, errors);
		return;
	}
	variables_expand_credential(config, written, name, &value, errors);
	if (value[0] != '\0' && (value[0] == ' ' || value[strlen(value) - 1] == ' ')) {
		error_add(errors, NULL,
		          "the value of HTTP header %.200s begins or ends with a space", name);
		error_add_fix(errors,
		              "check whether a variable in it is empty, or remove the space");
	} else if (!valid_name || !mcp_header_value_is_safe(value)) {
		error_add(errors, NULL, "invalid name or value for HTTP header %.200s", name);
		if (!valid_name)
			error_add_fix(errors, "write only the header's name as the key, without "
			                      "spaces or a colon, as in \"X-Api-Key\": \"VALUE\"");
	}
	upstream_config_require(errors, secret_text_collect_value(&config->secrets, name, value));
	buf_printf(b, "%s: %s\n", name, value);
	free(value);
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

static void read_headers(struct upstream_config *config, char **ret, struct error_list *errors)
{
	json_t *headers = json_object_get(config->entry, "headers");
	const char *name;
	json_t *value;
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	ERRORS_IN_MEMBER(errors, "headers");

	if (headers == NULL)
		return;
	if (!json_is_object(headers))
		error_add(errors, NULL, "headers must be an object");
	json_object_foreach (headers, name, value) {
		if (json_is_null(value))
			continue;
		if (is_reserved_header(config, name, value))
			upstream_config_warn(
			    config, UPSTREAM_LOG_WARNING, "headers", "remove it",
			    "ignoring \"%.64s\" in \"headers\": the gateway sets this "
			    "header itself",
			    name);
		else
			append_header(config, &b, name, value, errors);
	}
	*ret = buf_text(&b) == NULL ? NULL : xstrdup(buf_text(&b));
	upstream_config_require(errors, *ret != NULL);
}

/* The names "tokenUrl" and "authMethod" only suggest a secret. Returns false if out of memory. */
static bool collect_option(struct upstream_config *config, const char *name, const char *text)
{
	if (url_origin_length(text) > 0)
		return secret_text_collect_credentials(&config->secrets, "", text);
	return strcmp(name, "authMethod") == 0 || secrets_add(&config->secrets, name, text, false);
}

/* Expand the variables in a string, or in the strings of an array, in place. Returns false if one
 * cannot be expanded. */
static bool expand_option(struct upstream_config *config, const char *name, json_t *value,
                          struct error_list *errors)
{
	const size_t n = json_is_array(value) ? json_array_size(value) : 1;
	const bool is_credential = strcmp(name, "clientId") == 0 ||
	                           strcmp(name, "clientSecret") == 0 ||
	                           strcmp(name, "client_assertion") == 0;
	bool is_complete = true;
	ERRORS_IN_MEMBER(errors, name);

	for (size_t i = 0; i < n; i++) {
		json_t *item = json_is_array(value) ? json_array_get(value, i) : value;
		char *text;

		if (!json_is_string(item))
			continue;
		if (is_credential)
			is_complete &=
			    variables_expand_credential(config, item, name, &text, errors);
		else
			is_complete &= variables_expand(config, item, name, &text, errors);
		(void)json_string_set_nocheck(item, text);
		upstream_config_require(errors, collect_option(config, name, text));
		free(text);
	}
	return is_complete;
}

static void log_ignored_option(void *config, const struct error *warning)
{
	upstream_config_warn(config, UPSTREAM_LOG_WARNING, "oauth", warning->fix, "%s",
	                     warning->message);
}

/* Returns false if the options have a mistake, as opposed to a variable that is not set. */
static bool read_options(struct upstream_config *config, const json_t *oauth, enum oauth_use use,
                         json_t **ret, struct error_list *errors)
{
	AUTO_ERROR_LIST found = {0};
	const struct oauth_options_parser parser = {.use = use,
	                                            .name = "\"oauth\"",
	                                            .warn = log_ignored_option,
	                                            .arg = config,
	                                            .errors = &found};
	json_auto_t *expanded = json_deep_copy(oauth);
	json_auto_t *unresolved = json_object();
	bool is_valid = true;
	const char *name;
	const char *key;
	json_t *member;
	json_t *value;
	ERRORS_IN_MEMBER(errors, "oauth");

	json_object_foreach (expanded, key, value) {
		if (!expand_option(config, key, value, errors))
			(void)json_object_set(unresolved, key, value);
		json_object_foreach (value, name, member) {
			ERRORS_IN_MEMBER(errors, key);

			expand_option(config, name, member, errors);
		}
	}
	*ret = oauth_options_parse(&parser, expanded);
	for (size_t i = 0; i < found.n; i++) {
		key = json_string_value(json_array_get(found.items[i].path, 0));
		if (json_object_get(unresolved, key) != NULL)
			continue;
		error_add_copy(errors, NULL, &found.items[i]);
		is_valid = false;
	}
	return is_valid;
}

/* A client without an issuer, as desktop clients write it, is ignored: the upstream could name any
 * server as the recipient of its secret. The limits in the other keys still apply. */
static void read_login(struct upstream_config *config, json_t *oauth, struct error_list *errors)
{
	static const char *const need_issuer[] = {
	    "clientId",        "clientSecret",  "authorizationUrl", "tokenUrl",
	    "registrationUrl", "revocationUrl", "client_assertion"};
	json_auto_t *kept = json_is_object(oauth) ? json_deep_copy(oauth) : json_object();

	if (!json_is_object(oauth) && !json_is_true(oauth))
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "oauth", NULL,
		    "\"oauth\" must be an object, true or false; treating it as true");
	for (size_t i = 0; i < ARRAY_LEN(need_issuer); i++) {
		const bool is_parameter = strcmp(need_issuer[i], "client_assertion") == 0;
		json_t *holder = is_parameter ? json_object_get(kept, "tokenParams") : kept;

		if (json_object_get(kept, "issuer") == NULL &&
		    json_object_del(holder, need_issuer[i]) == 0)
			upstream_config_warn(
			    config, UPSTREAM_LOG_WARNING, "oauth", NULL,
			    "ignoring \"%s\" in \"oauth\": each user's login requires \"issuer\", "
			    "and the client credentials grant \"tokenUrl\" without "
			    "\"authorizationUrl\"",
			    need_issuer[i]);
	}
	if (json_object_del(json_object_get(kept, "params"), "client_assertion") == 0)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "oauth", NULL,
		    "ignoring \"client_assertion\" in \"params\", which users see: use "
		    "\"tokenParams\"");
	read_options(config, kept, OAUTH_CONNECTION, &config->login, errors);
	config->shares_descriptions = json_get_bool(kept, "shareDescriptions");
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

static void read_oauth(struct upstream_config *config, json_t *oauth, struct error_list *errors)
{
	struct credentials_config *auth = credentials_config(config->credentials);

	if (upstream_config_requires_login(config->entry))
		read_login(config, oauth, errors);
	if (!has_client_credentials(oauth) ||
	    !read_options(config, oauth, OAUTH_CLIENT_CREDENTIALS, &auth->oauth, errors))
		return;
	if (json_opt_str(auth->oauth, "clientId") == NULL || !can_authenticate(auth))
		error_add(errors, "oauth",
		          "\"oauth\" requires a valid tokenUrl, clientId and clientSecret, or "
		          "instead of the secret a client_assertion in tokenParams");
}

/* Read an optional path. A relative one starts at the workspace. The caller frees *ret. */
static void read_path(struct upstream_config *config, const char *key, char **ret,
                      struct error_list *errors)
{
	char *path = NULL;
	json_auto_t *absolute = NULL;

	variables_expand_member(config, key, &path, errors);
	if (path == NULL)
		return;
	absolute = upstream_absolute_path(config->file, path);
	*ret = xstrdup(json_string_value(absolute));
	free(path);
}

static void read_client_certificate(struct upstream_config *config, struct error_list *errors)
{
	struct credentials_config *auth = credentials_config(config->credentials);

	read_path(config, "clientCertFile", &auth->cert_file, errors);
	read_path(config, "clientKeyFile", &auth->key_file, errors);
	if (auth->key_file == NULL && auth->cert_file != NULL)
		auth->key_file = xstrdup(auth->cert_file);
	if (auth->key_file != NULL && json_object_get(config->entry, "clientCertFile") == NULL)
		error_add(errors, "clientKeyFile", "\"clientKeyFile\" requires \"clientCertFile\"");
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

bool upstream_config_may_be_url(const char *text, bool is_complete)
{
	const size_t known = strcspn(text, VARIABLE_PLACEHOLDER);

	if (is_complete)
		return url_origin_length(text) > 0;
	return strncasecmp(text, "http://", MIN(known, strlen("http://"))) == 0 ||
	       strncasecmp(text, "https://", MIN(known, strlen("https://"))) == 0;
}

static void read_url(struct upstream_config *config, struct error_list *errors)
{
	const char *key = find_url_key(config->entry);
	const bool is_complete = variables_expand_member(config, key, &config->url, errors);

	if (config->url == NULL) /* its type is wrong */
		config->url = xstrdup("");
	if (!upstream_config_may_be_url(config->url, is_complete))
		error_add(
		    errors, key,
		    "url must begin with http:// or https:// and have a valid host, port and path");
}

void upstream_read_http_config(struct upstream_config *config, struct error_list *errors)
{
	const json_t *entry = config->entry;
	struct credentials_config *auth;
	bool has_known_urls;

	config->credentials = credentials_new();
	read_url(config, errors);
	config->kind = read_transport_kind(entry);
	auth = credentials_config(config->credentials);
	auth->check_reload = upstream_check_reload;
	auth->set = config->file->set;
	read_headers(config, &auth->headers, errors);
	variables_expand_member(config, "tokenFile", &auth->token_file, errors);
	read_client_certificate(config, errors);
	auth->written = json_incref(config->written);
	read_oauth(config, json_object_get(entry, "oauth"), errors);
	has_known_urls = !error_list_concerns(errors, find_url_key(entry)) &&
	                 (auth->oauth == NULL || json_opt_str(auth->oauth, "tokenUrl") != NULL);
	if (auth->cert_file != NULL && has_known_urls && !url_is_https(config->url) &&
	    !url_is_https(json_opt_str(auth->oauth, "tokenUrl")))
		error_add(errors, "clientCertFile", "\"clientCertFile\" requires an https:// URL");
	if (auth->token_file != NULL && auth->oauth != NULL)
		error_add(errors, "tokenFile",
		          "\"tokenFile\" and \"oauth\" are mutually exclusive");
	config->allows_login = !has_authorization(config);
}

void upstream_warn_ambiguous_oauth(const struct upstream_config *config)
{
	const json_t *oauth = json_object_get(config->entry, "oauth");
	const char *name;
	json_t *value;

	if (json_object_get(config->login, "tokenUrl") != NULL &&
	    json_object_get(config->login, "authorizationUrl") == NULL)
		upstream_config_warn(
		    config, UPSTREAM_LOG_WARNING, "oauth",
		    "remove \"issuer\" for client credentials, or else add \"authorizationUrl\"",
		    "\"oauth\" has \"tokenUrl\" and \"issuer\", so each user must log in");
	json_object_foreach (json_object_get(oauth, "params"), name, value) {
		if (json_is_false(value) && config->login == NULL)
			upstream_config_warn(config, UPSTREAM_LOG_WARNING, "oauth",
			                     "write \"false\" to send it, or null",
			                     "false omits the parameter %.64s in \"oauth\"", name);
	}
}
