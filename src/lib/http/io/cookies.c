#include "lib/http/io/cookies.h"

#include <string.h>

#include <curl/curl.h>

#include "lib/base/buf.h"
#include "lib/base/text.h"

json_t *cookie_jar_load(json_t *jar, void *easy)
{
	const char *key;
	json_t *cookie;

	(void)curl_easy_setopt(easy, CURLOPT_COOKIEFILE, ""); /* enables cookies; reads no file */
	json_object_foreach (jar, key, cookie)
		(void)curl_easy_setopt(easy, CURLOPT_COOKIELIST, json_string_value(cookie));
	return json_copy(jar);
}

/* A cookie is identified by its domain, path and name (RFC 6265, 5.3). */
static const char *build_key(struct buf *key, const char *line)
{
	enum { DOMAIN_FIELD = 0, PATH_FIELD = 2, NAME_FIELD = 5 };
	static const char http_only[] = "#HttpOnly_";

	buf_reset(key);
	if (text_starts_with(line, http_only))
		line += strlen(http_only);
	for (int field = 0; field <= NAME_FIELD; field++) {
		const size_t len = strcspn(line, "\t");

		if (field == DOMAIN_FIELD || field == PATH_FIELD || field == NAME_FIELD)
			buf_printf(key, "%.*s\t", (int)len, line);
		line += len + (line[len] == '\t');
	}
	return buf_text(key);
}

/* Return the cookies of `easy` as a new jar, or NULL if out of memory. */
static json_t *read_cookies(void *easy)
{
	struct curl_slist *lines = NULL;
	json_t *cookies;
	AUTO_BUF key = buf_with_limit(SIZE_MAX);

	if (curl_easy_getinfo(easy, CURLINFO_COOKIELIST, &lines) != CURLE_OK)
		return NULL;
	cookies = json_object();
	for (const struct curl_slist *line = lines; line != NULL; line = line->next)
		(void)json_object_set_new_nocheck(cookies, build_key(&key, line->data),
		                                  json_string_nocheck(line->data));
	curl_slist_free_all(lines);
	return cookies;
}

void cookie_jar_update(json_t *jar, json_t *loaded, void *easy, enum cookie_access access)
{
	json_auto_t *current = access == COOKIES_READ ? NULL : read_cookies(easy);
	const char *key;
	json_t *cookie;

	if (current == NULL)
		return;
	json_object_foreach (loaded, key, cookie) {
		if (json_object_get(current, key) == NULL &&
		    json_equal(json_object_get(jar, key), cookie) == 1)
			(void)json_object_del(jar, key);
	}
	json_object_foreach (current, key, cookie) {
		const bool allowed =
		    json_object_get(jar, key) != NULL ||
		    (access == COOKIES_ADD && json_object_size(jar) < COOKIE_JAR_MAX);

		if (allowed && json_equal(json_object_get(loaded, key), cookie) != 1)
			(void)json_object_set_nocheck(jar, key, cookie);
	}
}
