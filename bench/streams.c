/* Measures the cost of open SSE streams. It runs the node's HTTP server, and a child process that
 * opens the streams and reads from them. The results are the user-space memory and CPU time of the
 * server process; kernel memory is not included.
 *
 *   erlmcp-streams [STREAMS [SECONDS]] */
#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#include "lib/http/io/server.h"
#include "lib/net/listener.h"

enum {
	/* interval of the SSE comments that keep proxies from closing an idle stream */
	PING_S = 15,
	PING_BATCHES_PER_S = 20,
};

struct bench {
	uv_loop_t loop;
	uv_timer_t timer;
	struct http_server *server;
	unsigned target;
	unsigned seconds;
	uint64_t *streams; /* connection IDs */
	unsigned n;
	unsigned next; /* next stream to ping */
	unsigned n_closed;
	unsigned phase;
	double baseline_kib;
	double phase_start_cpu_s;
};

static int64_t now_us(void *arg)
{
	(void)arg;
	return (int64_t)(uv_hrtime() / 1000);
}

static double process_cpu_s(void)
{
	struct rusage u;

	(void)getrusage(RUSAGE_SELF, &u);
	return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
	       (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

static double memory_kib(void)
{
	unsigned long all;
	unsigned long resident = 0;
	FILE *f = fopen("/proc/self/statm", "re");

	if (f == NULL || fscanf(f, "%lu %lu", &all, &resident) != 2)
		resident = 0;
	if (f != NULL)
		(void)fclose(f);
	return (double)resident * (double)sysconf(_SC_PAGESIZE) / 1024;
}

static void on_headers(void *arg, uint64_t connection, const struct http_head *head,
                       struct http_request_limits *ret)
{
	(void)arg;
	(void)connection;
	(void)head;
	ret->long_running = true;
}

static void on_close(void *arg, uint64_t connection)
{
	struct bench *b = arg;

	(void)connection;
	b->n_closed++;
}

static void on_timer(uv_timer_t *timer);

static void on_request(void *arg, uint64_t connection, const struct http_request *request)
{
	const struct http_response head = {.code = 200, .body = "id: 1\ndata:\n\n", .len = 13};
	struct bench *b = arg;

	(void)request;
	http_server_begin_stream(b->server, connection, &head);
	b->streams[b->n++] = connection;
	if (b->n == b->target)
		(void)uv_timer_start(&b->timer, on_timer, 1000, 0);
}

static void print_cpu_usage(struct bench *b, const char *label)
{
	const double share = (process_cpu_s() - b->phase_start_cpu_s) / b->seconds;

	(void)printf("%-46s %6.2f %% of one CPU\n", label, 100 * share);
	(void)fflush(stdout);
}

/* Send a keep-alive comment to the next batch of streams, so that each gets one every PING_S. */
static void ping_next_batch(struct bench *b)
{
	for (unsigned i = 0; i < b->n / (PING_S * PING_BATCHES_PER_S) + 1; i++)
		(void)http_server_write(b->server, b->streams[b->next++ % b->n], ":\n\n", 3);
}

static void on_ping(uv_timer_t *timer)
{
	ping_next_batch(timer->data);
}

static void on_timer(uv_timer_t *timer)
{
	struct bench *b = timer->data;
	static uv_timer_t pings;

	switch (b->phase++) {
	case 0:
		(void)printf("%-46s %6.2f KiB\n", "memory per open stream",
		             (memory_kib() - b->baseline_kib) / b->n);
		break;
	case 1:
		print_cpu_usage(b, "all streams idle");
		(void)uv_timer_init(&b->loop, &pings);
		pings.data = b;
		(void)uv_timer_start(&pings, on_ping, 0, 1000 / PING_BATCHES_PER_S);
		break;
	default:
		print_cpu_usage(b, "one keep-alive per stream every 15 s");
		if (b->n_closed > 0)
			(void)printf("%u streams closed unexpectedly\n", b->n_closed);
		uv_stop(&b->loop);
		return;
	}
	b->phase_start_cpu_s = process_cpu_s();
	(void)uv_timer_start(&b->timer, on_timer, (uint64_t)b->seconds * 1000, 0);
}

static int open_stream(const struct sockaddr_in *address)
{
	static const char request[] =
	    "GET /mcp HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n";
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0 || connect(fd, (const struct sockaddr *)address, sizeof *address) != 0 ||
	    send(fd, request, sizeof request - 1, MSG_NOSIGNAL) != sizeof request - 1) {
		perror("erlmcp-streams: cannot open a stream");
		_exit(EXIT_FAILURE);
	}
	return fd;
}

/* Open n streams and discard their data until the server exits. Runs in the child process. */
static void run_clients(unsigned n, const struct sockaddr_in *address)
{
	struct pollfd *fds = calloc(n, sizeof *fds);
	char bytes[4096];

	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	for (unsigned i = 0; fds != NULL && i < n; i++)
		fds[i] = (struct pollfd){.fd = open_stream(address), .events = POLLIN};
	while (fds != NULL && poll(fds, n, -1) >= 0) {
		for (unsigned i = 0; i < n; i++) {
			if (fds[i].revents != 0 && recv(fds[i].fd, bytes, sizeof bytes, 0) <= 0)
				_exit(EXIT_SUCCESS);
		}
		/* The clients are not being measured, so they can poll slowly. */
		(void)usleep(100 * 1000);
	}
	_exit(EXIT_FAILURE);
}

/* Store a loopback address with a currently unused port in *address. */
static void find_free_port(struct sockaddr_in *address)
{
	socklen_t len = sizeof *address;
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	*address = (struct sockaddr_in){.sin_family = AF_INET};
	address->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	if (bind(fd, (const struct sockaddr *)address, len) != 0 ||
	    getsockname(fd, (struct sockaddr *)address, &len) != 0)
		abort();
	close(fd);
}

int main(int argc, char **argv)
{
	static struct bench b;
	const struct http_server_ops ops = {.arg = &b,
	                                    .on_headers = on_headers,
	                                    .on_request = on_request,
	                                    .on_disconnect = on_close,
	                                    .now_us = now_us};
	struct http_server_config config = {.interface = "127.0.0.1", .dedicated_loop = true};
	struct http_server_stats counts;
	struct sockaddr_in address;
	pid_t clients;

	b.target = argc > 1 ? (unsigned)strtoul(argv[1], NULL, 10) : 10000;
	b.seconds = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 10;
	if (b.target == 0 || b.target > HTTP_CONNECTIONS_MAX || b.seconds == 0) {
		(void)fprintf(stderr, "erlmcp-streams [STREAMS [SECONDS]]\n");
		return 64;
	}
	(void)listener_raise_fd_limit();
	find_free_port(&address);
	config.port = ntohs(address.sin_port);
	config.max_connections = b.target;
	b.streams = calloc(b.target, sizeof *b.streams);
	if (b.streams == NULL || uv_loop_init(&b.loop) != 0 ||
	    http_server_open(&b.loop, &config, &ops, &b.server) != ST_OK)
		return EXIT_FAILURE;
	http_server_get_stats(b.server, &counts);
	if (counts.max_connections < b.target + HTTP_EVICTABLE_SLOTS) {
		(void)fprintf(stderr, "erlmcp-streams: too few descriptors (ulimit -n)\n");
		return EXIT_FAILURE;
	}
	(void)uv_timer_init(&b.loop, &b.timer);
	b.timer.data = &b;
	b.baseline_kib = memory_kib();
	clients = fork();
	if (clients == 0)
		run_clients(b.target, &address);
	(void)printf("%u event streams, %u s per phase\n", b.target, b.seconds);
	(void)fflush(stdout);
	(void)uv_run(&b.loop, UV_RUN_DEFAULT);
	(void)kill(clients, SIGKILL);
	(void)waitpid(clients, NULL, 0);
	return b.n_closed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
