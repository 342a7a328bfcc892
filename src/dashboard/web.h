/* What browsers are given: the live page of a node, the page of a timeline, and the runbooks. They
 * are the files beside this one and in doc/runbooks, embedded as they are by tools/embed.py. */
#ifndef DASHBOARD_WEB_H
#define DASHBOARD_WEB_H

#include <stddef.h>

struct web_file {
	const char *name;
	const char *type; /* for Content-Type */
	const char *text; /* with a NUL behind it */
	size_t len;
};

/* The last one has no name. */
extern const struct web_file web_files[];

/* The file of this name, which need not end with a NUL; NULL: there is none. */
const struct web_file *web_file(const char *name, size_t len);

#endif
