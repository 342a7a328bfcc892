/* Notices to the owners of instances: the events of a session's MCP_STREAM_PLACEMENT.
 *
 * A notice is a u8 type, a u64 number, the upstream's name with a u8 length, and any subscription
 * list. NOTICE_ROOTS consists of the type alone. A subscription list is the principal that
 * subscribes, followed by the upstream's URIs. Each of these strings ends with a NUL.
 *
 * The stream keeps only recent notices, so an owner that misses some must find out in another way
 * what they said (placement.c). HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_NOTICE_H
#define GATEWAY_PLACEMENT_NOTICE_H

#include <stdint.h>

#include "lib/base/buf.h"

struct append;
struct gateway;
struct session_id;

/* What a notice reports. The values are stored. */
enum notice_type {
	NOTICE_MOVED = 'm',
	NOTICE_SUBSCRIBE = 's',
	NOTICE_UNSUBSCRIBE = 'u',
	/* Subscribe to the URIs that the instance lacks. Only for instances with several clients.
	 */
	NOTICE_RESTORE = 'S',
	NOTICE_ROOTS = 'r' /* for all of the session's own instances */
};

/* A decoded notice. The views are borrowed. */
struct notice {
	enum notice_type type;
	uint64_t number; /* the new epoch for NOTICE_MOVED, otherwise the owner's process ID */
	struct bytes_view upstream;
	struct bytes_view list;
};

/* Prepare a, which must be zeroed, to append a notice to a session. The caller sets a->done. */
void notice_prepare_append(struct append *a, struct gateway *gw, const struct session_id *session,
                           const struct notice *notice);

/* Decode an event into *ret, which points into it. Returns false if it is malformed. */
CHECKED bool notice_decode(struct bytes_view event, struct notice *ret);

#endif
