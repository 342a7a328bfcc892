/* An operator's access to the home directories of sandboxed upstreams (doc/guides/sandbox.md). */
#include "gateway/audit/audit.h"
#include "lib/control/server.h"
#include "node/api/host.h"
#include "node/feature/homes/commands.h"
#include "node/feature/list.h"

static void on_directory(struct feature_context *self, uint64_t id, const char *const *args,
                         size_t n_args)
{
	(void)args;
	(void)n_args;
	control_reply_text(self->host->control, id, CLI_OK, self->host->config->upstream_home_dir,
	                   "");
}

static void on_cleared(struct feature_context *self, uint64_t id, const char *const *args,
                       size_t n_args)
{
	const struct api_host *api = self->host->api;
	char operator_name[64];

	control_get_operator(self->host->control, operator_name, sizeof operator_name);
	if (self->host->gateway != NULL && n_args == 1)
		gateway_record_change(self->host->gateway,
		                      &(struct admin_change){.time_ms = api->ops->wall_ms(api->arg),
		                                             .action = "clear_home",
		                                             .via = "control socket",
		                                             .detail = args[0],
		                                             .operator_name = operator_name});
	control_reply_text(self->host->control, id, CLI_OK, "", "");
}

static const struct feature_control controls[] = {
    {HOMES_DIRECTORY_REQUEST, on_directory}, {HOMES_CLEARED_REQUEST, on_cleared}, {0}};

const struct feature homes_feature = {.commands = home_commands, .controls = controls};
