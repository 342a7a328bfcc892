#include "upstream/transport/signed_headers.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "upstream/config/config.h"
#include "upstream/config/user_values.h"

#define CALLER_HEADER ":caller: "

/* Return a copy of a valid URL without the parts that can hold credentials. Anyone who sees a token
 * can read its claims, even after it has expired. */
static char *audience_of(const char *url)
{
	const struct url_parts parts = url_split(url, strlen(url));

	return xasprintf("%.*s://%.*s%.*s", (int)parts.scheme.len, url,
	                 (int)parts.host_and_port.len, parts.host_and_port.at, (int)parts.path.len,
	                 parts.path.at);
}

void signed_headers_open(struct signed_headers *headers, const struct upstream *up,
                         struct instance_owner owner)
{
	const char *name;
	json_t *parts;

	json_object_foreach (up->config->user_templates, name, parts) {
		/* Only "discovery" can have given a signed header a value. */
		if (!user_values_is_signed(parts) ||
		    json_object_get(owner.user_values, name) != NULL)
			continue;
		if (headers->templates == NULL)
			headers->templates = json_object();
		(void)json_object_set(headers->templates, name, parts);
	}
	if (headers->templates == NULL)
		return;
	/* A client's instance must never act as the gateway, even if its user is unknown. */
	if (owner.key != NULL)
		headers->identity =
		    owner.identity != NULL ? json_incref(owner.identity) : json_null();
	headers->sign = up->set->sign_identity;
	headers->audience = audience_of(up->config->url);
}

void signed_headers_close(struct signed_headers *headers)
{
	json_decref(headers->templates);
	json_decref(headers->identity);
	free(headers->audience);
}

void signed_headers_add_caller(struct signed_headers *headers, json_t *identity, struct buf *lines)
{
	char *text;

	if (headers->templates == NULL)
		return;
	text = json_dumps(identity, JSON_COMPACT | JSON_ENSURE_ASCII);
	buf_printf(lines, CALLER_HEADER "%s\n", text != NULL ? text : "");
	free(text);
	if (identity != NULL && headers->identity != NULL) {
		json_decref(headers->identity);
		headers->identity = json_incref(identity);
	}
}

static const char *append_signed_lines(const struct signed_headers *headers, const json_t *identity,
                                       struct buf *out)
{
	AUTO_BUF token = buf_with_limit(SIZE_MAX);
	const char *failure = headers->sign == NULL
	                          ? IDENTITY_TOKEN_SETTINGS_MESSAGE
	                          : headers->sign(identity, headers->audience, &token);
	const char *name;
	json_t *parts;

	if (failure != NULL)
		return failure;
	json_object_foreach (headers->templates, name, parts) {
		buf_printf(out, "%s: ", name);
		user_values_write_signed(parts, buf_view(&token), out);
		buf_u8(out, '\n');
	}
	return NULL;
}

const char *signed_headers_write(const struct signed_headers *headers, const char *lines,
                                 struct buf *out)
{
	const size_t name_len = strlen(CALLER_HEADER);
	json_auto_t *caller = NULL;

	if (headers->templates == NULL) {
		buf_printf(out, "%s", lines);
		return NULL;
	}
	for (size_t len; *lines != '\0'; lines += len) {
		len = strcspn(lines, "\n");
		len += lines[len] == '\n';
		if (!text_starts_with(lines, CALLER_HEADER))
			buf_bytes(out, lines, len);
		else if (caller != NULL ||
		         (caller = json_loadb(lines + name_len, len - name_len, 0, NULL)) == NULL)
			return "cannot sign ${user:jwt}: the caller is not a user";
	}
	return append_signed_lines(headers, caller != NULL ? caller : headers->identity, out);
}
