#include "node/health/rollout.h"

#include <string.h>

#include "lib/base/json_text.h"
#include "upstream/upstream.h"

json_t *rollout_select(const struct upstream_stats *upstreams, size_t n, const char *optional)
{
	json_t *names = json_object();

	for (size_t i = 0; i < n; i++) {
		if (!upstream_is_listed(optional, upstreams[i].name))
			(void)json_object_set_new_nocheck(names, upstreams[i].name, json_true());
	}
	return names;
}

static bool has_text(const json_t *object, const char *key, const char *text)
{
	const char *value = json_opt_str(object, key);

	return value != NULL && strcmp(value, text) == 0;
}

/* An upstream that needs a login is never tested, so a peer that has loaded its entry is better off
 * than a node that has skipped it. */
static bool works_on(const struct rollout_peer *peer, const struct upstream_stats *own)
{
	const json_t *upstream;
	size_t i;

	json_array_foreach (peer->upstreams, i, upstream) {
		if (has_text(upstream, "name", own->name))
			return json_get_bool(upstream, "working") ||
			       (own->is_skipped && !has_text(upstream, "state", "failed"));
	}
	return false;
}

static enum rollout_state compare(const struct upstream_stats *upstream,
                                  const struct rollout_peer *peer)
{
	if (upstream->check == UPSTREAM_CHECK_PASSED || upstream->check == UPSTREAM_CHECK_SKIPPED)
		return ROLLOUT_PASSED;
	if (peer->awaited)
		return ROLLOUT_ASKING;
	if (peer->held || !works_on(peer, upstream))
		return ROLLOUT_PASSED;
	if (!peer->reachable)
		return ROLLOUT_RELEASED;
	return upstream->check == UPSTREAM_CHECK_FAILED ? ROLLOUT_HELD : ROLLOUT_STARTING;
}

struct rollout_verdict rollout_check(json_t *unverified, const struct upstream_stats *upstreams,
                                     size_t n, const struct rollout_peer *peers, size_t n_peers)
{
	struct rollout_verdict verdict = {.state = ROLLOUT_PASSED};

	for (size_t i = 0; i < n; i++) {
		bool settled = true;

		if (json_object_get(unverified, upstreams[i].name) == NULL)
			continue;
		for (size_t k = 0; k < n_peers; k++) {
			const enum rollout_state state = compare(&upstreams[i], &peers[k]);

			settled = settled && state == ROLLOUT_PASSED;
			if (state > verdict.state)
				verdict = (struct rollout_verdict){.state = state,
				                                   .upstream = &upstreams[i],
				                                   .peer = peers[k].name};
		}
		if (settled)
			(void)json_object_del(unverified, upstreams[i].name);
	}
	if (verdict.state == ROLLOUT_PASSED)
		(void)json_object_clear(unverified);
	return verdict;
}

static enum rollout_state compare_prerequisite(const struct prerequisites *own,
                                               enum prerequisite which,
                                               const struct rollout_peer *peer, bool may_wait)
{
	if ((own->unmet & 1U << which) == 0 || !peer->reachable)
		return ROLLOUT_PASSED;
	/* A held peer counts only if it has all that this node has, so none hold each other. */
	if ((peer->met & 1U << which) != 0 && (!peer->held || (own->met & ~peer->met) == 0))
		return own->problems[which][0] == '\0' ? ROLLOUT_STARTING : ROLLOUT_HELD;
	return may_wait && (peer->met & 1U << PREREQUISITE_CHECKED) == 0 ? ROLLOUT_ASKING
	                                                                 : ROLLOUT_PASSED;
}

struct rollout_verdict rollout_check_prerequisites(const struct prerequisites *own,
                                                   const char *optional,
                                                   const struct rollout_peer *peers, size_t n_peers,
                                                   bool may_wait)
{
	struct rollout_verdict verdict = {.state = ROLLOUT_PASSED};

	for (enum prerequisite i = 0; i < PREREQUISITES && strstr(optional, "@node") == NULL; i++) {
		for (size_t k = 0; k < n_peers; k++) {
			const enum rollout_state state =
			    compare_prerequisite(own, i, &peers[k], may_wait);

			if (state > verdict.state)
				verdict = (struct rollout_verdict){state, NULL, peers[k].name, i};
		}
	}
	return verdict;
}
