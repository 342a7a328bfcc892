#include "node/loading.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/os/loop_thread.h"
#include "node/metrics/host_stats.h"
#include "node/node_internal.h"
#include "telemetry/metrics/metrics_render.h"

enum {
	OPEN_AFTER_TICKS = 3, /* most nodes have loaded by then, and nothing needs to be opened */
	NOTIFY_INTERVAL_US = 1000000, /* between status updates to the service manager */
	/* Stop extending the service manager's start timeout after this long without progress. */
	PROGRESS_TIMEOUT_S = 60,
	MB = 1000000,            /* decimal megabyte */
	CLIENT_EXIT_LOADING = 2, /* CLI exit code, the same as for an unreachable node */
};

struct loading {
	/* the thread reads its configuration and shares its control socket */
	struct node *node;
	struct loop_thread *thread;
	struct uv_loop_s *loop; /* of that thread */
	unsigned ticks;
	struct control_server *control; /* NULL if the socket could not be shared */
	struct sd_notifier *manager;    /* NULL if there is no service manager */
	int64_t last_notify_us;         /* time of the last service manager update */
	int64_t last_progress_us;       /* when loading last advanced */
	uint64_t loaded_bytes;          /* bytes loaded at that time */
};

static void on_control_closed(void *arg)
{
	(void)arg; /* freed after the thread exits */
}

static void format_progress(const struct node_load_progress *p, char *text, size_t size)
{
	const uint64_t total = atomic_load(&p->total);
	const uint64_t done = atomic_load(&p->done);

	if (total == 0)
		(void)snprintf(text, size, "reading the Raft log");
	else
		(void)snprintf(text, size, "%" PRIu64 " of %" PRIu64 " MB of state loaded",
		               done / MB, (total + MB - 1) / MB);
}

static void on_request(void *arg, uint64_t id, const char *command, const char *const *args,
                       size_t n_args)
{
	struct loading *l = arg;
	char progress_text[STATUS_REASON_MAX];
	char text[STATUS_REASON_MAX + NODE_NAME_MAX + 64];

	(void)args;
	(void)n_args;
	if (strcmp(command, "stop") == 0) {
		control_reply_text(l->control, id, 0, "ok\n", "");
		_exit(EXIT_STOPPED); /* nothing to clean up yet, as with a signal */
	}
	if (strcmp(command, "pid") == 0) {
		(void)snprintf(text, sizeof text, "%ld\n", (long)getpid());
		control_reply_text(l->control, id, 0, text, "");
		return;
	}
	format_progress(&l->node->progress, progress_text, sizeof progress_text);
	(void)snprintf(text, sizeof text, "%s is loading: %s; try again when it has finished\n",
	               l->node->config->node_name, progress_text);
	control_reply_text(l->control, id, CLIENT_EXIT_LOADING, "", text);
}

static enum status on_open(void *arg, struct uv_loop_s *loop)
{
	struct loading *l = arg;

	l->loop = loop;
	return ST_OK;
}

static void start_reporting(struct loading *l)
{
	const struct control_server_ops control = {.arg = l, .on_request = on_request};

	if (control_server_share(l->node->control, l->loop, &control, &l->control) != ST_OK)
		l->control = NULL;
	l->manager = notify_open_from_environment(l->loop);
}

static void on_tick(void *arg)
{
	struct loading *l = arg;
	const int64_t now_us = node_now_us(NULL);
	const uint64_t done = atomic_load(&l->node->progress.done);
	char progress_text[STATUS_REASON_MAX];
	char text[STATUS_REASON_MAX + 16];

	if (++l->ticks < OPEN_AFTER_TICKS)
		return;
	if (l->ticks == OPEN_AFTER_TICKS)
		start_reporting(l);
	if (done != l->loaded_bytes)
		l->last_progress_us = now_us;
	l->loaded_bytes = done;
	if (now_us - l->last_notify_us < NOTIFY_INTERVAL_US)
		return;
	l->last_notify_us = now_us;
	format_progress(&l->node->progress, progress_text, sizeof progress_text);
	(void)snprintf(text, sizeof text, "loading: %s", progress_text);
	if (now_us - l->last_progress_us < (int64_t)PROGRESS_TIMEOUT_S * 1000000)
		notify_starting(l->manager, text, (uint64_t)PROGRESS_TIMEOUT_S * 1000000);
	else
		notify_status(l->manager, text);
}

static bool drain(void *arg)
{
	const struct loading *l = arg;

	if (l->control == NULL)
		return true;
	control_server_stop_accepting(l->control);
	return control_server_client_count(l->control) == 0;
}

static void on_close(void *arg)
{
	struct loading *l = arg;

	if (l->control != NULL)
		control_server_close(l->control, on_control_closed, l);
	notify_close(l->manager);
	l->manager = NULL;
}

/* Start the thread that reports status during loading. Returns NULL if allocation or thread
 * creation fails. */
static struct loading *start_status_thread(struct node *n)
{
	struct loading *l = xcalloc(1, sizeof *l);
	const struct loop_thread_ops ops = {
	    .arg = l,
	    .open = on_open,
	    .on_tick = on_tick,
	    .drain = drain,
	    .close = on_close,
	};

	l->node = n;
	l->last_progress_us = node_now_us(NULL);
	if (loop_thread_start(loop_uv(n->loop), &ops, &l->thread) == ST_OK)
		return l;
	free(l);
	return NULL;
}

void loading_prepare(struct node *n)
{
	core_status(n->core, &n->progress.cluster, &n->sample.raft);
	n->progress.cluster.state = CLUSTER_SYNCING;
	n->progress.cluster_id = core_identity(n->core)->cluster_id;
}

void loading_set_progress(struct node *n, uint64_t loaded_bytes, uint64_t total_bytes)
{
	atomic_store(&n->progress.done, loaded_bytes);
	atomic_store(&n->progress.total, total_bytes);
}

/* Stop the status thread and free l, which may be NULL. The node's main loop takes over. A thread
 * that is stuck keeps its memory. */
static void stop_status_thread(struct loading *l)
{
	if (l == NULL || !loop_thread_stop(l->thread))
		return;
	control_server_free(l->control);
	free(l);
}

enum status loading_run(struct node *n, const char **error)
{
	const int64_t start_us = node_now_us(NULL);
	struct loading *l;
	enum status st;

	l = start_status_thread(n);
	st = core_start(n->core, error);
	stop_status_thread(l);
	n->load_us = node_now_us(NULL) - start_us;
	return st;
}

struct health_inputs loading_health(const struct node *n, struct cluster_status *cluster)
{
	*cluster = n->progress.cluster;
	format_progress(&n->progress, cluster->reason, sizeof cluster->reason);
	return (struct health_inputs){
	    .node = n->config->node_name,
	    .loading = true,
	    .uptime_ms = (node_now_us(NULL) - n->started_us) / 1000,
	    .cluster = cluster,
	};
}

void loading_metrics(const struct node *n, enum exposition_format format, struct buf *b)
{
	struct metrics_view *v = xmalloc(sizeof *v);
	struct metrics *empty = xmalloc(sizeof *empty);
	const struct node_load_progress *p = &n->progress;
	const uint64_t total = atomic_load(&p->total);

	metrics_init(empty);
	metrics_view_init(v, empty);
	v->node = n->config->node_name;
	v->state = p->cluster.state;
	if (p->cluster_id != 0)
		(void)snprintf(v->cluster_id, sizeof v->cluster_id, "%016" PRIx64, p->cluster_id);
	v->loading = 1;
	v->serving = 0;
	v->stopping = 0;
	v->draining = 0;
	v->draining_calls = 0;
	if (total > 0) {
		v->loading_size_bytes = (double)total;
		v->loading_read_bytes = (double)atomic_load(&p->done);
	}
	host_stats_collect_process(v, node_now_us(NULL), node_wall_ms(NULL));
	if (n->config->metrics_network)
		host_stats_collect_network(v);
	metrics_render(v, format, NULL, b);
	free(empty);
	free(v);
}
