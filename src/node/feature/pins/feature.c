#include "node/feature/pins/feature.h"

#include <stdio.h>

#include "gateway/audit/audit.h"
#include "gateway/core/state.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/feature/list.h"
#include "node/feature/pins/command.h"
#include "upstream/catalog.h"
#include "upstream/pin_review.h"
#include "upstream/reload.h"

enum { POLL_INTERVAL_US = 1000000 };

/* HTTP thread only. */
struct pins_state {
	struct gateway *gateway;
	int64_t polled_us;
	const char *alarmed; /* name of the upstream in the alarm, or NULL; borrowed */
};

static void audit_mismatch(void *arg, const char *text)
{
	struct gateway *gw = arg;

	gateway_record_change(gw, &(struct admin_change){.time_ms = frontend_wall_ms(gw->frontend),
	                                                 .action = "pin_mismatch",
	                                                 .via = "upstream",
	                                                 .detail = text});
}

static void poll_mismatches(void *arg)
{
	struct pins_state *state = arg;
	struct gateway *gw = state->gateway;
	const int64_t now_us = frontend_now_us(gw->frontend);
	const char *name;
	char text[384];

	if (gw->config.upstreams == NULL || upstream_set_is_held(gw->config.upstreams) ||
	    now_us - state->polled_us < POLL_INTERVAL_US)
		return;
	state->polled_us = now_us;
	name = pin_review_poll(gw->config.upstreams, audit_mismatch, gw);
	if (name != state->alarmed)
		frontend_set_alarm(gw->frontend, ALARM_PIN_MISMATCH, NULL);
	state->alarmed = name;
	if (name == NULL)
		return;
	(void)snprintf(text, sizeof text,
	               "%.128s. Run `erlmcp-admin pin %.128s --diff` and see RB-011", name, name);
	frontend_set_alarm(gw->frontend, ALARM_PIN_MISMATCH, text);
}

void pins_on_definitions_request(struct frontend_request *request)
{
	const struct upstream_set *set = gateway_of(request->frontend)->config.upstreams;
	struct provider *upstream =
	    set == NULL ? NULL
	                : upstream_set_find(set, (const char *)request->payload, request->len);
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	json_write(&text, upstream == NULL ? json_object() : pin_review_definitions(upstream));
	frontend_reply(request, buf_status(&text), &text);
}

static void api_definitions(struct api_host *host, struct api_call *call)
{
	struct term_bytes name;

	(void)host;
	if (term_type(call->args[0]) != TERM_BINARY) {
		api_badarg(call);
		return;
	}
	name = term_binary_bytes(call->args[0]);
	feature_forward_call(feature_context(&pins_feature), call, TO_FRONTEND_DEFINITIONS,
	                     (struct bytes_view){name.base, name.len});
}

static enum status start_pins(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {.name = "pins", .tick = poll_mismatches};
	struct pins_state *state = self->state;

	state->gateway = self->host->gateway;
	self->service = (struct frontend_service){&ops, state};
	return ST_OK;
}

/* clang-format off */
static const struct api_entry functions[] = {
    {"erlmcp_pins", "definitions", 1, "Upstream", .handler = api_definitions,
     .doc = "Returns {ok, Text} with the definitions of an upstream that this node knows, as JSON.",
     .details = "Used by `erlmcp-admin pin`.",
     .example = "erlmcp_pins:definitions(<<\"github\">>)."},
    {0},
};
/* clang-format on */

const struct feature pins_feature = {.functions = functions,
                                     .commands = pin_commands,
                                     .state_size = sizeof(struct pins_state),
                                     .start = start_pins};
