/* Loads the certificate and key with which erlmcp authenticates to an upstream over TLS. */
#ifndef UPSTREAM_AUTH_CLIENT_CERTIFICATE_H
#define UPSTREAM_AUTH_CLIENT_CERTIFICATE_H

#include <stddef.h>

/* Read a PEM certificate chain and its unencrypted key, which may be the same file. If they differ
 * from *pem, which may be NULL, replace that heap string with their concatenation.
 *
 * Returns false and keeps *pem if a file cannot be read, the key does not match or the certificate
 * is not currently valid. The cause is then in error, which has cap bytes. */
bool client_certificate_load(const char *cert_file, const char *key_file, char **pem, char *error,
                             size_t cap);

#endif
