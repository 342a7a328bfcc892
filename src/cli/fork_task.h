/* Work in a process of its own: whatever it waits for (a name server, a disk, a host that is gone),
 * it holds up nobody, and can be left alone. */
#ifndef CLI_FORK_TASK_H
#define CLI_FORK_TASK_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/buf.h"

enum { ASIDE_BYTES_MAX = 16 << 20 }; /* a node's answer */

struct aside {
	pid_t pid;      /* 0: none */
	int fd;         /* what it writes; -1: it is done */
	struct buf out; /* ... so far; owned */
};

/* Begin work(arg, fd), which writes to fd. False: no process can be had, and *a is done. */
bool aside_begin(struct aside *a, void (*work)(void *arg, int fd), void *arg);

/* Take what they wrote, until one of them wrote or ended, or for so long. */
void aside_wait(struct aside *all, size_t n, int wait_ms);

/* End it, if it has not ended by itself, and forget it. */
void aside_end(struct aside *a);

/* Milliseconds of a clock that nobody sets. */
int64_t aside_now_ms(void);

#endif
