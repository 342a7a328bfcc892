#include "lib/os/epoll_overflow.h"

#include <assert.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

/* A watch that the kernel has refused. */
struct watch {
	int epoll_fd;
	int fd;
	struct epoll_event event;
};

/* This is global because the overridden functions have no context argument. */
static struct {
	pthread_once_t once;
	int (*libc_ctl)(int epoll_fd, int operation, int fd, struct epoll_event *event);
	int (*libc_pwait)(int epoll_fd, struct epoll_event *events, int max, int timeout_ms,
	                  const sigset_t *signals);
	_Atomic uint64_t total;
	pthread_mutex_t lock; /* protects the remaining fields; n can be read without it */
	struct watch *watches;
	_Atomic size_t n;
	size_t capacity;
} overflow = {.once = PTHREAD_ONCE_INIT, .lock = PTHREAD_MUTEX_INITIALIZER};

int overflow_ctl(int epoll_fd, int operation, int fd,
                 struct epoll_event *event) __asm__("epoll_ctl");
int overflow_wait(int epoll_fd, struct epoll_event *events, int max,
                  int timeout_ms) __asm__("epoll_wait");
int overflow_pwait(int epoll_fd, struct epoll_event *events, int max, int timeout_ms,
                   const sigset_t *signals) __asm__("epoll_pwait");

static void find_libc_functions(void)
{
	void *ctl = dlsym(RTLD_NEXT, "epoll_ctl");
	void *pwait = dlsym(RTLD_NEXT, "epoll_pwait");

	assert(ctl != NULL && pwait != NULL);
	memcpy((void *)&overflow.libc_ctl, (void *)&ctl, sizeof ctl);
	memcpy((void *)&overflow.libc_pwait, (void *)&pwait, sizeof pwait);
}

uint64_t epoll_overflow_total(void)
{
	return overflow.total;
}

/* --- The list. These functions need the lock. ------------------------------------------------ */

static struct watch *find_watch(int epoll_fd, int fd)
{
	for (size_t i = 0; i < overflow.n; i++) {
		if (overflow.watches[i].epoll_fd == epoll_fd && overflow.watches[i].fd == fd)
			return &overflow.watches[i];
	}
	return NULL;
}

static bool append_watch(const struct watch *watch)
{
	if (overflow.n == overflow.capacity) {
		const size_t capacity = 2 * overflow.capacity + 64;
		struct watch *watches = realloc(overflow.watches, capacity * sizeof *watches);

		if (watches == NULL)
			return false;
		overflow.watches = watches;
		overflow.capacity = capacity;
	}
	overflow.watches[overflow.n++] = *watch;
	overflow.total++;
	return true;
}

static void remove_watch(struct watch *watch)
{
	*watch = overflow.watches[--overflow.n];
}

/* Offer the watches of epoll_fd to the kernel again, and list those that remain in ret. Any other
 * error means that the descriptor has been closed. Returns their number. */
static size_t list_refused(int epoll_fd, struct pollfd *ret)
{
	bool has_room = true;
	size_t n = 0;

	for (size_t i = overflow.n; i-- > 0;) {
		struct watch *watch = &overflow.watches[i];

		if (watch->epoll_fd != epoll_fd)
			continue;
		has_room = has_room && (overflow.libc_ctl(epoll_fd, EPOLL_CTL_ADD, watch->fd,
		                                          &watch->event) == 0 ||
		                        errno != ENOSPC);
		if (has_room)
			remove_watch(watch);
		else /* poll() and epoll use the same bits */
			ret[n++] = (struct pollfd){watch->fd, (short)watch->event.events, 0};
	}
	return n;
}

/* Convert the results of poll() to at most max events. Returns their number. */
static int collect_events(int epoll_fd, const struct pollfd *fds, size_t n,
                          struct epoll_event *events, int max)
{
	int count = 0;

	for (size_t i = 0; i < n && count < max; i++) {
		struct watch *watch = fds[i].revents == 0 ? NULL : find_watch(epoll_fd, fds[i].fd);

		if (watch != NULL && (fds[i].revents & POLLNVAL) != 0)
			remove_watch(watch);
		else if (watch != NULL)
			events[count++] =
			    (struct epoll_event){(uint16_t)fds[i].revents, watch->event.data};
	}
	return count;
}

/* --- The overrides --------------------------------------------------------------------------- */

/* A watch that is added twice is replaced, because its descriptor may have been closed and
 * reused. */
static bool change_refused(int epoll_fd, int operation, int fd, const struct epoll_event *event)
{
	struct watch *watch;

	(void)pthread_mutex_lock(&overflow.lock);
	watch = find_watch(epoll_fd, fd);
	if (watch != NULL && operation == EPOLL_CTL_DEL)
		remove_watch(watch);
	else if (watch != NULL)
		watch->event = *event;
	(void)pthread_mutex_unlock(&overflow.lock);
	return watch != NULL;
}

int overflow_ctl(int epoll_fd, int operation, int fd, struct epoll_event *event)
{
	bool kept;

	(void)pthread_once(&overflow.once, find_libc_functions);
	if ((overflow.n > 0 && change_refused(epoll_fd, operation, fd, event)) ||
	    overflow.libc_ctl(epoll_fd, operation, fd, event) == 0)
		return 0;
	if (errno != ENOSPC)
		return -1;
	(void)pthread_mutex_lock(&overflow.lock);
	kept = append_watch(&(struct watch){epoll_fd, fd, *event});
	(void)pthread_mutex_unlock(&overflow.lock);
	return kept ? 0 : -1;
}

/* fds has n refused watches, followed by their epoll descriptor. EINTR stands for a wakeup
 * without events, because 0 would mean that the timeout has expired. */
static int wait_with_poll(struct pollfd *fds, size_t n, struct epoll_event *events, int max,
                          int timeout_ms, const sigset_t *signals)
{
	const struct timespec timeout = {timeout_ms / 1000, timeout_ms % 1000 * 1000000L};
	const int epoll_fd = fds[n].fd;
	int count = ppoll(fds, n + 1, timeout_ms < 0 ? NULL : &timeout, signals);

	if (count <= 0)
		return count;
	count = overflow.libc_pwait(epoll_fd, events, (max + 1) / 2, 0, NULL);
	if (count < 0)
		return count;
	(void)pthread_mutex_lock(&overflow.lock);
	count += collect_events(epoll_fd, fds, n, events + count, max - count);
	(void)pthread_mutex_unlock(&overflow.lock);
	errno = EINTR;
	return count > 0 ? count : -1;
}

int overflow_pwait(int epoll_fd, struct epoll_event *events, int max, int timeout_ms,
                   const sigset_t *signals)
{
	struct pollfd *fds = NULL;
	size_t n = 0;
	int count;

	(void)pthread_once(&overflow.once, find_libc_functions);
	if (overflow.n > 0) {
		(void)pthread_mutex_lock(&overflow.lock);
		fds = calloc(overflow.n + 1, sizeof *fds);
		n = fds == NULL ? 0 : list_refused(epoll_fd, fds);
		(void)pthread_mutex_unlock(&overflow.lock);
	}
	if (n > 0)
		fds[n] = (struct pollfd){epoll_fd, POLLIN, 0};
	count = n == 0 ? overflow.libc_pwait(epoll_fd, events, max, timeout_ms, signals)
	               : wait_with_poll(fds, n, events, max, timeout_ms, signals);
	free(fds);
	return count;
}

int overflow_wait(int epoll_fd, struct epoll_event *events, int max, int timeout_ms)
{
	return overflow_pwait(epoll_fd, events, max, timeout_ms, NULL);
}
