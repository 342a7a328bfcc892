#include "lib/http/io/proxy_env.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "lib/base/address.h"
#include "lib/base/address_range.h"
#include "lib/base/alloc.h"
#include "lib/base/url.h"

/* Return the value of a proxy variable, or "". As in libcurl, the lowercase name comes first. */
static const char *proxy_variable(const char *lowercase, const char *uppercase)
{
	const char *value = getenv(lowercase);

	if (value == NULL || value[0] == '\0')
		value = getenv(uppercase);
	return value == NULL ? "" : value;
}

bool proxy_env_covers_https(void)
{
	return proxy_variable("https_proxy", "HTTPS_PROXY")[0] != '\0' ||
	       proxy_variable("all_proxy", "ALL_PROXY")[0] != '\0';
}

bool proxy_env_covers_http(void)
{
	return proxy_variable("http_proxy", "HTTP_PROXY")[0] != '\0';
}

/* An element of NO_PROXY is an address, a CIDR range, or a domain that includes its subdomains. */
static bool host_matches(const char *host, const char *element)
{
	const char *domain = element + (element[0] == '.');
	size_t domain_len = strlen(domain);
	size_t len = strlen(host);
	struct address_ranges range;
	union address address;

	if (address_parse_forwarded(host, len, &address))
		return address_ranges_parse(element, &range) &&
		       address_ranges_contain(&range, &address);
	len -= len > 0 && host[len - 1] == '.';
	domain_len -= domain_len > 0 && domain[domain_len - 1] == '.';
	return domain_len > 0 && len >= domain_len &&
	       strncasecmp(host + len - domain_len, domain, domain_len) == 0 &&
	       (len == domain_len || host[len - domain_len - 1] == '.');
}

/* libcurl applies the same rules, but does not say in time whether a socket leads to the proxy or
 * to the server, which the guard must know. */
static bool is_in_no_proxy(const char *host)
{
	static const char separators[] = ", \t";
	const char *at = proxy_variable("no_proxy", "NO_PROXY");
	bool found = strcmp(at, "*") == 0;

	while (!found && *at != '\0') {
		const size_t len = strcspn(at, separators);
		char *element = xstrndup(at, len);

		found = host_matches(host, element);
		free(element);
		at += len + strspn(at + len, separators);
	}
	return found;
}

bool proxy_env_exempts(const char *url)
{
	union address address;
	struct url parsed;

	if (!url_parse(url, &parsed))
		return false;
	if (strcmp(parsed.host, "localhost") == 0 || strcmp(parsed.host, "[::1]") == 0)
		return true;
	if (address_parse(parsed.host, 0, &address) && address_is_loopback(&address))
		return true;
	return is_in_no_proxy(parsed.host);
}
