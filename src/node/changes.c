#include "node/changes.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gateway/audit/audit.h"
#include "lib/control/server.h"
#include "lib/os/atomic_file.h"
#include "lib/os/regular_file.h"
#include "node/api/api.h"
#include "node/node_internal.h"

enum { TEXT_MAX = 4096, NOTE_PATH_MAX = CONFIG_PATH_MAX + 32 };

static void record_change(struct node *n, const struct admin_change *change)
{
	if (n->features.gateway != NULL)
		gateway_record_change(n->features.gateway, change);
	else /* without HTTP, there is no audit log */
		log_line(n->log, LOG_NOTICE, "Administrative change through %s: %s: %s",
		         change->via, change->action, call_outcome_name(change->outcome));
}

void node_record_change(struct node *n, const char *action, const char *via)
{
	char name[64];

	control_get_operator(n->control, name, sizeof name);
	record_change(n, &(struct admin_change){.time_ms = node_wall_ms(NULL),
	                                        .action = action,
	                                        .via = via,
	                                        .operator_name = name});
}

static enum call_outcome find_outcome(bool ok, const struct term *value)
{
	const enum metric_outcome outcome = api_outcome(ok, value);

	if (outcome == OUTCOME_OK)
		return CALL_OUTCOME_OK;
	return outcome == OUTCOME_UNKNOWN || outcome == OUTCOME_UNCONFIRMED ? CALL_OUTCOME_UNKNOWN
	                                                                    : CALL_OUTCOME_ERROR;
}

static void describe_value(const struct term *value, struct buf *b)
{
	if (term_type(value) == TERM_BINARY)
		buf_bytes(b, term_binary_bytes(value).base, term_binary_bytes(value).len);
	else if (term_type(value) == TERM_ATOM)
		buf_printf(b, "%s", term_atom_text(value));
	else
		term_print_pretty(b, value, 0);
}

static void describe_arguments(const struct api_call *call, struct buf *b)
{
	if (call->subject != NULL)
		buf_printf(b, "%s", call->subject);
	/* An argument is NULL if it could not be copied. */
	for (unsigned i = 0; i < call->entry->arity && call->args[i] != NULL; i++) {
		const struct term *argument = call->args[i];

		buf_printf(b, "%s", b->len > 0 ? ", " : "");
		if (term_type(argument) != TERM_MAP) {
			describe_value(argument, b);
			continue;
		}
		for (size_t k = 0; k < term_map_size(argument); k++) {
			buf_printf(b, "%s", k > 0 ? ", " : "");
			describe_value(term_map_key(argument, k), b);
			buf_u8(b, ' ');
			describe_value(term_map_value(argument, k), b);
		}
	}
}

void node_record_api_change(void *arg, const struct api_call *call, bool ok,
                            const struct term *value)
{
	const char *peer = call->caller.node[0] != '\0' ? call->caller.node : call->caller.origin;
	char action[128];
	char via[NODE_NAME_MAX + 16];
	struct admin_change change = {.time_ms = node_wall_ms(NULL),
	                              .action = action,
	                              .via = peer[0] == '\0' ? CHANGE_VIA_CONTROL : via,
	                              .operator_name = call->caller.operator_name,
	                              .outcome = find_outcome(ok, value)};
	AUTO_BUF detail = buf_with_limit(API_MEMORY_MAX);
	AUTO_BUF reason = buf_with_limit(TEXT_MAX);

	(void)snprintf(action, sizeof action, "%s:%s", call->entry->module, call->entry->function);
	(void)snprintf(via, sizeof via, "Erlang node %s", peer);
	describe_arguments(call, &detail);
	change.detail = detail.len > 0 ? buf_text(&detail) : NULL;
	if (change.outcome != CALL_OUTCOME_OK) {
		(void)api_describe_result(ok && value != NULL, value, &reason);
		reason.len -= reason.len > 0; /* the newline */
		change.reason = buf_text(&reason);
	}
	record_change(arg, &change);
}

/* --- Changes to a stopped node --------------------------------------------------------------- */

static void get_note_path(const struct node_config *config, char ret[NOTE_PATH_MAX])
{
	(void)snprintf(ret, NOTE_PATH_MAX, "%s/offline-change", config->data_dir);
}

bool node_note_offline_change(const struct node_config *config, const char *action,
                              const char *detail)
{
	char path[NOTE_PATH_MAX];
	char text[TEXT_MAX];

	if (config_get_text(config, "audit_log")[0] == '\0')
		return true;
	get_note_path(config, path);
	(void)snprintf(text, sizeof text, "%s %s", action, detail);
	return atomic_file_replace(path, 0600, text, strlen(text)) == ST_OK;
}

void node_record_offline_change(struct node *n)
{
	char path[NOTE_PATH_MAX];
	char action[32] = "";
	const char *cause;
	struct stat file;
	AUTO_BUF text = buf_with_limit(TEXT_MAX);

	get_note_path(n->config, path);
	if (stat(path, &file) == 0 && regular_file_read(path, &text, &cause) == ST_OK &&
	    buf_text(&text) != NULL && sscanf(buf_text(&text), "%31s", action) == 1) {
		const char *detail = buf_text(&text) + strlen(action);

		record_change(n, &(struct admin_change){.time_ms = (int64_t)file.st_mtime * 1000,
		                                        .action = action,
		                                        .via = "data directory",
		                                        .detail = detail + strspn(detail, " ")});
		(void)unlink(path);
	}
}
