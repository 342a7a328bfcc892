/* What the parts of the gateway share. */
#ifndef GATEWAY_CORE_STATE_H
#define GATEWAY_CORE_STATE_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/core/config.h"
#include "gateway/frontend/frontend.h"
#include "lib/base/budget.h"
#include "mcp/resume_token.h"

struct access;
struct audit_log;
struct auth_state;
struct call_table;
struct catalog_changes;
struct copy_service;
struct digest_key_loader;
struct listeners;
struct placement_table;
struct provider;
struct quota_table;
struct revision_changes;
struct revision_files;
struct revision_store;
struct telemetry;
struct reconnections;
struct transport;
struct upstream_config_watch;

/* Timeouts and size limits of the gateway. */
enum {
	/* How long a completed journal is retained. Clients resume within seconds, or after a
	 * laptop wakes from sleep. */
	JOURNAL_RETENTION_MS = 300000,
	TASK_RETENTION_MS = 3600000, /* the same for a task, whose client may poll much later */
	/* How long an owner may be unreachable before a mutating call, or any call to a
	 * cluster-wide upstream, moves its instance. By then, the old process of a cluster-wide
	 * instance must be gone. A stalled node's is killed after SUBPROCESS_WATCHDOG_STALL_MS. A
	 * node that is cut off gives up within 1.6 default election timeouts, and then needs up to
	 * twice SUBPROCESS_GRACE_MS to stop it. */
	INSTANCE_GRACE_US = 3000000,
	/* Idle timeout of an internal session, until it takes on the lifetime of a journal. */
	INTERNAL_SESSION_TTL_MS = 3600000,
	GATEWAY_BUCKETS = 1024, /* Number of buckets in each of the gateway's hash tables. */
};

/* A node's MCP endpoint. Once opened, it is used only on the HTTP thread. */
struct gateway {
	struct gateway_config config;
	struct frontend *frontend;
	const char *instructions; /* configured text for the initialize result, or NULL */
	uint64_t process;         /* cluster-wide ID of this process, from the replica */
	bool closing;             /* the service is stopping: start no more writes */

	struct evp_mac_ctx_st *hmac; /* for digest.h; owned */
	/* HMAC key for internal IDs that clients never see (auth/digest_key.h). */
	uint8_t name_key[RESUME_TOKEN_KEY_BYTES];
	/* HMAC key for digests that clients can see (auth/digest_key.h). */
	uint8_t digest_key[RESUME_TOKEN_KEY_BYTES];
	bool digest_key_known; /* neither key may be used before this is set */

	struct budget request_budget;   /* sum of all struct retained */
	struct budget upstream_buffers; /* shared by upstreams and command tools */
	uint64_t request_id_prefix;     /* random, so that request IDs are unique in the cluster */
	uint64_t requests;              /* number of request IDs generated */
	int64_t stats_reported_us;      /* when upstream statistics were last reported */
	uint64_t stats_reports;         /* how often they have been sent */

	/* The state of each part, which only that part can see. All of it is owned. */
	struct queue append_retry_queue;
	struct quota_table *quotas;
	struct auth_state *auth;
	struct digest_key_loader *digest_key_loader;
	struct access *access;
	struct telemetry *telemetry; /* NULL if disabled or closed */
	struct audit_log *audit;
	struct placement_table *placements;
	struct copy_service *copies; /* NULL if the node cannot have homes */
	struct queue notice_outboxes;
	struct queue catalog_syncs;
	struct catalog_changes *changes;
	struct upstream_config_watch *upstream_config;
	struct revision_store *revisions;
	struct revision_changes *revision_changes;
	struct revision_files *revision_files;
	struct call_table *calls;
	struct transport *transport;
	struct listeners *listeners;
	struct reconnections *reconnections;
};

/* Name of the gateway among the services of the HTTP thread. */
#define GATEWAY_SERVICE "gateway"

/* Return the gateway that the HTTP thread hosts, or NULL if it has none. */
struct gateway *gateway_of(const struct frontend *f);

/* Like frontend_log(), for a message about an upstream, whose name is put in front. */
void gateway_log_upstream(const struct gateway *gw, enum log_level level,
                          const struct provider *upstream, const char *fmt, ...) PRINTF(4, 5);

/* Log a warning about an upstream. */
void gateway_log_warning(const struct gateway *gw, const struct provider *upstream,
                         const char *problem, const char *cause);

/* Return true once the tool, prompt and resource lists of every upstream are either known or have
 * been looked up in the cluster, or if there are no upstreams. arg is the struct gateway. */
bool gateway_catalog_ready(const void *arg);

/* Size of a request ID, including the NUL. */
enum { REQUEST_ID_SIZE = 40 };

/* Generate the ID of a new request. It is unique in the cluster. */
void gateway_next_request_id(struct gateway *gw, char ret[REQUEST_ID_SIZE]);

#endif
