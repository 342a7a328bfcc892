#include "http/io/client.h"

#include <stdlib.h>
#include <string.h>

#include <curl/curl.h>
#include <uv.h>

#include "base/buf.h"
#include "base/queue.h"

struct http_client {
	struct http_client_ops ops;
	struct http_client_config config;
	char *authorities; /* owned copy that config.ca_file points to */
	struct uv_loop_s *loop;
	CURLM *multi;
	uv_timer_t timer; /* drives libcurl's timeouts */
	struct queue exchanges;
	struct queue news; /* transfers with callbacks to run */
	bool paused;
	bool finishing; /* close after the last transfer finishes */
};

/* One in-flight HTTP request and its response. */
struct exchange {
	struct queue link;
	struct queue news; /* in client->pending, or unlinked */
	struct http_client *client;
	void *arg; /* callback argument; NULL disables the callbacks */
	CURL *easy;
	uint64_t name;
	struct curl_slist *headers;
	struct buf request; /* request body, unless libcurl has its own copy */
	size_t sent;        /* request body bytes passed to libcurl */
	bool headed;
	bool told;
	size_t taken;       /* response body bytes so far */
	struct buf body;    /* response data not yet passed to on_body */
	bool held;          /* set by http_client_pause() */
	bool paused;        /* libcurl has paused the transfer */
	bool limited;
	bool over;
	CURLcode result;
	char why[CURL_ERROR_SIZE];
};

/* A socket that the loop polls on behalf of libcurl. */
struct socket {
	uv_poll_t poll;
	struct http_client *client;
	curl_socket_t fd;
};

/* --- Response delivery ----------------------------------------------------------------------- */

static void exchange_free(struct exchange *x)
{
	(void)curl_multi_remove_handle(x->client->multi, x->easy);
	curl_easy_cleanup(x->easy);
	curl_slist_free_all(x->headers);
	queue_remove(&x->link);
	queue_remove(&x->news);
	buf_close(&x->request);
	buf_close(&x->body);
	free(x);
}

static void note(struct exchange *x)
{
	queue_remove(&x->news);
	queue_push(&x->client->news, &x->news);
}

static struct exchange *find(const struct http_client *c, uint64_t name)
{
	struct queue *pos;
	struct queue *after;

	QUEUE_EACH (pos, after, &c->exchanges) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		if (x->name == name)
			return x;
	}
	return NULL;
}

static const char *header(const struct exchange *x, const char *name)
{
	struct curl_header *h;

	return curl_easy_header(x->easy, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value
	                                                                             : "";
}

static long number(const struct exchange *x, CURLINFO what)
{
	long n = 0;

	(void)curl_easy_getinfo(x->easy, what, &n);
	return n;
}

static void tell_head(const struct http_client_ops *ops, const struct exchange *x)
{
	const struct http_client_head head = {
	    .code = (unsigned)number(x, CURLINFO_RESPONSE_CODE),
	    .type = header(x, "Content-Type"),
	    .session = header(x, "Mcp-Session-Id"),
	    .location = header(x, "Location"),
	};

	ops->head(x->arg, x->name, &head);
}

/* NULL if the transfer succeeded. */
static const char *failure_text(const struct exchange *x)
{
	if (x->result == CURLE_OK)
		return NULL;
	/* A reused connection was lost, and on_again() kept libcurl from resending the request. */
	if (x->result == CURLE_SEND_FAIL_REWIND)
		return "the connection was closed before a response arrived";
	return x->why[0] != '\0' ? x->why : curl_easy_strerror(x->result);
}

/* Run the transfer's pending callbacks, and free it if it has finished. */
static void tell(struct exchange *x)
{
	const struct http_client_ops ops = x->client->ops;
	struct buf body = x->body;

	buf_init(&x->body, SIZE_MAX);
	if (x->headed && !x->told && x->arg != NULL)
		tell_head(&ops, x);
	x->told = x->headed;
	if (body.len > 0 && x->arg != NULL)
		ops.body(x->arg, x->name, body.base, body.len);
	buf_close(&body);
	if (x->over && x->arg != NULL)
		ops.over(x->arg, x->name, failure_text(x), number(x, CURLINFO_REQUEST_SIZE) > 0);
	if (x->over)
		exchange_free(x);
}

/* Collect finished transfers from libcurl and run all pending callbacks. Relies on the per-request
 * callbacks not starting or canceling transfers. */
static void tell_all(struct http_client *c)
{
	struct queue *front;
	CURLMsg *m;
	int left;

	while ((m = curl_multi_info_read(c->multi, &left)) != NULL) {
		struct exchange *x;
		char *private;

		(void)curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &private);
		x = (struct exchange *)(void *)private;
		x->over = true;
		x->result = m->data.result;
		note(x);
	}
	while ((front = queue_front(&c->news)) != NULL) {
		queue_remove(front);
		tell(CONTAINER_OF(front, struct exchange, news));
	}
	if (c->finishing && queue_empty(&c->exchanges))
		http_client_close(c);
	else if (c->ops.told != NULL)
		c->ops.told(c->ops.all);
}

static size_t on_header(char *bytes, size_t one, size_t len, void *arg)
{
	struct exchange *x = arg;

	/* An empty line ends the headers, but a 1xx response is followed by another set. */
	if (one * len <= 2 && (bytes[0] == '\r' || bytes[0] == '\n') &&
	    number(x, CURLINFO_RESPONSE_CODE) >= 200) {
		x->headed = true;
		note(x);
	}
	return one * len;
}

static size_t on_body(char *bytes, size_t one, size_t len, void *arg)
{
	struct exchange *x = arg;

	if ((x->client->paused || x->held) && x->taken >= HTTP_CLIENT_SHORT_MAX) {
		x->paused = true;
		return CURL_WRITEFUNC_PAUSE;
	}
	x->taken += one * len;
	buf_bytes(&x->body, bytes, one * len);
	note(x);
	return buf_status(&x->body) == ST_OK ? one * len : 0;
}

static size_t on_request(char *room, size_t one, size_t len, void *arg)
{
	struct exchange *x = arg;
	const size_t left = x->request.len - x->sent;
	const size_t n = one * len < left ? one * len : left;

	if (n > 0)
		memcpy(room, x->request.base + x->sent, n);
	x->sent += n;
	return n;
}

/* libcurl rewinds the body in order to resend the request. Allow that only if none of the body has
 * been read. */
static int on_again(void *arg, curl_off_t at, int from)
{
	const struct exchange *x = arg;

	(void)at;
	(void)from;
	return x->sent == 0 ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

/* --- libcurl sockets and timer --------------------------------------------------------------- */

static void on_event(uv_poll_t *poll, int status, int events)
{
	struct socket *s = CONTAINER_OF(poll, struct socket, poll);
	struct http_client *c = s->client;
	const int flags = status < 0 ? CURL_CSELECT_ERR
	                             : ((events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0) |
	                                   ((events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0);
	int running;

	(void)curl_multi_socket_action(c->multi, s->fd, flags, &running);
	tell_all(c);
}

static void on_socket_closed(uv_handle_t *handle)
{
	free(CONTAINER_OF(handle, struct socket, poll));
}

static int on_socket(CURL *easy, curl_socket_t fd, int what, void *arg, void *known)
{
	struct http_client *c = arg;
	struct socket *s = known;
	const int events =
	    (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0);

	(void)easy;
	if (what == CURL_POLL_REMOVE) {
		if (s != NULL)
			uv_close((uv_handle_t *)&s->poll, on_socket_closed);
		(void)curl_multi_assign(c->multi, fd, NULL);
		return 0;
	}
	if (s == NULL) {
		s = calloc(1, sizeof *s);
		if (s == NULL || uv_poll_init(c->loop, &s->poll, fd) != 0) {
			free(s);
			return -1;
		}
		s->client = c;
		s->fd = fd;
		(void)curl_multi_assign(c->multi, fd, s);
	}
	return uv_poll_start(&s->poll, events, on_event) == 0 ? 0 : -1;
}

static void on_time(uv_timer_t *timer)
{
	struct http_client *c = timer->data;
	int running;

	(void)curl_multi_socket_action(c->multi, CURL_SOCKET_TIMEOUT, 0, &running);
	tell_all(c);
}

static int on_timer(CURLM *multi, long wait_ms, void *arg)
{
	struct http_client *c = arg;

	(void)multi;
	if (wait_ms < 0)
		(void)uv_timer_stop(&c->timer);
	else
		(void)uv_timer_start(&c->timer, on_time, (uint64_t)wait_ms, 0);
	return 0;
}

/* --- Requests -------------------------------------------------------------------------------- */

/* Convert newline-separated headers to a libcurl list. Returns NULL if out of memory. */
static struct curl_slist *header_list(const char *headers)
{
	/* Disable "Expect: 100-continue", which would delay large bodies. */
	struct curl_slist *list = curl_slist_append(NULL, "Expect:");

	while (list != NULL && *headers != '\0') {
		const size_t len = strcspn(headers, "\n");
		char *line = strndup(headers, len);
		struct curl_slist *longer = line == NULL ? NULL : curl_slist_append(list, line);

		if (longer == NULL)
			curl_slist_free_all(list);
		list = longer;
		free(line);
		headers += len + (headers[len] == '\n' ? 1 : 0);
	}
	return list;
}

/* Return true if url has a loopback host. Such requests bypass any proxy set in the environment. */
static bool is_here(const char *url)
{
	CURLU *parts = curl_url();
	char *host = NULL;
	bool here = false;

	if (parts != NULL && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK)
		here = strcmp(host, "localhost") == 0 || strncmp(host, "127.", 4) == 0 ||
		       strcmp(host, "[::1]") == 0;
	curl_free(host);
	curl_url_cleanup(parts);
	return here;
}

/* Set the POST body. An at-most-once request on a shared connection uses read and seek callbacks,
 * so that libcurl cannot resend it. */
static void describe_body(struct exchange *x, const struct http_client_request *q)
{
	CURL *e = x->easy;

	(void)curl_easy_setopt(e, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)q->body.len);
	if (!q->once || !x->client->config.shares) {
		(void)curl_easy_setopt(e, CURLOPT_COPYPOSTFIELDS, q->body.at);
		return;
	}
	buf_bytes(&x->request, q->body.at, q->body.len);
	(void)curl_easy_setopt(e, CURLOPT_POST, 1L);
	(void)curl_easy_setopt(e, CURLOPT_READFUNCTION, on_request);
	(void)curl_easy_setopt(e, CURLOPT_READDATA, x);
	(void)curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_again);
	(void)curl_easy_setopt(e, CURLOPT_SEEKDATA, x);
}

static void describe_connection(struct exchange *x, const struct http_client_request *q)
{
	const struct http_client_config *config = &x->client->config;
	CURL *e = x->easy;

	(void)curl_easy_setopt(e, CURLOPT_PROTOCOLS_STR, "http,https");
	(void)curl_easy_setopt(
	    e, CURLOPT_HTTP_VERSION,
	    (long)(config->shares ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_1_1));
	(void)curl_easy_setopt(e, CURLOPT_PIPEWAIT, config->shares ? 1L : 0L);
	(void)curl_easy_setopt(e, CURLOPT_FRESH_CONNECT, q->once && !config->shares ? 1L : 0L);
	(void)curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, (long)config->connect_ms);
	(void)curl_easy_setopt(e, CURLOPT_TCP_KEEPALIVE, 1L);
	if (config->authorities != NULL)
		(void)curl_easy_setopt(e, CURLOPT_CAINFO, config->authorities);
	if (is_here(q->url))
		(void)curl_easy_setopt(e, CURLOPT_PROXY, "");
}

static void describe(struct exchange *x, const struct http_client_request *q)
{
	CURL *e = x->easy;

	/* These calls can only fail for lack of memory, which then shows up as a failed request. */
	(void)curl_easy_setopt(e, CURLOPT_PRIVATE, x);
	(void)curl_easy_setopt(e, CURLOPT_ERRORBUFFER, x->why);
	(void)curl_easy_setopt(e, CURLOPT_URL, q->url);
	(void)curl_easy_setopt(e, CURLOPT_HTTPHEADER, x->headers);
	(void)curl_easy_setopt(e, CURLOPT_HEADERFUNCTION, on_header);
	(void)curl_easy_setopt(e, CURLOPT_HEADERDATA, x);
	(void)curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body);
	(void)curl_easy_setopt(e, CURLOPT_WRITEDATA, x);
	(void)curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
	(void)curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, (long)q->time_ms);
	describe_connection(x, q);
	if (strcmp(q->method, "POST") == 0)
		describe_body(x, q);
	else if (strcmp(q->method, "GET") != 0)
		(void)curl_easy_setopt(e, CURLOPT_CUSTOMREQUEST, q->method);
}

enum status http_client_ask(struct http_client *c, const struct http_client_request *request)
{
	struct exchange *x = calloc(1, sizeof *x);

	if (x == NULL)
		return ST_NOMEM;
	x->client = c;
	x->arg = request->arg;
	x->name = request->exchange;
	x->limited = request->time_ms > 0;
	x->headers = header_list(request->headers);
	x->easy = curl_easy_init();
	buf_init(&x->request, SIZE_MAX);
	buf_init(&x->body, SIZE_MAX);
	queue_init(&x->news);
	queue_push(&c->exchanges, &x->link);
	if (x->headers != NULL && x->easy != NULL) {
		describe(x, request);
		if (buf_status(&x->request) == ST_OK &&
		    curl_multi_add_handle(c->multi, x->easy) == CURLM_OK)
			return ST_OK;
	}
	exchange_free(x);
	return ST_NOMEM;
}

void http_client_drop(struct http_client *c, uint64_t exchange)
{
	struct exchange *x = find(c, exchange);

	if (x != NULL)
		exchange_free(x);
}

void http_client_forget(struct http_client *c, const void *arg)
{
	struct queue *after;
	struct queue *pos;

	QUEUE_EACH (pos, after, &c->exchanges) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		if (x->arg == arg)
			exchange_free(x);
	}
}

void http_client_pause(struct http_client *c, const void *arg, bool pause)
{
	struct queue *after;
	struct queue *pos;

	if (arg == NULL && c->paused == pause)
		return;
	if (arg == NULL)
		c->paused = pause;
	QUEUE_EACH (pos, after, &c->exchanges) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		if (arg != NULL && x->arg == arg)
			x->held = pause;
		if (c->paused || x->held || !x->paused)
			continue;
		x->paused = false;
		(void)curl_easy_pause(x->easy, CURLPAUSE_CONT);
	}
	/* Resuming may have buffered data. Deliver it from the event loop. */
	if (!pause)
		(void)uv_timer_start(&c->timer, on_time, 0, 0);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void client_free(struct http_client *c)
{
	free(c->authorities);
	free(c);
}

enum status http_client_open(struct uv_loop_s *loop, const struct http_client_config *config,
                             const struct http_client_ops *ops, struct http_client **ret)
{
	struct http_client *c = calloc(1, sizeof *c);

	if (c == NULL)
		return ST_NOMEM;
	c->config = *config;
	if (config->authorities != NULL) {
		c->authorities = strdup(config->authorities);
		c->config.authorities = c->authorities;
		if (c->authorities == NULL)
			goto err_client;
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
		goto err_client;
	c->multi = curl_multi_init();
	if (c->multi == NULL)
		goto err_global;
	c->ops = *ops;
	c->loop = loop;
	queue_init(&c->exchanges);
	queue_init(&c->news);
	(void)uv_timer_init(loop, &c->timer);
	c->timer.data = c;
	(void)curl_multi_setopt(c->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
	(void)curl_multi_setopt(c->multi, CURLMOPT_SOCKETDATA, c);
	(void)curl_multi_setopt(c->multi, CURLMOPT_TIMERFUNCTION, on_timer);
	(void)curl_multi_setopt(c->multi, CURLMOPT_TIMERDATA, c);
	*ret = c;
	return ST_OK;
err_global:
	curl_global_cleanup();
err_client:
	client_free(c);
	return ST_NOMEM;
}

static void on_closed(uv_handle_t *handle)
{
	client_free(handle->data);
}

void http_client_close(struct http_client *c)
{
	struct queue *front;

	if (c == NULL)
		return;
	while ((front = queue_front(&c->exchanges)) != NULL)
		exchange_free(CONTAINER_OF(front, struct exchange, link));
	(void)curl_multi_cleanup(c->multi);
	curl_global_cleanup();
	uv_close((uv_handle_t *)&c->timer, on_closed);
}

void http_client_finish(struct http_client *c)
{
	struct queue *after;
	struct queue *pos;

	if (c == NULL)
		return;
	c->ops.told = NULL;
	c->finishing = true;
	QUEUE_EACH (pos, after, &c->exchanges) {
		struct exchange *x = CONTAINER_OF(pos, struct exchange, link);

		x->arg = NULL;
		if (!x->limited)
			exchange_free(x);
	}
	if (queue_empty(&c->exchanges))
		http_client_close(c);
}
