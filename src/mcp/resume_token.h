/* Where a request without a session goes on: the `requestState` that its client brings back, and
 * the id of its task (MCP 2026-07-28, "Multi Round-Trip Requests"). Any node of the cluster reads
 * it, and nobody else can make one: it is sealed with a key that all nodes share, together with
 * what it belongs to. */
#ifndef MCP_RESUME_TOKEN_H
#define MCP_RESUME_TOKEN_H

#include <stdbool.h>
#include <stdint.h>

enum {
	PLACE_KEY_BYTES = 32,
	PLACE_HOME_BYTES = 16,
	PLACE_TEXT_MAX = 160, /* its NUL included */
};

struct place {
	uint8_t home[PLACE_HOME_BYTES]; /* the session that keeps its record */
	uint64_t stream;
	uint64_t event;
	uint64_t question;
};

/* binding: a digest of what it belongs to; not in the text. */
void place_text(const struct place *p, uint64_t binding, const uint8_t key[PLACE_KEY_BYTES],
                char ret[PLACE_TEXT_MAX]);
/* False: it was changed, or belongs to something else. */
bool place_parse(const char *text, uint64_t binding, const uint8_t key[PLACE_KEY_BYTES],
                 struct place *ret);

#endif
