/* Notable calls that are left out:
 *
 * - io_setup(), keyrings, message queues and System V IPC use tables and limits that the node or
 *   other sandboxes share. The Raft log cannot be written without fs.aio-max-nr.
 * - io_uring and openat2() take their arguments from memory, where a filter cannot see them.
 * - userfaultfd() suspends the kernel in the middle of a call, with its locks held.
 * - fsopen() and its relatives create mounts that Landlock does not check.
 * - ptrace(), process_vm_*(), process_madvise(), pidfd_getfd() and kcmp() act on other processes.
 * - bpf(), perf_event_open(), fanotify and modify_ldt() expose much of the kernel.
 *
 * Other calls fail with ENOSYS. That includes fallocate, sendfile and splice, for which
 * language runtimes fall back to other calls. A server can signal only its own processes,
 * change the modes and times only of files that it can write, and run only programs that it can
 * read. It cannot take leases, or send with a duplicate of a UDP descriptor. These differences
 * also show:
 *
 * - Changes of priority or CPU affinity have no effect.
 * - If a socket is duplicated, and the original is closed before the socket listens or
 *   connects, those calls can fail.
 * - A signal can make a supervised call such as "socket" or "chmod" fail with "EINTR", unless
 *   its handler has SA_RESTART. The kernel offers no way to prevent that. */
#include "upstream/sandbox/allowed_calls.h"

#include <seccomp.h>

#include "lib/base/array.h"

/* clang-format off */
const int allowed_calls[] = {
	/* Descriptors that the process already has. It shares no pipe with the node (relay.h).
	 * Flushing competes with the Raft log for the disk, but so does writing. */
	SCMP_SYS(read), SCMP_SYS(readv), SCMP_SYS(pread64), SCMP_SYS(preadv), SCMP_SYS(preadv2),
	SCMP_SYS(pwrite64), SCMP_SYS(pwritev), SCMP_SYS(pwritev2), SCMP_SYS(lseek), SCMP_SYS(close),
	SCMP_SYS(close_range), SCMP_SYS(dup), SCMP_SYS(dup2), SCMP_SYS(dup3), SCMP_SYS(pipe),
	SCMP_SYS(pipe2), SCMP_SYS(fstat), SCMP_SYS(fstatfs), SCMP_SYS(getdents),
	SCMP_SYS(getdents64), SCMP_SYS(ftruncate), SCMP_SYS(copy_file_range), SCMP_SYS(fadvise64),
	SCMP_SYS(readahead), SCMP_SYS(fsync), SCMP_SYS(fdatasync), SCMP_SYS(syncfs),
	SCMP_SYS(sync_file_range),

	/* Files, which Landlock checks. It does not check who reads attributes, and so these are
	 * public. Without capabilities, mknod() creates no devices. */
	SCMP_SYS(open), SCMP_SYS(openat), SCMP_SYS(creat), SCMP_SYS(truncate), SCMP_SYS(access),
	SCMP_SYS(faccessat), SCMP_SYS(faccessat2), SCMP_SYS(stat), SCMP_SYS(lstat),
	SCMP_SYS(newfstatat), SCMP_SYS(statx), SCMP_SYS(statfs), SCMP_SYS(readlink),
	SCMP_SYS(readlinkat), SCMP_SYS(getxattr), SCMP_SYS(lgetxattr), SCMP_SYS(fgetxattr),
	SCMP_SYS(listxattr), SCMP_SYS(llistxattr), SCMP_SYS(flistxattr), SCMP_SYS(getcwd),
	SCMP_SYS(chdir), SCMP_SYS(fchdir), SCMP_SYS(umask), SCMP_SYS(mkdir), SCMP_SYS(mkdirat),
	SCMP_SYS(rmdir), SCMP_SYS(mknod), SCMP_SYS(mknodat), SCMP_SYS(link), SCMP_SYS(linkat),
	SCMP_SYS(symlink), SCMP_SYS(symlinkat), SCMP_SYS(rename), SCMP_SYS(renameat),
	SCMP_SYS(renameat2), SCMP_SYS(unlink), SCMP_SYS(unlinkat),

	/* Their requests are too many to list. filter.c denies those that reach beyond the
	 * sandbox, and Landlock grants only harmless devices. The node locks no file that a
	 * sandbox can open. */
	SCMP_SYS(fcntl), SCMP_SYS(ioctl), SCMP_SYS(flock),

	/* Waiting. Watches and descriptors count toward the user's quotas. The node does not use
	 * inotify. */
	SCMP_SYS(poll), SCMP_SYS(ppoll), SCMP_SYS(select), SCMP_SYS(pselect6),
	SCMP_SYS(epoll_create), SCMP_SYS(epoll_create1), SCMP_SYS(epoll_ctl), SCMP_SYS(epoll_wait),
	SCMP_SYS(epoll_pwait), SCMP_SYS(epoll_pwait2), SCMP_SYS(eventfd), SCMP_SYS(eventfd2),
	SCMP_SYS(signalfd), SCMP_SYS(signalfd4), SCMP_SYS(timerfd_create),
	SCMP_SYS(timerfd_settime), SCMP_SYS(timerfd_gettime), SCMP_SYS(inotify_init),
	SCMP_SYS(inotify_init1), SCMP_SYS(inotify_add_watch), SCMP_SYS(inotify_rm_watch),
	SCMP_SYS(futex), SCMP_SYS(nanosleep), SCMP_SYS(clock_nanosleep), SCMP_SYS(pause),
	SCMP_SYS(sched_yield), SCMP_SYS(restart_syscall),

	/* Sockets, all of which come from the supervisor or socketpair(). */
	SCMP_SYS(socketpair), SCMP_SYS(accept), SCMP_SYS(accept4), SCMP_SYS(recvfrom),
	SCMP_SYS(recvmsg), SCMP_SYS(recvmmsg), SCMP_SYS(shutdown), SCMP_SYS(getsockname),
	SCMP_SYS(getpeername), SCMP_SYS(getsockopt), SCMP_SYS(setsockopt),

	/* The process's own memory. Browsers need memfd_create(), whose files count toward the
	 * budget. RLIMIT_MEMLOCK bounds locked memory. V8 uses protection keys, and Java NUMA
	 * policies. */
	SCMP_SYS(brk), SCMP_SYS(mmap), SCMP_SYS(munmap), SCMP_SYS(mremap), SCMP_SYS(mprotect),
	SCMP_SYS(madvise), SCMP_SYS(mincore), SCMP_SYS(msync), SCMP_SYS(memfd_create),
	SCMP_SYS(mlock), SCMP_SYS(mlock2), SCMP_SYS(munlock), SCMP_SYS(mlockall),
	SCMP_SYS(munlockall), SCMP_SYS(pkey_alloc), SCMP_SYS(pkey_free), SCMP_SYS(pkey_mprotect),
	SCMP_SYS(mbind), SCMP_SYS(get_mempolicy), SCMP_SYS(set_mempolicy), SCMP_SYS(membarrier),

	/* Processes and threads, which count toward the task quota. clone() and unshare() cannot
	 * create namespaces or hide descriptors. pidfd_open() gives no access to a process. */
	SCMP_SYS(clone), SCMP_SYS(fork), SCMP_SYS(vfork), SCMP_SYS(unshare), SCMP_SYS(execve),
	SCMP_SYS(execveat), SCMP_SYS(exit), SCMP_SYS(exit_group), SCMP_SYS(wait4), SCMP_SYS(waitid),
	SCMP_SYS(pidfd_open), SCMP_SYS(set_tid_address), SCMP_SYS(set_robust_list), SCMP_SYS(rseq),
	SCMP_SYS(arch_prctl),

	/* Signals. Landlock or filter.c keeps pidfd_send_signal() inside the sandbox. */
	SCMP_SYS(rt_sigaction), SCMP_SYS(rt_sigprocmask), SCMP_SYS(rt_sigreturn),
	SCMP_SYS(rt_sigpending), SCMP_SYS(rt_sigsuspend), SCMP_SYS(rt_sigtimedwait),
	SCMP_SYS(sigaltstack), SCMP_SYS(pidfd_send_signal), SCMP_SYS(alarm), SCMP_SYS(getitimer),
	SCMP_SYS(setitimer), SCMP_SYS(timer_create), SCMP_SYS(timer_delete),
	SCMP_SYS(timer_settime), SCMP_SYS(timer_gettime), SCMP_SYS(timer_getoverrun),

	/* With no_new_privs and no capabilities, a process can only give up privileges, as
	 * programs do that have a sandbox of their own. */
	SCMP_SYS(prctl), SCMP_SYS(seccomp), SCMP_SYS(landlock_create_ruleset),
	SCMP_SYS(landlock_add_rule), SCMP_SYS(landlock_restrict_self), SCMP_SYS(capget),
	SCMP_SYS(capset), SCMP_SYS(setuid), SCMP_SYS(setgid), SCMP_SYS(setreuid),
	SCMP_SYS(setregid), SCMP_SYS(setresuid), SCMP_SYS(setresgid), SCMP_SYS(setfsuid),
	SCMP_SYS(setfsgid), SCMP_SYS(setgroups), SCMP_SYS(getrlimit), SCMP_SYS(setrlimit),
	SCMP_SYS(prlimit64),

	/* Information that /proc also provides. */
	SCMP_SYS(getpid), SCMP_SYS(getppid), SCMP_SYS(gettid), SCMP_SYS(getsid), SCMP_SYS(getuid),
	SCMP_SYS(geteuid), SCMP_SYS(getgid), SCMP_SYS(getegid), SCMP_SYS(getresuid),
	SCMP_SYS(getresgid), SCMP_SYS(getgroups), SCMP_SYS(getpriority), SCMP_SYS(ioprio_get),
	SCMP_SYS(sched_getaffinity), SCMP_SYS(sched_getattr), SCMP_SYS(sched_getparam),
	SCMP_SYS(sched_getscheduler), SCMP_SYS(sched_get_priority_max),
	SCMP_SYS(sched_get_priority_min), SCMP_SYS(sched_rr_get_interval), SCMP_SYS(getcpu),
	SCMP_SYS(getrusage), SCMP_SYS(times), SCMP_SYS(sysinfo), SCMP_SYS(uname), SCMP_SYS(time),
	SCMP_SYS(gettimeofday), SCMP_SYS(clock_gettime), SCMP_SYS(clock_getres),
	SCMP_SYS(getrandom),
};
/* clang-format on */

const size_t n_allowed_calls = ARRAY_LEN(allowed_calls);
