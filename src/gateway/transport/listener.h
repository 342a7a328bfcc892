/* Streams on which clients receive list and resource changes (catalog/changes.h). */
#ifndef GATEWAY_TRANSPORT_LISTENER_H
#define GATEWAY_TRANSPORT_LISTENER_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/catalog/changes.h"
#include "gateway/catalog/list_version.h"
#include "gateway/frontend/frontend.h"
#include "gateway/placement/outbox.h"
#include "gateway/transport/reconnection.h"
#include "gateway/transport/request.h"
#include "lib/base/json.h"

struct gateway;
struct response;
struct session_id;

/* A session's GET stream, or the response to subscriptions/listen. It is freed with its response.
 */
struct change_listener {
	struct response *response;
	struct gateway *gateway;
	json_t *filter; /* notifications to deliver; owned; NULL for a session's stream */
	struct replica_request follow; /* waits for events on the session's stream (get.c) */
	struct stream_cursor cursor;   /* of that stream */
	size_t delivered_bytes;        /* of that stream, that no trim is planned for */
	struct idle_stream idle;       /* zeroed if there is a filter */

	/* Private: */
	struct cleanup cleanup;
	struct queue link;
	int64_t scanned_us;
	struct queue session_link;
	struct queue flush_link;
	json_t *changed_uris;                /* set of changed targets to report; may be NULL */
	struct replica_request session_read; /* keeps the session alive; reads subscriptions */
	int64_t refreshed_us;
	/* The last event to trim at each of the next scans, or 0. */
	uint64_t trim_through[4];
	json_t *targets; /* subscriptions_put_target() of each URI in filter; owned; may be NULL */
	struct notice_group notices; /* subscriptions on their way to instances */
	int64_t restore_us;          /* when to send the subscriptions again, or 0 */
	bool restoring;              /* session_read is for that purpose */

	struct list_version version; /* of the lists, as of the client's last notification */
	unsigned pending_lists;      /* a bit for each list with a queued notification */
	bool needs_review;           /* the rules have changed, possibly not for this client */
	/* In the notification queue if pending_lists is set, or in the review queue if needs_review
	 * is. They are never both set. */
	struct queue pending_link;
};

/* Set gw->listeners, which must be passed to free() after the loop has stopped. */
void listeners_new(struct gateway *gw);

/* Passes changes on to the listeners. */
extern const struct change_observer listeners_observer;

/* After a change of the rules, notify the clients whose lists it may affect, over the next ticks.
 */
void listeners_review_lists(struct gateway *gw);

/* Notify the next few clients of changed lists, renew the sessions of listeners, and retry failed
 * reads. Called on every tick. */
void listeners_tick(struct gateway *gw);

/* Switch the response to SSE and send change notifications on it until it ends. filter is an object
 * such as {"toolsListChanged": true}, which gets another reference. NULL selects all list changes
 * and the resource subscriptions of the request's session. */
struct change_listener *change_listener_open(struct response *response, json_t *filter);

/* Subscribe a listener that has a filter to the result of catalog_route_subscriptions(). Takes
 * ownership of targets. */
void change_listener_subscribe(struct change_listener *listener, json_t *targets);

/* Send the subscriptions of a stored session to the instances that it shares with other clients.
 * They may have lost some while the session had no listener that could have been asked. */
void change_listener_restore(struct change_listener *listener, struct ipc_session session);

/* Return whether the lists of a session's client are still as they were when it received the event
 * with this ID, on any node. */
bool change_listener_is_current(const struct change_listener *listener,
                                const struct sse_event_id *last_event);

/* Tell the client that each resource to which its stored session subscribes may have changed.
 * Updates are not stored, so it has missed any that occurred while it had no listener. */
void change_listener_invalidate_resources(struct change_listener *listener,
                                          struct ipc_session session);

/* Queue notifications that lists may have changed. kinds has a bit (1 << enum catalog_kind) for
 * each of them, and may be 0. */
void change_listener_invalidate_lists(struct change_listener *listener, unsigned kinds);

/* Send as many queued notifications as the current tick still allows. */
void listeners_send_pending(struct gateway *gw);

/* Return the ID for an event at the cursor of a session's stream. */
struct sse_event_id change_listener_event_id(const struct change_listener *listener);

/* Return the session's stream on this node, or NULL. */
struct change_listener *change_listener_of_session(const struct gateway *gw,
                                                   const struct session_id *session);

/* Return the number of URIs in this node's subscriptions/listen streams of a principal, which is
 * given by gateway_principal_digest(). */
size_t listeners_count_targets(const struct gateway *gw, uint64_t principal);

#endif
