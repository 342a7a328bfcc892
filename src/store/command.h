/* Commands, written and read. Pure views, no copies. Bytes: doc/protocol/session-commands.md. */
#ifndef STORE_COMMAND_H
#define STORE_COMMAND_H

#include <stdbool.h>

#include "base/cursor.h"
#include "store/limits.h"
#include "store/store.h"

enum { COMMAND_VERSION = 1 };

/* Beside the guards in the head's flags: these fields follow, too. */
enum { FLAG_SEQUENCE = 4, FLAG_REQUEST_ID = 8, FLAG_UPLOAD = 16 };

/* Values are part of the format: never renumber. */
enum command_type {
	COMMAND_CREATE = 1,
	COMMAND_PUT = 2,
	COMMAND_DELETE = 3,
	COMMAND_UNSET = 4,   /* a key of a session goes */
	COMMAND_CLAIM = 5,   /* a node becomes the session's owner: a new epoch */
	COMMAND_TOUCH = 6,   /* these sessions were used, at the command's time */
	COMMAND_EXPIRE = 7,  /* these go, unless used since the proposer looked */
	COMMAND_MARK = 8,    /* remember the digests at this index */
	COMMAND_UPGRADE = 9, /* from here on all members understand a newer state version */
	COMMAND_LIMITS = 10, /* how much the store may hold */

	/* Event stream commands. An append returns the number of the new event. */
	COMMAND_APPEND = 16, /* stream, keep | event */
	COMMAND_TRIM = 17,   /* stream, number up to which events go */
	COMMAND_CLOSE = 18,  /* stream: it goes */

	/* Of a text that is too long for a command. Answered with the number of missing parts. */
	COMMAND_UPLOAD = 40, /* length of all of it, number of the part from 0 | the part */
	COMMAND_UPLOAD_DELETE = 41,
	COMMAND_TYPES
};

/* What a create says about the session. */
struct session_attrs {
	const uint8_t *info; /* the client's name, version, ... */
	size_t info_len;
	const uint8_t *protocol; /* protocol version agreed on */
	size_t protocol_len;
	const uint8_t *capabilities; /* capabilities agreed on */
	size_t capabilities_len;
	const uint8_t *principal; /* whom it belongs to; empty: nobody in particular */
	size_t principal_len;
	uint64_t owner;  /* node that serves it; 0: none */
	uint64_t ttl_ms; /* expires after so long without use; 0: never */
};

struct command_key {
	const uint8_t *bytes;
	size_t len;
	bool checked;      /* the key's revision must be `expected` */
	uint64_t expected; /* 0: there must be no such key */
};

/* A session to expire, as the proposer saw it. */
struct expiry {
	struct session_id id;
	int64_t active_ms; /* its last use */
	uint64_t revision; /* its last change */
};

void command_create(struct buf *b, const struct command_head *h, const struct session_id *id,
                    const struct session_attrs *a);
void command_put(struct buf *b, const struct command_head *h, const struct session_id *id,
                 const struct command_key *key, const uint8_t *value, size_t value_len);
void command_unset(struct buf *b, const struct command_head *h, const struct session_id *id,
                   const struct command_key *key);
void command_delete(struct buf *b, const struct command_head *h, const struct session_id *id);
void command_claim(struct buf *b, const struct command_head *h, const struct session_id *id,
                   uint64_t owner);
/* At most TOUCH_MAX ids. */
void command_touch(struct buf *b, const struct command_head *h, const struct session_id *ids,
                   size_t n);
/* At most EXPIRE_MAX. */
void command_expire(struct buf *b, const struct command_head *h, const struct expiry *list,
                    size_t n);
void command_mark(struct buf *b, const struct command_head *h);
void command_upgrade(struct buf *b, const struct command_head *h, uint32_t version);
void command_limits(struct buf *b, const struct command_head *h, const struct store_limits *l);

/* Numbers and texts of a command, in the order of its type's comment. */
enum { COMMAND_NUMBERS = 5, COMMAND_TEXTS = 1 };
struct command_fields {
	uint64_t numbers[COMMAND_NUMBERS];
	struct bytes_view texts[COMMAND_TEXTS];
};
/* Types from APPEND on. */
void command_fields(struct buf *b, const struct command_head *h, enum command_type type,
                    const struct session_id *id, const struct command_fields *f);
/* It is about one session or object. */
bool command_has_id(enum command_type type);
/* How many numbers and texts a type has. */
void command_shape(enum command_type type, unsigned *ret_numbers, unsigned *ret_texts);

struct command {
	enum command_type type;
	struct command_head head;
	struct cursor body; /* all behind the head: what it asks for */
	struct session_id id;
	struct session_attrs attrs; /* CREATE */
	struct command_key key;     /* PUT, UNSET */
	/* PUT: its value is the first text. CLAIM: owner; UPGRADE: version; LIMITS: all of them;
	 * and from APPEND on. */
	struct command_fields fields;
	struct cursor list; /* TOUCH, EXPIRE: n items of the same size */
	size_t n;
};

/* The one text that an upload may stand for; NULL: this type has none. */
struct bytes_view *command_large_text(struct command *cmd);
/* Of a whole text: what a command says of its upload (command_head.upload_sum). */
uint64_t command_text_sum(const uint8_t *text, size_t len);

/* The state version that the command would upgrade to; 0: it is none, or no upgrade. */
uint64_t command_upgrades_to(const uint8_t *bytes, size_t len);

/* Read one command; ret's pointers point into bytes. ST_UNSUPPORTED for an unknown version or
 * type, ST_MALFORMED for everything else. */
CHECKED enum status command_decode(const uint8_t *bytes, size_t len, struct command *ret,
                                   struct fault *fault);

#endif
