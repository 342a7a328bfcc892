#include "upstream/sandbox/sockets.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/netlink.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "upstream/sandbox/attributes.h"
#include "upstream/sandbox/datagrams.h"
#include "upstream/sandbox/host_network.h"
#include "upstream/sandbox/ports.h"
#include "upstream/sandbox/socket_filter.h"

enum { TYPE_FLAGS = SOCK_NONBLOCK | SOCK_CLOEXEC, THREADS_MAX = 128, STACK_BYTES = 256 << 10 };
enum { OWN_CONNECT_MS = 400 }; /* twice this is less than TCP's first retransmission timeout */

/* One connect(). It owns its descriptors. */
struct attempt {
	struct caller caller;
	int fd;
	int target; /* the socket file that `to` leads to, or -1 */
	struct endpoint to;
};

static atomic_int n_threads;

static long result_of(int returned)
{
	return returned < 0 ? -errno : returned;
}

/* The result of a call on something that the supervisor does not hold. If it is a socket, it is
 * already connected or listening, or the descriptor by which the supervisor knew it was closed. */
static long result_without_socket(const struct caller *caller, long for_socket)
{
	const int64_t inode = process_socket_inode(caller->thread, caller_int(caller, 0));

	if (inode > 0)
		return for_socket;
	return inode == 0 ? -ENOTSOCK : -EBADF;
}

/* --- socket() -------------------------------------------------------------------------------- */

/* Returns the type to create, or a negative errno value. A Unix datagram socket could send to any
 * path. Programs also create one just for ioctl(), so they get the closest safe type. */
static int choose_type(int family, int type, int protocol)
{
	const bool is_tcp = type == SOCK_STREAM && (protocol == 0 || protocol == IPPROTO_TCP);
	const bool is_udp = type == SOCK_DGRAM && (protocol == 0 || protocol == IPPROTO_UDP);

	if (family == AF_UNIX)
		return type == SOCK_STREAM ? SOCK_STREAM : SOCK_SEQPACKET;
	if (family == AF_NETLINK)
		return protocol == NETLINK_ROUTE && type >= 0 ? type : -EPROTONOSUPPORT;
	if (family != AF_INET && family != AF_INET6)
		return -EAFNOSUPPORT;
	if (is_tcp || is_udp)
		return type;
	return -EPROTONOSUPPORT;
}

/* The search runs downward, away from the numbers that the kernel assigns. */
static int add_udp_descriptor(const struct caller *caller, int fd, bool close_on_exec)
{
	for (int i = DATAGRAM_FD_FIRST + DATAGRAM_FD_COUNT - 1; i >= DATAGRAM_FD_FIRST; i--) {
		if (process_socket_inode(caller->thread, i) < 0)
			return errno == ENOENT ? caller_add_descriptor(caller, fd, i, close_on_exec)
			                       : -errno;
	}
	return -EMFILE;
}

/* Returns 0 or a negative errno value. The filter ignores the sandbox's own requests to share a
 * port. For TCP, SO_REUSEADDR shares none that is listened on. It lets a server restart while old
 * connections linger, and a service start although connect() has been given its port. */
static int restrict_ip(int fd, bool is_udp, const struct network_policy *policy)
{
	const int reuse = 1;

	ports_limit(fd);
	if (is_udp && !socket_filter_udp(fd, policy))
		return -ENOBUFS;
	if (!is_udp)
		return (int)result_of(
		    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &reuse, sizeof reuse));
	return shutdown(fd, SHUT_WR) == 0 || errno == ENOTCONN
	           ? 0
	           : -EACCES; /* it still takes effect */
}

long sockets_create(const struct caller *caller, const struct destinations *destinations)
{
	const int family = caller_int(caller, 0);
	const int flags = caller_int(caller, 1) & TYPE_FLAGS;
	const int protocol = caller_int(caller, 2);
	const int type = choose_type(family, caller_int(caller, 1) & ~TYPE_FLAGS, protocol);
	const bool is_udp = family != AF_NETLINK && type == SOCK_DGRAM;
	int number;
	int fd;

	if (type < 0)
		return type;
	if (!socket_table_has_room())
		return -ENOBUFS;
	fd = socket(family, type | flags, protocol);
	if (fd < 0)
		return -errno;
	number = family == AF_INET || family == AF_INET6
	             ? restrict_ip(fd, is_udp, &destinations->policy)
	             : 0;
	if (number == 0 && is_udp)
		number = add_udp_descriptor(caller, fd, (flags & SOCK_CLOEXEC) != 0);
	else if (number == 0)
		number = caller_add_descriptor(caller, fd, -1, (flags & SOCK_CLOEXEC) != 0);
	if (number < 0)
		(void)close(fd);
	else
		socket_table_add(caller, fd, number, family, is_udp);
	return number;
}

/* --- bind() and listen() --------------------------------------------------------------------- */

/* An abstract name has no owner or mode, so whoever binds it first receives its connections. The
 * supplied HAProxy configurations send every request, with its credentials, to @erlmcp-route. */
static bool is_reserved_name(const struct endpoint *at)
{
	static const char prefix[] = "\0erlmcp-";

	return memcmp(at->local.sun_path, prefix, sizeof prefix - 1) == 0;
}

/* Landlock decides where the supervisor can create the file, as it would for the caller. */
static long bind_unix(const struct caller *caller, int fd, const struct endpoint *at)
{
	long result;
	int dir;

	if (is_reserved_name(at)) {
		report_denial("binding the abstract socket @%.107s; names that start with "
		              "\"erlmcp-\" are reserved, so choose another",
		              at->local.sun_path + 1);
		return -EACCES;
	}
	dir = caller_open(caller, AT_FDCWD, "", 0);
	result = dir < 0 ? dir : result_of(fchdir(dir));
	if (dir >= 0)
		(void)close(dir);
	(void)umask((mode_t)process_status(caller->thread, "Umask"));
	if (result == 0 || at->local.sun_path[0] == '/' || at->local.sun_path[0] == '\0')
		result = result_of(bind(fd, &at->ip.any, at->len));
	return result;
}

long sockets_bind(const struct caller *caller, const struct destinations *destinations)
{
	const struct held_socket *held;
	struct endpoint at;
	const int error = endpoint_read(caller, caller->args[1], (uint32_t)caller->args[2], &at);

	if (error != 0)
		return error;
	(void)socket_table_find(caller); /* records its current holder */
	(void)socket_table_sweep();      /* the copy of a closed socket may occupy the address */
	held = socket_table_find(caller);
	if (held == NULL)
		return result_without_socket(caller, -EINVAL);
	if (held->family == AF_UNIX)
		return bind_unix(caller, held->fd, &at);
	if (held->family == AF_NETLINK)
		return result_of(bind(held->fd, &at.ip.any, at.len));
	return ports_bind(held, destinations, &at);
}

/* The port of an earlier bind() may have been reserved since. */
static long prepare_ip_listener(const struct held_socket *held,
                                const struct destinations *destinations)
{
	struct endpoint at = socket_local_endpoint(held->fd);

	if (!held->is_udp && !socket_filter_tcp(held->fd, held->family))
		return -errno;
	return address_port(&at.ip) == 0 ? ports_bind(held, destinations, &at)
	                                 : destinations_check_bind(destinations, &at);
}

long sockets_listen(const struct caller *caller, const struct destinations *destinations)
{
	struct held_socket *held = socket_table_find(caller);
	long result = 0;

	if (held == NULL)
		return result_without_socket(caller,
		                             socket_table_is_listener(caller) ? 0 : -EINVAL);
	/* It may report a port that it has lost, and the kernel would then bind it unchecked. */
	if (held->connecting && held->family != AF_UNIX)
		return -EINVAL;
	if (held->family == AF_INET || held->family == AF_INET6)
		result = prepare_ip_listener(held, destinations);
	if (result == 0)
		result = result_of(listen(held->fd, caller_int(caller, 1)));
	if (result == 0)
		socket_table_add_listener(held);
	return result;
}

/* --- connect() ------------------------------------------------------------------------------- */

/* A path is replaced by one that leads to the very file that was checked. */
static int check_unix(const struct destinations *destinations, struct attempt *attempt)
{
	struct endpoint *to = &attempt->to;
	const char *path = (const char *)&to->storage + offsetof(struct sockaddr_un, sun_path);

	if (to->local.sun_family != AF_UNIX || to->len > sizeof to->local)
		return -EINVAL;
	if (path[0] == '\0') {
		if (socket_table_owns_name(to, attempt->fd))
			return 0;
		report_denial("connecting to the abstract socket @%.107s; only \"sandbox\": false "
		              "allows it",
		              path + 1);
		return -ECONNREFUSED;
	}
	attempt->target = caller_open(&attempt->caller, AT_FDCWD, path, 0);
	if (attempt->target < 0)
		return attempt->target;
	if (!attributes_check_writable(attempt->target, &destinations->files, "connecting to"))
		return -EACCES;
	(void)descriptor_path(attempt->target, to->local.sun_path);
	to->len = sizeof to->local;
	return 0;
}

static void free_attempt(struct attempt *attempt)
{
	if (attempt->fd >= 0)
		(void)close(attempt->fd);
	if (attempt->target >= 0)
		(void)close(attempt->target);
	free(attempt);
}

static void run_attempt(struct attempt *attempt)
{
	const struct caller caller = attempt->caller;
	const long result = result_of(connect(attempt->fd, &attempt->to.ip.any, attempt->to.len));

	free_attempt(attempt);
	socket_table_wake();
	caller_respond(&caller, result);
}

static void *attempt_main(void *arg)
{
	run_attempt(arg);
	n_threads--;
	return NULL;
}

static bool start_thread(struct attempt *attempt)
{
	pthread_attr_t attributes;
	pthread_t thread;
	bool started;

	if (n_threads >= THREADS_MAX || pthread_attr_init(&attributes) != 0)
		return false;
	(void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
	(void)pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	started = pthread_create(&thread, &attributes, attempt_main, attempt) == 0;
	n_threads += started;
	(void)pthread_attr_destroy(&attributes);
	return started;
}

static void on_alarm(int signal_number)
{
	(void)signal_number;
}

/* The caller shares the socket's flags and timeouts, so only a signal reliably ends the wait. */
static long connect_briefly(int fd, const struct endpoint *to)
{
	const struct timeval interval = {.tv_usec = OWN_CONNECT_MS * 1000L};
	sigset_t alarm_only;
	long result;

	(void)sigemptyset(&alarm_only);
	(void)sigaddset(&alarm_only, SIGALRM);
	(void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
	(void)pthread_sigmask(SIG_UNBLOCK, &alarm_only, NULL);
	(void)setitimer(ITIMER_REAL, &(struct itimerval){interval, interval}, NULL);
	result = result_of(connect(fd, &to->ip.any, to->len));
	(void)setitimer(ITIMER_REAL, &(struct itimerval){{0, 0}, {0, 0}}, NULL);
	(void)pthread_sigmask(SIG_BLOCK, &alarm_only, NULL);
	return result;
}

/* An attempt that stayed pending would reach whichever process listens on the port next. */
static long connect_to_own_port(int fd, const struct endpoint *to)
{
	const long result = connect_briefly(fd, to);
	struct endpoint peer = {.len = sizeof peer.storage};

	if (result != -EINPROGRESS && result != -EINTR)
		return result;
	if (result == -EINPROGRESS)
		(void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, OWN_CONNECT_MS);
	if (getpeername(fd, &peer.ip.any, &peer.len) == 0)
		return result == -EINTR ? 0 : result;
	(void)connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof(struct sockaddr));
	return -ECONNREFUSED;
}

/* With a rule for this host, a socket could meet one of a node in a simultaneous open (RFC 9293,
 * 3.5). The filter does not suit other destinations, which may be far away. */
static int check_tcp(const struct destinations *destinations, const struct held_socket *held,
                     struct endpoint *to)
{
	const int result = destinations_check(destinations, to, false);
	const union address address = address_from_sockaddr(&to->ip.any);

	if (result >= 0 && !socket_filter_mark(held->fd, held->family, result != DESTINATION_OWN))
		return -errno;
	if (result == 0 && destinations->policy.n_rules > 0 &&
	    host_network_may_be_local(&address) && !socket_filter_tcp(held->fd, held->family))
		return -errno;
	return result;
}

/* A caller that clears O_NONBLOCK at the wrong moment delays only its own sandbox. */
static long connect_stream(const struct caller *caller, const struct destinations *destinations,
                           struct held_socket *held, const struct endpoint *to)
{
	struct attempt *attempt = malloc(sizeof *attempt);
	int error;

	if (attempt == NULL)
		return -ENOMEM;
	*attempt = (struct attempt){*caller, dup(held->fd), -1, *to};
	if (attempt->fd < 0)
		error = -ENOBUFS;
	else if (held->family == AF_UNIX)
		error = check_unix(destinations, attempt);
	else
		error = check_tcp(destinations, held, &attempt->to);
	if (error == 0 && held->family != AF_UNIX && !ports_prepare_connect(held, destinations))
		error = -EADDRNOTAVAIL;
	if (error >= 0)
		socket_table_watch(held);
	if (error != 0) {
		const long result =
		    error == DESTINATION_OWN ? connect_to_own_port(held->fd, &attempt->to) : error;

		free_attempt(attempt);
		return result;
	}
	if ((fcntl(held->fd, F_GETFL) & O_NONBLOCK) != 0) {
		run_attempt(attempt);
	} else if (!start_thread(attempt)) {
		free_attempt(attempt);
		return -EAGAIN;
	}
	return CALL_PENDING;
}

long sockets_connect(const struct caller *caller, const struct destinations *destinations)
{
	struct held_socket *held = socket_table_find(caller);
	struct endpoint to;
	const int error = endpoint_read(caller, caller->args[1], (uint32_t)caller->args[2], &to);

	if (held == NULL)
		return result_without_socket(caller, -EISCONN);
	if (error != 0)
		return error;
	if (held->is_udp && to.ip.any.sa_family != AF_UNSPEC && !ports_assign(held, destinations))
		return -EAGAIN;
	/* This sends nothing. Each datagram is checked when it is sent. */
	if (held->is_udp || held->family == AF_NETLINK)
		return result_of(connect(held->fd, &to.ip.any, to.len));
	return connect_stream(caller, destinations, held, &to);
}
