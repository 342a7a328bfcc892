#include "api/api_help.h"

#include <string.h>

#include "api/api.h"

static const struct api_help help_entries[] = {
    {"erlang", "node", "Behaves as in Erlang/OTP.", "node().", "RB-008, Manual Detection"},
    {"erlang", "nodes",
     "Cluster members are visible nodes. Erlang nodes and command-line tools are hidden.",
     "nodes().", "RB-010, Step 2: Identify Partition Type"},
    {"net_adm", "ping",
     "Performs a full handshake if there is no connection yet, so it can distinguish a wrong "
     "cookie from an unresponsive host.",
     "net_adm:ping('erlmcp@node2').", "RB-010, Step 1: Check Network Connectivity"},
    {"net_adm", "names", "Equivalent to `epmd -names`.", "net_adm:names().",
     "RB-010, Step 1: Check Network Connectivity"},
    {"application", "ensure_all_started",
     "Provided for compatibility with scripts written for an Erlang release.",
     "application:ensure_all_started(erlmcp).", ""},
    {"init", "stop",
     "The node transfers leadership, finishes requests in progress and does not restart.",
     "init:stop().", "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_membership", "get_members",
     "Different results on different nodes indicate a partition.",
     "erlmcp_cluster_membership:get_members().", "RB-010, Step 2: Identify Partition Type"},
    {"erlmcp_cluster_membership", "get_status",
     "Equivalent to `erlmcp-admin cluster status --json` (doc/reference/status-json.md).",
     "erlmcp_cluster_membership:get_status().", "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_cluster_membership", "is_member",
     "Uses the latest configuration, regardless of whether Node is reachable.",
     "erlmcp_cluster_membership:is_member('erlmcp@node2').", ""},
    {"erlmcp_cluster_membership", "get_voters", "Only voters count toward the quorum.",
     "erlmcp_cluster_membership:get_voters().", ""},
    {"erlmcp_cluster_membership", "get_standbys",
     "A standby replicates all data and is promoted when a voter stays unreachable.",
     "erlmcp_cluster_membership:get_standbys().", ""},
    {"erlmcp_cluster_membership", "join",
     "The change is rejected, with the quorum calculation, if it would make the cluster "
     "unavailable.",
     "erlmcp_cluster_membership:join('erlmcp@node4').", ""},
    {"erlmcp_cluster_membership", "leave",
     "The change is rejected if the remaining members could not continue to serve requests.",
     "erlmcp_cluster_membership:leave('erlmcp@node4').", ""},
    {"erlmcp_cluster_membership", "replace", "The cluster never drops below its original size.",
     "erlmcp_cluster_membership:replace('erlmcp@node3', 'erlmcp@node4').", ""},
    {"erlmcp_cluster_membership", "promote", "Waits for the standby to catch up first.",
     "erlmcp_cluster_membership:promote('erlmcp@node4').", ""},
    {"erlmcp_cluster_membership", "demote", "The node keeps its full copy of the data.",
     "erlmcp_cluster_membership:demote('erlmcp@node4').", ""},
    {"erlmcp_cluster_membership", "transfer_leader",
     "The leader releases its lease first, so two leaders never serve at the same time.",
     "erlmcp_cluster_membership:transfer_leader('erlmcp@node2').", ""},
    {"erlmcp_cluster_membership", "cancel", "Completed steps are not rolled back.",
     "erlmcp_cluster_membership:cancel().", ""},
    {"erlmcp_cluster_membership", "change",
     "The description includes the next step or the condition it is waiting for.",
     "erlmcp_cluster_membership:change().", ""},
    {"erlmcp_cluster_membership", "bootstrap",
     "Use this at first startup if some of the expected members will never start.",
     "erlmcp_cluster_membership:bootstrap(['erlmcp@a','erlmcp@b']).", "RB-010, Prerequisites"},
    {"erlmcp_auth", "create_key", "Only a hash is stored, so the key cannot be shown again.",
     "erlmcp_auth:create_key(alice).", ""},
    {"erlmcp_auth", "list_keys", "Equivalent to `erlmcp-admin key list --json`.",
     "erlmcp_auth:list_keys().", ""},
    {"erlmcp_auth", "revoke_key", "Once this returns, no node serves a request with the key.",
     "erlmcp_auth:revoke_key(<<\"3f9c0a51be72\">>).", ""},
    {"erlmcp_auth", "block_user", "Once this returns, no node serves a request of the user.",
     "erlmcp_auth:block_user(mallory).", ""},
    {"erlmcp_auth", "unblock_user", "The user's keys and sessions work again.",
     "erlmcp_auth:unblock_user(mallory).", ""},
    {"erlmcp_auth", "list_users", "Equivalent to `erlmcp-admin user list --json`.",
     "erlmcp_auth:list_users().", ""},
    {"erlmcp_backup", "create", "Restore the backup with `erlmcp-admin restore`.",
     "erlmcp_backup:create(\"/var/backups/erlmcp.backup\").", ""},
    {"erlmcp_recovery", "summary",
     "Used by `erlmcp-admin cluster resolve` to compare two clusters.",
     "erlmcp_recovery:summary().", ""},
    {"erlmcp_recovery", "sessions", "Results are paginated. Pass the last ID to get the next page.",
     "erlmcp_recovery:sessions(first).", ""},
    {"erlmcp_recovery", "contents",
     "Used by `erlmcp-admin cluster resolve` to compare two clusters.",
     "erlmcp_recovery:contents(sessions, first).", ""},
    {"erlmcp_recovery", "give_up", "The old data is not deleted.",
     "erlmcp_recovery:give_up(<<\"d1d9b06528a7371b\">>).",
     "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_coordinator", "reset_cluster_state",
     "Safe to call at any time: sessions, lease promises and the committed configuration are not "
     "affected.",
     "erlmcp_cluster_coordinator:reset_cluster_state().",
     "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_coordinator", "get_leader",
     "This is the node's local view. Use get_state/0 to check whether a quorum confirms it.",
     "erlmcp_cluster_coordinator:get_leader().", "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_cluster_coordinator", "is_leader", "Based on this node's local view.",
     "erlmcp_cluster_coordinator:is_leader().", ""},
    {"erlmcp_cluster_coordinator", "has_quorum",
     "A voter counts only if it is reachable in both directions.",
     "erlmcp_cluster_coordinator:has_quorum().", "RB-008, Minority Partition Detection"},
    {"erlmcp_cluster_coordinator", "get_state",
     "State is forming, syncing, serving, degraded (serving with a member unavailable), fenced or "
     "stopped.",
     "erlmcp_cluster_coordinator:get_state().", "RB-008, Step 1: Verify Partition Status"},
    {"mnesia", "clear_table",
     "erlmcp does not use Mnesia. This function is provided for compatibility with the runbooks.",
     "mnesia:clear_table(cluster_membership).", "RB-010, Scenario 2: Split-Brain Detected"},
    {"erlmcp_session_ha", "validate_consistency",
     "Each member recomputes its digests at the same log index without blocking requests.",
     "erlmcp_session_ha:validate_consistency().", "RB-010, Health Checks"},
    {"erlmcp_session_ha", "get_digest",
     "Members at the same index have the same digest. The audit field shows when the digests were "
     "last compared.",
     "erlmcp_session_ha:get_digest().", "RB-010, Health Checks"},
    {"erlmcp_cluster_sync", "trigger_full_sync",
     "Members catch up automatically after a partition heals. Use this function to verify that "
     "they did.",
     "erlmcp_cluster_sync:trigger_full_sync().", "RB-010, State Synchronization"},
    {"erlmcp_cluster_sync", "get_sync_status",
     "Members that do not respond are reported as unreachable. Progress is reported as unknown if "
     "this node cannot confirm a quorum.",
     "erlmcp_cluster_sync:get_sync_status().", "RB-010, State Synchronization"},
    {"erlmcp_cluster_sync", "is_in_sync",
     "Every member must respond and must have applied all committed entries.",
     "erlmcp_cluster_sync:is_in_sync().", "RB-010, State Synchronization"},
    {"erlmcp_split_brain_detector", "explain",
     "Used by `erlmcp-admin explain` (doc/troubleshooting/incidents.md).",
     "erlmcp_split_brain_detector:explain().", "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_split_brain_detector", "get_side",
     "Only the majority side may continue to serve requests.",
     "erlmcp_split_brain_detector:get_side().", "RB-008, Step 1: Verify Partition Status"},
    {"erlmcp_split_brain_detector", "get_partitions",
     "Members share a partition if they are connected in both directions, directly or through "
     "other members. Based on the reports this node has received.",
     "erlmcp_split_brain_detector:get_partitions().", "RB-010, Step 2: Identify Partition Type"},
    {"erlmcp_split_brain_detector", "is_split",
     "Based on the reachability reports this node has received.",
     "erlmcp_split_brain_detector:is_split().", "RB-010, Step 2: Identify Partition Type"},
    {"erlmcp_flight_recorder", "read", "Used by `erlmcp-admin timeline`.",
     "erlmcp_flight_recorder:read(0).", ""},
    {"erlmcp_upstreams", "list", "Used by `erlmcp-admin upstreams`.", "erlmcp_upstreams:list().",
     ""},
    {"erlmcp_upstreams", "configuration", "Used by `erlmcp-admin upstreams`.",
     "erlmcp_upstreams:configuration().", ""},
    {"erlmcp_upstreams", "logs", "Used by `erlmcp-admin logs`.",
     "erlmcp_upstreams:logs(<<\"{}\">>).", ""},
    {"erlmcp_calls", "recent", "Used by `erlmcp-admin calls`.", "erlmcp_calls:recent(<<\"{}\">>).",
     ""},
    {"erlmcp_flight_recorder", "clock",
     "To estimate the clock offset, correct the result by half the round-trip time.",
     "erlmcp_flight_recorder:clock().", ""},
    {"erlmcp_help", "text", "help/0,1,2 print this text.", "erlmcp_help:text(erlmcp_cluster_sync).",
     ""},
    {"erlmcp_session_manager", "create_session", "Alias for erlmcp_session:create/1.",
     "erlmcp_session_manager:create_session(#{}).", ""},
    {"erlmcp_session_manager", "get_session", "Alias for erlmcp_session:get/1.",
     "erlmcp_session_manager:get_session(Id).", ""},
    {"erlmcp_session_manager", "touch_session", "Alias for erlmcp_session:touch/1.",
     "erlmcp_session_manager:touch_session(Id).", ""},
    {"erlmcp_session_manager", "delete_session", "Alias for erlmcp_session:delete/1.",
     "erlmcp_session_manager:delete_session(Id).", ""},
    {"erlmcp_session_manager", "count_sessions",
     "The read is linearizable, so it fails on a node that cannot reach a quorum.",
     "erlmcp_session_manager:count_sessions().", "RB-010, Health Checks"},
    {"erlmcp_session_manager", "list_sessions", "See erlmcp_session:list/0,1,2 for pagination.",
     "erlmcp_session_manager:list_sessions().", ""},
    {"erlmcp_server", "add_tool",
     "Each cluster node calls the function over its own connection for as long as the Erlang node "
     "is running (doc/guides/custom-tools.md). Adding a tool again replaces it.",
     "erpc:call(Node, erlmcp_server, add_tool, [add, Text, Schema, F]).", ""},
    {"erlmcp_server", "add_resource", "The contents are read again for each client.",
     "erpc:call(Node, erlmcp_server, add_resource, [Uri, Text, F]).", ""},
    {"erlmcp_server", "add_resource_template", "Patterns are RFC 6570 URI templates.",
     "erpc:call(N, erlmcp_server, add_resource_template, [P, Text, F]).", ""},
    {"erlmcp_server", "add_prompt",
     "Function returns either text or a list of MCP prompt messages.",
     "erpc:call(Node, erlmcp_server, add_prompt, [ask, Text, Args, F]).", ""},
    {"erlmcp_server", "delete_tool", "Deleting a tool that does not exist is not an error.",
     "erpc:call(Node, erlmcp_server, delete_tool, [add]).", ""},
    {"erlmcp_server", "delete_resource", "Like delete_tool/1, for a resource.",
     "erpc:call(Node, erlmcp_server, delete_resource, [Uri]).", ""},
    {"erlmcp_server", "delete_resource_template", "Like delete_tool/1, for a resource template.",
     "erpc:call(N, erlmcp_server, delete_resource_template, [Pattern]).", ""},
    {"erlmcp_server", "delete_prompt", "Like delete_tool/1, for a prompt.",
     "erpc:call(Node, erlmcp_server, delete_prompt, [ask]).", ""},
    {"erlmcp_server", "list", "The read is linearizable.", "erlmcp_server:list().", ""},
    {"erlmcp_session", "create",
     "Session IDs are 128 random bits, written as 32 hexadecimal digits.",
     "erlmcp_session:create(#{name => demo}).", ""},
    {"erlmcp_session", "put", "The write is acknowledged once a quorum has stored it on disk.",
     "erlmcp_session:put(Id, key, value).", ""},
    {"erlmcp_session", "unset", "Removing a key that does not exist is not an error.",
     "erlmcp_session:unset(Id, key).", ""},
    {"erlmcp_session", "get",
     "The read is linearizable. Session is a map with info, data, revision and timestamps.",
     "erlmcp_session:get(Id).", ""},
    {"erlmcp_session", "touch", "Resets the session's TTL.", "erlmcp_session:touch(Id).", ""},
    {"erlmcp_session", "claim", "Each claim increases the epoch, which fences the previous owner.",
     "erlmcp_session:claim(Id).", ""},
    {"erlmcp_session", "delete", "Also deletes its streams.", "erlmcp_session:delete(Id).", ""},
    {"erlmcp_session", "count", "The read is linearizable.", "erlmcp_session:count().", ""},
    {"erlmcp_session", "list",
     "IDs are sorted. To paginate, call list(first), then list(Next) until Next is done.",
     "erlmcp_session:list(first, 100).", ""},
    {"erlmcp_session", "append", "Event numbers are consecutive and never reused.",
     "erlmcp_session:append(Id, 1, event).", ""},
    {"erlmcp_session", "replay", "Used to resume a stream after a client loses its connection.",
     "erlmcp_session:replay(Id, 1, 0).", ""},
    {"erlmcp_session", "trim", "Use this to discard events that all clients have received.",
     "erlmcp_session:trim(Id, 1, 10).", ""},
    {"erlmcp_session", "close", "A later append starts a new stream.",
     "erlmcp_session:close(Id, 1).", ""},
};

const struct api_help *api_help_find(const char *module, const char *function)
{
	for (size_t i = 0; i < sizeof help_entries / sizeof help_entries[0]; i++) {
		if (strcmp(help_entries[i].module, module) == 0 &&
		    strcmp(help_entries[i].function, function) == 0)
			return &help_entries[i];
	}
	return NULL;
}

/* Append s to b, indented and wrapped at 80 columns. */
static void append_wrapped(struct buf *b, const char *s, size_t indent)
{
	enum { WIDTH = 80 };

	while (*s != '\0') {
		size_t len = strlen(s);

		if (len > WIDTH - indent) {
			len = WIDTH - indent;
			while (len > 0 && s[len] != ' ')
				len--;
			if (len == 0)
				len = strcspn(s, " ");
		}
		buf_printf(b, "%*s%.*s\n", (int)indent, "", (int)len, s);
		for (s += len; *s == ' '; s++)
			;
	}
}

/* Return true if the entry at index is the first of its module. A module's entries need not be
 * adjacent. */
static bool is_first_in_module(size_t index)
{
	for (size_t i = 0; i < index; i++) {
		if (strcmp(api_entry_at(i)->module, api_entry_at(index)->module) == 0)
			return false;
	}
	return true;
}

static bool list_modules(struct buf *b)
{
	const struct api_entry *e;

	buf_printf(b, "help(Module) or help(Module, Function). Modules:\n");
	for (size_t i = 0; (e = api_entry_at(i)) != NULL; i++) {
		if (is_first_in_module(i))
			buf_printf(b, "  %s\n", e->module);
	}
	return true;
}

static void append_summary(const struct api_entry *e, struct buf *b)
{
	buf_printf(b, "%s:%s(%s)\n", e->module, e->function, e->args);
	append_wrapped(b, e->doc, 4);
}

static void append_details(const struct api_help *h, struct buf *b)
{
	append_wrapped(b, h->details, 4);
	buf_printf(b, "    Example: %s\n", h->example);
	if (h->runbook[0] != '\0')
		buf_printf(b, "    Runbook: %s\n", h->runbook);
}

bool api_help_text(const char *module, const char *function, struct buf *b)
{
	const struct api_help *h = NULL;
	const struct api_entry *e;
	bool found = false;

	if (module == NULL)
		return list_modules(b);
	for (size_t i = 0; (e = api_entry_at(i)) != NULL; i++) {
		if (strcmp(e->module, module) != 0 ||
		    (function != NULL && strcmp(e->function, function) != 0))
			continue;
		found = true;
		append_summary(e, b);
		h = function == NULL ? NULL : api_help_find(module, function);
	}
	if (h != NULL)
		append_details(h, b);
	return found;
}

/* --- Markdown reference ---------------------------------------------------------------------- */

/* The details are shared by all arities of a function, so only the first entry gets them. */
static void markdown_entry(size_t index, struct buf *b)
{
	const struct api_entry *e = api_entry_at(index);
	const struct api_help *h = api_help_find(e->module, e->function);
	const bool is_first = index == 0 ||
	                      strcmp(api_entry_at(index - 1)->module, e->module) != 0 ||
	                      strcmp(api_entry_at(index - 1)->function, e->function) != 0;

	buf_printf(b, "- `%s(%s)`: %s", e->function, e->args, e->doc);
	if (h != NULL && is_first)
		buf_printf(b, " %s", h->details);
	buf_u8(b, '\n');
}

void api_help_markdown(struct buf *b)
{
	const struct api_entry *e;
	const struct api_entry *other;

	buf_printf(b, "# Functions\n\n"
	              "Operators, scripts and Erlang nodes (`rpc:call`, `erl_call`) can call these "
	              "functions. This page is\n"
	              "generated by `erlmcp functions --markdown`, and a test checks that it is up "
	              "to date.\n\n"
	              "`erlmcp functions MODULE FUNCTION` also shows an example and the related "
	              "runbook section.\n"
	              "On a running node, use `erlmcp eval \"help(MODULE, FUNCTION).\"`.\n");
	for (size_t i = 0; (e = api_entry_at(i)) != NULL; i++) {
		if (!is_first_in_module(i))
			continue;
		buf_printf(b, "\n## %s\n\n", e->module);
		for (size_t j = i; (other = api_entry_at(j)) != NULL; j++) {
			if (strcmp(other->module, e->module) == 0)
				markdown_entry(j, b);
		}
	}
}
