/* bin/erlmcp-admin: inspects and manages the cluster through the local node.
 *
 * Commands and subcommands are defined in tables. To add one, add a row and a handler. */
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "cli/help.h"
#include "cli/status.h"
#include "cmd/admin/doctor/doctor.h"
#include "cmd/admin/explain.h"
#include "cmd/admin/may_stop.h"
#include "cmd/admin/members.h"
#include "cmd/admin/metrics.h"
#include "cmd/admin/recover.h"
#include "cmd/admin/resolve.h"
#include "cmd/admin/sync.h"
#include "cmd/admin/timeline/timeline.h"
#include "cmd/admin/upstreams.h"
#include "cmd/admin/whatif.h"

enum {
	REQUEST_TIMEOUT_MS = 5000,
	WATCH_INTERVAL_MS = 1000, /* refresh interval of --watch */
};

/* Exit codes of `cluster status`. Health checks and runbook RB-008 depend on them. */
enum { ADMIN_SERVING = 0, ADMIN_PEER_STALLED = 1, ADMIN_NOT_SERVING = 2 };

struct subcommand {
	const char *parent;
	const char *name;
	const char *args;
	const char *help;
	int min_args; /* number of positional arguments */
	int max_args;
	int (*run)(struct cli *c, int argc, char **argv);
};

static int print_status(struct cli *c, bool json)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, REQUEST_TIMEOUT_MS};
	struct control_result response;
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
	buf_close(&response.out);
	buf_close(&response.err);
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

static int cluster_status(struct cli *c, int argc, char **argv)
{
	const bool json = cli_has_flag(argc, argv, "--json");
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = cli_has_flag(argc, argv, "--watch") ? watch_status(c, json)
		                                           : print_status(c, json);
	config_close(&c->config);
	return code;
}

static const struct subcommand subcommands[] = {
    {"cluster", "status", "[--json] [--watch]",
     "Verdict, members, quorum, reachability, disagreements.", 0, 0, cluster_status},
    {"cluster", "join", "NODE [--standby]",
     "NODE becomes a member: it learns everything first, then votes. --standby: it never\n"
     "      votes, unless a voter stays away for longer than standby_after.",
     1, 1, members_command},
    {"cluster", "leave", "[NODE]", "NODE (default: this one) is removed, and stops.", 0, 1,
     members_command},
    {"cluster", "replace", "OLD NEW", "NEW joins, then OLD is removed: one change.", 2, 2,
     members_command},
    {"cluster", "promote", "NODE", "A standby becomes a voter.", 1, 1, members_command},
    {"cluster", "demote", "NODE", "A voter becomes a standby.", 1, 1, members_command},
    {"cluster", "transfer-leader", "NODE", "NODE leads.", 1, 1, members_command},
    {"cluster", "cancel", "", "The change of the members under way ends where it stands.", 0, 0,
     members_command},
    {"cluster", "recover", "[--yes]",
     "For a majority that is lost for good: on the data directory of a stopped node, show what\n"
     "      is here, who is lost and what would be kept. --yes: make this node a new cluster.",
     0, 0, recover_command},
    {"cluster", "resolve", "NODE --keep THIS|THAT [--yes]",
     "NODE is of another cluster, once the same: show what differs between both. --yes: the\n"
     "      members of the one that is not kept set their data aside.",
     2, 2, resolve_command},
    {"cluster", "found", "--members NODE,NODE...",
     "Found now with these of the expected members: more than half, this one among them.", 1, 16,
     members_command},
    {"cluster", "sync", "[--full] [--watch] [--json]",
     "How far each member is, and the progress of transfers. --full: compare all states first,\n"
     "      and replace one that differs. --watch: until all are in step.",
     0, 0, sync_command},
};

enum { N_SUBCOMMANDS = sizeof subcommands / sizeof subcommands[0] };

/* Print the usage of the named subcommand, or of all subcommands if name is NULL or unknown.
 * Returns CLI_USAGE. */
static int print_usage(const char *parent, const char *name)
{
	bool known = false;

	for (size_t i = 0; i < N_SUBCOMMANDS && name != NULL; i++)
		known |= strcmp(subcommands[i].name, name) == 0;
	if (known)
		(void)fprintf(stderr, "usage:\n");
	else if (name != NULL)
		(void)fprintf(stderr, "erlmcp-admin: there is no command \"%s %s\"; there are:\n",
		              parent, name);
	else
		(void)fprintf(stderr, "erlmcp-admin: \"%s\" needs a command:\n", parent);
	for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
		if (strcmp(subcommands[i].parent, parent) == 0 &&
		    (!known || strcmp(subcommands[i].name, name) == 0))
			(void)fprintf(stderr, "  erlmcp-admin %s %s %s\n", subcommands[i].parent,
			              subcommands[i].name, subcommands[i].args);
	}
	return CLI_USAGE;
}

/* Handle `cluster [COMMAND] --help`. */
static int cluster_help(int argc, char **argv)
{
	for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
		char heading[64];
		bool selected = argc == 1; /* --help alone lists all subcommands */

		for (int k = 0; k < argc; k++)
			selected |= strcmp(argv[k], subcommands[i].name) == 0;
		(void)snprintf(heading, sizeof heading, "%s %s", subcommands[i].parent,
		               subcommands[i].name);
		if (selected)
			cli_print_command_help(heading, subcommands[i].args, subcommands[i].help);
	}
	return CLI_OK;
}

static int cluster_command(struct cli *c, int argc, char **argv)
{
	int n_args = -1; /* the subcommand name is not counted */

	if (cli_has_flag(argc, argv, "--help"))
		return cluster_help(argc, argv);
	/* Move the subcommand name to argv[0], since flags may precede it. */
	for (int i = 0; i < argc; i++) {
		char *arg = argv[i];

		if (strncmp(arg, "--", 2) == 0)
			continue;
		if (++n_args == 0) {
			argv[i] = argv[0];
			argv[0] = arg;
		}
	}
	for (size_t i = 0; i < N_SUBCOMMANDS; i++) {
		if (strcmp(subcommands[i].parent, "cluster") == 0 && n_args >= 0 &&
		    strcmp(argv[0], subcommands[i].name) == 0 &&
		    n_args >= subcommands[i].min_args && n_args <= subcommands[i].max_args)
			return subcommands[i].run(c, argc, argv);
	}
	return print_usage("cluster", n_args >= 0 ? argv[0] : NULL);
}

static const char *const flags[] = {"--json", "--watch", MEMBERS_FLAGS, SYNC_FLAGS,
                                    "--yes",  "--keep",  "--help",      NULL};
static const char *const status_flags[] = {"--json", "--watch", NULL};
static const char *const may_stop_flags[] = {MAY_STOP_FLAGS, NULL};
static const char *const metrics_flags[] = {METRICS_FLAGS, NULL};
static const char *const json_flags[] = {"--json", NULL};
static const char *const timeline_flags[] = {TIMELINE_FLAGS, NULL};
static const char *const restore_flags[] = {"--dry-run", NULL};

static const struct cli_command commands[] = {
    {"cluster", "COMMAND", "About the cluster, as this host's node sees it.", 0, 17, flags, true,
     cluster_command},
    {"status", "[--json] [--watch]", "The same as `cluster status`.", 0, 0, status_flags, true,
     cluster_status},
    {"may-stop", "[NODE] [--wait SECONDS]",
     "May NODE (default: this one) be stopped now, and the cluster serves on? yes or no, with the\n"
     "                               reason. --wait: until it may, so long at most.",
     0, 3, may_stop_flags, true, may_stop_command},
    {"doctor", "[--json]",
     "Examine configuration, disk, names, ports, peers, clocks and quorum; a remedy for each\n"
     "                               fault. Exit code 0: all well, 1: warnings, 2: failures.",
     0, 0, json_flags, true, doctor_show},
    {"explain", "[NODE] [--json]",
     "Why this host's node, or NODE, is in its state: the rule, the votes, the remedy.", 0, 1,
     json_flags, true, explain_command},
    {"timeline", "[--since TIME] [--node NODE] [--all|--json|--html FILE] [RECORDER...]",
     "What went wrong, a sentence each time; --all: what all nodes saw, as one story in the\n"
     "                               order of cause and effect. TIME: 5m, 2h, 03:10 (default: "
     "1h).\n"
     "                               RECORDER: a flight recorder's file, or its\n"
     "                               directory: only these are read.",
     0, 40, timeline_flags, true, timeline_show},
    {"upstreams", "[--json]",
     "How the MCP servers behind every node are: state, clients, times, what failed. Exit code\n"
     "                               1: one does not work.",
     0, 0, json_flags, true, upstreams_show},
    {"whatif", "CUT [--json]",
     "Who would survive a cut, and why. CUT: \"a,b|c\" two sides (* for all others), \"a>b\"\n"
     "                               one way, \"-c\" a death; several with spaces between.",
     1, 16, json_flags, true, whatif_show},
    {"backup", "[verify] FILE",
     "The whole state at one index into a new file, written by the running node. verify: read\n"
     "                               FILE and say what is in it, or what is wrong and where.",
     1, 2, NULL, true, backup_command},
    {"restore", "FILE [--dry-run]",
     "Make a new cluster, with this stopped and empty node as its only member, out of a\n"
     "                               backup. --dry-run: only say what would be done.",
     1, 1, restore_flags, true, restore_command},
    {"metrics", "[runbook | PATTERN]",
     "The running node's metrics: those of RB-010 with their targets, or all whose name holds\n"
     "                               PATTERN. --reference: what each of them means.",
     0, 1, metrics_flags, true, metrics_command},
    {"version", "", "The version of this program.", 0, 0, NULL, false, cli_cmd_version},
    {"completion", "bash|zsh", "The script that completes this program's words.", 1, 1, NULL, false,
     cli_cmd_completion},
    {"man", "", "This program's manual page, as roff.", 0, 0, NULL, false, cli_cmd_man},
    {"help", "", "This text.", 0, 0, NULL, false, cli_cmd_help},
};

static bool get_subcommand(size_t i, struct cli_subcommand *ret)
{
	if (i >= N_SUBCOMMANDS)
		return false;
	*ret = (struct cli_subcommand){subcommands[i].parent, subcommands[i].name,
	                               subcommands[i].args, subcommands[i].help};
	return true;
}

static const struct cli_exit_text exit_codes[] = {
    {0, "done; `cluster status`: the node serves; doctor: all is well"},
    {1,
     "refused, or it failed; `may-stop`: no; `cluster sync`: somebody is behind; doctor: warnings; "
     "`cluster status`: another member's HTTP thread is stalled"},
    {2, "nobody can be asked; `cluster status`: the node does not serve; doctor: failures"},
    {CLI_USAGE, "wrong usage"},
    {CLI_CONFIG, "the configuration is wrong"},
};

static const struct cli_help pages = {
    .program = "erlmcp-admin",
    .summary = "looks at an erlmcp cluster, and changes it",
    .description =
        "It asks this host's node over its control socket, and others over the distribution. "
        "Changes of the members are one at a time, and refused, with the arithmetic, when "
        "they would stop the cluster. They go on by themselves, whoever leads; --no-wait "
        "returns when one has begun.",
    .commands = commands,
    .n_commands = sizeof commands / sizeof commands[0],
    .get_subcommand = get_subcommand,
    .exit_codes = exit_codes,
    .n_exit_codes = sizeof exit_codes / sizeof exit_codes[0],
};

int main(int argc, char **argv)
{
	struct cli c = {.program = "erlmcp-admin", .help = &pages};

	return cli_main(&c, commands, sizeof commands / sizeof commands[0], argc, argv);
}
