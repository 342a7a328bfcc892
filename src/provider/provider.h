/* What answers requests of clients: programs, real Erlang nodes, operator tools, other servers. One
 * interface for all of them; examples/provider.c is a short example.
 *
 * Everything here happens in the frontend's thread: nobody may keep it waiting. */
#ifndef PROVIDER_PROVIDER_H
#define PROVIDER_PROVIDER_H

#include <jansson.h>
#include <stdbool.h>

#include "base/cursor.h"

struct call;
struct call_owner;
struct offer;
struct provider;

/* What a provider remembers between calls is at one node of the cluster at a time, where all calls
 * go. */
struct provider_memory {
	const char *name; /* of this memory, the same at all nodes; at most 128 bytes */
	bool common;      /* one for all clients; else each has his own */
	/* Work of this client comes here from now on: begin anew. forgot: there was something
	 * elsewhere, which is gone. */
	void (*arrive)(struct provider *p, const struct call_owner *c, bool forgot);
	/* It is elsewhere, or not needed any more. */
	void (*leave)(struct provider *p, const struct call_owner *c);
	/* A call of this client would start nothing, and nothing is lost if its answer is. */
	bool (*is_warm)(struct provider *p, const struct call_owner *c);
	bool per_user; /* all clients of a principal share one instance, with or without sessions */
};

struct provider {
	/* Begin. Its end comes exactly once, perhaps before this returns: call_end() or
	 * call_fail(). */
	void (*begin)(struct provider *p, struct call *c);
	/* Nobody wants to know any more: stop it, and touch c no more. Not called after its end. */
	void (*cancel)(struct provider *p, struct call *c);
	const struct provider_memory *memory; /* NULL: none, so any node does its work */
};

/* The answers to questions to the client, under the same names; null: there is none, as it cannot
 * or does not want to. Borrowed. */
typedef void (*call_answered_cb)(struct call *c, json_t *answers);

/* What is told to who asked. */
struct call_ops {
	void (*end)(struct call *c, struct bytes_view result);
	void (*fail)(struct call *c, int code, const char *message);
	void (*progress)(struct call *c, double done, double total, const char *message);
	void (*log)(struct call *c, const char *level, json_t *data);
	void (*ask)(struct call *c, json_t *questions, call_answered_cb answered);
	void (*changed)(struct call *c, const char *what, const char *uri);
	void (*later)(struct call *c);
};

/* Whose request it is: what a server remembers for one is never shown to another. */
struct call_owner {
	uint8_t id[16];    /* identifies a session or a principal */
	bool is_principal; /* the calls of this owner may come from different clients */
};

/* One request, embedded in who asks. */
struct call {
	const struct offer *offer;
	const char *method; /* of the request */
	struct call_owner owner;
	uint64_t session; /* the first 64 bits of the client's random session ID; 0: sessionless */
	json_t *params;   /* of the request; an object, or NULL; borrowed */
	const struct call_ops *ops; /* private: use the functions below */
	void *work;                 /* the provider's own */
};

/* The result: a JSON object in one line. Borrowed. */
static inline void call_end(struct call *c, struct bytes_view result)
{
	c->ops->end(c, result);
}

/* A JSON-RPC error: for requests that cannot be answered. A tool that failed has a result with
 * isError instead (MCP, tools, "Error Handling"). */
static inline void call_fail(struct call *c, int code, const char *message)
{
	c->ops->fail(c, code, message);
}

/* How far it is. total < 0: unknown; message: may be NULL. What does not grow is not told. */
static inline void call_progress(struct call *c, double done, double total, const char *message)
{
	c->ops->progress(c, done, total, message);
}

/* A message for the client's log. level: as syslog names them, "debug" to "emergency". Takes
 * data. */
static inline void call_log(struct call *c, const char *level, json_t *data)
{
	c->ops->log(c, level, data);
}

/* Questions to the client: {NAME: {"method": ..., "params": {...}}} with "elicitation/create",
 * "sampling/createMessage" or "roots/list". No others until they are answered. Takes them. The
 * answers may come hours later, from any node, or never. The provider's cancel function or
 * `answered` may run before this returns. */
static inline void call_ask(struct call *c, json_t *questions, call_answered_cb answered)
{
	c->ops->ask(c, questions, answered);
}

/* The rest takes long: a client that knows tasks need not wait, and asks after it. */
static inline void call_later(struct call *c)
{
	c->ops->later(c);
}

/* Tell clients of the whole cluster that a list changed ("tools", "prompts", "resources"), or with
 * uri that this resource did. */
static inline void call_changed(struct call *c, const char *what, const char *uri)
{
	c->ops->changed(c, what, uri);
}

#endif
