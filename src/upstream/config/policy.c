#include "upstream/config/policy.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/reference.h"
#include "mcp/headers.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/findings.h"
#include "upstream/config/http.h"
#include "upstream/config/secret_text.h"
#include "upstream/config/variables.h"

enum { TIMEOUT_DEFAULT_MS = 5000, TIMEOUT_MAX_S = 30 };

static void check_members(json_t *policy, struct error_list *errors)
{
	const json_t *timeout = json_object_get(policy, "timeout");
	const json_t *results = json_object_get(policy, "results");
	const json_t *headers = json_object_get(policy, "headers");
	const char *key;
	json_t *value;

	json_object_foreach (policy, key, value) {
		if (fnmatch("@(url|headers|timeout|results)", key, FNM_EXTMATCH) == 0)
			continue;
		error_add(
		    errors, key,
		    "\"policy\" accepts only \"url\", \"headers\", \"timeout\" and \"results\"");
		error_add_fix(errors, "correct or remove %.200s", key);
	}
	if (json_opt_str(policy, "url") == NULL)
		error_add(errors, "url",
		          "\"policy\" must be an object with the engine's \"url\", such as "
		          "{\"url\": \"https://HOST/access/v1/evaluation\"}");
	if (timeout != NULL &&
	    (json_number_value(timeout) < 0.01 || json_number_value(timeout) > TIMEOUT_MAX_S))
		error_add(errors, "timeout",
		          "\"timeout\" in \"policy\" must be a number of seconds from 0.01 to 30");
	if (results != NULL && !json_is_boolean(results))
		error_add(errors, "results",
		          "\"results\" in \"policy\" must be true or false, without quotes");
	if (headers != NULL && !json_is_object(headers))
		error_add(errors, "headers",
		          "\"headers\" in \"policy\" must be an object of names and values");
}

/* Like variables_expand(). */
static bool expand_value(struct upstream_config *config, const json_t *value, bool is_credential,
                         char **ret, struct error_list *errors)
{
	if (reference_occurs(value, REFERENCE_USER, NULL)) {
		error_add(errors, NULL, "\"policy\" cannot use ${user:...}");
		error_add_fix(errors, "remove it, and read the caller from the request's subject");
		*ret = xstrdup(VARIABLE_PLACEHOLDER);
		return false;
	}
	if (is_credential)
		return variables_expand_credential(config, value, "policy", ret, errors);
	return variables_expand(config, value, "policy", ret, errors);
}

/* An invalid name is not quoted, because it may be a pasted line with a secret. */
static void append_header(struct upstream_config *config, struct buf *lines, const char *name,
                          const json_t *template, struct error_list *errors)
{
	static const char name_chars[] =
	    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	char *value;
	ERRORS_IN_MEMBER(errors, name);

	if (name[0] == '\0' || name[strspn(name, name_chars)] != '\0') {
		error_add(errors, NULL,
		          "a header name in \"policy\" must consist of letters, digits, - and _");
		return;
	}
	if (fnmatch("@(content-*|transfer-encoding|expect|x-request-id)", name,
	            FNM_EXTMATCH | FNM_CASEFOLD) == 0) {
		error_add(errors, NULL, "\"policy\" has a header that the gateway sets itself");
		error_add_fix(errors, "remove %.200s", name);
		return;
	}
	expand_value(config, template, true, &value, errors);
	if (!mcp_header_value_is_safe(value))
		error_add(errors, NULL,
		          "\"policy\" needs printable ASCII without surrounding spaces in the "
		          "header %.200s",
		          name);
	upstream_config_require(errors, secret_text_collect_value(&config->secrets, name, value));
	buf_printf(lines, "%s: %s\n", name, value);
	free(value);
}

static void read_headers(struct upstream_config *config, json_t *headers, struct error_list *errors)
{
	AUTO_BUF lines = buf_with_limit(SIZE_MAX);
	const char *name;
	json_t *value;
	ERRORS_IN_MEMBER(errors, "headers");

	json_object_foreach (headers, name, value)
		append_header(config, &lines, name, value, errors);
	config->policy->headers = buf_text(&lines) == NULL ? NULL : xstrdup(buf_text(&lines));
	upstream_config_require(errors, config->policy->headers != NULL);
}

static void read_url(struct upstream_config *config, const json_t *url, struct error_list *errors)
{
	bool is_complete;
	ERRORS_IN_MEMBER(errors, "url");

	if (!json_is_string(url))
		return;
	is_complete = expand_value(config, url, false, &config->policy->url, errors);
	if (!upstream_config_may_be_url(config->policy->url, is_complete))
		error_add(errors, NULL,
		          "\"url\" in \"policy\" must begin with http:// or "
		          "https:// and have a valid host, port and path");
}

void upstream_read_policy_config(struct upstream_config *config, struct error_list *errors)
{
	json_t *policy = json_object_get(config->entry, "policy");
	const double seconds = json_number_value(json_object_get(policy, "timeout"));
	ERRORS_IN_MEMBER(errors, "policy");

	if (policy == NULL)
		return;
	check_members(policy, errors);
	config->policy = xcalloc(1, sizeof *config->policy);
	config->policy->checks_results = json_get_bool(policy, "results");
	config->policy->timeout_ms = seconds > 0 && seconds <= TIMEOUT_MAX_S
	                                 ? (int64_t)(seconds * 1000)
	                                 : TIMEOUT_DEFAULT_MS;
	read_url(config, json_object_get(policy, "url"), errors);
	read_headers(config, json_object_get(policy, "headers"), errors);
}
