/* Graceful shutdown: finish pending requests, transfer leadership, then close all components in
 * reverse order of opening. A second stop request or a timeout closes them immediately. */
#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/node_internal.h"

enum {
	CLOSE_TIMEOUT_S = 2,        /* a healthy backend closes in milliseconds */
	TRANSFER_TIMEOUT_MS = 1000, /* longer than a transfer between healthy members takes */
	DRAIN_POLL_MS = 10,         /* interval between checks for running evaluations */
	DRAIN_POLLS_MAX = 50, /* lets `erlmcp eval "init:stop()."` reply, but bounds the wait */
};

static void on_closed_noop(void *arg)
{
	(void)arg; /* memory is released after the loop has ended */
}

/* SIGALRM handler. After a failed write, closing libraft's backend hangs forever. Exiting without
 * it loses nothing, because no request has been acknowledged since the failure. */
static void on_close_timeout(int signum)
{
	(void)signum;
	_exit(EXIT_DISK);
}

/* This is as safe as a crash: acknowledged writes are on disk, and the watchdog process stops the
 * upstreams. A node that meant to restart in place reports failure so that it is restarted. */
static void exit_without_cleanup(const struct node *n)
{
	log_line(n->log, LOG_ERROR, "The HTTP thread did not stop; exiting without waiting for it");
	_exit(n->reset ? EXIT_FAILURE : n->exit_code);
}

static void close_all(struct node *n)
{
	if (n->closed)
		return;
	n->closed = true;
	n->api.closed = true;
	if (n->exit_code == EXIT_DISK) {
		(void)signal(SIGALRM, on_close_timeout);
		(void)alarm(CLOSE_TIMEOUT_S);
	}
	loop_close(n->loop);
	notify_close(n->notifier);
	n->notifier = NULL;
	if (n->storage != NULL)
		storage_defer_writes(n->storage, false); /* no later iteration will submit writes */
	if (n->core != NULL)
		core_close(n->core, on_closed_noop, n);
	(void)eval_jobs_close(&n->jobs);
	if (n->control != NULL)
		control_server_close(n->control, on_closed_noop, n);
	if (n->clients != NULL)
		channel_server_close(n->clients, on_closed_noop, n);
	if (!frontend_close(n->frontend))
		exit_without_cleanup(n);
	if (n->net != NULL)
		net_close(n->net, on_closed_noop, n);
}

static void on_close_timer(void *arg)
{
	close_all(arg);
}

static void schedule_close(struct node *n, uint64_t delay_ms)
{
	loop_set_timer(n->loop, delay_ms, on_close_timer, n);
}

/* This may be called from inside the consensus module, so defer closing to a later loop
 * iteration. */
static void on_transfer_done(void *arg)
{
	schedule_close(arg, 0);
}

static void on_drain_timer(void *arg)
{
	struct node *n = arg;

	if (n->jobs.n_total > 0 && n->drain_polls++ < DRAIN_POLLS_MAX) {
		loop_set_timer(n->loop, DRAIN_POLL_MS, on_drain_timer, n);
		return;
	}
	schedule_close(n, TRANSFER_TIMEOUT_MS);
	core_transfer_leadership(n->core, on_transfer_done, n);
}

void node_stop(struct node *n, int exit_code, const char *reason)
{
	if (n->stopping) {
		schedule_close(n, 0);
		return;
	}
	n->stopping = true;
	if (n->core != NULL)
		core_schedule_report(n->core);
	n->exit_code = exit_code;
	log_line(n->log, LOG_INFO, "Stopping: %s", reason);
	notify_stopping(n->notifier);
	recorder_begin(n->recorder, "stop", node_now_us(NULL), node_wall_ms(NULL));
	recorder_add_string(n->recorder, "why", reason);
	recorder_add_int(n->recorder, "exit_code", exit_code);
	recorder_end(n->recorder);
	if (!n->running)
		close_all(n); /* never started, so nothing is in progress */
	else if (exit_code != EXIT_STOPPED)
		schedule_close(n, 0); /* skip the transfer: no successor, or this node is faulty */
	else
		loop_set_timer(n->loop, 0, on_drain_timer, n);
}
