/* Doctor checks of the network: DNS, ports, EPMD, peers (including clocks and versions) and
 * quorum. */
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "cmd/admin/doctor/internal.h"
#include "cmd/admin/doctor/mtu.h"
#include "config/options.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/address.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/net/socket.h"
#include "lib/os/lockfile.h"
#include "lib/os/thread.h"
#include "node/cli/format.h"
#include "node/cli/remote.h"
#include "node/cli/status.h"
#include "replication/cluster/quorum.h"

enum {
	NAMES_MAX = 64,            /* maximum nodes per host */
	CONNECT_TIMEOUT_MS = 2000, /* bounds the user's wait for a host that drops packets */
	/* a timeout after a successful ping suggests that large packets are dropped */
	REQUEST_TIMEOUT_MS = 2000,
	SLOW_DNS_MS = 500,        /* slower lookups delay reconnection */
	CLOCK_WARNING_MS = 500,   /* skew that makes logs hard to correlate between nodes */
	CLOCK_FAILURE_MS = 60000, /* skew that affects certificate validity and TTLs */
	RESPONSE_MAX = 1 << 20,
};

static double now_ms(clockid_t clock)
{
	struct timespec t;

	(void)clock_gettime(clock, &t);
	return (double)t.tv_sec * 1e3 + (double)t.tv_nsec / 1e6;
}

static const char *host_of(const char *node)
{
	const char *at = strchr(node, '@');

	return at == NULL ? node : at + 1;
}

/* --- DNS ------------------------------------------------------------------------------------- */

struct lookup {
	const char *host;
	struct addrinfo *found;
	int code;
};

static void *run_lookup(void *arg)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct lookup *lookup = arg;

	lookup->code = getaddrinfo(lookup->host, NULL, &hints, &lookup->found);
	return NULL;
}

/* Like getaddrinfo(), but returns EAI_INPROGRESS if no name server responds in time. The lookup is
 * then left to end with the check's process. */
static int resolve_host(const struct doctor *d, const char *host, struct addrinfo **ret)
{
	struct lookup *lookup = xcalloc(1, sizeof *lookup);
	pthread_t thread;
	int code;

	lookup->host = host;
	if (thread_start(&thread, run_lookup, lookup) != 0)
		(void)run_lookup(lookup);
	else if (!thread_join_within(thread, d->silence_ms))
		return EAI_INPROGRESS;
	*ret = lookup->found;
	code = lookup->code;
	free(lookup);
	return code;
}

/* Return the time since the local node last had contact with a peer, or -1 if it never had or is
 * not running. */
static double peer_idle_ms(const struct doctor *d, const char *node)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(d->status, "votes"), i, m) {
		const json_t *idle = json_object_get(m, "silent_ms");

		if (strcmp(json_get_str(m, "name"), node) == 0 && json_is_number(idle))
			return json_number_value(idle);
	}
	return -1;
}

/* Return true if a member that the local node hears reports that it hears the peer. */
static bool is_heard_by_another(const json_t *status, const char *node)
{
	const json_t *member;
	const json_t *edge;
	size_t i;
	size_t k;

	json_array_foreach (json_object_get(status, "edges"), i, edge) {
		if (!json_get_bool(edge, "up") || strcmp(json_get_str(edge, "from"), node) != 0)
			continue;
		json_array_foreach (json_object_get(status, "members"), k, member) {
			if (strcmp(json_get_str(member, "name"), json_get_str(edge, "to")) == 0 &&
			    json_get_bool(member, "heard"))
				return true;
		}
	}
	return false;
}

/* Return true if the local node knows from other members that a peer is running. */
static bool is_up_behind_cut(const struct doctor *d, const char *node)
{
	if (cli_status_has_alarm(d->status, "link_cut") && is_heard_by_another(d->status, node))
		return true;
	return strcmp(json_get_str(d->status, "cause"), "link_cut") == 0;
}

/* Report a failed DNS lookup. If the peer was reachable before, its name is correct: container
 * networks stop resolving the name of a stopped container. */
static void report_dns_failure(struct doctor *d, const char *node, int gai_code)
{
	const double idle = peer_idle_ms(d, node);
	char duration[32];

	if (gai_code == EAI_INPROGRESS)
		doctor_report(d, DOCTOR_FAILURE, DOCTOR_DNS_REMEDY, "%s: DNS lookup timed out",
		              node);
	else if (idle >= 0)
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "the host is down or disconnected: start it, or restore connectivity to it",
		    "%s no longer resolves; it was reachable %s ago, so the name is correct",
		    host_of(node), format_duration_ms(idle, duration, sizeof duration));
	else if (gai_code == EAI_AGAIN)
		doctor_report(d, DOCTOR_FAILURE,
		              "check that the DNS server is up and reachable; the name cannot be "
		              "verified until then",
		              "%s: DNS lookup timed out", host_of(node));
	else
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "check that the host is up (a stopped container's name does not resolve). If "
		    "it is, correct the name in ERLMCP_SEED_NODES, or add it to DNS or /etc/hosts",
		    "%s: %s", host_of(node), gai_strerror(gai_code));
}

/* Append the addresses as a comma-separated list, such as "10.0.0.1, fd00::1". */
static void list_addresses(const struct addrinfo *found, struct buf *b)
{
	struct address_list list;
	char text[ADDRESS_TEXT_MAX];

	address_list_from_addrinfo(found, &list);
	for (unsigned i = 0; i < list.n; i++) {
		address_text(&list.addrs[i], text);
		buf_printf(b, "%s%s", i == 0 ? "" : ", ", text);
	}
}

void doctor_check_dns(struct doctor *d)
{
	const char *node = d->target_node;
	const double begin = now_ms(CLOCK_MONOTONIC);
	struct addrinfo *found = NULL;
	const int st = resolve_host(d, host_of(node), &found);
	const double elapsed_ms = now_ms(CLOCK_MONOTONIC) - begin;
	union address numeric;
	AUTO_BUF addresses = buf_with_limit((size_t)ADDRESS_LIST_MAX * (ADDRESS_TEXT_MAX + 2));

	if (st != 0) {
		report_dns_failure(d, node, st);
		return;
	}
	if (address_parse(host_of(node), 0, &numeric)) {
		freeaddrinfo(found);
		doctor_report(d, DOCTOR_OK, NULL, "%s is an IP address: no DNS lookup needed",
		              host_of(node));
		return;
	}
	list_addresses(found, &addresses);
	freeaddrinfo(found);
	doctor_report(d, elapsed_ms >= SLOW_DNS_MS ? DOCTOR_WARNING : DOCTOR_OK,
	              elapsed_ms >= SLOW_DNS_MS ? "slow lookups delay reconnection: fix the DNS "
	                                          "server, or add the members to /etc/hosts"
	                                        : NULL,
	              "%s resolved to %s in %.1f ms", host_of(node), buf_text(&addresses),
	              elapsed_ms);
}

/* --- Ports --------------------------------------------------------------------------- */

static bool is_port_free(const char *interface, uint16_t port)
{
	int fd;

	if (net_socket_listen(interface, port, &fd) != ST_OK)
		return false;
	(void)close(fd);
	return true;
}

/* Return the running node's cluster status, which the caller owns, or NULL. */
static json_t *fetch_cluster_status(const struct node_config *v)
{
	const struct control_request request = {v->data_dir, "cluster-status", NULL, 0,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT reply = {0};

	if (control_call(&request, &reply) != ST_OK)
		return NULL;
	return json_parse(buf_view(&reply.out));
}

/* Return true if text is an address that this host does not have. */
static bool is_missing_address(const char *text)
{
	return text[0] != '\0' && !config_host_system.is_local(NULL, text);
}

/* Unlike the distribution port, the HTTP port stays on exactly the address that it was given. */
static void check_http_address(struct doctor *d, const struct node_config *v)
{
	if (v->http_port != 0 && is_missing_address(v->http_interface))
		doctor_report(d, DOCTOR_FAILURE,
		              "restore the address, or change the setting and restart the node",
		              "http_interface %s is no longer an address of this host: port %u is "
		              "unreachable",
		              v->http_interface, v->http_port);
}

/* Report where the node listens, which may differ from dist_interface. */
static void check_listener(struct doctor *d, const json_t *listener)
{
	static const char remedy[] = "reconnect the host to its network, or correct dist_interface "
	                             "and restart the node";
	const char *configured = d->cli->config.values.dist_interface;
	const char *address = json_get_str(listener, "address");
	const long long port = json_get_int(listener, "port");
	union address parsed;

	if (listener == NULL)
		doctor_report(d, DOCTOR_OK, NULL,
		              "the node is running, but did not report its port");
	else if (is_missing_address(address))
		doctor_report(d, DOCTOR_FAILURE, remedy,
		              "the node listens on %s, port %lld, which this host no longer has",
		              address, port);
	else if (address_parse(address, 0, &parsed) && address_is_loopback(&parsed) &&
	         is_missing_address(configured))
		doctor_report(d, DOCTOR_WARNING, remedy,
		              "the node listens only on loopback, port %lld", port);
	else
		doctor_report(d, DOCTOR_OK, NULL, "the node listens on %s, port %lld",
		              address[0] == '\0' ? "all addresses" : address, port);
}

/* status is the running node's cluster status, or NULL. */
static void check_http_port(struct doctor *d, const json_t *status)
{
	static const char remedy[] = "stop the process using the port (`ss -ltnp`), or choose "
	                             "another with --port or ERLMCP_HTTP_PORT; then start the "
	                             "node again";
	const struct node_config *v = &d->cli->config.values;
	enum status st;
	pid_t pid;
	int fd;

	if (json_get_bool(status, "http_port_busy"))
		doctor_report(d, DOCTOR_WARNING, remedy,
		              "the node serves no MCP, metrics or health checks: its HTTP port was "
		              "already in use when it started");
	/* A node that is stalled or still loading holds the port itself. */
	if (d->node_up || v->http_port == 0 || !cli_disk_is_responsive(d->cli) ||
	    lockfile_holder(v->data_dir, &pid) == ST_OK)
		return;
	st = net_socket_listen(v->http_interface, (uint16_t)v->http_port, &fd);
	if (st == ST_OK)
		(void)close(fd);
	else
		doctor_report(d,
		              st == ST_EXISTS && !config_requires_http(&d->cli->config)
		                  ? DOCTOR_WARNING
		                  : DOCTOR_FAILURE,
		              st == ST_EXISTS ? remedy : "correct http_interface or http_port",
		              "HTTP port %u: %s", v->http_port, net_socket_listen_error(st));
}

void doctor_check_ports(struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	const char *interface =
	    is_missing_address(v->dist_interface) ? "127.0.0.1" : v->dist_interface;
	json_t *status = d->node_up ? fetch_cluster_status(v) : NULL;
	uint32_t port = v->dist_listen_min;

	check_http_port(d, status);
	if (d->node_up) {
		check_listener(d, json_object_get(status, "listener"));
		check_http_address(d, v);
		json_decref(status);
		return;
	}
	while (port < v->dist_listen_max && !is_port_free(interface, (uint16_t)port))
		port++;
	if (is_port_free(interface, (uint16_t)port))
		doctor_report(d, DOCTOR_OK, NULL, "port %u is free for the other nodes", port);
	else
		doctor_report(d, DOCTOR_FAILURE,
		              "stop the processes using these ports (`ss -ltnp`), or set "
		              "ERLMCP_DIST_LISTEN_MIN and _MAX",
		              "no port in the range %u-%u is available", v->dist_listen_min,
		              v->dist_listen_max);
}

/* --- EPMD ---------------------------------------------------------------------------- */

/* Look up a node's port in the EPMD on host. Returns 0 if the node is not registered, or -1 if EPMD
 * is unreachable. */
static int lookup_port_on_host(struct doctor *d, const char *host, const char *node)
{
	/* EPMD has no TLS, so a lookup must not fail for the certificate. */
	const struct dist_client_config config = {.name = "doctor@127.0.0.1",
	                                          .cookie = "unused",
	                                          .epmd_port =
	                                              (uint16_t)d->cli->config.values.epmd_port};
	struct net_epmd_entry *names = xcalloc(NAMES_MAX, sizeof *names);
	const size_t len = strcspn(node, "@");
	struct dist_client *client = NULL;
	char error[NET_ERROR_MAX];
	size_t n = 0;
	int port = -1;

	if (dist_client_open(&config, &client, error, sizeof error) == ST_OK) {
		dist_client_limit_silence(client, d->silence_ms);
		if (dist_client_epmd_names(client, host, names, NAMES_MAX, &n) == ST_OK)
			port = 0;
	}
	dist_client_close(client);
	for (size_t i = 0; i < n && port == 0; i++) {
		if (strlen(names[i].name) == len && strncmp(names[i].name, node, len) == 0)
			port = names[i].port;
	}
	free(names);
	return port;
}

static int lookup_port(struct doctor *d, const char *node)
{
	const struct node_config *v = &d->cli->config.values;

	return v->epmd_port == 0 ? (int)v->dist_listen_min
	                         : lookup_port_on_host(d, host_of(node), node);
}

/* Falls back to the loopback address, since the local host name may not resolve. */
void doctor_check_epmd(struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	int port;

	if (v->epmd_port == 0) {
		doctor_report(d, DOCTOR_OK, NULL,
		              "EPMD is disabled: all members must listen on port %u",
		              v->dist_listen_min);
		return;
	}
	d->silence_ms /= 2; /* for each of the two attempts */
	port = lookup_port(d, v->node_name);
	if (port < 0)
		port = lookup_port_on_host(d, "127.0.0.1", v->node_name);
	if (port < 0)
		doctor_report(d, d->node_up ? DOCTOR_FAILURE : DOCTOR_WARNING,
		              d->node_up ? "the node should start EPMD within seconds; otherwise "
		                           "check whether port 4369 is blocked"
		                         : "the node starts EPMD automatically",
		              "EPMD is not responding on local port %u", v->epmd_port);
	else if (port == 0)
		doctor_report(
		    d, d->node_up ? DOCTOR_FAILURE : DOCTOR_OK,
		    d->node_up ? "the node should register again within seconds; otherwise it uses "
		                 "a different EPMD (check ERL_EPMD_PORT)"
		               : NULL,
		    "EPMD responds on port %u; this node is not registered", v->epmd_port);
	else
		doctor_report(
		    d, d->node_up ? DOCTOR_OK : DOCTOR_WARNING,
		    d->node_up
		        ? NULL
		        : "the node has stalled, its data directory was deleted or moved, or "
		          "another node has the same name: find the port's owner with `ss -ltnp`",
		    d->node_up ? "this node is registered, with port %d"
		               : "a node with this name is registered on port %d, but the control "
		                 "socket in the data directory is not responding",
		    port);
}

/* --- Peers --------------------------------------------------------------------------- */

void doctor_check_timing(struct doctor *d)
{
	const json_t *timing = json_object_get(d->status, "timing");
	const char *remedy = json_get_str(timing, "remedy");

	if (timing == NULL)
		return;
	if (remedy[0] == '\0')
		doctor_report(d, DOCTOR_OK, NULL, "%s", json_get_str(timing, "text"));
	else
		doctor_report(d, DOCTOR_WARNING, remedy, "%s", json_get_str(timing, "text"));
	if (json_get_bool(timing, "reads_failing"))
		doctor_report(d, DOCTOR_FAILURE,
		              "check the link to the leader, and this node's lag in `erlmcp-admin "
		              "cluster status`",
		              "this node is not ready, because its confirmed reads time out");
}

static enum status probe_address(const union address *to, int timeout_ms)
{
	struct pollfd wait = {.events = POLLOUT};
	int error = 0;
	socklen_t len = sizeof error;

	wait.fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (wait.fd < 0)
		return ST_IO;
	if (connect(wait.fd, &to->any, address_len(to)) != 0 && errno != EINPROGRESS)
		error = errno;
	if (error == 0 && poll(&wait, 1, timeout_ms) == 0)
		error = ETIMEDOUT;
	else if (error == 0)
		(void)getsockopt(wait.fd, SOL_SOCKET, SO_ERROR, &error, &len);
	(void)close(wait.fd);
	if (error == 0)
		return ST_OK;
	return error == ETIMEDOUT ? ST_TIMEOUT : ST_REFUSED;
}

/* Test a TCP connection to host. Like a node, try its addresses until one accepts. */
static enum status probe_host(const struct doctor *d, const char *host, int port)
{
	const int timeout_ms = MIN(CONNECT_TIMEOUT_MS, (int)d->silence_ms);
	enum status st = ST_NOT_FOUND;
	struct address_list list;
	struct addrinfo *found;

	if (resolve_host(d, host, &found) != 0)
		return st;
	address_list_from_addrinfo(found, &list);
	freeaddrinfo(found);
	for (unsigned i = 0; i < list.n && st != ST_OK; i++) {
		address_set_port(&list.addrs[i], (uint16_t)port);
		st = probe_address(&list.addrs[i], timeout_ms / (int)list.n);
	}
	return st;
}

/* Fetch a peer's status, which the caller owns, or return NULL on failure. *ret_ping_ok is true if
 * the cookies match and small packets arrive. *ret_ahead_ms is the peer's wall clock minus ours. */
static json_t *fetch_peer_status(struct dist_client *client, const char *node, bool *ret_ping_ok,
                                 double *ret_ahead_ms)
{
	struct remote_call call = {.node = node,
	                           .module = "erlmcp_split_brain_detector",
	                           .function = "explain",
	                           .n_args = 1,
	                           .timeout_ms = REQUEST_TIMEOUT_MS};
	const struct term *json;
	struct arena arena;
	json_t *status = NULL;
	double begin;
	double end;
	struct buf b;

	arena_init(&arena, 4096);
	buf_init(&b, RESPONSE_MAX);
	json = term_atom(&arena, "json");
	call.args = &json;
	*ret_ping_ok = dist_client_ping(client, node);
	if (!*ret_ping_ok)
		/* the ping also keeps connection setup out of the clock measurement */
		goto out;
	begin = now_ms(CLOCK_REALTIME);
	if (remote_call_text(client, &call, &b) == ST_OK) {
		end = now_ms(CLOCK_REALTIME);
		status = json_parse(buf_view(&b));
		*ret_ahead_ms = (double)json_get_int(json_object_get(status, "clock"), "wall_ms") -
		                (begin + end) / 2;
	}
out:
	buf_close(&b);
	arena_close(&arena);
	return status;
}

static void check_clock(struct doctor *d, const char *node, double ahead_ms)
{
	const double skew_ms = ahead_ms < 0 ? -ahead_ms : ahead_ms;
	int level = DOCTOR_OK;

	if (skew_ms >= CLOCK_FAILURE_MS)
		level = DOCTOR_FAILURE;
	else if (skew_ms >= CLOCK_WARNING_MS)
		level = DOCTOR_WARNING;
	if (level != DOCTOR_OK)
		doctor_report(
		    d, level,
		    "synchronize the clocks of both hosts (chrony, systemd-timesyncd). Consistency "
		    "does not depend on them, but logs, TTLs and certificates do",
		    "the wall clock of %s is %.1f s %s", node, skew_ms / 1000,
		    ahead_ms < 0 ? "behind" : "ahead");
}

static void check_version(struct doctor *d, const char *node, const char *version)
{
	if (version[0] != '\0' && strcmp(version, ERLMCP_VERSION) != 0)
		doctor_report(d, DOCTOR_WARNING, "finish the rolling upgrade",
		              "%s runs version %s, this program is %s", node, version,
		              ERLMCP_VERSION);
}

/* Diagnose the path MTU to a peer that responds to pings but whose large replies are lost. */
static void report_mtu_problem(struct doctor *d, const char *node, int port)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct mtu_probe_result p = {0};
	struct addrinfo *found = NULL;
	char service[16];
	char remedy[300];

	(void)snprintf(service, sizeof service, "%d", port);
	if (getaddrinfo(host_of(node), service, &hints, &found) == 0) {
		mtu_probe(found, &p);
		freeaddrinfo(found);
	}
	if (p.path_mtu == 0 || p.path_mtu >= p.local_mtu) {
		doctor_report(d, DOCTOR_FAILURE,
		              "run `erlmcp-admin doctor` on that host to measure the path MTU; as "
		              "a workaround, run `sysctl net.ipv4.tcp_mtu_probing=2` on all hosts",
		              "%s responds to pings, but large packets from it are dropped", node);
		return;
	}
	(void)snprintf(
	    remedy, sizeof remedy,
	    "run `ip link set dev %s mtu %u` on both hosts, or clamp the MSS at the tunnel "
	    "endpoint; as a workaround, run `sysctl net.ipv4.tcp_mtu_probing=2` on all hosts",
	    p.device[0] == '\0' ? "DEVICE" : p.device, p.path_mtu);
	doctor_report(d, DOCTOR_FAILURE, remedy,
	              "%s responds to pings, but large packets are dropped: packets of %u bytes "
	              "reach it, those of %u do not",
	              node, p.path_mtu, p.local_mtu);
}

/* Returns false after reporting why the peer's port, from lookup_port(), cannot be reached. */
static bool check_peer_port(struct doctor *d, const char *node, int port)
{
	enum status st;

	if (port < 0 && is_up_behind_cut(d, node)) {
		doctor_report(d, DOCTOR_FAILURE,
		              "check routes and firewall rules between the two hosts, in both "
		              "directions; do not restart either node",
		              "%s is running, but cannot be reached from this host", node);
		return false;
	}
	if (port <= 0) {
		doctor_report(d, DOCTOR_FAILURE,
		              port < 0 ? "check that the host is up and port 4369 is open (RB-010, "
		                         "Network Configuration)"
		                       : "start the node on that host",
		              port < 0 ? "%s: EPMD on its host is not responding"
		                       : "%s is not registered with the EPMD of its host",
		              node);
		return false;
	}
	st = probe_host(d, host_of(node), port);
	if (st == ST_NOT_FOUND) {
		doctor_report(d, DOCTOR_FAILURE, DOCTOR_PEER_REMEDY,
		              "%s: its name does not resolve", node);
		return false;
	}
	if (st != ST_OK) {
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "open ports 9100-9105 between the members (RB-010, Network Configuration)",
		    "%s: port %d %s", node, port,
		    st == ST_TIMEOUT ? "timed out: packets are being dropped"
		                     : "refuses connections");
		return false;
	}
	return true;
}

/* Check one peer's connectivity, handshake, version and clock. Returns true if it responds. */
static bool probe_peer(struct doctor *d, struct dist_client *client, const char *node)
{
	const int port = lookup_port(d, node);
	double ahead_ms = 0;
	bool ping_ok = false;
	json_t *status;

	if (!check_peer_port(d, node, port))
		return false;
	dist_client_limit_silence(client, d->silence_ms);
	status = fetch_peer_status(client, node, &ping_ok, &ahead_ms);
	if (status == NULL && ping_ok) {
		report_mtu_problem(d, node, port);
		return false;
	}
	if (status == NULL && dist_client_has_given_up(client)) {
		doctor_report(d, DOCTOR_FAILURE, DOCTOR_PEER_REMEDY, "%s: not responding", node);
		return false;
	}
	if (status == NULL) {
		doctor_report(d, DOCTOR_FAILURE,
		              "compare the cookies (ERLANG_COOKIE, ~/.erlang.cookie) and the "
		              "dist_tls_* settings of both hosts",
		              "%s: port %d is open, but the handshake failed or timed out", node,
		              port);
		return false;
	}
	doctor_report(d, DOCTOR_OK, NULL, "%s responds on port %d: %s, version %s, clock %+.0f ms",
	              node, port, json_get_str(status, "state"), json_get_str(status, "software"),
	              (double)(long long)(ahead_ms < 0 ? ahead_ms - 0.5 : ahead_ms + 0.5));
	check_version(d, node, json_get_str(status, "software"));
	check_clock(d, node, ahead_ms);
	json_decref(status);
	return true;
}

void doctor_check_peer(struct doctor *d)
{
	const char *peer = d->target_node;
	const json_t *votes = json_object_get(d->status, "votes");
	struct dist_client *client;
	const json_t *m;
	size_t i;

	if (peer[0] == '\0') {
		doctor_report(d, DOCTOR_OK, NULL, "this node has no peers");
		return;
	}
	client = remote_open_for(d->cli, peer);
	if (client == NULL) {
		doctor_report(d, DOCTOR_FAILURE, "see above", "cannot query %s from this host",
		              peer);
		return;
	}
	d->reachable_voters = probe_peer(d, client, peer);
	dist_client_close(client);
	/* A standby does not count toward the quorum. */
	if (votes != NULL && d->reachable_voters) {
		d->reachable_voters = 0;
		json_array_foreach (votes, i, m)
			d->reachable_voters |= strcmp(json_get_str(m, "name"), peer) == 0;
	}
}

/* --- Quorum -------------------------------------------------------------------------- */

void doctor_check_quorum(struct doctor *d)
{
	const struct node_config *v = &d->cli->config.values;
	const size_t voters =
	    d->node_up ? json_array_size(json_object_get(d->status, "votes")) : v->n_expected;
	const unsigned needed = d->node_up ? (unsigned)json_get_int(d->status, "needed")
	                                   : quorum_needed(v->quorum_size, voters);

	if (doctor_find_rejected_peer(d, "wrong_cookie") != NULL &&
	    json_get_int(d->status, "reachable") < d->reachable_voters) {
		doctor_report(
		    d, DOCTOR_FAILURE,
		    "restart the node with this shell's cookie (RB-001, Rejected nodes)",
		    "%u voters are reachable from this shell, but the running node has a different "
		    "cookie and reaches %lld",
		    d->reachable_voters, json_get_int(d->status, "reachable"));
		return;
	}
	if (d->node_up && json_get_int(d->status, "reachable") != d->reachable_voters)
		doctor_report(d, DOCTOR_WARNING,
		              "`erlmcp-admin explain` and `cluster status` show which link is down",
		              "the node reaches %lld voters, but this command reaches %u",
		              json_get_int(d->status, "reachable"), d->reachable_voters);
	if (d->reachable_voters < needed)
		doctor_report(d, DOCTOR_FAILURE,
		              "start more members, or restore connectivity to them",
		              "%u of %zu voters reachable, quorum is %u: too few to serve requests",
		              d->reachable_voters, voters, needed);
	else if (d->reachable_voters == needed && voters > 1)
		doctor_report(d, DOCTOR_WARNING,
		              "restore the unreachable members before another one fails",
		              "%u of %zu voters reachable, quorum is %u: one more failure may stop "
		              "the cluster",
		              d->reachable_voters, voters, needed);
	else
		doctor_report(d, DOCTOR_OK, NULL, "%u of %zu voters reachable, quorum is %u",
		              d->reachable_voters, voters, needed);
}
