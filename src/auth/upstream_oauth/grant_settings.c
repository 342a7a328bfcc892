#include "auth/upstream_oauth/grant_settings.h"

#include <string.h>

#include "auth/oauth_client/code_flow.h"
#include "auth/upstream_oauth/discovery.h"
#include "lib/base/json_text.h"

json_t *grant_settings_new(const json_t *options)
{
	return json_pack("{s:s?, s:s}", "scope", discovery_scope_ceiling(options), "issuer",
	                 json_get_str(options, "issuer"));
}

/* Without a ceiling, the upstream chose the scopes. With an empty one, the provider did. */
static bool is_scope_allowed(const char *former, const char *ceiling)
{
	if (ceiling == NULL)
		return true;
	if (former == NULL)
		return false;
	return former[0] == '\0' ? ceiling[0] == '\0' : oauth_scope_covers(ceiling, former);
}

bool grant_settings_are_allowed(const json_t *settings, const char *issuer, const char *url,
                                const json_t *options)
{
	const bool is_issuer_unchanged =
	    strcmp(json_get_str(settings, "issuer"), json_get_str(options, "issuer")) == 0;

	return is_scope_allowed(json_opt_str(settings, "scope"),
	                        discovery_scope_ceiling(options)) &&
	       (is_issuer_unchanged || discovery_allows_issuer(url, options, issuer));
}
