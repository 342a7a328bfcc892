#include "upstream/config/nodejs_proxy.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/url.h"

#define SWITCH     "NODE_USE_ENV_PROXY"
#define LOCAL_HOST "localhost,127.0.0.1,::1"

/* With the switch, Node.js does not even start if a proxy is not a URL, such as "proxy:3128". */
static bool has_usable_host_proxy(const json_t *env)
{
	static const char *const names[] = {"http_proxy", "HTTP_PROXY", "https_proxy",
	                                    "HTTPS_PROXY"};
	bool found = false;
	struct url url;

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		const char *value = json_get_str(env, names[i]);

		if (value[0] != '\0' && !url_parse(value, &url))
			return false;
		found = found || (value[0] != '\0' && getenv(names[i]) != NULL);
	}
	return found;
}

/* Node.js would also send the requests for a local browser or database to the proxy. */
static void exempt_local_host(json_t *env, const char *name, const char *other_name)
{
	const char *own = json_get_str(env, name);
	const char *list = own[0] != '\0' ? own : json_get_str(env, other_name);

	if (strcmp(list, "*") == 0 || strstr(list, LOCAL_HOST) != NULL)
		return;
	(void)json_object_set_new(
	    env, name, json_sprintf("%s%s" LOCAL_HOST, list, list[0] == '\0' ? "" : ","));
}

void nodejs_proxy_enable(json_t *env)
{
	if (json_object_get(env, SWITCH) != NULL || !has_usable_host_proxy(env))
		return;
	(void)json_object_set_new(env, SWITCH, json_string("1"));
	exempt_local_host(env, "no_proxy", "NO_PROXY");
	exempt_local_host(env, "NO_PROXY", "no_proxy");
}
