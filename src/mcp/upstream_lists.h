/* An upstream's lists, their updates and a client's overrides, with their stored forms. Other
 * releases read those forms, so their names, quoted below, must not change. The kinds of lists are
 * in catalog_kinds[] (mcp/catalog.h). No I/O.
 *
 * A zeroed struct is valid, and has nothing. One that was decoded or copied owns its JSON values
 * and must be closed. An update that is only passed to a function may borrow them. Copies share
 * items, handshakes and hints, so those are replaced and never modified. */
#ifndef MCP_UPSTREAM_LISTS_H
#define MCP_UPSTREAM_LISTS_H

#include "lib/base/cursor.h"
#include "lib/base/json.h"
#include "mcp/catalog.h"
#include "mcp/protocol.h"

enum list_state {
	/* Not yet known. An update says nothing about it, and overrides have no differences. */
	LIST_ABSENT,
	/* null: it could not be fetched, so the receiver keeps what it has. A catalog has this
	 * state only if it had nothing to keep. */
	LIST_UNCHANGED,
	LIST_PRESENT, /* it has items, which may be empty */
};

/* The tools, resources, resource templates, prompts or skills of one generation. */
struct list {
	enum list_state state;
	/* NULL unless LIST_PRESENT. An array as the upstream sent it or, in overrides, an object
	 * with the opaque definition of each item that differs, and null for each that is gone. */
	json_t *items;
	/* The home directory of the instance that sent the items, so that every node can compare
	 * them with the pins. NULL or "" unless they mention it. */
	json_t *home;
};

/* The lists of one generation. Each JSON value is NULL until it is known. */
struct list_set {
	struct list kinds[CATALOG_KINDS];
	json_t *handshake; /* "handshake": see upstream_handshake(); not in overrides */
	/* "readOnly": {NAME: BOOLEAN} for all of the client's tools. Only in the overrides of an
	 * upstream that needs a login, whose catalog has no read-only hints. */
	json_t *hints;
	json_t *unknown; /* an object with the members that a later release has added */
};

enum fact { FACT_UNKNOWN, FACT_NO, FACT_YES };

/* What a node knows about an upstream, and publishes to the others; or an update of that, in which
 * whatever is absent, unknown or NULL stays as it is. */
struct upstream_lists {
	/* A server with only one generation uses MCP_GENERATION_SESSION, whichever it has. */
	struct list_set generations[MCP_GENERATIONS];
	enum fact is_dual;        /* "modern": the set of MCP_GENERATION_SESSIONLESS, or false */
	enum fact stateless_http; /* "sessionless": see struct upstream */
	enum fact has_companion;  /* "companion": see upstream/instance/companion.h */
	json_t *login;            /* "login": the challenge, or false if it no longer needs one */
	json_t *stamps[MCP_GENERATIONS]; /* "changedMs": see upstream/catalog/stamps.h */
};

/* How the lists of a client's own instance differ from the catalog. Its session stores them. */
struct overrides {
	struct list_set generations[MCP_GENERATIONS]; /* the second one is under "modern" */
};

static inline enum fact fact_of(bool is_true)
{
	return is_true ? FACT_YES : FACT_NO;
}

/* Make *slot a new reference to value, which may be NULL, and release its previous one. */
void list_value_replace(json_t **slot, json_t *value);
/* Replace a list with a copy of from, whose values are borrowed. */
void list_replace(struct list *list, struct list from);

/* Decode a borrowed object with arrays by kind, such as the value of CLIENT_EV_LISTS. */
struct list_set list_set_decode(json_t *object);
/* Return a copy that shares the set's values. */
struct list_set list_set_copy(const struct list_set *set);
/* Release the set's values, and zero it. The other functions named "close" do likewise. */
void list_set_close(struct list_set *set);
/* Return the heap bytes of the set's values (mcp/footprint.h). */
size_t list_set_footprint(const struct list_set *set);
/* Return the number of members in the set's stored form. */
size_t list_set_count(const struct list_set *set);

/* Decode a borrowed publication. Anything but an object has no members. */
struct upstream_lists upstream_lists_decode(json_t *publication);
/* Return a new publication. */
json_t *upstream_lists_encode(const struct upstream_lists *lists);
/* Replace lists with a copy of from, but keep their own stamps. */
void upstream_lists_replace(struct upstream_lists *lists, const struct upstream_lists *from);
/* Return the number of members in their publication, without the stamps. */
size_t upstream_lists_count(const struct upstream_lists *lists);
void upstream_lists_close(struct upstream_lists *lists);

/* Decode stored overrides into *ret. Returns false, with none, if text is empty or invalid. */
bool overrides_decode(struct bytes_view text, struct overrides *ret);
/* Append their stored form to b. */
void overrides_encode(struct buf *b, const struct overrides *overrides);
/* Return whether there is nothing to store. */
bool overrides_are_empty(const struct overrides *overrides);
void overrides_close(struct overrides *overrides);

#endif
