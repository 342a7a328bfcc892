/* bin/erlmcp-admin: inspects and manages the cluster through the local node.
 *
 * The tables here have the commands of the core. Features add theirs (node/feature/feature.h). */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/admin/doctor/doctor.h"
#include "cmd/admin/drain.h"
#include "cmd/admin/explain.h"
#include "cmd/admin/logs.h"
#include "cmd/admin/may_stop.h"
#include "cmd/admin/members.h"
#include "cmd/admin/metrics.h"
#include "cmd/admin/recover.h"
#include "cmd/admin/resolve.h"
#include "cmd/admin/sync.h"
#include "cmd/admin/timeline/timeline.h"
#include "cmd/admin/upstreams.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "node/cli/status.h"
#include "node/feature/feature.h"
#include "node/features.h"
#include "upstream/sandbox/probe.h"
#include "upstream/sandbox/sandbox.h"

enum {
	COMMANDS_MAX = 64,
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
		code = cli_status_print_cluster(&response.out, cli_use_color(stdout))
		           ? ADMIN_SERVING
		           : ADMIN_NOT_SERVING;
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
			(void)printf("\x1b[H\x1b[2J");
		(void)print_status(c, json);
		if (!json && !cli_use_color(stdout))
			(void)printf("\n");
		(void)nanosleep(&pause, NULL);
	}
	return ADMIN_SERVING;
}

static int show_cluster_status(struct cli *c, int argc, char **argv)
{
	const bool json = cli_has_flag(argc, argv, "--json");
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = cli_has_flag(argc, argv, "--watch") ? watch_status(c, json)
		                                           : print_status(c, json);
	config_close(&c->config);
	return code;
}

static const struct cli_subcommand core_subcommands[] = {
    {"cluster", "status", "[--json] [--watch]",
     "Show cluster health, members, quorum, reachability and disagreements between nodes.", 0, 0,
     show_cluster_status},
    {"cluster", "join", "NODE [--standby]",
     "Add NODE to the cluster. It becomes a voter once it has caught up. With --standby, it is "
     "promoted only if a voter is unreachable for longer than standby_after.",
     1, 1, members_command},
    {"cluster", "leave", "[NODE]",
     "Remove NODE (default: the local node) from the cluster and stop it.", 0, 1, members_command},
    {"cluster", "replace", "OLD NEW", "Add NEW, then remove OLD, as a single membership change.", 2,
     2, members_command},
    {"cluster", "promote", "NODE", "Promote a standby to voter.", 1, 1, members_command},
    {"cluster", "demote", "NODE", "Demote a voter to standby.", 1, 1, members_command},
    {"cluster", "transfer-leader", "NODE", "Transfer leadership to NODE.", 1, 1, members_command},
    {"cluster", "cancel", "",
     "Cancel the membership change in progress. Completed steps are not undone.", 0, 0,
     members_command},
    {"cluster", "readmit", "",
     "Readmit the local node after a log conflict has fenced it. It moves its log aside, without "
     "deleting it, and copies the state of the majority.",
     0, 0, members_command},
    {"cluster", "recover", "[--yes]",
     "Recover from permanent quorum loss. Run on a stopped node to show its data, the lost members "
     "and what would be kept. With --yes, create a new cluster from this node.",
     0, 0, recover_command},
    {"cluster", "resolve", "NODE --keep THIS|THAT [--yes]",
     "Resolve a split brain: show how this cluster (THIS) and NODE's cluster (THAT) differ. With "
     "--yes, members of the discarded cluster move their data aside.",
     2, 2, resolve_command},
    {"cluster", "bootstrap", "--members NODE,NODE...",
     "Bootstrap the cluster now with the listed nodes. They must be a majority of the expected "
     "members and include the local node.",
     1, 16, members_command},
    {"cluster", "sync", "[--full] [--watch] [--json]",
     "Show each member's replication and snapshot transfer progress. --full first compares all "
     "replicas and resyncs a divergent one. --watch runs until all are in sync.",
     0, 0, sync_command},
    {0},
};

static const char *const flags[] = {"--json", "--watch", MEMBERS_FLAGS, SYNC_FLAGS,
                                    "--yes",  "--keep",  "--help",      NULL};
static const char *const status_flags[] = {"--json", "--watch", NULL};
static const char *const may_stop_flags[] = {MAY_STOP_FLAGS, NULL};
static const char *const drain_flags[] = {DRAIN_FLAGS, NULL};
static const char *const metrics_flags[] = {METRICS_FLAGS, NULL};
static const char *const logs_flags[] = {LOGS_FLAGS, NULL};
static const char *const json_flags[] = {"--json", NULL};
static const char *const timeline_flags[] = {TIMELINE_FLAGS, NULL};
static const char *const restore_flags[] = {"--dry-run", NULL};

static const struct cli_command core_commands[] = {
    {"cluster", "COMMAND", "Inspect or change the cluster through the local node.", 0, 17, flags,
     true, cli_run_subcommand},
    {"status", "[--json] [--watch]", "Alias for `cluster status`.", 0, 0, status_flags, true,
     show_cluster_status},
    {"may-stop", "[NODE] [--wait SECONDS]",
     "Check whether the cluster would keep serving if NODE (default: the local node) stopped now. "
     "Prints yes or no, with the reason. --wait waits up to SECONDS for a yes.",
     0, 3, may_stop_flags, true, may_stop_command},
    {"drain", "[--no-wait | --cancel]",
     "Take the local node out of service without stopping it: fail /readyz, transfer leadership, "
     "move its upstream instances and wait up to drain_timeout for its calls. It keeps voting. "
     "--cancel returns it to service.",
     0, 0, drain_flags, true, drain_command},
    {"doctor", "[--json]",
     "Check configuration, disk, names, ports, peers, clocks and quorum, and suggest a fix for "
     "each problem. Exits with 0 if healthy, 1 on warnings and 2 on failures.",
     0, 0, json_flags, true, doctor_show},
    {"explain", "[NODE] [--json]",
     "Explain why NODE (default: the local node) is in its current state, with the rule that "
     "applies, the votes and the remedy.",
     0, 1, json_flags, true, explain_command},
    {"timeline", "[--since TIME] [--node NODE] [--json] [RECORDER...]",
     "List the recent events of all nodes in order, and each node's downtime. TIME is "
     "a duration or a time of day: 5m, 2h, 03:10 (default: 1h). If RECORDER files or directories "
     "are given, only those flight recorders are read.",
     0, 40, timeline_flags, true, timeline_show},
    {"upstreams", "[--json] | update UPSTREAM",
     "Show the upstream MCP servers of every node: state, clients, timings and errors. Exits with "
     "1 if any upstream is failing. With update, reinstall an npx or uvx package on every node.",
     0, 2, json_flags, true, upstreams_show},
    {"logs", "UPSTREAM [FILTER...] [--tail N] [--follow] [--json]",
     "Show the recent stderr, starts and exits of an upstream's processes on all nodes. FILTER is "
     "--node, --user, --pid or --since, followed by a value. Exits with 1 if a node did not "
     "respond.",
     1, 13, logs_flags, true, logs_show},
    {"backup", "[verify | salvage] FILE | fetch FILE NODE",
     "Have the running node write a consistent backup to a new FILE. With verify, check FILE and "
     "show a summary, or where it is corrupt. With fetch, save a backup of another NODE on this "
     "host. "
     "With salvage, save all of the local Raft log after a permanent loss of quorum.",
     1, 3, NULL, true, backup_command},
    {"restore", "FILE [--dry-run]",
     "Create a new single-node cluster from a backup. The local node must be stopped and its data "
     "directory empty. --dry-run only shows what would be done.",
     1, 1, restore_flags, true, restore_command},
    {"metrics", "[runbook | PATTERN]",
     "Show the running node's metrics: those of runbook RB-010 with their targets, or all whose "
     "name contains PATTERN. --reference describes each metric.",
     0, 1, metrics_flags, true, metrics_command},
    {0},
};

static const struct cli_command general_commands[] = {
    {"version", "", "Print the version.", 0, 0, NULL, false, cli_cmd_version},
    {"completion", "bash|zsh", "Print the shell completion script.", 1, 1, NULL, false,
     cli_cmd_completion},
    {"man", "", "Print the manual page in roff format.", 0, 0, NULL, false, cli_cmd_man},
    {"help", "", "Print this help.", 0, 0, NULL, false, cli_cmd_help},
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
static struct cli_subcommand subcommands[COMMANDS_MAX + 1];

static struct cli_help pages = {
    .program = "erlmcp-admin",
    .summary = "inspect and manage an erlmcp cluster",
    .description =
        "erlmcp-admin contacts the local node over its control socket and other nodes over Erlang "
        "distribution. Membership changes run one at a time. A change that would lose the quorum "
        "is rejected, with the vote counts. Changes continue in the background, even if the leader "
        "changes; --no-wait returns as soon as one has started.",
    .commands = commands,
    .subcommands = subcommands,
    .exit_codes = exit_codes,
    .n_exit_codes = sizeof exit_codes / sizeof exit_codes[0],
};

/* Either table may be NULL. */
static void add_commands(const struct cli_command *table, const struct cli_subcommand *subtable)
{
	static size_t n_subcommands;

	for (; table != NULL && table->name != NULL; table++) {
		assert(pages.n_commands < COMMANDS_MAX);
		commands[pages.n_commands++] = *table;
	}
	for (; subtable != NULL && subtable->name != NULL; subtable++) {
		assert(n_subcommands < COMMANDS_MAX);
		subcommands[n_subcommands++] = *subtable;
	}
}

int main(int argc, char **argv)
{
	struct cli c = {.program = "erlmcp-admin", .help = &pages};
	const struct feature *feature;

	if (argc > 0 && strcmp(argv[0], SANDBOX_LAUNCHER) == 0)
		sandbox_launcher_main(argv);
	if (argc == 2 && strcmp(argv[1], SANDBOX_PROBE_OPTION) == 0)
		sandbox_probe_main();
	node_register_features();
	add_commands(core_commands, core_subcommands);
	for (size_t i = 0; (feature = feature_at(i)) != NULL; i++)
		add_commands(feature->commands, feature->subcommands);
	add_commands(general_commands, NULL);
	return cli_main(&c, commands, pages.n_commands, argc, argv);
}
