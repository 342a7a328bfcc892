#include "node/peer_states.h"

#include <stdio.h>
#include <string.h>

#include "node/node_internal.h"

/* Return the entry for member m, adding it if necessary, or NULL if the table is full. */
static struct peer_state *state_of(struct peer_states *p, const struct member_status *m)
{
	struct peer_state *one = p->peers;

	while (one < p->peers + p->n && strcmp(one->name, m->name) != 0)
		one++;
	if (one < p->peers + p->n)
		return one;
	if (p->n == MEMBERS_MAX)
		return NULL;
	p->n++;
	(void)snprintf(one->name, sizeof one->name, "%s", m->name);
	one->state = CLUSTER_STATES; /* not known yet */
	return one;
}

void node_record_peers(struct node *n, int64_t now_us)
{
	struct peer_states *p = &n->peer_states;

	if (now_us - p->looked_us < PEER_STATES_LOOK_US)
		return;
	p->looked_us = now_us;
	core_status(n->core, &n->seen.cluster, &n->seen.raft);
	commit_watch_look(n, now_us);
	for (size_t i = 0; i < n->seen.cluster.n_members; i++) {
		const struct member_status *m = &n->seen.cluster.members[i];
		struct peer_state *known = m->self || !m->heard ? NULL : state_of(p, m);

		if (known == NULL || known->state == m->state)
			continue;
		known->state = m->state;
		recorder_begin(n->recorder, "seen", node_now_us(NULL), node_wall_ms(NULL));
		recorder_text(n->recorder, "peer", m->name);
		recorder_text(n->recorder, "to", cluster_state_name(m->state));
		recorder_end(n->recorder);
	}
}
