#include "gateway/placement/home_census.h"

#include <stdlib.h>
#include <string.h>

#include "gateway/core/state.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "upstream/catalog.h"
#include "upstream/home_processes.h"
#include "upstream/homes.h"

enum { SILENCE_US = 5000000 };

struct home_census {
	struct gateway *gateway;
	char *member;
	json_t *principals; /* that have yet to be asked about; the first is the present one */
	json_t *servers;    /* the names of those with homes of users */
	size_t server;      /* the index of the present one */
	uint64_t query_id;
	int64_t answered_us;
	json_t *obstacle;  /* as in copies_hand_over(), or NULL */
	int64_t polled_us; /* 0 once the result has been reported */
};

static int64_t now_us(const struct home_census *census)
{
	return frontend_now_us(census->gateway->frontend);
}

static const char *get_server(const struct home_census *census)
{
	return json_string_value(json_array_get(census->servers, census->server));
}

static const char *get_principal(const struct home_census *census)
{
	return json_object_iter_key(json_object_iter(census->principals));
}

static bool is_over(const struct home_census *census)
{
	return census->obstacle != NULL || get_server(census) == NULL ||
	       get_principal(census) == NULL;
}

/* Only the answers tell which process is that member. */
static void send_query(const struct home_census *census)
{
	AUTO_BUF query = buf_with_limit(SIZE_MAX);

	if (is_over(census))
		return;
	buf_u64(&query, census->query_id);
	buf_text16(&query, get_server(census));
	buf_text16(&query, get_principal(census));
	if (buf_status(&query) == ST_OK)
		frontend_peer_broadcast(census->gateway->frontend, HOME_QUERY, query.base,
		                        query.len);
}

static void set_obstacle(struct home_census *census, const char *server, const char *user,
                         const char *cause)
{
	census->obstacle = json_pack("{s:o, s:o, s:s}", "server", json_text(server), "user",
	                             json_text(user), "cause", cause);
}

static void note_files(struct home_census *census)
{
	const char *server = get_server(census);
	const struct provider *provider =
	    upstream_set_find(census->gateway->config.upstreams, server, strlen(server));
	char user[HOME_USER_SIZE] = "";

	if (provider != NULL && upstream_has_user_homes(provider))
		upstream_home_user(provider, get_principal(census), user);
	set_obstacle(census, server, user, "it has an earlier release, and may have more homes");
}

/* home_search.c has the format. */
void home_census_on_message(struct home_census *census, struct bytes_view message)
{
	struct cursor c = cursor_of(message.at + 1, message.len - 1);
	char node[HOME_NODE_SIZE];
	uint8_t can_start;
	uint64_t rank;
	uint64_t id;

	if (census == NULL || message.at[0] != HOME_ANSWER || is_over(census))
		return;
	if (cursor_u64(&c, &id) != ST_OK || cursor_u8(&c, &can_start) != ST_OK ||
	    cursor_u64(&c, &rank) != ST_OK || cursor_text16(&c, node, sizeof node) != ST_OK)
		return;
	if (id != census->query_id || strcmp(node, census->member) != 0)
		return;
	if (rank != 0) {
		note_files(census);
		return;
	}
	census->answered_us = now_us(census);
	census->query_id++;
	census->server = (census->server + 1) % json_array_size(census->servers);
	if (census->server == 0)
		(void)json_object_del(census->principals, get_principal(census));
	send_query(census);
}

json_t *home_census_poll(struct home_census *census)
{
	const bool is_silent = now_us(census) - census->answered_us >= SILENCE_US;

	census->polled_us = is_over(census) || is_silent ? 0 : now_us(census);
	if (census->obstacle != NULL)
		return json_pack("{s:s, s:i, s:[O]}", "state", "impossible", "blocked", 1,
		                 "obstacles", census->obstacle);
	if (is_over(census))
		return json_pack("{s:s}", "state", "done");
	send_query(census);
	return json_pack("{s:s}", "state", is_silent ? "" : "waiting");
}

bool home_census_is_open(const struct home_census *census, const char *member)
{
	return census != NULL && strcmp(census->member, member) == 0 && census->polled_us != 0 &&
	       now_us(census) - census->polled_us < SILENCE_US;
}

struct home_census *home_census_new(struct gateway *gw, const char *member, json_t *principals)
{
	struct home_census *census = xcalloc(1, sizeof *census);
	const struct provider *provider = NULL;

	*census = (struct home_census){.gateway = gw,
	                               .member = xstrdup(member),
	                               .principals = principals,
	                               .servers = json_array(),
	                               .query_id = frontend_random(gw->frontend),
	                               .answered_us = frontend_now_us(gw->frontend)};
	while ((provider = upstream_set_next_home(gw->config.upstreams, provider)) != NULL) {
		if (upstream_has_user_homes(provider))
			(void)json_array_append_new(census->servers,
			                            json_text(upstream_name(provider)));
		else if (census->obstacle == NULL)
			set_obstacle(
			    census, upstream_name(provider), "",
			    "an earlier release cannot tell whether it has this server's files");
	}
	return census;
}

void home_census_free(struct home_census *census)
{
	if (census == NULL)
		return;
	free(census->member);
	json_decref(census->principals);
	json_decref(census->servers);
	json_decref(census->obstacle);
	free(census);
}
