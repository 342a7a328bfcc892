#include "upstream/provider/provider.h"

#include <math.h>

#include "lib/base/json_text.h"
#include "mcp/catalog.h"

static json_t *number_to_json(double v)
{
	return floor(v) == v && fabs(v) < 1e15 ? json_integer((json_int_t)v) : json_real(v);
}

void call_progress(struct call *c, double done, double total, const char *message)
{
	call_relay_progress(c, json_pack("{s:n, s:o, s:o*, s:o*}", "progressToken", "progress",
	                                 number_to_json(done), "total",
	                                 total >= 0 ? number_to_json(total) : NULL, "message",
	                                 message == NULL ? NULL : json_text(message)));
}

void call_log(struct call *c, const char *level, json_t *data)
{
	call_relay_log(c, json_pack("{s:s, s:s, s:o}", "level", level, "logger", c->entry->name,
	                            "data", data));
}
