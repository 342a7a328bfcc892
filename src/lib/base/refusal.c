#include "lib/base/refusal.h"

#include <assert.h>
#include <string.h>

static const char *const names[REFUSAL_COUNT] = {
    [REFUSAL_WRONG_COOKIE] = "wrong_cookie",
    [REFUSAL_DUPLICATE_NAME] = "duplicate_name",
};

const char *refusal_to_string(enum node_refusal refusal)
{
	assert(refusal < REFUSAL_COUNT);
	return names[refusal];
}

enum node_refusal refusal_from_string(const void *text, size_t len)
{
	for (enum node_refusal r = REFUSAL_NONE + 1; r < REFUSAL_COUNT; r++) {
		if (strlen(names[r]) == len && memcmp(names[r], text, len) == 0)
			return r;
	}
	return REFUSAL_NONE;
}
