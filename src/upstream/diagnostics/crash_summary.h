/* Finds the cause of a crash in a process's last lines of stderr. The last line is rarely the right
 * one: Node.js ends with its version, and Go, Rust and Java with a stack trace or a hint. */
#ifndef UPSTREAM_DIAGNOSTICS_CRASH_SUMMARY_H
#define UPSTREAM_DIAGNOSTICS_CRASH_SUMMARY_H

#include <stddef.h>

/* Write a one-line summary of n non-blank lines, oldest first, to ret, truncated to cap bytes. It
 * consists of at most two of the lines, and is empty if n is 0. Returns the index of the first line
 * that it quotes. */
size_t crash_summarize(const char *const *lines, size_t n, char *ret, size_t cap);

#endif
