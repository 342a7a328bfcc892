#include "auth/oauth_client/metadata.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/url.h"

static size_t length_without_slash(const char *url)
{
	const size_t len = strlen(url);

	return len - (len > 0 && url[len - 1] == '/');
}

void oauth_metadata_url(const char *issuer, enum oauth_metadata_location location,
                        char ret[SERVER_URL_MAX])
{
	const size_t len = length_without_slash(issuer);
	const size_t split = location == OAUTH_METADATA_OPENID ? len : url_origin_length(issuer);

	(void)snprintf(ret, SERVER_URL_MAX, "%.*s/.well-known/%s%.*s", (int)split, issuer,
	               location == OAUTH_METADATA_OAUTH ? "oauth-authorization-server"
	                                                : "openid-configuration",
	               (int)(len - split), issuer + split);
}

bool oauth_follow_redirect(const char *url, unsigned http_status, const char *location,
                           unsigned *count, char ret[SERVER_URL_MAX])
{
	if (http_status / 100 != 3 || *count == OAUTH_REDIRECTS_MAX ||
	    !url_resolve_same_origin(url, location, ret))
		return false;
	++*count;
	return true;
}

bool oauth_issuers_match(const char *a, const char *b)
{
	return a != NULL && b != NULL && length_without_slash(a) == length_without_slash(b) &&
	       memcmp(a, b, length_without_slash(a)) == 0;
}

json_t *oauth_parse_document(struct bytes_view body)
{
	json_t *document =
	    body.len == 0 || body.len > OAUTH_DOCUMENT_MAX
	        ? NULL
	        : json_loadb((const char *)body.at, body.len, JSON_DECODE_INT_AS_REAL, NULL);

	if (json_is_object(document))
		return document;
	json_decref(document);
	return NULL;
}

bool oauth_lists(const json_t *object, const char *member, const char *value)
{
	const json_t *list = json_object_get(object, member);

	for (size_t i = 0; i == 0 || i < json_array_size(list); i++) {
		const char *item =
		    json_string_value(json_is_array(list) ? json_array_get(list, i) : list);

		if (item != NULL && strcmp(item, value) == 0)
			return true;
	}
	return false;
}

void oauth_sanitize(char *text)
{
	for (; *text != '\0'; text++) {
		if (*text < ' ' || *text > '~')
			*text = '?';
	}
}
