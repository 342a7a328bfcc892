/* Catalog of the tools, resources, resource templates, prompts and skills that clients can use, and
 * the provider of each.
 *
 * Lists are sorted by name, so that every node returns the same order. Long lists are paginated. */
#ifndef MCP_CATALOG_H
#define MCP_CATALOG_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/status.h"
#include "mcp/schema.h"

struct provider; /* provider/provider.h */

/* The kinds of entries that MCP clients can list. CATALOG_TEMPLATE is a resource template, and
 * CATALOG_KINDS is the number of kinds. */
enum catalog_kind {
	CATALOG_TOOL,
	CATALOG_RESOURCE,
	CATALOG_TEMPLATE,
	CATALOG_PROMPT,
	CATALOG_SKILL,
	CATALOG_KINDS
};

/* Limits on the size of the catalog and on the cost of lookups. */
enum {
	CATALOG_ENTRIES_MAX = 4096, /* per kind */
	CATALOG_PAGE_SIZE = 100,    /* entries per page of a list result */
	CATALOG_NAME_MAX = 1024,
	/* Bytes in a requested URI. RFC 9110, 4.1 recommends supporting at least 8,000. */
	CATALOG_URI_MAX = 8192,
	/* Bytes of templates and URIs that may be compared on behalf of one message. */
	CATALOG_MATCH_BUDGET = 4 << 20,
};

/* A tool, resource, resource template, prompt or skill in the catalog. Reference counted. */
struct catalog_entry {
	enum catalog_kind kind;
	const char *name;            /* name, URI (resources and skills) or URI template */
	json_t *definition;          /* JSON object returned in list results; owned */
	struct buf serialized;       /* cached compact JSON of definition */
	struct schema *input_schema; /* owned; NULL if arguments are not validated here */
	json_t *completions; /* array of suggested values per argument; owned, may be NULL */
	json_t *required_capabilities; /* what the client must declare; owned, may be NULL */
	bool read_only;                /* has no side effects, so it is safe to retry */
	bool task_supported;           /* may run as an MCP task that the client polls */
	bool task_required;            /* must run as an MCP task */
	bool task_deferred;            /* becomes a task only when the provider promotes it */
	bool provider_validates;       /* the provider validates and completes arguments */
	bool hidden;                   /* accessible by name but omitted from lists */
	struct provider *provider;     /* borrowed */
	void *provider_data;           /* opaque to the catalog */
	json_t *target;                /* provider-specific JSON; owned, may be NULL */

	struct catalog_entry *self; /* private: mutable alias for reference counting */
	unsigned refcount;
};

struct catalog;

/* Free the catalog and drop its reference to each entry. Accepts NULL. */
void catalog_free(struct catalog *c);

/* Create an empty catalog, to be freed with catalog_free(). Returns ST_OK or ST_NOMEM. */
CHECKED enum status catalog_new(struct catalog **ret);

/* Parameters for catalog_add(); the fields correspond to those of struct catalog_entry. definition
 * must contain "name" (tool, prompt), "uri" (resource, skill) or "uriTemplate". */
struct catalog_entry_spec {
	enum catalog_kind kind;
	json_t *definition;
	json_t *completions;
	json_t *required_capabilities;
	bool task_deferred;
	bool provider_validates;
	bool hidden;
	struct provider *provider;
	void *provider_data;
	json_t *target;
};

/* Validate a definition and add it to the catalog. The new entry acquires its own references to the
 * JSON values. Returns ST_INVALID for a bad definition or ST_EXISTS for a duplicate name, both with
 * a message in reason; ST_LIMIT if the catalog is full; or ST_NOMEM. */
CHECKED enum status catalog_add(struct catalog *c, const struct catalog_entry_spec *entry,
                                char reason[SCHEMA_REASON_MAX]);

/* Remove all entries of the given kind that belong to provider. */
void catalog_remove(struct catalog *c, enum catalog_kind kind, const struct provider *provider);

/* Acquire a reference that keeps entry valid even if it is removed from the catalog. Returns entry;
 * release it with catalog_entry_unref(). */
const struct catalog_entry *catalog_entry_ref(const struct catalog_entry *entry);

/* Release a reference to entry, and free it if that was the last one. Accepts NULL. */
void catalog_entry_unref(const struct catalog_entry *entry);

/* Look up an entry, hidden or not, by its exact name or URI. Returns a borrowed pointer, or NULL if
 * there is no such entry. */
const struct catalog_entry *catalog_find(const struct catalog *c, enum catalog_kind kind,
                                         const char *name);
/* Return the first template that matches uri (RFC 6570 level 1: {name} matches one or more bytes
 * other than a slash), or NULL. A URI longer than CATALOG_URI_MAX never matches.
 *
 * The bytes compared are subtracted from *budget, and the search stops when it reaches 0. All URIs
 * of one message share a budget that starts at CATALOG_MATCH_BUDGET. */
const struct catalog_entry *catalog_match_within(const struct catalog *c, const char *uri,
                                                 size_t *budget);
/* Return the first resource template that matches uri, as a borrowed pointer. Returns NULL if none
 * matches within CATALOG_MATCH_BUDGET compared bytes. For a message with several URIs, use
 * catalog_match_within() so that they share that limit. */
const struct catalog_entry *catalog_match(const struct catalog *c, const char *uri);

/* Append one page of the JSON result of a list method, such as tools/list, to ret. cursor is the
 * previous page's nextCursor, or NULL for the first page. Returns ST_INVALID for an unrecognized
 * cursor, otherwise the status of ret. */
CHECKED enum status catalog_list(const struct catalog *c, enum catalog_kind kind,
                                 const char *cursor, struct buf *ret);

/* Return the number of entries of the given kind, including hidden ones. */
size_t catalog_count(const struct catalog *c, enum catalog_kind kind);
/* Return the JSON key that holds entries of this kind in a list result, such as "tools" or
 * "resourceTemplates". The string is static. */
const char *catalog_kind_name(enum catalog_kind kind);

/* Return the JSON key that identifies an entry of this kind: "name", "uri" or "uriTemplate". The
 * string is static. */
const char *catalog_name_key(enum catalog_kind kind);
/* Return the names of the entries, grouped by kind: {"tools": {NAME: true, ...}, ...}. The caller
 * owns the result. Returns NULL if out of memory. */
json_t *catalog_names(const struct catalog *c, bool include_hidden);

#endif
