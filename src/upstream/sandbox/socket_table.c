#include "upstream/sandbox/socket_table.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

enum { HELD_MAX = 1024, LISTENERS_MAX = 256, EVENTS_MAX = 64 };

/* An epoll instance does not keep a socket open, and forgets it when its last descriptor is closed.
 * It therefore tells whether the address still belongs to the sandbox. */
struct listener {
	int watch;
	int64_t inode;
	struct endpoint endpoint;
	bool dual_stack;
	int type;
};

static struct {
	int events; /* epoll instance for wake and the connecting sockets */
	int wake;
	size_t n_held;
	size_t n_listeners;
	struct held_socket held[HELD_MAX];
	struct listener listeners[LISTENERS_MAX];
} table;

/* --- Held sockets ---------------------------------------------------------------------------- */

int socket_table_open(void)
{
	struct epoll_event event = {.events = EPOLLIN | EPOLLET};

	table.events = epoll_create1(EPOLL_CLOEXEC);
	table.wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	return epoll_ctl(table.events, EPOLL_CTL_ADD, table.wake, &event) == 0 ? table.events : -1;
}

bool socket_table_has_room(void)
{
	if (table.n_held == HELD_MAX)
		(void)socket_table_sweep();
	return table.n_held < HELD_MAX;
}

void socket_table_add(const struct caller *caller, int fd, int number, int family, bool is_udp)
{
	struct stat st = {0};

	(void)fstat(fd, &st);
	table.held[table.n_held++] =
	    (struct held_socket){.fd = fd,
	                         .family = family,
	                         .is_udp = is_udp,
	                         .inode = (int64_t)st.st_ino,
	                         .process = (pid_t)process_status(caller->thread, "Tgid"),
	                         .number = number,
	                         .sender = -1};
}

struct held_socket *socket_table_find(const struct caller *caller)
{
	const int number = caller_int(caller, 0);
	const int64_t inode = process_socket_inode(caller->thread, number);

	for (size_t i = 0; inode > 0 && i < table.n_held; i++) {
		struct held_socket *held = &table.held[i];

		if (held->inode != inode)
			continue;
		if (process_socket_inode(held->process, held->number) != inode) {
			held->process = (pid_t)process_status(caller->thread, "Tgid");
			held->number = number;
		}
		return held;
	}
	return NULL;
}

/* Close the supervisor's copy of a socket. */
static void socket_table_remove(struct held_socket *held)
{
	if (held->connecting)
		(void)epoll_ctl(table.events, EPOLL_CTL_DEL, held->fd, NULL);
	if (held->sender >= 0)
		(void)close(held->sender);
	(void)close(held->fd);
	*held = table.held[--table.n_held];
}

void socket_table_watch(struct held_socket *held)
{
	struct epoll_event event = {.events = EPOLLOUT | EPOLLET};

	held->connecting = true;
	(void)epoll_ctl(table.events, EPOLL_CTL_ADD, held->fd, &event);
}

void socket_table_wake(void)
{
	(void)eventfd_write(table.wake, 1);
}

void socket_table_release(void)
{
	struct epoll_event events[EVENTS_MAX];

	(void)epoll_wait(table.events, events, EVENTS_MAX, 0);
	for (size_t i = table.n_held; i-- > 0;) {
		struct endpoint peer = {.len = sizeof peer.storage};

		if (table.held[i].connecting &&
		    getpeername(table.held[i].fd, &peer.ip.any, &peer.len) == 0)
			socket_table_remove(&table.held[i]);
	}
}

bool socket_table_sweep(void)
{
	for (size_t i = table.n_held; i-- > 0;) {
		struct held_socket *held = &table.held[i];

		if (process_socket_inode(held->process, held->number) != held->inode)
			socket_table_remove(held);
	}
	return table.n_held > 0 || table.n_listeners > 0;
}

/* --- The sandbox's own addresses ------------------------------------------------------------- */

struct endpoint socket_local_endpoint(int fd)
{
	struct endpoint endpoint = {.storage = {0}, .len = sizeof endpoint.storage};

	(void)getsockname(fd, &endpoint.ip.any, &endpoint.len);
	return endpoint;
}

static bool is_dual_stack(int fd)
{
	int only_v6 = 1;
	socklen_t len = sizeof only_v6;

	return getsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &only_v6, &len) == 0 && only_v6 == 0;
}

static int socket_type(int fd)
{
	int type = -1;
	socklen_t len = sizeof type;

	(void)getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &len);
	return type;
}

/* shutdown() gives up the address without closing the socket, which epoll reports as a hangup. */
static bool is_listening(const struct listener *listener)
{
	struct pollfd hangup = {.fd = listener->watch, .events = POLLIN};
	char text[512] = "";
	int fd;

	(void)snprintf(text, sizeof text, "/proc/self/fdinfo/%d", listener->watch);
	fd = open(text, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	(void)!read(fd, text, sizeof text - 1);
	(void)close(fd);
	return strstr(text, "\ntfd:") != NULL && poll(&hangup, 1, 0) == 0;
}

void socket_table_add_listener(struct held_socket *held)
{
	const struct listener listener = {.watch = epoll_create1(EPOLL_CLOEXEC),
	                                  .inode = held->inode,
	                                  .endpoint = socket_local_endpoint(held->fd),
	                                  .dual_stack = is_dual_stack(held->fd),
	                                  .type = socket_type(held->fd)};
	struct epoll_event event = {.events = EPOLLHUP};

	for (size_t i = table.n_listeners; i-- > 0;) {
		if (is_listening(&table.listeners[i]))
			continue;
		(void)close(table.listeners[i].watch);
		table.listeners[i] = table.listeners[--table.n_listeners];
	}
	if (table.n_listeners < LISTENERS_MAX &&
	    epoll_ctl(listener.watch, EPOLL_CTL_ADD, held->fd, &event) == 0)
		table.listeners[table.n_listeners++] = listener;
	else if (listener.watch >= 0)
		(void)close(listener.watch);
	socket_table_remove(held);
}

bool socket_table_is_listener(const struct caller *caller)
{
	const int64_t inode = process_socket_inode(caller->thread, caller_int(caller, 0));

	for (size_t i = 0; i < table.n_listeners; i++) {
		if (table.listeners[i].inode == inode)
			return is_listening(&table.listeners[i]);
	}
	return false;
}

uint16_t socket_table_next_listening_port(size_t *position)
{
	while (*position < table.n_listeners) {
		const struct listener *listener = &table.listeners[(*position)++];

		if (listener->endpoint.ip.any.sa_family != AF_UNIX && is_listening(listener))
			return address_port(&listener->endpoint.ip);
	}
	return 0;
}

static bool receives(const struct endpoint *endpoint, bool dual_stack, const union address *to)
{
	const union address bound = address_from_sockaddr(&endpoint->ip.any);

	if (bound.any.sa_family == AF_UNSPEC || address_port(&bound) != address_port(to))
		return false;
	if (!address_is_any(&bound))
		return address_is_same_host(&bound, to);
	return bound.any.sa_family == to->any.sa_family ||
	       (dual_stack && bound.any.sa_family == AF_INET6);
}

bool socket_table_owns_port(const union address *to, bool is_udp)
{
	for (size_t i = 0; is_udp && i < table.n_held; i++) {
		const struct held_socket *held = &table.held[i];
		const struct endpoint bound = socket_local_endpoint(held->fd);

		if (held->is_udp && receives(&bound, is_dual_stack(held->fd), to))
			return true;
	}
	for (size_t i = 0; !is_udp && i < table.n_listeners; i++) {
		const struct listener *listener = &table.listeners[i];

		if (receives(&listener->endpoint, listener->dual_stack, to) &&
		    is_listening(listener))
			return true;
	}
	return false;
}

bool socket_table_owns_name(const struct endpoint *name, int client)
{
	for (size_t i = 0; i < table.n_listeners; i++) {
		const struct listener *listener = &table.listeners[i];

		if (listener->endpoint.len == name->len &&
		    memcmp(&listener->endpoint.local, &name->local, name->len) == 0 &&
		    listener->type == socket_type(client) && is_listening(listener))
			return true;
	}
	return false;
}
