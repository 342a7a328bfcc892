#include "upstream/config/registry_settings.h"

#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/base64.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "telemetry/audit/redact.h"
#include "upstream/auth/secrets.h"
#include "upstream/config/config.h"
#include "upstream/config/secret_text.h"

#define BLANK " \t\r"
#define SPACE BLANK "\n"

/* The patterns match both a variable and the key in a file. */
#define ANY          "?(npm_config_|uv_|pip_)"
#define NPM_REGISTRY "?(npm_config_)?(@*:)registry"
#define REGISTRY     "@(" NPM_REGISTRY "|" ANY "?(default_|extra_)index?(_url))"
#define CREDENTIAL                                                \
	"@(" ANY "@(//*|_*|otp|cert?(file)|key?(file)|username)|" \
	"*@(token|passw|secret|credential|client?cert|_username)*|*[-_]@(key|auth))"
#define LOCATION                                                                                   \
	"@(uv_project|pip_@(log|root|target)|" ANY "@(prefix|cache|no?cache|@(user|global)config|" \
	"@(config|env)?file|@(cache|logs|store|tool|install|working)?dir|*_@(cache|bin|install)_"  \
	"dir))"
/* npm exports these to the programs that it runs, and one of those may be the node. */
#define INVOCATION "npm_config_@(call|package|workspace?(s)|@(local|global)_prefix|user_agent)"
#define INPUT_PATH "*@(constraint?(s)|override?(s)|find?links|python)"

void registry_settings_close(struct registry_settings *settings)
{
	json_decref(settings->secrets);
	json_decref(settings->variables);
	json_decref(settings->home_variables);
	json_decref(settings->files);
	json_decref(settings->urls);
	json_decref(settings->npm_registries);
	json_decref(settings->certificates);
	json_decref(settings->readable);
	json_decref(settings->hidden);
	json_decref(settings->locations);
}

void registry_settings_redact(const struct registry_settings *settings,
                              struct upstream_config *config)
{
	secrets_merge(&config->secrets, settings->secrets);
}

void registry_settings_append(json_t **list, const char *fmt, ...)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	va_list args;

	va_start(args, fmt);
	buf_vprintf(&text, fmt, args);
	va_end(args);
	if (*list == NULL)
		*list = json_array();
	(void)json_array_append_new(*list, json_string_nocheck(buf_text(&text)));
}

bool registry_name_matches(const char *text, const char *pattern)
{
	char name[NAME_MAX];

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(text, "="), text);
	return fnmatch(pattern, name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

static void note_credential(struct registry_settings *settings, const char *value, size_t len)
{
	char *secret = xstrndup(value, len);

	settings->n_credentials++;
	if (!secrets_add(&settings->secrets, "secret", secret, true))
		abort(); /* out of memory, as in lib/base/alloc.h */
	free(secret);
}

/* --- URLs ------------------------------------------------------------------------------------ */

static bool has_invalid_port(const struct url_parts *parts)
{
	const char *end = parts->path.at;
	const char *colon = memrchr(parts->host_and_port.at, ':', parts->host_and_port.len);

	if (colon == NULL || end[-1] == ']')
		return false;
	return colon + 1 == end || colon + 1 + strspn(colon + 1, "0123456789") != end;
}

/* Return the user information of a URL, whose len is 0 if there is none. A password may contain an
 * unescaped "/", "?" or "#", so an authority that has a colon but no port extends to the last "@".
 */
static struct url_span find_login(const char *url, size_t len)
{
	const struct url_parts parts = url_split(url, len);
	const char *host = parts.host.at;
	const char *start = parts.userinfo.at != NULL ? parts.userinfo.at : host;
	const char *at =
	    has_invalid_port(&parts) ? memrchr(host, '@', (size_t)(url + len - host)) : NULL;

	return (struct url_span){start, (size_t)((at == NULL ? host : at + 1) - start)};
}

/* npm would record a URL's login in its cache, which install scripts can read. It does not record
 * the setting that is equivalent to it. */
static void move_login(struct registry_settings *settings, struct url_span login, const char *rest,
                       size_t rest_len)
{
	AUTO_BUF decoded = buf_with_limit(SIZE_MAX);
	AUTO_BUF encoded = buf_with_limit(SIZE_MAX);

	for (const char *at = login.at; at < login.at + login.len - 1; at++) {
		const bool is_escape =
		    at[0] == '%' && hex_digit_value(at[1]) >= 0 && hex_digit_value(at[2]) >= 0;

		if (is_escape) {
			buf_u8(&decoded,
			       (uint8_t)(16 * hex_digit_value(at[1]) + hex_digit_value(at[2])));
			at += 2;
		} else {
			buf_u8(&decoded, (uint8_t)*at);
		}
	}
	if (memchr(login.at, ':', login.len) == NULL)
		buf_u8(&decoded, ':');
	base64_encode(&encoded, decoded.base, decoded.len);
	note_credential(settings, buf_text(&encoded), encoded.len);
	if (rest_len > 0 && rest[rest_len - 1] == '/')
		rest_len--;
	registry_settings_append(&settings->variables, "npm_config_//%.*s/:_auth=%s", (int)rest_len,
	                         rest, buf_text(&encoded));
}

/* Append the URL at the start of text, which has len bytes, and return how many are done. A list
 * that is separated by commas counts as one URL here, so it is continued after each comma. */
static size_t filter_url(struct registry_settings *settings, const char *name, const char *text,
                         size_t len, struct buf *ret)
{
	const struct url_span login = find_login(text, len);
	const int scheme_len = (int)(login.at - text);
	const char *rest = login.at + login.len;
	const size_t rest_len = strcspn(rest, ",?#\"'" SPACE);
	const bool has_query = rest[rest_len] == '?' || rest[rest_len] == '#';

	buf_bytes(ret, text, (size_t)scheme_len);
	if (login.len > 0) {
		const char *colon = memchr(login.at, ':', login.len);
		const char *password = colon == NULL ? login.at : colon + 1;

		note_credential(settings, password, (size_t)(rest - 1 - password));
		if (settings->keeps_credentials && registry_name_matches(name, NPM_REGISTRY))
			move_login(settings, login, rest, rest_len);
		else if (settings->keeps_credentials)
			buf_bytes(ret, login.at, login.len);
	}
	buf_bytes(ret, rest, rest_len);
	registry_settings_append(&settings->urls, "%.*s%.*s", scheme_len, text, (int)rest_len,
	                         rest);
	if (registry_name_matches(name, NPM_REGISTRY))
		registry_settings_append(&settings->npm_registries, "%.*s%.*s", scheme_len, text,
		                         (int)rest_len, rest);
	return has_query ? len : (size_t)(rest + rest_len - text);
}

/* Append text. Its URLs lose their query and fragment, which a cache would record as well. */
static void filter_urls(struct registry_settings *settings, const char *name, const char *text,
                        struct buf *ret)
{
	const char *const first = text;
	const char *start;

	while ((start = strstr(text, "://")) != NULL) {
		const char *ends;

		while (start > text && isalnum((unsigned char)start[-1]))
			start--;
		ends = start > first && start[-1] == '\'' ? "'" SPACE : "\"" SPACE;
		buf_bytes(ret, text, (size_t)(start - text));
		text = start + filter_url(settings, name, start, strcspn(start, ends), ret);
	}
	buf_bytes(ret, text, strlen(text));
}

/* --- Settings -------------------------------------------------------------------------------- */

static void note_path(struct registry_settings *settings, const char *name, const char *value)
{
	if (value[0] != '/')
		return;
	if (registry_name_matches(name, ANY "cafile"))
		registry_settings_append(&settings->certificates, "%s", value);
	else if (settings->keeps_credentials || registry_name_matches(name, INPUT_PATH))
		registry_settings_append(&settings->readable, "%s", value);
}

/* Write the value that the process gets to the empty buffer ret. Returns false if it gets none. */
static bool filter_setting(struct registry_settings *settings, const char *name, const char *value,
                           struct buf *ret)
{
	const bool is_registry = registry_name_matches(name, REGISTRY);
	const unsigned n_before = settings->n_credentials;

	if (!is_registry && registry_name_matches(name, CREDENTIAL) &&
	    !secret_text_is_common_setting(value)) {
		const bool is_public = registry_name_matches(name, "*@(name|file)");

		note_credential(settings, value, is_public ? 0 : strlen(value));
		if (!settings->keeps_credentials)
			return false;
		buf_bytes(ret, value, strlen(value));
	} else if (is_registry && strstr(value, "://") == NULL && strchr(value, '@') != NULL) {
		/* It is invalid, but without it the public registry would be used. */
		buf_printf(ret, "%s", strrchr(value, '@') + 1);
	} else {
		filter_urls(settings, name, value, ret);
	}
	note_path(settings, name, value);
	/* Without its password, a proxy would only override one in HTTPS_PROXY that works. */
	return settings->keeps_credentials || settings->n_credentials == n_before ||
	       !registry_name_matches(name, "*proxy");
}

void registry_settings_add_variable(struct registry_settings *settings,
                                    const struct upstream_config *config, const char *variable)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	const char *equals = strchr(variable, '=');

	if (equals == NULL || equals[1] == '\0' || registry_name_matches(variable, INVOCATION))
		return;
	if (config->sandbox != NULL && registry_name_matches(variable, LOCATION))
		return;
	if (filter_setting(settings, variable, equals + 1, &value))
		registry_settings_append(&settings->variables, "%.*s=%s", (int)(equals - variable),
		                         variable, buf_text(&value));
}

/* --- npmrc ----------------------------------------------------------------------------------- */

static bool is_in_environment(const struct upstream_config *config, const char *name)
{
	for (size_t i = 0; i < config->n_own_variables; i++) {
		if (text_starts_with(config->env[i], name) && config->env[i][strlen(name)] == '=')
			return true;
	}
	return json_object_get(config->user_templates, name) != NULL;
}

/* Whether a value only refers to a variable that the entry gives its process anyway. */
static bool is_own_reference(const struct upstream_config *config, const char *value)
{
	char name[NAME_MAX];

	if (fnmatch("$[{]+([A-Za-z0-9_])[}]", value, FNM_EXTMATCH) != 0)
		return false;
	(void)snprintf(name, sizeof name, "%.*s", (int)strlen(value) - 3, value + 2);
	return is_in_environment(config, name);
}

/* Return the node's value for the reference NAME or NAME? of npm, or NULL to leave it to npm. */
static const char *find_substitute(struct registry_settings *settings,
                                   const struct upstream_config *config, const char *reference)
{
	char name[NAME_MAX];
	const char *value;

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(reference, "?}"), reference);
	value = is_in_environment(config, name) ? NULL : getenv(name);
	if (value == NULL || !redact_is_secret_name(name))
		return value;
	note_credential(settings, value, strlen(value));
	return settings->keeps_credentials ? value : NULL;
}

static void substitute(struct registry_settings *settings, const struct upstream_config *config,
                       const char *text, struct buf *ret)
{
	if (text_starts_with(text, "~/") && getenv("HOME") != NULL) {
		buf_printf(ret, "%s", getenv("HOME"));
		text++;
	}
	for (bool is_escaped = false; *text != '\0'; text++) {
		const char *end = text[0] == '$' && text[1] == '{' ? strchr(text, '}') : NULL;
		const char *value =
		    end == NULL || is_escaped ? NULL : find_substitute(settings, config, text + 2);

		is_escaped = !is_escaped && *text == '\\';
		if (value == NULL) {
			buf_u8(ret, (uint8_t)*text);
		} else {
			buf_printf(ret, "%s", value);
			text = end;
		}
	}
}

/* Return a key or value of len bytes as a new string, without its blanks, quotes and comment. */
static json_t *parse_ini_word(const char *text, size_t len)
{
	AUTO_BUF word = buf_with_limit(SIZE_MAX);

	for (; len > 0 && strchr(BLANK, text[0]) != NULL; len--)
		text++;
	while (len > 0 && strchr(BLANK, text[len - 1]) != NULL)
		len--;
	if (len >= 2 && text[0] == '\'' && text[len - 1] == '\'')
		return json_stringn_nocheck(text + 1, len - 2);
	if (len >= 2 && text[0] == '"' && text[len - 1] == '"') {
		json_t *parsed = json_loadb(text, len, JSON_DECODE_ANY, NULL);

		return parsed != NULL ? parsed : json_stringn_nocheck(text, len);
	}
	for (size_t i = 0; i < len && strchr(";#", text[i]) == NULL; i++) {
		i += text[i] == '\\' && i + 1 < len && strchr("\\;#", text[i + 1]) != NULL;
		buf_u8(&word, (uint8_t)text[i]);
	}
	while (word.len > 0 && strchr(BLANK, word.base[word.len - 1]) != NULL)
		word.len--;
	return json_string_nocheck(buf_text(&word));
}

static void filter_npmrc_line(struct registry_settings *settings,
                              const struct upstream_config *config, const char *line, size_t len,
                              struct buf *ret)
{
	const size_t key_len = strcspn(line, "=\n");
	json_auto_t *written_key = parse_ini_word(line, key_len);
	json_auto_t *written_value = key_len < len
	                                 ? parse_ini_word(line + key_len + 1, len - key_len - 1)
	                                 : json_string("true");
	json_auto_t *result = NULL;
	AUTO_BUF key = buf_with_limit(SIZE_MAX);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	AUTO_BUF filtered = buf_with_limit(SIZE_MAX);
	char *quoted;

	if (json_string_length(written_key) == 0) /* a comment, which may hold a former token */
		return;
	substitute(settings, config, json_string_value(written_key), &key);
	substitute(settings, config, json_string_value(written_value), &value);
	if (registry_name_matches(buf_text(&key), LOCATION)) {
		(void)json_object_set_new_nocheck(settings->locations, buf_text(&key),
		                                  json_string_nocheck(buf_text(&value)));
		return;
	}
	if (is_own_reference(config, buf_text(&value)))
		buf_bytes(&filtered, value.base, value.len);
	else if (!filter_setting(settings, buf_text(&key), buf_text(&value), &filtered))
		return;
	result = json_string_nocheck(buf_text(&filtered));
	quoted = json_dumps(result, JSON_ENCODE_ANY);
	buf_printf(ret, "%s=%s\n", buf_text(&key), quoted == NULL ? "" : quoted);
	free(quoted);
}

void registry_settings_filter_npmrc(struct registry_settings *settings,
                                    const struct upstream_config *config, const char *text,
                                    struct buf *ret)
{
	json_decref(settings->locations);
	settings->locations = json_object();
	/* The keys after a [section] are not settings. */
	while (*(text += strspn(text, SPACE)) != '\0' && *text != '[') {
		const size_t len = strcspn(text, "\n");

		filter_npmrc_line(settings, config, text, len, ret);
		text += len;
	}
}

/* --- uv.toml --------------------------------------------------------------------------------- */

/* Its only credentials are in URLs. */
void registry_settings_filter_toml(struct registry_settings *settings, const char *text,
                                   struct buf *ret)
{
	while (*text != '\0') {
		char *line = xstrndup(text, strcspn(text, "\n"));
		const char *start = line + strspn(line, BLANK);

		if (*start != '#' &&
		    fnmatch("@(cache-dir|no-cache)*([ \t])=*", start, FNM_EXTMATCH) != 0)
			filter_urls(settings, "", line, ret);
		buf_u8(ret, '\n');
		text += strlen(line);
		text += *text == '\n';
		free(line);
	}
}
