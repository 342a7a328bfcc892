/* The upstream of the gateway benchmark: an MCP server over stdio or Streamable HTTP that costs
 * almost no CPU time and starts in a millisecond, so that the results describe the gateway.
 *
 *   read     returns a text of `size` bytes after `delay_ms`; has readOnlyHint
 *   write    the same without annotations, so gateways must treat it as mutating
 *   locate   returns "owner=ADDRESS;" with the address of the host that runs the gateway's end
 */
#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <jansson.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/uio.h>
#include <unistd.h>

#include "bench.h"

enum { LINE_BYTES = 100, RESULT_MAX = 1000000, REQUEST_MAX = 65536, PART_MAX = 1024 };

/* The text of every result, already escaped for JSON. */
static char result_text[RESULT_MAX];

/* One client's connection. */
struct peer {
	FILE *in;
	int out;
	char owner[INET_ADDRSTRLEN];
};

/* A JSON-RPC response: head, text and tail, in that order. All are empty for a notification. */
struct response {
	char head[PART_MAX];
	char *text;
	size_t text_len;
	char tail[8];
};

/* Like source code and logs, each line has some escape sequences. */
static void prepare_text(void)
{
	char line[LINE_BYTES + 1];

	(void)snprintf(line, sizeof line, "%-98s\\n",
	               "the \\\"quick\\\" brown fox jumps over the lazy dog");
	for (size_t at = 0; at < RESULT_MAX; at += LINE_BYTES)
		memcpy(result_text + at, line, LINE_BYTES);
}

static void call_tool(struct peer *p, const json_t *params, struct response *r)
{
	const char *name = json_string_value(json_object_get(params, "name"));
	const json_t *arguments = json_object_get(params, "arguments");
	const size_t size = (size_t)json_integer_value(json_object_get(arguments, "size"));
	const json_int_t delay_ms = json_integer_value(json_object_get(arguments, "delay_ms"));
	const size_t used = strlen(r->head);
	const bool locate = name == NULL || strcmp(name, "locate") == 0;

	(void)snprintf(r->head + used, sizeof r->head - used,
	               "{\"content\":[{\"type\":\"text\",\"text\":\"%s%s%s", locate ? "owner=" : "",
	               locate ? p->owner : "", locate ? ";" : "");
	(void)snprintf(r->tail, sizeof r->tail, "\"}]}}\n");
	if (locate)
		return;
	if (delay_ms > 0)
		(void)usleep((useconds_t)delay_ms * 1000);
	r->text = result_text;
	r->text_len = size > RESULT_MAX ? RESULT_MAX : size - size % LINE_BYTES;
}

static const char *fixed_result(const char *method)
{
	if (strcmp(method, "initialize") == 0)
		return "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{\"tools\":{}},"
		       "\"serverInfo\":{\"name\":\"erlmcp-bench\",\"version\":\"1\"}}";
	if (strcmp(method, "tools/list") == 0)
		return "{\"tools\":[{\"name\":\"write\",\"inputSchema\":{\"type\":\"object\"}},"
		       "{\"name\":\"read\",\"inputSchema\":{\"type\":\"object\"},"
		       "\"annotations\":{\"readOnlyHint\":true}},"
		       "{\"name\":\"locate\",\"inputSchema\":{\"type\":\"object\"},"
		       "\"annotations\":{\"readOnlyHint\":true}}]}";
	return "{}";
}

/* Build the response to a message. Returns true if the message is an initialize request. */
static bool handle_message(struct peer *p, const char *text, size_t len, struct response *r)
{
	json_t *root = json_loadb(text, len, 0, NULL);
	const char *method = json_string_value(json_object_get(root, "method"));
	char *id = json_dumps(json_object_get(root, "id"), JSON_ENCODE_ANY);
	const bool is_request = method != NULL && id != NULL;
	const bool is_call = is_request && strcmp(method, "tools/call") == 0;
	const bool is_initialize = is_request && strcmp(method, "initialize") == 0;

	*r = (struct response){0};
	if (is_request)
		(void)snprintf(r->head, sizeof r->head,
		               "{\"jsonrpc\":\"2.0\",\"id\":%.256s,\"result\":%s%s", id,
		               is_call ? "" : fixed_result(method), is_call ? "" : "}\n");
	if (is_call)
		call_tool(p, json_object_get(root, "params"), r);
	free(id);
	json_decref(root);
	return is_initialize;
}

static size_t response_length(const struct response *r)
{
	return strlen(r->head) + r->text_len + strlen(r->tail);
}

/* Write prefix and the response. The descriptor blocks, so a short write means an error. */
static bool send_response(const struct peer *p, char *prefix, struct response *r)
{
	const struct iovec parts[] = {{prefix, strlen(prefix)},
	                              {r->head, strlen(r->head)},
	                              {r->text, r->text_len},
	                              {r->tail, strlen(r->tail)}};

	return writev(p->out, parts, 4) == (ssize_t)(strlen(prefix) + response_length(r));
}

/* --- stdio ----------------------------------------------------------------------------------- */

static void find_own_address(char ret[INET_ADDRSTRLEN])
{
	struct ifaddrs *list;

	if (getifaddrs(&list) != 0)
		return;
	for (const struct ifaddrs *i = list; i != NULL; i = i->ifa_next) {
		if (i->ifa_addr != NULL && i->ifa_addr->sa_family == AF_INET &&
		    (i->ifa_flags & IFF_LOOPBACK) == 0)
			(void)inet_ntop(AF_INET,
			                &((struct sockaddr_in *)(void *)i->ifa_addr)->sin_addr, ret,
			                INET_ADDRSTRLEN);
	}
	freeifaddrs(list);
}

int mcp_upstream_run_stdio(void)
{
	struct peer p = {.in = stdin, .out = STDOUT_FILENO};
	char line[REQUEST_MAX];
	char prefix[] = "";
	struct response r;

	prepare_text();
	find_own_address(p.owner);
	while (fgets(line, sizeof line, p.in) != NULL) {
		(void)handle_message(&p, line, strlen(line), &r);
		if (!send_response(&p, prefix, &r))
			break;
	}
	return 0;
}

/* --- Streamable HTTP ------------------------------------------------------------------------- */

/* Serve one HTTP request. Returns false if the connection has ended. */
static bool serve_request(struct peer *p)
{
	static const char length_header[] = "content-length:";
	char text[REQUEST_MAX];
	char headers[PART_MAX];
	struct response r;
	size_t len = 0;
	bool is_initialize;
	bool is_get;

	if (fgets(text, sizeof text, p->in) == NULL)
		return false;
	is_get = strncmp(text, "GET ", 4) == 0;
	while (fgets(text, sizeof text, p->in) != NULL && text[0] != '\r') {
		if (strncasecmp(text, length_header, sizeof length_header - 1) == 0)
			len = strtoul(text + sizeof length_header - 1, NULL, 10);
	}
	if (len > sizeof text || fread(text, 1, len, p->in) != len)
		return false;
	is_initialize = handle_message(p, text, len, &r);
	/* The session holds no state, but it makes erlmcp keep it on one node, like a process. */
	(void)snprintf(
	    headers, sizeof headers,
	    "HTTP/1.1 %s\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n%s\r\n",
	    is_get              ? "405 Method Not Allowed"
	    : r.head[0] == '\0' ? "202 Accepted"
	                        : "200 OK",
	    response_length(&r), is_initialize ? "Mcp-Session-Id: bench\r\n" : "");
	return send_response(p, headers, &r);
}

static void *serve_connection(void *arg)
{
	struct peer *p = arg;

	while (serve_request(p))
		continue;
	(void)fclose(p->in);
	free(p);
	return NULL;
}

static void accept_connection(int listener)
{
	struct sockaddr_in address = {0};
	socklen_t len = sizeof address;
	struct peer *p = calloc(1, sizeof *p);
	const int on = 1;
	pthread_t thread;

	if (p == NULL)
		die("out of memory");
	p->out = accept(listener, (struct sockaddr *)&address, &len);
	if (p->out < 0)
		die("accept: %s", strerror(errno));
	p->in = fdopen(p->out, "r");
	(void)setsockopt(p->out, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	(void)inet_ntop(AF_INET, &address.sin_addr, p->owner, sizeof p->owner);
	if (p->in == NULL || pthread_create(&thread, NULL, serve_connection, p) != 0)
		die("cannot start a thread");
	(void)pthread_detach(thread);
}

int mcp_upstream_run_http(const char *host, uint16_t port)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
	const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	prepare_text();
	(void)signal(SIGPIPE, SIG_IGN);
	if (listener < 0 || inet_pton(AF_INET, host, &address.sin_addr) != 1 ||
	    bind(listener, (struct sockaddr *)&address, sizeof address) != 0 ||
	    listen(listener, SOMAXCONN) != 0)
		die("cannot listen on %s:%u: %s", host, port, strerror(errno));
	for (;;)
		accept_connection(listener);
}
