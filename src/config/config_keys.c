/* The table of settings. To add one, add an entry here and a field to struct node_config. */
#include <stddef.h>

#include "config/config.h"
#include "store/limits.h"
#include "store/store.h"

#define FIELD(name) offsetof(struct node_config, name)

static const char *const log_levels[] = {"debug", "info", "notice", "warning", "error", NULL};
static const char *const log_formats[] = {"text", "json", NULL};
static const char *const join_modes[] = {"no", "standby", "voter", NULL};
static const char *const read_modes[] = {"confirmed", "lease", NULL};
static const char *const damage_policies[] = {"rejoin", "stop", NULL};

enum {
	PORT_MAX = 65535,
	DAY_MS = 24 * 3600 * 1000,
	KIBI = 1024,
	GIBI = 1024 * 1024 * 1024,
};

/* clang-format off */
const struct config_key config_keys[] = {
	{ .name = "node_name", .type = CONFIG_NODE, .offset = FIELD(node_name),
	  .env = "ERLMCP_NODE_NAME", .flag = "-name",
	  .help = "Name of this node, name@host, unique in the cluster. A host part with a dot is a "
	          "long name (-name), one without is a short name (-sname). Default: erlmcp@ and "
	          "this machine's name if that resolves, else erlmcp@127.0.0.1." },
	{ .name = "cookie", .type = CONFIG_STRING, .offset = FIELD(cookie), .max = CONFIG_COOKIE_MAX,
	  .env = "ERLANG_COOKIE", .flag = "-setcookie", .secret = true, .no_option = true,
	  .help = "The cluster's shared secret. Default: the content of ~/.erlang.cookie, which is "
	          "made with a random value and mode 0400 when it is missing. A blank or line end "
	          "at its end counts, and is warned about. Not on the command line, where every "
	          "user of the machine could read it." },
	{ .name = "seed_nodes", .type = CONFIG_NODES, .offset = FIELD(seeds),
	  .env = "ERLMCP_SEED_NODES",
	  .help = "Names of the expected members, separated by commas; this node itself may be "
	          "among them or not. The cluster is founded when all of them are present. Later "
	          "a node without data is admitted only by a cluster of which it expects a member "
	          "that is there. Default: none." },
	{ .name = "quorum_size", .type = CONFIG_INT, .offset = FIELD(quorum_size), .min = 1,
	  .max = MEMBERS_MAX, .default_value = "3", .env = "ERLMCP_QUORUM_SIZE", .unit = "nodes",
	  .help = "Total number of nodes in the cluster. A node serves only while it sees more than "
	          "half of this number, and more than half of the cluster's actual members: the "
	          "setting can only make it stricter. With neither seed_nodes nor quorum_size given, "
	          "a node is a cluster of its own." },
	{ .name = "shutdown_delay", .type = CONFIG_DURATION, .offset = FIELD(shutdown_delay_ms),
	  .min = 0, .max = DAY_MS, .default_value = "10", .env = "SHUTDOWN_DELAY",
	  .help = "How long a node stays fenced in a minority before it stops (force_shutdown)." },
	{ .name = "force_shutdown", .type = CONFIG_BOOL, .offset = FIELD(force_shutdown),
	  .default_value = "false", .env = "FORCE_SHUTDOWN",
	  .help = "true: a node fenced for longer than shutdown_delay stops, with exit code 76. "
	          "false: it goes on refusing work and only logs what it would do." },
	{ .name = "start_period", .type = CONFIG_DURATION, .offset = FIELD(start_period_ms), .min = 0,
	  .max = DAY_MS, .default_value = "60", .env = "ERLMCP_START_PERIOD",
	  .help = "The countdown to a minority's stop begins only after the node has served once, or "
	          "this long after its start: the first node to come up after a total outage must "
	          "not stop for being early." },
	{ .name = "standby_after", .type = CONFIG_DURATION, .offset = FIELD(standby_after_ms),
	  .min = 0, .max = DAY_MS, .default_value = "30", .env = "ERLMCP_STANDBY_AFTER",
	  .help = "A voter that no member has heard for this long is replaced by a standby, if there "
	          "is one: members without a vote, see `erlmcp-admin cluster join`. When it comes back "
	          "it is the standby. 30 s: longer than a process needs to start again, shorter than "
	          "most machines. 0: only an operator does this." },
	{ .name = "join", .type = CONFIG_ENUM, .offset = FIELD(join), .choices = join_modes,
	  .default_value = "no", .env = "ERLMCP_JOIN",
	  .help = "What a node without data does when it meets a cluster through seed_nodes. no: it "
	          "waits for `erlmcp-admin cluster join`. standby, voter: it asks to be admitted as "
	          "that, and never founds a cluster. A node that is a member does not look at it." },
	{ .name = "damaged_log", .type = CONFIG_ENUM, .offset = FIELD(damaged_log),
	  .choices = damage_policies, .default_value = "rejoin", .env = "ERLMCP_DAMAGED_LOG",
	  .help = "What a node does when its log, snapshot or state is damaged on disk. It never "
	          "votes from it. rejoin: it sets the damaged files aside in the data directory, "
	          "and waits to be admitted again by the others as a new incarnation; it founds "
	          "nothing. stop: exit code 74. A disk that fails, and a log that is missing, stop "
	          "it in any case, as does damage in a cluster of one." },
	{ .name = "data_dir", .type = CONFIG_STRING, .offset = FIELD(data_dir), .max = CONFIG_PATH_MAX,
	  .env = "ERLMCP_DATA_DIR",
	  .help = "Directory of everything that must survive a restart, and of the control socket. "
	          "One node each. Default: data/ in the release, else ./data." },
	{ .name = "log_dir", .type = CONFIG_STRING, .offset = FIELD(log_dir), .max = CONFIG_PATH_MAX,
	  .env = "ERLMCP_LOG_DIR",
	  .help = "Directory of erlmcp.log, written when the node runs detached (`erlmcp start`). "
	          "Default: log/ in the release, else ./log." },
	{ .name = "log_level", .type = CONFIG_ENUM, .offset = FIELD(log_level), .choices = log_levels,
	  .default_value = "info", .env = "ERLMCP_LOG_LEVEL",
	  .help = "The least important events that are logged." },
	{ .name = "log_format", .type = CONFIG_ENUM, .offset = FIELD(log_format), .choices = log_formats,
	  .default_value = "text", .env = "ERLMCP_LOG_FORMAT",
	  .help = "One line an event, for people (text) or for machines (json)." },
	{ .name = "log_file_size", .type = CONFIG_SIZE, .offset = FIELD(log_file_bytes),
	  .min = 64LL * KIBI, .max = GIBI, .default_value = "10M", .env = "ERLMCP_LOG_FILE_SIZE",
	  .help = "erlmcp.log is rotated before it grows beyond this size." },
	{ .name = "log_files", .type = CONFIG_INT, .offset = FIELD(log_files), .min = 1,
	  .max = LOG_FILES_MAX, .default_value = "5", .env = "ERLMCP_LOG_FILES", .unit = "files",
	  .help = "Rotated log files that are kept, besides the present one." },
	{ .name = "net_ticktime", .type = CONFIG_INT, .offset = FIELD(net_ticktime_s), .min = 1,
	  .max = 3600, .default_value = "60", .env = "ERLMCP_NET_TICKTIME", .kernel = "net_ticktime",
	  .unit = "seconds",
	  .help = "Real Erlang nodes and tools are found dead after this time (within 75 to 125 % of "
	          "it), as in Erlang. Members watch each other much faster: see detection_ms." },
	{ .name = "dist_interface", .type = CONFIG_ADDRESS, .offset = FIELD(dist_interface),
	  .default_value = "", .env = "ERLMCP_DIST_INTERFACE", .kernel = "inet_dist_use_interface",
	  .help = "Address on which other nodes are accepted, of IPv4 or IPv6: 172.28.0.1, fd00::1, or "
	          "as Erlang writes it, {172,28,0,1}. It must be "
	          "an address of this machine; any other one gives a warning and the node's own "
	          "address is used. Default: all addresses of both." },
	{ .name = "dist_listen_min", .type = CONFIG_INT, .offset = FIELD(dist_listen_min), .min = 1,
	  .max = PORT_MAX, .default_value = "9100", .env = "ERLMCP_DIST_LISTEN_MIN",
	  .kernel = "inet_dist_listen_min", .unit = "port",
	  .help = "First port to try for accepting other nodes." },
	{ .name = "dist_listen_max", .type = CONFIG_INT, .offset = FIELD(dist_listen_max), .min = 1,
	  .max = PORT_MAX, .default_value = "9105", .env = "ERLMCP_DIST_LISTEN_MAX",
	  .kernel = "inet_dist_listen_max", .unit = "port",
	  .help = "Last port to try for accepting other nodes." },
	{ .name = "client_port", .type = CONFIG_INT, .offset = FIELD(client_port), .min = 0,
	  .max = PORT_MAX, .default_value = "0", .env = "ERLMCP_CLIENT_PORT", .unit = "port",
	  .help = "Port of the client channel, for programs that keep sessions here over plain TCP "
	          "and prove the cookie (doc/protocol/client-channel.md). 0: none." },
	{ .name = "client_interface", .type = CONFIG_ADDRESS, .offset = FIELD(client_interface),
	  .default_value = "127.0.0.1", .env = "ERLMCP_CLIENT_INTERFACE",
	  .help = "Address of this machine on which the client channel listens, IPv4 or IPv6. \"::\": "
	          "all of both, 0.0.0.0: all of IPv4. What is sent on it is not encrypted." },
	{ .name = "http_port", .type = CONFIG_INT, .offset = FIELD(http_port), .min = 0,
	  .max = PORT_MAX, .default_value = "8080", .env = "ERLMCP_HTTP_PORT", .unit = "port",
	  .help = "Port of HTTP: /metrics, /livez, /readyz, /health. When it is in use the node goes "
	          "on without it and says so. 0: none." },
	{ .name = "http_interface", .type = CONFIG_ADDRESS, .offset = FIELD(http_interface),
	  .default_value = "", .env = "ERLMCP_HTTP_INTERFACE",
	  .help = "Address of this machine on which HTTP is spoken, IPv4 or IPv6. Default: all "
	          "addresses of both." },
	{ .name = "http_connections", .type = CONFIG_INT, .offset = FIELD(http_max_connections), .min = 1,
	  .max = 60000, .default_value = "10000", .env = "ERLMCP_HTTP_CONNECTIONS", .unit = "connections",
	  .help = "So many requests and event streams of clients are served at a time over HTTP; one "
	          "more is answered with 503. Probes and metrics have places beside these. All "
	          "together need as many descriptors, and 5,500 are for the rest of the node: with fewer "
	          "(ulimit -n) there are fewer places." },
	{ .name = "mcp_file", .type = CONFIG_STRING, .offset = FIELD(mcp_tools_file),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_MCP_FILE",
	  .help = "File with the tools, resources and prompts that MCP clients find at /mcp "
	          "(doc/reference/tools.md); the same on all members. A node does not start with a "
	          "file that it cannot read. Default: none." },
	{ .name = "mcp_config", .type = CONFIG_STRING, .offset = FIELD(mcp_servers_file),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_MCP_CONFIG",
	  .help = "File with the MCP servers that clients find at /mcp: \"mcpServers\", as desktop "
	          "clients have it (doc/gateway.md). A node does not start with a file that it "
	          "cannot read, and takes a changed one while it runs. Default: none." },
	{ .name = "mcp_skills", .type = CONFIG_STRING, .offset = FIELD(mcp_skills),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_MCP_SKILLS",
	  .help = "Folder with skills for MCP clients: each folder in it that has a SKILL.md is one "
	          "(doc/reference/tools.md). Read at the start; the same on all members. Default: "
	          "none." },
	{ .name = "mcp_open", .type = CONFIG_BOOL, .offset = FIELD(mcp_allow_anonymous), .default_value = "false",
	  .env = "ERLMCP_MCP_OPEN",
	  .help = "true: MCP clients on other hosts may come without a token. false: only those on "
	          "this host may, or with mcp_token whoever shows it." },
	{ .name = "mcp_operator", .type = CONFIG_BOOL, .offset = FIELD(mcp_admin_tools),
	  .default_value = "false", .env = "ERLMCP_MCP_OPERATOR",
	  .help = "true: MCP clients find tools that tell what an operator sees, and the runbooks "
	          "as a skill, for agents that follow them (doc/reference/tools.md). They change "
	          "nothing." },
	{ .name = "mcp_operator_changes", .type = CONFIG_BOOL, .offset = FIELD(mcp_admin_tools_write),
	  .default_value = "false", .env = "ERLMCP_MCP_OPERATOR_CHANGES",
	  .help = "true: MCP clients find tools that change the cluster as an operator does. Whoever "
	          "may call tools may call them too." },
	{ .name = "mcp_token", .type = CONFIG_STRING, .offset = FIELD(mcp_token),
	  .max = CONFIG_COOKIE_MAX, .env = "ERLMCP_MCP_TOKEN", .secret = true, .no_option = true,
	  .help = "Secret that every MCP client has to show, as \"Authorization: Bearer SECRET\". "
	          "HTTP is not encrypted here: put a proxy with TLS in front. Default: none." },
	{ .name = "mcp_hosts", .type = CONFIG_STRING, .offset = FIELD(mcp_allowed_hosts),
	  .max = CONFIG_PATH_MAX, .env = "ERLMCP_MCP_HOSTS",
	  .help = "Names of this service for MCP clients, separated by commas, without ports, and "
	          "addresses as in a URL, 10.0.0.1 or [fd00::1]: what "
	          "their headers Host and Origin may say beside localhost. With none, clients on "
	          "this host have to say localhost, and others anything. Default: none." },
	{ .name = "mcp_session_time", .type = CONFIG_DURATION, .offset = FIELD(mcp_session_idle_timeout_ms),
	  .min = 600000, .max = 30LL * DAY_MS, .default_value = "24h", .env = "ERLMCP_MCP_SESSION_TIME",
	  .help = "A session of an MCP client ends when nothing of it was used for so long: "
	          "longer than its longest call takes." },
	{ .name = "hung_after", .type = CONFIG_DURATION, .offset = FIELD(liveness_stall_timeout_ms), .min = 1000,
	  .max = DAY_MS, .default_value = "30", .env = "ERLMCP_HUNG_AFTER",
	  .help = "A node whose loop has stood still for so long answers /livez with 503, so that a "
	          "supervisor restarts it. /readyz is 503 at once. Reading a large state at the start "
	          "is not standing still." },
	{ .name = "metrics_network", .type = CONFIG_BOOL, .offset = FIELD(metrics_network),
	  .default_value = "true", .env = "ERLMCP_METRICS_NETWORK",
	  .help = "true: /metrics tells node_network_receive_errors_total from the kernel's own "
	          "counters. false: it does not, because a node exporter on this machine does." },
	{ .name = "epmd_port", .type = CONFIG_INT, .offset = FIELD(epmd_port), .min = 0,
	  .max = PORT_MAX, .default_value = "4369", .env = "ERL_EPMD_PORT", .unit = "port",
	  .help = "Port of EPMD, on this machine and on those of the other members. 0: none; "
	          "then all members have to listen on the same port (dist_listen_min)." },
	{ .name = "heartbeat_ms", .type = CONFIG_INT, .offset = FIELD(heartbeat_ms), .min = 5,
	  .max = 1000, .default_value = "25", .env = "ERLMCP_HEARTBEAT_MS", .unit = "milliseconds",
	  .help = "Period of heartbeats between members. At most a tenth of election_ms, so that TCP "
	          "recovers a lost one in time." },
	{ .name = "detection_ms", .type = CONFIG_INT, .offset = FIELD(detection_ms), .min = 50,
	  .max = 30000, .default_value = "250", .env = "ERLMCP_DETECTION_MS", .unit = "milliseconds",
	  .help = "A member not heard for this long is lost." },
	{ .name = "member_silence_ms", .type = CONFIG_INT, .offset = FIELD(peer_idle_timeout_ms),
	  .min = 200, .max = 60000, .default_value = "750", .env = "ERLMCP_MEMBER_SILENCE_MS",
	  .unit = "milliseconds",
	  .help = "A member's connection that was silent for this long is closed and dialled anew." },
	{ .name = "election_ms", .type = CONFIG_INT, .offset = FIELD(election_ms), .min = 50,
	  .max = 30000, .default_value = "250", .env = "ERLMCP_ELECTION_MS", .unit = "milliseconds",
	  .help = "Election timeout on a good network: a follower that hears no leader for a random "
	          "time between this and twice this stands for election." },
	{ .name = "election_max_ms", .type = CONFIG_INT, .offset = FIELD(election_max_ms), .min = 50,
	  .max = 60000, .default_value = "1000", .env = "ERLMCP_ELECTION_MAX_MS", .unit = "milliseconds",
	  .help = "Largest election timeout that adapting to a slow network may choose. Twice this is "
	          "the longest promise a member ever gives, and how long a restarted one abstains "
	          "from votes. Part of the cluster's settings at founding: the same on all members." },
	{ .name = "lease_guard_ms", .type = CONFIG_INT, .offset = FIELD(lease_guard_ms), .min = 0,
	  .max = 1000, .default_value = "10", .env = "ERLMCP_LEASE_GUARD_MS", .unit = "milliseconds",
	  .help = "Taken off every lease: a cut-off node is fenced at least this long before the "
	          "majority can take over." },
	{ .name = "request_timeout_ms", .type = CONFIG_INT, .offset = FIELD(request_timeout_ms),
	  .min = 100, .max = 60000, .default_value = "5000", .env = "ERLMCP_REQUEST_TIMEOUT_MS",
	  .unit = "milliseconds",
	  .help = "A request that the cluster has not confirmed after this time fails." },
	{ .name = "reads", .type = CONFIG_ENUM, .offset = FIELD(reads), .choices = read_modes,
	  .default_value = "confirmed", .env = "ERLMCP_READS",
	  .help = "confirmed: a majority confirms the leader for each batch of reads; no clock can "
	          "make a read stale. lease: the leader answers at once while its lease lasts, which "
	          "is faster and trusts the clocks and the hypervisor." },
	{ .name = "snapshot_threshold", .type = CONFIG_INT, .offset = FIELD(snapshot_threshold),
	  .min = 16, .max = 10000000, .default_value = "8192", .env = "ERLMCP_SNAPSHOT_THRESHOLD",
	  .unit = "entries", .help = "Log entries between snapshots of the replicated state." },
	{ .name = "snapshot_trailing", .type = CONFIG_INT, .offset = FIELD(snapshot_trailing),
	  .min = 1, .max = 10000000, .default_value = "4096", .env = "ERLMCP_SNAPSHOT_TRAILING",
	  .unit = "entries",
	  .help = "Log entries kept behind a snapshot, for members that are a little behind." },
	{ .name = "state_version_max", .type = CONFIG_INT, .offset = FIELD(state_version_max),
	  .min = 0, .max = 1000, .default_value = "0",
	  .env = "ERLMCP_STATE_VERSION_MAX", .unit = "version",
	  .help = "Newest version of the replicated state that this node takes; 0: the newest that "
	          "its release knows. The members raise "
	          "the cluster's by themselves to the newest that all of them take, and nothing "
	          "lowers it again. Hold it at the present one on all members before a rolling "
	          "upgrade, and the release before can take over again; without it there is no way "
	          "back. A node that takes less than the cluster's is refused." },
	{ .name = "audit_interval", .type = CONFIG_DURATION, .offset = FIELD(consistency_check_interval_ms),
	  .min = 0, .max = DAY_MS, .default_value = "300", .env = "ERLMCP_AUDIT_INTERVAL",
	  .help = "The leader has all members compare their states this often, and after each heal. "
	          "It costs one small log entry and a look at all of memory: often enough to find a "
	          "difference before it spreads, seldom enough to cost nothing. 0: only an operator "
	          "does this." },
	{ .name = "scrub_interval", .type = CONFIG_DURATION, .offset = FIELD(scrub_interval_ms),
	  .min = 0, .max = DAY_MS, .default_value = "60", .env = "ERLMCP_SCRUB_INTERVAL",
	  .help = "Each member counts its whole state anew in this time, a little at a time, and so "
	          "finds memory that changed by itself. 0: never." },
	{ .name = "session_bytes_max", .type = CONFIG_SIZE, .offset = FIELD(session_bytes_max),
	  .min = SESSION_BYTES_MIN, .max = SESSION_BYTES_MAX, .default_value = "32M",
	  .env = "ERLMCP_SESSION_BYTES_MAX",
	  .help = "What one session may have in the replicated state, keys and events "
	          "together. The default has room for twenty pictures of 1 MiB in Base64. The "
	          "leader's value is that of the whole cluster: the same on all members." },
	{ .name = "value_bytes_max", .type = CONFIG_SIZE, .offset = FIELD(value_bytes_max),
	  .min = INLINE_VALUE_MAX, .max = VALUE_BYTES_MAX, .default_value = "16M",
	  .env = "ERLMCP_VALUE_BYTES_MAX",
	  .help = "Longest single value or event in the "
	          "replicated state. The leader's value is that of the whole cluster: the same on "
	          "all members." },
	{ .name = "principal_sessions_max", .type = CONFIG_INT, .offset = FIELD(principal_sessions_max),
	  .min = 1, .max = SESSIONS_MAX, .default_value = "700000",
	  .env = "ERLMCP_PRINCIPAL_SESSIONS_MAX", .unit = "sessions",
	  .help = "Sessions that one principal may have, so that a client which makes them in a loop "
	          "leaves room for others; it is refused with 429. MCP clients without a token are "
	          "one principal together, and so are the requests that are kept for clients without "
	          "a session. Sessions that Erlang programs make without a principal are not counted "
	          "here. The leader's value is that of the whole cluster: the same on all members." },
};
/* clang-format on */

const size_t config_n_keys = sizeof config_keys / sizeof config_keys[0];

_Static_assert(sizeof config_keys / sizeof config_keys[0] <= CONFIG_KEYS_MAX,
               "CONFIG_KEYS_MAX is smaller than the table of keys");
