/* bin/erlmcp-admin: inspects and manages the cluster through the local node.
 *
 * The tables here have the commands of the core. Features add theirs (node/feature/feature.h). */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/admin/backup.h"
#include "cmd/admin/bug_report/bug_report.h"
#include "cmd/admin/doctor/doctor.h"
#include "cmd/admin/drain.h"
#include "cmd/admin/explain.h"
#include "cmd/admin/logs.h"
#include "cmd/admin/may_stop.h"
#include "cmd/admin/members.h"
#include "cmd/admin/metrics.h"
#include "cmd/admin/recover.h"
#include "cmd/admin/resolve.h"
#include "cmd/admin/restore.h"
#include "cmd/admin/sync.h"
#include "cmd/admin/timeline/timeline.h"
#include "cmd/admin/upstreams.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "node/cli/status.h"
#include "node/cli/terminal.h"
#include "node/feature/feature.h"
#include "node/feature/homes/listing.h"
#include "node/features.h"
#include "upstream/sandbox/probe.h"
#include "upstream/sandbox/sandbox.h"

enum {
	COMMANDS_MAX = 96,
	REQUEST_TIMEOUT_MS = 5000,
	WATCH_INTERVAL_MS = 1000, /* refresh interval of --watch */
};

/* Exit codes of `cluster status`. Health checks and runbook RB-008 depend on them. */
enum { ADMIN_SERVING = 0, ADMIN_PEER_STALLED = 1, ADMIN_NOT_SERVING = 2 };

static int print_status(struct cli *c, bool json)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	int code;

	if (cli_request(c, &request, &response) != CLI_OK)
		return ADMIN_NOT_SERVING;
	if (response.exit_code != 0) {
		(void)fwrite(response.err.base, 1, response.err.len, stderr);
		code = ADMIN_NOT_SERVING;
	} else if (json) {
		(void)fwrite(response.out.base, 1, response.out.len, stdout);
		(void)fflush(stdout);
		code = cli_status_is_serving(&response.out) ? ADMIN_SERVING : ADMIN_NOT_SERVING;
	} else {
		json_auto_t *status = json_parse(buf_view(&response.out));

		code = cli_status_print_cluster(&response.out, cli_use_color(stdout))
		           ? ADMIN_SERVING
		           : ADMIN_NOT_SERVING;
		homes_print_status(c, status);
	}
	if (code == ADMIN_SERVING && cli_status_any_stalled(&response.out))
		code = ADMIN_PEER_STALLED;
	return code;
}

/* Print the status repeatedly until interrupted. On a terminal, each update replaces the previous
 * one. */
static int watch_status(struct cli *c, bool json)
{
	const struct timespec pause = {WATCH_INTERVAL_MS / 1000,
	                               (WATCH_INTERVAL_MS % 1000) * 1000000L};

	while (!ferror(stdout)) {
		if (!json && cli_use_color(stdout))
			(void)printf("%sH%s2J", terminal_csi(), terminal_csi());
		(void)print_status(c, json);
		if (!json && !cli_use_color(stdout))
			(void)printf("\n");
		(void)nanosleep(&pause, NULL);
	}
	return ADMIN_SERVING;
}

static int show_cluster_status(struct cli *c)
{
	const bool json = cli_flag_is_set(c, "--json");
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code =
		    cli_flag_is_set(c, "--watch") ? watch_status(c, json) : print_status(c, json);
	return code;
}

static const struct cli_flag status_flags[] = {
    CLI_FLAG_JSON,
    {"--watch", NULL, "Refresh every second until interrupted."},
    {0},
};

static const struct cli_flag change_flags[] = {
    {"--no-wait", NULL, "Return as soon as the change has started."},
    {0},
};

static const struct cli_flag replace_flags[] = {
    {"--accept-data-loss", NULL, "Skip the handover of users' files."},
    {"--no-wait", NULL, "Return as soon as the change has started."},
    {0},
};

static const struct cli_flag leave_flags[] = {
    {"--when-safe", NULL, "First wait up to five minutes until may-stop agrees."},
    {"--accept-data-loss", NULL, "Skip the handover of users' files."},
    {"--temporary", NULL, "Keep those files for the node's return."},
    {"--no-wait", NULL, "Return as soon as the change has started."},
    {0},
};

static const struct cli_flag timeline_flags[] = {
    {"--since", "TIME", "Start at this time (default: 1h)."},
    {"--node", "NODE", "Show only this node."},
    CLI_FLAG_JSON,
    {0},
};

static const struct cli_flag metrics_flags[] = {
    {"--reference", NULL, "Describe each metric."},
    {0},
};

static const struct cli_flag sync_flags[] = {
    {"--full", NULL, "First compare all replicas, and resync a divergent one."},
    {"--watch", NULL, "Run until all members are in sync."},
    CLI_FLAG_JSON,
    {0},
};

static const struct cli_flag logs_flags[] = {
    {"--node", "NODE", "Show only the processes on this node."},
    {"--user", "NAME", "Show only this user's processes."},
    {"--pid", "PID", "Show only this process."},
    {"--since", "TIME", "Start at this time."},
    {"--until", "TIME", "End at this time."},
    {"--tail", "N", "Show only the last N lines."},
    {"--follow", NULL, "Print new lines until interrupted."},
    {"-f", NULL, "Same as --follow."},
    CLI_FLAG_JSON,
    {0},
};

static const struct cli_flag may_stop_flags[] = {
    {"--wait", "SECONDS", "Wait up to this long for a yes."},
    {0},
};

static const struct cli_flag drain_flags[] = {
    {"--no-wait", NULL, "Return without waiting for the calls."},
    {"--cancel", NULL, "Return the node to service."},
    {0},
};

static const struct cli_flag join_flags[] = {
    {"--standby", NULL,
     "Promote NODE only if a voter is unreachable for longer than standby_after."},
    {"--no-wait", NULL, "Return as soon as the change has started."},
    {0},
};

static const struct cli_flag bootstrap_flags[] = {
    {"--members", "NODES",
     "The first members. They must be a majority of the expected members and include the local "
     "node."},
    {0},
};

static const struct cli_flag backup_flags[] = {
    {"--all-members", NULL, "With packs, fetch those of all members."},
    {0},
};

static const struct cli_flag restore_flags[] = {
    {"--packs", "DIRECTORY", "Take users' files from these backups, instead of FILE's directory."},
    {"--packs-only", NULL, "Restore only the users' files that this node had."},
    {"--dry-run", NULL, "Only show what would be done."},
    {0},
};

static const struct cli_flag recover_flags[] = {
    {"--yes", NULL, "Create a new cluster from this node."},
    {0},
};

static const struct cli_flag resolve_flags[] = {
    {"--keep", "THIS|THAT", "The cluster whose data is kept."},
    {"--yes", NULL, "Have the members of the other cluster move their data aside."},
    {0},
};

static const struct cli_command core_commands[] = {
    {.name = "status",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[--json] [--watch]",
     .summary = "Show the cluster's health, members and quorum",
     .details = "The output includes reachability, alarms and disagreements between nodes. Exits "
                "with 2 if the local node is not serving.",
     .example = "--watch",
     .flags = status_flags,
     .only_reports = true,
     .run = show_cluster_status},
    {.name = "cluster status",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[--json] [--watch]",
     .summary = "Same as `status`",
     .example = "--json",
     .flags = status_flags,
     .only_reports = true,
     .run = show_cluster_status},
    {.name = "explain",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[NODE] [--json]",
     .summary = "Explain why a node is in its current state",
     .details =
         "Prints the rule that applies, the votes and the remedy. NODE defaults to the local node.",
     .example = "erlmcp@node2",
     .max_args = 1,
     .flags = cli_json_flags,
     .only_reports = true,
     .run = explain_command},
    {.name = "doctor",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[--json]",
     .summary = "Check the node's setup and suggest fixes",
     .details = "Checks configuration, disk, names, ports, peers, clocks and quorum. Exits with 0 "
                "if healthy, 1 on warnings and 2 on failures.",
     .flags = cli_json_flags,
     .run = doctor_show},
    {.name = "bug-report",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "FILE",
     .summary = "Write an archive to attach to a bug report",
     .details = "FILE is a new tar archive with the versions, settings, status, events, metrics, "
                "logs and crash reports of all reachable members. It omits secrets and users' "
                "data. The command needs no quorum, and exits with 1 if the archive is incomplete.",
     .example = "/tmp/report.tar",
     .min_args = 1,
     .max_args = 1,
     .run = bug_report_command},
    {.name = "timeline",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[OPTION...] [RECORDER...]",
     .summary = "List the recent events and downtime of all nodes",
     .details = "If RECORDER files or directories are given, only those flight recorders are read. "
                "TIME is a duration before now or a time of day, such as 5m, 2h or 03:10. Exits "
                "with 1 if a node's events are missing.",
     .example = "--since 15m",
     .max_args = 40,
     .flags = timeline_flags,
     .run = timeline_show},
    {.name = "metrics",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[runbook | PATTERN] [--reference]",
     .summary = "Show the local node's metrics",
     .details =
         "Shows those of runbook RB-010 with their targets, or all whose name contains PATTERN.",
     .example = "raft",
     .max_args = 1,
     .flags = metrics_flags,
     .only_reports = true,
     .run = metrics_command},
    {.name = "cluster sync",
     .group = CLI_GROUP_DIAGNOSE,
     .args = "[--full] [--watch] [--json]",
     .summary = "Show each member's replication progress",
     .details = "This includes snapshot transfers. Exits with 1 if a member is behind.",
     .example = "--watch",
     .flags = sync_flags,
     .only_reports = true,
     .run = sync_command},
    {.name = "upstreams",
     .group = CLI_GROUP_SERVERS,
     .args = "[UPSTREAM] [--json] | update|restart UPSTREAM",
     .summary = "Show the upstream MCP servers; update or restart one",
     .details =
         "Shows the state, clients, timings and errors on every node, and exits with 1 if any "
         "upstream is failing or a node did not respond. More than ten upstreams are summarized in "
         "a table. With update, reinstalls an npx or uvx package on every node. With restart, "
         "every node replaces the upstream's processes and sessions, and calls in progress finish.",
     .example = "update github",
     .max_args = 2,
     .flags = cli_json_flags,
     .run = upstreams_show},
    {.name = "servers",
     .group = CLI_GROUP_SERVERS,
     .args = "[UPSTREAM] [--json] | update|restart UPSTREAM",
     .summary = "Same as `upstreams`",
     .example = "github",
     .max_args = 2,
     .flags = cli_json_flags,
     .run = upstreams_show},
    {.name = "logs",
     .group = CLI_GROUP_SERVERS,
     .args = "UPSTREAM [OPTION...]",
     .summary = "Show an upstream's stderr, starts and exits",
     .details = "Covers its processes on all nodes, and exits with 1 if a node did not respond. "
                "TIME is a duration before now or a time of day, such as 5m, 2h or 03:10.",
     .example = "github --user alice --since 10m",
     .min_args = 1,
     .max_args = 1,
     .flags = logs_flags,
     .run = logs_show},
    {.name = "may-stop",
     .group = CLI_GROUP_MAINTAIN,
     .args = "[NODE] [--wait SECONDS]",
     .summary = "Check whether the cluster can spare a node now",
     .details = "Prints yes if the cluster would keep serving without NODE (default: the local "
                "node). Otherwise prints no with the reason, and exits with 1.",
     .example = "--wait 60",
     .max_args = 1,
     .flags = may_stop_flags,
     .run = may_stop_command},
    {.name = "drain",
     .group = CLI_GROUP_MAINTAIN,
     .args = "[--no-wait | --cancel]",
     .summary = "Take the local node out of service",
     .details = "The node fails /readyz, transfers leadership, moves its upstream instances and "
                "waits up to drain_timeout for its calls. It keeps running and voting.",
     .flags = drain_flags,
     .run = drain_command},
    {.name = "cluster transfer-leader",
     .group = CLI_GROUP_MAINTAIN,
     .args = "NODE [--no-wait]",
     .summary = "Transfer leadership to a node",
     .example = "erlmcp@node2",
     .min_args = 1,
     .max_args = 1,
     .flags = change_flags,
     .run = members_command},
    {.name = "cluster join",
     .group = CLI_GROUP_MEMBERS,
     .args = "NODE [--standby] [--no-wait]",
     .summary = "Add a node",
     .details = "Run this on a serving node. NODE becomes a voter once it has caught up.",
     .example = "erlmcp@node4",
     .min_args = 1,
     .max_args = 1,
     .flags = join_flags,
     .run = members_command},
    {.name = "cluster leave",
     .group = CLI_GROUP_MEMBERS,
     .args = "[NODE] [OPTIONS]",
     .summary = "Remove a node and stop it",
     .details =
         "NODE defaults to the local node. If it runs, it first hands over its users' files. "
         "A change that would lose the quorum is rejected.",
     .example = "erlmcp@node4",
     .max_args = 1,
     .flags = leave_flags,
     .run = members_command},
    {.name = "cluster replace",
     .group = CLI_GROUP_MEMBERS,
     .args = "OLD NEW [OPTIONS]",
     .summary = "Replace one node with another",
     .details = "Adds NEW, then removes OLD, as a single membership change.",
     .example = "erlmcp@node3 erlmcp@node4",
     .min_args = 2,
     .max_args = 2,
     .flags = replace_flags,
     .run = members_command},
    {.name = "cluster promote",
     .group = CLI_GROUP_MEMBERS,
     .args = "NODE [--no-wait]",
     .summary = "Promote a standby to voter",
     .example = "erlmcp@node4",
     .min_args = 1,
     .max_args = 1,
     .flags = change_flags,
     .run = members_command},
    {.name = "cluster demote",
     .group = CLI_GROUP_MEMBERS,
     .args = "NODE [--no-wait]",
     .summary = "Demote a voter to standby",
     .example = "erlmcp@node4",
     .min_args = 1,
     .max_args = 1,
     .flags = change_flags,
     .run = members_command},
    {.name = "cluster cancel",
     .group = CLI_GROUP_MEMBERS,
     .summary = "Cancel the membership change in progress",
     .details = "Completed steps are not undone.",
     .run = members_command},
    {.name = "cluster bootstrap",
     .group = CLI_GROUP_MEMBERS,
     .args = "--members NODE,NODE...",
     .summary = "Form a new cluster without waiting for all nodes",
     .details = "Never use it if a missing node already has a cluster, because it would create a "
                "second one. Start the new nodes with ERLMCP_JOIN=voter instead.",
     .example = "--members erlmcp@node1,erlmcp@node2",
     .flags = bootstrap_flags,
     .run = members_bootstrap_command},
    {.name = "backup",
     .group = CLI_GROUP_RECOVER,
     .args = "[verify | salvage | packs] FILE | fetch FILE NODE",
     .summary = "Write or verify a backup",
     .details = "The running node writes a consistent backup to a new FILE, so its user must be "
                "able to write there. With verify, checks "
                "FILE and shows a summary, or where it is corrupt. With fetch, saves a backup of "
                "another NODE on this host. With salvage, saves all of the local Raft log after a "
                "permanent loss of quorum. With packs, saves users' files beside FILE.",
     .example = "/var/lib/erlmcp/monday.backup",
     .min_args = 1,
     .max_args = 3,
     .flags = backup_flags,
     .run = backup_command},
    {.name = "restore",
     .group = CLI_GROUP_RECOVER,
     .args = "FILE [--packs DIRECTORY]... [--packs-only] [--dry-run]",
     .summary = "Create a new cluster from a backup",
     .details =
         "The local node must be stopped and its data directory empty, and no seed may run "
         "as a member of a cluster. FILE is verified first, and - means standard input. Root "
         "continues as the owner of the data directory.",
     .example = "monday.backup --dry-run",
     .min_args = 1,
     .max_args = 1,
     .flags = restore_flags,
     .run = restore_command},
    {.name = "cluster recover",
     .group = CLI_GROUP_RECOVER,
     .args = "[--yes]",
     .summary = "Recover from a permanent loss of quorum",
     .details =
         "Run this on a stopped node. It shows the data, the lost members and what would be kept.",
     .flags = recover_flags,
     .run = recover_command},
    {.name = "cluster readmit",
     .group = CLI_GROUP_RECOVER,
     .summary = "Readmit the local node after a log conflict",
     .details =
         "The node moves its log aside, without deleting it, and copies the state of the majority.",
     .run = members_command},
    {.name = "cluster resolve",
     .group = CLI_GROUP_RECOVER,
     .args = "NODE --keep THIS|THAT [--yes]",
     .summary = "Resolve a split brain",
     .details = "Shows how this cluster (THIS) and NODE's cluster (THAT) differ.",
     .example = "erlmcp@node3 --keep THIS",
     .min_args = 1,
     .max_args = 1,
     .flags = resolve_flags,
     .run = resolve_command},
    {.name = "version",
     .group = CLI_GROUP_GENERAL,
     .summary = "Print the version",
     .no_settings = true,
     .run = cli_cmd_version},
    {.name = "completion",
     .group = CLI_GROUP_GENERAL,
     .args = "bash|zsh",
     .summary = "Print a shell completion script",
     .example = "bash > /etc/bash_completion.d/erlmcp-admin",
     .min_args = 1,
     .max_args = 1,
     .no_settings = true,
     .run = cli_cmd_completion},
    {.name = "man",
     .group = CLI_GROUP_GENERAL,
     .summary = "Print the manual page in roff format",
     .example = "| man -l -",
     .no_settings = true,
     .run = cli_cmd_man},
    {.name = "help",
     .group = CLI_GROUP_GENERAL,
     .args = "[COMMAND | exit-codes]",
     .summary = "Describe a command, or list the exit codes",
     .example = "status",
     .max_args = 2,
     .no_settings = true,
     .run = cli_cmd_help},
    {0},
};

static const struct cli_exit_text exit_codes[] = {
    {0, "success; `cluster status`: the node is serving; doctor: all checks passed"},
    {1, "rejected or failed; `may-stop`: no; `cluster sync`: a member is behind; doctor: warnings; "
        "`cluster status`: another member's HTTP thread is stalled"},
    {2, "the node is unreachable; `cluster status`: the node is not serving; doctor: failures"},
    {CLI_USAGE, "usage error"},
    {CLI_CONFIG, "invalid configuration"},
};

static struct cli_command commands[COMMANDS_MAX];

static struct cli_help pages = {
    .program = "erlmcp-admin",
    .summary = "inspect and manage an erlmcp cluster",
    .description =
        "erlmcp-admin contacts the local node over its control socket and other nodes over Erlang "
        "distribution. Membership changes run one at a time. A change that would lose the quorum "
        "is rejected, with the vote counts. Changes continue in the background, even if the leader "
        "changes; --no-wait returns as soon as one has started. --dir DIR or ERLMCP_DIR selects "
        "the node whose settings are in DIR/erlmcp.env.",
    .commands = commands,
    .exit_codes = exit_codes,
    .n_exit_codes = ARRAY_LEN(exit_codes),
};

/* table may be NULL. */
static void add_commands(const struct cli_command *table)
{
	for (; table != NULL && table->name != NULL; table++) {
		assert(pages.n_commands < COMMANDS_MAX);
		commands[pages.n_commands++] = *table;
	}
}

int main(int argc, char **argv)
{
	struct cli c = {.program = "erlmcp-admin", .help = &pages};
	const struct feature *feature;

	json_abort_when_out_of_memory();
	if (argc > 0 && strcmp(argv[0], SANDBOX_LAUNCHER) == 0)
		sandbox_launcher_main(argv);
	if (argc == 2 && strcmp(argv[1], SANDBOX_PROBE_OPTION) == 0)
		sandbox_probe_main();
	node_register_features();
	add_commands(core_commands);
	for (size_t i = 0; (feature = feature_at(i)) != NULL; i++)
		add_commands(feature->commands);
	return cli_main(&c, argc, argv);
}
