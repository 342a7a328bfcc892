/* Removes credentials from the cache of a download, which install scripts can read. npm and uv
 * record the request headers that a response names in Vary (RFC 9111, 4.1), and a private registry
 * may name Authorization there. Blocks on disk I/O. */
#ifndef UPSTREAM_PACKAGE_DOWNLOAD_CACHE_H
#define UPSTREAM_PACKAGE_DOWNLOAD_CACHE_H

#include "lib/base/status.h"

/* Remove them from the caches in the installation at the path staging, where no code of a package
 * may have run. The entries stay usable offline. Returns false, with errno set, on failure. */
CHECKED bool package_cache_remove_credentials(const char *staging);

#endif
