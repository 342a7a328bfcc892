/* Configuration of HTTP upstreams: URL, transport type and credentials. */
#include <stdlib.h>
#include <string.h>

#include "mcp/headers.h"
#include "mcp/server_url.h"
#include "upstream/credentials.h"
#include "upstream/internal.h"

const char *server_url(const json_t *entry)
{
	static const char *const names[] = {"url", "serverUrl", "httpUrl"};
	const char *url = NULL;

	for (size_t i = 0; i < sizeof names / sizeof names[0] && url == NULL; i++)
		url = json_string_value(json_object_get(entry, names[i]));
	return json_object_get(entry, "command") == NULL ? url : NULL;
}

/* Map "type" ("sse", "http", "streamable-http", "streamableHttp", ...) to a transport. If it is
 * missing or unrecognized, the transport is detected by probing the server. */
static enum mcp_http_kind kind_of(const json_t *entry)
{
	const char *type = json_string_value(json_object_get(entry, "type"));

	if (type == NULL)
		return MCP_HTTP_ANY;
	return strcmp(type, "sse") == 0               ? MCP_HTTP_EVENTS
	       : strcmp(type, "http") == 0            ? MCP_HTTP_STREAMABLE
	       : strncmp(type, "streamable", 10) == 0 ? MCP_HTTP_STREAMABLE
	                                              : MCP_HTTP_ANY;
}

/* Read an optional string and expand its variables. The caller frees *ret, which is left unchanged
 * if the key is missing. */
static enum status read_text(const json_t *from, const char *name, bool expands, char **ret,
                             char *why)
{
	const json_t *value = json_object_get(from, name);

	if (value == NULL)
		return ST_OK;
	if (!json_is_string(value))
		return servers_wrong(why, "it must be a text: ", name);
	*ret = servers_expand(json_string_value(value), expands, why);
	return *ret != NULL ? ST_OK : why[0] == '\0' ? ST_NOMEM : ST_INVALID;
}

/* Validate and append one header. Errors omit the value, because it may be a secret. */
static enum status put_header(struct buf *b, json_t *headers, const char *name, bool expands,
                              char *why)
{
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	                              "0123456789!#$%&'*+-.^_`|~"; /* RFC 9110, 5.6.2 */
	char *value = NULL;
	enum status st = read_text(headers, name, expands, &value, why);

	if (st == ST_OK &&
	    (name[0] == '\0' || name[strspn(name, letters)] != '\0' || !head_is_plain(value)))
		st = servers_wrong(why, "it has a place in no request, the header ", name);
	if (st == ST_OK)
		buf_printf(b, "%s: %s\n", name, value);
	free(value);
	return st;
}

static enum status read_headers(json_t *headers, bool expands, char **ret, char *why)
{
	enum status st = ST_OK;
	const char *name;
	json_t *value;
	struct buf b;

	if (headers == NULL)
		return ST_OK;
	if (!json_is_object(headers))
		return servers_wrong(why, "headers must be an object", "");
	buf_init(&b, SIZE_MAX);
	json_object_foreach (headers, name, value) {
		if (st == ST_OK)
			st = put_header(&b, headers, name, expands, why);
	}
	if (st == ST_OK)
		*ret = buf_text(&b) == NULL ? NULL : strdup(buf_text(&b));
	buf_close(&b);
	return st != ST_OK ? st : *ret == NULL ? ST_NOMEM : ST_OK;
}

/* Read the OAuth client credentials. Desktop clients also use "oauth" for browser login, so an
 * object without tokenUrl is ignored with a warning. */
static enum status read_oauth(const struct server *s, const json_t *oauth, bool expands, char *why)
{
	struct credentials_config *config = credentials_config(s->credentials);
	const struct {
		const char *name;
		char **ret;
	} texts[] = {
	    {"tokenUrl", &config->token_url},         {"clientId", &config->client_id},
	    {"clientSecret", &config->client_secret}, {"scope", &config->scope},
	    {"resource", &config->resource},
	};
	enum status st = ST_OK;

	if (oauth == NULL)
		return ST_OK;
	if (json_object_get(oauth, "tokenUrl") == NULL) {
		server_log(s, SERVERS_WARNING,
		           "oauth is passed over: nobody can log in here, and for a token of its "
		           "own it needs tokenUrl, clientId and clientSecret");
		return ST_OK;
	}
	for (size_t i = 0; i < sizeof texts / sizeof texts[0] && st == ST_OK; i++)
		st = read_text(oauth, texts[i].name, expands, texts[i].ret, why);
	if (st == ST_OK && (config->client_id == NULL || config->client_secret == NULL ||
	                    url_origin_length(config->token_url) == 0))
		return servers_wrong(
		    why, "oauth needs tokenUrl, a URL, with clientId and clientSecret", "");
	return st;
}

enum status server_read_url(struct server *s, const json_t *entry, bool expands, char *why)
{
	struct credentials_config *config;
	enum status st;

	s->credentials = credentials_new();
	s->url = servers_expand(server_url(entry), expands, why);
	if (s->credentials == NULL || s->url == NULL)
		return why[0] == '\0' ? ST_NOMEM : ST_INVALID;
	if (url_origin_length(s->url) == 0)
		return servers_wrong(why, "url must begin with http:// or https://, and a host",
		                     "");
	s->kind = kind_of(entry);
	config = credentials_config(s->credentials);
	st = read_headers(json_object_get(entry, "headers"), expands, &config->headers, why);
	if (st == ST_OK)
		st = read_text(entry, "tokenFile", expands, &config->token_file, why);
	if (st == ST_OK)
		st = read_oauth(s, json_object_get(entry, "oauth"), expands, why);
	if (st == ST_OK && config->token_file != NULL && config->token_url != NULL)
		return servers_wrong(why, "it can have tokenFile or oauth, not both", "");
	return st;
}
