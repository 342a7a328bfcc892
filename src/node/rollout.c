#include "node/rollout.h"

#include <string.h>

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
	const char *value = json_string_value(json_object_get(object, key));

	return value != NULL && strcmp(value, text) == 0;
}

static bool works_on(const struct rollout_peer *peer, const char *name)
{
	const json_t *upstream;
	size_t i;

	json_array_foreach (peer->upstreams, i, upstream) {
		if (has_text(upstream, "name", name))
			return json_is_true(json_object_get(upstream, "working"));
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
	if (peer->held || !works_on(peer, upstream->name))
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
				verdict =
				    (struct rollout_verdict){state, &upstreams[i], peers[k].name};
		}
		if (settled)
			(void)json_object_del(unverified, upstreams[i].name);
	}
	if (verdict.state == ROLLOUT_PASSED)
		(void)json_object_clear(unverified);
	return verdict;
}
