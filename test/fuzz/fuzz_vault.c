/* Fuzz the decoders of key files, base64url, sealed values and the rows of personal secrets. */
#include <assert.h>

#include "auth/vault/personal_secret.h"
#include "lib/base/base64.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_base64url(struct bytes_view input)
{
	struct buf bytes;
	struct buf text;

	buf_init(&bytes, SIZE_MAX);
	buf_init(&text, SIZE_MAX);
	if (base64url_decode(input, &bytes) == ST_OK && input.len > 0) {
		base64url_encode(&text, bytes.base, bytes.len);
		assert(text.len == input.len && memcmp(text.base, input.at, input.len) == 0);
	}
	buf_close(&bytes);
	buf_close(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const uint8_t key[] = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
	const struct bytes_view input = {data, size};
	json_t *record = personal_secret_parse(input);
	struct keyring keyring;
	const char *cause;
	json_t *values;
	enum status st;
	struct buf out;

	check_base64url(input);
	st = keyring_parse(input, &keyring, &cause);
	assert(st == ST_OK ? keyring.sealing < keyring.n_keys : cause != NULL);
	st = keyring_parse((struct bytes_view){key, sizeof key - 1}, &keyring, &cause);
	assert(st == ST_OK);
	buf_init(&out, SIZE_MAX);
	st = keyring_unseal(&keyring, KEYRING_BINDING("never sealed"), input, &out);
	assert(st != ST_OK && out.len == 0);
	st = personal_secret_open(&keyring,
	                          &(struct personal_secret_name){"bob", "web", "url", "package"},
	                          record, &values);
	assert(st != ST_OK && values == NULL);
	if (record != NULL)
		(void)!personal_secret_reseal(&keyring, record, &out);
	json_decref(record);
	buf_close(&out);
	return 0;
}
