/* Authentication and access control for the MCP endpoint.
 *
 * A web page can send requests to the machine that its browser runs on, and can read the responses
 * by pointing its own domain at 127.0.0.1 (DNS rebinding). The Host and Origin headers are
 * therefore validated (MCP 2025-11-25, Transports, "Security Warning"). */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/evp.h>

#include "gateway/internal.h"

enum { PASSWORD_MAX = 1024 }; /* bytes of decoded "user:password" */

const struct http_field mcp_fields[] = {
    {"Access-Control-Allow-Origin", "*"}, /* Origin is validated separately */
    {"Access-Control-Expose-Headers", "Mcp-Session-Id"},
    {"X-Accel-Buffering", "no"}, /* stop nginx from buffering SSE events */
    {NULL, NULL},
};

/* Return the host part of "name", "name:port" or "[address]:port". */
static struct http_text host_name(const struct http_text *host)
{
	const char *colon = memrchr(host->at, ':', host->len);
	const char *bracket = memrchr(host->at, ']', host->len);

	if (colon == NULL || (bracket != NULL && colon < bracket))
		return *host;
	return (struct http_text){host->at, (size_t)(colon - host->at)};
}

/* Return whether name is a numeric address in 127.0.0.0/8, which DNS cannot rebind. */
static bool is_loopback(const struct http_text *name)
{
	for (size_t i = 0; i < name->len; i++) {
		if (name->at[i] != '.' && (name->at[i] < '0' || name->at[i] > '9'))
			return false;
	}
	return name->len > 4 && memcmp(name->at, "127.", 4) == 0;
}

static bool is_known(const struct mcp *m, const struct http_text *host)
{
	static const char *const here[] = {"localhost", "[::1]"};
	const struct http_text name = host_name(host);
	const struct http_text hosts = {m->config.hosts, strlen(m->config.hosts)};
	char word[256] = "";

	if (is_loopback(&name))
		return true;
	for (size_t i = 0; i < sizeof here / sizeof here[0]; i++) {
		if (http_text_like(&name, here[i]))
			return true;
	}
	if (name.len == 0 || name.len >= sizeof word)
		return false;
	memcpy(word, name.at, name.len);
	return http_list_holds(&hosts, word);
}

/* Return whether origin, of the form scheme://host[:port], names an allowed host. */
static bool is_known_origin(const struct mcp *m, const struct http_text *origin)
{
	const char *slashes = memmem(origin->at, origin->len, "://", 3);
	struct http_text host;

	if (slashes == NULL)
		return false;
	host.at = slashes + 3;
	host.len = (size_t)(origin->at + origin->len - host.at);
	return is_known(m, &host);
}

/* Compare a presented credential with the secret without revealing through timing how many bytes
 * match. */
static bool is_same(const char *secret, const char *shown, size_t len)
{
	const size_t wanted = strlen(secret);
	unsigned char differs = wanted != len;

	for (size_t i = 0; i < len; i++)
		differs |= (unsigned char)((unsigned char)shown[i] ^
		                           (unsigned char)secret[wanted == 0 ? 0 : i % wanted]);
	return differs == 0;
}

/* Return the credentials that follow scheme in the Authorization header, or an empty string if the
 * header is missing or uses another scheme. */
static struct http_text credentials(const struct http_head *head, const char *scheme)
{
	const struct http_text *shown = http_header(head, "authorization");
	const size_t len = strlen(scheme);

	if (shown == NULL || shown->len <= len || strncasecmp(shown->at, scheme, len) != 0)
		return (struct http_text){"", 0};
	return (struct http_text){shown->at + len, shown->len - len};
}

/* Return whether the HTTP Basic password (RFC 7617) equals the token. The user name is ignored. */
static bool has_password(const struct mcp *m, const struct http_head *head)
{
	const struct http_text shown = credentials(head, "Basic ");
	unsigned char plain[PASSWORD_MAX];
	const unsigned char *colon;
	int len;

	if (shown.len == 0 || shown.len / 4 * 3 > sizeof plain)
		return false;
	len = EVP_DecodeBlock(plain, (const unsigned char *)shown.at, (int)shown.len);
	/* EVP_DecodeBlock() includes the padding in the length. */
	for (size_t i = shown.len; len > 0 && i > 0 && shown.at[i - 1] == '='; i--)
		len--;
	colon = len <= 0 ? NULL : memchr(plain, ':', (size_t)len);
	return colon != NULL &&
	       is_same(m->config.token, (const char *)colon + 1, (size_t)(plain + len - colon - 1));
}

static bool has_token(const struct mcp *m, const struct http_head *head)
{
	const struct http_text shown = credentials(head, "Bearer ");

	return shown.len > 0 && is_same(m->config.token, shown.at, shown.len);
}

static void ask_for_token(struct mcp *m, uint64_t connection)
{
	static const char text[] = "This service wants a token: Authorization: Bearer TOKEN\n";
	static const struct http_field fields[] = {
	    {"WWW-Authenticate", "Bearer"},
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Expose-Headers", "WWW-Authenticate"},
	    {NULL, NULL},
	};
	struct http_answer a = {.code = 401,
	                        .type = "text/plain; charset=utf-8",
	                        .fields = fields,
	                        .body = text,
	                        .len = sizeof text - 1};

	frontend_answer(m->frontend, connection, &a);
}

/* The origin has already been checked. The requested headers are echoed because tools define their
 * own Mcp-Param-* names, and the wildcard does not cover Authorization (Fetch, "CORS protocol"). */
static void answer_preflight(struct mcp *m, uint64_t connection, const struct http_head *head)
{
	const struct http_text *requested = http_header(head, "access-control-request-headers");
	char allowed[HTTP_HEAD_MAX] = "";
	const struct http_field fields[] = {
	    {"Access-Control-Allow-Origin", "*"},
	    {"Access-Control-Allow-Methods", "GET, POST, DELETE"},
	    {"Access-Control-Allow-Headers", allowed},
	    {"Access-Control-Max-Age", "86400"},
	    {NULL, NULL},
	};
	struct http_answer a = {.code = 204, .fields = fields};

	if (requested != NULL)
		(void)snprintf(allowed, sizeof allowed, "%.*s", (int)requested->len, requested->at);
	frontend_answer(m->frontend, connection, &a);
}

enum mcp_entry mcp_entry(const struct mcp *m, uint64_t connection, const struct http_head *head,
                         bool browser)
{
	const struct http_text *origin = http_header(head, "origin");
	const struct http_text *host = http_header(head, "host");
	const bool local = frontend_is_local(m->frontend, connection);
	const bool named = m->config.hosts[0] != '\0';

	if (!local && !m->config.open && m->config.token[0] == '\0')
		return ENTRY_FOREIGN;
	if ((origin != NULL && !is_known_origin(m, origin)) ||
	    ((local || named) && host != NULL && !is_known(m, host)))
		return ENTRY_MISNAMED;
	if (m->config.token[0] == '\0')
		return ENTRY_OPEN;
	return has_token(m, head) || (browser && has_password(m, head)) ? ENTRY_KNOWN
	                                                                : ENTRY_UNKNOWN;
}

bool mcp_guard(struct mcp *m, uint64_t connection, const struct http_head *head,
               char ret_principal[MCP_PRINCIPAL_MAX])
{
	const enum mcp_entry entry = mcp_entry(m, connection, head, false);

	(void)snprintf(ret_principal, MCP_PRINCIPAL_MAX, "%s", MCP_ANONYMOUS);
	if (entry == ENTRY_FOREIGN) {
		mcp_refuse(m, connection, 403, NULL, RPC_REFUSED,
		           "only clients that come to localhost may do so, until mcp_token names a "
		           "secret that they show, or mcp_open is true");
		return false;
	}
	if (entry == ENTRY_MISNAMED) {
		mcp_refuse(
		    m, connection, 403, NULL, RPC_REFUSED,
		    "the Host or Origin is not one of this service: mcp_hosts names more than "
		    "localhost");
		return false;
	}
	if (head->verb == VERB_OPTIONS) {
		answer_preflight(m, connection, head);
		return false;
	}
	if (entry == ENTRY_UNKNOWN) {
		ask_for_token(m, connection);
		return false;
	}
	if (entry == ENTRY_KNOWN)
		(void)snprintf(ret_principal, MCP_PRINCIPAL_MAX, "token");
	return true;
}
