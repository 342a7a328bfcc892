/* An operator's access to the home directories of sandboxed upstreams (doc/guides/sandbox.md). */
#include "gateway/audit/audit.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "node/api/api.h"
#include "node/api/host.h"
#include "node/feature/audit/search_queue.h"
#include "node/feature/homes/commands.h"
#include "node/feature/homes/entries.h"
#include "node/feature/homes/listing.h"
#include "node/feature/homes/requests.h"
#include "node/feature/list.h"

/* --- Control requests ------------------------------------------------------------------------ */

static void on_directory(struct feature_context *self, uint64_t id, const char *const *, size_t)
{
	control_reply_text(self->host->control, id, CLI_OK, self->host->config->upstream_home_dir,
	                   "");
}

static void respond(struct control_server *control, uint64_t id, const struct frontend_reply *reply)
{
	AUTO_BUF body = buf_with_limit(CONTROL_REPLY_MAX);

	if (reply->st == ST_OK)
		buf_bytes(&body, reply->body.at, reply->body.len);
	control_reply(control, id, reply->st == ST_OK ? CLI_OK : CLI_FAILED, &body, NULL);
}

static void on_thread_request(struct feature_context *self, uint64_t id, const char *const *args,
                              size_t n_args)
{
	feature_forward_control(self, id, TO_FRONTEND_HOMES, n_args == 1 ? args[0] : "", respond);
}

static void on_changed(struct feature_context *self, uint64_t id, const char *const *args,
                       size_t n_args)
{
	const struct api_host *api = self->host->api;
	char operator_name[64];

	control_get_operator(self->host->control, operator_name, sizeof operator_name);
	if (self->host->gateway != NULL && n_args == 2)
		gateway_record_change(self->host->gateway,
		                      &(struct admin_change){.time_ms = api->ops->wall_ms(api->arg),
		                                             .action = args[1],
		                                             .via = "control socket",
		                                             .detail = args[0],
		                                             .operator_name = operator_name});
	control_reply_text(self->host->control, id, CLI_OK, "", "");
}

static const struct feature_control controls[] = {{HOMES_DIRECTORY_REQUEST, on_directory},
                                                  {HOMES_THREAD_REQUEST, on_thread_request},
                                                  {HOMES_AUDIT_REQUEST, on_changed},
                                                  {0}};

/* --- Functions ------------------------------------------------------------------------------- */

static void write_entries(const struct search_request *request, struct buf *b)
{
	json_write(b, homes_list_entries(request->path, request->filter));
}

static void api_list(struct api_host *host, struct api_call *call)
{
	json_t *filter = api_parse_filter(call);

	if (filter != NULL)
		search_queue_add(feature_context(&homes_feature)->state, call, write_entries,
		                 &(struct search_request){.path = host->config->upstream_home_dir},
		                 filter);
}

/* Writes come only from commands on this host, which audit them. */
static void api_request(struct api_host *, struct api_call *call)
{
	json_auto_t *request = api_parse_filter(call);
	struct term_bytes text;

	if (request == NULL)
		return;
	if (homes_request_writes(json_get_str(request, "op"))) {
		api_badarg(call);
		return;
	}
	text = term_binary_bytes(call->args[0]);
	feature_forward_call(feature_context(&homes_feature), call, TO_FRONTEND_HOMES,
	                     (struct bytes_view){text.base, text.len});
}

/* clang-format off */
static const struct api_entry functions[] = {
    {"erlmcp_homes", "list", 1, "Filter", .handler = api_list,
     .doc = "Returns {ok, Text} with this node's homes.",
     .details = "Used by `erlmcp-admin home list`.",
     .example = "erlmcp_homes:list(<<\"{}\">>)."},
    {"erlmcp_homes", "request", 1, "Filter", .handler = api_request,
     .doc = "Returns {ok, Text} about copies or a handover.",
     .details = "Used by `erlmcp-admin`.",
     .example = "erlmcp_homes:request(<<\"{\\\"op\\\":\\\"counts\\\"}\">>)."},
    {0},
};
/* clang-format on */

const struct feature homes_feature = {.functions = functions,
                                      .commands = home_commands,
                                      .controls = controls,
                                      .state_size = sizeof(struct search_queue)};
