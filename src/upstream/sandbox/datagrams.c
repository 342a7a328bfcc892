#include "upstream/sandbox/datagrams.h"

#include <errno.h>
#include <seccomp.h>
#include <stddef.h>
#include <sys/uio.h>
#include <unistd.h>

#include "upstream/sandbox/ports.h"
#include "upstream/sandbox/socket_filter.h"

enum { PAYLOAD_MAX = 65535, BATCH_MAX = 64, DISCARD_PORT = 9 };

struct datagram {
	struct endpoint to; /* len is 0 for the socket's peer */
	size_t len;
	uint8_t payload[PAYLOAD_MAX];
};

/* --- Sending --------------------------------------------------------------------------------- */

static void share_port(int fd, int enable)
{
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &enable, sizeof enable);
}

/* Return the address to send from. */
static union address source_address(const struct held_socket *held, const union address *to)
{
	const struct endpoint bound = socket_local_endpoint(held->fd);
	union address source = address_from_sockaddr(&bound.ip.any);

	if (address_is_any(&source))
		(void)address_parse(to->any.sa_family == AF_INET ? "0.0.0.0" : "::",
		                    address_port(&source), &source);
	return source;
}

/* The sender is connected to an unused port of the destination, so that it receives no replies.
 * Returns 0 or a negative errno value. */
static int prepare_sender(struct held_socket *held, const union address *to)
{
	const union address source = source_address(held, to);
	struct endpoint peer = {.len = sizeof peer.storage};
	union address unused = *to;
	int error = 0;

	if (held->sender >= 0) {
		const struct endpoint bound = socket_local_endpoint(held->sender);

		if (getpeername(held->sender, &peer.ip.any, &peer.len) == 0 &&
		    address_is_same_host(&peer.ip, to) &&
		    address_port(&bound.ip) == address_port(&source))
			return 0;
		(void)close(held->sender);
	}
	held->sender = socket(to->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (held->sender < 0)
		return -errno;
	address_set_port(&unused, DISCARD_PORT);
	share_port(held->fd, 1);
	share_port(held->sender, 1);
	if (bind(held->sender, &source.any, address_len(&source)) != 0 ||
	    connect(held->sender, &unused.any, address_len(&unused)) != 0)
		error = -errno;
	share_port(held->sender, 0);
	share_port(held->fd, 0);
	if (error != 0) {
		(void)close(held->sender);
		held->sender = -1;
	}
	return error;
}

static long send_datagram(struct held_socket *held, const struct destinations *destinations,
                          struct datagram *datagram)
{
	union address to;
	bool is_own;
	long result;

	if (datagram->to.len == 0) {
		datagram->to.len = sizeof datagram->to.storage;
		if (getpeername(held->fd, &datagram->to.ip.any, &datagram->to.len) != 0)
			return -EDESTADDRREQ;
	}
	result = destinations_check(destinations, &datagram->to, true);
	if (result < 0)
		return result;
	is_own = result == DESTINATION_OWN;
	to = address_from_sockaddr(&datagram->to.ip.any);
	result = ports_assign(held, destinations) ? prepare_sender(held, &to) : -EAGAIN;
	if (result != 0)
		return result;
	if (!socket_filter_mark(held->sender, to.any.sa_family, !is_own))
		return -errno;
	result =
	    sendto(held->sender, datagram->payload, datagram->len, 0, &to.any, address_len(&to));
	return result < 0 ? -errno : result;
}

/* --- Copying. These functions return 0 or a negative errno value. ---------------------------- */

static int read_bytes(const struct caller *caller, uint64_t address, uint64_t len,
                      struct datagram *datagram)
{
	if (len > PAYLOAD_MAX - datagram->len)
		return -EMSGSIZE;
	if (!caller_read(caller, address, datagram->payload + datagram->len, len))
		return -EFAULT;
	datagram->len += len;
	return 0;
}

static int read_vector(const struct caller *caller, uint64_t address, uint64_t count,
                       struct datagram *datagram)
{
	int error = count > UIO_MAXIOV ? -EMSGSIZE : 0;

	for (uint64_t i = 0; error == 0 && i < count; i++) {
		struct iovec part;

		if (!caller_read(caller, address + i * sizeof part, &part, sizeof part))
			return -EFAULT;
		error = read_bytes(caller, (uintptr_t)part.iov_base, part.iov_len, datagram);
	}
	return error;
}

static int read_destination(const struct caller *caller, uint64_t address, uint32_t len,
                            struct datagram *datagram)
{
	return address == 0 || len == 0 ? 0 : endpoint_read(caller, address, len, &datagram->to);
}

/* Control messages are ignored. */
static int read_message(const struct caller *caller, uint64_t address, struct datagram *datagram)
{
	struct msghdr message;
	int error;

	if (!caller_read(caller, address, &message, sizeof message))
		return -EFAULT;
	error =
	    read_destination(caller, (uintptr_t)message.msg_name, message.msg_namelen, datagram);
	if (error != 0)
		return error;
	return read_vector(caller, (uintptr_t)message.msg_iov, message.msg_iovlen, datagram);
}

/* address replaces the call's second argument. */
static int read_datagram(const struct caller *caller, uint64_t address, struct datagram *ret)
{
	int error = 0;

	ret->to = (struct endpoint){0};
	ret->len = 0;
	if (caller->call == SCMP_SYS(sendmsg) || caller->call == SCMP_SYS(sendmmsg))
		return read_message(caller, address, ret);
	if (caller->call == SCMP_SYS(writev))
		return read_vector(caller, address, caller->args[2], ret);
	if (caller->call == SCMP_SYS(sendto))
		error = read_destination(caller, caller->args[4], (uint32_t)caller->args[5], ret);
	return error != 0 ? error : read_bytes(caller, address, caller->args[2], ret);
}

/* --- System calls ---------------------------------------------------------------------------- */

static long send_one(const struct caller *caller, uint64_t address, struct held_socket *held,
                     const struct destinations *destinations)
{
	static struct datagram datagram;
	const int error = read_datagram(caller, address, &datagram);

	return error != 0 ? error : send_datagram(held, destinations, &datagram);
}

long datagrams_send(const struct caller *caller, const struct destinations *destinations)
{
	struct held_socket *held = socket_table_find(caller);
	const uint32_t count = (uint32_t)caller->args[2];
	uint32_t sent = 0;

	/* These calls are not supervised for other descriptor numbers either. */
	if (held == NULL || !held->is_udp)
		return CALL_CONTINUE;
	if (caller->call != SCMP_SYS(sendmmsg))
		return send_one(caller, caller->args[1], held, destinations);
	for (; sent < count && sent < BATCH_MAX; sent++) {
		const uint64_t address = caller->args[1] + sent * sizeof(struct mmsghdr);
		const long result = send_one(caller, address, held, destinations);
		unsigned len = (unsigned)result;

		if (result < 0)
			return sent > 0 ? (long)sent : result;
		(void)caller_write(caller, address + offsetof(struct mmsghdr, msg_len), &len,
		                   sizeof len);
	}
	return sent;
}
