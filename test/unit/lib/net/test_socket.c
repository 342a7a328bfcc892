/* Tests for how the real kernel reports a closed TCP connection. */
#include "lib/net/socket.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "testing.h"

enum { TIMEOUT_MS = 10000 };

/* Create a loopback TCP connection and store its two sockets in ret. */
static void connect_pair(int ret[2])
{
	struct sockaddr_in address;
	socklen_t len = sizeof address;
	int listener;

	assert_int_equal(net_socket_listen("127.0.0.1", 0, &listener), ST_OK);
	assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &len), 0);
	ret[0] = socket(AF_INET, SOCK_STREAM, 0);
	assert_int_equal(connect(ret[0], (struct sockaddr *)&address, len), 0);
	while ((ret[1] = accept(listener, NULL, NULL)) < 0)
		assert_int_equal(errno, EAGAIN);
	close(listener);
}

static void await_events(int fd, short events)
{
	struct pollfd poll_fd = {.fd = fd, .events = events};

	while ((poll_fd.revents & events) == 0)
		assert_int_equal(poll(&poll_fd, 1, TIMEOUT_MS), 1);
}

/* An orderly close must be distinguished from a reset. read() alone cannot do that: once a write
 * has consumed the reset error, read() returns EOF in both cases. */
TEST(orderly_close_is_distinguished_from_reset)
{
	const struct linger reset = {.l_onoff = 1};
	char byte = 0;
	int fds[2];

	net_socket_ignore_sigpipe();
	connect_pair(fds);
	assert_false(net_socket_received_fin(fds[0]));
	close(fds[1]);
	await_events(fds[0], POLLIN);
	assert_true(net_socket_received_fin(fds[0]));
	/* Writing to the closed peer triggers a reset, but the close still counts as orderly. */
	assert_int_equal(write(fds[0], &byte, 1), 1);
	await_events(fds[0], POLLERR);
	assert_int_equal(read(fds[0], &byte, 1), 0);
	assert_true(net_socket_received_fin(fds[0]));
	close(fds[0]);

	connect_pair(fds);
	assert_int_equal(setsockopt(fds[1], SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
	close(fds[1]);
	await_events(fds[0], POLLERR);
	assert_int_equal(write(fds[0], &byte, 1), -1);
	assert_int_equal(read(fds[0], &byte, 1), 0);
	assert_false(net_socket_received_fin(fds[0]));
	close(fds[0]);
}
