/* Stdio transport for upstreams: newline-delimited messages on a subprocess's stdin and stdout. */
#include "upstream/transport.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/client/client.h"
#include "os/subprocess.h"
#include "upstream/internal.h"

struct process {
	struct transport transport; /* must be first */
	struct transport_ops ops;
	const struct server *server;
	struct child *child;
	int64_t began_ms;
	char last[256]; /* last non-blank line, for the exit message */
};

static void on_said(void *arg, const char *line, size_t len)
{
	const struct process *p = arg;

	p->ops.said(p->ops.arg, line, len, 0);
}

static void on_line(void *arg, const char *line, size_t len)
{
	struct process *p = arg;
	const int n = (int)(len < sizeof p->last ? len : sizeof p->last - 1);

	if (strspn(line, " \t\r") < len)
		(void)snprintf(p->last, sizeof p->last, "%.*s", n, line);
	p->ops.noted(p->ops.arg, line, len);
}

static void on_ended(void *arg, const struct child_end *end)
{
	struct process *p = arg;
	const struct transport_ops ops = p->ops;
	const int64_t lived_ms = servers_now_ms(p->server->all) - p->began_ms;
	char why[SERVERS_WHY_MAX];

	(void)snprintf(why, sizeof why,
	               end->why == CHILD_EXITED      ? "exited %d after %" PRId64 " ms%s%s"
	               : end->why == CHILD_SIGNALLED ? "ended by signal %d after %" PRId64 " ms%s%s"
	                                             : "said a line of more than %d MiB",
	               end->why == CHILD_TALKATIVE ? MCP_CLIENT_LINE_MAX >> 20 : end->code,
	               lived_ms, p->last[0] == '\0' ? "" : ": ", p->last);
	free(p);
	ops.ended(ops.arg, why, 0);
}

static void say(struct transport *t, const void *lines, size_t len)
{
	child_say(((struct process *)t)->child, lines, len);
}

static void pause_it(struct transport *t, bool pause)
{
	child_pause(((struct process *)t)->child, pause);
}

static void tick(struct transport *t)
{
	(void)t;
}

static bool remembers(const struct transport *t)
{
	(void)t;
	return true;
}

static void leave(struct transport *t)
{
	struct process *p = (struct process *)t;

	child_leave(p->child);
	free(p);
}

enum status transport_open_process(struct server *s, const struct transport_ops *ops,
                                   struct transport **ret, char *why)
{
	static const struct transport_type type = {say, pause_it, tick, remembers, leave};
	const struct child_config config = {.argv = s->argv,
	                                    .env = s->env,
	                                    .dir = s->dir,
	                                    .memory = s->memory_max,
	                                    .output_max = MCP_CLIENT_LINE_MAX,
	                                    .talks = true,
	                                    .lines = true,
	                                    .guard = s->all->guard,
	                                    .only_with_us = s->common};
	struct process *p = calloc(1, sizeof *p);
	const struct child_ops child = {
	    .arg = p, .line = on_line, .said = on_said, .ended = on_ended};
	char cause[CHILD_WHY_MAX] = "out of memory";
	enum status st = ST_NOMEM;

	if (p != NULL) {
		*p = (struct process){.transport = {&type},
		                      .ops = *ops,
		                      .server = s,
		                      .began_ms = servers_now_ms(s->all)};
		st = child_start(s->all->loop, &config, &child,
		                 (struct bytes_view){(const uint8_t *)"", 0}, &p->child, cause);
	}
	if (st == ST_OK) {
		*ret = &p->transport;
		return ST_OK;
	}
	free(p);
	(void)snprintf(why, SERVERS_WHY_MAX, "%.512s: %s", s->argv[0], cause);
	return st;
}
