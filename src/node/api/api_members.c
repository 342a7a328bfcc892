/* erlmcp_cluster_membership: membership commands, and the membership view resets used by runbook
 * RB-010. */
#include <assert.h>
#include <ctype.h>
#include <string.h>

#include "lib/base/array.h"
#include "node/api/api.h"
#include "node/api/functions.h"
#include "node/api/host.h"

enum { SUSPEND_TIMEOUT_MS = 10000 }; /* less than erlmcp-admin waits for a command */

/* Reply with {ok, Text} if the command succeeded or was already in effect, and otherwise with
 * {error, {Reason, Text}}. */
static void on_command_done(void *arg, enum status st, const char *text)
{
	struct api_call *call = arg;
	struct arena *a = &call->arena;
	const struct term *message = term_binary(a, text, strlen(text));
	char reason[32];
	size_t i;

	if (st == ST_OK || st == ST_EXISTS) {
		api_reply(call, term_tuple2(a, term_atom(a, "ok"), message));
		return;
	}
	for (i = 0; status_name(st)[i] != '\0' && i + 1 < sizeof reason; i++)
		reason[i] = (char)tolower((unsigned char)status_name(st)[i]);
	reason[i] = '\0';
	api_error(call, term_tuple2(a, term_atom(a, reason), message));
}

static bool parse_node_name(const struct term *t, char ret[NODE_NAME_MAX])
{
	size_t len;

	return term_text(t, ret, NODE_NAME_MAX, &len) == ST_OK && strlen(ret) == len &&
	       strchr(ret, '@') != NULL;
}

/* Maps each API function to its membership command and the positions of its node arguments. */
static const struct command_spec {
	const char *function;
	unsigned arity;
	enum membership_command_type type;
	enum plan_kind kind;
	int target_arg;   /* index of the target node; -1 defaults to this node */
	int replaced_arg; /* index of the node to replace, or -1 */
	bool has_option;  /* the last argument is one of is_valid_option() */
} command_specs[] = {
    {"join", 1, MEMBERSHIP_CMD_PLAN, PLAN_JOIN, 0, -1, false},
    {"join", 2, MEMBERSHIP_CMD_PLAN, PLAN_JOIN, 0, -1, true},
    {"leave", 2, MEMBERSHIP_CMD_PLAN, PLAN_LEAVE, 0, -1, true},
    {"leave", 1, MEMBERSHIP_CMD_PLAN, PLAN_LEAVE, 0, -1, false},
    {"leave", 0, MEMBERSHIP_CMD_PLAN, PLAN_LEAVE, -1, -1, false},
    {"replace", 2, MEMBERSHIP_CMD_PLAN, PLAN_REPLACE, 1, 0, false},
    {"replace", 3, MEMBERSHIP_CMD_PLAN, PLAN_REPLACE, 1, 0, true},
    {"promote", 1, MEMBERSHIP_CMD_PLAN, PLAN_PROMOTE, 0, -1, false},
    {"demote", 1, MEMBERSHIP_CMD_PLAN, PLAN_DEMOTE, 0, -1, false},
    {"transfer_leader", 1, MEMBERSHIP_CMD_TRANSFER, PLAN_NONE, 0, -1, false},
    {"cancel", 0, MEMBERSHIP_CMD_CANCEL, PLAN_NONE, -1, -1, false},
};

static const struct command_spec *find_command_spec(const struct api_entry *entry)
{
	size_t i = 0;

	while (strcmp(command_specs[i].function, entry->function) != 0 ||
	       command_specs[i].arity != entry->arity) {
		i++;
		assert(i < ARRAY_LEN(command_specs));
	}
	return &command_specs[i];
}

/* Return whether a command of this kind accepts the option. */
static bool is_valid_option(enum plan_kind kind, const struct term *option)
{
	if (kind == PLAN_JOIN)
		return term_is_atom(option, "standby") || term_is_atom(option, "voter");
	if (kind == PLAN_LEAVE && term_is_atom(option, "temporary"))
		return true;
	return term_is_atom(option, "accept_data_loss");
}

static bool has_option(const struct api_call *call, const char *name)
{
	return find_command_spec(call->entry)->has_option &&
	       term_is_atom(call->args[call->entry->arity - 1], name);
}

static void api_membership_command(struct api_host *host, struct api_call *call)
{
	const struct command_spec *spec = find_command_spec(call->entry);
	struct membership_command command = {
	    .type = spec->type, .kind = has_option(call, "standby") ? PLAN_STANDBY : spec->kind};

	memcpy(command.subject, host->config->node_name, sizeof command.subject);
	if ((spec->target_arg >= 0 &&
	     !parse_node_name(call->args[spec->target_arg], command.subject)) ||
	    (spec->replaced_arg >= 0 &&
	     !parse_node_name(call->args[spec->replaced_arg], command.other)) ||
	    (spec->has_option && !is_valid_option(spec->kind, call->args[spec->arity - 1])))
		api_badarg(call);
	else if (has_option(call, "temporary"))
		core_change_membership(host->core, &command, on_command_done, call);
	else
		host->ops->change_membership(host->arg, &command,
		                             has_option(call, "accept_data_loss"), on_command_done,
		                             call);
}

static void api_get_membership_change(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	struct cluster_status *status = arena_alloc(a, sizeof *status);
	struct raft_view raft;
	const char *text;

	if (status == NULL) {
		api_raise(call, NULL);
		return;
	}
	core_status(host->core, status, &raft);
	text = status->change[0] != '\0' ? status->change : host->ops->describe_handover(host->arg);
	api_reply(call,
	          text[0] == '\0' ? term_atom(a, "none") : term_binary(a, text, strlen(text)));
}

static void api_bootstrap(struct api_host *host, struct api_call *call)
{
	const int64_t n = term_length(call->args[0]);
	const struct term *rest = call->args[0];
	char text[CHANGE_TEXT_MAX] = "";
	char(*names)[NODE_NAME_MAX];
	int64_t i;

	if (n < 1 || n > MEMBERS_MAX) {
		api_badarg(call);
		return;
	}
	names = arena_alloc(&call->arena, MEMBERS_MAX * sizeof *names);
	if (names == NULL) {
		api_raise(call, NULL);
		return;
	}
	for (i = 0; i < n; i++, rest = term_tail(rest)) {
		if (!parse_node_name(term_head(rest), names[i])) {
			api_badarg(call);
			return;
		}
	}
	on_command_done(
	    call, core_bootstrap(host->core, (const char(*)[NODE_NAME_MAX])names, (size_t)n, text),
	    text);
}

/* Return the name of a reachable member that serves, or NULL. */
static const char *find_serving_member(const struct cluster_status *status)
{
	for (size_t i = 0; i < status->n_members; i++) {
		const struct member_status *m = &status->members[i];

		if (m->reachable && (m->state == CLUSTER_SERVING || m->state == CLUSTER_DEGRADED))
			return m->name;
	}
	return NULL;
}

static bool is_ok_tuple(const struct term *t)
{
	return t != NULL && term_type(t) == TERM_TUPLE && term_tuple_size(t) == 2 &&
	       term_is_atom(term_element(t, 0), "ok");
}

static void on_keys_suspended(void *arg, const struct term *result, const char *reason)
{
	struct api_call *call = arg;
	const struct api_host *host = call->host;

	(void)reason;
	if (host->closed || !is_ok_tuple(result)) {
		on_command_done(
		    call, ST_NO_LEADER,
		    "the majority did not confirm that it has suspended the API keys, so "
		    "this node stays fenced: check that the other members serve and run "
		    "this release, and repeat the command");
		return;
	}
	on_command_done(call, ST_OK,
	                "this node keeps its log as raft.aside-STAMP in the data directory, and "
	                "rejoins. That log may have revocations, so all logins have ended, and any "
	                "API keys are suspended until you run `erlmcp-admin key reinstate`");
	host->ops->abandon_cluster(host->arg,
	                           "an operator readmitted this node after a log conflict");
}

/* No key is exempt, because this node may not have applied all the revocations in its log. */
static void suspend_keys_and_rejoin(struct api_call *call, const char *member)
{
	const struct term *except = term_binary(&call->arena, "", 0);
	const struct term *args = term_list(&call->arena, &except, 1);

	if (args == NULL)
		api_raise(call, NULL);
	else
		net_rpc(call->host->net, member, "erlmcp_auth", "suspend_keys", args,
		        SUSPEND_TIMEOUT_MS, on_keys_suspended, call);
}

static void api_readmit(struct api_host *host, struct api_call *call)
{
	struct cluster_status status;
	struct raft_view raft;

	core_status(host->core, &status, &raft);
	if (core_identity(host->core)->conflict_index == 0) {
		on_command_done(call, ST_INVALID,
		                "this node is not fenced by a log conflict: run the command on the "
		                "member that the alarm names as fenced. If there is none, neither "
		                "log has a majority (RB-009, Conflicting logs)");
	} else if (find_serving_member(&status) == NULL) {
		on_command_done(call, ST_NO_LEADER,
		                "no reachable member is serving, so none could readmit this node: "
		                "start the other members first (RB-009, Conflicting logs)");
	} else {
		suspend_keys_and_rejoin(call, find_serving_member(&status));
	}
}

static void reset_membership_view(struct api_host *host)
{
	log_line(host->log, LOG_INFO,
	         "Rebuilding the membership view from the committed configuration; sessions are "
	         "not affected");
	core_reset_view(host->core);
}

static void api_reset_cluster_state(struct api_host *host, struct api_call *call)
{
	reset_membership_view(host);
	api_reply(call, term_atom(&call->arena, "ok"));
}

static void api_clear_table(struct api_host *host, struct api_call *call)
{
	struct arena *a = &call->arena;
	const struct term *missing;

	if (term_is_atom(call->args[0], "cluster_membership")) {
		reset_membership_view(host);
		api_reply(call, term_tuple2(a, term_atom(a, "atomic"), term_atom(a, "ok")));
		return;
	}
	missing = term_tuple2(a, term_atom(a, "no_exists"), call->args[0]);
	api_reply(call, term_tuple2(a, term_atom(a, "aborted"), missing));
}

/* clang-format off */
const struct api_entry api_membership_functions[] = {
    {"erlmcp_cluster_membership", "join", 1, "Node", .handler = api_membership_command, .is_intervention = true,
     .doc = "Adds Node as a learner, then promotes it to voter. Only one membership change can run at a time. Returns {ok, Text}.",
     .details = "The change is rejected, with the quorum calculation, if it would make the cluster unavailable.",
     .example = "erlmcp_cluster_membership:join('erlmcp@node4')."},
    {"erlmcp_cluster_membership", "join", 2, "Node, Role", .handler = api_membership_command, .is_intervention = true,
     .doc = "Like join/1. Role is voter or standby. A standby is a non-voting member that replaces an unreachable voter."},
    {"erlmcp_cluster_membership", "leave", 1, "Node", .handler = api_membership_command, .is_intervention = true,
     .doc = "Removes Node from the cluster and stops it. Returns {ok, Text}.",
     .details = "The change is rejected if the remaining members could not continue to serve requests. Node first hands over its users' files.",
     .example = "erlmcp_cluster_membership:leave('erlmcp@node4')."},
    {"erlmcp_cluster_membership", "leave", 0, "", .handler = api_membership_command, .is_intervention = true,
     .doc = "Removes this node from the cluster and stops it. Returns {ok, Text}."},
    {"erlmcp_cluster_membership", "leave", 2, "Node, Option", .handler = api_membership_command, .is_intervention = true,
     .doc = "Like leave/1, without the handover. Option is accept_data_loss or temporary."},
    {"erlmcp_cluster_membership", "replace", 2, "Old, New", .handler = api_membership_command, .is_intervention = true,
     .doc = "Adds New, then removes Old. The operation continues across leader changes. Returns {ok, Text}.",
     .details = "The cluster never drops below its original size.",
     .example = "erlmcp_cluster_membership:replace('erlmcp@node3', 'erlmcp@node4')."},
    {"erlmcp_cluster_membership", "replace", 3, "Old, New, Option", .handler = api_membership_command, .is_intervention = true,
     .doc = "Like replace/2, without the handover. Option is accept_data_loss."},
    {"erlmcp_cluster_membership", "promote", 1, "Node", .handler = api_membership_command, .is_intervention = true,
     .doc = "Promotes a standby to voter. Returns {ok, Text}.",
     .details = "Waits for the standby to catch up first.",
     .example = "erlmcp_cluster_membership:promote('erlmcp@node4')."},
    {"erlmcp_cluster_membership", "demote", 1, "Node", .handler = api_membership_command, .is_intervention = true,
     .doc = "Demotes a voter to standby. Returns {ok, Text}.",
     .details = "The node keeps its full copy of the data.",
     .example = "erlmcp_cluster_membership:demote('erlmcp@node4')."},
    {"erlmcp_cluster_membership", "transfer_leader", 1, "Node", .handler = api_membership_command, .is_intervention = true,
     .doc = "Transfers leadership to Node. Returns {ok, Text}.",
     .details = "The leader releases its lease first, so two leaders never serve at the same time.",
     .example = "erlmcp_cluster_membership:transfer_leader('erlmcp@node2')."},
    {"erlmcp_cluster_membership", "cancel", 0, "", .handler = api_membership_command, .is_intervention = true,
     .doc = "Cancels the membership change in progress. Returns {ok, Text}.",
     .details = "Completed steps are not rolled back.",
     .example = "erlmcp_cluster_membership:cancel()."},
    {"erlmcp_cluster_membership", "change", 0, "", .handler = api_get_membership_change,
     .doc = "Returns a description of the membership change in progress, or none.",
     .details = "The description includes the next step or the condition it is waiting for.",
     .example = "erlmcp_cluster_membership:change()."},
    {"erlmcp_cluster_membership", "bootstrap", 1, "[Node]", .handler = api_bootstrap, .is_intervention = true,
     .doc = "Bootstraps the cluster with the given nodes, which must be a majority of the expected members and include this node. Returns {ok, Text}.",
     .details = "Use this at first startup if some of the expected members will never start.",
     .example = "erlmcp_cluster_membership:bootstrap(['erlmcp@a','erlmcp@b']).",
     .runbook = "RB-010, Prerequisites"},
    {"erlmcp_cluster_membership", "readmit", 0, "", .handler = api_readmit, .is_intervention = true,
     .doc = "Moves this node's log aside after a log conflict has fenced it, and rejoins with the majority's state. Returns {ok, Text}.",
     .details = "It first suspends all API keys and ends all logins. The old log is not deleted. The call is rejected unless another member is serving.",
     .example = "erlmcp_cluster_membership:readmit().",
     .runbook = "RB-009, Conflicting logs"},
    {"erlmcp_cluster_coordinator", "reset_cluster_state", 0, "", .handler = api_reset_cluster_state, .is_intervention = true,
     .doc = "Clears this node's membership view and rebuilds it from the committed configuration. Returns ok.",
     .details = "Safe to call at any time: sessions, lease promises and the committed configuration are not affected.",
     .example = "erlmcp_cluster_coordinator:reset_cluster_state().",
     .runbook = "RB-010, Scenario 2: Split-Brain Detected"},
    {"mnesia", "clear_table", 1, "Table", .handler = api_clear_table, .is_intervention = true,
     .doc = "Like reset_cluster_state/0. Table must be cluster_membership. Returns {atomic, ok}.",
     .details = "erlmcp does not use Mnesia. This function is provided for compatibility with the runbooks.",
     .example = "mnesia:clear_table(cluster_membership).",
     .runbook = "RB-010, Scenario 2: Split-Brain Detected"},
    {0},
};
/* clang-format on */
