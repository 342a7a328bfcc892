#include "sim/run.h"

#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
	RUN_TIMEOUT_S = 300,      /* a run that exceeds this CPU time fails */
	RUN_WINDOW = 64,          /* maximum runs started but not yet reported */
	PIPE_ATOMIC_BYTES = 4096, /* largest atomic pipe write on Linux */
};

static_assert(sizeof(struct run_result) <= PIPE_ATOMIC_BYTES,
              "a result must fit in an atomic write");

/* Return the CPU time of this process, which excludes other load on the machine. */
static int64_t cpu_us(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
	return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

void run_in_process(const struct sim_options *options, const struct plan *plan,
                    struct run_result *ret)
{
	int64_t begin_us = cpu_us();
	struct world *w = world_new(options, plan);

	(void)world_run(w);
	memset(ret, 0, sizeof *ret);
	ret->failed = w->failed;
	memcpy(ret->failure, w->failure, sizeof ret->failure);
	ret->hash = w->hash;
	ret->stats = w->stats;
	world_free(w);
	ret->cpu_us = cpu_us() - begin_us;
}

static void child_main(const struct sim_options *options, const struct plan *plan, bool quiet,
                       int out)
{
	struct run_result result;

	if (quiet) {
		int fd = open("/dev/null", O_WRONLY);

		(void)dup2(fd, STDERR_FILENO);
	}
	(void)setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = RUN_TIMEOUT_S}, NULL);
	run_in_process(options, plan, &result);
	_exit(write(out, &result, sizeof result) == (ssize_t)sizeof result ? 0 : 1);
}

/* A child process that executes one simulation run. */
struct child {
	pid_t pid;
	int fd; /* pipe for the result, or -1 if the child is not running */
	struct plan plan;
	struct run_result result;
};

static void child_start(const struct sim_options *options, bool quiet, struct child *ret)
{
	int ends[2];

	memset(&ret->result, 0, sizeof ret->result);
	ret->result.failed = true;
	(void)snprintf(ret->result.failure, sizeof ret->result.failure, "crash: cannot fork");
	ret->fd = -1;
	(void)fflush(NULL);
	if (pipe(ends) != 0)
		return;
	ret->pid = fork();
	if (ret->pid == 0) {
		(void)close(ends[0]);
		child_main(options, &ret->plan, quiet, ends[1]);
	}
	(void)close(ends[1]);
	if (ret->pid < 0)
		(void)close(ends[0]);
	else
		ret->fd = ends[0];
}

/* Wait for a child and store its result. Does nothing if the result was already collected. */
static void child_finish(struct child *c)
{
	struct run_result *r = &c->result;
	struct run_result received;
	int status = 0;
	ssize_t n;

	if (c->fd < 0)
		return;
	/* The result fits in one atomic pipe write, so a partial read is impossible. */
	n = read(c->fd, &received, sizeof received);
	(void)close(c->fd);
	c->fd = -1;
	if (waitpid(c->pid, &status, 0) != c->pid)
		return;
	if (n == (ssize_t)sizeof received)
		*r = received;
	else if (WIFSIGNALED(status) && WTERMSIG(status) == SIGPROF)
		(void)snprintf(r->failure, sizeof r->failure, "crash: the run timed out");
	else
		(void)snprintf(r->failure, sizeof r->failure,
		               "crash: assertion failure or fatal signal");
}

void run_in_child(const struct sim_options *options, const struct plan *plan, bool quiet,
                  struct run_result *ret)
{
	struct child c = {.plan = *plan};

	child_start(options, quiet, &c);
	child_finish(&c);
	*ret = c.result;
}

/* --- Parallel runs --------------------------------------------------------------------------- */

/* Wait for at least one child in [from, to) to finish. Returns the number that finished. */
static unsigned reap_children(struct child *children, uint64_t from, uint64_t to)
{
	struct pollfd fds[RUN_WINDOW];
	unsigned n = 0;

	for (uint64_t i = from; i < to; i++)
		fds[i - from] =
		    (struct pollfd){.fd = children[i % RUN_WINDOW].fd, .events = POLLIN};
	if (poll(fds, to - from, -1) < 0)
		return 0; /* interrupted by a signal */
	for (uint64_t i = from; i < to; i++) {
		if (fds[i - from].revents == 0)
			continue;
		child_finish(&children[i % RUN_WINDOW]);
		n++;
	}
	return n;
}

static void plan_for_seed(const struct sim_options *options, const struct run_series *s,
                          uint64_t seed, struct plan *ret)
{
	if (s->plan == NULL) {
		plan_generate(seed, options->nodes, options->length_us, ret);
		return;
	}
	*ret = *s->plan;
	ret->seed = seed;
}

void run_series(const struct sim_options *options, const struct run_series *s)
{
	struct child *children = calloc(RUN_WINDOW, sizeof *children);
	const unsigned jobs = s->jobs > 0 ? s->jobs : 1;
	unsigned running = 0;
	uint64_t started = 0;
	uint64_t reported = 0;

	assert(children != NULL);
	while (reported < s->n) {
		struct child *next = &children[reported % RUN_WINDOW];

		if (reported < started && next->fd < 0) {
			s->on_result(s->arg, &next->plan, &next->result);
			reported++;
		} else if (running < jobs && started < s->n && started - reported < RUN_WINDOW) {
			next = &children[started % RUN_WINDOW];
			plan_for_seed(options, s, s->first_seed + started, &next->plan);
			child_start(options, true, next);
			running += next->fd >= 0;
			started++;
		} else {
			running -= reap_children(children, reported, started);
		}
	}
	free(children);
}

/* --- Shrinking ----------------------------------------------------------------------- */

/* Return true if run b failed in the same checker as run a. */
static bool is_same_failure(const struct run_result *a, const struct run_result *b)
{
	size_t len = strcspn(a->failure, ":");

	return b->failed && strncmp(a->failure, b->failure, len + 1) == 0;
}

/* Rerun the plan without the faults [from, from + n). If the same checker still fails, keep the
 * shorter plan and return true. */
static bool try_remove_faults(const struct sim_options *options, struct plan *plan, size_t from,
                              size_t n, const struct run_result *goal)
{
	struct plan shorter = *plan;
	struct run_result result;

	memmove(&shorter.faults[from], &shorter.faults[from + n],
	        (shorter.n - from - n) * sizeof shorter.faults[0]);
	shorter.n -= n;
	run_in_child(options, &shorter, true, &result);
	if (!is_same_failure(goal, &result))
		return false;
	*plan = shorter;
	return true;
}

static bool shrink_faults(const struct sim_options *options, struct plan *plan,
                          const struct run_result *goal, FILE *err)
{
	bool any = false;
	size_t chunk = plan->n / 2 > 0 ? plan->n / 2 : 1;

	for (; chunk > 0; chunk /= 2) {
		for (size_t i = 0; i + chunk <= plan->n;) {
			if (!try_remove_faults(options, plan, i, chunk, goal)) {
				i += chunk;
				continue;
			}
			any = true;
			fprintf(err, "# reduced to %zu faults\n", plan->n);
		}
	}
	return any;
}

void run_shrink(const struct sim_options *options, struct plan *plan, FILE *err)
{
	struct sim_options quiet = *options;
	struct run_result goal;

	quiet.trace = false;
	quiet.messages = false;
	quiet.history = NULL;
	run_in_child(&quiet, plan, true, &goal);
	if (!goal.failed) {
		fprintf(err, "# the schedule does not fail; nothing to shrink\n");
		return;
	}
	fprintf(err, "# %s\n", goal.failure);
	while (shrink_faults(&quiet, plan, &goal, err))
		;
}
