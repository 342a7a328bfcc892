/* Test fixture that calls a provider and captures the result. Include it after all headers that
 * declare a member named "fail", which cmocka defines as a macro. */
#ifndef UNIT_PROVIDER_CALL_FIXTURE_H
#define UNIT_PROVIDER_CALL_FIXTURE_H

#include <string.h>

#include "lib/base/queue.h"
#include "testing.h"
#include "upstream/provider/provider.h"

/* A provider call and the JSON result with which it completed. Zero-initialize it and set call.ops
 * to &test_call_ops. */
struct test_call {
	struct call call;
	char result[256];
};

static void capture_result(struct call *c, struct bytes_view result)
{
	struct test_call *a = CONTAINER_OF(c, struct test_call, call);

	assert_in_range(result.len, 1, sizeof a->result - 1);
	memcpy(a->result, result.at, result.len);
}

static const struct call_ops test_call_ops = {.complete = capture_result};

#endif
