/* What upstreams need from the gateway. */
#ifndef UPSTREAM_CORE_OPS_H
#define UPSTREAM_CORE_OPS_H

#include <stdint.h>

#include "lib/base/json.h"
#include "upstream/core/user_credential.h"

struct caller;
struct affinity_key;
struct budget;
struct buf;
struct keyring;
struct overrides;
struct provider;

/* Severity of a log message about an upstream. */
enum upstream_log_level { UPSTREAM_LOG_INFO, UPSTREAM_LOG_NOTICE, UPSTREAM_LOG_WARNING };

/* Append to link the URL at which a user connects the named upstream, or nothing on failure.
 * challenge is a WWW-Authenticate header that asks for further scopes, or NULL. */
typedef void (*upstream_link_cb)(const char *upstream, const char *user, const char *challenge,
                                 struct buf *link);

/* Callbacks from the upstream set to the gateway. Each receives arg as its first argument. */
struct upstream_set_ops {
	void *arg;
	void (*log)(void *arg, enum upstream_log_level level, const char *text);
	/* Like log, for a message about the upstream `name`, with the form of it that a bug report
	 * may have, or "". May be NULL. */
	void (*log_forms)(void *arg, enum upstream_log_level level, const char *name,
	                  const char *text, const char *public_text);
	/* A reload of the file has changed the upstream `name`. action is "add_upstream",
	 * "change_upstream" or "remove_upstream". May be NULL. */
	void (*on_config_changed)(void *arg, const char *action, const char *name);
	/* The same for the tool set `name`, with "add_tool_set", "change_tool_set" or
	 * "remove_tool_set". May be NULL. */
	void (*on_tool_set_changed)(void *arg, const char *action, const char *name);
	/* A list in the catalog of p changed: "tools", "resources" or "prompts". */
	void (*on_list_changed)(void *arg, const struct provider *p, const char *list);
	/* Pass a notification on to the client of an instance, or to all clients if owner is NULL.
	 * change is {"uri": URI} for a subscribed resource, otherwise {"method": ..., "params":
	 * ...}. The callback takes ownership of it. */
	void (*on_notification)(void *arg, const struct provider *p,
	                        const struct affinity_key *owner, json_t *change);
	/* Called on every tick for each upstream. Look up the lists that other nodes have published
	 * and pass them to upstream_import_lists(). For a cluster-wide upstream, also ensure that
	 * it has an owner; placed_here is true if that is this node. */
	void (*poll_cluster)(void *arg, struct provider *p, bool placed_here);
	/* Return whether another node is better suited to start an instance of the upstream, given
	 * that this one has no room or fails to start it. Optional. */
	bool (*has_better_node)(void *arg, struct provider *p);
	/* Return whether any other node could start an instance of the upstream. Optional. */
	bool (*has_other_node)(void *arg, struct provider *p);
	/* Return whether all members use home_entry_rank_by_size(). Optional. */
	bool (*may_rank_by_size)(void *arg);
	/* A process has started, finished a call or stopped in the home with this ID. shared_server
	 * is the name of its upstream if that is "shared", or else NULL. Optional. */
	void (*on_home_used)(void *arg, const char *entry, const char *shared_server);
	/* Return whether no process may run in the principal's home, because this node is being
	 * removed. principal is "" for a "cluster" upstream. Optional. */
	bool (*is_home_closed)(void *arg, const struct provider *p, const char *principal);
	/* Return whether an operator has blocked a user's principal. user is its name, or "" if
	 * that is not known. Optional. */
	bool (*is_blocked)(void *arg, const char *principal, const char *user);
	/* Return whether the caller is a program, which must not use the credentials that a person
	 * has stored under the same name. Optional. */
	bool (*is_program)(void *arg, const struct caller *caller);
	/* Return whether an instance's owner is known to have no access to the named upstream.
	 * owner is the caller of its latest call. Before the first, only the principal and possibly
	 * the user's name are set. Optional. */
	bool (*has_lost_access)(void *arg, const struct caller *owner, const char *upstream);
	/* Publish to other nodes the lists that this node fetched from the upstream. lists is
	 * borrowed. */
	void (*publish_lists)(void *arg, struct provider *p, json_t *lists);
	/* Make the overrides of a client's instance known to all nodes (upstream/catalog.h).
	 * overrides is borrowed. A lister (upstream/instance/login.h) has no placement. If this
	 * returns true, it must call upstream_overrides_stored() later. */
	bool (*store_overrides)(void *arg, struct provider *p, const struct affinity_key *owner,
	                        bool is_lister, const struct overrides *overrides);
	/* Return the capabilities that the client of a session's instance declared, borrowed, or
	 * NULL if they are unknown. */
	json_t *(*client_capabilities)(void *arg, struct provider *p,
	                               const struct affinity_key *owner);
	/* Return the record of an instance that is placed on this node
	 * (upstream/instance/remote_session.h), borrowed. Returns NULL if it may not account for an
	 * earlier owner. */
	json_t *(*load_record)(void *arg, struct provider *p, const struct affinity_key *owner);
	/* Replicate a borrowed record. If this returns true, it calls upstream_record_stored()
	 * later, unless the node shuts down. */
	bool (*store_record)(void *arg, struct provider *p, const struct affinity_key *owner,
	                     json_t *record);
	bool (*is_serving)(void *arg); /* false while this node has no quorum */
	bool (*is_busy)(void *arg);    /* true while requests are delayed; optional */
	int64_t (*now_us)(void *arg);  /* a monotonic clock */
	int64_t (*wall_ms)(void *arg); /* Unix time; optional without other nodes */
	struct budget *buffers;        /* for transports; must outlive the loop, or be NULL */
	const char *gateway_id;        /* as in struct mcp_client_config; may be NULL */
	/* Return the keys that encrypt cookies, or NULL. Optional. */
	const struct keyring *(*keyring)(void);
	const struct user_credential_source *user_credentials[USER_CREDENTIAL_KINDS]; /* or NULL */
};

#endif
