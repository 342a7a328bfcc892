#include "auth/oauth_client/options.h"

#include <fnmatch.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/spelling.h"
#include "mcp/server_url.h"

enum option_type { TEXT, URL, METHOD, SCOPE, BOOLEAN, PARAMETER, PARAMETERS };

enum {
	BROWSER = OAUTH_SIGN_IN | OAUTH_CONNECTION,
	UPSTREAM = OAUTH_CONNECTION | OAUTH_CLIENT_CREDENTIALS,
	ALL = BROWSER | UPSTREAM,
};

static const struct option {
	const char *key;
	enum option_type type;
	unsigned uses;
	const char *endpoint; /* the member of the metadata that it replaces, or NULL */
} known[] = {
    {"issuer", URL, OAUTH_CONNECTION, NULL},
    {"clientId", TEXT, UPSTREAM, NULL},
    {"clientSecret", TEXT, UPSTREAM, NULL},
    {"authMethod", METHOD, ALL, NULL},
    {"authorizationUrl", URL, BROWSER, "authorization_endpoint"},
    {"tokenUrl", URL, ALL, "token_endpoint"},
    {"registrationUrl", URL, OAUTH_CONNECTION, "registration_endpoint"},
    {"revocationUrl", URL, OAUTH_CONNECTION, "revocation_endpoint"},
    {"userinfoUrl", URL, OAUTH_SIGN_IN, "userinfo_endpoint"},
    {"jwksUrl", URL, OAUTH_SIGN_IN, "jwks_uri"},
    {"scope", SCOPE, ALL, NULL},
    {"scopes", SCOPE, ALL, NULL},
    {"resource", PARAMETER, ALL, NULL},
    {"audience", PARAMETER, ALL, NULL},
    {"params", PARAMETERS, ALL, NULL},
    {"tokenParams", PARAMETERS, ALL, NULL},
    {"shareDescriptions", BOOLEAN, OAUTH_CONNECTION, NULL},
};

enum { N_KNOWN = ARRAY_LEN(known) };

static enum status reject(const struct oauth_options_parser *parser, const char *key,
                          const char *problem)
{
	return error_add(parser->errors, NULL, "\"%.64s\" in %s %s", key, parser->name, problem);
}

/* Store a value as text. An array is joined with spaces, as scopes are. */
static enum status read_text(const struct oauth_options_parser *parser, json_t *object,
                             const char *key, json_t *value)
{
	enum status st = ST_OK;
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; st == ST_OK && i < (json_is_array(value) ? json_array_size(value) : 1);
	     i++) {
		const json_t *item = json_is_array(value) ? json_array_get(value, i) : value;
		const char *space = i == 0 ? "" : " ";

		if (json_is_string(item) || json_is_true(item))
			buf_printf(&text, "%s%s", space,
			           json_is_true(item) ? "true" : json_string_value(item));
		else if (json_is_integer(item))
			buf_printf(&text, "%s%lld", space, json_integer_value(item));
		else
			st = reject(parser, key, "must be a string");
	}
	if (st == ST_OK &&
	    json_object_set_new(object, key, json_string_nocheck(buf_text(&text))) != 0)
		st = reject(parser, key, "is too long");
	return st;
}

static bool is_omitted(const json_t *value)
{
	return json_is_null(value) || json_is_false(value) ||
	       (json_is_array(value) && json_array_size(value) == 0);
}

/* The flow's security depends on the reserved parameters. */
static enum status read_parameter(const struct oauth_options_parser *parser, json_t *parameters,
                                  const char *name, json_t *value)
{
	static const char reserved[] =
	    "@(grant_type|client_id|client_secret|response_type|redirect_uri|state|nonce|code|"
	    "code_challenge|code_challenge_method|code_verifier|refresh_token)";

	if (json_object_get(parameters, name) != NULL || fnmatch(reserved, name, FNM_EXTMATCH) == 0)
		return error_add(parser->errors, NULL, "%s already sets the parameter %.64s",
		                 parser->name, name);
	if (name[0] == '\0' || fnmatch("*[!][:alnum:].[_~:-]*", name, 0) == 0)
		return reject(parser, name, "is not a valid parameter name");
	if (is_omitted(value))
		return json_object_set_new(parameters, name, json_null()) == 0 ? ST_OK : ST_NOMEM;
	return read_text(parser, parameters, name, value);
}

static enum status read_parameters(const struct oauth_options_parser *parser, json_t *parameters,
                                   json_t *object)
{
	enum status st = ST_OK;
	const char *name;
	json_t *value;

	json_object_foreach (object, name, value) {
		ERRORS_IN_MEMBER(parser->errors, name);

		if (read_parameter(parser, parameters, name, value) != ST_OK)
			st = ST_INVALID;
	}
	return st;
}

static enum status read_option(const struct oauth_options_parser *parser, json_t *options,
                               const struct option *option, json_t *value)
{
	const char *text = json_is_string(value) ? json_string_value(value) : "";
	const char *key = option->key;

	switch (option->type) {
	case PARAMETERS:
		if (!json_is_object(value))
			return reject(parser, key, "must be an object");
		return read_parameters(parser, json_object_get(options, key), value);
	case PARAMETER:
		return read_parameter(parser, json_object_get(options, "params"), key, value);
	case SCOPE:
		if (json_is_false(value))
			return read_parameter(parser, json_object_get(options, "params"), "scope",
			                      value);
		return is_omitted(value) ? ST_OK : read_text(parser, options, "scope", value);
	case BOOLEAN:
		if (!json_is_boolean(value))
			return reject(parser, key, "must be true or false");
		return json_object_set(options, key, value) == 0 ? ST_OK : ST_NOMEM;
	case URL:
		if (url_origin_length(text) == 0 || strchr(text, '#') != NULL)
			return reject(parser, key,
			              "must be an HTTP or HTTPS URL without a fragment");
		break;
	case METHOD:
		if (fnmatch("client_secret_@(basic|post)", text, FNM_EXTMATCH) != 0)
			return reject(parser, key,
			              "must be client_secret_basic or client_secret_post");
		break;
	case TEXT:
		break;
	}
	return read_text(parser, options, key, value);
}

static const char *known_key(size_t i)
{
	return known[i].key;
}

static const char *reason_to_ignore(const struct oauth_options_parser *parser,
                                    const struct option *option)
{
	if (parser->use == OAUTH_SIGN_IN)
		return "it applies only to upstreams";
	if (option->uses == OAUTH_SIGN_IN)
		return "it applies only to sign-in";
	return "without \"issuer\", \"tokenUrl\" selects client credentials";
}

/* Return the option with this key, or NULL after a warning. */
static const struct option *find_option(const struct oauth_options_parser *parser, const char *key)
{
	const char *nearest = spelling_nearest(key, known_key, N_KNOWN);
	AUTO_ERROR warning = {0};
	size_t i = 0;

	while (i < N_KNOWN && strcmp(known[i].key, key) != 0)
		i++;
	if (i < N_KNOWN && (known[i].uses & parser->use) != 0)
		return &known[i];
	if (i < N_KNOWN) {
		error_set(&warning, ST_INVALID, "ignoring \"%s\" in %s: %s", key, parser->name,
		          reason_to_ignore(parser, &known[i]));
	} else {
		error_set(&warning, ST_INVALID, "ignoring unknown key \"%.64s\" in %s", key,
		          parser->name);
		if (nearest != NULL)
			error_set_fix(&warning, "did you mean \"%s\"?", nearest);
		else
			error_set_fix(&warning,
			              "to send it to the provider, move it to \"params\"");
	}
	if (parser->warn != NULL)
		parser->warn(parser->arg, &warning);
	return NULL;
}

json_t *oauth_options_parse(const struct oauth_options_parser *parser, json_t *value)
{
	json_t *options = json_pack("{s:{}, s:{}}", "params", "tokenParams");
	json_t *token_parameters = json_object_get(options, "tokenParams");
	const char *key;
	json_t *member;

	if (!json_is_object(value))
		error_add(parser->errors, NULL, "%s must be a JSON object", parser->name);
	json_object_foreach (value, key, member) {
		const struct option *option = find_option(parser, key);
		ERRORS_IN_MEMBER(parser->errors, key);

		if (option != NULL)
			(void)read_option(parser, options, option, member);
	}
	/* The client credentials grant has only a token request. In the code flow, both requests
	 * name the resource (RFC 8707, 2.2). */
	json_object_foreach (json_object_get(options, "params"), key, member) {
		if ((parser->use == OAUTH_CLIENT_CREDENTIALS || strcmp(key, "resource") == 0) &&
		    json_object_get(token_parameters, key) == NULL)
			(void)json_object_set(token_parameters, key, member);
	}
	return options;
}

void oauth_options_override_endpoints(const json_t *options, json_t *metadata)
{
	for (size_t i = 0; i < N_KNOWN; i++) {
		json_t *url = json_object_get(options, known[i].key);

		if (url != NULL && known[i].endpoint != NULL)
			(void)json_object_set(metadata, known[i].endpoint, url);
	}
}
