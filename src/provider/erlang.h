/* Functions on real Erlang nodes as tools, resources and prompts: doc/reference/tools.md.
 *
 * They are reached over links of their own, on the loop of who calls: nothing that such a node
 * sends, and no result however large, passes the loop that keeps this node in its cluster. */
#ifndef PROVIDER_ERLANG_H
#define PROVIDER_ERLANG_H

#include <stdint.h>

#include "base/status.h"

struct erlang;
struct provider;
struct uv_loop_s;

struct erlang_config {
	const char *node; /* this one; Erlang nodes see another hidden one, of a name made of it */
	const char *cookie;
	uint16_t epmd_port;
	/* The link to a node is gone. */
	void (*lost)(void *arg, const char *node);
	void *arg;
};

/* Copies. ST_INVALID: the name is too long. ST_NOMEM. */
CHECKED enum status erlang_open(struct uv_loop_s *loop, const struct erlang_config *config,
                                struct erlang **ret);
/* Nobody calls any more. These work on NULL. */
void erlang_close(struct erlang *e);
void erlang_free(struct erlang *e); /* once its loop has ended */

/* An offer's target: {"node": "calc@host", "creation": 1234, "module": "calc", "function": "add",
 * "hears": false, "timeout": 300}; creation: the life of that node in which it was offered, hears:
 * the function wants to know whom to tell how far it is, timeout: seconds. */
struct provider *erlang_provider(struct erlang *e);

/* Is a node still there? */
enum erlang_life {
	ERLANG_LIVES,
	ERLANG_ENDED,  /* its host says so, or it began anew */
	ERLANG_SILENT, /* nobody can tell */
};
/* told comes once, perhaps before this returns, and at the latest with erlang_close(). Copies. */
typedef void (*erlang_life_cb)(void *arg, enum erlang_life life);
void erlang_look(struct erlang *e, const char *node, uint32_t creation, erlang_life_cb told,
                 void *arg);

#endif
