/* Keeps event loops running when the kernel refuses further epoll watches.
 *
 * fs.epoll.max_user_watches applies to all processes of a user, including upstreams, and libuv
 * aborts if epoll_ctl() fails. This module overrides epoll_ctl(), epoll_wait() and epoll_pwait()
 * for all libraries in the process. It keeps the watches that the kernel refuses, waits for them
 * with poll(), and hands them to the kernel as soon as there is room. Until then they are
 * level-triggered, and only the thread that waits may change them. */
#ifndef LIB_OS_EPOLL_OVERFLOW_H
#define LIB_OS_EPOLL_OVERFLOW_H

#include <stdint.h>

/* Return how many watches the kernel has refused since the process started. Any thread. */
uint64_t epoll_overflow_total(void);

#endif
