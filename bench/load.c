/* The load generator's event loop: manages connections, issues requests and records latencies. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "bench.h"

enum {
	EVENTS_MAX = 256,
	READ_MAX = 256 * 1024,
	STALL_S = 30, /* abort if the server is unresponsive for this many seconds */
};

void die(const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)fputs("erlmcp-bench: ", stderr);
	(void)vfprintf(stderr, fmt, args);
	(void)fputc('\n', stderr);
	va_end(args);
	exit(1);
}

uint64_t now_ns(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000000U + (uint64_t)t.tv_nsec;
}

static double process_cpu_s(void)
{
	struct rusage u;

	(void)getrusage(RUSAGE_SELF, &u);
	return (double)(u.ru_utime.tv_sec + u.ru_stime.tv_sec) +
	       (double)(u.ru_utime.tv_usec + u.ru_stime.tv_usec) / 1e6;
}

static void issue_request(struct connection *c, uint64_t since_ns)
{
	struct load *l = c->load;

	if (c->setup_step < l->options.protocol->setup_steps)
		c->op = OP_SETUP;
	else if (l->ended)
		c->op = OP_TEARDOWN;
	else
		c->op = OP_CALL;
	c->since_ns = since_ns;
	l->options.protocol->encode_request(c);
	if (buf_status(&c->out) != ST_OK)
		die("out of memory for requests");
}

static void flush_output(struct connection *c);

static void enqueue(struct connection *c, uint64_t due_ns)
{
	struct load *l = c->load;

	c->due_ns = due_ns;
	l->queue[(l->queue_head + l->queue_len++) % l->options.clients] = c;
}

/* Issue the client's next request or, with options.rate, assign it the next one of the schedule.
 * That request is overdue if all clients were busy at its time. */
static void issue_in_turn(struct connection *c, uint64_t now)
{
	struct load *l = c->load;

	if (l->options.rate == 0) {
		issue_request(c, now);
		return;
	}
	enqueue(c, l->next_due_ns);
	l->next_due_ns += 1000000000U / l->options.rate;
}

/* Start the workload on all clients at once, after all have completed their setup. */
static void start_workload(struct load *l)
{
	const uint64_t now = now_ns();
	unsigned i;

	l->started = true;
	l->next_due_ns = now;
	l->start_ns = now + (uint64_t)(l->options.warm_up_s * 1e9);
	l->end_ns = l->start_ns + (uint64_t)(l->options.seconds * 1e9);
	for (i = 0; i < (l->options.take_turns ? 1 : l->options.clients); i++) {
		issue_in_turn(&l->connections[i], now);
		flush_output(&l->connections[i]);
	}
}

static void count_error(struct load *l, const char *error)
{
	unsigned i = 0;

	l->errors++;
	while (i + 1 < ERROR_KINDS_MAX && l->error_counts[i].n > 0 &&
	       strcmp(l->error_counts[i].text, error) != 0)
		i++;
	if (l->error_counts[i].n++ == 0)
		(void)snprintf(l->error_counts[i].text, sizeof l->error_counts[i].text, "%s",
		               error);
}

static void close_window(struct load *l, uint64_t now)
{
	l->ended = true;
	l->end_ns = now;
	l->client_cpu_s += process_cpu_s();
	usage_read(&l->options, &l->after);
}

/* Return true if a request that was due within the measurement window is queued or outstanding, or
 * has just completed. Closing the window then would omit the slowest requests. */
static bool has_backlog(const struct load *l)
{
	for (unsigned i = 0; l->options.rate > 0 && i < l->options.clients; i++) {
		if (l->connections[i].due_ns < l->end_ns)
			return true;
	}
	return false;
}

/* Open or close the measurement window. It opens with the first response after the warm-up. */
static void update_window(struct load *l, uint64_t now)
{
	if (!l->measuring && l->n_warm_up++ >= l->options.min_requests && now >= l->start_ns) {
		l->measuring = true;
		l->start_ns = now;
		l->end_ns = now + (uint64_t)(l->options.seconds * 1e9);
		usage_read(&l->options, &l->before);
		l->client_cpu_s = -process_cpu_s();
	}
	if (l->measuring && !l->ended && now >= l->end_ns &&
	    l->latencies.n + l->errors >= l->options.min_requests && !has_backlog(l))
		close_window(l, now);
}

static void record_response(struct load *l, const struct connection *c, const char *error)
{
	const uint64_t now = now_ns();

	update_window(l, now);
	if (!l->measuring || l->ended)
		return;
	if (error != NULL)
		count_error(l, error);
	else
		histogram_add(&l->latencies, now - c->since_ns);
}

/* Issue the request that follows the response to c. */
static void issue_next_request(struct connection *c)
{
	struct load *l = c->load;
	struct connection *next;

	if (!l->options.take_turns) {
		issue_in_turn(c, now_ns());
		return;
	}
	next = &l->connections[(c - l->connections + 1) % l->options.clients];
	issue_request(next, now_ns());
	flush_output(next);
}

void request_complete(struct connection *c, const char *error)
{
	struct load *l = c->load;

	if (c->op == OP_SETUP) {
		if (error != NULL)
			die("client setup failed: %s", error);
		c->setup_step++;
		if (c->setup_step < l->options.protocol->setup_steps)
			issue_request(c, now_ns());
		else
			l->n_set_up++;
		return;
	}
	if (c->op == OP_TEARDOWN) {
		if (++l->n_torn_down < l->options.clients && l->options.take_turns)
			issue_next_request(c);
		return;
	}
	record_response(l, c, error);
	if (l->ended && !l->options.protocol->has_teardown)
		return;
	issue_next_request(c);
}

static void set_write_interest(struct connection *c, bool enable)
{
	struct epoll_event ev = {.events = EPOLLIN | (enable ? (unsigned)EPOLLOUT : 0U),
	                         .data.ptr = c};

	if (c->write_blocked == enable)
		return;
	c->write_blocked = enable;
	if (epoll_ctl(c->load->epoll, EPOLL_CTL_MOD, c->fd, &ev) != 0)
		die("epoll: %s", strerror(errno));
}

static void flush_output(struct connection *c)
{
	while (c->out.len > 0) {
		const ssize_t n = stream_send(c->fd, c->out.base, c->out.len);

		if (n < 0 && errno == EAGAIN) {
			set_write_interest(c, true);
			return;
		}
		if (n < 0)
			die("%s", strerror(errno));
		buf_consume(&c->out, (size_t)n);
	}
	set_write_interest(c, false);
}

static void read_input(struct connection *c)
{
	static uint8_t chunk[READ_MAX];
	const struct protocol *p = c->load->options.protocol;
	const ssize_t n = stream_recv(c->fd, chunk, sizeof chunk);
	size_t done;

	if (n < 0 && errno == EAGAIN)
		return;
	if (n <= 0)
		die("%s", n < 0 ? strerror(errno) : "the server closed the connection");
	if (c->in.len == 0) {
		done = p->on_data(c, chunk, (size_t)n);
		buf_bytes(&c->in, chunk + done, (size_t)n - done);
	} else {
		buf_bytes(&c->in, chunk, (size_t)n);
		buf_consume(&c->in, p->on_data(c, c->in.base, c->in.len));
	}
	if (buf_status(&c->in) != ST_OK)
		die("response exceeds the receive buffer limit");
}

static void watch_socket(struct connection *c)
{
	struct epoll_event ev = {.events = EPOLLIN, .data.ptr = c};

	if (epoll_ctl(c->load->epoll, EPOLL_CTL_ADD, c->fd, &ev) != 0)
		die("epoll: %s", strerror(errno));
}

/* Start the stdio upstream on a socket pair, as libuv and Node.js do. It exits when c->fd closes.
 */
static void spawn_upstream(struct connection *c)
{
	int fds[2];
	pid_t pid;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds) != 0)
		die("socketpair: %s", strerror(errno));
	pid = fork();
	if (pid < 0)
		die("fork: %s", strerror(errno));
	if (pid == 0) {
		if (dup2(fds[1], STDIN_FILENO) >= 0 && dup2(fds[1], STDOUT_FILENO) >= 0)
			(void)execl("/proc/self/exe", "erlmcp-bench", "--mcp-upstream",
			            (char *)NULL);
		_exit(1);
	}
	(void)close(fds[1]);
	c->fd = fds[0];
	watch_socket(c);
}

static void connect_to(struct load *l, struct connection *c)
{
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(l->options.port)};
	const char *host = l->options.hosts[c->host];
	const int on = 1;

	if (inet_pton(AF_INET, host, &address.sin_addr) != 1)
		die("invalid IPv4 address: %s", host);
	c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (c->fd < 0)
		die("%s", strerror(errno));
	if (connect(c->fd, (struct sockaddr *)&address, sizeof address) != 0)
		die("%s", strerror(errno));
	(void)setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
	if (l->options.ca_file != NULL)
		tls_start(c->fd, l->options.ca_file);
	watch_socket(c);
}

void connection_switch_host(struct connection *c, unsigned host)
{
	if (host == c->host)
		return;
	(void)epoll_ctl(c->load->epoll, EPOLL_CTL_DEL, c->fd, NULL);
	c->idle_fds[c->host] = c->fd;
	c->host = host;
	c->fd = c->idle_fds[host];
	c->idle_fds[host] = 0;
	if (c->fd == 0)
		connect_to(c->load, c);
	else
		watch_socket(c);
}

static void open_connection(struct load *l, unsigned i)
{
	struct connection *c = &l->connections[i];
	unsigned k;

	c->load = l;
	c->host = i % l->options.n_hosts;
	buf_init(&c->in, CONN_BUFFER_MAX);
	buf_init(&c->out, CONN_BUFFER_MAX);
	if (l->options.protocol == &mcp_stdio_protocol)
		spawn_upstream(c);
	else
		connect_to(l, c);
	/* Visit every host now, so that no TLS handshake falls within the measurement. */
	for (k = 0; l->options.route != ROUTE_NONE && k < l->options.n_hosts; k++)
		connection_switch_host(c, (c->host + 1) % l->options.n_hosts);
	l->options.protocol->open(c);
	issue_request(c, now_ns());
	flush_output(c);
}

/* Send the queued requests that are due. Returns the nanoseconds until the next one, or 0 if none
 * is queued. */
static uint64_t send_due_requests(struct load *l)
{
	const uint64_t now = now_ns();

	while (l->queue_len > 0) {
		struct connection *c = l->queue[l->queue_head];

		if (c->due_ns > now)
			return c->due_ns - now;
		l->queue_head = (l->queue_head + 1) % l->options.clients;
		l->queue_len--;
		issue_request(c, c->due_ns);
		flush_output(c);
	}
	return 0;
}

/* Return the number of events. The timeout of epoll_wait() would be rounded up to a millisecond,
 * and sending late counts as latency. epoll_pwait2() needs glibc 2.35. */
static int wait_for_events(const struct load *l, struct epoll_event events[EVENTS_MAX],
                           const struct timespec *timeout)
{
	int n = epoll_wait(l->epoll, events, EVENTS_MAX, 0);

	if (n != 0)
		return n;
	n = ppoll(&(struct pollfd){.fd = l->epoll, .events = POLLIN}, 1, timeout, NULL);
	return n > 0 ? epoll_wait(l->epoll, events, EVENTS_MAX, 0) : n;
}

static void run_loop_once(struct load *l)
{
	struct epoll_event events[EVENTS_MAX];
	struct timespec timeout = {.tv_sec = STALL_S};
	uint64_t wait_ns;
	int n;
	int i;

	if (!l->started && l->n_set_up == l->options.clients)
		start_workload(l);
	wait_ns = send_due_requests(l);
	if (wait_ns > 0)
		timeout = (struct timespec){.tv_sec = (time_t)(wait_ns / 1000000000U),
		                            .tv_nsec = (long)(wait_ns % 1000000000U)};
	n = wait_for_events(l, events, &timeout);
	if (n < 0 && errno != EINTR)
		die("cannot wait for responses: %s", strerror(errno));
	if (n == 0 && wait_ns == 0)
		die("no response from the server for %d s", STALL_S);
	for (i = 0; i < n; i++) {
		struct connection *c = events[i].data.ptr;

		if ((events[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0)
			read_input(c);
		if (c->out.len > 0)
			flush_output(c);
		else
			set_write_interest(c, false);
	}
}

int load_run(struct load *l)
{
	unsigned i;

	l->epoll = epoll_create1(EPOLL_CLOEXEC);
	l->connections = calloc(l->options.clients, sizeof *l->connections);
	l->queue = calloc(l->options.clients, sizeof(struct connection *));
	if (l->epoll < 0 || l->connections == NULL || l->queue == NULL)
		die("cannot start the benchmark: %s", strerror(errno));
	for (i = 0; i < l->options.clients; i++)
		open_connection(l, i);
	while (!l->ended ||
	       (l->options.protocol->has_teardown && l->n_torn_down < l->options.clients))
		run_loop_once(l);
	for (i = 0; i < l->options.clients; i++) {
		struct connection *c = &l->connections[i];

		l->options.protocol->close(c);
		(void)close(c->fd);
		buf_close(&c->in);
		buf_close(&c->out);
	}
	free(l->connections);
	free(l->queue);
	(void)close(l->epoll);
	return 0;
}
