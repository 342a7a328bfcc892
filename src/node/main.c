/* Creates a node's components and runs its event loop.
 *
 * The startup order is: data directory and lock, identity (whose boot counter is incremented before
 * anything else), storage, replica, network, control socket. Shutdown runs in reverse order and is
 * asynchronous where libuv requires it; see node_stop() in stop.c. */
#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "config/settings.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/os/hang_watch.h"
#include "lib/os/host_limits.h"
#include "lib/os/lockfile.h"
#include "lib/os/path_io.h"
#include "node/changes.h"
#include "node/departures.h"
#include "node/diagnostics.h"
#include "node/feature/revisions/feature.h"
#include "node/http_endpoint.h"
#include "node/identity_file.h"
#include "node/loading.h"
#include "node/memory_budgets.h"
#include "node/metrics/node_metrics.h"
#include "node/node_internal.h"
#include "node/offline_recovery.h"
#include "node/sandbox_cluster.h"
#include "node/sandbox_options.h"
#include "node/start_check.h"
#include "replication/consensus/heap.h"
#include "replication/replica/core_clock.h"
#include "upstream/process/cgroup_tree.h"

/* Allocations above the first threshold use mmap() and are returned to the OS when freed. Without a
 * fixed value, the C library raises it after the first large evaluation and retains the memory of
 * later ones. Each heap keeps free memory up to the second threshold. With lower values, every
 * large MCP message would page-fault its buffers in again, which costs more than forwarding it. */
enum { MMAP_THRESHOLD_BYTES = 8 << 20, TRIM_THRESHOLD_BYTES = 16 << 20 };

/* Bounds on the bytes of commands between snapshots. The minimum is one log segment, the unit of
 * compaction. The maximum is what a node can replay in one second at startup. */
enum { SNAPSHOT_BYTES_MIN = 8 << 20, SNAPSHOT_BYTES_MAX = 128 << 20 };
/* The same maximum for a state that is so large that its snapshots are deferred. */
enum { LOG_BYTES_MAX = 1 << 30 };
/* Bytes of commands between commit checkpoints. Limits what a restarted node applies in one loop
 * iteration to about 100 ms of work. */
enum { COMMIT_CHECKPOINT_BYTES = 16 << 20 };

/* Size of libuv's thread pool. Only Raft storage may use it, because a hung disk blocks all of its
 * threads. Other work goes through lib/os/worker_pool.h. */
#define NODE_THREADS "8"

/* The most work that runs on worker threads at once: evaluations, plus one each for a backup, the
 * certificate reload, the data directory probe, the disk statistics and an audit search. Searches
 * of the users and keys, and the review of a change, are brief and take idle ones. */
enum { WORKER_THREADS = EVAL_JOBS_RUNNING_MAX + 5 };

static void ops_send(void *arg, const char *peer, enum traffic_class traffic, const uint8_t *bytes,
                     size_t len)
{
	static const enum net_priority classes[] = {[TRAFFIC_URGENT] = NET_URGENT,
	                                            [TRAFFIC_NORMAL] = NET_NORMAL,
	                                            [TRAFFIC_BULK] = NET_BULK};
	struct node *n = arg;

	/* Drop the message if it cannot be queued. All higher-level protocols retransmit. */
	if (net_send(n->net, peer, classes[traffic], bytes, len) != ST_OK)
		return;
}

static size_t ops_backlog(void *arg, const char *peer)
{
	const struct node *n = arg;

	return net_queued_bytes(n->net, peer, NET_NORMAL);
}

static void ops_maintain_link(void *arg, const char *peer, bool keep)
{
	struct node *n = arg;

	if (!keep)
		net_member_remove(n->net, peer);
	else if (net_member_add(n->net, peer) != ST_OK)
		log_line(n->log, LOG_WARNING, "Cannot maintain a connection to node '%s'", peer);
}

/* Remove the lost-disk marker once the node belongs to a cluster again. */
static void clear_lost_disk_marker(struct node *n, const struct identity *id)
{
	if (n->lost_disk && id->state != IDENTITY_EMPTY) {
		recovery_clear_disk_lost(n->config->data_dir);
		n->lost_disk = false;
	}
}

static void ops_load_progress(void *arg, uint64_t done, uint64_t total)
{
	loading_set_progress(arg, done, total);
}

static enum status ops_persist(void *arg, const struct identity *id)
{
	struct node *n = arg;
	enum status st = identity_file_store(&n->identity, id);

	if (st == ST_OK)
		clear_lost_disk_marker(n, id);
	return st;
}

static void ops_persist_async(void *arg, const struct identity *id)
{
	struct node *n = arg;

	identity_file_store_async(&n->identity, id);
}

static void ops_reset(void *arg, const char *reason)
{
	struct node *n = arg;

	log_line(n->log, LOG_ERROR,
	         "%s: this node will move its data aside and rejoin as a new incarnation", reason);
	n->reset = true;
	(void)snprintf(n->reset_reason, sizeof n->reset_reason, "%s", reason);
	node_stop(n, EXIT_STOPPED, reason);
}

/* Return how many bytes the log may grow between snapshots: one eighth of the disk, up to max.
 * Together with trailing entries, reserved space and two snapshots of that size, usage stays below
 * half of the disk. */
static uint64_t snapshot_interval_bytes(const char *data_dir, uint64_t max)
{
	struct statvfs disk;
	uint64_t bytes;

	if (statvfs(data_dir, &disk) != 0)
		return SNAPSHOT_BYTES_MAX;
	bytes = (uint64_t)disk.f_blocks * disk.f_frsize / 8;
	if (bytes < SNAPSHOT_BYTES_MIN)
		return SNAPSHOT_BYTES_MIN;
	return bytes < max ? bytes : max;
}

static struct core_config build_replica_config(const struct node_config *from,
                                               const struct log *log)
{
	const struct memory_budgets budgets = memory_budgets_derive(from, host_memory_limit());
	struct core_config to = {
	    .election_ms = from->election_ms,
	    .election_max_ms = from->election_max_ms * 2,
	    .heartbeat_ms = from->heartbeat_ms,
	    .snapshot_threshold = from->snapshot_threshold,
	    .snapshot_trailing = from->snapshot_trailing,
	    .snapshot_bytes = snapshot_interval_bytes(from->data_dir, SNAPSHOT_BYTES_MAX),
	    .log_budget = {.bytes = snapshot_interval_bytes(from->data_dir, LOG_BYTES_MAX),
	                   .with_store_bytes = budgets.raft_log + budgets.store},
	    .checkpoint_bytes = COMMIT_CHECKPOINT_BYTES,
	    .trace = log_enabled(log, LOG_DEBUG),
	    .request_timeout_us = (int64_t)from->request_timeout_ms * 1000,
	    .consistency_interval_us = from->consistency_check_interval_ms * 1000,
	    .scrub_period_us = from->scrub_interval_ms * 1000,
	    .limits = {.bytes = budgets.store,
	               .session_bytes = (uint64_t)from->session_bytes_max,
	               .value_bytes = (uint64_t)from->value_bytes_max,
	               .principal_sessions = from->principal_sessions_max,
	               .principal_bytes = from->principal_state_bytes_max > 0
	                                      ? (uint64_t)from->principal_state_bytes_max
	                                      : PRINCIPAL_BYTES_AUTO},
	};
	if (to.snapshot_bytes > budgets.raft_log)
		to.snapshot_bytes = budgets.raft_log;
	config_to_cluster_config(from, &to.cluster);
	to.cluster.lost_disk = recovery_is_disk_lost(from->data_dir);
	return to;
}

static bool make_directory(struct node *n, const char *path)
{
	if (mkdir(path, 0750) == 0 || errno == EEXIST)
		return true;
	log_line(n->log, LOG_ERROR,
	         "Cannot create directory %s: %s. Create it manually, or set ERLMCP_DATA_DIR to "
	         "another path",
	         path, strerror(errno));
	return false;
}

/* Load or create the identity, increment its boot counter and persist it. A peer that has seen a
 * higher counter can then detect a stale copy of the data directory. Logs the error and returns
 * false on failure. */
static bool load_identity(struct node *n, struct identity *id)
{
	AUTO_ERROR error = {0};
	enum status st = start_check_identity(n->config->data_dir, id, &error);

	if (st != ST_OK) {
		log_line(n->log, LOG_ERROR, "%s. %s", error.message, error.fix);
		return false;
	}
	if (id->raft_id == 0) {
		id->raft_id = node_random(NULL) | 1;
		id->promise_max_ms = n->config->election_max_ms * 2;
	}
	id->boot++;
	st = identity_file_init(&n->identity, n->config->data_dir);
	if (st == ST_OK)
		st = identity_file_store(&n->identity, id);
	if (st != ST_OK)
		log_line(n->log, LOG_ERROR, "The data directory %s cannot be written: %s",
		         n->config->data_dir, st == ST_IO ? strerror(errno) : status_text(st));
	return st == ST_OK;
}

static void on_storage_failed(void *arg, const char *reason)
{
	const struct core_event ev = {.type = CORE_EV_FATAL, .peer = "", .text = reason};
	struct node *n = arg;

	node_on_core_event(n, &ev);
	if (n->closed)
		node_abandon_storage();
}

/* Complete a recovery, restore or data reset that was interrupted by a crash. Returns false on
 * error. */
static bool finish_interrupted_recovery(struct node *n)
{
	char archive_name[ARCHIVE_NAME_MAX] = "";
	char reason[OFFLINE_ERRMSG_MAX] = "";
	enum status st = recovery_finish(n->config->data_dir, archive_name, reason);

	if (st == ST_OK)
		log_line(n->log, LOG_NOTICE,
		         "Completed an interrupted recovery of the data directory%s%s",
		         archive_name[0] == '\0' ? "" : "; the previous data is kept in ",
		         archive_name);
	else if (st != ST_NOT_FOUND)
		log_line(n->log, LOG_ERROR,
		         "Cannot complete an interrupted recovery of the data directory: %s",
		         reason);
	return st == ST_OK || st == ST_NOT_FOUND;
}

static bool open_replica(struct node *n)
{
	const struct core_config config = build_replica_config(n->config, n->log);
	const struct core_ops ops = {
	    .arg = n,
	    .now_us = node_now_us,
	    .wall_ms = node_wall_ms,
	    .random = node_random,
	    .send = ops_send,
	    .backlog = ops_backlog,
	    .persist = ops_persist,
	    .persist_async = ops_persist_async,
	    .reset = ops_reset,
	    .on_event = node_on_core_event,
	    .on_load_progress = ops_load_progress,
	    .maintain_link = ops_maintain_link,
	    .fill_report = node_build_report,
	};
	char raft_dir[CONFIG_PATH_MAX + 8];
	struct consensus_disks disks;
	struct identity id;
	struct parse_error fault;
	const char *reason;

	(void)snprintf(raft_dir, sizeof raft_dir, "%s/raft", n->config->data_dir);
	if (!make_directory(n, raft_dir) || !load_identity(n, &id))
		return false;
	if (storage_open(loop_uv(n->loop), raft_dir, &n->storage, &reason) != ST_OK) {
		log_line(n->log, LOG_ERROR, "Cannot open the Raft log directory %s: %s", raft_dir,
		         reason);
		return false;
	}
	n->lost_disk = config.cluster.lost_disk;
	storage_on_failure(n->storage, on_storage_failed, n);
	storage_on_written(n->storage, node_metrics_on_disk_write, n);
	storage_defer_writes(n->storage, true);
	disks.log = storage_io(n->storage);
	disks.chunks = storage_chunks(n->storage);
	if (core_new(&config, &ops, &id, &disks, &fault, &n->core) != ST_OK) {
		log_line(n->log, LOG_ERROR, "Invalid configuration: %s", fault.reason);
		return false;
	}
	if (state_new(n->core, node_random(NULL), &n->state) != ST_OK)
		return false;
	tables_init(&n->tables, n->state);
	return true;
}

/* Return true if the node may move its log aside and rejoin automatically. Only corruption
 * qualifies: an I/O error may recur, and a missing log may be on a disk that is not mounted yet. A
 * single node has no cluster to rejoin. */
static bool may_rejoin(const struct node *n, enum status st, bool had_log)
{
	return st == ST_CORRUPT && had_log && n->config->damaged_log == DAMAGED_REJOIN &&
	       n->config->n_expected > 1;
}

/* Without its data directory, a single node would start a new, empty cluster. */
static const char *load_failure_remedy(const struct node *n, enum status st)
{
	if (st != ST_CORRUPT)
		return "Fix the reported problem and restart the node";
	if (n->config->n_expected > 1)
		return "Move all of the data directory except homes aside to rejoin as a new "
		       "member";
	return "Keep the data directory, which may be the only copy. Put any missing file back, or "
	       "try `erlmcp-admin backup salvage FILE` before you restore an older backup";
}

static bool start_replica(struct node *n)
{
	char raft_dir[CONFIG_PATH_MAX + 8];
	const char *reason;
	enum status st;
	bool had_log;

	(void)snprintf(raft_dir, sizeof raft_dir, "%s/raft", n->config->data_dir);
	had_log = start_check_has_log(raft_dir);
	st = loading_run(n, &reason);
	if (st == ST_OK) {
		clear_lost_disk_marker(n, core_identity(n->core));
		return true;
	}
	/* The data is intact but too new or too old for this release, so leave it in place. */
	if (store_unsupported_version(core_store(n->core)) != 0) {
		node_log_unsupported_version(n);
		n->exit_code = EXIT_CONFIG;
		return false;
	}
	if (may_rejoin(n, st, had_log)) {
		log_line(n->log, LOG_ERROR,
		         "The log in %s is corrupted: %s. This node will move it aside and rejoin "
		         "as a new incarnation",
		         raft_dir, reason);
		n->reset = true;
		(void)snprintf(n->reset_reason, sizeof n->reset_reason, "%s", reason);
		return false;
	}
	if (st == ST_INVALID) {
		log_line(n->log, LOG_ERROR, "Cannot use the data directory %s: %s",
		         n->config->data_dir, reason);
		return false;
	}
	log_line(n->log, LOG_ERROR,
	         "The log in %s/raft cannot be loaded: %s (%s). Nothing was changed. %s",
	         n->config->data_dir, reason, status_text(st), load_failure_remedy(n, st));
	n->exit_code = EXIT_DISK;
	return false;
}

static bool open_control(struct node *n)
{
	const struct control_server_ops ops = {.arg = n, .on_request = node_on_control};
	char reason[LOG_LINE_MAX];

	if (control_server_open(loop_uv(n->loop), n->config->data_dir, &ops, &n->control, reason,
	                        sizeof reason) == ST_OK) {
		n->features.control = n->control;
		return true;
	}
	log_line(n->log, LOG_ERROR, "The control socket cannot be opened: %s", reason);
	return false;
}

static void on_loop_iteration(void *arg)
{
	struct node *n = arg;
	const int64_t start_us = node_now_us(NULL);
	enum status reason;

	hang_watch_progress();
	data_watch_tick(n, start_us);
	sandbox_cluster_tick(n, start_us);
	rollout_watch_tick(n, start_us);
	settings_watch_tick(n, start_us);
	record_keepers_tick(n, start_us);
	departures_tick(n, start_us);
	(void)core_run(n->core);
	/* Send before writing locally, so that the peers' disk writes overlap with ours. */
	net_flush(n->net);
	storage_submit(n->storage);
	node_metrics_on_iteration(n, start_us);
	node_record_peer_states(n, start_us);
	frontend_set_rejecting(n->frontend, core_rejects_requests(n->core, &reason));
	frontend_set_disk_hung(n->frontend, n->data_watch.disk_stalled);
	frontend_set_agreed_clock(n->frontend, core_agreed_wall_offset_us(n->core));
	frontend_replica_tick(n->frontend, n->metrics.due_us);
	revisions_cancel_abandoned(start_us);
}

static int64_t next_deadline_us(void *arg)
{
	const struct node *n = arg;

	return core_deadline_us(n->core);
}

static void on_signal(void *arg, int signum)
{
	node_record_change(arg, "stop", signum == SIGTERM ? "SIGTERM" : "SIGINT");
	node_stop(arg, EXIT_STOPPED, signum == SIGTERM ? "SIGTERM" : "SIGINT");
}

static bool open_node(struct node *n)
{
	if (loop_reserve_workers(n->loop, WORKER_THREADS) != ST_OK) {
		log_line(n->log, LOG_ERROR,
		         "Cannot start worker threads: out of memory or at the task limit. Check "
		         "TasksMax, pids.max and `ulimit -u`");
		return false;
	}
	if (!tls_watch_open(n) || !finish_interrupted_recovery(n) || !open_replica(n))
		return false;
	loading_prepare(n);
	if (!node_open_http(n) || !node_open_net(n) || !open_control(n) || !start_replica(n))
		return false;
	if (recorder_open(n->config->data_dir, &n->recorder) != ST_OK)
		log_line(n->log, LOG_WARNING,
		         "The flight recorder cannot be opened: incidents of this run "
		         "will not be recorded");
	record_keepers_init(n);
	diagnostics_announce_crash(n);
	diagnostics_announce_weak_cookie(n);
	node_init_api(n);
	node_record_offline_change(n);
	return loop_start(n->loop) == ST_OK;
}

static void node_free(struct node *n)
{
	departures_free(n);
	recorder_close(n->recorder);
	identity_file_close(&n->identity);
	free(n->decision);
	free(n->alarms);
	json_decref(n->catalog_status);
	frontend_free(n->frontend);
	node_close_mcp(n);
	state_free(n->state);
	core_free(n->core);
	storage_close(n->storage);
	net_free(n->net);
	tls_watch_close(n);
	control_server_free(n->control);
}

/* Move the node's data aside for inspection so that it restarts with an empty identity. The
 * lost-disk marker prevents it from bootstrapping a new cluster. Returns false on error. */
static bool move_data_aside(struct node *n)
{
	char name[ARCHIVE_NAME_MAX];
	struct recorder *r = NULL;

	if (recovery_mark_disk_lost(n->config->data_dir, n->reset_reason) != ST_OK ||
	    recovery_archive_data(n->config->data_dir, name) != ST_OK) {
		log_line(n->log, LOG_ERROR, "Cannot move the old data aside in %s: %s",
		         n->config->data_dir, strerror(errno));
		return false;
	}
	log_line(n->log, LOG_NOTICE, "This node's previous data is kept in %s/%s",
	         n->config->data_dir, name);
	if (recorder_open(n->config->data_dir, &r) != ST_OK)
		return true; /* not fatal; the event is just not recorded */
	recorder_begin(r, "set_aside", node_now_us(NULL), node_wall_ms(NULL));
	recorder_add_string(r, "why", n->reset_reason);
	recorder_add_string(r, "kept_in", name);
	recorder_end(r);
	recorder_close(r);
	return true;
}

static struct node *node_new(const struct node_config *config, struct log *log)
{
	struct node *n = xcalloc(1, sizeof *n);
	const struct loop_ops ops = {
	    .arg = n,
	    .on_iteration = on_loop_iteration,
	    .deadline_us = next_deadline_us,
	    .now_us = node_now_us,
	    .on_signal = on_signal,
	};

	if (loop_new(&ops, &n->loop) != ST_OK) {
		free(n);
		return NULL;
	}
	n->config = config;
	n->log = log;
	n->exit_code = EXIT_START;
	n->started_us = node_now_us(NULL);
	n->notifier = notify_open_from_environment(loop_uv(n->loop));
	n->disk.dir = config->data_dir;
	metrics_init(&n->metrics);
	eval_jobs_init(&n->jobs, n);
	return n;
}

/* Run the node until it stops and return its exit code. Sets *restart if its data was reset and it
 * must be started again. */
static int run_once(const struct node_config *config, bool http_required, struct log *log,
                    bool *restart)
{
	struct node *n = node_new(config, log);
	int code;

	*restart = false;
	if (n == NULL)
		return EXIT_START;
	n->http_required = http_required;
	settings_watch_init(n);
	if (open_node(n)) {
		n->running = true;
		n->exit_code = EXIT_STOPPED;
		node_log_start(n);
		notify_ready(n->notifier);
	} else {
		node_stop(n, n->exit_code, "startup failed");
	}
	loop_run(n->loop);
	hang_watch_leave();
	node_free(n);
	code = n->exit_code;
	if (n->reset)
		path_io_exit_on_hang(-1);
	*restart = n->reset && move_data_aside(n);
	loop_free(n->loop);
	free(n);
	return code;
}

int node_main(const struct node_config *config, bool http_required, struct log *log)
{
	char reason[LOG_LINE_MAX];
	int lock_fd;
	bool restart = true;
	int code = EXIT_START;

	(void)mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
	(void)mallopt(M_TRIM_THRESHOLD, TRIM_THRESHOLD_BYTES);
	heap_install_reserve();
	/* Other processes of this user cannot read the memory or environment of the node, or of
	 * the guard process that it forks. */
	if (sandbox_is_default(config))
		(void)prctl(PR_SET_DUMPABLE, 0L);
	(void)signal(SIGPIPE, SIG_IGN);
	(void)setenv("UV_THREADPOOL_SIZE", NODE_THREADS, 0);
	if (lockfile_acquire(config->data_dir, config->node_name, &lock_fd, reason,
	                     sizeof reason) != ST_OK) {
		log_line(log, LOG_ERROR, "%s", reason);
		return EXIT_START;
	}
	diagnostics_install(config, log);
	if (cgroup_tree_setup((uint64_t)config->upstream_memory_max))
		log_line(log, LOG_NOTICE,
		         "The kernel enforces the quotas of sandboxed upstreams in %s",
		         cgroup_tree_shares()->parent);
	while (restart)
		code = run_once(config, http_required, log, &restart);
	(void)close(lock_fd); /* releases the lock */
	return code;
}
