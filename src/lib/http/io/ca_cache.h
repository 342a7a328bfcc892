/* CA files that are parsed once for all connections of an HTTP client. libcurl would parse its file
 * on the event loop for each new connection, which takes tens of milliseconds for a public bundle.
 *
 * In place of a file, libcurl gets a placeholder: an empty certificate revocation list (CRL), which
 * it accepts as a CA file, but which trusts nobody. When the peer's certificate is verified, the
 * placeholder in the connection's X509_STORE says from which file to add the issuers.
 *
 * Installing a shared X509_STORE in CURLOPT_SSL_CTX_FUNCTION would not be safe:
 * - libcurl reuses connections and TLS sessions if its own options are equal, whatever the callback
 *   did. The placeholder is such an option, and differs for each file and each version of it.
 * - The callback is not told whether the peer is the server or an HTTPS proxy.
 * - Before 8.3, libcurl can fill or replace the store after the callback.
 * - A store remembers what it has found in a CA directory, even after that has been removed. */
#ifndef LIB_HTTP_IO_CA_CACHE_H
#define LIB_HTTP_IO_CA_CACHE_H

#include <stdint.h>

#include <openssl/x509.h>

#include "lib/base/buf.h"
#include "lib/base/queue.h"

enum { CA_PLACEHOLDER_MAX = 512 };

/* One file in a cache, which is a queue of these. A cache belongs to one thread. */
struct ca_file {
	struct queue link;
	struct buf text;             /* the last contents, or empty */
	STACK_OF(X509_INFO) * items; /* parsed from text; may be NULL */
	X509_NAME *name;             /* issuer of its placeholders; unique in the cache */
	/* For CURLOPT_CAINFO_BLOB. Unless text is a valid CA file, libcurl rejects this too. */
	char placeholder[CA_PLACEHOLDER_MAX];
	const char *cause; /* static; why new connections cannot use the file, or NULL */
	uint64_t read_ms;
	char path[];
};

/* Return the entry for path, after reading the file if the copy is a second old, and parsing it if
 * it has changed. While the file hangs, the last copy stays usable. now_ms is monotonic. Returns
 * NULL if out of memory. */
const struct ca_file *ca_cache_get(struct queue *cache, const char *path, uint64_t now_ms);

/* Make connections from ctx also trust the file whose placeholder is in their store at the time of
 * verification, if any. cache must outlive them. */
void ca_cache_attach(struct queue *cache, SSL_CTX *ctx);

/* Free all entries. */
void ca_cache_clear(struct queue *cache);

#endif
