/* Load generator for MCP servers and gateways. Every system is measured with the same event loop,
 * clients and clock.
 *
 * Each client has its own connection and one outstanding request. A struct protocol encodes
 * requests and parses responses; everything else is in load.c.
 *
 * Without a rate, a client sends its next request as soon as it has a response. With a rate,
 * requests are due on a fixed schedule and are timed from then, even if no client was free to send
 * them. Otherwise a stalled server would delay only one measured request per client. */
#ifndef BENCH_BENCH_H
#define BENCH_BENCH_H

#include <stddef.h>
#include <stdint.h>

#include "histogram.h"
#include "lib/base/buf.h"

enum {
	SERVERS_MAX = 16, /* limit on target hosts, and on monitored server processes */
	CONNECTIONS_MAX = 16384,
	CONN_BUFFER_MAX = 16 << 20, /* limit on each I/O buffer of a connection, in bytes */
	ERROR_KINDS_MAX = 8,        /* distinct errors counted; the rest share the last counter */
};

enum op {
	OP_SETUP, /* one of the setup requests that precede the measurement */
	OP_CALL,
	OP_TEARDOWN, /* delete the session after the measurement */
};

/* Which host receives a call. The owner is the host that runs the session's upstream. */
enum route {
	ROUTE_NONE, /* the connection's host, without looking for the owner */
	ROUTE_OWNER,
	ROUTE_FORWARDED,   /* the other hosts in turn */
	ROUTE_ROUND_ROBIN, /* all hosts in turn */
};

struct load;

/* An error message and the number of requests that failed with it. */
struct error_count {
	char text[96];
	uint64_t n;
};

/* One client's connection to the system under test. It has at most one outstanding request. */
struct connection {
	struct load *load;
	int fd;
	unsigned host;             /* index into options.hosts */
	int idle_fds[SERVERS_MAX]; /* open sockets to the other hosts, or 0 */
	bool write_blocked;        /* the socket buffer is full; waiting for EPOLLOUT */
	struct buf in;             /* partially received response */
	struct buf out;            /* bytes not yet sent */
	void *state;               /* private state of the protocol driver */
	unsigned setup_step;       /* number of setup steps completed */
	enum op op;                /* operation in progress */
	uint64_t since_ns; /* start of the latency: when it was sent, or due_ns with a rate */
	uint64_t due_ns;   /* when its queued or outstanding request should be sent */
};

/* Protocol driver: encodes requests and parses responses for one system under test. */
struct protocol {
	const char *name;
	unsigned setup_steps; /* requests that each client sends before the measurement */
	bool has_teardown;    /* clients finish their last request and then send OP_TEARDOWN */
	/* Initialize the protocol state of a new connection. */
	void (*open)(struct connection *c);
	void (*close)(struct connection *c);
	/* Encode the client's current request and append it to c->out. */
	void (*encode_request)(struct connection *c);
	/* Parse received bytes and call request_complete() for each complete response. Returns the
	 * number of bytes consumed. */
	size_t (*on_data)(struct connection *c, const uint8_t *bytes, size_t len);
};

extern const struct protocol mcp_gateway_protocol;
extern const struct protocol mcp_stdio_protocol;

/* Command-line options of erlmcp-bench. */
struct options {
	const struct protocol *protocol;
	const char *hosts[SERVERS_MAX]; /* assigned to connections round-robin */
	unsigned n_hosts;
	uint16_t port;
	const char *token;     /* bearer token, or NULL */
	const char *ca_file;   /* connect with TLS and trust this CA; NULL for plain TCP */
	unsigned clients;      /* total number of clients */
	const char *tool;      /* tool to call */
	const char *arguments; /* tool arguments as JSON */
	enum route route;      /* mcp-gateway: which host receives each call */
	size_t result_bytes;   /* a shorter response to a call is an error */
	bool take_turns;       /* only one client at a time has a request outstanding */
	unsigned rate;         /* requests per second over all clients, or 0 for no limit */
	unsigned min_requests; /* extend the warm-up and the measurement to this many responses */
	double warm_up_s;
	double seconds; /* duration of the measurement */
	unsigned n_servers;
	long server_pids[SERVERS_MAX]; /* processes whose resource usage is measured */
};

/* Perform a TLS handshake on a connected, blocking socket, and exit if it fails. Once this has been
 * called, stream_send() and stream_recv() use TLS for all sockets. */
void tls_start(int fd, const char *ca_file);
/* Like send(2), with TLS if it is in use. */
ssize_t stream_send(int fd, const void *bytes, size_t len);
/* Like recv(2), with TLS if it is in use. cap must be at least 16 KiB, the size of a TLS record. */
ssize_t stream_recv(int fd, void *ret, size_t cap);

/* CPU time, memory and disk bandwidth used by the monitored server processes. */
struct usage {
	double cpu_s;        /* total CPU time in seconds */
	uint64_t disk_bytes; /* total bytes written to storage */
	uint64_t rss;        /* total resident set size in bytes */
	uint64_t rss_max;    /* resident set size of the largest process */
};

/* State and results of one benchmark run. */
struct load {
	struct options options;
	int epoll;
	struct connection *connections;
	unsigned n_set_up;    /* clients that have completed their setup */
	unsigned n_torn_down; /* clients that have completed OP_TEARDOWN */
	uint64_t n_warm_up;   /* responses during the warm-up */
	bool started;         /* all clients have started the workload */
	bool measuring;       /* the warm-up has finished */
	bool ended;
	uint64_t start_ns; /* start of the measurement window */
	uint64_t end_ns;
	uint64_t errors;
	struct error_count error_counts[ERROR_KINDS_MAX]; /* in order of first occurrence */
	struct connection **queue; /* clients that wait to send: a ring buffer ordered by due_ns */
	unsigned queue_head;
	unsigned queue_len;
	uint64_t next_due_ns; /* with options.rate: due time of the first unassigned request */
	struct histogram latencies;
	struct usage before;
	struct usage after;
	double client_cpu_s;
};

/* Run the benchmark described by l->options and store the results in l. Returns 0; fatal errors
 * exit the process. */
int load_run(struct load *l);

/* Return CLOCK_MONOTONIC in nanoseconds. */
uint64_t now_ns(void);
/* Send the connection's next request to another host. No request may be outstanding. The socket to
 * the previous host stays open for reuse. */
void connection_switch_host(struct connection *c, unsigned host);
/* Record the response to a client's request, and issue its next request. error is NULL on success.
 * An error during setup is fatal. */
void request_complete(struct connection *c, const char *error);
/* Print a formatted error message to stderr and exit with status 1. */
void die(const char *fmt, ...) __attribute__((noreturn, format(printf, 1, 2)));

/* Read the resource usage of o->server_pids from /proc. Exits on failure. */
void usage_read(const struct options *o, struct usage *ret);

/* Serve the benchmark's MCP tools on stdin and stdout. Returns 0 at the end of input. */
int mcp_upstream_run_stdio(void);
/* Serve the benchmark's MCP tools over Streamable HTTP. Does not return. */
int mcp_upstream_run_http(const char *host, uint16_t port);

#endif
