/* Loads the certificate and key with which erlmcp authenticates to an upstream over TLS. */
#ifndef UPSTREAM_AUTH_CLIENT_CERTIFICATE_H
#define UPSTREAM_AUTH_CLIENT_CERTIFICATE_H

/* Read a PEM certificate chain and its unencrypted key, which may be the same file. If they differ
 * from *pem, which may be NULL, replace that heap string with their concatenation.
 *
 * Returns NULL. If a file cannot be read, the key does not match or the certificate is not
 * currently valid, it keeps *pem and returns the static cause. *ret_key_failed is set to true if
 * that concerns key_file. */
const char *client_certificate_load(const char *cert_file, const char *key_file, char **pem,
                                    bool *ret_key_failed);

#endif
