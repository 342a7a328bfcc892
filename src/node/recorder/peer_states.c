#include "node/recorder/peer_states.h"

#include <stdio.h>
#include <string.h>

#include "node/node_internal.h"

/* Return the entry for member m, adding it if necessary, or NULL if the table is full. */
static struct peer_state *find_or_add_peer(struct peer_states *p, const struct member_status *m)
{
	struct peer_state *entry = p->peers;

	while (entry < p->peers + p->n && strcmp(entry->name, m->name) != 0)
		entry++;
	if (entry < p->peers + p->n)
		return entry;
	if (p->n == MEMBERS_MAX)
		return NULL;
	p->n++;
	(void)snprintf(entry->name, sizeof entry->name, "%s", m->name);
	entry->state = CLUSTER_STATE_COUNT; /* not known yet */
	return entry;
}

void node_record_peer_states(struct node *n, int64_t now_us)
{
	struct peer_states *p = &n->peer_states;

	if (now_us - p->polled_us < PEER_STATES_POLL_US)
		return;
	p->polled_us = now_us;
	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	commit_watch_check(n, now_us);
	for (size_t i = 0; i < n->sample.cluster.n_members; i++) {
		const struct member_status *m = &n->sample.cluster.members[i];
		struct peer_state *known = m->self || !m->reachable ? NULL : find_or_add_peer(p, m);

		if (known == NULL || known->state == m->state)
			continue;
		known->state = m->state;
		recorder_begin(n->recorder, "seen", node_now_us(NULL), node_wall_ms(NULL));
		recorder_add_string(n->recorder, "peer", m->name);
		recorder_add_string(n->recorder, "to", cluster_state_name(m->state));
		recorder_end(n->recorder);
	}
}
