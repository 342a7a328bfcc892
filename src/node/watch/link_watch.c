#include "node/watch/link_watch.h"

#include <stdio.h>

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

static void append_link_error(void *list, const char *node, const char *error)
{
	(void)json_array_append_new(
	    list, json_pack("{s:o, s:o}", "node", json_text(node), "error", json_text(error)));
}

json_t *link_watch_errors(struct node *n)
{
	json_t *list = json_array();

	if (n->net != NULL)
		net_each_link_error(n->net, append_link_error, list);
	return list;
}
