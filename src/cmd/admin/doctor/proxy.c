/* Doctor check of the HAProxy that `erlmcp init` or the playbook runs beside the node.
 *
 * That HAProxy checks each host's node and each host's public port, to tell whether it is cut off
 * (deploy/balancers/cut-off.lua). Its metrics have the results, for whichever addresses and ports
 * it is configured with. */
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "cmd/admin/doctor/internal.h"
#include "lib/base/address.h"

enum {
	METRICS_PORT = 8405,
	METRICS_MAX = 4 << 20,
	TIMEOUT_S = 1,
	SERVER_NAME_MAX = 256, /* a host name, and the NUL */
};

#define PROXY_STATUS "\nhaproxy_server_status{proxy=\"hosts\",server=\""
#define NODE_STATUS  "\nhaproxy_server_status{proxy=\"anybody\",server=\""
#define IS_DOWN      "\",state=\"DOWN\"} 1"

/* Append the local HAProxy's metrics about its servers, if it runs. */
static void fetch_metrics(struct buf *metrics)
{
	static const char request[] = "GET /metrics?scope=server HTTP/1.0\r\n\r\n";
	const struct timeval timeout = {.tv_sec = TIMEOUT_S};
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	union address to;
	char chunk[4096];
	ssize_t n;

	if (fd < 0)
		return;
	(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
	(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
	if (address_parse("127.0.0.1", METRICS_PORT, &to) &&
	    connect(fd, &to.any, address_len(&to)) == 0 &&
	    send(fd, request, strlen(request), MSG_NOSIGNAL) > 0) {
		while ((n = recv(fd, chunk, sizeof chunk, 0)) > 0)
			buf_printf(metrics, "%.*s", (int)n, chunk);
	}
	(void)close(fd);
}

static bool is_node_down(const char *metrics, const char *host)
{
	char line[sizeof NODE_STATUS + SERVER_NAME_MAX + sizeof IS_DOWN];

	(void)snprintf(line, sizeof line, NODE_STATUS "%s" IS_DOWN, host);
	return strstr(metrics, line) != NULL;
}

void doctor_check_proxy(struct doctor *d)
{
	AUTO_BUF response = buf_with_limit(METRICS_MAX);
	const char *metrics;
	const char *at;

	if (config_get_text(&d->cli->config.values, "http_trusted_proxies")[0] == '\0')
		return;
	fetch_metrics(&response);
	metrics = buf_text(&response);
	if (strstr(metrics, PROXY_STATUS) == NULL)
		return;
	for (at = strstr(metrics, PROXY_STATUS); at != NULL; at = strstr(at, PROXY_STATUS)) {
		char host[SERVER_NAME_MAX];
		size_t len;

		at += strlen(PROXY_STATUS);
		len = strcspn(at, "\"");
		(void)snprintf(host, sizeof host, "%.*s", (int)len, at);
		/* The check of the peers reports a host that cannot be reached at all. */
		if (strncmp(at + len, IS_DOWN, strlen(IS_DOWN)) != 0 || is_node_down(metrics, host))
			continue;
		doctor_report(d, DOCTOR_WARNING,
		              "start HAProxy there, or open the public port (443) between the "
		              "hosts. Otherwise, this host may refuse its clients when nodes stop",
		              "HAProxy reaches the node on %s, but not that host's HAProxy", host);
	}
	if (json_array_size(d->findings) == 0)
		doctor_report(d, DOCTOR_OK, NULL,
		              "HAProxy reaches the HAProxy beside each node that it reaches");
}
