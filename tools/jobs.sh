#!/bin/sh
# Prints how many compilers or tests to run at a time. In a container, nproc counts the processors of
# the host, of which the container may be allowed a small share.
set -u
job_bytes=$((512 * 1024 * 1024))
cgroup=/sys/fs/cgroup
jobs=$(nproc)

# limit TOTAL EACH lowers $jobs to their quotient, unless TOTAL is missing or unlimited.
limit() {
	case $1 in '' | *[!0-9]*) return ;; esac
	[ "$(($1 / $2))" -ge "$jobs" ] || jobs=$(($1 / $2))
}

# Print a field of the first of some files that exists: field N FILE...
field() {
	number=$1
	shift
	cat "$@" 2>/dev/null | awk -v number="$number" 'NR == 1 { print $number }'
}

# The first file is that of cgroup v2, and the second that of v1.
limit "$(field 1 $cgroup/cpu.max $cgroup/cpu/cpu.cfs_quota_us)" "$(field 2 $cgroup/cpu.max)$(field 1 $cgroup/cpu/cpu.cfs_period_us)"
limit "$(field 1 $cgroup/memory.max $cgroup/memory/memory.limit_in_bytes)" "$job_bytes"
limit "$(field 2 /proc/meminfo)" "$((job_bytes / 1024))"
echo "$((jobs > 0 ? jobs : 1))"
