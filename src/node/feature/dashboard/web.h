/* Static files for browsers: the dashboard and the runbooks. tools/embed.py
 * embeds them unmodified from this directory and doc/runbooks. */
#ifndef NODE_FEATURE_DASHBOARD_WEB_H
#define NODE_FEATURE_DASHBOARD_WEB_H

#include <stddef.h>

/* A static web file embedded in the executable. */
struct web_file {
	const char *name;
	const char *content_type; /* value of the Content-Type header */
	const char *text;         /* NUL-terminated contents */
	size_t len;
};

/* All embedded web files, terminated by an entry whose name is NULL. */
extern const struct web_file web_files[];

/* Return the embedded file with the given name, or NULL if there is none. name is len bytes long
 * and need not be NUL-terminated. */
const struct web_file *web_file_find(const char *name, size_t len);

#endif
