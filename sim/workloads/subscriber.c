#include "sim/workloads/subscriber.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "sim/checkers/check.h"
#include "sim/environment/upstreams.h"
#include "sim/workloads/key_holder.h"
#include "sim/workloads/mcp_client.h"
#include "sim/workloads/mcp_server.h"

enum {
	CONNECTIONS = 8,
	RESOURCES_MAX = 400, /* per session */
	BURST_MAX = 160,
	REQUEST_TIMEOUT_US = 300000, /* during a burst, so that it avoids a paused node */
	READ_TIMEOUT_US = 3000000,
	READ_INTERVAL_US = 500000,
	REPAIR_US = 6000000, /* of uninterrupted health, for a change to take effect */
	RELOAD_US = 8000000, /* until every node has noticed a change of the upstream */
	BODY_MAX = 256,
};

enum resource_state {
	RESOURCE_UNKNOWN, /* a request is in flight, or has failed and may yet take effect */
	RESOURCE_SUBSCRIBED,
	RESOURCE_UNSUBSCRIBED,
};

enum phase {
	PHASE_VERIFYING, /* also in a new session, until the resources are known to be listed */
	PHASE_IDLE,
	PHASE_BURST,
};

struct subscriber_conn {
	struct sim_http_conn http;
	struct sim_subscriber *subscriber;
	unsigned resource;
	enum resource_state outcome; /* of the resource, if the request succeeds */
};

struct sim_subscriber {
	struct world *world;
	unsigned upstream;
	const char *authorization;
	char session[64]; /* empty if there is none */
	int64_t session_us;
	enum phase phase;
	unsigned burst_left;
	int64_t read_us;    /* when the last read was sent */
	int64_t healthy_us; /* since when verification could have succeeded */
	uint64_t server;    /* that answered the last read, or 0 */
	unsigned n_resources;
	enum resource_state states[RESOURCES_MAX];
	bool updated[RESOURCES_MAX];
	struct sim_http_conn control; /* carries initialize and resources/read */
	struct sim_http_conn stream;
	struct subscriber_conn conns[CONNECTIONS];
};

struct sim_subscribers {
	struct prng random;
	unsigned n;
	struct sim_subscriber list[SIM_UPSTREAMS_MAX];
};

/* Sessions that share an instance use different resources. */
static void format_uri(const struct sim_subscriber *s, unsigned resource, char ret[64])
{
	(void)snprintf(ret, 64, SIM_RESOURCE_SCHEME "%u://%" PRId64 "-%u", s->upstream,
	               s->session_us, resource);
}

static void send_request(struct sim_subscriber *s, struct sim_http_conn *conn, const char *method,
                         unsigned resource)
{
	char body[BODY_MAX];
	char uri[64];

	format_uri(s, resource, uri);
	(void)snprintf(body, sizeof body,
	               "{\"jsonrpc\":\"2.0\",\"id\":%" PRId64
	               ",\"method\":\"%s\",\"params\":{\"uri\":\"%s\"}}",
	               s->world->now_us, method, uri);
	sim_http_send(conn, &(struct sim_http_request){.http_method = HTTP_METHOD_POST,
	                                               .session = s->session,
	                                               .body = body});
}

static void close_connections(struct sim_subscriber *s)
{
	sim_http_close(&s->control);
	sim_http_close(&s->stream);
	for (unsigned i = 0; i < CONNECTIONS; i++)
		sim_http_close(&s->conns[i].http);
}

static bool has_timed_out(const struct sim_http_conn *conn, int64_t timeout_us)
{
	return !sim_http_is_idle(conn) && conn->world->now_us - conn->last_activity_us > timeout_us;
}

/* --- Bursts ---------------------------------------------------------------------------------- */

static void send_change(struct subscriber_conn *conn)
{
	struct sim_subscriber *s = conn->subscriber;
	struct prng *random = &s->world->subscribers->random;
	const unsigned earlier = (unsigned)prng_range(random, 0, RESOURCES_MAX - 1);

	if (s->burst_left == 0 || s->n_resources == RESOURCES_MAX)
		return;
	s->burst_left--;
	if (s->states[earlier] == RESOURCE_SUBSCRIBED) {
		conn->resource = earlier;
		conn->outcome = RESOURCE_UNSUBSCRIBED;
	} else {
		conn->resource = s->n_resources++;
		conn->outcome = RESOURCE_SUBSCRIBED;
	}
	s->states[conn->resource] = RESOURCE_UNKNOWN;
	send_request(s, &conn->http,
	             conn->outcome == RESOURCE_SUBSCRIBED ? "resources/subscribe"
	                                                  : "resources/unsubscribe",
	             conn->resource);
}

static void on_change_response(struct sim_http_conn *http, const struct sim_http_part *p)
{
	struct subscriber_conn *conn = CONTAINER_OF(http, struct subscriber_conn, http);

	if (p->type != SIM_HTTP_RESPONSE || strstr(p->bytes, "\"result\"") == NULL)
		return;
	conn->subscriber->states[conn->resource] = conn->outcome;
	http->world->stats.calls[SIM_CALL_SUBSCRIPTION]++;
	send_change(conn);
}

static void continue_burst(struct sim_subscriber *s)
{
	bool busy = false;

	for (unsigned i = 0; i < CONNECTIONS; i++) {
		struct subscriber_conn *conn = &s->conns[i];

		if (has_timed_out(&conn->http, REQUEST_TIMEOUT_US))
			sim_http_close(&conn->http);
		if (sim_http_is_idle(&conn->http))
			send_change(conn);
		busy = busy || !sim_http_is_idle(&conn->http);
	}
	if (busy)
		return;
	world_trace(s->world, NULL, "session", "subscriber of u%u: burst ended at resource %u",
	            s->upstream + 1, s->n_resources);
	s->phase = PHASE_VERIFYING;
	s->healthy_us = s->world->now_us;
	s->server = 0;
	memset(s->updated, 0, sizeof s->updated);
}

static bool any_node_is_paused(const struct world *w)
{
	for (unsigned i = 0; i < w->n; i++) {
		if (w->nodes[i].paused)
			return true;
	}
	return false;
}

static void maybe_start_burst(struct sim_subscriber *s)
{
	struct world *w = s->world;
	struct prng *random = &w->subscribers->random;
	const bool any_paused = any_node_is_paused(w);

	if (w->now_us >= w->plan.length_us || (!any_paused && !world_chance(random, 1)))
		return;
	s->phase = PHASE_BURST;
	s->burst_left = any_paused ? BURST_MAX : (unsigned)prng_range(random, 1, BURST_MAX / 4);
	continue_burst(s);
}

/* --- Verification ---------------------------------------------------------------------------- */

/* Return what is wrong with a resource, or NULL. Other instances stay subscribed. */
static const char *find_fault(const struct sim_subscriber *s, unsigned resource)
{
	const struct sim_server *server = sim_server_find(s->world, s->server);
	char uri[64];
	bool held;

	format_uri(s, resource, uri);
	held = json_object_get(server->subscriptions, uri) != NULL;
	if (s->states[resource] == RESOURCE_SUBSCRIBED && !s->updated[resource])
		return held ? "its updates do not arrive" : "the server is not subscribed";
	if (s->states[resource] == RESOURCE_UNSUBSCRIBED && held &&
	    s->world->plan.upstreams[s->upstream].state == PLAN_STATE_SESSION &&
	    !s->world->plan.upstreams[s->upstream].http)
		return "the server is still subscribed";
	return NULL;
}

static void verify(struct sim_subscriber *s)
{
	struct world *w = s->world;
	const char *fault = s->server == 0 ? "no read succeeds" : NULL;
	unsigned resource = 0;

	while (fault == NULL && resource < s->n_resources)
		fault = find_fault(s, resource++);
	if (!check_all_nodes_healthy(w) || !sim_http_all_reachable_since(w, s->healthy_us) ||
	    sim_upstream_disrupted_since(w, s->upstream, s->healthy_us))
		s->healthy_us = w->now_us;
	if (fault == NULL) {
		s->phase = PHASE_IDLE;
	} else if (s->n_resources > 0 && w->now_us - s->healthy_us > REPAIR_US) {
		world_fail(w, CHECK_SUBSCRIPTION, "session %s, resource %d of u%u: %s", s->session,
		           (int)resource - 1, s->upstream + 1, fault);
	} else if (sim_http_is_idle(&s->control) && w->now_us - s->read_us >= READ_INTERVAL_US &&
	           !any_node_is_paused(w)) { /* a read would move the instance away from it */
		s->read_us = w->now_us;
		send_request(s, &s->control, "resources/read", RESOURCES_MAX);
	}
}

static void on_stream_part(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	struct sim_subscriber *s = CONTAINER_OF(conn, struct sim_subscriber, stream);
	const char *uri = strstr(p->bytes, "\"uri\":");
	unsigned long resource;

	if (p->type != SIM_HTTP_STREAM_EVENT || uri == NULL)
		return;
	resource = strtoul(strchr(uri, '-') + 1, NULL, 10);
	if (resource < s->n_resources)
		s->updated[resource] = true;
	else
		world_fail(s->world, CHECK_SUBSCRIPTION, "session %s received an update of %.40s",
		           s->session, uri);
}

/* --- Sessions -------------------------------------------------------------------------------- */

static void on_control_part(struct sim_http_conn *conn, const struct sim_http_part *p)
{
	static const char marker[] = SIM_RESOURCE_TEXT;
	struct sim_subscriber *s = CONTAINER_OF(conn, struct sim_subscriber, control);
	const char *text = strstr(p->bytes, marker);

	if (text != NULL)
		s->server = strtoull(text + sizeof marker - 1, NULL, 10);
	if (p->type != SIM_HTTP_RESPONSE || p->code != 200 || p->session[0] == '\0')
		return;
	(void)snprintf(s->session, sizeof s->session, "%s", p->session);
	world_trace(s->world, NULL, "session", "subscriber of u%u: %s", s->upstream + 1,
	            s->session);
	s->session_us = s->world->now_us;
	s->phase = PHASE_VERIFYING;
	s->server = s->n_resources = 0;
	memset(s->states, 0, sizeof s->states);
}

/* While nodes disagree about an upstream's entry, a subscription may be to no upstream at all. */
static bool upstream_is_changing(const struct sim_subscriber *s)
{
	const struct sim_upstream *upstream = &s->world->upstreams->list[s->upstream];

	return upstream->removals > 0 ||
	       (upstream->revision > 0 && s->world->now_us < upstream->state_reset_us + RELOAD_US);
}

static void open_session(struct sim_subscriber *s)
{
	struct world *w = s->world;

	s->authorization = key_holders_authorization(w, s->upstream % SIM_USERS);
	if (!sim_http_is_idle(&s->control) || w->now_us - s->read_us < READ_INTERVAL_US ||
	    (s->authorization == NULL && plan_has_state(&w->plan, PLAN_STATE_USER)))
		return;
	s->read_us = w->now_us;
	sim_http_send(&s->control,
	              &(struct sim_http_request){
	                  .http_method = HTTP_METHOD_POST,
	                  .body =
	                      "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"initialize\",\"params\":"
	                      "{\"protocolVersion\":\"2025-11-25\",\"capabilities\":{}}}"});
}

static void tick_subscriber(struct sim_subscriber *s)
{
	if (upstream_is_changing(s) ||
	    (s->phase == PHASE_IDLE && s->n_resources == RESOURCES_MAX)) {
		close_connections(s);
		s->session[0] = '\0';
		s->n_resources = 0;
		return;
	}
	if (has_timed_out(&s->control, READ_TIMEOUT_US))
		sim_http_close(&s->control);
	if (s->session[0] == '\0') {
		open_session(s);
		return;
	}
	if (s->phase == PHASE_VERIFYING && sim_http_serving_node(&s->stream) == NULL &&
	    has_timed_out(&s->stream, READ_INTERVAL_US))
		sim_http_close(&s->stream);
	if (sim_http_is_idle(&s->stream))
		sim_http_send(&s->stream, &(struct sim_http_request){.http_method = HTTP_METHOD_GET,
		                                                     .session = s->session});
	if (s->phase == PHASE_VERIFYING)
		verify(s);
	else if (s->phase == PHASE_IDLE)
		maybe_start_burst(s);
	else
		continue_burst(s);
}

void sim_subscribers_tick(struct world *w)
{
	for (unsigned i = 0; i < w->subscribers->n; i++)
		tick_subscriber(&w->subscribers->list[i]);
}

bool sim_subscribers_are_waiting(const struct world *w)
{
	for (unsigned i = 0; i < w->subscribers->n; i++) {
		const struct sim_subscriber *s = &w->subscribers->list[i];

		if (s->n_resources > 0 && s->phase != PHASE_IDLE &&
		    w->now_us < w->settled_us + 2 * (int64_t)REPAIR_US)
			return true;
	}
	return false;
}

static void init_subscriber(struct sim_subscriber *s, struct world *w, unsigned upstream)
{
	struct sim_http_conn conn = {
	    .world = w, .balancer = BALANCER_HEALTH_CHECKS, .authorization = &s->authorization};

	s->world = w;
	s->upstream = upstream;
	s->control = s->stream = conn;
	s->control.on_part = on_control_part;
	s->stream.on_part = on_stream_part;
	conn.on_part = on_change_response;
	for (unsigned i = 0; i < CONNECTIONS; i++)
		s->conns[i] = (struct subscriber_conn){.http = conn, .subscriber = s};
}

struct sim_subscribers *sim_subscribers_new(struct world *w)
{
	struct sim_subscribers *all = calloc(1, sizeof *all);

	assert(all != NULL);
	all->random = world_derive_prng(w->plan.seed, 141);
	for (unsigned i = 0; w->plan.resources != 0 && i < w->plan.n_upstreams; i++) {
		if (w->plan.upstreams[i].state != PLAN_STATE_SHARED)
			init_subscriber(&all->list[all->n++], w, i);
	}
	return all;
}

void sim_subscribers_free(struct sim_subscribers *all)
{
	for (unsigned i = 0; i < all->n; i++)
		close_connections(&all->list[i]);
	free(all);
}
