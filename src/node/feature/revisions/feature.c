#include "node/feature/revisions/feature.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/audit/audit.h"
#include "gateway/core/state.h"
#include "gateway/revision/change.h"
#include "gateway/revision/inspect.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/api/host.h"
#include "node/feature/list.h"
#include "node/feature/revisions/commands.h"
#include "telemetry/metrics/exposition.h"
#include "upstream/provider/jsonc.h"

enum {
	JOBS_MAX = 32,
	ABANDONED_US = 5000000,  /* without a poll, after which a change is canceled */
	FORGOTTEN_US = 60000000, /* likewise, after which its result may be discarded */
};

enum job_state { JOB_FREE, JOB_RUNNING, JOB_CANCELING, JOB_DONE };

/* A command's request, from its arrival until the command has fetched the response. */
struct job {
	enum job_state state;
	struct frontend_query query;
	int64_t id; /* chosen by the command */
	int64_t polled_us;
	char progress[REVISION_PROGRESS_MAX];
	struct buf response; /* from send_response(); set in JOB_DONE */
};

/* Precedes the request in the payload of TO_FRONTEND_REVISION. */
struct job_header {
	struct api_caller caller;
	int64_t id;
};

/* --- HTTP thread ----------------------------------------------------------------------------- */

static uint64_t published_revision; /* the last one that the node's loop was told of */

static struct gateway *get_gateway(void)
{
	return feature_context(&revisions_feature)->host->gateway;
}

static json_t *unavailable(const char *cause)
{
	return json_pack("{s:i, s:s}", "outcome", CHANGE_UNAVAILABLE, "error", cause);
}

static void publish_revision(void *arg)
{
	struct gateway *gw = arg;
	json_auto_t *history =
	    published_revision == revision_current(gw).number ? NULL : revision_history(gw);
	json_t *entry = json_array_get(history, 0);
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	if (history == NULL)
		return;
	(void)json_object_del(entry, "message"); /* free text stays out of the status */
	if (entry != NULL)
		json_write(&text, json_incref(entry));
	if (buf_status(&text) != ST_OK)
		return; /* the next tick tries again */
	published_revision = (uint64_t)json_get_int(entry, "number");
	frontend_notify_node(gw->frontend, TO_NODE_REVISION, text.base, text.len);
}

/* Send a line with the member "checked" of response, and then all of it. It can have megabytes, so
 * the node's loop parses only that line. Takes ownership of response. */
static void send_response(struct frontend_request *message, json_t *response)
{
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	publish_revision(get_gateway());
	json_write_line(&text,
	                json_pack("{s:O*}", "checked", json_object_get(response, "checked")));
	json_write(&text, response);
	frontend_reply(message, ST_OK, &text);
}

static void on_change_done(void *arg, const struct revision_change_result *result)
{
	send_response(
	    arg, json_pack("{s:i, s:I, s:o, s:o, s:o?, s:I, s:o, s:I, s:I}", "outcome",
	                   (int)result->outcome, "number", (json_int_t)result->number, "error",
	                   json_text(result->error), "report", json_text(result->report), "checked",
	                   json_deep_copy(result->checked), "fingerprint",
	                   (json_int_t)result->fingerprint, "missed", json_text(result->missed),
	                   "description_line", (json_int_t)result->description_line,
	                   "description_lines", (json_int_t)result->description_lines));
}

static void on_change_progress(void *arg, const char *text)
{
	const struct frontend_request *message = arg;
	const struct job_header *header = message->payload;
	AUTO_BUF payload = buf_with_limit(API_MEMORY_MAX);

	json_write(&payload, json_pack("{s:I, s:o}", "id", (json_int_t)header->id, "progress",
	                               json_text(text)));
	frontend_notify_node(message->frontend, TO_NODE_CHANGE_PROGRESS, payload.base, payload.len);
}

static json_t *parse_request(const struct frontend_request *message)
{
	const struct job_header *header = message->payload;

	return json_parse(
	    (struct bytes_view){(const uint8_t *)(header + 1), message->len - sizeof *header});
}

/* The cookie alone is not enough to read the literal secrets. */
static json_t *reveal_revision(const struct frontend_request *message, const json_t *request)
{
	const struct api_caller *caller = &((const struct job_header *)message->payload)->caller;
	json_t *response;
	char detail[32];

	if (caller->node[0] != '\0' || caller->origin[0] != '\0')
		return json_pack("{s:s}", "error", "--reveal works only on the node's own host");
	response = revision_show(get_gateway(), request);
	(void)snprintf(detail, sizeof detail, "revision %lld", json_get_int(response, "number"));
	if (json_object_get(response, "servers") != NULL)
		gateway_record_change(
		    get_gateway(),
		    &(struct admin_change){.time_ms = frontend_wall_ms(message->frontend),
		                           .action = "reveal",
		                           .via = "control socket",
		                           .detail = detail,
		                           .operator_name = caller->operator_name});
	return response;
}

static void on_read_confirmed(void *arg, enum status st, uint64_t number)
{
	json_auto_t *request = parse_request(arg);
	const char *action = json_get_str(request, "action");
	json_t *response;

	(void)number;
	if (st != ST_OK) {
		send_response(arg, unavailable("the node has no quorum: use another one"));
		return;
	}
	if (strcmp(action, "show") == 0 && json_get_bool(request, "reveal"))
		response = reveal_revision(arg, request);
	else if (strcmp(action, "show") == 0)
		response = revision_show(get_gateway(), request);
	else if (strcmp(action, "diff") == 0)
		response = revision_diff(get_gateway(), request);
	else
		response = json_pack("{s:o}", "history", revision_history(get_gateway()));
	(void)json_object_set_new(response, "outcome",
	                          json_integer(json_object_get(response, "error") != NULL
	                                           ? CHANGE_REJECTED
	                                           : CHANGE_IDENTICAL));
	send_response(arg, response != NULL ? response : unavailable("the node is out of memory"));
}

static void cancel_change(struct frontend_request *message)
{
	revision_change_cancel(get_gateway(), message);
}

static bool is_valid_message(const char *text)
{
	for (const char *at = text; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ')
			return false;
	}
	return strlen(text) <= REVISION_MESSAGE_MAX;
}

void revisions_on_request(struct frontend_request *message)
{
	struct gateway *gw = get_gateway();
	const struct job_header *header = message->payload;
	const struct api_caller *caller = &header->caller;
	const char *peer = caller->node[0] != '\0' ? caller->node : caller->origin;
	json_auto_t *request = parse_request(message);
	const char *action = json_get_str(request, "action");
	const bool is_partial = strcmp(action, REVISION_PARTIAL_ROLLBACK) == 0;
	const bool is_rollback = is_partial || strcmp(action, "rollback") == 0;
	char via[NODE_NAME_MAX + 16] = "control socket";
	struct revision_change change = {
	    .kind = is_rollback ? CHANGE_KIND_ROLLBACK : CHANGE_KIND_APPLY,
	    .keeps = {is_partial && !json_get_bool(request, "servers"),
	              is_partial && !json_get_bool(request, "rules")},
	    .parts = {json_object_get(request, "servers"), json_object_get(request, "rules")},
	    .check_all = json_get_bool(request, "check_all"),
	    .target = (uint64_t)json_get_int(request, "target"),
	    .force = json_get_bool(request, "force"),
	    .allow_lockout = json_get_bool(request, "allow_lockout"),
	    .oidc_allow =
	        config_get_text(feature_context(&revisions_feature)->host->config, "oidc_allow"),
	    .dry_run = json_get_bool(request, "dry_run"),
	    .is_conditional = json_object_get(request, "if_revision") != NULL,
	    .if_revision = (uint64_t)json_get_int(request, "if_revision"),
	    .if_fingerprint = (uint64_t)json_get_int(request, "if_fingerprint"),
	    .invalid = json_opt_str(request, "invalid"),
	    .author = peer[0] == '\0' ? caller->operator_name : json_get_str(request, "operator"),
	    .message = json_get_str(request, "message"),
	    .on_progress = on_change_progress,
	    .via = via};

	if (peer[0] != '\0')
		(void)snprintf(via, sizeof via, "Erlang node %s", peer);
	for (enum revision_part part = 0; part < REVISION_PARTS; part++) {
		if (!revision_base_take(change.parts[part], &change.bases[part]))
			change.invalid =
			    "\"" BASE_REVISION_KEY
			    "\" is not as `erlmcp-admin show` printed it: restore or delete it";
	}
	if (!is_valid_message(change.message)) {
		change.invalid = "--message must be one line of at most 200 bytes";
		change.message = NULL;
	}
	if (change.kind != CHANGE_KIND_ROLLBACK && strcmp(action, "apply") != 0)
		change.invalid = "the request is malformed";
	message->on_cancel = cancel_change;
	if (strcmp(action, "history") == 0 || strcmp(action, "show") == 0 ||
	    strcmp(action, "diff") == 0)
		revision_confirm(gw, on_read_confirmed, message);
	else
		revision_change_start(gw, &change, on_change_done, message);
}

/* --- The node's loop ------------------------------------------------------------------------- */

static struct job jobs[JOBS_MAX];
static json_t *in_force; /* the history entry of the revision that the node serves, or NULL */

void revisions_set_in_force(struct bytes_view entry)
{
	json_decref(in_force);
	in_force = json_parse(entry);
}

void revisions_set_progress(struct bytes_view payload)
{
	json_auto_t *update = json_parse(payload);

	for (struct job *job = jobs; job < jobs + JOBS_MAX; job++) {
		if (job->id == json_get_int(update, "id"))
			(void)snprintf(job->progress, sizeof job->progress, "%s",
			               json_get_str(update, "progress"));
	}
}

uint64_t revisions_in_force(void)
{
	return (uint64_t)json_get_int(in_force, "number");
}

json_t *revisions_describe_in_force(void)
{
	return json_deep_copy(in_force);
}

/* Return a new array of the members whose names are not keys of checked. */
static json_t *list_unchecked(const struct api_host *api, const json_t *checked)
{
	struct cluster_status *cluster = xcalloc(1, sizeof *cluster);
	json_t *names = json_array();
	struct raft_view raft;

	core_status(api->core, cluster, &raft);
	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *member = &cluster->members[i];

		if (member->member && json_object_get(checked, member->name) == NULL)
			(void)json_array_append_new(names, json_text(member->name));
	}
	free(cluster);
	return names;
}

static void take_response(const struct api_host *api, struct job *job, struct buf *ret)
{
	const uint8_t *text = job->response.base;
	const size_t line_len = strcspn(buf_text(&job->response), "\n");
	const size_t members_start = line_len + strlen("\n{");
	json_auto_t *line = json_parse((struct bytes_view){text, line_len});
	const json_t *checked = json_object_get(line, "checked");

	assert(members_start < job->response.len);
	buf_u8(ret, '{');
	if (json_object_size(checked) > 0) {
		buf_printf(ret, "\"unchecked\":");
		json_write(ret, list_unchecked(api, checked));
		buf_u8(ret, ',');
	}
	buf_bytes(ret, text + members_start, job->response.len - members_start);
	buf_close(&job->response);
	*job = (struct job){.state = JOB_FREE};
}

/* Without a response, the change may or may not be committed. The command reports that when it
 * finds that its ID is unknown. */
static void on_job_reply(struct frontend_query *query, const struct frontend_reply *reply)
{
	struct job *job = CONTAINER_OF(query, struct job, query);

	buf_init(&job->response, API_MEMORY_MAX);
	buf_bytes(&job->response, reply->body.at, reply->body.len);
	job->state = reply->st == ST_OK && buf_text(&job->response) != NULL ? JOB_DONE : JOB_FREE;
}

static void cancel_job(struct job *job)
{
	if (job->state != JOB_RUNNING)
		return;
	job->state = JOB_CANCELING;
	frontend_cancel_query(feature_context(&revisions_feature)->host->frontend, &job->query);
}

void revisions_cancel_abandoned(int64_t now_us)
{
	for (struct job *job = jobs; job < jobs + JOBS_MAX; job++) {
		if (now_us - job->polled_us > ABANDONED_US)
			cancel_job(job);
	}
}

/* Return the new response to a request whose ID no job has. */
static json_t *start_job(int64_t id, struct bytes_view request, const struct api_caller *caller)
{
	const struct feature_host *host = feature_context(&revisions_feature)->host;
	const int64_t now_us = host->api->ops->now_us(host->api->arg);
	const struct job_header header = {*caller, id};
	struct job *unused = NULL;
	AUTO_BUF payload = buf_with_limit(API_MEMORY_MAX);

	for (struct job *job = jobs; job < jobs + JOBS_MAX; job++) {
		const enum job_state state = job->state;

		if (state == JOB_FREE ||
		    (state == JOB_DONE && now_us - job->polled_us > FORGOTTEN_US))
			unused = job;
	}
	if (host->frontend == NULL)
		return unavailable("the node's HTTP port is not open: use another node");
	if (unused == NULL)
		return unavailable("the node has too many requests in progress: try again");
	buf_bytes(&payload, &header, sizeof header);
	buf_bytes(&payload, request.at, request.len);
	if (buf_status(&payload) != ST_OK)
		return unavailable("the node is out of memory");
	buf_close(&unused->response);
	*unused = (struct job){
	    .state = JOB_RUNNING, .query.on_reply = on_job_reply, .id = id, .polled_us = now_us};
	frontend_send_query(host->frontend, &unused->query, TO_FRONTEND_REVISION, payload.base,
	                    payload.len);
	return json_pack("{s:b}", "pending", true);
}

static void handle_request(int64_t id, struct bytes_view request, const struct api_caller *caller,
                           struct buf *ret)
{
	const struct api_host *api = feature_context(&revisions_feature)->host->api;
	const bool cancels = request.len == strlen(REVISION_REQUEST_CANCEL) &&
	                     memcmp(request.at, REVISION_REQUEST_CANCEL, request.len) == 0;

	for (struct job *job = jobs; job < jobs + JOBS_MAX; job++) {
		if (job->state == JOB_FREE || job->id != id)
			continue;
		job->polled_us = api->ops->now_us(api->arg);
		if (cancels)
			cancel_job(job);
		if (job->state == JOB_DONE)
			take_response(api, job, ret);
		else
			json_write(ret, json_pack("{s:b, s:o}", "pending", true, "progress",
			                          json_text(job->progress)));
		return;
	}
	if (request.len == 0 || cancels)
		json_write(ret, json_object());
	else
		json_write(ret, start_job(id, request, caller));
}

/* Handle `revisions ID REQUEST`. */
static void on_control(struct feature_context *self, uint64_t id, const char *const *args,
                       size_t n_args)
{
	struct api_caller caller = {.node = ""};
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	control_get_operator(self->host->control, caller.operator_name,
	                     sizeof caller.operator_name);
	if (n_args == 2)
		handle_request(strtoll(args[0], NULL, 10), text_view(args[1]), &caller, &b);
	control_reply(self->host->control, id, n_args == 2 ? CLI_OK : CLI_USAGE, &b, NULL);
}

/* Handle `export-revision`, for `erlmcp validate --online`. */
static void on_export(struct feature_context *self, uint64_t id, const char *const *args,
                      size_t n_args)
{
	AUTO_BUF exported = buf_with_limit(API_MEMORY_MAX);
	const enum status st = revision_export(core_store(self->host->api->core), &exported);

	(void)args;
	(void)n_args;
	control_reply(self->host->control, id, st == ST_OK ? CLI_OK : CLI_FAILED, &exported, NULL);
}

static void api_request(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct term_bytes text;
	AUTO_BUF b = buf_with_limit(API_MEMORY_MAX);

	(void)host;
	if (term_type(call->args[0]) != TERM_INT || term_type(call->args[1]) != TERM_BINARY) {
		api_badarg(call);
		return;
	}
	text = term_binary_bytes(call->args[1]);
	handle_request(term_int_value(call->args[0]), (struct bytes_view){text.base, text.len},
	               &call->caller, &b);
	api_reply(call, term_tuple2(a, term_atom(a, "ok"), term_binary(a, b.base, b.len)));
}

static enum status start_revisions(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {.name = "revisions",
	                                                .tick = publish_revision};

	published_revision = 0;
	self->service = (struct frontend_service){&ops, self->host->gateway};
	return ST_OK;
}

static void stop_revisions(struct feature_context *self)
{
	(void)self;
	json_decref(in_force);
	in_force = NULL;
	for (struct job *job = jobs; job < jobs + JOBS_MAX; job++) {
		buf_close(&job->response);
		*job = (struct job){.state = JOB_FREE};
	}
}

static void write_revision(struct exposition *x)
{
	exposition_write_value(x, NULL, NULL, (double)revisions_in_force());
}

/* clang-format off */
static const struct metric metrics[] = {
	FEATURE_METRIC(GAUGE, "erlmcp_config_revision", "", "",
		"Revision of the servers and rules that this node serves, or 0 if it uses its own files.",
		write_revision),
	{0},
};

static const struct api_entry functions[] = {
    {"erlmcp_config", "request", 2, "Ticket, Request", .handler = api_request,
     .doc = "Starts or polls a request about revisions. Returns {ok, Text} with its state as JSON.",
     .details = "Used by `erlmcp-admin apply --node`.",
     .example = "erlmcp_config:request(1, <<>>)."},
    {0},
};
/* clang-format on */

static const struct feature_control controls[] = {
    {"revisions", on_control}, {"export-revision", on_export}, {0}};

const struct feature revisions_feature = {
    .metrics = metrics,
    .functions = functions,
    .commands = revision_commands,
    .controls = controls,
    .start = start_revisions,
    .stop = stop_revisions,
};
