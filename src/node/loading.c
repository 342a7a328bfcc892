#include "node/loading.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "metrics/metrics_render.h"
#include "node/host_stats.h"
#include "node/node_internal.h"
#include "os/startup_loop.h"

enum {
	TELL_US = 1000000, /* between status updates to the service manager */
	/* Stop extending the service manager's start timeout after this long without progress. */
	PATIENCE_S = 60,
	MB = 1000000,      /* decimal megabyte */
	ASKER_EXIT = 2,    /* CLI exit code, the same as for an unreachable node */
};

struct loading {
	/* the thread reads its configuration and shares its control socket */
	struct node *node;
	struct side *side;
	struct control *control; /* NULL if the socket could not be shared */
	struct notify *manager;  /* NULL if there is no service manager */
	int64_t told_us;         /* time of the last service manager update */
	int64_t moved_us;        /* when loading last advanced */
	uint64_t seen;           /* bytes loaded at that time */
};

static void closed(void *arg)
{
	(void)arg; /* freed after the thread exits */
}

static void say(const struct progress *p, char *text, size_t size)
{
	const uint64_t all = atomic_load(&p->all);
	const uint64_t done = atomic_load(&p->done);

	if (all == 0)
		(void)snprintf(text, size, "the log is read");
	else
		(void)snprintf(text, size, "%" PRIu64 " of %" PRIu64 " MB of the state are read",
		               done / MB, (all + MB - 1) / MB);
}

static void on_request(void *arg, uint64_t id, const char *verb, const char *const *args,
                       size_t n_args)
{
	struct loading *l = arg;
	char what[STATUS_WHY_MAX];
	char text[STATUS_WHY_MAX + NODE_NAME_MAX + 64];

	(void)args;
	(void)n_args;
	if (strcmp(verb, "stop") == 0) {
		control_reply_text(l->control, id, 0, "ok\n", "");
		_exit(EXIT_STOPPED); /* nothing to clean up yet, as with a signal */
	}
	if (strcmp(verb, "pid") == 0) {
		(void)snprintf(text, sizeof text, "%ld\n", (long)getpid());
		control_reply_text(l->control, id, 0, text, "");
		return;
	}
	say(&l->node->progress, what, sizeof what);
	(void)snprintf(text, sizeof text, "%s is loading: %s; ask again when that is done\n",
	               l->node->config->node_name, what);
	control_reply_text(l->control, id, ASKER_EXIT, "", text);
}

static void on_open(void *arg, struct uv_loop_s *loop)
{
	struct loading *l = arg;
	const struct control_ops control = {.arg = l, .request = on_request};

	if (control_share(l->node->control, loop, &control, &l->control) != ST_OK)
		l->control = NULL;
	l->manager = notify_open_from_environment(loop);
}

static void on_tick(void *arg)
{
	struct loading *l = arg;
	const int64_t now_us = node_now_us(NULL);
	const uint64_t done = atomic_load(&l->node->progress.done);
	char what[STATUS_WHY_MAX];
	char text[STATUS_WHY_MAX + 16];

	if (done != l->seen)
		l->moved_us = now_us;
	l->seen = done;
	if (now_us - l->told_us < TELL_US)
		return;
	l->told_us = now_us;
	say(&l->node->progress, what, sizeof what);
	(void)snprintf(text, sizeof text, "loading: %s", what);
	if (now_us - l->moved_us < (int64_t)PATIENCE_S * 1000000)
		notify_starting(l->manager, text, (uint64_t)PATIENCE_S * 1000000);
	else
		notify_status(l->manager, text);
}

static void on_leave(void *arg)
{
	struct loading *l = arg;

	if (l->control != NULL)
		control_leave(l->control);
}

static bool is_empty(void *arg)
{
	const struct loading *l = arg;

	return l->control == NULL || control_clients(l->control) == 0;
}

static void on_close(void *arg)
{
	struct loading *l = arg;

	if (l->control != NULL)
		control_close(l->control, closed, l);
	notify_close(l->manager);
	l->manager = NULL;
}

/* Start the thread that reports status during loading. Returns NULL if allocation or thread
 * creation fails. */
static struct loading *begin(struct node *n)
{
	struct loading *l = calloc(1, sizeof *l);
	const struct side_ops ops = {
	    .arg = l,
	    .open = on_open,
	    .tick = on_tick,
	    .leave = on_leave,
	    .is_empty = is_empty,
	    .close = on_close,
	};

	if (l == NULL)
		return NULL;
	l->node = n;
	l->moved_us = node_now_us(NULL);
	if (side_start(&ops, &l->side) == ST_OK)
		return l;
	free(l);
	return NULL;
}

void loading_prepare(struct node *n)
{
	core_status(n->core, &n->progress.cluster, &n->seen.raft);
	n->progress.cluster.state = CLUSTER_SYNCING;
	n->progress.cluster_id = core_identity(n->core)->cluster_id;
}

void loading_progress(struct node *n, uint64_t done, uint64_t all)
{
	atomic_store(&n->progress.done, done);
	atomic_store(&n->progress.all, all);
}

/* Stop the status thread and free l, which may be NULL. The node's main loop takes over. */
static void end(struct loading *l)
{
	if (l == NULL)
		return;
	side_end(l->side);
	control_free(l->control);
	free(l);
}

enum status loading_run(struct node *n, const char **why)
{
	const int64_t began_us = node_now_us(NULL);
	struct loading *l;
	enum status st;

	l = begin(n);
	st = core_start(n->core, why);
	end(l);
	n->load_us = node_now_us(NULL) - began_us;
	return st;
}

struct health_view loading_health(const struct node *n, struct cluster_status *cluster)
{
	*cluster = n->progress.cluster;
	say(&n->progress, cluster->why, sizeof cluster->why);
	return (struct health_view){
	    .node = n->config->node_name,
	    .loading = true,
	    .uptime_ms = (node_now_us(NULL) - n->started_us) / 1000,
	    .cluster = cluster,
	};
}

void loading_metrics(const struct node *n, enum exposition_format format, struct buf *b)
{
	struct metrics_view *v = malloc(sizeof *v);
	struct metrics *none = malloc(sizeof *none);
	const struct progress *p = &n->progress;
	const uint64_t all = atomic_load(&p->all);

	if (v == NULL || none == NULL) {
		b->st = ST_NOMEM;
		goto out;
	}
	metrics_init(none);
	metrics_view_init(v, none);
	v->node = n->config->node_name;
	v->state = p->cluster.state;
	if (p->cluster_id != 0)
		(void)snprintf(v->cluster_id, sizeof v->cluster_id, "%016" PRIx64, p->cluster_id);
	v->loading = 1;
	v->serving = 0;
	v->stopping = 0;
	if (all > 0) {
		v->loading_wanted_bytes = (double)all;
		v->loading_read_bytes = (double)atomic_load(&p->done);
	}
	host_process(v, node_now_us(NULL), node_wall_ms(NULL));
	if (n->config->metrics_network)
		host_network(v);
	metrics_render(v, format, NULL, b);
out:
	free(none);
	free(v);
}
