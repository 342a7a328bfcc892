/* What each principal uses on this node, and its limits (doc/guides/limits.md). Performs no I/O;
 * times are monotonic microseconds. Not thread-safe. */
#ifndef GATEWAY_LIMITS_QUOTA_H
#define GATEWAY_LIMITS_QUOTA_H

#include <stddef.h>
#include <stdint.h>

#include "upstream/provider/limit_error.h"

struct quota_account;
struct quota_table;

enum {
	/* A user's default requests per second and concurrent calls. Even a single node admits 32
	 * parallel calls of 150 ms, which are 213 per second. */
	QUOTA_USER_RATE = 250,
	QUOTA_USER_CALLS = 64,
	QUOTA_AUXILIARY_RATE_MIN = 500, /* tokens per second; see enum quota_bucket */
	QUOTA_USER_SHARE = 4, /* a user may fill 1/4 of the connections and request memory */
	/* Accounts that are kept only for their token buckets. The oldest are forgotten. */
	QUOTA_IDLE_ACCOUNTS_MAX = 16384,
	QUOTA_UPLOAD_UNIT = 64 << 10, /* bytes per token of QUOTA_BUCKET_UPLOAD */
};

/* The settings. A limit of 0 gives users their default, and leaves other principals unlimited. */
struct quota_config {
	uint32_t rate;  /* requests per second */
	uint32_t burst; /* requests; 0 for twice the rate */
	uint32_t calls;
	uint32_t connections;
	/* The node's capacities, from which a user's shares are derived; 0 if unlimited. */
	uint32_t node_connections;
	uint64_t node_request_bytes;
};

/* Resources that are held for some time. */
enum quota_resource {
	QUOTA_CALLS,
	QUOTA_CONNECTIONS,
	QUOTA_REQUEST_BYTES,
	QUOTA_RESOURCES,
};

/* Token buckets. Only the first can be stricter than QUOTA_AUXILIARY_RATE_MIN. */
enum quota_bucket {
	QUOTA_BUCKET_WORK,    /* messages that start something */
	QUOTA_BUCKET_CONTROL, /* messages that continue or end what has been started */
	QUOTA_BUCKET_UPLOAD,  /* large request bodies */
	QUOTA_BUCKET_RESEND,  /* resends that exceed a limit, and look for their first attempt */
	QUOTA_BUCKETS,
};

/* Create an empty table with a copy of config. */
struct quota_table *quota_table_new(const struct quota_config *config);
/* Free a table and all its accounts, which must not be used afterward. Accepts NULL. */
void quota_table_free(struct quota_table *t);
/* Return the value of a limit for users, or 0 if there is none or this table does not enforce it.
 */
uint64_t quota_user_limit(const struct quota_config *config, enum principal_limit limit);

/* Return a new reference to a principal's account, or NULL if principal is NULL or has no limits.
 * The functions below treat NULL as unlimited. */
struct quota_account *quota_open(struct quota_table *t, const char *principal);
/* Add a reference to an account, and return it. */
struct quota_account *quota_ref(struct quota_account *a);
/* Release a reference. Whatever was added under it must have been subtracted. */
void quota_unref(struct quota_account *a);

/* Add to the amount of a resource that an account holds, or subtract if amount is negative. */
void quota_add(struct quota_account *a, enum quota_resource resource, int64_t amount);
/* Return whether an account is within its limit, given that it holds `own` units for the caller.
 * One request may exceed the share of memory if the account holds little else. */
bool quota_within(const struct quota_account *a, enum quota_resource resource, uint64_t own);
/* Like quota_within() for connections, but including a reserve for control messages. */
bool quota_within_connection_reserve(const struct quota_account *a);

/* Take tokens from a bucket and return 0. If it has too few, take none and return the delay in
 * milliseconds until it has enough. tokens must be 1, or at most 1000 for QUOTA_BUCKET_UPLOAD. */
uint32_t quota_take(struct quota_account *a, enum quota_bucket bucket, uint32_t tokens,
                    int64_t now_us);
/* Like quota_take(), for one call to the named server, which allows each principal per_minute calls
 * in a minute, also all at once. per_minute is at least 1, and principal may be NULL. */
uint32_t quota_take_for_server(struct quota_table *t, const char *principal, const char *server,
                               uint32_t per_minute, int64_t now_us);
/* Return one token that quota_take() has taken. */
void quota_refund(struct quota_account *a, enum quota_bucket bucket);

#endif
