/* Doctor checks of the network: DNS, ports, EPMD, peers (including clocks and versions) and
 * quorum. */
#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/address.h"
#include "base/arena.h"
#include "cli/format.h"
#include "cli/remote.h"
#include "cluster/quorum.h"
#include "cmd/admin/doctor/internal.h"
#include "cmd/admin/doctor/mtu.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "net/socket.h"

enum {
	NAMES_MAX = 64,    /* maximum nodes per host */
	CONNECT_MS = 2000, /* bounds the user's wait for a host that drops packets */
	/* a timeout after a successful ping suggests that large packets are dropped */
	ASK_MS = 2000,
	SLOW_NAME_MS = 500,       /* slower lookups delay reconnection */
	CLOCK_WARNING_MS = 500,   /* skew that makes logs hard to correlate between nodes */
	CLOCK_FAILURE_MS = 60000, /* skew that affects certificate validity and TTLs */
	ANSWER_MAX = 1 << 20,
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

/* Return the time since the local node last had contact with a peer, or -1 if it never had or is
 * not running. */
static double silent_ms(const struct doctor *d, const char *node)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(d->told, "votes"), i, m) {
		const json_t *silent = json_object_get(m, "silent_ms");

		if (strcmp(page_text(m, "name"), node) == 0 && json_is_number(silent))
			return json_number_value(silent);
	}
	return -1;
}

/* Report a failed DNS lookup. If the peer was reachable before, its name is correct: container
 * networks stop resolving the name of a stopped container. */
static void say_unknown(struct doctor *d, const char *node, int why)
{
	const double silent = silent_ms(d, node);
	char span[32];

	if (silent >= 0)
		doctor_say(d, DOCTOR_FAILURE,
		           "its host is down or unplugged: start it, or heal the network to it",
		           "%s has no address now; it was heard %s ago, so the name is right",
		           host_of(node), page_span_of(silent, span, sizeof span));
	else if (why == EAI_AGAIN)
		doctor_say(d, DOCTOR_FAILURE,
		           "the name server is down, or the network to it is cut; whether the name "
		           "is right shows when it answers",
		           "%s: no name server answers", host_of(node));
	else
		doctor_say(d, DOCTOR_FAILURE,
		           "is its host up? the name of a stopped container is not known. If it "
		           "is: correct the name in ERLMCP_SEED_NODES, or let DNS or /etc/hosts "
		           "know it",
		           "%s: %s", host_of(node), gai_strerror(why));
}

/* Append the addresses as a comma-separated list, such as "10.0.0.1, fd00::1". */
static void list_addresses(const struct addrinfo *found, struct buf *b)
{
	struct address_list list;
	char text[ADDRESS_TEXT_MAX];

	address_list_from(found, &list);
	for (unsigned i = 0; i < list.n; i++) {
		address_text(&list.at[i], text);
		buf_printf(b, "%s%s", i == 0 ? "" : ", ", text);
	}
}

void doctor_names(struct doctor *d)
{
	const char *node = d->subject;
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	const double begin = now_ms(CLOCK_MONOTONIC);
	struct addrinfo *found = NULL;
	const int st = getaddrinfo(host_of(node), NULL, &hints, &found);
	const double took = now_ms(CLOCK_MONOTONIC) - begin;
	union address numeric;
	struct buf addresses;

	if (st != 0) {
		say_unknown(d, node, st);
		return;
	}
	if (address_parse(host_of(node), 0, &numeric)) {
		freeaddrinfo(found);
		doctor_say(d, DOCTOR_OK, NULL, "%s is an address: no name server is asked",
		           host_of(node));
		return;
	}
	buf_init(&addresses, (size_t)ADDRESS_LIST_MAX * (ADDRESS_TEXT_MAX + 2));
	list_addresses(found, &addresses);
	freeaddrinfo(found);
	doctor_say(d, took >= SLOW_NAME_MS ? DOCTOR_WARNING : DOCTOR_OK,
	           took >= SLOW_NAME_MS ? "reconnecting waits for this: repair the name server, or "
	                                  "write the members to /etc/hosts"
	                                : NULL,
	           "%s is %s, found in %.1f ms", host_of(node), buf_text(&addresses), took);
	buf_close(&addresses);
}

/* --- Ports --------------------------------------------------------------------------- */

static bool is_free(const char *interface, uint16_t port)
{
	int fd;

	if (net_socket_listen(interface, port, &fd) != ST_OK)
		return false;
	(void)close(fd);
	return true;
}

/* A running node has already bound its port, which the EPMD and peer checks cover. */
void doctor_ports(struct doctor *d)
{
	const struct node_config *v = &d->c->config.values;
	uint32_t port = v->dist_listen_min;

	if (d->up) {
		doctor_say(d, DOCTOR_OK, NULL, "the node listens within %u-%u", v->dist_listen_min,
		           v->dist_listen_max);
		return;
	}
	while (port < v->dist_listen_max && !is_free(v->dist_interface, (uint16_t)port))
		port++;
	if (is_free(v->dist_interface, (uint16_t)port))
		doctor_say(d, DOCTOR_OK, NULL, "port %u is free for the other nodes", port);
	else
		doctor_say(d, DOCTOR_FAILURE,
		           "stop who has them (`ss -ltnp`), or set ERLMCP_DIST_LISTEN_MIN and _MAX",
		           "none of the ports %u-%u can be had", v->dist_listen_min,
		           v->dist_listen_max);
	if (v->client_port != 0 && !is_free(v->client_interface, (uint16_t)v->client_port))
		doctor_say(d, DOCTOR_FAILURE,
		           "stop who has it (`ss -ltnp`), or set ERLMCP_CLIENT_PORT",
		           "port %u of the client channel is taken", v->client_port);
}

/* --- EPMD ---------------------------------------------------------------------------- */

/* Look up a node's port in the EPMD on host. Returns 0 if the node is not registered, or -1 if EPMD
 * is unreachable. */
static int port_at(struct doctor *d, const char *host, const char *node)
{
	struct net_name *names = calloc(NAMES_MAX, sizeof *names);
	const size_t len = strcspn(node, "@");
	size_t n = 0;
	int port = -1;

	if (names != NULL && d->tool != NULL &&
	    tool_names(d->tool, host, names, NAMES_MAX, &n) == ST_OK)
		port = 0;
	for (size_t i = 0; i < n && port == 0; i++) {
		if (strlen(names[i].name) == len && strncmp(names[i].name, node, len) == 0)
			port = names[i].port;
	}
	free(names);
	return port;
}

static int port_of(struct doctor *d, const char *node)
{
	return port_at(d, host_of(node), node);
}

/* Falls back to the loopback address, since the local host name may not resolve. */
void doctor_epmd(struct doctor *d)
{
	const struct node_config *v = &d->c->config.values;
	int port;

	if (v->epmd_port == 0) {
		doctor_say(d, DOCTOR_OK, NULL, "there is none: no other node shall find this one");
		return;
	}
	port = port_of(d, v->node_name);
	if (port < 0)
		port = port_at(d, "127.0.0.1", v->node_name);
	if (port < 0)
		doctor_say(
		    d, d->up ? DOCTOR_FAILURE : DOCTOR_WARNING,
		    d->up ? "the node starts one by itself within seconds; if not: is port 4369 "
		            "filtered?"
		          : "the node starts one by itself",
		    "nobody answers on port %u of this host", v->epmd_port);
	else if (port == 0)
		doctor_say(d, d->up ? DOCTOR_FAILURE : DOCTOR_OK,
		           d->up ? "the node registers again within seconds; if not: another EPMD "
		                   "answers here than the node's (ERL_EPMD_PORT)"
		                 : NULL,
		           "it answers on port %u; this node is not registered", v->epmd_port);
	else
		doctor_say(d, d->up ? DOCTOR_OK : DOCTOR_WARNING,
		           d->up
		               ? NULL
		               : "it hangs, or its data directory was deleted or moved, or another "
		                 "node has its name: who has the port (`ss -ltnp`)?",
		           d->up ? "this node is registered, with port %d"
		                 : "a node of this name is registered, with port %d, and does not "
		                   "answer in the data directory",
		           port);
}

/* --- Peers --------------------------------------------------------------------------- */

static enum status connect_at(const union address *to, int patience_ms)
{
	struct pollfd wait = {.events = POLLOUT};
	int error = 0;
	socklen_t len = sizeof error;

	wait.fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (wait.fd < 0)
		return ST_IO;
	if (connect(wait.fd, &to->any, address_len(to)) != 0 && errno != EINPROGRESS)
		error = errno;
	if (error == 0 && poll(&wait, 1, patience_ms) == 0)
		error = ETIMEDOUT;
	else if (error == 0)
		(void)getsockopt(wait.fd, SOL_SOCKET, SO_ERROR, &error, &len);
	(void)close(wait.fd);
	if (error == 0)
		return ST_OK;
	return error == ETIMEDOUT ? ST_TIMEOUT : ST_REFUSED;
}

/* Test a TCP connection to host. Like a node, try its addresses until one accepts. */
static enum status connect_to(const char *host, int port)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	enum status st = ST_NOT_FOUND;
	struct address_list list;
	struct addrinfo *found;

	if (getaddrinfo(host, NULL, &hints, &found) != 0)
		return st;
	address_list_from(found, &list);
	freeaddrinfo(found);
	for (unsigned i = 0; i < list.n && st != ST_OK; i++) {
		address_set_port(&list.at[i], (uint16_t)port);
		st = connect_at(&list.at[i], CONNECT_MS / (int)list.n);
	}
	return st;
}

/* Fetch a peer's status, which the caller owns, or return NULL on failure. *ret_ping_ok is true if
 * the cookies match and small packets arrive. *ret_ahead_ms is the peer's wall clock minus ours. */
static json_t *ask_peer(struct doctor *d, const char *node, bool *ret_pings, double *ret_ahead_ms)
{
	struct remote_call call = {.node = node,
	                           .module = "erlmcp_split_brain_detector",
	                           .function = "explain",
	                           .n_args = 1,
	                           .timeout_ms = ASK_MS};
	const struct term *json;
	struct arena arena;
	json_t *told = NULL;
	double begin;
	double end;
	struct buf b;

	arena_init(&arena, 4096);
	buf_init(&b, ANSWER_MAX);
	json = term_atom(&arena, "json");
	call.args = &json;
	*ret_pings = tool_ping(d->tool, node);
	if (!*ret_pings)
		/* the ping also keeps connection setup out of the clock measurement */
		goto out;
	begin = now_ms(CLOCK_REALTIME);
	if (remote_text(d->tool, &call, &b) == ST_OK) {
		end = now_ms(CLOCK_REALTIME);
		told = json_loadb((const char *)b.base, b.len, 0, NULL);
		*ret_ahead_ms = (double)page_integer(json_object_get(told, "clock"), "wall_ms") -
		                (begin + end) / 2;
	}
out:
	buf_close(&b);
	arena_close(&arena);
	return told;
}

static void check_clock(struct doctor *d, const char *node, double ahead_ms)
{
	const double off = ahead_ms < 0 ? -ahead_ms : ahead_ms;
	int level = DOCTOR_OK;

	if (off >= CLOCK_FAILURE_MS)
		level = DOCTOR_FAILURE;
	else if (off >= CLOCK_WARNING_MS)
		level = DOCTOR_WARNING;
	if (level != DOCTOR_OK)
		doctor_say(
		    d, level,
		    "let both hosts keep the time (chrony, systemd-timesyncd). Nothing that is "
		    "promised depends on it, but logs, times to live and certificates do",
		    "the wall clock of %s is %.1f s %s", node, off / 1000,
		    ahead_ms < 0 ? "behind" : "ahead");
}

static void check_software(struct doctor *d, const char *node, const char *software)
{
	if (software[0] != '\0' && strcmp(software, ERLMCP_VERSION) != 0)
		doctor_say(d, DOCTOR_WARNING, "finish the rolling upgrade",
		           "%s runs version %s, this program is %s", node, software,
		           ERLMCP_VERSION);
}

/* Diagnose the path MTU to a peer that responds to pings but whose large replies are lost. */
static void say_large(struct doctor *d, const char *node, int port)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct passing p = {0};
	struct addrinfo *found = NULL;
	char service[16];
	char remedy[300];

	(void)snprintf(service, sizeof service, "%d", port);
	if (getaddrinfo(host_of(node), service, &hints, &found) == 0) {
		doctor_size(found, &p);
		freeaddrinfo(found);
	}
	if (p.most == 0 || p.most >= p.own) {
		doctor_say(d, DOCTOR_FAILURE,
		           "run `erlmcp-admin doctor` there, too: it tells which size passes; "
		           "`sysctl net.ipv4.tcp_mtu_probing=2` on all hosts helps at once",
		           "%s answers short questions and no long one: something drops the large "
		           "packets that it sends",
		           node);
		return;
	}
	(void)snprintf(
	    remedy, sizeof remedy,
	    "`ip link set dev %s mtu %u` on both hosts, or clamp the MSS where the tunnel "
	    "begins; `sysctl net.ipv4.tcp_mtu_probing=2` on all hosts helps at once",
	    p.device[0] == '\0' ? "DEVICE" : p.device, p.most);
	doctor_say(
	    d, DOCTOR_FAILURE, remedy,
	    "%s answers short questions and no long one: packets of %u bytes reach it, those "
	    "of %u do not",
	    node, p.most, p.own);
}

/* Check one peer's connectivity, handshake, version and clock. Returns true if it responds. */
static bool check_peer(struct doctor *d, const char *node)
{
	const int port = port_of(d, node);
	double ahead_ms = 0;
	bool pings = false;
	enum status st;
	json_t *told;

	if (port <= 0) {
		doctor_say(d, DOCTOR_FAILURE,
		           port < 0 ? "is the host up? is port 4369 open to it (RB-010, Network "
		                      "Configuration)?"
		                    : "start the node there",
		           port < 0 ? "%s: no EPMD answers on its host"
		                    : "%s is not registered with the EPMD of its host",
		           node);
		return false;
	}
	st = connect_to(host_of(node), port);
	if (st != ST_OK) {
		doctor_say(
		    d, DOCTOR_FAILURE,
		    "open ports 9100-9105 between the members (RB-010, Network Configuration)",
		    "%s: port %d %s", node, port,
		    st == ST_TIMEOUT ? "does not answer: something drops its packets"
		                     : "refuses connections");
		return false;
	}
	told = ask_peer(d, node, &pings, &ahead_ms);
	if (told == NULL && pings) {
		say_large(d, node, port);
		return false;
	}
	if (told == NULL) {
		doctor_say(d, DOCTOR_FAILURE,
		           "compare the cookies (ERLANG_COOKIE, ~/.erlang.cookie) of both hosts",
		           "%s: port %d is open, but the handshake fails or nobody answers", node,
		           port);
		return false;
	}
	doctor_say(d, DOCTOR_OK, NULL, "%s answers on port %d: %s, version %s, clock %+.0f ms",
	           node, port, page_text(told, "state"), page_text(told, "software"),
	           (double)(long long)(ahead_ms < 0 ? ahead_ms - 0.5 : ahead_ms + 0.5));
	check_software(d, node, page_text(told, "software"));
	check_clock(d, node, ahead_ms);
	json_decref(told);
	return true;
}

void doctor_peers(struct doctor *d)
{
	const char *subject = d->subject;
	const json_t *votes = json_object_get(d->told, "votes");
	const json_t *m;
	size_t i;

	if (subject[0] == '\0') {
		doctor_say(d, DOCTOR_OK, NULL, "there are none");
		return;
	}
	if (d->tool == NULL) {
		doctor_say(d, DOCTOR_FAILURE, "see above", "%s cannot be asked from here", subject);
		return;
	}
	d->here = check_peer(d, subject);
	/* A standby does not count toward the quorum. */
	if (votes != NULL && d->here) {
		d->here = 0;
		json_array_foreach (votes, i, m)
			d->here |= strcmp(page_text(m, "name"), subject) == 0;
	}
}

/* --- Quorum -------------------------------------------------------------------------- */

void doctor_quorum(struct doctor *d)
{
	const struct node_config *v = &d->c->config.values;
	const size_t voters =
	    d->up ? json_array_size(json_object_get(d->told, "votes")) : v->n_expected;
	const unsigned needed = d->up ? (unsigned)page_integer(d->told, "needed")
	                              : quorum_needed(v->quorum_size, voters);

	if (doctor_refuser(d, "wrong_cookie") != NULL &&
	    page_integer(d->told, "reachable") < d->here) {
		doctor_say(
		    d, DOCTOR_FAILURE,
		    "restart the node with this shell's cookie (RB-001, A node is refused)",
		    "%u voters answer this shell, but the running node has another cookie and "
		    "%lld in sight",
		    d->here, page_integer(d->told, "reachable"));
		return;
	}
	if (d->up && page_integer(d->told, "reachable") != d->here)
		doctor_say(d, DOCTOR_WARNING,
		           "`erlmcp-admin explain` and `cluster status` show which way is cut",
		           "the node has %lld voters in sight, this program reaches %u",
		           page_integer(d->told, "reachable"), d->here);
	if (d->here < needed)
		doctor_say(
		    d, DOCTOR_FAILURE, "start more members, or heal the network to them",
		    "%u of %zu voters answer, %u are needed: nobody can serve with these alone",
		    d->here, voters, needed);
	else if (d->here == needed && voters > 1)
		doctor_say(
		    d, DOCTOR_WARNING, "bring back who is away before anything else fails",
		    "%u of %zu voters answer, %u are needed: one more failure may stop the cluster",
		    d->here, voters, needed);
	else
		doctor_say(d, DOCTOR_OK, NULL, "%u of %zu voters answer, %u are needed", d->here,
		           voters, needed);
}
