#include "lib/http/io/ca_cache.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "lib/base/alloc.h"
#include "lib/os/regular_file.h"

enum { FILE_BYTES_MAX = 4 << 20, REREAD_MS = 1000 };

#define INVALID_PLACEHOLDER "\n"

/* --- Loading --------------------------------------------------------------------------------- */

/* Nothing checks the signature, but the new key makes it differ from all earlier ones. */
static bool write_placeholder(struct ca_file *file)
{
	EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
	ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
	X509_CRL *crl = X509_CRL_new();
	BIO *pem = BIO_new(BIO_s_mem());
	const bool allocated = key != NULL && epoch != NULL && crl != NULL && pem != NULL;
	int len = 0;

	if (allocated && X509_CRL_set_issuer_name(crl, file->name) == 1 &&
	    X509_CRL_set1_lastUpdate(crl, epoch) == 1 &&
	    X509_CRL_sign(crl, key, EVP_sha256()) > 0 && PEM_write_bio_X509_CRL(pem, crl) == 1)
		len = BIO_read(pem, file->placeholder, CA_PLACEHOLDER_MAX - 1);
	if (len > 0)
		file->placeholder[len] = '\0';
	BIO_free(pem);
	X509_CRL_free(crl);
	ASN1_TIME_free(epoch);
	EVP_PKEY_free(key);
	return len > 0;
}

/* This is what libcurl requires of a CA file. */
static bool has_certificate_or_crl(const struct ca_file *file)
{
	for (int i = 0; i < sk_X509_INFO_num(file->items); i++) {
		const X509_INFO *item = sk_X509_INFO_value(file->items, i);

		if (item->x509 != NULL || item->crl != NULL)
			return true;
	}
	return false;
}

/* Replace the file's items and placeholder. Returns false if out of memory. */
static bool parse_ca_file(struct ca_file *file)
{
	BIO *input = BIO_new_mem_buf(file->text.base, (int)file->text.len);
	char no_passphrase[] = "";

	if (input == NULL)
		return false;
	sk_X509_INFO_pop_free(file->items, X509_INFO_free);
	file->items = PEM_X509_INFO_read_bio(input, NULL, NULL, no_passphrase);
	BIO_free(input);
	memcpy(file->placeholder, INVALID_PLACEHOLDER, sizeof INVALID_PLACEHOLDER);
	return !has_certificate_or_crl(file) || write_placeholder(file);
}

static void read_ca_file(struct ca_file *file, uint64_t now_ms)
{
	AUTO_BUF text = buf_with_limit(FILE_BYTES_MAX);
	const char *cause;
	const enum status st = regular_file_read(file->path, &text, &cause);

	file->read_ms = now_ms;
	if (st == ST_TIMEOUT && file->text.len > 0)
		return;
	file->cause = st == ST_OK && text.len == 0 ? "it is empty" : cause;
	if (file->cause != NULL)
		return;
	if (text.len == file->text.len && memcmp(text.base, file->text.base, text.len) == 0)
		return;
	buf_close(&file->text);
	file->text = text;
	buf_init(&text, 0);
	if (!parse_ca_file(file)) {
		file->cause = "out of memory";
		buf_close(&file->text);
	}
	ERR_clear_error();
}

static void ca_file_free(struct ca_file *file)
{
	queue_remove(&file->link);
	buf_close(&file->text);
	sk_X509_INFO_pop_free(file->items, X509_INFO_free);
	X509_NAME_free(file->name);
	free(file);
}

static struct ca_file *ca_file_new(const char *path, unsigned number)
{
	struct ca_file *file = xcalloc(1, sizeof *file + strlen(path) + 1);
	char name[32];

	queue_init(&file->link);
	buf_init(&file->text, 0);
	memcpy(file->path, path, strlen(path) + 1);
	memcpy(file->placeholder, INVALID_PLACEHOLDER, sizeof INVALID_PLACEHOLDER);
	(void)snprintf(name, sizeof name, "erlmcp CA file %u", number);
	file->name = X509_NAME_new();
	if (file->name != NULL && X509_NAME_add_entry_by_txt(file->name, "CN", MBSTRING_ASC,
	                                                     (const uint8_t *)name, -1, -1, 0) == 1)
		return file;
	ca_file_free(file);
	return NULL;
}

const struct ca_file *ca_cache_get(struct queue *cache, const char *path, uint64_t now_ms)
{
	struct ca_file *added;
	unsigned count = 0;

	QUEUE_EACH (struct ca_file, file, cache, link) {
		count++;
		if (strcmp(file->path, path) != 0)
			continue;
		if (file->cause != NULL || now_ms - file->read_ms >= REREAD_MS)
			read_ca_file(file, now_ms);
		return file;
	}
	added = ca_file_new(path, count);
	if (added == NULL)
		return NULL;
	queue_push(cache, &added->link);
	read_ca_file(added, now_ms);
	return added;
}

void ca_cache_clear(struct queue *cache)
{
	QUEUE_EACH (struct ca_file, file, cache, link)
		ca_file_free(file);
}

/* --- Verification ---------------------------------------------------------------------------- */

static bool has_placeholder(const X509_STORE *store, const struct ca_file *file)
{
	const STACK_OF(X509_OBJECT) *objects = X509_STORE_get0_objects(store);

	for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
		const X509_CRL *crl = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));

		if (crl != NULL && X509_NAME_cmp(X509_CRL_get_issuer(crl), file->name) == 0)
			return true;
	}
	return false;
}

static bool peer_chain_has_name(const X509_STORE_CTX *check, const X509_NAME *name)
{
	const STACK_OF(X509) *chain = X509_STORE_CTX_get0_untrusted(check);

	for (int i = 0; i < sk_X509_num(chain); i++) {
		const X509 *certificate = sk_X509_value(chain, i);

		if (X509_NAME_cmp(X509_get_issuer_name(certificate), name) == 0 ||
		    X509_NAME_cmp(X509_get_subject_name(certificate), name) == 0)
			return true;
	}
	return false;
}

/* Filling a store takes quadratic time, so add only what OpenSSL can look up. It searches by name,
 * and stops at the first trusted certificate, since libcurl sets X509_V_FLAG_PARTIAL_CHAIN. Returns
 * false if out of memory. */
static bool add_possible_anchors(X509_STORE_CTX *check, const struct ca_file *file)
{
	for (int i = 0; i < sk_X509_INFO_num(file->items); i++) {
		X509 *anchor = sk_X509_INFO_value(file->items, i)->x509;

		if (anchor == NULL || !peer_chain_has_name(check, X509_get_subject_name(anchor)))
			continue;
		if (X509_STORE_add_cert(X509_STORE_CTX_get0_store(check), anchor) != 1)
			return false;
	}
	return true;
}

static int verify_peer_chain(X509_STORE_CTX *check, void *arg)
{
	struct queue *cache = arg;

	QUEUE_EACH (struct ca_file, file, cache, link) {
		if (!has_placeholder(X509_STORE_CTX_get0_store(check), file))
			continue;
		if (!add_possible_anchors(check, file)) {
			X509_STORE_CTX_set_error(check, X509_V_ERR_OUT_OF_MEM);
			return 0;
		}
	}
	return X509_verify_cert(check) == 1;
}

void ca_cache_attach(struct queue *cache, SSL_CTX *ctx)
{
	SSL_CTX_set_cert_verify_callback(ctx, verify_peer_chain, cache);
}
