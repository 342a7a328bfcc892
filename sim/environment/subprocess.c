/* Child processes of a simulated node, each of which runs an MCP server over stdio. Implements
 * lib/os/subprocess.h, its watchdog, lib/os/process_monitor.h and lib/os/host_limits.h. Processes
 * use no memory and their pipes never fill. */
#include "lib/os/subprocess.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/os/process_monitor.h"
#include "lib/os/subprocess_watchdog.h"
#include "lib/os/timer_queue.h"
#include "sim/checkers/check.h"
#include "sim/environment/delivery.h"
#include "sim/environment/homes.h"
#include "sim/environment/loop.h"
#include "sim/environment/process.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/mcp_server.h"
#include "upstream/sandbox/sandbox.h"

enum {
	PIPE_LATENCY_US = 30,
	STARTUP_MAX_US = 150000,
	REPORT_INTERVAL_MS = 250,
	FIRST_PID = 1 << 23, /* above the kernel's limit, so that no real process has such an ID */
};

struct subprocess_watchdog {
	struct node *node; /* NULL until it has a process to watch */
	int64_t heartbeat_us;
};

struct subprocess {
	struct queue link;
	struct node *node;
	struct sim_server *server;
	struct home_entry home; /* to open before it reads its input; the ID may be "" */
	struct server_output output;
	struct subprocess_ops ops;
	struct subprocess_watchdog *watchdog; /* NULL once the process has exited */
	bool kill_on_stall;
	bool released; /* no more callbacks may run */
	struct delivery_route to_child;
	struct delivery_route to_parent;
};

static const struct world *current_world; /* of the latest process, for lookups by ID */

/* --- lib/os/subprocess.h ---------------------------------------------------------------------- */

static void deliver_line(void *arg, const char *line)
{
	const struct subprocess *child = arg;

	if (!child->released)
		child->ops.on_stdout(child->ops.arg, line, strlen(line));
}

static void deliver_exit(void *arg, const char *text)
{
	struct subprocess *child = arg;

	(void)text;
	if (child->released)
		return;
	child->released = true;
	child->ops.on_exit(child->ops.arg,
	                   &(struct subprocess_result){.reason = SUBPROCESS_EXITED, .code = 1});
}

static void write_stdout(struct server_output *output, struct bytes_view message, bool is_response)
{
	struct subprocess *child = CONTAINER_OF(output, struct subprocess, output);

	(void)is_response;
	delivery_send(&child->to_parent, child->node->world->now_us + PIPE_LATENCY_US, deliver_line,
	              child, message);
}

static void read_stdin(void *arg, const char *line)
{
	struct subprocess *child = arg;

	if (child->server->stopped)
		return;
	if (child->home.id[0] != '\0' && child->server->home == NULL)
		child->server->home = sim_homes_open(child->node, &child->home);
	(void)sim_server_receive(child->server, line, &child->output);
}

static void exit_child(void *arg, const char *text)
{
	struct subprocess *child = arg;

	(void)text;
	if (child->server->stopped)
		return;
	sim_server_stop(child->server);
	child->watchdog = NULL;
	delivery_send(&child->to_parent, child->node->world->now_us + PIPE_LATENCY_US, deliver_exit,
	              child, DELIVERY_EMPTY);
}

/* Only the processes of cluster-wide upstreams are killed after a stall. */
static void check_for_running_copy(const struct subprocess *child)
{
	const unsigned upstream = child->server->upstream;

	QUEUE_EACH (struct subprocess, other, &child->node->world->upstreams->processes, link) {
		if (other->kill_on_stall && other->server->upstream == upstream &&
		    !other->server->stopped)
			check_second_process(child->node, other->node, upstream);
	}
}

/* Of the node's helpers, only the sweep has an effect, and none needs a process. */
static enum status run_helper(struct node *node, const struct subprocess_config *config,
                              struct bytes_view input, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	if (strcmp(config->argv[0], SANDBOX_LAUNCHER) == 0 && config->argv[1] == NULL)
		sim_homes_sweep(node, input);
	(void)snprintf(errmsg, SUBPROCESS_ERRMSG_MAX, "%s is not simulated", config->argv[0]);
	return ST_UNSUPPORTED;
}

enum status subprocess_start(struct uv_loop_s *loop, const struct subprocess_config *config,
                             const struct subprocess_ops *ops, struct bytes_view input,
                             struct subprocess **ret, char errmsg[SUBPROCESS_ERRMSG_MAX])
{
	struct world *w = loop->node->world;
	struct home_entry home = {0};
	struct subprocess *child;

	if (w->plan.homes)
		sim_homes_read_policy(config->env, &home);
	if (w->plan.homes && home.id[0] == '\0')
		return run_helper(loop->node, config, input, errmsg);
	child = calloc(1, sizeof *child);
	assert(child != NULL && input.len == 0);
	errmsg[0] = '\0';
	current_world = w;
	child->node = loop->node;
	child->home = home;
	/* The launcher's name precedes the server's. */
	child->server = sim_server_new(
	    loop->node, (unsigned)strtoul(config->argv[w->plan.homes ? 2 : 1], NULL, 10));
	child->output.write = write_stdout;
	child->ops = *ops;
	child->watchdog = config->watchdog;
	child->watchdog->node = loop->node;
	subprocess_watchdog_heartbeat(child->watchdog);
	child->kill_on_stall = config->kill_on_stall;
	child->to_parent = delivery_route_to(loop->node);
	child->to_child = (struct delivery_route){
	    .world = w,
	    .last_us = w->now_us + prng_range(&w->upstreams->random, 0, STARTUP_MAX_US)};
	if (child->kill_on_stall)
		check_for_running_copy(child);
	queue_push(&w->upstreams->processes, &child->link);
	*ret = child;
	return ST_OK;
}

void subprocess_write(struct subprocess *c, const void *input, size_t len)
{
	if (process_fault_point(c->node))
		delivery_send(&c->to_child, process_now(c->node) + PIPE_LATENCY_US, read_stdin, c,
		              (struct bytes_view){input, len});
}

size_t subprocess_input_queued(const struct subprocess *c)
{
	(void)c;
	return 0;
}

void subprocess_set_buffer_group(struct subprocess *c, uint8_t group)
{
	(void)c;
	(void)group;
}

pid_t subprocess_pid(const struct subprocess *c)
{
	return FIRST_PID + (pid_t)c->server->id;
}

bool subprocess_exists(pid_t pid)
{
	return !sim_server_find(current_world, (uint64_t)(pid - FIRST_PID))->stopped;
}

void subprocess_pause_output(struct subprocess *c, bool pause)
{
	(void)c; /* simulated servers do not flood */
	(void)pause;
}

void subprocess_kill(struct subprocess *c)
{
	c->released = true;
	exit_child(c, NULL);
}

/* The process reads its remaining input, and works until it exits or is killed. */
void subprocess_stop(struct subprocess *c)
{
	struct world *w = c->node->world;
	const int64_t grace_us = INT64_C(2000) * SUBPROCESS_GRACE_MS;

	c->released = true;
	delivery_send(&c->to_child, w->now_us + prng_range(&w->upstreams->random, 0, grace_us),
	              exit_child, c, DELIVERY_EMPTY);
}

/* --- lib/os/subprocess_watchdog.h ------------------------------------------------------------- */

enum status subprocess_watchdog_open(struct subprocess_watchdog **ret)
{
	*ret = calloc(1, sizeof **ret);
	assert(*ret != NULL);
	return ST_OK;
}

void subprocess_watchdog_close(struct subprocess_watchdog *watchdog)
{
	if (watchdog != NULL && watchdog->node != NULL) {
		QUEUE_EACH (struct subprocess, child, &watchdog->node->world->upstreams->processes,
		            link) {
			if (child->watchdog == watchdog)
				subprocess_kill(child);
		}
	}
	free(watchdog);
}

void subprocess_watchdog_heartbeat(struct subprocess_watchdog *watchdog)
{
	if (watchdog->node != NULL)
		watchdog->heartbeat_us = clock_read(watchdog->node, process_now(watchdog->node));
}

/* --- lib/os/process_monitor.h and lib/os/host_limits.h ---------------------------------------- */

struct process_monitor {
	struct timer_queue *timers;
	struct timer_queue_entry timer;
	process_monitor_cb *cb;
	void *arg;
	struct process_report report;
};

static void send_report(struct timer_queue_entry *timer)
{
	struct process_monitor *m = CONTAINER_OF(timer, struct process_monitor, timer);

	m->report.sequence++;
	m->cb(m->arg, &m->report); /* it sets the rate, which starts the timer again */
}

enum status process_monitor_open(struct uv_loop_s *loop, const struct host_limits *limits,
                                 const struct process_resources *quotas, process_monitor_cb *cb,
                                 void *arg, struct process_monitor **ret)
{
	struct process_monitor *m = malloc(sizeof *m);

	(void)quotas;
	assert(m != NULL);
	*m = (struct process_monitor){.timer.on_expire = send_report,
	                              .cb = cb,
	                              .arg = arg,
	                              .report.free_memory = limits->memory};
	queue_init(&m->timer.link);
	*ret = m;
	m->timers = timer_queue_open(loop, REPORT_INTERVAL_MS);
	return ST_OK;
}

void process_monitor_close(struct process_monitor *m)
{
	if (m != NULL)
		timer_queue_close(m->timers);
	free(m);
}

void process_monitor_set_rate(struct process_monitor *m, enum process_monitor_rate rate)
{
	if (rate != PROCESS_MONITOR_OFF && queue_empty(&m->timer.link))
		timer_queue_add(m->timers, &m->timer);
}

uint64_t process_monitor_next_sequence(struct process_monitor *m)
{
	return m->report.sequence + 1;
}

pid_t process_monitor_take_runaway(struct process_monitor *m, enum process_resource *ret_resource)
{
	(void)m;
	*ret_resource = RESOURCE_COUNT;
	return 0;
}

pid_t process_monitor_take_demoted(struct process_monitor *m)
{
	(void)m;
	return 0;
}

struct process_resources process_crowd_size(const struct process_resources *quotas)
{
	return *quotas;
}

bool process_group_demote(pid_t group)
{
	(void)group;
	return false;
}

struct process_tree process_report_find(const struct process_report *report, pid_t root)
{
	(void)report;
	(void)root;
	return (struct process_tree){.n = 0};
}

void process_tree_kill(const struct process_tree *tree)
{
	(void)tree;
}

/* With one CPU, concurrent starts wait in the start queue. */
void host_limits_read(const char *root, struct host_limits *ret)
{
	*ret = (struct host_limits){.memory = UINT64_C(64) << 30, .cpus = 1, .root = root};
}

/* --- Faults ---------------------------------------------------------------------------------- */

void sim_processes_crash(struct world *w, unsigned upstream)
{
	QUEUE_EACH (struct subprocess, child, &w->upstreams->processes, link) {
		if (child->server->upstream == upstream && prng_next(&w->upstreams->random) & 1)
			exit_child(child, NULL);
	}
}

void sim_processes_tick(struct world *w)
{
	QUEUE_EACH (struct subprocess, child, &w->upstreams->processes, link) {
		if (child->kill_on_stall && child->watchdog != NULL &&
		    clock_read(child->node, w->now_us) - child->watchdog->heartbeat_us >=
		        INT64_C(1000) * SUBPROCESS_WATCHDOG_STALL_MS)
			exit_child(child, NULL);
	}
}

void sim_processes_free(struct sim_upstreams *all)
{
	QUEUE_EACH (struct subprocess, subprocess, &all->processes, link)
		free(subprocess);
}
