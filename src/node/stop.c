/* Draining and shutdown (doc/operations/draining.md).
 *
 * A draining node transfers leadership, fails /readyz and lets the HTTP thread finish its work
 * (gateway/frontend/drain.h). A stopping node drains, and then closes all components in reverse
 * order of opening. It skips the wait if it is fenced or faulty, or after a second stop request. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/os/path_io.h"
#include "node/departures.h"
#include "node/node_internal.h"

enum {
	CLOSE_TIMEOUT_S = 2,           /* a healthy backend closes in milliseconds */
	LOG_WAIT_S = 1,                /* lets the log's thread write the last lines */
	TRANSFER_TIMEOUT_US = 1000000, /* longer than a transfer between healthy members takes */
	EVAL_WAIT_US = 500000, /* lets `erlmcp eval "init:stop()."` reply, but bounds the wait */
	FENCING_GRACE_US = 2000000, /* outlasts a stall or an election, but not a partition */
	STOP_POLL_MS = 10,          /* interval between checks while stopping */
	DRAIN_POLL_MS = 200,        /* the same while draining without stopping */
	EXIT_MARGIN_US = 15000000,  /* time to exit after draining, requested from systemd */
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

void node_abandon_storage(void)
{
	(void)sleep(LOG_WAIT_S);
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
	path_io_exit_on_hang(n->reset ? EXIT_FAILURE : n->exit_code);
	if (n->exit_code == EXIT_DISK) {
		(void)signal(SIGALRM, on_close_timeout);
		(void)alarm(CLOSE_TIMEOUT_S);
	}
	loop_close(n->loop);
	notify_close(n->notifier);
	n->notifier = NULL;
	if (n->storage != NULL)
		storage_defer_writes(n->storage, false); /* no later iteration will submit writes */
	departures_close(n);
	frontend_close_queries(n->frontend);
	if (n->core != NULL)
		core_close(n->core, on_closed_noop, n);
	(void)eval_jobs_close(&n->jobs);
	if (n->control != NULL)
		control_server_close(n->control, on_closed_noop, n);
	if (!frontend_close(n->frontend))
		exit_without_cleanup(n);
	if (n->net != NULL)
		net_close(n->net, on_closed_noop, n);
}

static void on_drain_timer(void *arg);

/* Callers may be inside the consensus module, so the next step always runs from the event loop. */
static void schedule_step(struct node *n, uint64_t delay_ms)
{
	loop_set_timer(n->loop, delay_ms, on_drain_timer, n);
}

static void on_transfer_done(void *arg)
{
	struct node *n = arg;

	n->drain.transferring = false;
	schedule_step(n, 0);
}

/* A draining node keeps voting and can win an election, so this is checked repeatedly. A stopping
 * leader tries once even if it knows no suitable successor, since the alternative is an election.
 */
static void shed_leadership(struct node *n, int64_t now_us)
{
	struct node_drain *d = &n->drain;

	if (d->transferring || now_us < d->transfer_until_us)
		return;
	if (!(n->stopping && d->transfer_until_us == 0) && core_find_successor(n->core) == 0)
		return;
	d->transferring = true;
	d->transfer_until_us = now_us + TRANSFER_TIMEOUT_US;
	core_transfer_leadership(n->core, on_transfer_done, n);
}

static bool has_work(const struct drain_status *s)
{
	return s->requests > 0 || s->calls > 0;
}

/* Return why a stopping node cannot wait for its calls any longer, or NULL if it can. */
static const char *find_abort_reason(const struct node *n, int64_t now_us)
{
	const struct node_drain *d = &n->drain;
	const bool is_waiting = has_work(&d->status) || d->status.is_pacing;

	/* A node that was serving when it was asked to stop does not abort its calls because it
	 * is fenced for a moment. */
	if (d->serving_us != now_us &&
	    (d->serving_us == 0 || !is_waiting || now_us - d->serving_us >= FENCING_GRACE_US))
		return "this node is not serving";
	if (n->http_watch.stalled)
		return "the HTTP thread is stalled";
	if (now_us < d->deadline_us)
		return NULL;
	return d->hurried ? "the stop command allows no more time" : "drain_timeout has expired";
}

static void log_abandoned_work(const struct node *n, const char *reason)
{
	log_line(n->log, LOG_WARNING,
	         "Not waiting for %" PRIu64 " call(s) and %" PRIu64 " request(s): %s",
	         n->drain.status.calls, n->drain.status.requests, reason);
}

/* Return whether another member is reachable and is not draining. */
static bool has_available_peer(const struct node *n)
{
	char names[MEMBERS_MAX][NODE_NAME_MAX];
	const size_t count = core_reachable_members(n->core, names, MEMBERS_MAX);

	for (size_t i = 0; i < count; i++) {
		const struct core_report *latest = core_member_report(n->core, names[i]);

		if (strcmp(names[i], n->config->node_name) != 0 &&
		    (latest == NULL || latest->report.draining == 0))
			return true;
	}
	return false;
}

/* A node that exits between two health checks looks like a crashed one, and the load balancer may
 * fail the requests that it is just sending there. Waiting helps only if they can go elsewhere. */
static bool awaits_load_balancers(const struct node *n, int64_t now_us)
{
	const struct node_drain *d = &n->drain;

	return !d->hurried && now_us < d->noticed_us && now_us < d->polled_until_us &&
	       has_available_peer(n);
}

/* Moving clients gradually helps only if another node can take them. */
static void request_phase(struct node *n, int64_t now_us)
{
	struct node_drain *d = &n->drain;
	struct drain_request request = {.phase = d->phase, .deadline_us = d->deadline_us};

	if (has_available_peer(n))
		d->peer_until_us = now_us + FENCING_GRACE_US;
	request.may_pace = !d->hurried && now_us < d->peer_until_us;
	frontend_drain(n->frontend, request);
}

/* Advance a graceful shutdown. Returns true when the components can be closed. */
static bool advance_stop(struct node *n, int64_t now_us)
{
	struct node_drain *d = &n->drain;
	enum status rejection;
	const char *reason;

	if (!core_rejects_requests(n->core, &rejection))
		d->serving_us = now_us;
	if ((n->jobs.n_total > 0 && now_us - d->since_us < EVAL_WAIT_US) ||
	    (d->transferring && now_us < d->transfer_until_us))
		return false;
	if (n->frontend == NULL || n->reset)
		return true;
	if (d->status.phase == DRAIN_CLOSED) {
		if (has_work(&d->status))
			log_abandoned_work(n, "only tasks and unanswered input requests remain");
		else if (d->logged_wait || d->logged_pacing)
			log_line(n->log, LOG_INFO, "Drained in %.1f s",
			         (double)(now_us - d->since_us) / 1e6);
		return true;
	}
	reason = find_abort_reason(n, now_us);
	if (reason != NULL && has_work(&d->status))
		log_abandoned_work(n, reason);
	if (reason != NULL)
		return true;
	if (d->phase == DRAIN_STOPPING || !awaits_load_balancers(n, now_us)) {
		d->phase = DRAIN_STOPPING;
	} else if (!d->logged_notice) {
		d->logged_notice = true;
		log_line(n->log, LOG_INFO, "Draining: giving load balancers %.1f s to notice",
		         (double)(d->noticed_us - now_us) / 1e6);
	}
	request_phase(n, now_us);
	if (!d->logged_wait && has_work(&d->status)) {
		d->logged_wait = true;
		log_line(n->log, LOG_INFO,
		         "Draining: waiting up to %.0f s for %" PRIu64 " call(s) and %" PRIu64
		         " request(s); a second signal or `erlmcp stop --now` ends the wait",
		         (double)(d->deadline_us - now_us) / 1e6, d->status.calls,
		         d->status.requests);
	}
	return false;
}

static void on_drain_timer(void *arg)
{
	struct node *n = arg;
	const int64_t now_us = node_now_us(NULL);

	if (n->stop_now) {
		close_all(n);
		return;
	}
	if (n->drain.phase == DRAIN_OFF)
		return;
	schedule_step(n, n->stopping ? STOP_POLL_MS : DRAIN_POLL_MS);
	shed_leadership(n, now_us);
	if (n->stopping && advance_stop(n, now_us))
		close_all(n);
}

static int64_t drain_timeout_us(const struct node *n)
{
	const int64_t configured_us = n->config->drain_timeout_ms * 1000;

	if (n->drain.hurried && n->drain.hurried_wait_us < configured_us)
		return n->drain.hurried_wait_us;
	return configured_us;
}

/* Enter DRAIN_ACTIVE with a new deadline, or DRAIN_OFF, and announce it to the other members. */
static void set_draining(struct node *n, bool draining)
{
	struct node_drain *d = &n->drain;

	d->since_us = node_now_us(NULL);
	if (d->phase == DRAIN_OFF)
		d->noticed_us = d->since_us + DRAIN_NOTICE_US;
	d->phase = draining ? DRAIN_ACTIVE : DRAIN_OFF;
	d->deadline_us = d->since_us + drain_timeout_us(n);
	d->status = (struct drain_status){.phase = n->frontend == NULL ? d->phase : DRAIN_OFF};
	if (!d->transferring)
		d->transfer_until_us = 0;
	request_phase(n, d->since_us);
	core_schedule_report(n->core);
	schedule_step(n, 0);
}

bool node_drain(struct node *n, bool draining)
{
	if (n->stopping || !n->running)
		return false;
	if (draining)
		log_line(n->log, LOG_NOTICE,
		         "Draining on request; undo it with `erlmcp-admin drain --cancel`");
	else if (n->drain.phase != DRAIN_OFF)
		log_line(n->log, LOG_NOTICE, "Draining was canceled: accepting new work again");
	set_draining(n, draining);
	return true;
}

void node_on_drain_status(struct node *n, const struct drain_status *status)
{
	if (status->deadline_us != n->drain.deadline_us)
		return; /* it describes an earlier drain */
	n->drain.status = *status;
	if (status->is_pacing && !n->drain.logged_pacing) {
		n->drain.logged_pacing = true;
		log_line(n->log, LOG_INFO,
		         "Draining: moving streams and instances to the other nodes in batches");
	}
	if (status->phase == DRAIN_CLOSED)
		schedule_step(n, 0);
}

static void announce_stop(struct node *n, int exit_code, const char *reason)
{
	n->exit_code = exit_code;
	log_line(n->log, LOG_INFO, "Stopping: %s", reason);
	recorder_begin(n->recorder, "stop", node_now_us(NULL), node_wall_ms(NULL));
	recorder_add_string(n->recorder, "why", reason);
	recorder_add_int(n->recorder, "exit_code", exit_code);
	recorder_end(n->recorder);
}

void node_stop(struct node *n, int exit_code, const char *reason)
{
	const bool repeated = n->stopping;

	if (n->closed)
		return;
	/* A failure during the drain determines the exit code. A failed write also replaces other
	 * failures, because close_all() must know that the storage will not close. */
	if (!repeated ||
	    (exit_code != n->exit_code && (n->exit_code == EXIT_STOPPED || exit_code == EXIT_DISK)))
		announce_stop(n, exit_code, reason);
	else if (!n->stop_now)
		log_line(n->log, LOG_INFO, "Stopping immediately: %s", reason);
	if (!repeated)
		notify_stopping(n->notifier, (uint64_t)drain_timeout_us(n) + EXIT_MARGIN_US);
	n->stopping = true;
	/* After a failure there is no successor to wait for, or this node is faulty. */
	n->stop_now = repeated || exit_code != EXIT_STOPPED;
	if (!n->running) {
		close_all(n); /* never started, so nothing is in progress */
	} else if (n->stop_now) {
		core_schedule_report(n->core);
		schedule_step(n, 0);
	} else {
		set_draining(n, true);
	}
}

void node_stop_within(struct node *n, int64_t wait_us, const char *reason)
{
	n->drain.hurried = true;
	n->drain.hurried_wait_us = wait_us;
	node_stop(n, EXIT_STOPPED, reason);
}
