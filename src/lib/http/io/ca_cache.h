/* Copies of the CA files that an operator has named. Given a path, libcurl would read it on the
 * event loop for each new connection. */
#ifndef LIB_HTTP_IO_CA_CACHE_H
#define LIB_HTTP_IO_CA_CACHE_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/queue.h"

/* One file in a cache, which is a queue of these. */
struct ca_file {
	struct queue link;
	json_t *pem;       /* the last contents, as a string that transfers share; may be NULL */
	const char *cause; /* static; why new connections cannot use the file, or NULL */
	uint64_t read_ms;
	char path[];
};

/* Return the entry for path, after reading the file if the copy is a second old. While the file
 * hangs, the last copy stays usable. now_ms is monotonic. Returns NULL if out of memory. */
const struct ca_file *ca_cache_get(struct queue *cache, const char *path, uint64_t now_ms);

/* Free all entries. */
void ca_cache_clear(struct queue *cache);

#endif
