/* The settings of the gateway. */
#ifndef GATEWAY_CORE_CONFIG_H
#define GATEWAY_CORE_CONFIG_H

#include <stddef.h>
#include <stdint.h>

#include "gateway/limits/quota.h"
#include "lib/base/status.h"
#include "upstream/core/user_credential.h"

struct catalog;
struct exec_provider;
struct gateway;
struct keyring;
struct quarantine;
struct resource_server;
struct resource_server_settings;
struct sealing_keys;
struct trace_config;
struct upstream_set;
struct user_identity;

/* Who presents the access tokens of oauth_issuer. */
enum jwt_use {
	JWT_UNUSED,
	JWT_FOR_EVERYONE, /* clients log in at that issuer, and the gateway's logins are not valid
	                   */
	JWT_FOR_PROGRAMS, /* people log in at the gateway, and no JWT may stand for one of them */
};

/* Gateway configuration. All pointers are borrowed and must outlive the gateway. */
struct gateway_config {
	struct catalog *catalog;
	struct exec_provider *commands; /* tools backed by commands, or NULL */
	struct upstream_set *upstreams; /* upstream MCP servers, or NULL */
	const char *rules_file;         /* path of the access rules; NULL or "" for none */
	const char *servers_file;       /* path of the upstream definitions; likewise */
	const char *data_dir;           /* for gateway/revision/files.h; NULL without revisions */
	bool files_seed_only;           /* ignore edits of both files once a revision exists */
	struct resource_server *oauth;  /* verifies OAuth access tokens, or NULL */
	enum jwt_use jwt_use;           /* JWT_UNUSED if oauth is NULL */
	const char *account_url;        /* external base URL if sign-in is on, or NULL */
	bool oauth_shares_names; /* access tokens have the issuer and user claim of sign-in */
	bool allow_anonymous;    /* accept remote clients even if no token is configured */
	bool prefer_sessions;    /* decline server/discover, so that clients negotiate a session */
	bool api_keys;           /* accept API keys, and require a credential */
	bool log_requests;       /* the log level is debug; see gateway_on_log_level() */
	const char *token;       /* bearer token that clients must send; "" for none */
	const char *allowed_hosts;   /* comma-separated host names besides localhost */
	const char *secret;          /* secret shared by all nodes (the Erlang cookie) */
	const char *previous_secret; /* the cookie that is being replaced, or NULL */
	bool secret_is_guessable;    /* combine it with a random one; see digest_key.h */
	const char *node;            /* this node's name, or NULL */
	int64_t request_timeout_ms;  /* how long a request waits for a confirmed read */
	int64_t partition_grace_ms;  /* how long a mutating call waits for an unreachable owner */
	int64_t copy_period_ms;      /* see placement/copy_rules.h; 0 for the default */
	size_t replay_bytes_max;     /* largest response of a mutating call that is journaled */
	/* With telemetry, call metrics are sent to the node, and spans exported if tracing is set.
	 */
	bool telemetry;
	const struct trace_config *tracing;
	/* Memory budgets in bytes; 0 for no limit. */
	size_t request_bytes_max;
	size_t upstream_buffer_bytes_max;
	struct quota_config quotas; /* per-principal limits */
	uint64_t session_ttl_ms;    /* session idle timeout; 0 disables expiry */
	/* What the metadata and challenges of the endpoints say: the external authorization server
	 * or the built-in one. NULL if there is neither. */
	const struct resource_server_settings *protected_resource;
	const struct keyring *(*keyring)(void); /* secrets_keyring(), or NULL without a key file */
	struct sealing_keys (*sealing_keys)(void); /* NULL if nothing is ever sealed */
	/* idp_admit(), or NULL without an identity provider. */
	enum status (*admit)(const struct gateway *gw, const struct user_identity *identity,
	                     const char *email, const char **ret_reason);
	bool needs_sign_in_list; /* there is an identity provider, but no oidc_allow */
	/* By kind; NULL if its feature is off. */
	const struct user_credential_source *user_credentials[USER_CREDENTIAL_KINDS];
	const struct quarantine *quarantine; /* what the node refuses after crashes, or NULL */
};

enum { MCP_BODY_MAX = 16 << 20 }; /* maximum request body size in bytes */
/* Path of the HTTP+SSE transport of MCP 2024-11-05. */
#define LEGACY_SSE_PATH "/sse"
/* Path that is followed by the name of an upstream, to use that upstream alone. */
#define MCP_UPSTREAM_PATH "/mcp/"

#endif
