/* Who asks a provider, and keeps what it is answered. To be included after all that has a member
 * "fail", which is a macro of cmocka. */
#ifndef UNIT_PROVIDER_CALL_FIXTURE_H
#define UNIT_PROVIDER_CALL_FIXTURE_H

#include <string.h>

#include "base/queue.h"
#include "provider/provider.h"
#include "testing.h"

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
