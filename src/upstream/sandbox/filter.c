/* The seccomp filters, which close what Landlock leaves open. One passes every call that is not in
 * allowed_calls.h to the supervisor. The other takes precedence, and rejects certain arguments. A
 * system call of another ABI, such as i386 or x32, kills the process. */
#include <errno.h>
#include <fcntl.h>
#include <linux/close_range.h>
#include <linux/filter.h>
#include <linux/fs.h>
#include <linux/fsverity.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <sched.h>
#include <seccomp.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "lib/base/array.h"
#include "upstream/sandbox/allowed_calls.h"
#include "upstream/sandbox/datagrams.h"
#include "upstream/sandbox/internal.h"
#include "upstream/sandbox/ports.h"

/* Values that are newer than the headers of Debian 12. */
enum { FILTER_WAIT_KILLABLE = 1 << 5 };

/* A system call and the index of one of its arguments. */
struct call_argument {
	int call;
	unsigned argument;
};

/* These hold a pipe's lock while they wait, and the waiters for that lock cannot be killed. Go and
 * libuv fall back to read() and write() after EINVAL, but not after ENOSYS. */
static const int splicing_calls[] = {SCMP_SYS(splice), SCMP_SYS(sendfile), SCMP_SYS(tee),
                                     SCMP_SYS(vmsplice)};

static const struct call_argument open_flags[] = {{SCMP_SYS(open), 1}, {SCMP_SYS(openat), 2}};
static const struct call_argument send_flags[] = {
    {SCMP_SYS(sendto), 3}, {SCMP_SYS(sendmsg), 2}, {SCMP_SYS(sendmmsg), 3}};
static const struct call_argument scheduling_targets[] = {
    {SCMP_SYS(setpriority), 1},       {SCMP_SYS(ioprio_set), 1},
    {SCMP_SYS(sched_setattr), 0},     {SCMP_SYS(sched_setparam), 0},
    {SCMP_SYS(sched_setaffinity), 0}, {SCMP_SYS(sched_setscheduler), 0}};

static const int attribute_calls[] = {SCMP_SYS(setxattr),     SCMP_SYS(lsetxattr),
                                      SCMP_SYS(fsetxattr),    SCMP_SYS(removexattr),
                                      SCMP_SYS(lremovexattr), SCMP_SYS(fremovexattr)};
/* These need only a descriptor that is open for reading. */
static const uint32_t attribute_ioctls[] = {FS_IOC_SETFLAGS, FS_IOC_FSSETXATTR, FS_IOC_SETVERSION,
                                            FS_IOC_ENABLE_VERITY, FS_IOC_SET_ENCRYPTION_POLICY};

static const int signal_calls[] = {SCMP_SYS(tkill), SCMP_SYS(tgkill), SCMP_SYS(rt_sigqueueinfo),
                                   SCMP_SYS(rt_tgsigqueueinfo)};
static const int sending_calls[] = {SCMP_SYS(write), SCMP_SYS(writev), SCMP_SYS(sendto),
                                    SCMP_SYS(sendmsg), SCMP_SYS(sendmmsg)};

/* Socket options that share a port with another process, connect without connect(), or send packets
 * elsewhere than to the address that was checked. An error of 0 reports success without effect. */
static const struct {
	uint32_t level;
	uint32_t name;
	unsigned error;
} socket_options[] = {
    {SOL_SOCKET, SO_REUSEADDR, 0},
    {SOL_SOCKET, SO_REUSEPORT, 0},
    {SOL_SOCKET, SO_BINDTODEVICE, EPERM},
    {SOL_SOCKET, SO_BINDTOIFINDEX, EPERM},
    {IPPROTO_TCP, TCP_FASTOPEN_CONNECT, ENOPROTOOPT},
    {IPPROTO_UDP, UDP_SEGMENT, ENOPROTOOPT},
    {IPPROTO_IP, PORTS_RANGE_OPTION, ENOPROTOOPT},
    {IPPROTO_IP, IP_OPTIONS, EPERM},
    {IPPROTO_IP, IP_MINTTL, EPERM}, /* this and the next would undo socket_filter_tcp() */
    {IPPROTO_IPV6, IPV6_MINHOPCOUNT, EPERM},
    {IPPROTO_IPV6, IPV6_RTHDR, EPERM},
    {IPPROTO_IPV6, IPV6_2292PKTOPTIONS, EPERM},
};

static void check(int result)
{
	if (result != 0)
		launcher_fail("cannot load the seccomp filter: %s", strerror(-result));
}

static void deny(scmp_filter_ctx filter, int call, unsigned error)
{
	check(seccomp_rule_add(filter, SCMP_ACT_ERRNO(error), call, 0));
}

static void deny_masked(scmp_filter_ctx filter, struct call_argument at, uint32_t mask,
                        uint32_t value)
{
	const struct scmp_arg_cmp condition = {at.argument, SCMP_CMP_MASKED_EQ, mask, value};

	check(seccomp_rule_add_array(filter, SCMP_ACT_ERRNO(EPERM), at.call, 1, &condition));
}

/* The kernel ignores the upper half of an int argument, so the filter must too. */
static void deny_value(scmp_filter_ctx filter, int call, unsigned argument, int value)
{
	deny_masked(filter, (struct call_argument){call, argument}, UINT32_MAX, (uint32_t)value);
}

/* Landlock does not check an open() with access mode 3, which neither reads nor writes. Before ABI
 * 3 it also ignores truncation, for which a read-only open() is enough. */
static void restrict_files(scmp_filter_ctx filter, unsigned abi)
{
	for (size_t i = 0; i < ARRAY_LEN(open_flags); i++) {
		deny_masked(filter, open_flags[i], O_ACCMODE, O_ACCMODE);
		if (abi < SANDBOX_ABI_TRUNCATE)
			deny_masked(filter, open_flags[i], O_ACCMODE | O_TRUNC, O_RDONLY | O_TRUNC);
	}
	if (abi < SANDBOX_ABI_TRUNCATE)
		deny(filter, SCMP_SYS(truncate), EPERM);
}

static struct scmp_arg_cmp int_equals(unsigned argument, uint32_t value)
{
	return (struct scmp_arg_cmp){argument, SCMP_CMP_MASKED_EQ, UINT32_MAX, value};
}

static void fail_if_both(scmp_filter_ctx filter, int call, unsigned error,
                         struct scmp_arg_cmp first, struct scmp_arg_cmp second)
{
	const struct scmp_arg_cmp conditions[] = {first, second};

	check(seccomp_rule_add_array(filter, SCMP_ACT_ERRNO(error), call, 2, conditions));
}

/* A process that executes a file that it cannot read is not dumpable, which hides it from the
 * quotas. attributes.c covers chmod(). */
static void deny_unreadable_programs(scmp_filter_ctx filter)
{
	enum { OWNER_BITS = S_IRUSR | S_IXUSR };
	static const struct call_argument modes[] = {
	    {SCMP_SYS(creat), 1}, {SCMP_SYS(mknod), 1}, {SCMP_SYS(mknodat), 2}};
	static const uint32_t creating_flags[] = {O_CREAT, O_TMPFILE};

	for (size_t i = 0; i < ARRAY_LEN(modes); i++)
		deny_masked(filter, modes[i], OWNER_BITS, S_IXUSR);
	for (size_t i = 0; i < ARRAY_LEN(open_flags); i++) {
		const unsigned flags = open_flags[i].argument;

		for (size_t k = 0; k < ARRAY_LEN(creating_flags); k++)
			fail_if_both(filter, open_flags[i].call, EPERM,
			             SCMP_CMP(flags, SCMP_CMP_MASKED_EQ, creating_flags[k],
			                      creating_flags[k]),
			             SCMP_CMP(flags + 1, SCMP_CMP_MASKED_EQ, OWNER_BITS, S_IXUSR));
	}
	deny_masked(filter, (struct call_argument){SCMP_SYS(umask), 0}, OWNER_BITS, S_IRUSR);
}

static void restrict_attributes(scmp_filter_ctx filter)
{
	for (size_t i = 0; i < ARRAY_LEN(attribute_calls); i++)
		deny(filter, attribute_calls[i], ENOTSUP);
	for (size_t i = 0; i < ARRAY_LEN(attribute_ioctls); i++)
		deny_value(filter, SCMP_SYS(ioctl), 1, (int)attribute_ioctls[i]);
}

/* Both need only a descriptor that is open for reading. A lease blocks everyone else who opens the
 * file. The requests of Btrfs and bcachefs put snapshots in a directory without asking Landlock. */
static void protect_readable_files(scmp_filter_ctx filter)
{
	enum { SET_DELEGATION = 1040, IOCTL_TYPE_MASK = 0xff00 };
	static const uint32_t ioctl_types[] = {0x9400, 0xbc00};

	deny_value(filter, SCMP_SYS(fcntl), 1, F_SETLEASE);
	deny_value(filter, SCMP_SYS(fcntl), 1, SET_DELEGATION);
	for (size_t i = 0; i < ARRAY_LEN(ioctl_types); i++)
		check(seccomp_rule_add(
		    filter, SCMP_ACT_ERRNO(EOPNOTSUPP), SCMP_SYS(ioctl), 1,
		    SCMP_CMP(1, SCMP_CMP_MASKED_EQ, IOCTL_TYPE_MASK, ioctl_types[i])));
}

/* With these rules, no socket that a process can write to accepts a destination per message. */
static void restrict_sockets(scmp_filter_ctx filter)
{
	enum { TYPE_MASK = 0xf };
	const struct call_argument pair_type = {SCMP_SYS(socketpair), 1};

	for (size_t i = 0; i < ARRAY_LEN(send_flags); i++)
		check(seccomp_rule_add(filter, SCMP_ACT_ERRNO(EOPNOTSUPP), send_flags[i].call, 1,
		                       SCMP_CMP(send_flags[i].argument, SCMP_CMP_MASKED_EQ,
		                                MSG_FASTOPEN, MSG_FASTOPEN)));
	for (size_t i = 0; i < ARRAY_LEN(socket_options); i++)
		fail_if_both(filter, SCMP_SYS(setsockopt), socket_options[i].error,
		             int_equals(1, socket_options[i].level),
		             int_equals(2, socket_options[i].name));
	deny_masked(filter, pair_type, TYPE_MASK, SOCK_DGRAM);
	deny_masked(filter, pair_type, TYPE_MASK, SOCK_RAW);
	deny_value(filter, SCMP_SYS(socketpair), 0, AF_TIPC);
}

/* A listener of its own would let a process approve its calls once the supervisor is gone. The
 * supervisor cannot read the arguments of a process that is not dumpable, and Landlock protects its
 * memory anyway. An emulated session cannot have a terminal. */
static void protect_supervision(scmp_filter_ctx filter)
{
	deny_masked(filter, (struct call_argument){SCMP_SYS(seccomp), 1},
	            SECCOMP_FILTER_FLAG_NEW_LISTENER, SECCOMP_FILTER_FLAG_NEW_LISTENER);
	fail_if_both(filter, SCMP_SYS(prctl), 0, int_equals(0, PR_SET_DUMPABLE), int_equals(1, 0));
	check(seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), SCMP_SYS(ioctl), 1,
	                       int_equals(1, TIOCSCTTY)));
}

/* In a new user namespace, a process has the capabilities to reach much more of the kernel.
 * clone3() takes its flags from memory, and the C library falls back to clone(). */
static void deny_user_namespaces(scmp_filter_ctx filter)
{
	deny_masked(filter, (struct call_argument){SCMP_SYS(unshare), 0}, CLONE_NEWUSER,
	            CLONE_NEWUSER);
	deny_masked(filter, (struct call_argument){SCMP_SYS(clone), 0}, CLONE_NEWUSER,
	            CLONE_NEWUSER);
	deny(filter, SCMP_SYS(clone3), ENOSYS);
}

/* Quotas are measured in /proc/PID/fd, which shows one descriptor table for all threads. */
static void deny_private_descriptor_tables(scmp_filter_ctx filter)
{
	deny_masked(filter, (struct call_argument){SCMP_SYS(clone), 0}, CLONE_THREAD | CLONE_FILES,
	            CLONE_THREAD);
	deny_masked(filter, (struct call_argument){SCMP_SYS(unshare), 0}, CLONE_FILES, CLONE_FILES);
	deny_masked(filter, (struct call_argument){SCMP_SYS(close_range), 2}, CLOSE_RANGE_UNSHARE,
	            CLOSE_RANGE_UNSHARE);
}

static scmp_filter_ctx create_filter(uint32_t default_action)
{
	scmp_filter_ctx filter = seccomp_init(default_action);

	check(filter == NULL ? -ENOMEM : 0);
	check(seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS));
	return filter;
}

/* The ways to send a signal without naming the target in an argument. */
static void restrict_indirect_signals(scmp_filter_ctx filter)
{
	deny(filter, SCMP_SYS(pidfd_send_signal), ENOSYS);
	deny_value(filter, SCMP_SYS(fcntl), 1, F_SETOWN);
	deny_value(filter, SCMP_SYS(fcntl), 1, F_SETOWN_EX);
	deny_value(filter, SCMP_SYS(ioctl), 1, FIOSETOWN);
	deny_value(filter, SCMP_SYS(ioctl), 1, SIOCSPGRP);
}

/* One call could take a whole file system before the disk monitor looks. posix_fallocate() falls
 * back to writing. */
static void deny_preallocation(scmp_filter_ctx filter)
{
	/* FS_IOC_RESVSP, FS_IOC_RESVSP64 and FS_IOC_ZERO_RANGE, which no public header defines. */
	static const int requests[] = {0x40305828, 0x4030582a, 0x40305839};

	deny(filter, SCMP_SYS(fallocate), EOPNOTSUPP);
	for (size_t i = 0; i < ARRAY_LEN(requests); i++)
		deny_value(filter, SCMP_SYS(ioctl), 1, requests[i]);
}

/* A thread that lowered its own priority could be starved by its siblings while it holds a kernel
 * lock, such as that of a directory, and keep the node waiting for many seconds. So these calls
 * succeed without effect. The supervisor does the same for other threads of the sandbox. */
static void ignore_scheduling(scmp_filter_ctx filter)
{
	for (size_t i = 0; i < ARRAY_LEN(scheduling_targets); i++)
		check(seccomp_rule_add(filter, SCMP_ACT_ERRNO(0), scheduling_targets[i].call, 1,
		                       int_equals(scheduling_targets[i].argument, 0)));
}

void filter_load(unsigned abi)
{
	const struct scmp_arg_cmp sets_foreign_limit[] = {{0, SCMP_CMP_NE, 0, 0},
	                                                  {2, SCMP_CMP_NE, 0, 0}};
	scmp_filter_ctx filter = create_filter(SCMP_ACT_ALLOW);

	for (size_t i = 0; i < ARRAY_LEN(splicing_calls); i++)
		deny(filter, splicing_calls[i], EINVAL);
	check(seccomp_rule_add_array(filter, SCMP_ACT_ERRNO(EPERM), SCMP_SYS(prlimit64),
	                             ARRAY_LEN(sets_foreign_limit), sets_foreign_limit));
	ignore_scheduling(filter);
	deny_value(filter, SCMP_SYS(ioctl), 1, TIOCSTI);
	restrict_files(filter, abi);
	deny_preallocation(filter);
	restrict_attributes(filter);
	deny_unreadable_programs(filter);
	protect_readable_files(filter);
	restrict_sockets(filter);
	protect_supervision(filter);
	deny_user_namespaces(filter);
	deny_private_descriptor_tables(filter);
	if (abi < SANDBOX_ABI_SCOPES)
		restrict_indirect_signals(filter);
	check(seccomp_load(filter));
}

/* libseccomp 2.5 lacks the flag that keeps a signal from restarting a call that the supervisor has
 * already performed. So does Linux before 5.19. */
static int load_with_listener(scmp_filter_ctx filter)
{
	static struct sock_filter code[BPF_MAXINSNS];
	const int fd = memfd_create("filter", MFD_CLOEXEC);
	struct sock_fprog program = {.filter = code};
	long listener;
	ssize_t len;

	check(fd < 0 ? -errno : seccomp_export_bpf(filter, fd));
	len = pread(fd, code, sizeof code, 0);
	check(len > 0 ? 0 : -EIO);
	(void)close(fd);
	program.len = (unsigned short)((size_t)len / sizeof code[0]);
	listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
	                   SECCOMP_FILTER_FLAG_NEW_LISTENER | FILTER_WAIT_KILLABLE, &program);
	if (listener < 0 && errno == EINVAL)
		listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
		                   SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
	check(listener < 0 ? -errno : 0);
	return (int)listener;
}

static void allow_if(scmp_filter_ctx filter, int call, struct scmp_arg_cmp condition)
{
	check(seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, call, 1, &condition));
}

int filter_load_supervised(unsigned abi)
{
	scmp_filter_ctx filter = create_filter(SCMP_ACT_NOTIFY);

	for (size_t i = 0; i < n_allowed_calls; i++)
		check(seccomp_rule_add(filter, SCMP_ACT_ALLOW, allowed_calls[i], 0));
	for (size_t i = 0; i < ARRAY_LEN(signal_calls) && abi >= SANDBOX_ABI_SCOPES; i++)
		check(seccomp_rule_add(filter, SCMP_ACT_ALLOW, signal_calls[i], 0));
	for (size_t i = 0; i < ARRAY_LEN(sending_calls); i++) {
		allow_if(filter, sending_calls[i], SCMP_CMP(0, SCMP_CMP_LT, DATAGRAM_FD_FIRST, 0));
		allow_if(filter, sending_calls[i],
		         SCMP_CMP(0, SCMP_CMP_GE, DATAGRAM_FD_FIRST + DATAGRAM_FD_COUNT, 0));
	}
	return load_with_listener(filter);
}
