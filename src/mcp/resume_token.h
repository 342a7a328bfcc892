/* Tokens that let any node resume a sessionless request. They serve as the `requestState` that the
 * client echoes back and as task IDs (MCP 2026-07-28, "Multi Round-Trip Requests"). An HMAC under a
 * cluster-wide key prevents forgery and binds each token to the context it was issued for. */
#ifndef MCP_RESUME_TOKEN_H
#define MCP_RESUME_TOKEN_H

#include <stdint.h>

/* Sizes in bytes of a resume token's HMAC key, session ID and text form. */
enum {
	RESUME_TOKEN_KEY_BYTES = 32,
	RESUME_TOKEN_SESSION_BYTES = 16,
	RESUME_TOKEN_TEXT_MAX = 160, /* including the NUL */
};

/* Position in a call's journal from which a sessionless request resumes. Clients receive it in
 * signed form as a requestState or task ID. */
struct resume_token {
	uint8_t session[RESUME_TOKEN_SESSION_BYTES]; /* ID of the session that holds the journal */
	uint64_t stream;
	uint64_t event;
	uint64_t input_request;
};

/* Write token to ret as a string signed with HMAC-SHA256. binding is a digest of the context in
 * which the token is valid; it is covered by the signature but not included in the string. */
void resume_token_format(const struct resume_token *token, uint64_t binding,
                         const uint8_t key[RESUME_TOKEN_KEY_BYTES],
                         char ret[RESUME_TOKEN_TEXT_MAX]);
/* Verify and parse a string from resume_token_format(). Returns false if it is malformed, was
 * tampered with, or was signed with a different binding or key. */
bool resume_token_parse(const char *text, uint64_t binding,
                        const uint8_t key[RESUME_TOKEN_KEY_BYTES], struct resume_token *ret);

#endif
