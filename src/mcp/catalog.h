/* A catalog holds the tools, resources, resource templates, prompts and skills of one source,
 * sorted by name, and the provider of each. Every upstream has its own catalog, and the node has
 * one for its other providers. mcp/catalog_view.h merges them for a client. */
#ifndef MCP_CATALOG_H
#define MCP_CATALOG_H

#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/status.h"
#include "mcp/schema.h"

struct provider; /* upstream/provider/provider.h */

/* The kinds of entries that MCP clients can list. CATALOG_TEMPLATE is a resource template, and
 * CATALOG_KINDS is the number of kinds. */
enum catalog_kind {
	CATALOG_TOOL,
	CATALOG_RESOURCE,
	CATALOG_TEMPLATE,
	CATALOG_PROMPT,
	CATALOG_SKILL,
	CATALOG_KINDS,
	/* Only for unlisted entries: a method that the gateway passes on without knowing it. */
	CATALOG_METHOD = CATALOG_KINDS
};

/* The patterns that select entries in access rules, in a server's filters and in tool sets. */
enum catalog_category {
	CATEGORY_TOOLS,     /* by name */
	CATEGORY_PROMPTS,   /* by name */
	CATEGORY_RESOURCES, /* by URI */
};

/* Return the category under which entries of a kind are authorized and filtered. */
enum catalog_category catalog_category_of(enum catalog_kind kind);

/* The names that belong to one kind. A new kind of list needs a value above, a category and a row
 * in catalog_kinds[]. It is then fetched, replicated and overridden like the others. */
struct catalog_kind_names {
	const char *list;   /* key of the array in a list result, and its stored name */
	const char *name;   /* key that identifies an entry */
	const char *method; /* that returns the list */
	const char *group;  /* the capability; see also catalog_notified_kind() */
	const char *home; /* stored name of list.home (upstream_lists.h); NULL unless pins apply */
};

extern const struct catalog_kind_names catalog_kinds[CATALOG_METHOD + 1];

/* Limits on the size of one catalog. */
enum {
	CATALOG_ENTRIES_MAX = 16384, /* per kind */
	CATALOG_NAME_MAX = 1024,     /* bytes in a name, listed URI or URI template */
};

/* The compact JSON of a definition. */
struct catalog_text {
	struct buf json;
	size_t name_offset; /* where a prefix of the name or URI is inserted */
};

/* A tool, resource, resource template, prompt or skill in the catalog. Reference counted. */
struct catalog_entry {
	enum catalog_kind kind;
	const char *name;         /* name, URI or URI template, without any prefix */
	json_t *definition;       /* JSON object returned in list results; owned */
	struct catalog_text text; /* definition, serialized */
	/* for MCP 2025-11-25 and earlier; empty if it is the same as text */
	struct catalog_text session_text;
	struct schema *input_schema; /* owned; NULL if arguments are not validated here */
	json_t *completions; /* array of suggested values per argument; owned, may be NULL */
	json_t *required_capabilities; /* what the client must declare; owned, may be NULL */
	bool read_only;                /* has no side effects, so it is safe to retry */
	bool has_app;                  /* a tool for which apps_tool_has_app() is true */
	bool is_app_only;              /* likewise, capabilities_tool_is_app_only() */
	bool task_supported;           /* may run as an MCP task that the client polls */
	bool task_required;            /* must run as an MCP task */
	bool task_deferred;            /* becomes a task only when the provider promotes it */
	bool provider_validates;       /* the provider validates and completes arguments */
	struct provider *provider;     /* borrowed */
	void *provider_data;           /* opaque to the catalog */
	json_t *target;                /* provider-specific JSON; owned, may be NULL */

	struct catalog_entry *self; /* private: mutable alias for reference counting */
	unsigned refcount;
};

struct catalog;

/* Free the catalog and drop its reference to each entry. Accepts NULL. */
void catalog_free(struct catalog *c);

/* Create an empty catalog, to be freed with catalog_free(). */
struct catalog *catalog_new(void);

/* Return a new catalog that references the entries of c, or NULL if memory runs out. Another thread
 * may read it, but the thread of c must free it. */
struct catalog *catalog_copy(const struct catalog *c);

/* Parameters for catalog_add(); the fields correspond to those of struct catalog_entry. definition
 * must contain "name" (tool, prompt), "uri" (resource, skill) or "uriTemplate". */
struct catalog_entry_spec {
	enum catalog_kind kind;
	json_t *definition;
	json_t *completions;
	json_t *required_capabilities;
	bool task_deferred;
	bool provider_validates;
	struct provider *provider;
	void *provider_data;
	json_t *target;
};

/* Validate a definition and add it to the catalog. The new entry acquires its own references to the
 * JSON values. Returns ST_INVALID for a bad definition or ST_EXISTS for a duplicate name, both with
 * a message in reason; ST_LIMIT if the catalog is full; or ST_NOMEM. */
CHECKED enum status catalog_add(struct catalog *c, const struct catalog_entry_spec *entry,
                                char reason[SCHEMA_REASON_MAX]);

/* Create an entry that belongs to no catalog, for a request whose target the provider has not
 * listed. Its provider validates the arguments. name is copied. Returns NULL if name is not UTF-8;
 * otherwise release the result with catalog_entry_unref(). */
const struct catalog_entry *catalog_entry_new_unlisted(enum catalog_kind kind, const char *name,
                                                       bool read_only, struct provider *provider);

/* Return a copy of an upstream's tool that belongs to no catalog and has the given read_only.
 * Release it with catalog_entry_unref(). */
const struct catalog_entry *catalog_tool_reclassify(const struct catalog_entry *tool,
                                                    bool read_only);

/* Return whether a tool's definition, which may be NULL, has a true readOnlyHint. */
bool catalog_has_read_only_hint(const json_t *definition);

/* Remove all entries of the given kind that belong to provider. */
void catalog_remove(struct catalog *c, enum catalog_kind kind, const struct provider *provider);

/* Acquire a reference that keeps entry valid even if it is removed from the catalog. Returns entry;
 * release it with catalog_entry_unref(). */
const struct catalog_entry *catalog_entry_ref(const struct catalog_entry *entry);

/* Release a reference to entry, and free it if that was the last one. Accepts NULL. */
void catalog_entry_unref(const struct catalog_entry *entry);

/* Look up an entry by its exact name or URI. Returns a borrowed pointer, or NULL if
 * there is no such entry. */
const struct catalog_entry *catalog_find(const struct catalog *c, enum catalog_kind kind,
                                         const char *name);
/* Return the borrowed entry at position index, in name order, or NULL if there are fewer. */
const struct catalog_entry *catalog_at(const struct catalog *c, enum catalog_kind kind,
                                       size_t index);

/* Return a hash of the definitions of all entries (mcp/list_hash.h), in constant time. */
uint64_t catalog_hash(const struct catalog *c);

/* Return the number of entries of the given kind. */
size_t catalog_count(const struct catalog *c, enum catalog_kind kind);
/* Return the JSON key that holds entries of this kind in a list result, such as "tools" or
 * "resourceTemplates". The string is static. */
const char *catalog_kind_name(enum catalog_kind kind);

/* Return the kind whose list_changed notification covers entries of this kind. */
enum catalog_kind catalog_notified_kind(enum catalog_kind kind);

/* Return the JSON key that identifies an entry of this kind: "name", "uri" or "uriTemplate". The
 * string is static. */
const char *catalog_name_key(enum catalog_kind kind);
/* Return the names of the entries, grouped by kind: {"tools": {NAME: true, ...}, ...}. The caller
 * owns the result. */
json_t *catalog_names(const struct catalog *c);

#endif
