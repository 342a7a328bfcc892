/* Processes that this node spawns on remote Erlang nodes; see erlang/dist/services.c for the
 * protocol. Each is tracked as a pending request (rpc.c) while it waits for a connection and until
 * it exits or times out. */
#include <assert.h>

#include "erlang/net/internal.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"

static enum status encode_spawn_call(struct net_request *q, const struct net_spawn_spec *f)
{
	const struct term *call[5];
	struct arena arena;
	struct arena *a = &arena;
	const struct term *tuple;
	enum status st;

	arena_init(a, SERVICE_ARENA_MAX);
	call[0] = term_atom(a, f->module);
	call[1] = term_atom(a, f->function);
	call[2] = f->args;
	call[3] = f->group_leader;
	call[4] = term_bool(a, f->pass_reply_pid);
	tuple = term_tuple(a, call, 5);
	st = tuple == NULL ? ST_NOMEM : term_encode(tuple, &q->call);
	arena_close(a);
	return st;
}

struct dist_message net_process_spawn_message(const struct net_request *q, const struct net_conn *c,
                                              struct arena *a, const struct term *call)
{
	const struct service_function f = {.module = term_atom_text(term_element(call, 0)),
	                                   .function = term_atom_text(term_element(call, 1)),
	                                   .args = term_element(call, 2),
	                                   .group_leader = term_element(call, 3),
	                                   .pass_reply_pid =
	                                       term_is_atom(term_element(call, 4), "true")};

	return services_build_spawn(&c->services, a, q->id, &f);
}

enum status net_spawn(struct net *n, const char *node, const struct net_spawn_spec *f,
                      const struct net_process_ops *ops, uint64_t *ret_id)
{
	struct net_request *q = net_request_new(n, NULL);
	enum status st = q == NULL ? ST_NOMEM : encode_spawn_call(q, f);

	assert(ops->on_exit != NULL);
	if (st == ST_OK) {
		q->process = *ops;
		st = net_request_start(n, node, f->timeout_ms, q);
	}
	if (st == ST_OK)
		*ret_id = q->id;
	else
		net_request_free(q);
	return st;
}

void net_process_kill(const struct net_request *q)
{
	const struct term *pid;
	struct dist_message message;
	AUTO_ARENA arena = {0};
	size_t used;

	if (q->pid.len == 0 || q->conn->state != CONN_UP)
		return;
	/* A send error can be ignored: the connection is then closing, which also terminates the
	 * process. */
	arena_init(&arena, LINK_MESSAGE_MAX);
	if (term_decode(&arena, q->pid.base, q->pid.len, &used, &pid) == ST_OK) {
		message = services_build_kill(&q->conn->services, &arena, q->id, pid);
		if (message.control != NULL)
			(void)!link_send_message(q->conn, &message);
	}
}

void net_kill(struct net *n, uint64_t id)
{
	QUEUE_EACH (struct net_request, q, &n->requests, queue) {
		if (q->id != id)
			continue;
		q->process = (struct net_process_ops){.arg = NULL};
		/* If the spawn reply is still pending, on_spawned() kills the process once its pid
		 * is known. */
		if (!q->sent || q->pid.len > 0)
			net_request_finish(n, q, NULL, NULL);
		return;
	}
}

static void on_spawned(struct net *n, struct net_request *q, const struct term *pid)
{
	if (term_encode(pid, &q->pid) != ST_OK)
		buf_reset(&q->pid); /* cannot be killed now; exits when the connection closes */
	else if (q->process.on_exit == NULL)
		net_request_finish(n, q, NULL, NULL);
}

void net_process_on_event(const struct net_conn *c, const struct service_result *r)
{
	struct net *n = c->net;
	struct net_request *q = net_request_find(c, r->id);
	struct net_process_ops ops;

	if (q == NULL || q->ping_cb != NULL || q->rpc_cb != NULL)
		return;
	ops = q->process;
	if (r->event == SERVICE_SPAWNED) {
		on_spawned(n, q, r->result);
	} else if (r->event == SERVICE_MESSAGE && ops.on_message != NULL) {
		ops.on_message(ops.arg, r->result);
	} else if (r->event == SERVICE_EXITED) {
		q->process = (struct net_process_ops){.arg = NULL};
		buf_reset(&q->pid);
		net_request_finish(n, q, NULL, NULL);
		if (ops.on_exit != NULL)
			ops.on_exit(ops.arg, r->outcome.klass, r->outcome.value, NULL);
	}
}
