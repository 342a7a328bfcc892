#include "lib/http/io/client.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include <curl/curl.h>
#include <uv.h>

#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/base/queue.h"
#include "lib/base/url.h"
#include "lib/http/io/ca_cache.h"
#include "lib/http/io/proxy_env.h"
#include "lib/net/outgoing.h"
#include "lib/net/socket.h"
#include "lib/net/tls.h"
#include "lib/os/path_io.h"

/* Node.js, Uvicorn and Apache close a connection after five idle seconds. If that crosses a request
 * that cannot be resent, its outcome is unknown. libcurl may round the idle time down. */
enum { AT_MOST_ONCE_IDLE_MAX_S = 3 };

enum { RETRY_AFTER_MAX_S = 86400 };

enum { TRANSFER_BUCKETS = 251 }; /* a prime, because pointers are aligned */

/* Hundreds of handshakes and lists can become ready together. Without a limit, they would keep the
 * loop from its health probes until a load balancer removes the node. */
enum { TIME_SLICE_NS = 5000000 };

enum { STALL_CHECK_MS = 200, CHECKS_PER_SCAN = 10 }; /* see on_stall_check() */

/* libcurl walks all connections of a multi handle once a second, and version 7.88 also for each
 * transfer. A client with more than this many transfers therefore keeps new GET streams apart. */
enum { UNGROUPED_TRANSFERS_MAX = 64, CONNECTIONS_PER_TRANSFER = 4 /* libcurl's default */ };

enum { GROUP_REQUESTS, GROUP_STREAMS, GROUPS };

/* Transfers that share connections. */
struct transfer_group {
	struct http_client *client;
	CURLM *multi;
	uv_timer_t timer; /* drives libcurl's timeouts */
};

struct http_client {
	struct http_client_ops ops;
	struct http_client_config config;
	char *ca_file;            /* owned copy that config.ca_file points to */
	const char *host_ca_file; /* the host's trust store; each of these two may be NULL */
	const char *host_ca_directories;
	bool has_custom_ca_file; /* the environment names it */
	bool has_custom_ca_directories;
	struct queue ca_files; /* see ca_cache.h */
	struct uv_loop_s *loop;
	struct transfer_group groups[GROUPS];
	uv_idle_t idle; /* starts the next time slice */
	uv_timer_t stall_timer;
	unsigned overdue_checks;
	unsigned open_handles;
	struct queue sockets; /* struct socket_watcher */
	struct queue ready;   /* sockets that wait for a time slice, oldest first */
	uint64_t spent_ns;    /* of the current one */
	struct queue transfers;
	size_t n_transfers;
	struct queue unanswered; /* those transfers whose headers have not been delivered */
	struct queue pending;    /* transfers with callbacks to run */
	size_t decoded;          /* bytes decompressed since callbacks last ran */
	bool paused;
	bool draining; /* close after the last transfer finishes */

	/* The transfers again, hashed by their ID and by their original callback argument. */
	struct queue by_id[TRANSFER_BUCKETS];
	struct queue by_arg[TRANSFER_BUCKETS];
};

/* One in-flight HTTP request and its response. */
struct http_transfer {
	struct queue link;
	struct queue unanswered_link;
	struct queue id_link;
	struct queue arg_link;
	struct queue pending_link; /* in client->pending, or unlinked */
	struct http_client *client;
	struct transfer_group *group;
	void *arg; /* callback argument; NULL disables the callbacks */
	CURL *easy;
	uint64_t id;
	struct curl_slist *headers;
	struct buf request; /* request body, unless libcurl has its own copy */
	size_t sent;        /* request body bytes passed to libcurl */
	bool headers_received;
	bool headers_delivered;
	size_t received;        /* response body bytes so far */
	struct buf body;        /* response data not yet passed to on_body */
	bool pause_requested;   /* set by http_client_pause() */
	bool paused;            /* libcurl has paused the transfer */
	bool compressed;        /* libcurl decodes the response */
	json_t *cookies;        /* reference to the request's jar, or NULL */
	json_t *loaded_cookies; /* from cookie_jar_load(); owned */
	enum cookie_access cookie_access;
	const struct http_guard *guard; /* NULL if there is none, or its proxy checks addresses */
	bool client_chose_url;
	bool uses_guard_proxy;
	const char *missing_proxy;       /* the unset setting that would give it a proxy, or NULL */
	bool address_refused;            /* the guard has refused an address */
	bool socket_opened;              /* the guard has allowed one */
	struct address_list tried;       /* the first addresses for which it has opened a socket */
	struct curl_slist *dns_eviction; /* set by reconnect_after_lookup(); owned */
	CURLcode first_result;           /* before that lookup */
	char *first_error;               /* likewise; owned */
	bool is_connecting;
	int64_t started_ms;
	int64_t timeout_ms;
	bool at_most_once;
	bool was_resent; /* see resend_on_new_connection() */
	bool finished;
	CURLcode result;
	char error[CURL_ERROR_SIZE];
	const struct ca_file *ca_file; /* NULL unless it uses TLS with a CA file */
	char ca_error[TLS_ERROR_MAX];  /* why ca_file cannot be used, or empty */
	bool has_certificate;          /* a TLS client certificate is configured */
	/* What this transfer has seen of the server's client authentication. */
	enum { CERT_NOT_REQUESTED, CERT_REQUESTED, CERT_TOLERATED, CERT_REFUSED } certificate;
};

/* A socket that the loop polls on behalf of libcurl. */
struct socket_watcher {
	uv_poll_t poll;
	struct queue link;
	struct transfer_group *group;
	curl_socket_t fd;
	struct queue ready_link; /* in client->ready, or unlinked */
	int events;              /* CURL_CSELECT_* */
};

/* --- Response delivery ----------------------------------------------------------------------- */

static void transfer_free(struct http_transfer *t)
{
	(void)curl_multi_remove_handle(t->group->multi, t->easy);
	curl_easy_cleanup(t->easy);
	curl_slist_free_all(t->headers);
	curl_slist_free_all(t->dns_eviction);
	free(t->first_error);
	t->client->n_transfers--;
	queue_remove(&t->link);
	queue_remove(&t->unanswered_link);
	queue_remove(&t->id_link);
	queue_remove(&t->arg_link);
	queue_remove(&t->pending_link);
	buf_close(&t->request);
	buf_close(&t->body);
	json_decref(t->cookies);
	json_decref(t->loaded_cookies);
	free(t);
}

static void mark_pending(struct http_transfer *t)
{
	queue_remove(&t->pending_link);
	queue_push(&t->client->pending, &t->pending_link);
}

static struct http_transfer *find_transfer(const struct http_client *c, uint64_t id)
{
	QUEUE_EACH (struct http_transfer, t, &c->by_id[id % TRANSFER_BUCKETS], id_link) {
		if (t->id == id)
			return t;
	}
	return NULL;
}

static struct queue *bucket_of_arg(struct http_client *c, const void *arg)
{
	return &c->by_arg[(uintptr_t)arg % TRANSFER_BUCKETS];
}

static const char *get_response_header(const struct http_transfer *t, const char *name)
{
	struct curl_header *h;

	return curl_easy_header(t->easy, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value
	                                                                             : "";
}

static long get_info_long(const struct http_transfer *t, CURLINFO what)
{
	long n = 0;

	(void)curl_easy_getinfo(t->easy, what, &n);
	return n;
}

static int64_t get_retry_after_ms(const struct http_transfer *t)
{
	curl_off_t seconds = 0;

	(void)curl_easy_getinfo(t->easy, CURLINFO_RETRY_AFTER, &seconds);
	if (seconds < 0) /* a date in the past */
		return 0;
	return (seconds < RETRY_AFTER_MAX_S ? seconds : RETRY_AFTER_MAX_S) * 1000;
}

/* A server may send one header for each authentication scheme (RFC 9110, 11.6.1). */
static const char *join_challenges(const struct http_transfer *t, struct buf *joined)
{
	struct curl_header *h;

	for (size_t i = 0;
	     curl_easy_header(t->easy, "WWW-Authenticate", i, CURLH_HEADER, -1, &h) == CURLHE_OK;
	     i++)
		buf_printf(joined, "%s%s", i == 0 ? "" : ", ", h->value);
	return joined->len == 0 || buf_text(joined) == NULL ? "" : buf_text(joined);
}

static void deliver_headers(const struct http_client_ops *ops, const struct http_transfer *t)
{
	AUTO_BUF challenges = buf_with_limit(SIZE_MAX);
	const struct http_client_head head = {
	    .code = (unsigned)get_info_long(t, CURLINFO_RESPONSE_CODE),
	    .type = get_response_header(t, "Content-Type"),
	    .session = get_response_header(t, "Mcp-Session-Id"),
	    .location = get_response_header(t, "Location"),
	    .effect = get_response_header(t, "Erlmcp-Effect"),
	    .server = get_response_header(t, "Server"),
	    .challenge = join_challenges(t, &challenges),
	    .retry_after_ms = get_retry_after_ms(t),
	};

	ops->on_headers(t->arg, t->id, &head);
}

/* In TLS 1.3, the client's handshake ends before the server checks the certificate. A connection
 * reset then often overtakes the alert, and libcurl reports only a failed read or write. */
static const char *certificate_failure_text(const struct http_transfer *t)
{
	if (t->certificate == CERT_REFUSED)
		return t->has_certificate ? "the server rejected the TLS client certificate"
		                          : "TLS client certificate required; for an upstream, set "
		                            "\"clientCertFile\"";
	if (t->certificate != CERT_REQUESTED || t->headers_received ||
	    (t->result != CURLE_SEND_ERROR && t->result != CURLE_RECV_ERROR &&
	     t->result != CURLE_SSL_CONNECT_ERROR && t->result != CURLE_GOT_NOTHING &&
	     t->result != CURLE_HTTP2))
		return NULL;
	return t->has_certificate
	           ? "the server closed the connection, probably because it rejected the TLS "
	             "client certificate"
	           : "the server requested a certificate and closed the connection: TLS client "
	             "certificate required; for an upstream, set \"clientCertFile\"";
}

/* If a proxy setting may fix the failure, name it in t->error. */
static void add_proxy_advice(struct http_transfer *t)
{
	enum { CAUSE_MAX = 120 };
	const long tunnel_status = get_info_long(t, CURLINFO_HTTP_CONNECTCODE);
	const size_t len = strnlen(t->error, CAUSE_MAX);

	if (len == 0)
		return;
	if (tunnel_status >= 400 && tunnel_status != 407)
		(void)snprintf(t->error + len, sizeof t->error - len,
		               "; if the host is internal, add it to NO_PROXY%s",
		               t->uses_guard_proxy ? " and its address to fetch_allowed_networks"
		                                   : "");
	else if (t->missing_proxy != NULL && get_info_long(t, CURLINFO_REQUEST_SIZE) == 0 &&
	         (t->result == CURLE_COULDNT_RESOLVE_HOST || proxy_env_covers_https()))
		(void)snprintf(t->error + len, sizeof t->error - len,
		               "; if the host needs a proxy, set %s", t->missing_proxy);
}

/* NULL if the transfer succeeded. Call it only once. */
static const char *failure_text(struct http_transfer *t)
{
	if (t->result == CURLE_OK)
		return NULL;
	if (t->result == CURLE_URL_MALFORMAT)
		return "the URL is invalid";
	if (t->address_refused && !t->socket_opened)
		return "the host has an internal address; to allow it, add it to "
		       "fetch_allowed_networks";
	if (t->result == CURLE_SSL_CACERT_BADFILE && t->ca_file != NULL)
		(void)snprintf(t->ca_error, sizeof t->ca_error,
		               "%.200s is not a PEM file of CA certificates", t->ca_file->path);
	if (t->ca_error[0] != '\0')
		return t->ca_error;
	if (certificate_failure_text(t) != NULL)
		return certificate_failure_text(t);
	if (t->result == CURLE_WRITE_ERROR && t->compressed)
		return "the compressed response expands to more than 24 MiB at once";
	/* A reused connection was lost, and on_upload_seek() kept libcurl from resending the
	 * request. */
	if (t->result == CURLE_SEND_FAIL_REWIND)
		return "the connection was closed before a response arrived";
	add_proxy_advice(t);
	return t->error[0] != '\0' ? t->error : curl_easy_strerror(t->result);
}

static bool should_pause(const struct http_transfer *t)
{
	return (t->client->paused || t->pause_requested) &&
	       t->received >= HTTP_CLIENT_PAUSE_THRESHOLD;
}

/* Whether libcurl has read none of an at-most-once request's body, without which it cannot run. */
static bool body_is_unsent(const struct http_transfer *t)
{
	return t->request.len > 0 && t->sent == 0;
}

static bool may_have_arrived(const struct http_transfer *t)
{
	if (body_is_unsent(t) && !t->headers_received)
		return false;
	return t->was_resent || get_info_long(t, CURLINFO_REQUEST_SIZE) > 0;
}

/* Run the transfer's pending callbacks, and free it if it has finished. */
static void run_transfer_callbacks(struct http_transfer *t)
{
	const struct http_client_ops ops = t->client->ops;
	struct buf body = t->body;

	buf_init(&t->body, SIZE_MAX);
	if (t->headers_received && !t->headers_delivered && t->arg != NULL)
		deliver_headers(&ops, t);
	t->headers_delivered = t->headers_received;
	if (t->headers_delivered)
		queue_remove(&t->unanswered_link);
	if (body.len > 0 && t->arg != NULL)
		ops.on_body(t->arg, t->id, body.base, body.len);
	buf_close(&body);
	if (t->finished && t->arg != NULL)
		ops.on_complete(t->arg, t->id, failure_text(t), may_have_arrived(t));
	if (t->finished) {
		transfer_free(t);
	} else if (t->compressed && should_pause(t)) {
		/* If on_body() paused it, libcurl would buffer all that the rest of a read expands
		 * to. */
		t->paused = true;
		(void)curl_easy_pause(t->easy, CURLPAUSE_RECV);
	}
}

static int64_t age_ms(const struct http_transfer *t)
{
	return (int64_t)uv_now(t->client->loop) - t->started_ms;
}

/* Start the transfer again, with what remains of its timeout. Returns false if out of memory. */
static bool restart_on_new_connection(struct http_transfer *t)
{
	const int64_t left_ms = t->timeout_ms - age_ms(t);

	(void)curl_multi_remove_handle(t->group->multi, t->easy);
	(void)curl_easy_setopt(t->easy, CURLOPT_FRESH_CONNECT, 1L);
	if (t->timeout_ms > 0)
		(void)curl_easy_setopt(t->easy, CURLOPT_TIMEOUT_MS,
		                       left_ms > 0 ? (long)left_ms : 1L);
	return curl_multi_add_handle(t->group->multi, t->easy) == CURLM_OK;
}

/* Return whether a repeatable request has had no response on a connection from the pool. */
static bool may_resend(const struct http_transfer *t)
{
	const bool is_repeatable = !t->at_most_once || body_is_unsent(t);

	return is_repeatable && !t->was_resent && !t->socket_opened &&
	       get_info_long(t, CURLINFO_HEADER_SIZE) == 0;
}

/* A firewall or a restarted server can reset all idle connections. libcurl does not retry after a
 * socket error, and otherwise tries only a few other connections from the pool. */
static bool resend_on_new_connection(struct http_transfer *t)
{
	if ((t->result != CURLE_SEND_ERROR && t->result != CURLE_RECV_ERROR) || !may_resend(t))
		return false;
	t->was_resent = true;
	return restart_on_new_connection(t);
}

/* A TLS handshake fails if the address now belongs to another server. */
static bool has_failed_to_connect(const struct http_transfer *t)
{
	const bool may_have_been_sent = t->sent > 0 || get_info_long(t, CURLINFO_REQUEST_SIZE) > 0;

	if (!t->is_connecting || (t->at_most_once && may_have_been_sent))
		return false;
	return t->result == CURLE_COULDNT_CONNECT || t->result == CURLE_OPERATION_TIMEDOUT ||
	       t->result == CURLE_SSL_CONNECT_ERROR || t->result == CURLE_PEER_FAILED_VERIFICATION;
}

/* libcurl caches addresses for a minute, in which a server can be replaced. After a failed
 * connection, drop the host from that cache, and try the addresses that are new. Returns whether
 * the transfer continues. If those cannot be reached either, it ends with its first error. */
static bool reconnect_after_lookup(struct http_transfer *t)
{
	union address literal;
	struct url parsed;
	char *url = NULL;
	char *eviction;

	if (t->first_error != NULL && t->is_connecting &&
	    (t->result == CURLE_COULDNT_CONNECT || t->result == CURLE_OPERATION_TIMEDOUT ||
	     t->result == CURLE_COULDNT_RESOLVE_HOST)) {
		t->result = t->first_result;
		(void)snprintf(t->error, sizeof t->error, "%s", t->first_error);
	}
	if (t->dns_eviction != NULL || !has_failed_to_connect(t))
		return false;
	(void)curl_easy_getinfo(t->easy, CURLINFO_EFFECTIVE_URL, &url);
	if (!url_parse(url, &parsed) ||
	    address_parse_forwarded(parsed.host, strlen(parsed.host), &literal))
		return false;
	eviction = xasprintf("-%s:%u", parsed.host, parsed.port);
	t->dns_eviction = curl_slist_append(NULL, eviction);
	free(eviction);
	t->was_resent |= get_info_long(t, CURLINFO_REQUEST_SIZE) > 0;
	t->first_result = t->result;
	t->first_error = xstrdup(t->error);
	(void)curl_easy_setopt(t->easy, CURLOPT_RESOLVE, t->dns_eviction);
	return t->dns_eviction != NULL && restart_on_new_connection(t);
}

/* Record an attempt to connect to an address. Returns false if it has failed before the lookup. */
static bool try_address(struct http_transfer *t, const union address *address)
{
	for (unsigned i = 0; i < t->tried.n; i++) {
		if (address_is_same_host(&t->tried.addrs[i], address))
			return t->dns_eviction == NULL;
	}
	if (t->tried.n < ADDRESS_LIST_MAX)
		t->tried.addrs[t->tried.n++] = *address;
	return true;
}

/* Collect finished transfers from libcurl and run all pending callbacks. Relies on the per-request
 * callbacks not starting or canceling transfers. */
static void run_pending_callbacks(const struct transfer_group *group)
{
	struct http_client *c = group->client;
	struct http_transfer *front;
	CURLMsg *m;
	int left;

	while ((m = curl_multi_info_read(group->multi, &left)) != NULL) {
		struct http_transfer *t;
		char *private;

		(void)curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &private);
		t = (struct http_transfer *)(void *)private;
		t->result = m->data.result;
		t->finished = !resend_on_new_connection(t) && !reconnect_after_lookup(t);
		mark_pending(t);
	}
	while ((front = QUEUE_FIRST(struct http_transfer, &c->pending, pending_link)) != NULL) {
		queue_remove(&front->pending_link);
		run_transfer_callbacks(front);
	}
	c->decoded = 0;
	if (c->draining && queue_empty(&c->transfers))
		http_client_close(c);
	else if (c->ops.on_batch_end != NULL)
		c->ops.on_batch_end(c->ops.batch_arg);
}

/* Whether a Content-Encoding names a compression, and nothing that is unknown. Misconfigured
 * servers send values such as "utf-8", which the Fetch Standard ("handle content codings") ignores.
 */
static bool is_compression(const char *codings)
{
	bool found = false;

	while (*(codings += strspn(codings, ", \t")) != '\0') {
		const size_t len = strcspn(codings, ", \t");
		char name[16];

		(void)snprintf(name, sizeof name, "%.*s", (int)len, codings);
		if (fnmatch("@(gzip|x-gzip|deflate|br|zstd)", name, FNM_EXTMATCH | FNM_CASEFOLD) ==
		    0)
			found = true;
		else if (strcasecmp(name, "identity") != 0)
			return false;
		codings += len;
	}
	return found;
}

static size_t on_header(char *bytes, size_t size, size_t len, void *arg)
{
	struct http_transfer *t = arg;

	/* An empty line ends the headers, but a 1xx response is followed by another set. */
	if (size * len <= 2 && (bytes[0] == '\r' || bytes[0] == '\n') &&
	    get_info_long(t, CURLINFO_RESPONSE_CODE) >= 200) {
		t->headers_received = true;
		t->compressed = is_compression(get_response_header(t, "Content-Encoding"));
		if (!t->compressed)
			(void)curl_easy_setopt(t->easy, CURLOPT_HTTP_CONTENT_DECODING, 0L);
		if (t->cookies != NULL && get_response_header(t, "Set-Cookie")[0] != '\0')
			cookie_jar_update(t->cookies, t->loaded_cookies, t->easy, t->cookie_access);
		mark_pending(t);
	}
	return size * len;
}

static bool has_text(const char *bytes, size_t len, const char *text)
{
	return memmem(bytes, len, text, strlen(text)) != NULL;
}

/* libcurl exposes the messages of a TLS handshake only in its trace. */
static int on_trace(CURL *easy, curl_infotype type, char *text, size_t len, void *arg)
{
	struct http_transfer *t = arg;

	(void)easy;
	if (type != CURLINFO_TEXT)
		return 0;
	if (has_text(text, len, "(IN), TLS handshake, Request CERT"))
		t->certificate = CERT_REQUESTED;
	if (t->certificate != CERT_REQUESTED || t->headers_received)
		return 0;
	if (has_text(text, len, "(IN), TLS handshake, Newsession Ticket") ||
	    has_text(text, len, "TLSv1.2 (IN), TLS handshake, Finished"))
		t->certificate = CERT_TOLERATED;
	else if (has_text(text, len, "(IN), TLS alert") && !has_text(text, len, "close notify"))
		t->certificate = CERT_REFUSED;
	return 0;
}

/* nginx completes the handshake, and reports a missing or invalid certificate in an error page. */
static bool is_certificate_error_page(const struct http_transfer *t, const char *bytes, size_t len)
{
	return t->received == 0 && get_info_long(t, CURLINFO_RESPONSE_CODE) >= 400 &&
	       (has_text(bytes, len, "<title>400 No required SSL certificate") ||
	        has_text(bytes, len, "<title>400 The SSL certificate error"));
}

static size_t on_body(char *bytes, size_t size, size_t len, void *arg)
{
	struct http_transfer *t = arg;

	if (is_certificate_error_page(t, bytes, size * len)) {
		t->certificate = CERT_REFUSED;
		t->headers_received = t->headers_delivered;
		return 0;
	}
	if (t->compressed) {
		t->client->decoded += size * len;
		if (t->client->decoded > HTTP_CLIENT_DECODED_MAX)
			return 0;
	} else if (should_pause(t)) {
		t->paused = true;
		return CURL_WRITEFUNC_PAUSE;
	}
	t->received += size * len;
	buf_bytes(&t->body, bytes, size * len);
	mark_pending(t);
	return buf_status(&t->body) == ST_OK ? size * len : 0;
}

static size_t on_upload_read(char *dest, size_t size, size_t len, void *arg)
{
	struct http_transfer *t = arg;
	const size_t left = t->request.len - t->sent;
	const size_t n = size * len < left ? size * len : left;

	if (n > 0)
		memcpy(dest, t->request.base + t->sent, n);
	t->sent += n;
	return n;
}

/* libcurl rewinds the body in order to resend the request. Allow that only if none of the body has
 * been read. */
static int on_upload_seek(void *arg, curl_off_t offset, int origin)
{
	const struct http_transfer *t = arg;

	(void)offset;
	(void)origin;
	return t->sent == 0 ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

/* --- libcurl sockets and timer --------------------------------------------------------------- */

static void on_idle(uv_idle_t *idle);

static void serve_ready_sockets(struct http_client *c)
{
	struct socket_watcher *s;

	while ((s = QUEUE_FIRST(struct socket_watcher, &c->ready, ready_link)) != NULL) {
		const uint64_t start_ns = uv_hrtime();
		const struct transfer_group *group = s->group;
		int running;

		if (c->spent_ns >= TIME_SLICE_NS) {
			(void)uv_idle_start(&c->idle, on_idle);
			return;
		}
		queue_remove(&s->ready_link);
		(void)curl_multi_socket_action(group->multi, s->fd, s->events, &running);
		run_pending_callbacks(group);
		c->spent_ns += uv_hrtime() - start_ns;
	}
}

static void on_idle(uv_idle_t *idle)
{
	struct http_client *c = idle->data;

	(void)uv_idle_stop(idle);
	c->spent_ns = 0;
	serve_ready_sockets(c);
}

static void on_socket_ready(uv_poll_t *poll, int status, int events)
{
	struct socket_watcher *s = CONTAINER_OF(poll, struct socket_watcher, poll);
	struct http_client *c = s->group->client;
	const int readable = (events & UV_READABLE) != 0 ? CURL_CSELECT_IN : 0;
	const int writable = (events & UV_WRITABLE) != 0 ? CURL_CSELECT_OUT : 0;

	s->events = status < 0 ? CURL_CSELECT_ERR : readable | writable;
	if (queue_empty(&s->ready_link))
		queue_push(&c->ready, &s->ready_link);
	serve_ready_sockets(c);
}

static void on_socket_closed(uv_handle_t *handle)
{
	free(CONTAINER_OF(handle, struct socket_watcher, poll));
}

static int on_socket_update(CURL *easy, curl_socket_t fd, int what, void *arg, void *socket_arg)
{
	struct transfer_group *group = arg;
	struct http_client *c = group->client;
	struct socket_watcher *s = socket_arg;
	const int events =
	    (what & CURL_POLL_IN ? UV_READABLE : 0) | (what & CURL_POLL_OUT ? UV_WRITABLE : 0);

	(void)easy;
	if (what == CURL_POLL_REMOVE) {
		if (s != NULL) {
			queue_remove(&s->ready_link);
			queue_remove(&s->link);
			uv_close((uv_handle_t *)&s->poll, on_socket_closed);
		}
		(void)curl_multi_assign(group->multi, fd, NULL);
		return 0;
	}
	if (s == NULL) {
		s = xcalloc(1, sizeof *s);
		if (uv_poll_init(c->loop, &s->poll, fd) != 0) {
			free(s);
			return -1;
		}
		s->group = group;
		s->fd = fd;
		queue_init(&s->ready_link);
		queue_push(&c->sockets, &s->link);
		(void)curl_multi_assign(group->multi, fd, s);
	}
	return uv_poll_start(&s->poll, events, on_socket_ready) == 0 ? 0 : -1;
}

static void on_timeout(uv_timer_t *timer)
{
	const struct transfer_group *group = CONTAINER_OF(timer, struct transfer_group, timer);
	int running;

	(void)curl_multi_socket_action(group->multi, CURL_SOCKET_TIMEOUT, 0, &running);
	run_pending_callbacks(group);
}

static int on_timer_update(CURLM *multi, long wait_ms, void *arg)
{
	struct transfer_group *group = arg;

	(void)multi;
	if (wait_ms < 0)
		(void)uv_timer_stop(&group->timer);
	else
		(void)uv_timer_start(&group->timer, on_timeout, (uint64_t)wait_ms, 0);
	return 0;
}

/* --- Addresses that drop packets ------------------------------------------------------------- */

static bool is_overdue(const struct http_transfer *t)
{
	return !t->headers_received && age_ms(t) >= t->client->config.connect_timeout_ms &&
	       may_resend(t);
}

/* If a connection has gone silent under repeatable requests, close it and send them on new ones.
 * An at-most-once request has a connection to itself, and can only gain from waiting. */
static void abandon_if_silent(struct http_client *c, curl_socket_t fd)
{
	union address local;
	union address remote;
	bool is_open = true;

	if (!net_socket_is_silent(fd, c->config.connect_timeout_ms) ||
	    !net_socket_addresses(fd, &local, &remote))
		return;
	QUEUE_EACH (struct http_transfer, t, &c->unanswered, unanswered_link) {
		if (!is_overdue(t) || get_info_long(t, CURLINFO_LOCAL_PORT) != address_port(&local))
			continue;
		if (is_open) /* libcurl would keep an HTTP/2 connection in its pool */
			(void)shutdown(fd, SHUT_RDWR);
		is_open = false;
		t->result = CURLE_RECV_ERROR;
		t->finished = !resend_on_new_connection(t);
		mark_pending(t);
	}
}

/* Before 8.4.0, libcurl sets no timer when it gives up on an address, and so never tries the next
 * one (curl issue 11920). The end of a pause makes it run the transfer. */
static void wake_if_connecting(const struct http_transfer *t)
{
	if (!t->is_connecting || curl_version_info(CURLVERSION_NOW)->version_num >= 0x080400)
		return;
	(void)curl_easy_pause(t->easy, CURLPAUSE_RECV);
	(void)curl_easy_pause(t->easy, CURLPAUSE_CONT);
}

/* Runs periodically while any request has no response. */
static void on_stall_check(uv_timer_t *timer)
{
	struct http_client *c = timer->data;
	struct socket_watcher *s;
	struct queue unchecked; /* libcurl may remove any of them meanwhile */
	bool has_overdue = false;

	queue_init(&unchecked);
	QUEUE_EACH (const struct http_transfer, t, &c->unanswered, unanswered_link) {
		wake_if_connecting(t);
		has_overdue = has_overdue || is_overdue(t);
	}
	if (has_overdue && ++c->overdue_checks % CHECKS_PER_SCAN == 0)
		queue_move_all(&c->sockets, &unchecked);
	if (queue_empty(&c->unanswered))
		(void)uv_timer_stop(timer);
	while ((s = QUEUE_FIRST(struct socket_watcher, &unchecked, link)) != NULL) {
		queue_remove(&s->link);
		queue_push(&c->sockets, &s->link);
		abandon_if_silent(c, s->fd);
	}
}

/* --- Requests -------------------------------------------------------------------------------- */

static bool has_header(const struct curl_slist *list, const char *line)
{
	while (list != NULL && strncasecmp(list->data, line, strcspn(line, ":") + 1) != 0)
		list = list->next;
	return list != NULL;
}

/* Convert newline-separated headers to a libcurl list, except that the values of Cookie headers are
 * joined in `cookies`. Of other headers with one name, only the first is sent. Returns NULL if out
 * of memory. */
static struct curl_slist *build_header_list(const struct http_client_request *q,
                                            struct buf *cookies)
{
	static const char cookie[] = "Cookie: ";
	const char *headers = q->headers;
	/* By default, libcurl would delay every large body. */
	struct curl_slist *list =
	    curl_slist_append(NULL, q->expects_continue ? "Expect: 100-continue" : "Expect:");

	while (list != NULL && *headers != '\0') {
		const size_t len = strcspn(headers, "\n");
		char *line = xstrndup(headers, len);
		struct curl_slist *appended = list;

		if (strncasecmp(line, cookie, strlen(cookie)) == 0)
			buf_printf(cookies, "%s%s", cookies->len > 0 ? "; " : "",
			           line + strlen(cookie));
		else if (!has_header(list, line))
			appended = curl_slist_append(list, line);
		if (appended == NULL)
			curl_slist_free_all(list);
		list = appended;
		free(line);
		headers += len + (headers[len] == '\n' ? 1 : 0);
	}
	return list;
}

/* Set the POST body. An at-most-once request on a shared connection uses read and seek callbacks,
 * so that libcurl cannot resend it. */
static void set_body_options(struct http_transfer *t, const struct http_client_request *q)
{
	CURL *e = t->easy;

	(void)curl_easy_setopt(e, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)q->body.len);
	if (!q->at_most_once || !t->client->config.multiplex) {
		(void)curl_easy_setopt(e, CURLOPT_COPYPOSTFIELDS, q->body.at);
		return;
	}
	buf_bytes(&t->request, q->body.at, q->body.len);
	(void)curl_easy_setopt(e, CURLOPT_POST, 1L);
	(void)curl_easy_setopt(e, CURLOPT_READFUNCTION, on_upload_read);
	(void)curl_easy_setopt(e, CURLOPT_READDATA, t);
	(void)curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_upload_seek);
	(void)curl_easy_setopt(e, CURLOPT_SEEKDATA, t);
}

/* libcurl calls this for each address that it tries, of the server or of a proxy. */
static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *peer)
{
	struct http_transfer *t = arg;
	const union address address = address_from_sockaddr(&peer->addr);
	int fd;

	(void)purpose;
	if (t->guard != NULL && !address_is_public(&address) &&
	    !address_ranges_contain(&t->guard->allowed, &address)) {
		t->address_refused = true;
		return CURL_SOCKET_BAD;
	}
	if (!try_address(t, &address))
		return CURL_SOCKET_BAD;
	t->socket_opened = t->is_connecting = true;
	if (t->guard == NULL || !t->client_chose_url)
		outgoing_report(&address);
	fd = socket(peer->family, peer->socktype | SOCK_CLOEXEC, peer->protocol);
	if (fd < 0 || outgoing_mark(fd, peer->family))
		return fd;
	(void)close(fd);
	return CURL_SOCKET_BAD;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl's signature */
static int on_connected(void *arg, char *peer, char *local, int peer_port, int local_port)
{
	(void)peer, (void)local, (void)peer_port, (void)local_port;
	((struct http_transfer *)arg)->is_connecting = false;
	return CURL_PREREQFUNC_OK;
}

static int on_socket_created(void *arg, curl_socket_t fd, curlsocktype purpose)
{
	struct http_transfer *t = arg;

	(void)purpose;
	/* After either host has changed its address, the kernel would retransmit for a quarter of
	 * an hour, while libcurl keeps sending requests on a shared connection. */
	net_socket_tune_clients(fd);
	if (t->ca_file == NULL || t->ca_file->cause == NULL)
		return CURL_SOCKOPT_OK;
	(void)snprintf(t->ca_error, sizeof t->ca_error, "%.200s cannot be read (%s)",
	               t->ca_file->path, t->ca_file->cause);
	return CURL_SOCKOPT_ERROR;
}

/* libcurl knows only where the distribution that built it keeps the CA certificates. */
static void find_trust_store(struct http_client *c)
{
	const curl_version_info_data *defaults = curl_version_info(CURLVERSION_NOW);
	const char *const bundles[] = {
	    defaults->cainfo,
	    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora */
	    "/etc/ssl/ca-bundle.pem",                            /* SUSE */
	    "/etc/ssl/cert.pem",                                 /* Alpine */
	};
	const char *file = getenv("SSL_CERT_FILE");
	const char *list = getenv("SSL_CERT_DIR");

	c->has_custom_ca_directories = list != NULL && list[0] != '\0';
	c->has_custom_ca_file = file != NULL && file[0] != '\0';
	c->host_ca_directories = c->has_custom_ca_directories ? list : defaults->capath;
	c->host_ca_file = c->has_custom_ca_file ? file : NULL;
	for (size_t i = 0; c->host_ca_file == NULL && i < ARRAY_LEN(bundles); i++) {
		if (bundles[i] != NULL && access(bundles[i], F_OK) == 0)
			c->host_ca_file = bundles[i];
	}
}

static CURLcode on_tls_context(CURL *easy, void *ctx, void *ca_files)
{
	(void)easy;
	ca_cache_attach(ca_files, ctx);
	return CURLE_OK;
}

/* Give libcurl the placeholder of a CA file, which takes precedence over the path. Returns false if
 * out of memory. */
static bool set_ca_placeholder(struct http_transfer *t, CURLoption option,
                               const struct ca_file *file)
{
	const char *text = file->placeholder;
	struct curl_blob blob = {.len = strlen(text), .flags = CURL_BLOB_COPY};

	memcpy((void *)&blob.data, (const void *)&text, sizeof blob.data); /* drops const */
	(void)curl_easy_setopt(t->easy, CURLOPT_SSL_CTX_FUNCTION, on_tls_context);
	(void)curl_easy_setopt(t->easy, CURLOPT_SSL_CTX_DATA, &t->client->ca_files);
	return curl_easy_setopt(t->easy, option, &blob) != CURLE_OUT_OF_MEMORY;
}

/* OpenSSL searches these directories during a handshake, so they are left out while one hangs. */
static const char *responsive_ca_directories(const struct http_client *c)
{
	char path[PATH_MAX];
	size_t len;

	if (!c->has_custom_ca_directories)
		return c->host_ca_directories;
	for (const char *at = c->host_ca_directories; *at != '\0'; at += len + (at[len] == ':')) {
		len = strcspn(at, ":");
		(void)snprintf(path, sizeof path, "%.*s", (int)len, at);
		if (path_io_access(path, X_OK) == ETIMEDOUT)
			return NULL;
	}
	return c->host_ca_directories;
}

static bool is_proxy_configured(const struct http_client_request *q)
{
	if (q->guard != NULL)
		return q->guard->proxy != NULL;
	return proxy_env_covers_https() || proxy_env_covers_http();
}

/* Only libcurl knows whether there is a proxy with TLS. Returns false if out of memory. */
static bool set_proxy_ca_options(struct http_transfer *t, const char *directories)
{
	struct http_client *c = t->client;
	const struct ca_file *file;

	(void)curl_easy_setopt(t->easy, CURLOPT_PROXY_CAPATH, directories);
	(void)curl_easy_setopt(t->easy, CURLOPT_PROXY_CAINFO,
	                       c->has_custom_ca_file ? NULL : c->host_ca_file);
	if (c->host_ca_file == NULL)
		return true;
	file = ca_cache_get(&c->ca_files, c->host_ca_file, uv_now(c->loop));
	if (file != NULL && file->cause == NULL)
		return set_ca_placeholder(t, CURLOPT_PROXY_CAINFO_BLOB, file);
	return file != NULL;
}

/* Returns false if out of memory. */
static bool set_ca_options(struct http_transfer *t, const struct http_client_request *q)
{
	struct http_client *c = t->client;
	const char *path = q->ca_file != NULL ? q->ca_file : c->config.ca_file;
	const bool may_use_proxy = is_proxy_configured(q) && !proxy_env_exempts(q->url);
	const char *directories;

	if (!url_is_https(q->url) && !may_use_proxy)
		return true;
	directories = responsive_ca_directories(c);
	if (may_use_proxy && !set_proxy_ca_options(t, directories))
		return false;
	if (path == NULL)
		path = c->host_ca_file;
	(void)curl_easy_setopt(t->easy, CURLOPT_CAINFO, path);
	(void)curl_easy_setopt(t->easy, CURLOPT_CAPATH, q->ca_file == NULL ? directories : NULL);
	if (path == NULL || !url_is_https(q->url))
		return true;
	t->ca_file = ca_cache_get(&c->ca_files, path, uv_now(c->loop));
	return t->ca_file != NULL && set_ca_placeholder(t, CURLOPT_CAINFO_BLOB, t->ca_file);
}

/* libcurl reuses a connection or TLS session only for the same blob. With a path instead, a
 * replaced certificate would stay in use. */
static void set_certificate_options(struct http_transfer *t, const struct http_client_request *q)
{
	struct curl_blob pem = {.flags = CURL_BLOB_COPY};

	(void)curl_easy_setopt(t->easy, CURLOPT_DEBUGFUNCTION, on_trace);
	(void)curl_easy_setopt(t->easy, CURLOPT_DEBUGDATA, t);
	(void)curl_easy_setopt(t->easy, CURLOPT_VERBOSE, 1L);
	if (q->client_pem == NULL)
		return;
	t->has_certificate = true;
	memcpy((void *)&pem.data, (const void *)&q->client_pem, sizeof pem.data); /* drops const */
	pem.len = strlen(q->client_pem);
	(void)curl_easy_setopt(t->easy, CURLOPT_SSLCERT_BLOB, &pem);
	(void)curl_easy_setopt(t->easy, CURLOPT_SSLKEY_BLOB, &pem);
}

static void set_connection_options(struct http_transfer *t, const struct http_client_request *q)
{
	const struct http_client_config *config = &t->client->config;
	const bool multiplex = config->multiplex && !q->at_most_once;
	CURL *e = t->easy;

	(void)curl_easy_setopt(e, CURLOPT_PROTOCOLS_STR, "http,https");
	(void)curl_easy_setopt(e, CURLOPT_USERAGENT, "erlmcp/" ERLMCP_VERSION);
	(void)curl_easy_setopt(e, CURLOPT_HTTP_VERSION,
	                       (long)(multiplex ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_1_1));
	/* Only a TLS handshake tells libcurl early whether a new connection can be shared. Without
	 * one, a request would wait for another to finish, which a GET stream never does. */
	(void)curl_easy_setopt(e, CURLOPT_PIPEWAIT, multiplex && url_is_https(q->url) ? 1L : 0L);
	(void)curl_easy_setopt(e, CURLOPT_FRESH_CONNECT,
	                       q->at_most_once && !config->multiplex ? 1L : 0L);
	if (q->at_most_once)
		(void)curl_easy_setopt(e, CURLOPT_MAXAGE_CONN, (long)AT_MOST_ONCE_IDLE_MAX_S);
	(void)curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, (long)config->connect_timeout_ms);
	(void)curl_easy_setopt(e, CURLOPT_OPENSOCKETFUNCTION, open_socket);
	(void)curl_easy_setopt(e, CURLOPT_OPENSOCKETDATA, t);
	(void)curl_easy_setopt(e, CURLOPT_SOCKOPTFUNCTION, on_socket_created);
	(void)curl_easy_setopt(e, CURLOPT_SOCKOPTDATA, t);
	(void)curl_easy_setopt(e, CURLOPT_PREREQFUNCTION, on_connected);
	(void)curl_easy_setopt(e, CURLOPT_PREREQDATA, t);
	if (url_is_https(q->url))
		set_certificate_options(t, q);
	if (proxy_env_exempts(q->url))
		(void)curl_easy_setopt(e, CURLOPT_PROXY, "");
	else if (q->guard != NULL && q->guard->proxy == NULL)
		t->missing_proxy = "fetch_proxy, because this request ignores HTTPS_PROXY";
	else if (q->guard == NULL && url_is_https(q->url) && !proxy_env_covers_https())
		t->missing_proxy = "HTTPS_PROXY";
}

/* Returns false if the guard is not in effect, for lack of memory. */
static bool set_guard_options(struct http_transfer *t, const struct http_client_request *q)
{
	CURL *e = t->easy;

	if (q->guard == NULL)
		return true;
	(void)curl_easy_setopt(e, CURLOPT_PIPEWAIT, 0L);
	(void)curl_easy_setopt(e, CURLOPT_FRESH_CONNECT, 1L);
	(void)curl_easy_setopt(e, CURLOPT_FORBID_REUSE, 1L);
	t->uses_guard_proxy = q->guard->proxy != NULL && !proxy_env_exempts(q->url);
	if (t->uses_guard_proxy)
		return curl_easy_setopt(e, CURLOPT_PROXY, q->guard->proxy) == CURLE_OK &&
		       curl_easy_setopt(e, CURLOPT_NOPROXY, "") == CURLE_OK;
	t->guard = q->guard;
	t->client_chose_url = q->client_chose_url;
	return curl_easy_setopt(e, CURLOPT_PROXY, "") == CURLE_OK;
}

/* A request may have only one Cookie header, so libcurl must merge the caller's with the jar.
 * Returns false if out of memory. */
static bool set_header_options(struct http_transfer *t, const struct http_client_request *q)
{
	AUTO_BUF cookies = buf_with_limit(SIZE_MAX);
	bool ok;

	t->headers = build_header_list(q, &cookies);
	(void)curl_easy_setopt(t->easy, CURLOPT_HTTPHEADER, t->headers);
	if (cookies.len > 0)
		(void)curl_easy_setopt(t->easy, CURLOPT_COOKIE, buf_text(&cookies));
	ok = t->headers != NULL && buf_status(&cookies) == ST_OK;
	if (q->cookies == NULL)
		return ok;
	t->cookies = json_incref(q->cookies);
	t->cookie_access = q->cookie_access;
	t->loaded_cookies = cookie_jar_load(q->cookies, t->easy);
	return ok;
}

static void set_request_options(struct http_transfer *t, const struct http_client_request *q)
{
	CURL *e = t->easy;
	struct url parsed;

	/* Without a URL, the transfer fails with CURLE_URL_MALFORMAT before it connects. */
	if (url_parse(q->url, &parsed))
		(void)curl_easy_setopt(e, CURLOPT_URL, q->url);
	/* These calls can only fail for lack of memory, which then shows up as a failed request. */
	(void)curl_easy_setopt(e, CURLOPT_PRIVATE, t);
	(void)curl_easy_setopt(e, CURLOPT_ERRORBUFFER, t->error);
	(void)curl_easy_setopt(e, CURLOPT_ACCEPT_ENCODING, "identity");
	(void)curl_easy_setopt(e, CURLOPT_HEADERFUNCTION, on_header);
	(void)curl_easy_setopt(e, CURLOPT_HEADERDATA, t);
	(void)curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_body);
	(void)curl_easy_setopt(e, CURLOPT_WRITEDATA, t);
	(void)curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
#if LIBCURL_VERSION_NUM >= 0x075700
	/* Otherwise a timeout or cancellation blocks the loop until a name lookup has finished. */
	(void)curl_easy_setopt(e, CURLOPT_QUICK_EXIT, 1L);
#endif
	(void)curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, (long)q->timeout_ms);
	set_connection_options(t, q);
	if (strcmp(q->method, "POST") == 0)
		set_body_options(t, q);
	else if (strcmp(q->method, "GET") != 0)
		(void)curl_easy_setopt(e, CURLOPT_CUSTOMREQUEST, q->method);
}

static struct transfer_group *choose_group(struct http_client *c,
                                           const struct http_client_request *q)
{
	const bool may_be_stream = q->timeout_ms <= 0 && strcmp(q->method, "GET") == 0;

	if (c->n_transfers <= UNGROUPED_TRANSFERS_MAX)
		return &c->groups[GROUP_REQUESTS];
	/* The streams still count for the size of the pool, since their sessions make the calls. */
	(void)curl_multi_setopt(c->groups[GROUP_REQUESTS].multi, CURLMOPT_MAXCONNECTS,
	                        (long)c->n_transfers * CONNECTIONS_PER_TRANSFER);
	return &c->groups[may_be_stream ? GROUP_STREAMS : GROUP_REQUESTS];
}

enum status http_client_send(struct http_client *c, const struct http_client_request *request)
{
	struct http_transfer *t = xcalloc(1, sizeof *t);

	c->n_transfers++;
	t->client = c;
	t->group = choose_group(c, request);
	t->arg = request->arg;
	t->id = request->id;
	t->at_most_once = request->at_most_once;
	t->timeout_ms = request->timeout_ms;
	t->started_ms = (int64_t)uv_now(c->loop);
	t->easy = curl_easy_init();
	buf_init(&t->request, SIZE_MAX);
	buf_init(&t->body, SIZE_MAX);
	queue_init(&t->pending_link);
	queue_push(&c->transfers, &t->link);
	queue_push(&c->unanswered, &t->unanswered_link);
	queue_push(&c->by_id[t->id % TRANSFER_BUCKETS], &t->id_link);
	queue_push(bucket_of_arg(c, t->arg), &t->arg_link);
	if (uv_is_active((uv_handle_t *)&c->stall_timer) == 0)
		(void)uv_timer_start(&c->stall_timer, on_stall_check, STALL_CHECK_MS,
		                     STALL_CHECK_MS);
	if (t->easy != NULL && set_header_options(t, request)) {
		set_request_options(t, request);
		if (set_ca_options(t, request) && set_guard_options(t, request) &&
		    buf_status(&t->request) == ST_OK &&
		    curl_multi_add_handle(t->group->multi, t->easy) == CURLM_OK)
			return ST_OK;
	}
	transfer_free(t);
	return ST_NOMEM;
}

void http_client_cancel(struct http_client *c, uint64_t request_id)
{
	struct http_transfer *t = find_transfer(c, request_id);

	if (t != NULL)
		transfer_free(t);
}

void http_client_cancel_by_arg(struct http_client *c, const void *arg)
{
	QUEUE_EACH (struct http_transfer, t, bucket_of_arg(c, arg), arg_link) {
		if (t->arg == arg)
			transfer_free(t);
	}
}

void http_client_pause(struct http_client *c, const void *arg, bool pause)
{
	if (arg == NULL && c->paused == pause)
		return;
	if (arg == NULL)
		c->paused = pause;
	QUEUE_EACH (struct http_transfer, t, &c->transfers, link) {
		if (arg != NULL && t->arg == arg)
			t->pause_requested = pause;
		if (c->paused || t->pause_requested || !t->paused)
			continue;
		t->paused = false;
		(void)curl_easy_pause(t->easy, CURLPAUSE_CONT);
	}
	/* Resuming may have buffered data. Deliver it from the event loop. */
	for (size_t i = 0; !pause && i < GROUPS; i++)
		(void)uv_timer_start(&c->groups[i].timer, on_timeout, 0, 0);
}

/* --- Lifecycle ------------------------------------------------------------------------------- */

static void client_free(struct http_client *c)
{
	ca_cache_clear(&c->ca_files);
	free(c->ca_file);
	free(c);
}

static void start_group(struct http_client *c, struct transfer_group *group)
{
	group->client = c;
	(void)uv_timer_init(c->loop, &group->timer);
	group->timer.data = c;
	(void)curl_multi_setopt(group->multi, CURLMOPT_SOCKETFUNCTION, on_socket_update);
	(void)curl_multi_setopt(group->multi, CURLMOPT_SOCKETDATA, group);
	(void)curl_multi_setopt(group->multi, CURLMOPT_TIMERFUNCTION, on_timer_update);
	(void)curl_multi_setopt(group->multi, CURLMOPT_TIMERDATA, group);
}

static void close_groups(struct http_client *c)
{
	for (size_t i = 0; i < GROUPS && c->groups[i].multi != NULL; i++)
		(void)curl_multi_cleanup(c->groups[i].multi);
}

enum status http_client_open(struct uv_loop_s *loop, const struct http_client_config *config,
                             const struct http_client_ops *ops, struct http_client **ret)
{
	struct http_client *c = xcalloc(1, sizeof *c);

	c->config = *config;
	queue_init(&c->ca_files);
	if (config->ca_file != NULL) {
		c->ca_file = xstrdup(config->ca_file);
		c->config.ca_file = c->ca_file;
	}
	if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
		goto err_client;
	for (size_t i = 0; i < GROUPS; i++) {
		c->groups[i].multi = curl_multi_init();
		if (c->groups[i].multi == NULL)
			goto err_global;
	}
	find_trust_store(c);
	c->ops = *ops;
	c->loop = loop;
	queue_init(&c->transfers);
	queue_init(&c->unanswered);
	queue_init(&c->pending);
	queue_init(&c->ready);
	queue_init(&c->sockets);
	for (size_t i = 0; i < TRANSFER_BUCKETS; i++) {
		queue_init(&c->by_id[i]);
		queue_init(&c->by_arg[i]);
	}
	(void)uv_idle_init(loop, &c->idle);
	(void)uv_timer_init(loop, &c->stall_timer);
	uv_unref((uv_handle_t *)&c->stall_timer);
	c->idle.data = c->stall_timer.data = c;
	c->open_handles = 2 + GROUPS;
	for (size_t i = 0; i < GROUPS; i++)
		start_group(c, &c->groups[i]);
	*ret = c;
	return ST_OK;
err_global:
	close_groups(c);
	curl_global_cleanup();
err_client:
	client_free(c);
	return ST_NOMEM;
}

static void on_closed(uv_handle_t *handle)
{
	struct http_client *c = handle->data;

	if (--c->open_handles == 0)
		client_free(c);
}

void http_client_close(struct http_client *c)
{
	struct http_transfer *front;

	if (c == NULL)
		return;
	while ((front = QUEUE_FIRST(struct http_transfer, &c->transfers, link)) != NULL)
		transfer_free(front);
	close_groups(c);
	curl_global_cleanup();
	queue_remove(&c->ready);
	queue_remove(&c->sockets);
	uv_close((uv_handle_t *)&c->stall_timer, on_closed);
	uv_close((uv_handle_t *)&c->idle, on_closed);
	for (size_t i = 0; i < GROUPS; i++)
		uv_close((uv_handle_t *)&c->groups[i].timer, on_closed);
}

void http_client_close_gracefully(struct http_client *c)
{
	if (c == NULL)
		return;
	c->ops.on_batch_end = NULL;
	c->draining = true;
	QUEUE_EACH (struct http_transfer, t, &c->transfers, link) {
		t->arg = NULL;
		if (t->timeout_ms <= 0)
			transfer_free(t);
	}
	if (queue_empty(&c->transfers))
		http_client_close(c);
}
