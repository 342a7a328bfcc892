#include "net/listener.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

enum { HANDLES = 2, SWEEPS = 4 /* idle checks per idle timeout */ };

struct listener {
	uv_poll_t poll;
	uv_timer_t timer; /* resumes accepting, or evicts idle connections */
	int fd;
	int ceiling; /* first reserved file descriptor number */
	struct places *places;
	struct listener_ops ops;
	bool paused;
	unsigned handles; /* libuv handles not yet closed */
	void (*closed_cb)(void *arg);
	void *closed_arg;
};

static unsigned limit_now(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur > LISTENER_DESCRIPTORS_MAX)
		return LISTENER_DESCRIPTORS_MAX;
	return (unsigned)limit.rlim_cur;
}

unsigned listener_descriptors(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
		limit.rlim_cur = limit.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &limit);
	}
	return limit_now();
}

/* Return the first reserved file descriptor number. The kernel allocates the lowest free
 * descriptor, so a connection with this number or higher is using the reserve. */
static int ceiling_now(void)
{
	const unsigned limit = limit_now();

	return (int)(limit > 2 * LISTENER_RESERVE ? limit - LISTENER_RESERVE : limit / 2);
}

unsigned listener_places(unsigned wanted, unsigned part)
{
	const unsigned there = (unsigned)ceiling_now() / part;

	return there < wanted ? there : wanted;
}

unsigned listener_places_http(unsigned wanted)
{
	const unsigned all = (unsigned)ceiling_now();
	const unsigned part = listener_places(wanted, LISTENER_HTTP);
	const unsigned rest = all > LISTENER_OTHERS_MAX ? all - LISTENER_OTHERS_MAX : 0;

	if (rest < part)
		return part;
	return rest < wanted ? rest : wanted;
}

static int64_t now_of(const struct listener *l)
{
	return l->ops.now_ms != NULL ? l->ops.now_ms(l->ops.arg) : (int64_t)uv_now(l->poll.loop);
}

/* Pass an accepted connection to on_accept, evicting another one if necessary, or reject it. */
static void receive(struct listener *l, int fd, const struct sockaddr *told)
{
	const union address from = address_from(told);
	struct place *leaves;

	if (!places_ask(l->places, address_network(&from), now_of(l), fd >= l->ceiling, &leaves)) {
		close(fd);
		if (l->ops.refused != NULL)
			l->ops.refused(l->ops.arg, &from);
		return;
	}
	if (leaves != NULL)
		l->ops.leave(l->ops.arg, leaves);
	if (l->ops.came(l->ops.arg, fd, &from) != ST_OK)
		close(fd);
}

/* Return true if an accept(2) error affects only the pending connection, so that accepting can
 * continue. */
static bool is_its_own(int error)
{
	return error != EMFILE && error != ENFILE && error != ENOBUFS && error != ENOMEM &&
	       error != EBADF && error != EINVAL;
}

static void on_ready(uv_poll_t *poll, int status, int events);

static void sweep(struct listener *l)
{
	const int64_t now_ms = now_of(l);
	struct place *place;

	while ((place = places_oldest(l->places, PLACE_IDLE)) != NULL &&
	       now_ms - place->since_ms >= l->ops.patience_ms)
		l->ops.leave(l->ops.arg, place);
}

static void set_timer(struct listener *l);

static void on_timer(uv_timer_t *timer)
{
	struct listener *l = timer->data;

	if (l->paused)
		(void)uv_poll_start(&l->poll, UV_READABLE, on_ready);
	l->paused = false;
	if (l->ops.patience_ms > 0)
		sweep(l);
	set_timer(l);
}

/* Start the timer if accepting is paused or an idle connection can time out. */
static void set_timer(struct listener *l)
{
	if (l->paused)
		(void)uv_timer_start(&l->timer, on_timer, LISTENER_PAUSE_MS, 0);
	else if (l->ops.patience_ms > 0 && !uv_is_active((const uv_handle_t *)&l->timer) &&
	         places_oldest(l->places, PLACE_IDLE) != NULL)
		(void)uv_timer_start(&l->timer, on_timer, (uint64_t)l->ops.patience_ms / SWEEPS, 0);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
	struct listener *l = poll->data;

	(void)events;
	l->paused = status != 0;
	for (unsigned i = 0; i < PLACES_TURN_MAX && !l->paused && l->closed_cb == NULL; i++) {
		union address from = {.six = {0}};
		socklen_t len = sizeof from;
		const int fd = accept4(l->fd, &from.any, &len, SOCK_NONBLOCK | SOCK_CLOEXEC);

		if (fd < 0 && errno == EAGAIN)
			break;
		if (fd < 0)
			l->paused = !is_its_own(errno);
		else
			receive(l, fd, &from.any);
	}
	if (l->closed_cb != NULL)
		return;
	if (l->paused)
		(void)uv_poll_stop(poll);
	set_timer(l);
}

/* Duplicate fd to a number above all connections. This makes libuv grow its descriptor table to
 * full size now, because it would abort if that allocation failed later. */
static int lift(int fd, int ceiling)
{
	return fcntl(fd, F_DUPFD_CLOEXEC, ceiling);
}

enum status listener_open(struct uv_loop_s *loop, int fd, struct places *places,
                          const struct listener_ops *ops, struct listener **ret)
{
	struct listener *l = calloc(1, sizeof *l);

	if (l == NULL)
		return ST_NOMEM;
	l->ceiling = ceiling_now();
	l->places = places;
	l->ops = *ops;
	l->fd = lift(fd, l->ceiling);
	if (l->fd < 0 || uv_poll_init(loop, &l->poll, l->fd) != 0)
		goto err_listener;
	/* These calls cannot fail with valid arguments. */
	(void)uv_timer_init(loop, &l->timer);
	l->poll.data = l;
	l->timer.data = l;
	l->handles = HANDLES;
	(void)uv_poll_start(&l->poll, UV_READABLE, on_ready);
	close(fd);
	*ret = l;
	return ST_OK;
err_listener:
	if (l->fd >= 0)
		close(l->fd);
	free(l);
	return ST_IO;
}

void listener_adopt(struct uv_loop_s *loop, int fd, struct uv_tcp_s *ret)
{
	int rc = uv_tcp_init(loop, ret);

	assert(rc == 0);
	rc = uv_tcp_open(ret, fd);
	assert(rc == 0);
}

int listener_share(const struct listener *l)
{
	return fcntl(l->fd, F_DUPFD_CLOEXEC, 0);
}

static void handle_closed(uv_handle_t *handle)
{
	struct listener *l = handle->data;

	if (--l->handles > 0)
		return;
	l->closed_cb(l->closed_arg);
	free(l);
}

void listener_close(struct listener *l, void (*closed_cb)(void *arg), void *arg)
{
	assert(l->closed_cb == NULL && closed_cb != NULL);
	l->closed_cb = closed_cb;
	l->closed_arg = arg;
	uv_close((uv_handle_t *)&l->poll, handle_closed);
	uv_close((uv_handle_t *)&l->timer, handle_closed);
	close(l->fd);
}
