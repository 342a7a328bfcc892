/* A feature adds its settings, HTTP routes, metrics, functions and admin commands to the programs
 * through one descriptor, which node/feature/list.h names.
 *
 * The registry is global, as a process runs one node. Hooks run on the node's loop. */
#ifndef NODE_FEATURE_FEATURE_H
#define NODE_FEATURE_FEATURE_H

#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "gateway/core/config.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/json.h"

struct api_call;
struct api_entry;
struct api_host;
struct cli_command;
struct control_server;
struct gateway;
struct log;
struct metric;

/* What the node shares with its features. All pointers are borrowed. */
struct feature_host {
	const struct node_config *config;
	struct log *log;
	struct gateway_config gateway_config; /* filled in by the start hooks that precede mcp's */
	struct gateway *gateway;              /* set by mcp's start hook */
	const json_t *local_entries;          /* likewise; see api_host.local_entries */
	/* These are for use after startup. */
	struct frontend *frontend; /* NULL if the node runs without HTTP */
	struct control_server *control;
	struct api_host *api;
};

/* A feature in the running node. */
struct feature_context {
	struct feature_host *host;
	const void *settings;            /* the struct of feature.settings, or NULL */
	void *state;                     /* feature.state_size bytes, initially zero */
	struct frontend_service service; /* set by start to run on the HTTP thread; optional */
};

/* A request that an admin command sends to the local node, as with cli_relay(). */
struct feature_control {
	const char *name;
	/* Respond exactly once, now or later, with control_reply(self->host->control, id, ...).
	 * args is valid only during the call. */
	void (*run)(struct feature_context *self, uint64_t id, const char *const *args,
	            size_t n_args);
};

/* The descriptor of a feature. Every member is optional. Each table ends with a zero entry. */
struct feature {
	struct config_section settings;
	const struct route *routes;         /* their handlers run on the HTTP thread */
	const struct metric *metrics;       /* see FEATURE_METRIC() */
	const struct api_entry *functions;  /* for `erlmcp eval` and Erlang nodes */
	const struct cli_command *commands; /* of erlmcp-admin, in whose process they run */
	const struct feature_control *controls;
	size_t state_size;

	/* Check the files that the settings name, for `erlmcp validate`, and add what is wrong to
	 * list (node/feature/problems.h). It must not change anything, and no node is running. */
	void (*validate)(json_t *list, const struct node_config *config, const void *settings);
	/* Called before the HTTP thread starts, unless http_port is 0. An error, which the hook
	 * must log, stops the node: with EXIT_START for ST_NOMEM and ST_IO, otherwise with
	 * EXIT_CONFIG. */
	enum status (*start)(struct feature_context *self);
	/* Release what the state owns, after the HTTP thread has ended. It is called even if start
	 * has failed or has not run. */
	void (*stop)(struct feature_context *self);
};

/* Return the context of a registered feature, between features_open() and features_close(). Any
 * thread may call it and read the settings. Access to the state is for the feature to synchronize.
 */
struct feature_context *feature_context(const struct feature *feature);

/* Responds to the control request id, given the HTTP thread's reply. */
typedef void (*feature_respond_fn)(struct control_server *control, uint64_t id,
                                   const struct frontend_reply *reply);

/* Pass the control request id on to the HTTP thread, with a copy of text as the payload. respond is
 * called exactly once, possibly before this returns. */
void feature_forward_control(const struct feature_context *self, uint64_t id,
                             enum frontend_request_type type, const char *text,
                             feature_respond_fn respond);

enum { FEATURE_CALL_TIMEOUT_US = 5000000 };

/* Pass an API call on to the HTTP thread, with a copy of payload, and complete it with {ok, Text}
 * for the reply, or with {error, not_found}, or with {error, unavailable} after
 * FEATURE_CALL_TIMEOUT_US. */
void feature_forward_call(const struct feature_context *self, struct api_call *call,
                          enum frontend_request_type type, struct bytes_view payload);

/* --- Interface for the programs and the node ------------------------------------------------- */

/* Add a static descriptor, with its settings, metrics and functions. Call it before the
 * configuration is loaded and before any thread is started. */
void feature_register(const struct feature *feature);
/* Return the feature that was registered at position i, or NULL if i is past the last one. */
const struct feature *feature_at(size_t i);

/* Run the validate hooks. */
void features_validate(json_t *list, const struct node_config *config);

/* Create the contexts. host must stay valid until features_close(). */
void features_open(struct feature_host *host);
/* Run the start hooks until one fails, and return its status. */
CHECKED enum status features_start(void);
/* Store the services and routes of all features in config, followed by the probes' routes. */
void features_configure_frontend(struct frontend_config *config);
/* Pass a control request to the feature that handles it. Returns false if there is none. */
bool features_run_control(const char *name, uint64_t id, const char *const *args, size_t n_args);
/* Run the stop hooks and free the contexts, if there are any. */
void features_close(void);

#endif
