#include "node/watch/link_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/node_internal.h"

void link_watch_check(struct node *n)
{
	const struct net_duplicate *duplicate;
	char detail[ALARM_TEXT_MAX];

	if (!n->running || n->stopping)
		return;
	duplicate = net_find_duplicate(n->net);
	if (duplicate == NULL) {
		node_set_alarm(n, ALARM_NAME, NULL);
		return;
	}
	(void)snprintf(
	    detail, sizeof detail,
	    "two running nodes are named %.100s. The one at %s is connected, and the one at %s is "
	    "rejected, but would take its place after a restart. Stop whichever is the copy",
	    duplicate->node, duplicate->linked_address, duplicate->rejected_address);
	node_set_alarm(n, ALARM_NAME, detail);
}

struct link_errors {
	struct cluster_status cluster;
	struct raft_view raft;
	json_t *list;
};

/* A removed member is still dialed while it is a seed, but only a node that has yet to join needs
 * its links to such peers. */
static bool needs_link(const struct cluster_status *cluster, const char *node)
{
	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *peer = &cluster->members[i];

		if (peer->self && !peer->member)
			return true;
		if (peer->member && strcmp(peer->name, node) == 0)
			return true;
	}
	return false;
}

static void append_link_error(void *arg, const char *node, const char *error)
{
	struct link_errors *errors = arg;

	if (!needs_link(&errors->cluster, node))
		return;
	(void)json_array_append_new(errors->list, json_pack("{s:o, s:o}", "node", json_text(node),
	                                                    "error", json_text(error)));
}

json_t *link_watch_errors(struct node *n)
{
	struct link_errors *errors = xcalloc(1, sizeof *errors);
	json_t *list = json_array();

	errors->list = list;
	core_status(n->core, &errors->cluster, &errors->raft);
	if (n->net != NULL)
		net_each_link_error(n->net, append_link_error, errors);
	free(errors);
	return list;
}
