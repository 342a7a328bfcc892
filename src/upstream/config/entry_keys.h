/* The one description of each key in a server's entry. Validation, masks, the comparison between
 * nodes and the check of edits are derived from it.
 *
 * The zero value of each column is the cautious one: a key that has only a name, or no row at all,
 * holds a secret, and changing it may send the entry's secrets elsewhere. */
#ifndef UPSTREAM_CONFIG_ENTRY_KEYS_H
#define UPSTREAM_CONFIG_ENTRY_KEYS_H

#include <stddef.h>

enum key_type {
	KEY_CUSTOM, /* validated where it is read */
	KEY_BOOLEAN,
	KEY_STRING,
	KEY_PATTERNS,
	KEY_ALLOW_LIST,
	KEY_DENY_LIST,
	KEY_ENTRY_FILTER, /* an allow list for prompts or resources */
	KEY_SECONDS,
	KEY_RATE,
	KEY_INSTRUCTIONS,
	KEY_DISPLAY, /* for the account page; other programs' keys may resemble it */
	KEY_FOREIGN, /* a client's setting that is neither a typo nor a restriction */
};

enum key_secrecy {
	SECRECY_SECRET,    /* any string or number in it may be a secret */
	SECRECY_MIXED,     /* a URL or command line; see secret_text.h */
	SECRECY_BY_MEMBER, /* an object with secrets only where its members' rows say so */
	SECRECY_PUBLIC,
};

/* Which changes leave the entry's secrets with the same recipients. */
enum key_edit {
	EDIT_UNSAFE,      /* none, except as its members' rows allow */
	EDIT_CREDENTIALS, /* those that only replace credentials in it */
	EDIT_ISOLATED,    /* any, unless it holds a masked secret: it gets no other key's */
	EDIT_HARMLESS,    /* any */
};

/* The entries in which a key has an effect. */
enum key_transport {
	FOR_ANY,
	FOR_COMMAND,
	FOR_URL,
	FOR_URL_ITSELF, /* one of the names of the URL, of which only one is used */
};

struct entry_key {
	const char *name; /* NULL ends a table */
	enum key_type type;
	enum key_secrecy secrecy;
	enum key_edit edit;
	enum key_transport transport;
	const struct entry_key *members; /* the table for an object with fixed keys, or NULL */
};

/* The top-level keys of an entry, and their number. */
extern const struct entry_key entry_keys[];
extern const size_t entry_key_count;

/* Return the row for name in a table, which may be NULL. An unknown key gets a row of zeros, whose
 * name is NULL. */
const struct entry_key *entry_key_find(const struct entry_key *table, const char *name);

/* Like entry_key_find(), but return NULL for an unknown or foreign key. */
const struct entry_key *entry_key_find_own(const struct entry_key *table, const char *name);

#endif
