/* What happens to the stderr of upstream processes: it is redacted, kept for `erlmcp-admin logs`,
 * logged at a limited rate, and quoted in crash reports. Callers see it only in a local run. */
#ifndef UPSTREAM_DIAGNOSTICS_OUTPUT_H
#define UPSTREAM_DIAGNOSTICS_OUTPUT_H

#include <stddef.h>
#include <sys/types.h>

#include "upstream/core/state.h"

struct output_history;
struct process_log;
struct upstream_stats;

/* The stderr of one instance's current process. It starts zeroed, and its fields are private. */
struct process_output {
	struct process_log *log; /* set while the process is running; borrowed */
	pid_t pid;
	bool stderr_split;      /* the last line was too long, and continues */
	bool has_socket_denial; /* see process_output_has_socket_denial() */
	char ending[64];        /* from process_output_note_exit(), or empty */
	char user[256];         /* from process_output_set_user(), or empty */
};

/* Create the state for upstream.output, to be freed with free(). */
struct output_history *output_history_new(void);
/* Fill in the upstream's last error and last line of stderr. */
void output_history_report(const struct output_history *history, struct upstream_stats *stats);
/* Return the cause of a failed start or installation for operators: reason, as clients get it from
 * process_output_fail(), followed by the stderr of that failure if it is the latest one. The result
 * is borrowed. */
const char *output_history_explain(const struct output_history *history, const char *reason);

/* Label the current process and later ones with the name of their owner's user, which the principal
 * of an OAuth user does not contain. Only the first name is used. user may be NULL. */
void process_output_set_user(struct process_output *output, struct instance_owner owner,
                             const char *user);

/* Record that a process has started. */
void process_output_start(struct process_output *output, const struct upstream *up,
                          struct instance_owner owner, pid_t pid);
/* Label the output with the current client of its process. */
void process_output_identify(struct process_output *output, struct instance_owner owner);
/* Record one line of stderr. */
void process_output_line(struct process_output *output, struct upstream *up,
                         struct instance_owner owner, const char *line, size_t len);
/* Return whether a line of the current process has reported a denied use of a socket. */
bool process_output_has_socket_denial(const struct process_output *output);
/* Note how the process has ended, for process_output_fail(). The text may appear in bug reports. */
void process_output_note_exit(struct process_output *output, const char *ending);
/* Record that the node stopped the process. Does nothing if there is none, or if its failure was
 * already recorded. */
void process_output_stop(struct process_output *output);

/* Report that an instance failed after its handshake (was_ready) or could not start: log it with
 * the end of its stderr, and make it the upstream's last error. reason (UPSTREAM_REASON_MAX bytes)
 * holds the cause, and is replaced by the redacted message for the instance's clients. */
void process_output_fail(struct process_output *output, struct upstream *up,
                         struct instance_owner owner, bool was_ready, char *reason);

#endif
