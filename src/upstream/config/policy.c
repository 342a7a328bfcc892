#include "upstream/config/policy.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/variables.h"

enum { TIMEOUT_DEFAULT_MS = 5000, TIMEOUT_MAX_S = 30 };

static enum status check_members(json_t *policy, char *reason)
{
	const json_t *timeout = json_object_get(policy, "timeout");
	const json_t *results = json_object_get(policy, "results");
	const json_t *headers = json_object_get(policy, "headers");
	const char *problem = NULL;
	const char *key;
	json_t *value;

	json_object_foreach (policy, key, value) {
		if (fnmatch("@(url|headers|timeout|results)", key, FNM_EXTMATCH) != 0)
			return upstream_config_error(
			    reason,
			    "\"policy\" accepts only \"url\", \"headers\", \"timeout\" and "
			    "\"results\"; correct or remove ",
			    key);
	}
	if (json_opt_str(policy, "url") == NULL)
		problem = "\"policy\" must be an object with the engine's \"url\", such as "
		          "{\"url\": \"https://HOST/access/v1/evaluation\"}";
	else if (timeout != NULL &&
	         (json_number_value(timeout) < 0.01 || json_number_value(timeout) > TIMEOUT_MAX_S))
		problem = "\"timeout\" in \"policy\" must be a number of seconds from 0.01 to 30";
	else if (results != NULL && !json_is_boolean(results))
		problem = "\"results\" in \"policy\" must be true or false, without quotes";
	else if (headers != NULL && !json_is_object(headers))
		problem = "\"headers\" in \"policy\" must be an object of names and values";
	return problem == NULL ? ST_OK : upstream_config_error(reason, problem, "");
}

static enum status expand_value(struct upstream_config *config, const json_t *value,
                                bool is_credential, char **ret, char *reason)
{
	if (json_is_string(value) &&
	    variables_find_user_reference(json_string_value(value), NULL) != NULL)
		return upstream_config_error(reason,
		                             "\"policy\" cannot use ${user:...}; remove it, and "
		                             "read the caller from the request's subject",
		                             "");
	if (is_credential)
		return variables_expand_credential(config, value, "policy", ret, reason);
	return variables_expand(config, value, "policy", ret, reason);
}

/* An invalid name is not quoted, because it may be a pasted line with a secret. */
static enum status append_header(struct upstream_config *config, struct buf *lines,
                                 const char *name, const json_t *template, char *reason)
{
	static const char name_chars[] =
	    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	char *value = NULL;
	enum status st;

	if (name[0] == '\0' || name[strspn(name, name_chars)] != '\0')
		return upstream_config_error(
		    reason, "a header name in \"policy\" must consist of letters, digits, - and _",
		    "");
	if (fnmatch("@(content-*|transfer-encoding|expect|x-request-id)", name,
	            FNM_EXTMATCH | FNM_CASEFOLD) == 0)
		return upstream_config_error(
		    reason, "\"policy\" has a header that the gateway sets itself; remove ", name);
	st = expand_value(config, template, true, &value, reason);
	if (st == ST_OK && !mcp_header_value_is_safe(value))
		st = upstream_config_error(
		    reason,
		    "\"policy\" needs printable ASCII without surrounding spaces in the header ",
		    name);
	if (st == ST_OK && !secret_text_collect_value(&config->secrets, name, value))
		st = ST_NOMEM;
	if (st == ST_OK)
		buf_printf(lines, "%s: %s\n", name, value);
	free(value);
	return st;
}

static enum status read_headers(struct upstream_config *config, json_t *headers, char *reason)
{
	AUTO_BUF lines = buf_with_limit(SIZE_MAX);
	const char *name;
	json_t *value;

	json_object_foreach (headers, name, value) {
		const enum status st = append_header(config, &lines, name, value, reason);

		if (st != ST_OK)
			return st;
	}
	config->policy->headers = buf_text(&lines) == NULL ? NULL : xstrdup(buf_text(&lines));
	return config->policy->headers == NULL ? ST_NOMEM : ST_OK;
}

enum status upstream_read_policy_config(struct upstream_config *config, char *reason)
{
	json_t *policy = json_object_get(config->entry, "policy");
	const json_t *timeout = json_object_get(policy, "timeout");
	enum status st;

	if (policy == NULL)
		return ST_OK;
	st = check_members(policy, reason);
	if (st != ST_OK)
		return st;
	config->policy = xcalloc(1, sizeof *config->policy);
	config->policy->checks_results = json_get_bool(policy, "results");
	config->policy->timeout_ms =
	    timeout == NULL ? TIMEOUT_DEFAULT_MS : (int64_t)(json_number_value(timeout) * 1000);
	st = expand_value(config, json_object_get(policy, "url"), false, &config->policy->url,
	                  reason);
	if (st == ST_OK && url_origin_length(config->policy->url) == 0)
		return upstream_config_error(reason,
		                             "\"url\" in \"policy\" must begin with http:// or "
		                             "https:// and have a valid host, port and path",
		                             "");
	return st == ST_OK ? read_headers(config, json_object_get(policy, "headers"), reason) : st;
}
