#include "upstream/auth/credentials.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <jansson.h>
#include <openssl/evp.h>

#include "lib/http/io/client.h"
#include "lib/http/io/pool.h"
#include "lib/os/regular_file.h"
#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "upstream/auth/client_certificate.h"

enum { LIFETIME_MAX_S = 366 * 24 * 3600 /* longer lifetimes are treated as unlimited */ };

struct credentials {
	struct http_pool_user user; /* must be first; attached during a token request */
	unsigned refcount;
	struct credentials_config config;   /* owns its strings */
	struct buf token;                   /* empty if there is no token */
	int64_t obtained_ms;                /* when the token was obtained */
	int64_t expires_ms;                 /* when the token expires */
	int64_t renew_ms;                   /* when to start renewing the token */
	char error[CREDENTIALS_REASON_MAX]; /* why the last attempt failed, or "" */

	int64_t polled_ms; /* last check of the token file */
	struct timespec mtime;
	ino_t inode;

	int64_t requested_ms; /* start of the last token request */
	uint64_t request_id;  /* token request in flight, or 0 */
	bool request_done;
	unsigned http_status;
	struct buf response;
	enum credentials_method method;       /* of the latest request */
	enum credentials_method first_method; /* the one that last succeeded */
	char rejection[RPC_REASON_MAX];       /* the most specific one since first_method, or "" */

	char *client_pem;              /* the last usable certificate and key, or NULL */
	int64_t certificate_polled_ms; /* last check of their files */
	char certificate_error[CREDENTIALS_REASON_MAX];
};

/* --- Token file ------------------------------------------------------------------------------ */

static void set_token(struct credentials *credentials, int64_t now_ms, const char *text, size_t len)
{
	while (len > 0 && strchr(" \t\r\n", text[len - 1]) != NULL)
		len--;
	buf_reset(&credentials->token);
	buf_bytes(&credentials->token, text, len);
	credentials->obtained_ms = now_ms;
	credentials->error[0] = '\0';
	if (len > 0 && buf_text(&credentials->token) != NULL &&
	    strlen(buf_text(&credentials->token)) == len &&
	    mcp_header_value_is_safe(buf_text(&credentials->token)))
		return;
	buf_reset(&credentials->token);
	(void)snprintf(credentials->error, sizeof credentials->error,
	               "bearer token is empty or not valid in an HTTP header");
}

/* Reload the token file if it changed: Kubernetes and secret agents rotate tokens before they
 * expire. A blocking read is acceptable because such files are small and normally memory-backed. */
static void poll_token_file(struct credentials *credentials, int64_t now_ms)
{
	const char *path = credentials->config.token_file;
	const char *cause = NULL;
	struct buf text;
	struct stat st;

	if (credentials->polled_ms != 0 && now_ms - credentials->polled_ms < CREDENTIALS_POLL_MS)
		return;
	credentials->polled_ms = now_ms;
	buf_init(&text, CREDENTIALS_TOKEN_MAX);
	if (stat(path, &st) != 0) {
		cause = strerror(errno);
	} else if (credentials->token.len == 0 || credentials->error[0] != '\0' ||
	           st.st_ino != credentials->inode ||
	           memcmp(&st.st_mtim, &credentials->mtime, sizeof credentials->mtime) != 0) {
		credentials->inode = st.st_ino;
		credentials->mtime = st.st_mtim;
		if (regular_file_read(path, &text, &cause) == ST_OK)
			set_token(credentials, now_ms, (const char *)text.base, text.len);
	}
	if (cause != NULL)
		(void)snprintf(credentials->error, sizeof credentials->error, "%s: %s", path,
		               cause);
	buf_close(&text);
}

const char *credentials_check_token_file(struct credentials *credentials, int64_t now_ms)
{
	if (credentials->config.token_file == NULL)
		return NULL;
	poll_token_file(credentials, now_ms);
	return credentials->error[0] == '\0' ? NULL : credentials->error;
}

/* --- Client certificate ---------------------------------------------------------------------- */

const char *credentials_check_certificate(struct credentials *credentials, int64_t now_ms)
{
	const struct credentials_config *config = &credentials->config;

	if (config->cert_file == NULL)
		return NULL;
	if (now_ms - credentials->certificate_polled_ms >= CREDENTIALS_POLL_MS) {
		credentials->certificate_polled_ms = now_ms;
		(void)client_certificate_load(
		    config->cert_file, config->key_file, &credentials->client_pem,
		    credentials->certificate_error, sizeof credentials->certificate_error);
	}
	return credentials->client_pem == NULL ? credentials->certificate_error : NULL;
}

const char *credentials_client_pem(const struct credentials *credentials)
{
	return credentials->client_pem;
}

/* --- OAuth client credentials grant ---------------------------------------------------------- */

static const char unreserved[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";

static void append_percent_encoded(struct buf *b, const char *text)
{
	for (; *text != '\0'; text++) {
		if (strchr(unreserved, *text) != NULL)
			buf_u8(b, (uint8_t)*text);
		else
			buf_printf(b, "%%%02X", (unsigned char)*text);
	}
}

static void append_field(struct buf *form, const char *name, const char *value)
{
	if (value == NULL)
		return;
	buf_u8(form, '&');
	append_percent_encoded(form, name);
	buf_u8(form, '=');
	append_percent_encoded(form, value);
}

static void append_basic_header(struct buf *headers, const struct credentials_config *config,
                                bool form_encoded)
{
	struct buf pair;

	buf_init(&pair, SIZE_MAX);
	if (form_encoded) {
		append_percent_encoded(&pair, config->client_id);
		buf_u8(&pair, ':');
		append_percent_encoded(&pair, config->client_secret);
	} else {
		buf_printf(&pair, "%s:%s", config->client_id, config->client_secret);
	}
	buf_printf(headers, "Authorization: Basic ");
	for (size_t at = 0; at < pair.len; at += 3) {
		unsigned char digits[5];

		(void)EVP_EncodeBlock(digits, pair.base + at,
		                      pair.len - at < 3 ? (int)(pair.len - at) : 3);
		buf_bytes(headers, digits, 4);
	}
	buf_u8(headers, '\n');
	buf_close(&pair);
}

void credentials_encode_token_request(const struct credentials_config *config,
                                      enum credentials_method method, struct buf *headers,
                                      struct buf *form)
{
	const char *name;
	json_t *value;

	buf_printf(headers,
	           "Content-Type: application/x-www-form-urlencoded\nAccept: application/json\n");
	buf_printf(form, "grant_type=client_credentials");
	if (method == CREDENTIALS_IN_BODY) {
		append_field(form, "client_id", config->client_id);
		append_field(form, "client_secret", config->client_secret);
	} else {
		append_basic_header(headers, config, method == CREDENTIALS_BASIC);
	}
	json_object_foreach (config->parameters, name, value)
		append_field(form, name, json_string_value(value));
}

/* Return how many of the methods, from the first, produce different requests. */
static unsigned count_methods(const struct credentials_config *config)
{
	if (config->client_secret == NULL)
		return 1;
	return config->client_id[strspn(config->client_id, unreserved)] == '\0' &&
	               config->client_secret[strspn(config->client_secret, unreserved)] == '\0'
	           ? CREDENTIALS_BASIC_UNENCODED
	           : CREDENTIALS_METHOD_COUNT;
}

static void on_headers(struct http_pool_user *user, uint64_t request_id,
                       const struct http_client_head *headers)
{
	struct credentials *credentials = (struct credentials *)user;

	(void)request_id;
	credentials->http_status = headers->code;
}

static void on_body(struct http_pool_user *user, uint64_t request_id, const void *bytes, size_t len)
{
	struct credentials *credentials = (struct credentials *)user;

	(void)request_id;
	buf_bytes(&credentials->response, bytes, len);
}

static void set_oauth_error(struct credentials *credentials, const char *reason)
{
	(void)snprintf(credentials->error, sizeof credentials->error,
	               "OAuth token request failed: %s", reason);
}

/* Compute the expiry and renewal times. With a lifetime of 0 seconds, the token is used until the
 * upstream rejects it. */
static void set_expiry(struct credentials *credentials, int64_t now_ms, double seconds)
{
	const int64_t lifetime_ms =
	    seconds > 0 && seconds < LIFETIME_MAX_S ? (int64_t)(seconds * 1000) : 0;
	const int64_t margin_ms = lifetime_ms / 4 < CREDENTIALS_RENEW_MARGIN_MS
	                              ? lifetime_ms / 4
	                              : CREDENTIALS_RENEW_MARGIN_MS;

	credentials->expires_ms = lifetime_ms == 0 ? INT64_MAX : now_ms + lifetime_ms;
	credentials->renew_ms = lifetime_ms == 0 ? INT64_MAX : credentials->expires_ms - margin_ms;
}

/* Only the error code is reported, because the other error fields may be sensitive. error may be
 * NULL. A later method's rejection matters only if it shows that the client was authenticated. */
static void record_rejection(struct credentials *credentials, const char *error)
{
	/* Long text is omitted, because a truncated secret would not be redacted. */
	const bool quoted = error != NULL && strlen(error) <= 100;

	if (credentials->rejection[0] == '\0' ||
	    (quoted && fnmatch("@(invalid_@(scope|target|resource)|access_denied)", error,
	                       FNM_EXTMATCH) == 0))
		(void)snprintf(credentials->rejection, sizeof credentials->rejection,
		               "HTTP %u%s%.100s", credentials->http_status, quoted ? ": " : "",
		               quoted ? error : "");
}

/* Parse a token response (RFC 6749, 5.1 and 5.2). Returns false if it has no token. */
static bool parse_token_response(struct credentials *credentials, int64_t now_ms)
{
	char reason[RPC_REASON_MAX];
	json_t *root = rpc_parse(credentials->response.base, credentials->response.len, reason);
	const json_t *token = json_object_get(root, "access_token");
	const json_t *expires_in = json_object_get(root, "expires_in");
	const bool issued = json_is_string(token);

	if (issued) {
		set_token(credentials, now_ms, json_string_value(token), json_string_length(token));
		/* Microsoft's v1 endpoints, among others, send a string. */
		set_expiry(credentials, now_ms,
		           json_is_string(expires_in) ? strtod(json_string_value(expires_in), NULL)
		                                      : json_number_value(expires_in));
		credentials->first_method = credentials->method;
	} else {
		record_rejection(credentials, json_string_value(json_object_get(root, "error")));
	}
	json_decref(root);
	return issued;
}

static void on_complete(struct http_pool_user *user, uint64_t request_id, const char *failure,
                        bool sent)
{
	struct credentials *credentials = (struct credentials *)user;

	(void)request_id;
	(void)sent;
	credentials->request_done = true;
	if (failure != NULL)
		set_oauth_error(credentials, failure);
}

/* Nothing to do: transports waiting for the token poll again on their next tick. */
static void on_process(struct http_pool_user *user)
{
	(void)user;
}

static void request_token(struct credentials *credentials, struct http_pool *pool, int64_t now_ms)
{
	static const struct http_pool_user_ops ops = {on_headers, on_body, on_complete, on_process};
	struct http_client_request req = {
	    .method = "POST",
	    .url = credentials->config.token_url,
	    .timeout_ms = CREDENTIALS_TIMEOUT_MS,
	    .client_pem = credentials->client_pem,
	};
	struct buf headers;
	struct buf form;

	credentials->request_id = http_pool_attach(pool, &credentials->user, &ops) + 1;
	credentials->requested_ms = now_ms;
	credentials->request_done = false;
	credentials->http_status = 0;
	credentials->error[0] = '\0';
	buf_reset(&credentials->response);
	buf_init(&form, SIZE_MAX);
	buf_init(&headers, SIZE_MAX);
	credentials_encode_token_request(&credentials->config, credentials->method, &headers,
	                                 &form);
	req.id = credentials->request_id;
	req.headers = buf_text(&headers);
	req.body = buf_view(&form);
	if (req.headers == NULL)
		on_complete(&credentials->user, req.id, status_text(ST_NOMEM), false);
	else
		http_pool_send(&credentials->user, &req);
	buf_close(&headers);
	buf_close(&form);
}

/* Endpoints reject an unsupported method with all kinds of statuses and error codes, so any
 * rejection leads to the next method, unless the endpoint is overloaded. */
static void try_next_method(struct credentials *credentials, struct http_pool *pool, int64_t now_ms)
{
	credentials->method = (enum credentials_method)((credentials->method + 1U) %
	                                                count_methods(&credentials->config));
	if (credentials->method == credentials->first_method || credentials->http_status == 429 ||
	    credentials->http_status > 501)
		set_oauth_error(credentials, credentials->rejection);
	else
		request_token(credentials, pool, now_ms);
}

static void poll_oauth_token(struct credentials *credentials, struct http_pool *pool,
                             int64_t now_ms)
{
	if (credentials->request_id != 0 && credentials->request_done) {
		credentials_cancel_request(credentials);
		if (credentials->error[0] == '\0' && !parse_token_response(credentials, now_ms))
			try_next_method(credentials, pool, now_ms);
	} else if (credentials->request_id == 0 &&
	           (credentials->token.len == 0 || now_ms >= credentials->renew_ms) &&
	           now_ms - credentials->requested_ms >= CREDENTIALS_RETRY_MS) {
		credentials->method = credentials->first_method;
		credentials->rejection[0] = '\0';
		request_token(credentials, pool, now_ms);
	}
	if (now_ms >= credentials->expires_ms)
		buf_reset(&credentials->token);
}

/* --- Public interface ------------------------------------------------------------------------ */

enum status credentials_append_headers(struct credentials *credentials, struct http_pool *pool,
                                       int64_t now_ms, struct buf *b,
                                       char ret_reason[CREDENTIALS_REASON_MAX])
{
	const char *problem = credentials_check_certificate(credentials, now_ms);

	if (problem != NULL) {
		(void)snprintf(ret_reason, CREDENTIALS_REASON_MAX, "%s", problem);
		return ST_REFUSED;
	}
	if (credentials->config.token_file != NULL)
		poll_token_file(credentials, now_ms);
	else if (credentials->config.token_url != NULL)
		poll_oauth_token(credentials, pool, now_ms);
	if (credentials->config.headers != NULL)
		buf_printf(b, "%s", credentials->config.headers);
	if (credentials->config.token_file == NULL && credentials->config.token_url == NULL)
		return buf_status(b);
	if (credentials->token.len > 0) {
		buf_printf(b, "Authorization: Bearer %s\n", buf_text(&credentials->token));
		return buf_status(b);
	}
	if (credentials->error[0] == '\0')
		return ST_AGAIN;
	(void)snprintf(ret_reason, CREDENTIALS_REASON_MAX, "%s", credentials->error);
	return ST_REFUSED;
}

void credentials_invalidate(struct credentials *credentials, int64_t now_ms)
{
	if (credentials->token.len == 0 || now_ms - credentials->obtained_ms < CREDENTIALS_RETRY_MS)
		return;
	buf_reset(&credentials->token);
	credentials->polled_ms = 0;
}

void credentials_cancel_request(struct credentials *credentials)
{
	if (credentials == NULL || credentials->request_id == 0)
		return;
	http_pool_detach(&credentials->user);
	credentials->request_id = 0;
}

struct credentials_config *credentials_config(struct credentials *credentials)
{
	return &credentials->config;
}

struct credentials *credentials_new(void)
{
	struct credentials *credentials = calloc(1, sizeof *credentials);

	if (credentials == NULL)
		return NULL;
	credentials->refcount = 1;
	credentials->requested_ms = -CREDENTIALS_RETRY_MS;
	credentials->certificate_polled_ms = -CREDENTIALS_POLL_MS;
	buf_init(&credentials->token, CREDENTIALS_TOKEN_MAX);
	buf_init(&credentials->response, CREDENTIALS_TOKEN_MAX);
	return credentials;
}

struct credentials *credentials_ref(struct credentials *credentials)
{
	credentials->refcount++;
	return credentials;
}

void credentials_unref(struct credentials *credentials)
{
	if (credentials == NULL || --credentials->refcount > 0)
		return;
	credentials_cancel_request(credentials);
	free(credentials->config.headers);
	free(credentials->config.token_file);
	free(credentials->config.token_url);
	free(credentials->config.client_id);
	free(credentials->config.client_secret);
	json_decref(credentials->config.parameters);
	free(credentials->config.cert_file);
	free(credentials->config.key_file);
	free(credentials->client_pem);
	buf_close(&credentials->token);
	buf_close(&credentials->response);
	free(credentials);
}
