#include "lib/os/stack_trace.h"

#include <execinfo.h>
#include <setjmp.h>
#include <ucontext.h>

#if defined(__x86_64__)
#define PROGRAM_COUNTER(registers) ((registers)->gregs[REG_RIP])
#elif defined(__aarch64__)
#define PROGRAM_COUNTER(registers) ((registers)->pc)
#else
#define PROGRAM_COUNTER(registers) 0 /* unknown, so the handler's own frames are not skipped */
#endif

static thread_local sigjmp_buf *volatile recovery_point;

void stack_trace_prepare(void)
{
	void *frame;

	(void)backtrace(&frame, 1);
}

/* After a call through an invalid function pointer, the unwinder has no code to start from. */
static void return_to_caller(mcontext_t *registers)
{
#if defined(__x86_64__)
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	PROGRAM_COUNTER(registers) = *(const greg_t *)registers->gregs[REG_RSP] - 1;
	registers->gregs[REG_RSP] += (greg_t)sizeof(greg_t);
#elif defined(__aarch64__)
	PROGRAM_COUNTER(registers) = registers->regs[30] - 4;
#else
	(void)registers;
#endif
}

static void unwind_guarded(const siginfo_t *info, mcontext_t *registers, void **frames)
{
	sigjmp_buf point;

	if (sigsetjmp(point, 1) == 0) {
		recovery_point = &point;
		if (info->si_signo == SIGSEGV && info->si_code > 0 &&
		    (uintptr_t)info->si_addr == (uintptr_t)PROGRAM_COUNTER(registers))
			return_to_caller(registers);
		(void)backtrace(frames, STACK_FRAMES_MAX);
	}
	recovery_point = NULL;
}

void stack_trace_capture(const siginfo_t *info, void *context, struct stack_trace *ret)
{
	mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
	void *frames[STACK_FRAMES_MAX] = {0};
	size_t i = 0;

	unwind_guarded(info, registers, frames);
	ret->frames[0] = (uintptr_t)PROGRAM_COUNTER(registers);
	ret->n_frames = 1;
	while (ret->frames[0] != 0 && i < STACK_FRAMES_MAX &&
	       (uintptr_t)frames[i] != ret->frames[0])
		i++; /* skip the signal handler's own frames */
	while (++i < STACK_FRAMES_MAX && frames[i] != NULL)
		ret->frames[ret->n_frames++] = (uintptr_t)frames[i] - 1;
}

void stack_trace_recover(void)
{
	if (recovery_point != NULL)
		siglongjmp(*recovery_point, 1);
}
