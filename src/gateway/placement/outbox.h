/* Sends a client's notices (notice.h) to the nodes that own its instances. HTTP thread only.
 *
 * Every waiting notice belongs to a request or stream, which is charged to its user, and is dropped
 * with it. A node writes one notice per session at a time, and nothing is retried here. */
#ifndef GATEWAY_PLACEMENT_OUTBOX_H
#define GATEWAY_PLACEMENT_OUTBOX_H

#include "gateway/placement/notice.h"
#include "lib/base/queue.h"
#include "lib/base/status.h"

struct placement_key;

/* The unsent notices of one request or stream. */
struct notice_group {
	void (*on_done)(struct notice_group *group, enum status st); /* NULL unless awaited */
	struct queue notices;
	enum status st; /* of the last notice that failed */
};

/* Initialize an empty group. */
void notice_group_init(struct notice_group *group);

/* Call on_done once all notices of the group are committed or applied, or have failed. That may be
 * before this returns. st is ST_OK or the cause of a failure. on_done may free the group. */
void notice_group_wait(struct notice_group *group,
                       void (*on_done)(struct notice_group *group, enum status st));

/* Empty the group without calling on_done. A notice that is being written may still arrive. */
void notice_group_cancel(struct notice_group *group);

/* Send a subscription list, which is copied, to the instance for key, on whichever node it runs.
 * type is NOTICE_SUBSCRIBE, NOTICE_UNSUBSCRIBE or NOTICE_RESTORE. */
void outbox_send_subscriptions(struct gateway *gw, struct notice_group *group,
                               const struct placement_key *key, enum notice_type type,
                               struct bytes_view list);

/* Tell a session's own instances that the client's roots have changed. All such notices that wait
 * for the same session share one write. */
void outbox_send_roots_changed(struct gateway *gw, struct notice_group *group,
                               const struct session_id *session);

#endif
