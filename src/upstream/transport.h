/* The way to an MCP server, as its client sees it: messages go in, messages come out, until it
 * ends. At the other end is a process (transport_stdio.c) or a URL (transport_http.c). */
#ifndef UPSTREAM_TRANSPORT_H
#define UPSTREAM_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct server;
struct transport;

/* Each of these may leave the transport. */
struct transport_ops {
	void *arg;
	/* A message, without the end of its line. origin is the ID of the request whose HTTP
	 * response carried it, or 0 if the transport cannot tell. */
	void (*said)(void *arg, const char *line, size_t len, uint64_t origin);
	/* The same for people: a line of standard error. */
	void (*noted)(void *arg, const char *line, size_t len);
	/* No answer to this request will come, unless it did. undone: the server did not begin it.
	 */
	void (*lost)(void *arg, uint64_t request, const char *why, bool undone);
	/* It is over, and is not to be left any more. undone: a request that the server certainly
	 * did not begin; 0: none. */
	void (*ended)(void *arg, const char *why, uint64_t undone);
	/* Returns true if the call with this JSON-RPC ID is known to be read-only. Unlike the other
	 * callbacks, it must not close the transport. */
	bool (*is_read_only)(void *arg, uint64_t request);
};

struct transport_type {
	void (*say)(struct transport *t, const void *lines, size_t len);
	void (*pause)(struct transport *t, bool pause);
	void (*tick)(struct transport *t);
	bool (*remembers)(const struct transport *t);
	void (*leave)(struct transport *t);
};

/* First in each of them. */
struct transport {
	const struct transport_type *type;
};

/* Messages for the server, a line each. */
static inline void transport_say(struct transport *t, const void *lines, size_t len)
{
	t->type->say(t, lines, len);
}

/* Hear less of it for a while: it has to wait. */
static inline void transport_pause(struct transport *t, bool pause)
{
	t->type->pause(t, pause);
}

/* Time passed: some ten times a second. */
static inline void transport_tick(struct transport *t)
{
	t->type->tick(t);
}

/* Does the server keep something for this client, which its end would take? */
static inline bool transport_remembers(const struct transport *t)
{
	return t->type->remembers(t);
}

/* Nobody wants to hear of it any more. It ends in good order. */
static inline void transport_leave(struct transport *t)
{
	t->type->leave(t);
}

/* Begin. Nothing is told before this returns. why, of SERVERS_WHY_MAX bytes, says what is wrong. */
CHECKED enum status transport_open_process(struct server *s, const struct transport_ops *ops,
                                           struct transport **ret, char *why);
CHECKED enum status transport_open_http(struct server *s, const struct transport_ops *ops,
                                        struct transport **ret, char *why);

#endif
