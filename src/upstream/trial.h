/* Tests a servers document on this node before it is committed. HTTP thread only.
 *
 * A trial resolves the document's variables and files, and installs and starts its new and changed
 * upstreams beside those in service, until they have listed their tools. One that needs a user's
 * credential and has no "discovery" values, or that may run only once, is installed, but not
 * started. So is an optional one, which only an invalid entry can fail. One that needs a login must
 * respond at a new URL. Unchanged upstreams are not tested. A trial serves and publishes nothing,
 * and does not appear in statistics. It evicts no client's process, and its files are deleted a
 * minute after it is closed. */
#ifndef UPSTREAM_TRIAL_H
#define UPSTREAM_TRIAL_H

#include <stdint.h>

#include "lib/base/json.h"
#include "lib/base/status.h"
#include "upstream/core/options.h"

struct upstream_set;
struct upstream_trial;

/* Start a trial of a borrowed document, as in upstream_set_apply(), on a started set. Several can
 * run at once. */
struct upstream_trial *upstream_trial_start(struct upstream_set *set, json_t *document);
/* Like upstream_trial_start(), but also test the unchanged upstreams that are not known to work. */
struct upstream_trial *upstream_trial_start_all(struct upstream_set *set, json_t *document);
/* Return ST_AGAIN while the trial runs, ST_OK if it has passed, or ST_INVALID. It goes on after a
 * failure, in order to find the others. upstream_set_tick() advances it. */
CHECKED enum status upstream_trial_poll(const struct upstream_trial *trial);
/* Return a borrowed array with a text for each failure so far. It has the upstream, the cause and
 * the fix, and no secrets. What the node lacks (config/needs.h) is there from the start. */
json_t *upstream_trial_failures(const struct upstream_trial *trial);
/* Stop the trial's processes and give it up, at any time before upstream_set_free(). While it is
 * open and for a minute afterward, upstream_set_apply() reuses its installations and lists. Accepts
 * NULL. */
void upstream_trial_close(struct upstream_trial *trial);

/* Return a borrowed line of text for each new or changed upstream that has passed without listing
 * its tools, with the reason and without secrets, and for name conflicts and exceeded client
 * limits. Returns "" if there is none, or trial is NULL. */
const char *upstream_trial_warnings(struct upstream_trial *trial);

/* Return a borrowed object that maps the name of each new or changed upstream with paths that this
 * node cannot use to the result of grants_describe_unusable(). Returns NULL if trial is NULL. */
json_t *upstream_trial_unusable_grants(const struct upstream_trial *trial);

/* Return a borrowed array with a text for each tested upstream for which this host's Node.js is too
 * old. Returns NULL if trial is NULL. */
json_t *upstream_trial_host_warnings(const struct upstream_trial *trial);

/* Return the borrowed name of an upstream that the trial is waiting for, or NULL if there is none
 * or trial is NULL. One whose package is being installed comes first, and sets *ret_installing. */
const char *upstream_trial_awaited(const struct upstream_trial *trial, bool *ret_installing);

/* Return the proposed upstreams, borrowed, for queries about their settings and catalogs. One that
 * has not listed its tools has those of its predecessor. */
const struct upstream_set *upstream_trial_set(const struct upstream_trial *trial);
/* Return whether the document would restart the upstream in service that has this name. */
bool upstream_trial_restarts(const struct upstream_trial *trial, const char *name);
/* Return a new array with the names of the added entries that this node would skip. */
json_t *upstream_trial_skipped_additions(const struct upstream_trial *trial);

/* Advance the set's trials, as part of upstream_set_tick(). now_ms is monotonic time. */
void upstream_trials_tick(struct upstream_set *set, int64_t now_ms);
/* Stop the set's trials, as part of upstream_set_close(). */
void upstream_trials_close(struct upstream_set *set);
/* Free the set's trials, as part of upstream_set_free(). */
void upstream_trials_free(struct upstream_set *set);

#endif
