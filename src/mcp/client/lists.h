/* Retrieval of a server's paginated lists, for mcp/client/client.c. Each list is fetched
 * independently, so that one that never arrives does not delay the others. Performs no I/O. */
#ifndef MCP_CLIENT_LISTS_H
#define MCP_CLIENT_LISTS_H

#include <stdint.h>

#include "lib/base/json.h"
#include "mcp/catalog.h"
#include "mcp/protocol.h"

/* Limits on list retrieval. A list that reaches a size limit is truncated. */
enum {
	MCP_LIST_PAGES_MAX = 2000,      /* pages per list */
	MCP_LIST_BYTES_MAX = 10 << 20,  /* serialized items and cursors per list */
	MCP_LIST_VALUES_MAX = 400000,   /* JSON values per list; bounds its decoded size */
	MCP_LIST_INTERVAL_MS = 500,     /* minimum time between the starts of two fetches */
	MCP_LIST_RETRY_MS = 5000,       /* delay before a failed fetch is repeated */
	MCP_LIST_RETRIES_MAX = 3,       /* consecutive repetitions */
	MCP_LIST_CHANGE_WAIT_MS = 2000, /* how long an announced change is worth waiting for */
};

/* The levels of a page that mcp_list_add_page() needs decoded: the result and its array. */
enum { MCP_LIST_PAGE_LEVELS = 2 };

/* The retrieval state of one list. */
struct mcp_list {
	const struct catalog_kind_names *names;
	enum mcp_generation generation;
	bool declared;             /* the server has the capability */
	bool stale;                /* must be fetched (again) */
	int64_t due_ms;            /* earliest start of the next fetch */
	int64_t started_ms;        /* start of the latest fetch */
	int64_t change_expires_ms; /* 0 unless the server announced a change not yet fetched */
	unsigned failures;         /* consecutive failed fetches */
	json_t *items;             /* opaque; owned; NULL unless a fetch is in progress */
	json_t *cursors;           /* set of the cursors sent in this fetch; owned */
	bool shed;                 /* the fetch has lost its items to mcp_list_shed() */
	size_t bytes;
	size_t values;
	const char *problem; /* why the latest fetch stopped early or failed, or NULL; static */
};

/* Initialize the lists from the server's capabilities. Declared lists are due immediately. Returns
 * a new object with an empty array for each other list. */
json_t *mcp_lists_init(struct mcp_list lists[CATALOG_KINDS], enum mcp_generation generation,
                       const json_t *capabilities);

/* Release the fetches in progress. Accepts zeroed lists. */
void mcp_lists_close(struct mcp_list lists[CATALOG_KINDS]);

/* Mark as stale the lists that the notification with this method refers to. Returns false if it is
 * not a list_changed notification. */
bool mcp_lists_on_notification(struct mcp_list lists[CATALOG_KINDS], const char *method,
                               int64_t now_ms);

/* Return whether a change that the server announced is still being fetched. Such lists become due
 * immediately. */
bool mcp_lists_expedite(struct mcp_list lists[CATALOG_KINDS], int64_t now_ms);

/* Return whether mcp_list_begin() would start a fetch. */
bool mcp_list_is_due(const struct mcp_list *list, int64_t now_ms);

/* Return whether the list is neither being fetched nor waiting for that. */
bool mcp_list_is_current(const struct mcp_list *list);

/* Start a fetch if one is due. If this returns true, request the first page. */
bool mcp_list_begin(struct mcp_list *list, int64_t now_ms);

/* Add the result of a page request. Returns the cursor to request next, borrowed from result, or
 * NULL if the caller must now call mcp_list_finish(). */
json_t *mcp_list_add_page(struct mcp_list *list, const json_t *result);

/* End the fetch. Returns the new object {KEY: ITEMS}, where ITEMS is null if failed is set.
 * The items are opaque until mcp_list_expand(). */
json_t *mcp_list_finish(struct mcp_list *list, bool failed, int64_t now_ms);

/* Decode the items of a result of mcp_list_finish() in place. One that has the same text as the
 * item at its position in the borrowed array `known` is replaced by a reference to that. Both
 * arguments may be NULL. */
void mcp_list_expand(json_t *items, const json_t *known);

/* Return the heap bytes of the fetch in progress, or 0 if there is none. */
size_t mcp_list_kept_bytes(const struct mcp_list *list);

/* Free what the fetch in progress has received, and return its heap bytes. If there were any,
 * list->shed is set, and the caller must finish the fetch as failed after the next page. */
size_t mcp_list_shed(struct mcp_list *list);

#endif
