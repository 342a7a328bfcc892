/* What clients find here: tools, resources, templates of resources, prompts and skills, each with
 * who answers for it.
 *
 * Lists are in the order of names, so that every node tells the same; long ones come in pages. */
#ifndef MCP_CATALOG_H
#define MCP_CATALOG_H

#include <stdbool.h>
#include <stddef.h>

#include <jansson.h>

#include "base/buf.h"
#include "base/status.h"
#include "mcp/schema.h"

struct provider; /* provider/provider.h */

enum offer_kind {
	OFFER_TOOL,
	OFFER_RESOURCE,
	OFFER_TEMPLATE,
	OFFER_PROMPT,
	OFFER_SKILL,
	OFFER_KINDS
};

enum {
	OFFERS_MAX = 4096, /* of a kind */
	OFFERS_PAGE = 100, /* of them told at a time */
	OFFER_NAME_MAX = 1024,
	/* Bytes in a requested URI. RFC 9110, 4.1 recommends supporting at least 8,000. */
	CATALOG_URI_MAX = 8192,
	/* Bytes of templates and URIs that may be compared on behalf of one message. */
	CATALOG_MATCH_BUDGET = 4 << 20,
};

struct offer {
	enum offer_kind kind;
	const char *name;     /* its uri, or the pattern of one: of resources, templates, skills */
	json_t *text;         /* as lists tell it; owned */
	struct buf listed;    /* ... in one line: lists are asked for often */
	struct schema *input; /* of a tool's arguments; owned; NULL: they are not checked here */
	json_t *completes;    /* values of its arguments, an array each; owned; NULL: none */
	json_t *needs;        /* abilities that a client must have; owned; NULL: none */
	bool read_only;       /* it changes nothing, so it may be done twice */
	bool may_be_task;     /* a client may ask after it instead of waiting, ... */
	bool must_be_task;    /* ... or has to; */
	bool later;           /* ... from when its provider says so, not from the beginning */
	bool minds_arguments; /* its provider checks them, and completes them */
	bool hidden;          /* found by who knows its name, and in no list */
	struct provider *provider; /* borrowed */
	void *work;                /* the provider's own */
	json_t *target;            /* the same, owned; or NULL */

	struct offer *self; /* private ... */
	unsigned uses;
};

struct catalog;

/* Works on NULL. */
void catalog_free(struct catalog *c);
CHECKED enum status catalog_new(struct catalog **ret);

/* Add one; takes references to its values. text has its name (tool, prompt), uri (resource, skill)
 * or uriTemplate. ST_INVALID: why names what is wrong with it; ST_EXISTS: there is one of that
 * name; ST_LIMIT; ST_NOMEM. */
struct offer_of {
	enum offer_kind kind;
	json_t *text;
	json_t *completes;
	json_t *needs;
	bool later;
	bool minds_arguments;
	bool hidden;
	struct provider *provider;
	void *work;
	json_t *target;
};
CHECKED enum status catalog_add(struct catalog *c, const struct offer_of *o,
                                char why[SCHEMA_WHY_MAX]);

/* A provider has nothing of this kind any more. */
void catalog_remove(struct catalog *c, enum offer_kind kind, const struct provider *provider);

/* An offer is there until it is removed, and for whoever holds it until it is released. */
const struct offer *offer_hold(const struct offer *o);
void offer_release(const struct offer *o); /* works on NULL */

/* NULL: there is none. */
const struct offer *catalog_find(const struct catalog *c, enum offer_kind kind, const char *name);
/* Return the first template that matches uri (RFC 6570 level 1: {name} matches one or more bytes
 * other than a slash), or NULL. A URI longer than CATALOG_URI_MAX never matches.
 *
 * The bytes compared are subtracted from *budget, and the search stops when it reaches 0. All URIs
 * of one message share a budget that starts at CATALOG_MATCH_BUDGET. */
const struct offer *catalog_match_within(const struct catalog *c, const char *uri, size_t *budget);
/* catalog_match_within() with a full budget, for a message that has a single URI. */
const struct offer *catalog_match(const struct catalog *c, const char *uri);

/* The result of tools/list and so on, behind cursor (NULL: from the first). ST_INVALID: the cursor
 * is none of ours. */
CHECKED enum status catalog_list(const struct catalog *c, enum offer_kind kind, const char *cursor,
                                 struct buf *ret);
size_t catalog_count(const struct catalog *c, enum offer_kind kind);
/* How lists name a kind: "tools", "resources", "resourceTemplates", "prompts"; static. And what one
 * of it is known by: "name", "uri", "uriTemplate". */
const char *catalog_kind_name(enum offer_kind kind);
const char *catalog_name_key(enum offer_kind kind);
/* Names of all that there is, or of what lists tell: {"tools": {NAME: true, ...}, ...}. To be
 * released; NULL: no memory. */
json_t *catalog_names(const struct catalog *c, bool hidden);
/* The kind that a method lists, as tools/list does. False: it is no such method. */
bool catalog_lists(const char *method, enum offer_kind *ret);

#endif
