/* Test fixture that calls a provider and captures the result. Include it after all headers that
 * declare a member named "fail", which cmocka defines as a macro. */
#ifndef UNIT_PROVIDER_CALL_FIXTURE_H
#define UNIT_PROVIDER_CALL_FIXTURE_H

#include <string.h>

#include "base/queue.h"
#include "provider/provider.h"
#include "testing.h"

/* A provider call and the JSON result with which it completed. Zero-initialize it and set call.ops
 * to &test_call_ops. */
struct asker {
	struct call call;
	char said[256];
};

static void on_end(struct call *c, struct bytes_view result)
{
	struct asker *a = CONTAINER_OF(c, struct asker, call);

	assert_in_range(result.len, 1, sizeof a->said - 1);
	memcpy(a->said, result.at, result.len);
}

static const struct call_ops asker_ops = {.end = on_end};

#endif
