#include "node/feature/secrets/requests.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/revision/store.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/control/server.h"
#include "node/api/api.h"
#include "node/cli/cli.h"
#include "node/feature/list.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/secrets/shared.h"
#include "replication/store/store.h"
#include "upstream/config/shared_secret.h"
#include "upstream/reload.h"

/* --- HTTP thread ----------------------------------------------------------------------------- */

/* A request, from its arrival until finish(). */
struct job {
	struct frontend_request *message;
	struct gateway *gateway;
	json_t *request;
	const char *name; /* in request; "" if it has none */
	struct replica_request write;
};

static bool is_action(const struct job *job, const char *action)
{
	return strcmp(json_get_str(job->request, "action"), action) == 0;
}

static json_t *find_users(const struct gateway *gw)
{
	const struct upstream_set *set = gw->config.upstreams;

	return shared_secret_find_users(set == NULL ? NULL : upstream_set_document(set));
}

/* stored is a member of shared_secrets_describe(). Both it and users may be NULL. */
static json_t *describe_secret(const struct gateway *gw, const char *name, const json_t *stored,
                               json_t *users)
{
	json_t *problems = json_array();

	if (stored != NULL && !json_get_bool(stored, "readable"))
		(void)json_array_append_new(
		    problems, json_string("it cannot be decrypted; check secrets_key_file"));
	else if (stored != NULL && revision_load_error(gw) != NULL)
		(void)json_array_append_new(problems, json_text(revision_load_error(gw)));
	for (size_t i = 0; stored != NULL && i < json_array_size(users); i++) {
		const char *upstream = json_string_value(json_array_get(users, i));
		const char *cause =
		    upstream_set_find_secret_problem(gw->config.upstreams, upstream, name);

		if (cause != NULL)
			(void)json_array_append_new(problems,
			                            json_sprintf("%s: %s", upstream, cause));
	}
	return json_pack("{s:s, s:O?, s:o, s:o}", "name", name, "updated_ms",
	                 json_object_get(stored, "updated_ms"), "used_by",
	                 users != NULL ? json_incref(users) : json_array(), "problems", problems);
}

static json_t *list_secrets(const struct gateway *gw)
{
	json_auto_t *stored = shared_secrets_describe();
	json_auto_t *users = find_users(gw);
	json_t *list = json_array();
	const char *name;
	json_t *value;

	json_object_foreach (stored, name, value)
		(void)json_array_append_new(
		    list, describe_secret(gw, name, value, json_object_get(users, name)));
	json_object_foreach (users, name, value) {
		if (json_object_get(stored, name) == NULL)
			(void)json_array_append_new(list, describe_secret(gw, name, NULL, value));
	}
	return json_pack("{s:o}", "secrets", list);
}

/* An invalid name stays out of the record, because it may be a value that was pasted there. */
static void audit_change(const struct job *job, enum call_outcome outcome, const char *error)
{
	gateway_record_change(
	    job->gateway, &(struct admin_change){
	                      .time_ms = frontend_wall_ms(job->gateway->frontend),
	                      .action = is_action(job, "set") ? "set_secret" : "remove_secret",
	                      .via = "control socket",
	                      .detail = shared_secret_is_valid_name(job->name) ? job->name : NULL,
	                      .reason = error,
	                      .outcome = outcome,
	                      .operator_name = json_get_str(job->request, "operator")});
}

/* Respond and free the job. error is NULL for CALL_OUTCOME_OK. */
static void finish(struct job *job, enum call_outcome outcome, const char *error)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (!is_action(job, "list"))
		audit_change(job, outcome, error);
	json_write(&text, error != NULL ? json_pack("{s:o}", "error", json_text(error))
	                                : list_secrets(job->gateway));
	frontend_reply(job->message, ST_OK, &text);
	json_decref(job->request);
	free(job);
}

static void refuse(struct job *job, const char *error)
{
	finish(job, CALL_OUTCOME_ERROR, error);
}

static void on_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct job *job = CONTAINER_OF(write, struct job, write);
	char limit[TABLE_FULL_SIZE];
	struct table_row row;
	const enum status st = frontend_table_result(reply, &row);

	if (st == ST_OK)
		finish(job, CALL_OUTCOME_OK, NULL);
	else if (st == ST_UNKNOWN || st == ST_CLOSED)
		finish(job, CALL_OUTCOME_UNKNOWN, "the outcome is unknown; repeat the command");
	else if (st == ST_NOT_FOUND)
		refuse(job, "there is no such secret; see `erlmcp-admin secret list`");
	else if (st == ST_LIMIT)
		refuse(job, table_describe_full(&shared_secrets_table, STATE_VERSION_0_11, limit));
	else
		refuse(job, status_text(st));
}

static void submit(struct job *job, enum table_action action, struct bytes_view value)
{
	frontend_table_submit(job->gateway->frontend, &job->write,
	                      &(struct table_request){.table = &shared_secrets_table,
	                                              .action = action,
	                                              .key = job->name,
	                                              .value = value});
}

static void set_secret(struct job *job)
{
	const struct gateway *gw = job->gateway;
	const char *value = json_get_str(job->request, "value");
	char reason[UPSTREAM_REASON_MAX];
	AUTO_BUF row = buf_with_limit(SIZE_MAX);
	const enum status st =
	    shared_secret_encode(job->name, value, frontend_agreed_wall_ms(gw->frontend), &row);

	if (frontend_state_version(gw->frontend) < STATE_VERSION_0_11)
		refuse(job, "shared secrets need state version 4; upgrade every member, and remove "
		            "ERLMCP_STATE_VERSION_MAX");
	else if (!secrets_are_enabled())
		refuse(job, "the cluster has no secrets key to encrypt it with; see "
		            "doc/guides/secrets-key.md");
	else if (st == ST_UNSUPPORTED)
		refuse(job,
		       "this node's secrets key is missing or wrong; see `erlmcp-admin status`");
	else if (st != ST_OK)
		refuse(job, status_text(st));
	else if (gw->config.upstreams != NULL &&
	         upstream_set_check_secret(gw->config.upstreams, job->name, value, reason) != ST_OK)
		refuse(job, reason);
	else
		submit(job, TABLE_PUT, buf_view(&row));
}

static void remove_secret(struct job *job)
{
	json_auto_t *all_users = find_users(job->gateway);
	const json_t *users = json_object_get(all_users, job->name);
	AUTO_BUF error = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(users); i++)
		buf_printf(&error, "%s%s", i == 0 ? "it is used by " : ", ",
		           json_string_value(json_array_get(users, i)));
	buf_printf(&error, "; first apply servers that do not refer to it");
	if (users != NULL)
		refuse(job, buf_text(&error));
	else if (revision_load_error(job->gateway) != NULL)
		refuse(job, "this node cannot tell which servers use it; use another node");
	else
		submit(job, TABLE_DELETE, (struct bytes_view){0});
}

static void on_read_confirmed(void *arg, enum status st, uint64_t revision)
{
	struct job *job = arg;

	(void)revision;
	if (st != ST_OK)
		refuse(job, "the node has no quorum; use another one");
	else if (is_action(job, "list"))
		finish(job, CALL_OUTCOME_OK, NULL);
	else if (!shared_secret_is_valid_name(job->name))
		refuse(job, SHARED_SECRET_NAME_RULE);
	else if (is_action(job, "set"))
		set_secret(job);
	else
		remove_secret(job);
}

void secrets_on_request(struct frontend_request *message)
{
	struct job *job = xmalloc(sizeof *job);
	json_t *request = json_parse((struct bytes_view){message->payload, message->len});

	*job = (struct job){.message = message,
	                    .gateway = gateway_of(message->frontend),
	                    .request = request,
	                    .name = json_get_str(request, "name"),
	                    .write.on_reply = on_written};
	revision_confirm(job->gateway, on_read_confirmed, job);
}

/* --- The node's loop ------------------------------------------------------------------------- */

static void respond(struct control_server *control, uint64_t id, const struct frontend_reply *reply)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_bytes(&text, reply->body.at, reply->body.len);
	control_reply(control, id, reply->st == ST_OK ? CLI_OK : CLI_DOWN, &text, NULL);
}

static bool is_well_formed(const char *const *args, size_t n_args)
{
	static const char *const actions[] = {"list", "remove", "set"}; /* by their arguments */

	return n_args >= 1 && n_args <= 3 && strcmp(args[0], actions[n_args - 1]) == 0;
}

static void on_control(struct feature_context *self, uint64_t id, const char *const *args,
                       size_t n_args)
{
	AUTO_BUF request = buf_with_limit(SIZE_MAX);
	char operator_name[64];

	if (!is_well_formed(args, n_args)) {
		control_reply_text(self->host->control, id, CLI_USAGE, "", "");
		return;
	}
	control_get_operator(self->host->control, operator_name, sizeof operator_name);
	json_write(&request, json_pack("{s:s, s:o, s:o, s:o}", "action", args[0], "name",
	                               json_text(n_args > 1 ? args[1] : ""), "value",
	                               json_text(n_args > 2 ? args[2] : ""), "operator",
	                               json_text(operator_name)));
	feature_forward_control(self, id, TO_FRONTEND_SECRET, buf_text(&request), respond);
}

static void api_list(struct api_host *host, struct api_call *call)
{
	(void)host;
	feature_forward_call(feature_context(&secrets_feature), call, TO_FRONTEND_SECRET,
	                     text_view("{\"action\": \"list\"}"));
}

const struct feature_control secret_controls[] = {{SECRET_REQUEST, on_control}, {0}};

/* clang-format off */
const struct api_entry secret_functions[] = {
    {"erlmcp_secrets", "list", 0, "", .handler = api_list,
     .doc = "Returns {ok, Text} with the shared secrets as JSON, without their values, and what keeps them from being in force on this node.",
     .details = "Used by `erlmcp-admin secret set`.",
     .example = "erlmcp_secrets:list()."},
    {0},
};
/* clang-format on */
