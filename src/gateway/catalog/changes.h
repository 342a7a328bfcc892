/* List and resource change notifications. The node that detects a change publishes it to subscribed
 * clients on all nodes (replication/replica/changes.h). Changes that predate a client's stream are
 * not replayed; the client sees them when it requests the lists.
 *
 * A change is a JSON object with "list", "uri", "resources" (any of them may have been updated), or
 * "method" and "params". If it comes from an upstream, "upstream" is its name. If it comes from a
 * client's own instance, "session" or "principal" identifies the only recipient. "all" overrides
 * every such restriction.
 *
 * An event of the stream is a change or {"changes": [...]}. A node appends one event at a time, and
 * merges what arrives in the meantime (change_queue.h). HTTP thread only. */
#ifndef GATEWAY_CATALOG_CHANGES_H
#define GATEWAY_CATALOG_CHANGES_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

#include "lib/base/status.h"

struct affinity_key;
struct catalog_changes;
struct catalog_entry;
struct gateway;
struct session_id;
struct provider;

/* The "list" of a change that asks listeners to send their subscriptions again. */
#define CHANGE_SUBSCRIPTIONS_LOST "subscriptions"

/* The receiver of the changes that concern this node's clients. */
struct change_observer {
	void (*on_change)(struct gateway *gw, const json_t *change); /* change is borrowed */
	void (*flush)(struct gateway *gw); /* called after each group of changes */
};

/* Set gw->changes. observer must outlive it. */
void catalog_changes_new(struct gateway *gw, const struct change_observer *observer);
/* Free gw->changes after the event loop has stopped. Accepts NULL. */
void catalog_changes_free(struct catalog_changes *changes);

/* Publish waiting changes, and start following the stream unless a read is already pending. */
void catalog_changes_tick(struct gateway *gw);

/* Return the number of the last event of the change stream that this node has applied. */
uint64_t catalog_changes_position(const struct gateway *gw);

/* Return whether an event after that position may have announced a list change to a recipient (see
 * below). That includes the events that this node has not seen. */
bool catalog_changes_may_affect(const struct gateway *gw, uint64_t position, json_int_t recipient);

/* Return the value of "session" or "principal" for the first eight bytes of such an ID. */
json_int_t catalog_change_recipient(const uint8_t *id);

/* Notify subscribed clients on all nodes of a change. If uri is not NULL, that resource was
 * updated. Otherwise list names the list that changed: "tools", "prompts" or "resources". */
void catalog_change_broadcast(struct gateway *gw, const char *list, const char *uri);

/* Send a change to its recipients on all nodes. upstream is its origin, or
 * NULL. owner is the only recipient, or NULL for all clients. Takes ownership of change. */
void catalog_change_publish(struct gateway *gw, const struct provider *upstream,
                            const struct affinity_key *owner, json_t *change);

/* Ask the listeners on all nodes to restore their subscriptions, because an instance of upstream
 * may lack some. owner is the instance's user, or NULL if it serves the whole cluster. */
void catalog_change_request_subscriptions(struct gateway *gw, const struct provider *upstream,
                                          const struct affinity_key *owner);

/* Send a list-changed or resource-updated notification to the subscribed clients of this node only.
 * change is {"list": NAME} or {"uri": RESOURCE_URI}. */
void catalog_change_notify_local(struct gateway *gw, const json_t *change);

/* Tell all of this node's listeners that every list has changed. If tool_set is not NULL, notify
 * only its clients. */
void catalog_change_notify_all_lists(struct gateway *gw, const char *tool_set);

/* Send a JSON-RPC message of a task of this tool to the standalone stream of a session, if the
 * access rules still allow the tool there. Copies message. */
void catalog_change_send_task_message(struct gateway *gw, const struct session_id *session,
                                      const struct catalog_entry *tool, struct bytes_view message);

#endif
