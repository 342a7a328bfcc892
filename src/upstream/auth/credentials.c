#include "upstream/auth/credentials.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "auth/oauth_client/token_request.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/http/io/fetch.h"
#include "lib/os/path_io.h"
#include "lib/os/text_file.h"
#include "mcp/headers.h"
#include "upstream/auth/client_certificate.h"
#include "upstream/auth/token_response.h"

struct credentials {
	unsigned refcount;
	struct credentials_config config;   /* owns its strings */
	struct buf token;                   /* empty if there is no token */
	int64_t obtained_ms;                /* when the token was obtained */
	int64_t expires_ms;                 /* when the token expires */
	int64_t renew_ms;                   /* when to start renewing the token */
	char error[CREDENTIALS_REASON_MAX]; /* why the last attempt failed, or "" */

	int64_t polled_ms;           /* last check of the token file */
	int64_t next_forced_poll_ms; /* limits the checks that rejections cause */
	bool was_polled;             /* a check has finished, so any further read is a reload */
	struct timespec mtime;
	ino_t inode;

	int64_t next_request_ms; /* the earliest start of the next token request */
	enum { TOKEN_IDLE, TOKEN_REQUESTED, TOKEN_ANSWERED } state;
	struct oauth_request request;
	struct http_fetch fetch;
	enum oauth_method first_method; /* the one that last succeeded */
	struct oauth_error rejection;   /* the most specific one since first_method */
	struct oauth_health health;

	char *client_pem;              /* the last usable certificate and key, or NULL */
	int64_t certificate_polled_ms; /* last check of their files */
	char certificate_error[CREDENTIALS_REASON_MAX];
};

static const char *as_written(const struct credentials *credentials, const char *path)
{
	const char *written = json_string_value(json_object_get(credentials->config.written, path));

	return written != NULL ? written : path;
}

/* --- Token file ------------------------------------------------------------------------------ */

/* An invalid token leaves the previous one in use. */
static void set_token(struct credentials *credentials, int64_t now_ms, const char *text, size_t len)
{
	AUTO_BUF token = buf_with_limit(CREDENTIALS_TOKEN_MAX);

	while (len > 0 && strchr(" \t\r\n", text[len - 1]) != NULL)
		len--;
	buf_bytes(&token, text, len);
	if (len == 0 || buf_text(&token) == NULL || strlen(buf_text(&token)) != len ||
	    !mcp_header_value_is_safe(buf_text(&token))) {
		(void)snprintf(credentials->error, sizeof credentials->error,
		               "bearer token is empty or not valid in an HTTP header");
		return;
	}
	buf_reset(&credentials->token);
	buf_bytes(&credentials->token, text, len);
	credentials->obtained_ms = now_ms;
	credentials->error[0] = '\0';
}

/* Reload the token file if it changed: Kubernetes and secret agents rotate tokens before they
 * expire. While the file hangs, the last token stays in use. */
static void poll_token_file(struct credentials *credentials, int64_t now_ms)
{
	const char *path = credentials->config.token_file;
	const char *cause = NULL;
	AUTO_BUF text = buf_with_limit(CREDENTIALS_TOKEN_MAX);
	const uint64_t timeouts = path_io_history()->timeouts;
	const uint64_t delays = path_io_history()->delays;
	struct stat st;
	int error;

	if (credentials->polled_ms != 0 && now_ms - credentials->polled_ms < CREDENTIALS_POLL_MS)
		return;
	credentials->polled_ms = now_ms;
	error = path_io_stat(path, &st);
	if (error != 0) {
		cause = path_io_strerror(path, error);
	} else if (credentials->token.len == 0 || credentials->error[0] != '\0' ||
	           st.st_ino != credentials->inode ||
	           memcmp(&st.st_mtim, &credentials->mtime, sizeof credentials->mtime) != 0) {
		credentials->inode = st.st_ino;
		credentials->mtime = st.st_mtim;
		if (credentials->was_polled && credentials->config.check_reload != NULL)
			cause = credentials->config.check_reload(credentials->config.set, path);
		if (cause == NULL && text_file_read(path, &text, &cause) == ST_OK)
			set_token(credentials, now_ms, (const char *)text.base, text.len);
	}
	if (path_io_history()->delays != delays) /* the token may be older than st */
		credentials->inode = 0;
	if (path_io_history()->timeouts == timeouts)
		credentials->was_polled = true;
	else if (credentials->token.len > 0)
		return;
	if (buf_status(&text) == ST_LIMIT)
		cause = "the token exceeds 64 KiB";
	if (cause != NULL)
		(void)snprintf(credentials->error, sizeof credentials->error, "%s: %s",
		               as_written(credentials, path), cause);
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
		bool key_failed = false;
		const char *cause = client_certificate_load(config->cert_file, config->key_file,
		                                            &credentials->client_pem, &key_failed);

		credentials->certificate_polled_ms = now_ms;
		if (cause != NULL)
			(void)snprintf(credentials->certificate_error,
			               sizeof credentials->certificate_error, "\"%s\": %.300s: %s",
			               key_failed ? "clientKeyFile" : "clientCertFile",
			               as_written(credentials, key_failed ? config->key_file
			                                                  : config->cert_file),
			               cause);
	}
	return credentials->client_pem == NULL ? credentials->certificate_error : NULL;
}

const char *credentials_client_pem(const struct credentials *credentials)
{
	return credentials->client_pem;
}

/* --- OAuth client credentials grant ---------------------------------------------------------- */

/* Transports that wait for the token poll again on their next tick. */
static void on_token_response(struct http_fetch *fetch)
{
	CONTAINER_OF(fetch, struct credentials, fetch)->state = TOKEN_ANSWERED;
}

static bool encode_token_request(struct credentials *credentials)
{
	const json_t *options = credentials->config.oauth;
	struct oauth_credentials client = {.client_id = json_opt_str(options, "clientId"),
	                                   .secret = json_opt_str(options, "clientSecret"),
	                                   .method = credentials->first_method,
	                                   .allows_any_method =
	                                       json_opt_str(options, "authMethod") == NULL};

	if (client.method == OAUTH_SECRET_POST &&
	    oauth_lists(options, "authMethod", "client_secret_basic"))
		client.method = OAUTH_SECRET_BASIC;
	return oauth_request_encode(&credentials->request, &client,
	                            json_pack("{s:s, s:s*}", "grant_type", "client_credentials",
	                                      "scope", json_opt_str(options, "scope")),
	                            options);
}

static void request_token(struct credentials *credentials, struct http_pool *pool, int64_t now_ms)
{
	const json_t *options = credentials->config.oauth;
	const bool is_encoded = credentials->request.is_retry || encode_token_request(credentials);
	const struct http_client_request request = {.method = "POST",
	                                            .url = json_opt_str(options, "tokenUrl"),
	                                            .headers =
	                                                buf_text(&credentials->request.headers),
	                                            .body = buf_view(&credentials->request.body),
	                                            .timeout_ms = CREDENTIALS_TIMEOUT_MS,
	                                            .client_pem = credentials->client_pem};

	credentials->next_request_ms = now_ms + CREDENTIALS_RETRY_MS;
	credentials->error[0] = '\0';
	if (is_encoded && http_fetch_start(&credentials->fetch, pool, &request, OAUTH_DOCUMENT_MAX,
	                                   on_token_response) == ST_OK) {
		credentials->state = TOKEN_REQUESTED;
		return;
	}
	credentials_cancel_request(credentials);
	(void)snprintf(credentials->error, sizeof credentials->error, "%s", status_text(ST_NOMEM));
}

/* A token without a lifetime is used until the upstream rejects it. */
static void accept_token(struct credentials *credentials, const struct oauth_response *response,
                         int64_t now_ms)
{
	const bool expires = response->lifetime_ms > 0;

	buf_reset(&credentials->token); /* the new lifetime is not that of the previous token */
	set_token(credentials, now_ms, response->access_token, strlen(response->access_token));
	credentials->expires_ms = expires ? now_ms + response->lifetime_ms : INT64_MAX;
	credentials->renew_ms = expires ? now_ms + response->renew_after_ms : INT64_MAX;
	credentials->first_method = credentials->request.method;
	credentials->health.request_problem[0] = '\0';
}

/* Endpoints reject an unsupported method with all kinds of statuses and error codes, so any
 * rejection leads to the next method, unless the endpoint is overloaded. A later method's rejection
 * matters only if it shows that the client was authenticated. */
static void read_token_response(struct credentials *credentials, struct http_pool *pool,
                                int64_t now_ms)
{
	const struct http_fetch *fetch = &credentials->fetch;
	const bool is_outage = fetch->failure[0] != '\0' || fetch->code == 429 || fetch->code > 501;
	const struct oauth_response response =
	    oauth_response_of_fetch(&credentials->request, fetch);

	if (response.outcome == OAUTH_ISSUED) {
		accept_token(credentials, &response, now_ms);
		json_decref(response.tokens);
		credentials_cancel_request(credentials);
		return;
	}
	if (now_ms + response.wait_ms > credentials->next_request_ms)
		credentials->next_request_ms = now_ms + response.wait_ms;
	if (!credentials->request.is_retry || response.wait_ms > 0 ||
	    fnmatch("@(invalid_@(scope|target|resource)|access_denied)", response.error.code,
	            FNM_EXTMATCH) == 0)
		credentials->rejection = response.error;
	if (!is_outage && response.wait_ms == 0 &&
	    oauth_request_next_method(&credentials->request)) {
		request_token(credentials, pool, now_ms);
		return;
	}
	credentials_cancel_request(credentials);
	(void)snprintf(credentials->error, sizeof credentials->error,
	               "OAuth token request failed: %s", credentials->rejection.summary);
	(void)snprintf(credentials->health.request_problem, OAUTH_PROBLEM_SIZE,
	               "the token request failed: %s", credentials->rejection.detail);
}

static void poll_oauth_token(struct credentials *credentials, struct http_pool *pool,
                             int64_t now_ms)
{
	if (credentials->state == TOKEN_ANSWERED) {
		read_token_response(credentials, pool, now_ms);
	} else if (credentials->state == TOKEN_IDLE &&
	           (credentials->token.len == 0 || now_ms >= credentials->renew_ms) &&
	           now_ms >= credentials->next_request_ms) {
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
	else if (credentials->config.oauth != NULL)
		poll_oauth_token(credentials, pool, now_ms);
	if (credentials->config.headers != NULL)
		buf_printf(b, "%s", credentials->config.headers);
	if (credentials->config.token_file == NULL && credentials->config.oauth == NULL)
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
	enum { FORCED_POLL_INTERVAL_MS = 100 };

	if (credentials->config.token_file == NULL) {
		if (now_ms - credentials->obtained_ms >= CREDENTIALS_RETRY_MS)
			buf_reset(&credentials->token);
	} else if (now_ms >= credentials->next_forced_poll_ms) {
		credentials->next_forced_poll_ms = now_ms + FORCED_POLL_INTERVAL_MS;
		credentials->polled_ms = 0;
		credentials->inode = 0;
	}
}

void credentials_cancel_request(struct credentials *credentials)
{
	if (credentials == NULL)
		return;
	http_fetch_close(&credentials->fetch);
	oauth_request_close(&credentials->request);
	credentials->state = TOKEN_IDLE;
}

struct oauth_health *credentials_oauth_health(struct credentials *credentials)
{
	return &credentials->health;
}

struct credentials_config *credentials_config(struct credentials *credentials)
{
	return &credentials->config;
}

struct credentials *credentials_new(void)
{
	struct credentials *credentials = xcalloc(1, sizeof *credentials);

	credentials->refcount = 1;
	credentials->certificate_polled_ms = -CREDENTIALS_POLL_MS;
	buf_init(&credentials->token, CREDENTIALS_TOKEN_MAX);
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
	json_decref(credentials->config.oauth);
	free(credentials->config.cert_file);
	free(credentials->config.key_file);
	json_decref(credentials->config.written);
	free(credentials->client_pem);
	buf_close(&credentials->token);
	free(credentials);
}
