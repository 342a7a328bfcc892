#include "upstream/auth/client_certificate.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/os/regular_file.h"

enum { PEM_BYTES_MAX = 256 << 10 }; /* of both files */

/* Return why pem cannot be used, or NULL. */
static const char *find_problem(const char *pem)
{
	char no_passphrase[] = ""; /* OpenSSL would prompt for one */
	BIO *cert_input = BIO_new_mem_buf(pem, -1);
	BIO *key_input = BIO_new_mem_buf(pem, -1);
	X509 *cert = PEM_read_bio_X509(cert_input, NULL, NULL, no_passphrase);
	EVP_PKEY *key = PEM_read_bio_PrivateKey(key_input, NULL, NULL, no_passphrase);
	const char *problem = NULL;

	if (cert == NULL)
		problem = "not a PEM certificate";
	else if (key == NULL)
		problem = "no unencrypted PEM private key was found; check \"clientKeyFile\"";
	else if (X509_check_private_key(cert, key) != 1)
		problem = "the private key belongs to another certificate";
	else if (X509_cmp_current_time(X509_get0_notAfter(cert)) <= 0)
		problem = "the certificate has expired; renew it";
	else if (X509_cmp_current_time(X509_get0_notBefore(cert)) >= 0)
		problem = "the certificate is not valid yet; check this host's clock";
	EVP_PKEY_free(key);
	X509_free(cert);
	BIO_free(key_input);
	BIO_free(cert_input);
	ERR_clear_error();
	return problem;
}

/* Returns why *pem was not replaced with a different text, or NULL. */
static const char *replace_pem(char **pem, const char *text)
{
	const char *problem;

	if (*pem != NULL && strcmp(*pem, text) == 0)
		return NULL;
	problem = find_problem(text);
	if (problem != NULL)
		return problem;
	free(*pem);
	*pem = xstrdup(text);
	return NULL;
}

const char *client_certificate_load(const char *cert_file, const char *key_file, char **pem,
                                    bool *ret_key_failed)
{
	const char *cause = NULL;
	AUTO_BUF text = buf_with_limit(PEM_BYTES_MAX);

	if (regular_file_read(cert_file, &text, &cause) == ST_OK &&
	    strcmp(cert_file, key_file) != 0) {
		buf_u8(&text, '\n');
		*ret_key_failed = regular_file_read(key_file, &text, &cause) != ST_OK;
	}
	if (buf_status(&text) == ST_LIMIT)
		cause = "the certificate and its key exceed 256 KiB";
	if (cause == NULL)
		cause = buf_text(&text) == NULL ? status_text(buf_status(&text))
		                                : replace_pem(pem, buf_text(&text));
	return cause;
}
