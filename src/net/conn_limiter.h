/* Who gets a place at a port, who is refused, and who is displaced: admission control, pure. No
 * sockets; time is data. net/listener.h asks, tests and simulations do too.
 *
 * A connection that has shown that it has business here (it proved the cookie, registered a name,
 * waits for an answer) keeps its place. Each other one has its place on loan, in one of a few
 * ranks: the first rank in which somebody can go makes room for a newcomer.
 *
 *   1. An address that hoards places gives up its oldest one.
 *   2. Otherwise the address with most places does, or whoever has been there for longest, but only
 *      after a time of grace: newcomers do not displace each other, and a flood of them displaces
 *      nobody whose address has fewer.
 *   3. When nobody can go by these rules, the oldest one does all the same; of an address that
 * hoards places, its own. But where an address has a share, and has used it up, it is refused.
 *
 * Every step takes the same time, however many places there are: a flood is refused cheaply. */
#ifndef NET_CONN_LIMITER_H
#define NET_CONN_LIMITER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/queue.h"
#include "base/status.h"

/* The same at all ports. */
enum {
	PLACES_TURN_MAX = 32, /* taken or refused in a turn: a millisecond of work at most */
	/* Strangers get a good second for what takes two round trips. */
	PLACES_GRACE_MS = 1500,
};

/* Who has to go first comes first. */
enum place_rank {
	PLACE_IDLE,    /* nobody would miss it */
	PLACE_SLOW,    /* it takes its time with what others do at once */
	PLACE_WAITING, /* we wait for it, in the midst of something */
	PLACE_BUSY,    /* it waits for us */
	PLACE_KEPT,    /* keeps its place */
	PLACE_RANKS
};

struct places_limits {
	unsigned most;        /* places; 65536 at most */
	unsigned loans;       /* of these, not kept */
	unsigned per_address; /* of the loans */
	int64_t grace_ms;     /* see above */
};

/* Embedded in a connection, zeroed when it has none. */
struct place {
	struct queue by_age;  /* in its rank, oldest first */
	struct queue at_host; /* the same of one address */
	struct places_host *host;
	uint64_t number;  /* never used again; 0: no place */
	uint64_t address; /* of IPv4; or the network of IPv6: a host has all of it */
	enum place_rank rank;
	int64_t since_ms; /* in this rank */
};

struct places;

/* ST_NOMEM. close works on NULL; nobody may have a place any more. */
CHECKED enum status places_new(const struct places_limits *limits, struct places **ret);
void places_free(struct places *p);

/* May somebody come from this address? If so, *ret_leaves has to leave first; NULL: nobody.
 * scarce: there is no room beyond what is taken, whatever the limits say. */
bool places_ask(const struct places *p, uint64_t address, int64_t now_ms, bool scarce,
                struct place **ret_leaves);
/* Take the place that places_ask() granted; its rank is PLACE_IDLE. */
void places_enter(struct places *p, struct place *place, uint64_t address, int64_t now_ms);
/* It does something else now. */
void places_move(struct places *p, struct place *place, enum place_rank rank, int64_t since_ms);
/* Give it back. No effect on who has none. */
void places_leave(struct places *p, struct place *place);

/* Who has this number; NULL: it is gone. */
struct place *places_find(const struct places *p, uint64_t number);
/* The next one at or behind *at, which is moved on; begin with 0. NULL: there are no more. The one
 * that it returned may leave before the next call. */
struct place *places_next(const struct places *p, size_t *at);
/* Who has been in this rank for longest; NULL: nobody is. */
struct place *places_oldest(const struct places *p, enum place_rank rank);

/* How many places on loan an address has that has about as many as nobody else; 0: there is none.
 */
size_t places_busiest(const struct places *p, uint64_t *ret_address);

size_t places_taken(const struct places *p);
size_t places_kept(const struct places *p);

#endif
