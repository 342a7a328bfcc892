/* Graceful shutdown: finish pending requests, transfer leadership, then close all components in
 * reverse order of opening. A second stop request or a timeout closes them immediately. */
#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/node_internal.h"

enum {
	CLOSE_WAIT_S = 2,    /* a healthy backend closes in milliseconds */
	HAND_OVER_MS = 1000, /* longer than a transfer between healthy members takes */
	ANSWER_WAIT_MS = 10, /* interval between checks for running evaluations */
	ANSWER_WAITS =
	    50, /* lets `erlmcp eval "init:stop()."` reply, but bounds the wait */
};

static void nothing_left(void *arg)
{
	(void)arg; /* memory is released after the loop has ended */
}

/* SIGALRM handler. After a failed write, closing libraft's backend hangs forever. Exiting without
 * it loses nothing, because no request has been acknowledged since the failure. */
static void end_now(int number)
{
	(void)number;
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
		(void)signal(SIGALRM, end_now);
		(void)alarm(CLOSE_WAIT_S);
	}
	loop_close(n->loop);
	notify_close(n->manager);
	n->manager = NULL;
	if (n->storage != NULL)
		storage_hold(n->storage, false); /* no later iteration will submit writes */
	if (n->core != NULL)
		core_close(n->core, nothing_left, n);
	(void)jobs_close(&n->jobs);
	if (n->control != NULL)
		control_close(n->control, nothing_left, n);
	if (n->clients != NULL)
		clients_close(n->clients, nothing_left, n);
	if (!frontend_close(n->frontend))
		exit_without_cleanup(n);
	if (n->net != NULL)
		net_close(n->net, nothing_left, n);
}

static void on_close_time(void *arg)
{
	close_all(arg);
}

static void close_soon(struct node *n, uint64_t after_ms)
{
	loop_after(n->loop, after_ms, on_close_time, n);
}

/* This may be called from inside the consensus module, so defer closing to a later loop
 * iteration. */
static void handed_over(void *arg)
{
	close_soon(arg, 0);
}

static void on_stop_time(void *arg)
{
	struct node *n = arg;

	if (n->jobs.n > 0 && n->stop_waits++ < ANSWER_WAITS) {
		loop_after(n->loop, ANSWER_WAIT_MS, on_stop_time, n);
		return;
	}
	close_soon(n, HAND_OVER_MS);
	core_hand_over(n->core, handed_over, n);
}

void node_stop(struct node *n, int exit_code, const char *why)
{
	if (n->stopping_now) {
		close_soon(n, 0);
		return;
	}
	n->stopping_now = true;
	if (n->core != NULL)
		core_report_soon(n->core);
	n->exit_code = exit_code;
	log_line(n->log, LOG_INFO, "Stopping: %s", why);
	notify_stopping(n->manager);
	recorder_begin(n->recorder, "stop", node_now_us(NULL), node_wall_ms(NULL));
	recorder_text(n->recorder, "why", why);
	recorder_int(n->recorder, "exit_code", exit_code);
	recorder_end(n->recorder);
	if (!n->running)
		close_all(n); /* never started, so nothing is in progress */
	else if (exit_code != EXIT_STOPPED)
		close_soon(n, 0); /* skip the transfer: no successor, or this node is faulty */
	else
		loop_after(n->loop, 0, on_stop_time, n);
}
