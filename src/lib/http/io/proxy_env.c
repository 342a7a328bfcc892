#include "lib/http/io/proxy_env.h"

#include <arpa/inet.h>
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

/* Remove ":PORT" from an element, and return the port, or 0 if there is none. */
static unsigned long take_port(char *element)
{
	char *colon = strrchr(element, ':');
	unsigned long port;
	char *end;

	if (colon == NULL || (colon != strchr(element, ':') && colon[-1] != ']'))
		return 0;
	port = strtoul(colon + 1, &end, 10);
	if (port == 0 || *end != '\0')
		return 0;
	*colon = '\0';
	return port;
}

static bool parse_ipv4(const char *text, uint32_t *ret)
{
	struct in_addr address;

	if (inet_pton(AF_INET, text, &address) != 1)
		return false;
	*ret = ntohl(address.s_addr);
	return true;
}

/* The element is an address, a CIDR range, or FIRST-LAST in IPv4. It is overwritten. */
static bool address_matches(const char *host, const union address *address, char *element)
{
	char *dash = strchr(element, '-');
	struct address_ranges range;
	union address single;
	uint32_t number;
	uint32_t first;
	uint32_t last;

	if (dash != NULL) {
		*dash = '\0';
		return parse_ipv4(host, &number) && parse_ipv4(element, &first) &&
		       parse_ipv4(dash + 1, &last) && first <= number && number <= last;
	}
	if (element[0] == '[')
		return address_parse_forwarded(element, strlen(element), &single) &&
		       address_is_same_host(&single, address);
	return address_ranges_parse(element, &range) && address_ranges_contain(&range, address);
}

/* NAME and .NAME stand for a domain and its subdomains, and *.NAME only for the subdomains. */
static bool domain_matches(const char *host, const char *element)
{
	const bool is_wildcard = element[0] == '*' && element[1] == '.';
	const char *domain = element + is_wildcard + (element[is_wildcard] == '.');
	size_t domain_len = strlen(domain);
	size_t len = strlen(host);

	len -= len > 0 && host[len - 1] == '.';
	domain_len -= domain_len > 0 && domain[domain_len - 1] == '.';
	if (domain_len == 0 || len < domain_len ||
	    strncasecmp(host + len - domain_len, domain, domain_len) != 0)
		return false;
	return len == domain_len ? !is_wildcard : host[len - domain_len - 1] == '.';
}

/* Accepts the forms of libcurl, Go and Node.js. The element is overwritten. */
static bool element_matches(const struct url *url, char *element)
{
	const unsigned long port = take_port(element);
	union address address;

	if (port != 0 && port != url->port)
		return false;
	if (strcmp(element, "*") == 0)
		return true;
	if (address_parse_forwarded(url->host, strlen(url->host), &address))
		return address_matches(url->host, &address, element);
	return domain_matches(url->host, element);
}

/* libcurl knows fewer forms, and does not say in time whether a socket leads to the proxy or to the
 * server, which the guard must know. */
static bool is_in_no_proxy(const struct url *url)
{
	static const char separators[] = ", \t\r\n";
	const char *at = proxy_variable("no_proxy", "NO_PROXY");
	bool found = false;

	while (!found && *at != '\0') {
		const size_t len = strcspn(at, separators);
		char *element = xstrndup(at, len);

		found = element_matches(url, element);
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
	return is_in_no_proxy(&parsed);
}
