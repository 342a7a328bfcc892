#include "upstream/credentials.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <jansson.h>

#include "mcp/headers.h"
#include "mcp/jsonrpc.h"
#include "upstream/http_pool.h"

enum { LASTS_MAX_S = 366 * 24 * 3600 /* longer lifetimes are treated as unlimited */ };

struct credentials {
	struct http_user user; /* must be first; attached during a token request */
	unsigned holders;
	struct credentials_config config; /* owns its strings */
	struct buf token;                 /* empty if there is no token */
	int64_t got_ms;                   /* when the token was obtained */
	int64_t ends_ms;                  /* when the token expires */
	int64_t renew_ms;                 /* when to start renewing the token */
	char why[CREDENTIALS_WHY_MAX];    /* why the last attempt failed, or "" */

	int64_t looked_ms; /* last check of the token file */
	struct timespec changed;
	ino_t inode;

	int64_t tried_ms;  /* start of the last token request */
	uint64_t exchange; /* token request in flight, or 0 */
	bool over;
	unsigned code;
	struct buf answer;
};

/* --- Token file ------------------------------------------------------------------------------ */

static void set_token(struct credentials *c, int64_t now_ms, const char *text, size_t len)
{
	while (len > 0 && strchr(" \t\r\n", text[len - 1]) != NULL)
		len--;
	buf_reset(&c->token);
	buf_bytes(&c->token, text, len);
	c->got_ms = now_ms;
	c->why[0] = '\0';
	if (len > 0 && buf_text(&c->token) != NULL && strlen(buf_text(&c->token)) == len &&
	    head_is_plain(buf_text(&c->token)))
		return;
	buf_reset(&c->token);
	(void)snprintf(c->why, sizeof c->why, "what should be its token has a place in no header");
}

/* Reload the token file if it changed: Kubernetes and secret agents rotate tokens before they
 * expire. A blocking read is acceptable because such files are small and normally memory-backed. */
static void look_at_file(struct credentials *c, int64_t now_ms)
{
	const char *path = c->config.token_file;
	char text[CREDENTIALS_FILE_MAX];
	struct stat st;
	ssize_t len;
	int fd;

	if (c->looked_ms != 0 && now_ms - c->looked_ms < CREDENTIALS_LOOK_MS)
		return;
	c->looked_ms = now_ms;
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0 || fstat(fd, &st) != 0) {
		(void)snprintf(c->why, sizeof c->why, "%s: %s", path, strerror(errno));
	} else if (c->token.len == 0 || st.st_ino != c->inode ||
	           memcmp(&st.st_mtim, &c->changed, sizeof c->changed) != 0) {
		c->inode = st.st_ino;
		c->changed = st.st_mtim;
		len = read(fd, text, sizeof text);
		set_token(c, now_ms, text, len < 0 ? 0 : (size_t)len);
	}
	if (fd >= 0)
		(void)close(fd);
}

/* --- OAuth client credentials grant ---------------------------------------------------------- */

static void put_encoded(struct buf *b, const char *text)
{
	static const char plain[] =
	    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";

	for (; *text != '\0'; text++) {
		if (strchr(plain, *text) != NULL)
			buf_u8(b, (uint8_t)*text);
		else
			buf_printf(b, "%%%02X", (unsigned char)*text);
	}
}

void credentials_put_form(struct buf *b, const struct credentials_config *config)
{
	const struct {
		const char *name;
		const char *value;
	} fields[] = {
	    {"client_id", config->client_id},
	    {"client_secret", config->client_secret},
	    {"scope", config->scope},
	    {"resource", config->resource},
	};

	buf_printf(b, "grant_type=client_credentials");
	for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
		if (fields[i].value == NULL)
			continue;
		buf_printf(b, "&%s=", fields[i].name);
		put_encoded(b, fields[i].value);
	}
}

static void on_head(struct http_user *u, uint64_t exchange, const struct http_client_head *head)
{
	struct credentials *c = (struct credentials *)u;

	(void)exchange;
	c->code = head->code;
}

static void on_body(struct http_user *u, uint64_t exchange, const void *bytes, size_t len)
{
	struct credentials *c = (struct credentials *)u;

	(void)exchange;
	buf_bytes(&c->answer, bytes, len);
}

static void refuse(struct credentials *c, const char *why)
{
	(void)snprintf(c->why, sizeof c->why, "its authorization server gives no token: %s", why);
}

/* Compute the expiry and renewal times. With a lifetime of 0 seconds, the token is used until the
 * upstream rejects it. */
static void set_end(struct credentials *c, int64_t now_ms, double seconds)
{
	const int64_t lasts_ms =
	    seconds > 0 && seconds < LASTS_MAX_S ? (int64_t)(seconds * 1000) : 0;
	const int64_t early_ms =
	    lasts_ms / 4 < CREDENTIALS_EARLY_MS ? lasts_ms / 4 : CREDENTIALS_EARLY_MS;

	c->ends_ms = lasts_ms == 0 ? INT64_MAX : now_ms + lasts_ms;
	c->renew_ms = lasts_ms == 0 ? INT64_MAX : c->ends_ms - early_ms;
}

/* Parse a token response (RFC 6749, 5.1 and 5.2). Only the error code is reported, because the
 * other error fields may be sensitive. */
static void take_token(struct credentials *c, int64_t now_ms)
{
	char why[RPC_WHY_MAX];
	json_t *root = rpc_parse(c->answer.base, c->answer.len, why);
	const json_t *token = json_object_get(root, "access_token");
	const json_t *lasts = json_object_get(root, "expires_in");
	const char *error = json_string_value(json_object_get(root, "error"));

	if (json_is_string(token)) {
		set_token(c, now_ms, json_string_value(token), json_string_length(token));
		set_end(c, now_ms, json_number_value(lasts));
	} else {
		(void)snprintf(why, sizeof why, "HTTP %u%s%.100s", c->code,
		               error == NULL ? "" : ": ", error == NULL ? "" : error);
		refuse(c, why);
	}
	json_decref(root);
}

static void on_over(struct http_user *u, uint64_t exchange, const char *failure, bool sent)
{
	struct credentials *c = (struct credentials *)u;

	(void)exchange;
	(void)sent;
	c->over = true;
	if (failure != NULL)
		refuse(c, failure);
}

/* Nothing to do: transports waiting for the token poll again on their next tick. */
static void turn(struct http_user *u)
{
	(void)u;
}

static void ask(struct credentials *c, struct http_pool *pool, int64_t now_ms)
{
	static const struct http_user_ops ops = {on_head, on_body, on_over, turn};
	struct http_client_request q = {
	    .method = "POST",
	    .url = c->config.token_url,
	    .headers =
	        "Content-Type: application/x-www-form-urlencoded\nAccept: application/json\n",
	    .time_ms = CREDENTIALS_PATIENCE_MS,
	};
	struct buf form;

	c->exchange = http_pool_enter(pool, &c->user, &ops) + 1;
	c->tried_ms = now_ms;
	c->over = false;
	c->code = 0;
	c->why[0] = '\0';
	buf_reset(&c->answer);
	buf_init(&form, SIZE_MAX);
	credentials_put_form(&form, &c->config);
	q.exchange = c->exchange;
	q.body = buf_view(&form);
	http_pool_ask(&c->user, &q);
	buf_close(&form);
}

static void look_at_server(struct credentials *c, struct http_pool *pool, int64_t now_ms)
{
	if (c->exchange != 0 && c->over) {
		credentials_stop(c);
		if (c->why[0] == '\0')
			take_token(c, now_ms);
	} else if (c->exchange == 0 && (c->token.len == 0 || now_ms >= c->renew_ms) &&
	           now_ms - c->tried_ms >= CREDENTIALS_AGAIN_MS) {
		ask(c, pool, now_ms);
	}
	if (now_ms >= c->ends_ms)
		buf_reset(&c->token);
}

/* --- Public interface ------------------------------------------------------------------------ */

enum status credentials_put(struct credentials *c, struct http_pool *pool, int64_t now_ms,
                            struct buf *b, char ret_why[CREDENTIALS_WHY_MAX])
{
	if (c->config.token_file != NULL)
		look_at_file(c, now_ms);
	else if (c->config.token_url != NULL)
		look_at_server(c, pool, now_ms);
	if (c->config.headers != NULL)
		buf_printf(b, "%s", c->config.headers);
	if (c->config.token_file == NULL && c->config.token_url == NULL)
		return buf_status(b);
	if (c->token.len > 0) {
		buf_printf(b, "Authorization: Bearer %s\n", buf_text(&c->token));
		return buf_status(b);
	}
	if (c->why[0] == '\0')
		return ST_AGAIN;
	(void)snprintf(ret_why, CREDENTIALS_WHY_MAX, "%s", c->why);
	return ST_REFUSED;
}

void credentials_denied(struct credentials *c, int64_t now_ms)
{
	if (c->token.len == 0 || now_ms - c->got_ms < CREDENTIALS_AGAIN_MS)
		return;
	buf_reset(&c->token);
	c->looked_ms = 0;
}

void credentials_stop(struct credentials *c)
{
	if (c == NULL || c->exchange == 0)
		return;
	http_pool_leave(&c->user);
	c->exchange = 0;
}

struct credentials_config *credentials_config(struct credentials *c)
{
	return &c->config;
}

struct credentials *credentials_new(void)
{
	struct credentials *c = calloc(1, sizeof *c);

	if (c == NULL)
		return NULL;
	c->holders = 1;
	c->tried_ms = -CREDENTIALS_AGAIN_MS;
	buf_init(&c->token, CREDENTIALS_FILE_MAX);
	buf_init(&c->answer, CREDENTIALS_FILE_MAX);
	return c;
}

struct credentials *credentials_hold(struct credentials *c)
{
	c->holders++;
	return c;
}

void credentials_free(struct credentials *c)
{
	if (c == NULL || --c->holders > 0)
		return;
	credentials_stop(c);
	free(c->config.headers);
	free(c->config.token_file);
	free(c->config.token_url);
	free(c->config.client_id);
	free(c->config.client_secret);
	free(c->config.scope);
	free(c->config.resource);
	buf_close(&c->token);
	buf_close(&c->answer);
	free(c);
}
