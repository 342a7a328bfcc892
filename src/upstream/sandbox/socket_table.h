/* The sockets of a sandbox, as its supervisor knows them.
 *
 * Container runtimes and systemd deny pidfd_getfd(), so the supervisor cannot fetch a caller's
 * socket. It creates each socket instead, and holds a copy for as long as it may have to act on it:
 * a stream socket until it is connected or listens, and any other until the sandbox closes it. */
#ifndef UPSTREAM_SANDBOX_SOCKET_TABLE_H
#define UPSTREAM_SANDBOX_SOCKET_TABLE_H

#include <sys/socket.h>
#include <sys/un.h>

#include "lib/base/address.h"
#include "upstream/sandbox/caller.h"

/* A socket address of any supported family. Bytes beyond len are zero. */
struct endpoint {
	union {
		union address ip;
		struct sockaddr_un local;
		struct sockaddr_storage storage;
	};
	socklen_t len;
};

/* A socket of which the supervisor has a copy. Pointers to it are valid until the table changes. */
struct held_socket {
	int fd;
	int family;
	bool is_udp;
	bool connecting;
	int64_t inode;
	pid_t process; /* the last process that used it */
	int number;    /* its descriptor there */
	int sender;    /* see datagrams.h; -1 if there is none */
};

/* Prepare the table. Returns a descriptor that becomes readable when socket_table_release() has
 * work to do, or -1. */
int socket_table_open(void);
/* Return whether another socket fits, after making room if necessary. */
bool socket_table_has_room(void);
/* Take over fd, which the caller has received as number. There must be room. */
void socket_table_add(const struct caller *caller, int fd, int number, int family, bool is_udp);
/* Return the socket in the call's first argument, or NULL if it is not held. */
struct held_socket *socket_table_find(const struct caller *caller);

/* Release a socket as soon as it is connected. */
void socket_table_watch(struct held_socket *held);
/* Report that an attempt to connect has returned. May be called from any thread. */
void socket_table_wake(void);
/* Close the copies of sockets that have become connected. */
void socket_table_release(void);
/* Close the copies of sockets that the sandbox has closed. Returns whether any copies or
 * listeners remain. */
bool socket_table_sweep(void);

/* Remember the address of a socket that has started to listen, and remove it from the table. */
void socket_table_add_listener(struct held_socket *held);
/* Return whether the socket in the call's first argument is known to be listening. */
bool socket_table_is_listener(const struct caller *caller);
/* Return the next TCP port on which the sandbox listens, or 0 after the last one. *position must
 * initially be 0. */
uint16_t socket_table_next_listening_port(size_t *position);
/* Return whether the sandbox itself receives what is sent to a normalized address of this host. */
bool socket_table_owns_port(const union address *to, bool is_udp);
/* Return whether the sandbox listens on an abstract Unix address, as the socket client would
 * resolve it. Each type of socket has its own names. */
bool socket_table_owns_name(const struct endpoint *name, int client);

/* Return the address that a socket is bound to. IP addresses are not normalized. */
struct endpoint socket_local_endpoint(int fd);

#endif
