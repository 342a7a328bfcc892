#include "lib/base/url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <curl/curl.h>

#include "lib/base/array.h"
#include "lib/base/text.h"

#define SEPARATOR "://"

/* Return the text from start up to the first of the delimiters, or up to end. */
static struct url_span span_until(const char *start, const char *end, const char *delimiters)
{
	const char *at = start;

	while (at < end && strchr(delimiters, *at) == NULL)
		at++;
	return (struct url_span){start, (size_t)(at - start)};
}

static struct url_span userinfo_of(struct url_span authority)
{
	const char *at_sign = memrchr(authority.at, '@', authority.len);

	if (at_sign == NULL)
		return (struct url_span){NULL, 0};
	return (struct url_span){authority.at, (size_t)(at_sign - authority.at)};
}

static struct url_span host_of(struct url_span host_and_port)
{
	const char *start = host_and_port.at;
	const char *bracket = memchr(start, ']', host_and_port.len);

	if (bracket != NULL && start[0] == '[')
		return (struct url_span){start, (size_t)(bracket + 1 - start)};
	return span_until(start, start + host_and_port.len, ":");
}

struct url_parts url_split(const char *text, size_t len)
{
	const char *separator = memmem(text, len, SEPARATOR, strlen(SEPARATOR));
	const char *end = text + len;
	const char *at = text;
	struct url_parts parts = {0};

	if (separator != NULL) {
		parts.scheme = (struct url_span){text, (size_t)(separator - text)};
		at = separator + strlen(SEPARATOR);
	}
	parts.userinfo = userinfo_of(span_until(at, end, "/?#"));
	if (parts.userinfo.at != NULL)
		at += parts.userinfo.len + strlen("@");
	parts.host_and_port = span_until(at, end, "/?#");
	parts.host = host_of(parts.host_and_port);
	parts.path = span_until(at + parts.host_and_port.len, end, "?#");
	parts.origin_len = (size_t)(parts.path.at - text);
	return parts;
}

struct url_span url_find_credentials(const char *text, size_t len)
{
	const char *separator = memmem(text, len, SEPARATOR, strlen(SEPARATOR));

	if (separator == NULL)
		return (struct url_span){NULL, 0};
	return userinfo_of(span_until(separator + strlen(SEPARATOR), text + len, "/"));
}

bool url_span_iequals(struct url_span span, const char *text, size_t len)
{
	return span.at != NULL && span.len == len && strncasecmp(span.at, text, len) == 0;
}

bool url_is_https(const char *text)
{
	return text != NULL && strncasecmp(text, "https:", strlen("https:")) == 0;
}

/* --- Validation ------------------------------------------------------------------------------ */

static bool is_visible_ascii(const char *text)
{
	while (*text > 0x20 && *text < 0x7f)
		text++;
	return *text == '\0';
}

/* Each version of libcurl forbids other characters in a host and port. */
static bool has_plain_authority(const struct url_parts *parts)
{
	const struct url_span host = parts->host;
	const char *punctuation = host.at[0] == '[' ? "-._[]:%" : "-._";
	const char *rest = host.at + host.len;

	if (parts->userinfo.at != NULL &&
	    memchr(parts->userinfo.at, '@', parts->userinfo.len) != NULL)
		return false;
	for (size_t i = 0; i < host.len; i++) {
		if (!isalnum((unsigned char)host.at[i]) && strchr(punctuation, host.at[i]) == NULL)
			return false;
	}
	if (rest[0] == ':')
		rest += 1 + strspn(rest + 1, "0123456789");
	return host.len > 0 && rest == parts->path.at;
}

/* Only older versions of libcurl read these as part of an IPv4 address. */
static bool has_uppercase_hex_prefix(struct url_span host)
{
	const char *end = host.at + host.len;

	for (const char *at = host.at; at < end;) {
		const struct url_span label = span_until(at, end, ".");
		size_t number_len = strspn(at, "0123456789");

		if (strncasecmp(at, "0x", 2) == 0)
			number_len = 2 + strspn(at + 2, "0123456789abcdefABCDEF");
		if (number_len != label.len)
			return false;
		at += label.len + 1;
	}
	return memchr(host.at, 'X', host.len) != NULL;
}

/* Only newer versions of libcurl remove these from a path. */
static bool has_encoded_dot_segment(struct url_span path)
{
	static const char *const forms[] = {"%2e", "%2e%2e", ".%2e", "%2e."};
	const char *end = path.at + path.len;

	for (const char *slash = path.at; slash < end;) {
		const struct url_span segment = span_until(slash + 1, end, "/");

		for (size_t i = 0; i < ARRAY_LEN(forms); i++) {
			if (url_span_iequals(segment, forms[i], strlen(forms[i])))
				return true;
		}
		slash = segment.at + segment.len;
	}
	return false;
}

static bool copy_part(CURLU *handle, CURLUPart part, char *ret, size_t cap)
{
	char *text = NULL;
	const bool ok = curl_url_get(handle, part, &text, CURLU_DEFAULT_PORT) == CURLUE_OK &&
	                (size_t)snprintf(ret, cap, "%s", text) < cap;

	curl_free(text);
	return ok;
}

static bool parse_with_libcurl(const char *text, struct url *ret)
{
	CURLU *handle = curl_url();
	char port[sizeof "65535"];
	const bool ok = handle != NULL &&
	                curl_url_set(handle, CURLUPART_URL, text, 0) == CURLUE_OK &&
	                copy_part(handle, CURLUPART_HOST, ret->host, sizeof ret->host) &&
	                copy_part(handle, CURLUPART_PORT, port, sizeof port) &&
	                copy_part(handle, CURLUPART_PATH, ret->path, sizeof ret->path);

	curl_url_cleanup(handle);
	if (!ok)
		return false;
	text_lowercase(ret->host);
	ret->port = (unsigned)strtoul(port, NULL, 10);
	return true;
}

bool url_parse(const char *text, struct url *ret)
{
	if (text == NULL || strlen(text) >= URL_SIZE || !is_visible_ascii(text))
		return false;
	ret->written = url_split(text, strlen(text));
	ret->is_https = url_span_iequals(ret->written.scheme, "https", strlen("https"));
	if (!ret->is_https && !url_span_iequals(ret->written.scheme, "http", strlen("http")))
		return false;
	if (!has_plain_authority(&ret->written) || has_uppercase_hex_prefix(ret->written.host) ||
	    has_encoded_dot_segment(ret->written.path))
		return false;
	return parse_with_libcurl(text, ret);
}
