/* Recognizes the failures that the sandbox causes in an upstream's own errors, and names the
 * setting that fixes each. The kernel does not report what Landlock denies, so these errors are the
 * only evidence. Performs no I/O, and changes no setting. */
#ifndef UPSTREAM_DIAGNOSTICS_ADVICE_H
#define UPSTREAM_DIAGNOSTICS_ADVICE_H

#include <stddef.h>

#include "lib/base/json.h"
#include "upstream/auth/secrets.h"

struct upstream_config;

/* Something that a sandboxed process has written. All pointers are borrowed. */
struct advice_evidence {
	const struct upstream_config *config;
	const json_t *secret_files; /* its keys are paths that cannot be granted; may be NULL */
	struct secret_set secrets;  /* kept out of the advice */
	const char *text;           /* a line of stderr, or the JSON of a response; untrusted */
	size_t len;                 /* of text, which need not be NUL-terminated */
	bool is_success;            /* text is a result that does not claim to be an error */
	bool is_installed;          /* the process runs from a shared installation */
	bool has_socket_denial;     /* the process has been denied the use of a socket */
};

/* Return whether the evidence shows such a failure. If so, write what was denied and the fix to
 * ret, truncated to cap bytes. */
bool advice_find(const struct advice_evidence *evidence, char *ret, size_t cap);

#endif
