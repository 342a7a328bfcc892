#include "node/feature/quarantine/feature.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "config/log.h"
#include "lib/os/async_writer.h"
#include "lib/os/atomic_file.h"
#include "lib/os/clock.h"
#include "lib/os/crash_report.h"
#include "lib/os/regular_file.h"
#include "node/api/api.h"
#include "node/feature/list.h"

enum { HISTORY_BYTES_MAX = 1 << 20 };

struct quarantine_settings {
	bool upstreams_disabled;
};

struct quarantine_state {
	struct quarantine quarantine;
	char path[PATH_MAX];         /* of the history */
	struct async_writer *writer; /* NULL unless there have been crashes */
};

/* clang-format off */
static const struct config_key keys[] = {
	{ .name = "upstreams_disabled", .type = CONFIG_BOOL, .offset = offsetof(struct quarantine_settings, upstreams_disabled),
	  .default_value = "false", .env = "ERLMCP_UPSTREAMS_DISABLED",
	  .help = "If true, this node neither starts upstreams nor loads their stored catalogs, and raises an alarm. Use it to run `erlmcp-admin apply` when an upstream keeps crashing the nodes." },
	{0},
};
/* clang-format on */

static struct quarantine_state *get_state(void)
{
	return feature_context(&quarantine_feature)->state;
}

struct quarantine *quarantine_of_node(void)
{
	return &get_state()->quarantine;
}

static struct quarantine_clock read_clocks(void)
{
	return (struct quarantine_clock){.boot_id = crash_report_boot_id(),
	                                 .boot_ms = clock_ms(CLOCK_BOOTTIME),
	                                 .wall_ms = clock_ms(CLOCK_REALTIME)};
}

/* text is a string, and size includes its NUL. If this fails, the old history stays, and its
 * quarantines still end on time. */
static void write_history(void *path, const void *text, size_t size)
{
	if (size == 1)
		(void)unlink(path);
	else
		(void)!atomic_file_replace(path, 0600, text, size - 1);
}

static void save_history(struct quarantine_state *state)
{
	const struct quarantine_clock now = read_clocks();
	AUTO_BUF text = buf_with_limit(HISTORY_BYTES_MAX);

	quarantine_save(&state->quarantine, &now, &text);
	buf_u8(&text, '\0');
	if (state->writer != NULL && buf_status(&text) == ST_OK)
		(void)!async_writer_enqueue(state->writer, text.base, text.len);
}

static enum status start_quarantine(struct feature_context *self)
{
	const struct quarantine_settings *settings = self->settings;
	const struct quarantine_clock now = read_clocks();
	struct quarantine_state *state = self->state;
	AUTO_BUF history = buf_with_limit(HISTORY_BYTES_MAX);
	const char *cause;

	self->host->gateway_config.quarantine = &state->quarantine;
	state->quarantine.upstreams_disabled = settings->upstreams_disabled;
	(void)snprintf(state->path, sizeof state->path, CRASH_SUSPECTS_PATH,
	               self->host->config->data_dir);
	if (access(state->path, F_OK) != 0)
		return ST_OK;
	if (regular_file_read(state->path, &history, &cause) == ST_OK)
		quarantine_load(&state->quarantine, buf_view(&history), &now);
	else
		log_line(self->host->log, LOG_WARNING,
		         "Cannot read %s: %s. Earlier crashes do not count toward a quarantine",
		         state->path, cause);
	if (async_writer_new(write_history, state->path, &state->writer) != ST_OK) {
		log_line(self->host->log, LOG_ERROR, "Cannot start a thread: check `ulimit -u`");
		return ST_NOMEM;
	}
	/* The next crash may follow at once, and must not append to a file that is being replaced.
	 */
	save_history(state);
	async_writer_flush(state->writer);
	return ST_OK;
}

static void stop_quarantine(struct feature_context *self)
{
	const struct quarantine_state *state = self->state;

	async_writer_free(state->writer);
}

static void api_lift(struct api_host *host, struct api_call *call)
{
	struct quarantine_state *state = get_state();
	struct arena *arena = &call->arena;
	const char *outcome = "not in quarantine";

	(void)host;
	if (term_type(call->args[0]) != TERM_ATOM) {
		api_badarg(call);
		return;
	}
	if (quarantine_lift(&state->quarantine, term_atom_text(call->args[0])))
		outcome = "lifted";
	save_history(state);
	api_reply(call, term_tuple2(arena, term_atom(arena, "ok"),
	                            term_binary(arena, (const uint8_t *)outcome, strlen(outcome))));
}

/* clang-format off */
static const struct api_entry functions[] = {
    {"erlmcp_quarantine", "lift", 1, "Name", .handler = api_lift, .is_audited = true,
     .doc = "Ends this node's quarantine of a user or upstream. Returns {ok, Text}.",
     .details = "Name is an atom. Used by `erlmcp-admin lift-quarantine`.",
     .example = "erlmcp_quarantine:lift('alice')."},
    {0},
};
/* clang-format on */

const struct feature quarantine_feature = {
    .settings = {.keys = keys, .size = sizeof(struct quarantine_settings)},
    .functions = functions,
    .state_size = sizeof(struct quarantine_state),
    .start = start_quarantine,
    .stop = stop_quarantine,
};
