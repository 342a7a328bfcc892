#include "upstream/diagnostics/crash_summary.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "upstream/sandbox/sandbox.h"

enum { COMPLAINT_DISTANCE_MAX = 10 }; /* lines before the end */

/* How much a line says about the cause of a crash, in ascending order. */
enum relevance { LINE_NOISE, LINE_PLAIN, LINE_COMPLAINT, LINE_HEADLINE };

static bool starts_with_any(const char *text, const char *const *prefixes)
{
	while (*prefixes != NULL && !text_starts_with(text, *prefixes))
		prefixes++;
	return *prefixes != NULL;
}

/* Python draws a margin around the members of an exception group. */
static const char *without_margin(const char *line)
{
	const char *text = line + strspn(line, " ");

	return text_starts_with(text, "| ") ? text + 2 : line;
}

/* Recognize "KeyError: ...", "java.io.IOException" and "Error [ERR_MODULE_NOT_FOUND]: ...". */
static bool names_exception(const char *line)
{
	const size_t len = strcspn(line, ": ");

	if (line[len] == ' ' && line[len + 1] != '[')
		return false;
	return (len >= 5 && text_starts_with(line + len - 5, "Error")) ||
	       (len >= 9 && text_starts_with(line + len - 9, "Exception"));
}

static bool is_rust_panic(const char *line)
{
	return text_starts_with(line, "thread '") && strstr(line, " panicked at ") != NULL;
}

/* In a Python traceback, the exception is the first line that is not indented. */
static bool ends_traceback(const char *const *lines, size_t i)
{
	while (i > 0 && isspace((unsigned char)without_margin(lines[i - 1])[0]))
		i--;
	return i > 0 && text_starts_with(without_margin(lines[i - 1]), "Traceback (most recent");
}

static bool is_complaint(const char *line)
{
	static const char *const words[] = {"error",     "fatal",   "fail",    "cannot",
	                                    "can't",     "unable",  "denied",  "missing",
	                                    "not found", "no such", "invalid", "not set"};

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (strcasestr(line, words[i]) != NULL)
			return true;
	}
	return false;
}

static enum relevance classify(const char *const *lines, size_t n, size_t i)
{
	static const char *const headlines[] = {"panic: ",
	                                        "fatal error: ",
	                                        "FATAL ERROR: ",
	                                        "Exception in thread ",
	                                        "Caused by: ",
	                                        "Unhandled exception",
	                                        NULL};
	static const char *const noise[] = {
	    "Node.js v",       "(Use `node ", "npm ",         "note: ",       "}",
	    "stack backtrace", "goroutine ",  "exit status ", SANDBOX_NOTICE, NULL};
	static const char *const npm_codes[] = {"npm error code ", "npm ERR! code ", NULL};
	const char *line = without_margin(lines[i]);

	if (isspace((unsigned char)line[0]))
		return LINE_NOISE;
	if (starts_with_any(line, headlines) || names_exception(line) || is_rust_panic(line) ||
	    ends_traceback(lines, i))
		return LINE_HEADLINE;
	if (i > 0 && starts_with_any(lines[i - 1], npm_codes))
		return LINE_COMPLAINT;
	/* A frame of a Go stack trace is followed by its indented location. */
	if (starts_with_any(line, noise) || (i + 1 < n && strstr(lines[i + 1], ".go:") != NULL &&
	                                     isspace((unsigned char)lines[i + 1][0])))
		return LINE_NOISE;
	return is_complaint(line) ? LINE_COMPLAINT : LINE_PLAIN;
}

/* Return the index of the last line that is at least this relevant, or n. */
static size_t find_last(const char *const *lines, size_t n, enum relevance least)
{
	for (size_t i = n; i-- > 0;) {
		if (classify(lines, n, i) >= least)
			return i;
	}
	return n;
}

size_t crash_summarize(const char *const *lines, size_t n, char *ret, size_t cap)
{
	const size_t complaint = find_last(lines, n, LINE_COMPLAINT);
	const size_t plain = find_last(lines, n, LINE_PLAIN);
	size_t first = find_last(lines, n, LINE_HEADLINE);
	size_t second = complaint;
	const char *text;

	ret[0] = '\0';
	if (n == 0)
		return 0;
	if (first == n) {
		second = plain == n ? n - 1 : plain;
		first =
		    complaint < n && n - complaint <= COMPLAINT_DISTANCE_MAX ? complaint : second;
	}
	text = without_margin(lines[first]);
	text += strspn(text, " ");
	if (is_rust_panic(text) && text[strlen(text) - 1] == ':' && first + 1 < n)
		(void)snprintf(ret, cap, "%s %s", text, lines[first + 1]);
	else if (second > first)
		(void)snprintf(ret, cap, "%s; %s", text, without_margin(lines[second]));
	else
		(void)snprintf(ret, cap, "%s", text);
	return first;
}
