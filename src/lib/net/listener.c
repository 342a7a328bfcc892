/* libuv's listener is not used, because it drains the entire accept queue in one iteration, and
 * stops for good if a connection cannot be accepted. */
#include "lib/net/listener.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "lib/base/alloc.h"

enum { HANDLE_COUNT = 2, SWEEPS_PER_TIMEOUT = 4 /* idle checks per idle timeout */ };

struct listener {
	uv_poll_t poll;
	uv_timer_t timer; /* resumes accepting, or evicts idle connections */
	int fd;
	int fd_ceiling; /* first reserved file descriptor number */
	struct conn_limiter *limiter;
	struct listener_ops ops;
	bool paused;
	unsigned open_handles; /* libuv handles not yet closed */
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

static unsigned current_fd_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > LISTENER_FDS_MAX)
		return LISTENER_FDS_MAX;
	return (unsigned)limit.rlim_cur;
}

unsigned listener_raise_fd_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
		limit.rlim_cur = limit.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &limit);
	}
	return current_fd_limit();
}

/* Return the first reserved file descriptor number. The kernel allocates the lowest free
 * descriptor, so a connection with this number or higher is using the reserve. */
static int current_fd_ceiling(void)
{
	const unsigned limit = current_fd_limit();

	return (int)(limit > 2 * LISTENER_RESERVED_FDS ? limit - LISTENER_RESERVED_FDS : limit / 2);
}

unsigned listener_conn_limit(unsigned requested, unsigned divisor)
{
	const unsigned available = (unsigned)current_fd_ceiling() / divisor;

	return available < requested ? available : requested;
}

unsigned listener_http_conn_limit(unsigned requested)
{
	const unsigned total = (unsigned)current_fd_ceiling();
	const unsigned share = listener_conn_limit(requested, LISTENER_HTTP_DIVISOR);
	const unsigned surplus =
	    total > LISTENER_NON_HTTP_FDS_MAX ? total - LISTENER_NON_HTTP_FDS_MAX : 0;

	if (surplus < share)
		return share;
	return surplus < requested ? surplus : requested;
}

static int64_t listener_now_ms(const struct listener *l)
{
	return l->ops.now_ms != NULL ? l->ops.now_ms(l->ops.arg) : (int64_t)uv_now(l->poll.loop);
}

/* Pass an accepted connection to on_accept, evicting another one if necessary, or reject it.
 * Returns true if a slot was free. */
static bool admit_connection(struct listener *l, int fd, const struct sockaddr *peer_addr)
{
	const union address from = address_from_sockaddr(peer_addr);
	struct conn_slot *victim;

	if (!conn_limiter_admit(l->limiter, address_network(&from), listener_now_ms(l),
	                        fd >= l->fd_ceiling, &victim)) {
		close(fd);
		if (l->ops.on_reject != NULL)
			l->ops.on_reject(l->ops.arg, &from);
		return false;
	}
	if (victim != NULL)
		l->ops.evict(l->ops.arg, victim);
	if (l->ops.on_accept(l->ops.arg, fd, &from) != ST_OK)
		close(fd);
	return victim == NULL;
}

/* Return true if an accept(2) error affects only the pending connection, so that accepting can
 * continue. */
static bool is_connection_error(int error)
{
	return error != EMFILE && error != ENFILE && error != ENOBUFS && error != ENOMEM &&
	       error != EBADF && error != EINVAL;
}

static void on_readable(uv_poll_t *poll, int status, int events);

static void evict_idle_connections(struct listener *l)
{
	const int64_t now_ms = listener_now_ms(l);
	struct conn_slot *slot;

	while ((slot = conn_limiter_oldest(l->limiter, CONN_PRIORITY_IDLE)) != NULL &&
	       now_ms - slot->since_ms >= l->ops.idle_timeout_ms)
		l->ops.evict(l->ops.arg, slot);
}

static void arm_timer(struct listener *l);

static void on_timer(uv_timer_t *timer)
{
	struct listener *l = timer->data;

	if (l->paused)
		(void)uv_poll_start(&l->poll, UV_READABLE, on_readable);
	l->paused = false;
	if (l->ops.idle_timeout_ms > 0)
		evict_idle_connections(l);
	arm_timer(l);
}

/* Start the timer if accepting is paused or an idle connection can time out. */
static void arm_timer(struct listener *l)
{
	if (l->paused)
		(void)uv_timer_start(&l->timer, on_timer, LISTENER_PAUSE_MS, 0);
	else if (l->ops.idle_timeout_ms > 0 && !uv_is_active((const uv_handle_t *)&l->timer) &&
	         conn_limiter_oldest(l->limiter, CONN_PRIORITY_IDLE) != NULL)
		(void)uv_timer_start(&l->timer, on_timer,
		                     (uint64_t)l->ops.idle_timeout_ms / SWEEPS_PER_TIMEOUT, 0);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
	struct listener *l = poll->data;
	unsigned batch = CONN_ACCEPT_BATCH_MAX;

	(void)events;
	l->paused = status != 0;
	for (unsigned i = 0; i < batch && !l->paused && l->closed_cb == NULL; i++) {
		union address from = {.v6 = {0}};
		socklen_t len = sizeof from;
		const int fd = accept4(l->fd, &from.any, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (fd < 0 && errno == EAGAIN)
			break;
		if (fd < 0)
			l->paused = !is_connection_error(errno);
		else if (admit_connection(l, fd, &from.any) && l->ops.eager &&
		         batch < LISTENER_BACKLOG)
			batch++;
	}
	if (l->closed_cb != NULL)
		return;
	if (l->paused)
		(void)uv_poll_stop(poll);
	arm_timer(l);
}

/* Duplicate fd to a number above all connections. This makes libuv grow its descriptor table to
 * full size now, because it would abort if that allocation failed later. */
static int dup_above_ceiling(int fd, int ceiling)
{
	return fcntl(fd, F_DUPFD_CLOEXEC, ceiling);
}

enum status listener_open(struct uv_loop_s *loop, int fd, struct conn_limiter *limiter,
                          const struct listener_ops *ops, struct listener **ret)
{
	struct listener *l = xcalloc(1, sizeof *l);

	l->fd_ceiling = current_fd_ceiling();
	l->limiter = limiter;
	l->ops = *ops;
	l->fd = dup_above_ceiling(fd, l->fd_ceiling);
	if (l->fd < 0 || uv_poll_init(loop, &l->poll, l->fd) != 0)
		goto err_listener;
	/* These calls cannot fail with valid arguments. */
	(void)uv_timer_init(loop, &l->timer);
	l->poll.data = l;
	l->timer.data = l;
	l->open_handles = HANDLE_COUNT;
	(void)uv_poll_start(&l->poll, UV_READABLE, on_readable);
	close(fd);
	*ret = l;
	return ST_OK;
err_listener:
	if (l->fd >= 0)
		close(l->fd);
	free(l);
	return ST_IO;
}

void listener_adopt_socket(struct uv_loop_s *loop, int fd, struct uv_tcp_s *ret)
{
	int rc = uv_tcp_init(loop, ret);

	assert(rc == 0);
	rc = uv_tcp_open(ret, fd);
	assert(rc == 0);
}

int listener_dup_fd(const struct listener *l)
{
	return fcntl(l->fd, F_DUPFD_CLOEXEC, 0);
}

static void on_handle_closed(uv_handle_t *handle)
{
	struct listener *l = handle->data;

	if (--l->open_handles > 0)
		return;
	l->closed_cb(l->closed_arg);
	free(l);
}

void listener_close(struct listener *l, void (*closed_cb)(void *arg), void *arg)
{
	assert(l->closed_cb == NULL && closed_cb != NULL);
	l->closed_cb = closed_cb;
	l->closed_arg = arg;
	uv_close((uv_handle_t *)&l->poll, on_handle_closed);
	uv_close((uv_handle_t *)&l->timer, on_handle_closed);
	close(l->fd);
}
