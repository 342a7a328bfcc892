#include "node/feature/feature.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/frontend/probes.h"
#include "lib/base/alloc.h"
#include "node/api/registry.h"
#include "telemetry/metrics/metrics_table.h"

/* Every feature must be able to have a service, whichever ones are enabled. */
enum { FEATURES_MAX = FRONTEND_SERVICES_MAX, ROUTES_MAX = 64 };

static const struct feature *features[FEATURES_MAX];
static struct feature_context contexts[FEATURES_MAX];
static size_t n_features;
static size_t n_open; /* features that have a context */

void feature_register(const struct feature *feature)
{
	assert(n_features < FEATURES_MAX);
	features[n_features++] = feature;
	if (feature->settings.keys != NULL)
		config_register(&feature->settings);
	if (feature->metrics != NULL)
		metrics_register(feature->metrics);
	if (feature->functions != NULL)
		api_register(feature->functions);
}

const struct feature *feature_at(size_t i)
{
	return i < n_features ? features[i] : NULL;
}

struct feature_context *feature_context(const struct feature *feature)
{
	size_t i = 0;

	while (i < n_open && features[i] != feature)
		i++;
	assert(i < n_open);
	return &contexts[i];
}

static const void *settings_of(const struct feature *feature, const struct node_config *config)
{
	return feature->settings.keys == NULL ? NULL
	                                      : config_section_values(config, &feature->settings);
}

void features_validate(json_t *list, const struct node_config *config)
{
	for (size_t i = 0; i < n_features; i++) {
		if (features[i]->validate != NULL)
			features[i]->validate(list, config, settings_of(features[i], config));
	}
}

void features_open(struct feature_host *host)
{
	assert(n_open == 0);
	for (; n_open < n_features; n_open++) {
		const struct feature *feature = features[n_open];
		void *state = feature->state_size == 0 ? NULL : xcalloc(1, feature->state_size);

		contexts[n_open] = (struct feature_context){
		    .host = host, .settings = settings_of(feature, host->config), .state = state};
	}
}

enum status features_start(void)
{
	enum status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < n_open; i++) {
		if (features[i]->start != NULL)
			st = features[i]->start(&contexts[i]);
	}
	return st;
}

/* Append table, which may be NULL, to the n entries of all. Returns the new number. */
static size_t add_routes(struct route all[ROUTES_MAX], size_t n, const struct route *table)
{
	for (; table != NULL && table->path != NULL; table++) {
		assert(n < ROUTES_MAX);
		all[n++] = *table;
	}
	return n;
}

void features_configure_frontend(struct frontend_config *config)
{
	static const struct route probes[] = {PROBE_ROUTES, {0}};
	static struct route routes[ROUTES_MAX + 1];
	size_t n_services = 0;
	size_t n_routes = 0;

	for (size_t i = 0; i < n_open; i++) {
		n_routes = add_routes(routes, n_routes, features[i]->routes);
		if (contexts[i].service.ops == NULL)
			continue;
		assert(n_services < FRONTEND_SERVICES_MAX);
		config->services[n_services++] = contexts[i].service;
	}
	(void)add_routes(routes, n_routes, probes);
	config->routes = routes;
}

/* A control request that waits for the HTTP thread. */
struct forwarded_control {
	struct frontend_query query;
	struct control_server *control;
	uint64_t id;
	feature_respond_fn respond;
};

static void on_forwarded_control_reply(struct frontend_query *query,
                                       const struct frontend_reply *reply)
{
	struct forwarded_control *forwarded = CONTAINER_OF(query, struct forwarded_control, query);

	forwarded->respond(forwarded->control, forwarded->id, reply);
	free(forwarded);
}

void feature_forward_control(const struct feature_context *self, uint64_t id,
                             enum frontend_request_type type, const char *text,
                             feature_respond_fn respond)
{
	struct forwarded_control *forwarded = xmalloc(sizeof *forwarded);

	*forwarded = (struct forwarded_control){.query.on_reply = on_forwarded_control_reply,
	                                        .control = self->host->control,
	                                        .id = id,
	                                        .respond = respond};
	frontend_send_query(self->host->frontend, &forwarded->query, type, text, strlen(text));
}

/* An API call that waits for the HTTP thread. It is allocated in the call's arena. */
struct forwarded_call {
	struct frontend_query query;
	struct api_call *call;
};

static void on_forwarded_call_reply(struct frontend_query *query,
                                    const struct frontend_reply *reply)
{
	struct api_call *call = CONTAINER_OF(query, struct forwarded_call, query)->call;
	struct arena *a = &call->arena;

	if (reply->st == ST_OK)
		api_reply(call, term_tuple2(a, term_atom(a, "ok"),
		                            term_binary(a, reply->body.at, reply->body.len)));
	else
		api_error(call,
		          term_atom(a, reply->st == ST_NOT_FOUND ? "not_found" : "unavailable"));
}

void feature_forward_call(const struct feature_context *self, struct api_call *call,
                          enum frontend_request_type type, struct bytes_view payload)
{
	struct forwarded_call *forwarded = arena_alloc(&call->arena, sizeof *forwarded);

	if (forwarded == NULL) {
		api_reply(call, NULL);
		return;
	}
	*forwarded = (struct forwarded_call){
	    .query = {.on_reply = on_forwarded_call_reply, .timeout_us = FEATURE_CALL_TIMEOUT_US},
	    .call = call};
	frontend_send_query(self->host->frontend, &forwarded->query, type, payload.at, payload.len);
}

bool features_run_control(const char *name, uint64_t id, const char *const *args, size_t n_args)
{
	for (size_t i = 0; i < n_open; i++) {
		const struct feature_control *control = features[i]->controls;

		for (; control != NULL && control->name != NULL; control++) {
			if (strcmp(control->name, name) == 0) {
				control->run(&contexts[i], id, args, n_args);
				return true;
			}
		}
	}
	return false;
}

void features_close(void)
{
	for (; n_open > 0; n_open--) {
		if (features[n_open - 1]->stop != NULL)
			features[n_open - 1]->stop(&contexts[n_open - 1]);
		free(contexts[n_open - 1].state);
	}
}
