/* One client's view of the catalogs: which source a name or URI refers to, and the merged lists.
 * See doc/concepts/catalog.md.
 *
 * The outcome depends only on the contents of the catalogs and the order of the sources, so it is
 * the same on every node and after every restart.
 *
 *   - A tool or prompt name belongs to the node's own catalog, then to the upstream with the
 * longest prefix, then to the first upstream.
 *   - A URI belongs to the first source that lists it, or has a template or a skill that covers
 *     it. Other sources are reached through a qualified URI, erlmcp://UPSTREAM/URI.
 *   - A host lets the page of an MCP App use everything on its connection, so a view of several
 *     servers has no pages, no links to them, and no tools that are only for them. In a view of one
 *     upstream, the page can call that upstream's tools by their own names.
 *   - In a tool set, only selected tools and prompts have a name, and a renamed tool takes
 *     precedence. A URI has the same source whether or not it is selected, so that a link never
 *     leads to another upstream. */
#ifndef MCP_CATALOG_VIEW_H
#define MCP_CATALOG_VIEW_H

#include "mcp/catalog.h"
#include "mcp/upstream_lists.h"
#include "mcp/uri_template.h"

/* Limits on requests that use a view. */
enum {
	CATALOG_PAGE_BYTES = 8 << 20, /* a list has more than one page only above this size */
	CATALOG_URI_MAX = URI_TEMPLATE_URI_MAX, /* bytes in a requested URI */
	/* Bytes that one lookup may compare with the templates of one source. */
	CATALOG_MATCH_BUDGET = 2 << 20,
	/* Bytes that may be compared for all URIs of one message. */
	CATALOG_MESSAGE_BUDGET = 16 << 20,
};

/* The scheme of qualified URIs, with its separator. */
#define CATALOG_URI_SCHEME "erlmcp://"

/* A catalog and its configuration. All pointers are borrowed. */
struct catalog_source {
	const char *name;       /* of the upstream; NULL for the node's own catalog */
	const char *prefix;     /* of tool and prompt names; needs no escaping in JSON */
	const char *uri_prefix; /* starts with CATALOG_URI_SCHEME and needs no escaping, or NULL */
	const struct catalog *catalog;
	/* The client's overrides, or NULL. Their names are looked up in overrides, not catalog. */
	const struct list_set *overridden;
	const struct catalog *overrides;
	unsigned unknown_kinds;         /* bit (1 << kind) is set until that list has arrived */
	enum mcp_generation generation; /* of the lists in catalog */
	bool starting;                  /* the unknown lists are expected soon */
	bool added_later;          /* lists do not wait for it; clients get list_changed instead */
	bool serves_unlisted;      /* it may serve resources that are not in its lists */
	bool has_skills;           /* an upstream that declares the skills extension */
	struct provider *provider; /* the upstream, or NULL */
	const json_t *selection;   /* NULL unless the view is a tool set's; see mcp/selection.h */
	/* Return whether clients may access the resource uri. NULL allows all. */
	bool (*allows_uri)(const struct provider *provider, const char *uri);
};

/* The sources that a client can use, in configuration order. */
struct catalog_view {
	struct catalog_source *sources;
	size_t n;
	/* Remaining bytes of comparisons, initially CATALOG_MESSAGE_BUDGET. At 0, templates no
	 * longer match, and the URIs given to the client are qualified as a precaution. */
	size_t budget;
	bool hides_apps; /* it merges several servers; catalog_view_items() ignores this */
	/* Return whether lists may include any entry of a source. NULL includes all. */
	bool (*is_source_listed)(const void *arg, const struct catalog_source *source);
	/* Return whether lists include an entry of such a source. NULL includes all. */
	bool (*is_listed)(const void *arg, const struct catalog_source *source,
	                  const struct catalog_entry *entry);
	/* Called for each entry that catalog_view_list() appends, in order. May be NULL. */
	void (*on_listed)(const void *arg, const struct catalog_source *source,
	                  const struct catalog_entry *entry);
	const void *is_listed_arg; /* passed to all three */
};

/* The result of a lookup. Pointers are borrowed from the view and from the name looked up. */
struct catalog_route {
	const struct catalog_source *source; /* NULL if there is none */
	const struct catalog_entry *entry;   /* NULL if the source does not list the name */
	const char *name;                    /* without the source's prefix */
	bool provisional; /* a source that is still starting could change the result */
};

/* Look up a name, URI or URI template that a client sent.
 *
 * A resource resolves to the entry that lists it or to a matching template. Failing that, it
 * resolves without an entry to the only source that serves unlisted resources, or to the only such
 * source that uses its scheme. A name resolves without an entry if the list of the upstream that
 * has the longest matching prefix is unknown. */
struct catalog_route catalog_view_find(struct catalog_view *view, enum catalog_kind kind,
                                       const char *name);

/* Return whether the source's selection includes its entry with this name or URI. The page of a
 * selected tool (MCP Apps) is selected unless a pattern excludes it. */
bool catalog_source_selects(const struct catalog_source *source, enum catalog_kind kind,
                            const char *name);

/* Return whether a client must put source->uri_prefix before uri to reach source. */
bool catalog_view_needs_qualifier(struct catalog_view *view, const struct catalog_source *source,
                                  const char *uri);

/* Return whether every URI with the scheme of uri reaches source without a qualifier. It may be
 * false even so. This spares the lookups for a result with many links. */
bool catalog_view_owns_scheme(struct catalog_view *view, const struct catalog_source *source,
                              const char *uri);

/* Return the length of the source's qualifier at the start of uri, or 0. */
size_t catalog_source_qualifier_length(const struct catalog_source *source, const char *uri);

/* Return whether a list of this kind is still expected from a source that is starting. */
bool catalog_view_is_provisional(const struct catalog_view *view, enum catalog_kind kind);

/* An entry of a source, as seen through a view. */
struct catalog_item {
	const struct catalog_source *source;
	const struct catalog_entry *entry;
	const char *prefix; /* clients see this before name; NULL if they cannot see the entry */
	const char *name;   /* entry->name, unless a tool set renames it */
	/* The source that takes precedence for this name or URI, or NULL if there is no conflict.
	 */
	const struct catalog_source *rival;
};

/* Collect the listed entries of one kind, in source order. On success, the caller frees
 * *ret, whose *ret_n items borrow from the view. Returns ST_OK or ST_NOMEM. */
CHECKED enum status catalog_view_items(struct catalog_view *view, enum catalog_kind kind,
                                       struct catalog_item **ret, size_t *ret_n);

/* Append one page of the JSON result of a list method, such as tools/list, to ret, sorted by name.
 * cursor is the previous page's nextCursor, or NULL for the first page. A cursor holds nothing but
 * the last name on its page. has_session selects the definitions for MCP 2025-11-25 and earlier.
 * Returns ST_INVALID for an unrecognized cursor, ST_NOMEM, or the status of ret. */
CHECKED enum status catalog_view_list(struct catalog_view *view, enum catalog_kind kind,
                                      const char *cursor, bool has_session, struct buf *ret);

#endif
