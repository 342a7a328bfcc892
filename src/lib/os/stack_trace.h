/* Records the stack of a thread that a signal has interrupted. */
#ifndef LIB_OS_STACK_TRACE_H
#define LIB_OS_STACK_TRACE_H

#include <signal.h>
#include <stddef.h>
#include <stdint.h>

enum { STACK_FRAMES_MAX = 48 };

/* Code addresses, innermost first. A caller's address is inside its call instruction, so that it
 * resolves to the line of the call. */
struct stack_trace {
	uintptr_t frames[STACK_FRAMES_MAX];
	size_t n_frames;
};

/* Load the unwinder, which allocates memory and so cannot be done in a signal handler. */
void stack_trace_prepare(void);

/* Record the interrupted stack in *ret. info and context are the arguments of the calling signal
 * handler. Async-signal-safe after stack_trace_prepare(). */
void stack_trace_capture(const siginfo_t *info, void *context, struct stack_trace *ret);

/* Call this first when handling a memory fault. If the fault comes from unwinding a damaged stack,
 * it does not return, and stack_trace_capture() finishes with the frames that it has. */
void stack_trace_recover(void);

#endif
