#include "lib/web/csrf.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "lib/web/form.h"

void csrf_token(const char *secret, char ret[CSRF_TOKEN_SIZE])
{
	static const unsigned char purpose[] = "erlmcp form";
	unsigned char mac[SHA256_DIGEST_LENGTH];

	if (secret[0] == '\0' ||
	    HMAC(EVP_sha256(), secret, (int)strlen(secret), purpose, sizeof purpose, mac, NULL) ==
	        NULL ||
	    OPENSSL_buf2hexstr_ex(ret, CSRF_TOKEN_SIZE, NULL, mac, sizeof mac, '\0') != 1)
		ret[0] = '\0';
}

bool csrf_accepts(const struct http_request *request, const char *token)
{
	const struct http_text *site = http_header(&request->head, "Sec-Fetch-Site");
	char presented[CSRF_TOKEN_SIZE];

	return request->head.method == HTTP_METHOD_POST &&
	       (site == NULL || http_text_equals(site, "same-origin")) &&
	       form_field(form_of_body(request), CSRF_FIELD, presented, sizeof presented) ==
	           ST_OK &&
	       strlen(presented) == strlen(token) &&
	       CRYPTO_memcmp(presented, token, strlen(token)) == 0;
}
