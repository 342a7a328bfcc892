/* The node's side of `erlmcp-admin can-i`. Queries are answered on the HTTP thread, so that they
 * use the same rules and catalog as requests. */
#ifndef GATEWAY_ACCESS_QUERY_H
#define GATEWAY_ACCESS_QUERY_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/status.h"

struct gateway;

/* Start of a FRONTEND_PAGE_ACCESS notification. The NUL-terminated explanation follows it, and is
 * empty if the node could not confirm its revision. */
struct access_answer {
	uint64_t id;
	bool allowed;
};

/* Queue a query, whose answer arrives as a FRONTEND_PAGE_ACCESS notification with the same id. text
 * is copied. It is a JSON object with "principal", "identity" (auth/identity/user.h; optional),
 * "kind" (an enum catalog_kind) and "name", as clients of /mcp see it. The answer to {"groups_of":
 * USER} is instead a JSON array of the groups that the rules file gives USER. Returns ST_OK or
 * ST_NOMEM. May be called from any thread. */
CHECKED enum status access_query_submit(struct gateway *gw, uint64_t id, const char *text);

/* The type of revision_confirm(), which belongs to a higher layer. */
typedef void (*access_confirm_fn)(struct gateway *gw,
                                  void (*done)(void *arg, enum status st, uint64_t revision),
                                  void *arg);

/* Answer each queued query after a confirmed read. Called on every gateway tick. */
void access_query_tick(struct gateway *gw, access_confirm_fn confirm);

/* Free the queued queries without answering them, after the HTTP thread has stopped. */
void access_query_discard_all(struct gateway *gw);

#endif
