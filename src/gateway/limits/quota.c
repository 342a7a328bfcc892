/* A call counts both on the node that received it and on the node that runs it. Idle keep-alive
 * connections do not count. The internal sessions of mutating calls are counted apart from a
 * user's own, and remain for about five minutes. A sessionless call that lasts over 15 seconds
 * uses one more, which identical calls share. The default rate leaves room for an agent that
 * keeps 32 calls of 150 ms running. */
#include "gateway/limits/quota.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/principal.h"
#include "lib/base/queue.h"

enum { TABLE_BUCKETS = 4096, CONNECTION_RESERVE_MIN = 16, NS_PER_MS = 1000000 };

/* The limits of one kind of principal; 0 for none. */
struct quota_limits {
	uint64_t held[QUOTA_RESOURCES];
	int64_t token_ns[QUOTA_BUCKETS]; /* time to gain one token */
	int64_t capacity_ns[QUOTA_BUCKETS];
	bool any;
};

struct quota_account {
	struct queue hash_link;
	struct queue idle_link; /* in quota_table.idle while it has no references */
	struct quota_table *table;
	const struct quota_limits *limits;
	unsigned references;
	uint64_t held[QUOTA_RESOURCES];
	/* When each bucket will be full again, as in the generic cell rate algorithm. */
	int64_t full_at_ns[QUOTA_BUCKETS];
	char principal[];
};

struct quota_table {
	struct quota_limits user;
	struct quota_limits shared;
	struct queue buckets[TABLE_BUCKETS];
	struct queue idle; /* least recently used first */
	size_t n_idle;
};

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static uint64_t configured_or(uint64_t configured, uint64_t fallback)
{
	return configured != 0 ? configured : fallback;
}

static uint64_t user_share(uint64_t capacity)
{
	return (capacity + QUOTA_USER_SHARE - 1) / QUOTA_USER_SHARE;
}

uint64_t quota_user_limit(const struct quota_config *config, enum principal_limit limit)
{
	switch (limit) {
	case PRINCIPAL_LIMIT_RATE:
		return configured_or(config->rate, QUOTA_USER_RATE);
	case PRINCIPAL_LIMIT_UPLOAD_RATE:
		return larger(config->rate, QUOTA_AUXILIARY_RATE_MIN) * QUOTA_UPLOAD_UNIT;
	case PRINCIPAL_LIMIT_CALLS:
		return configured_or(config->calls, QUOTA_USER_CALLS);
	case PRINCIPAL_LIMIT_CONNECTIONS:
		return configured_or(config->connections, user_share(config->node_connections));
	case PRINCIPAL_LIMIT_REQUEST_BYTES:
		return user_share(config->node_request_bytes);
	default:
		return 0;
	}
}

static void set_bucket(struct quota_limits *l, enum quota_bucket bucket, uint64_t rate,
                       uint64_t burst)
{
	l->token_ns[bucket] = (int64_t)larger(1000000000 / rate, 1);
	l->capacity_ns[bucket] = l->token_ns[bucket] * (int64_t)burst;
}

static void set_rate(struct quota_limits *l, uint64_t rate, uint64_t burst)
{
	const uint64_t generous = larger(rate, QUOTA_AUXILIARY_RATE_MIN);
	const uint64_t all_calls = larger(larger(burst, 2 * generous), l->held[QUOTA_CALLS]);

	set_bucket(l, QUOTA_BUCKET_WORK, rate, configured_or(burst, 2 * rate));
	/* A client can cancel or resend all its calls at once. */
	set_bucket(l, QUOTA_BUCKET_CONTROL, generous, all_calls);
	set_bucket(l, QUOTA_BUCKET_RESEND, generous, all_calls);
	set_bucket(l, QUOTA_BUCKET_UPLOAD, generous, 2 * generous);
}

struct quota_table *quota_table_new(const struct quota_config *config)
{
	struct quota_table *t = xcalloc(1, sizeof *t);

	t->user.any = true;
	t->user.held[QUOTA_CALLS] = quota_user_limit(config, PRINCIPAL_LIMIT_CALLS);
	t->user.held[QUOTA_CONNECTIONS] = quota_user_limit(config, PRINCIPAL_LIMIT_CONNECTIONS);
	t->user.held[QUOTA_REQUEST_BYTES] = quota_user_limit(config, PRINCIPAL_LIMIT_REQUEST_BYTES);
	set_rate(&t->user, quota_user_limit(config, PRINCIPAL_LIMIT_RATE), config->burst);
	t->shared.any = config->rate != 0 || config->calls != 0 || config->connections != 0;
	t->shared.held[QUOTA_CALLS] = config->calls;
	t->shared.held[QUOTA_CONNECTIONS] = config->connections;
	if (config->rate != 0)
		set_rate(&t->shared, config->rate, config->burst);
	for (size_t i = 0; i < TABLE_BUCKETS; i++)
		queue_init(&t->buckets[i]);
	queue_init(&t->idle);
	return t;
}

void quota_table_free(struct quota_table *t)
{
	for (size_t i = 0; t != NULL && i < TABLE_BUCKETS; i++) {
		QUEUE_EACH (struct quota_account, account, &t->buckets[i], hash_link)
			free(account);
	}
	free(t);
}

/* --- Accounts -------------------------------------------------------------------------------- */

static struct quota_account *open_account(struct quota_table *t, const char *principal,
                                          const struct quota_limits *limits)
{
	struct queue *bucket = &t->buckets[principal_name_hash(principal) % TABLE_BUCKETS];
	const size_t len = strlen(principal);
	struct quota_account *a;

	QUEUE_EACH (struct quota_account, existing, bucket, hash_link) {
		if (strcmp(existing->principal, principal) == 0)
			return quota_ref(existing);
	}
	a = xcalloc(1, sizeof *a + len + 1);
	a->table = t;
	a->limits = limits;
	a->references = 1;
	memcpy(a->principal, principal, len + 1);
	queue_init(&a->idle_link);
	queue_push(bucket, &a->hash_link);
	return a;
}

struct quota_account *quota_open(struct quota_table *t, const char *principal)
{
	const size_t len = principal == NULL ? 0 : strlen(principal);
	const struct quota_limits *limits =
	    principal_is_user(principal, len) ? &t->user : &t->shared;

	return len == 0 || !limits->any ? NULL : open_account(t, principal, limits);
}

struct quota_account *quota_ref(struct quota_account *a)
{
	if (a != NULL && a->references++ == 0) {
		queue_remove(&a->idle_link);
		a->table->n_idle--;
	}
	return a;
}

void quota_unref(struct quota_account *a)
{
	struct quota_account *oldest;
	struct quota_table *t;

	if (a == NULL || --a->references > 0)
		return;
	t = a->table;
	queue_push(&t->idle, &a->idle_link);
	if (++t->n_idle <= QUOTA_IDLE_ACCOUNTS_MAX)
		return;
	oldest = CONTAINER_OF(t->idle.next, struct quota_account, idle_link);
	queue_remove(&oldest->idle_link);
	queue_remove(&oldest->hash_link);
	free(oldest);
	t->n_idle--;
}

/* --- Usage ----------------------------------------------------------------------------------- */

void quota_add(struct quota_account *a, enum quota_resource resource, int64_t amount)
{
	if (a == NULL)
		return;
	assert((int64_t)a->held[resource] + amount >= 0);
	a->held[resource] = (uint64_t)((int64_t)a->held[resource] + amount);
}

bool quota_within(const struct quota_account *a, enum quota_resource resource, uint64_t own)
{
	const uint64_t limit = a == NULL ? 0 : a->limits->held[resource];

	return limit == 0 || a->held[resource] <= limit ||
	       (resource == QUOTA_REQUEST_BYTES && a->held[resource] - own <= limit / 8);
}

bool quota_within_connection_reserve(const struct quota_account *a)
{
	const uint64_t limit = a == NULL ? 0 : a->limits->held[QUOTA_CONNECTIONS];

	return limit == 0 ||
	       a->held[QUOTA_CONNECTIONS] <= limit + larger(limit / 8, CONNECTION_RESERVE_MIN);
}

/* Take cost_ns from a bucket that holds capacity_ns. Returns as quota_take(). */
static uint32_t take(int64_t *full_at_ns, int64_t cost_ns, int64_t capacity_ns, int64_t now_us)
{
	const int64_t now_ns = now_us * 1000;
	const int64_t next_ns = (*full_at_ns > now_ns ? *full_at_ns : now_ns) + cost_ns;
	const int64_t wait_ns = next_ns - now_ns - capacity_ns;

	if (wait_ns > 0)
		return (uint32_t)((wait_ns + NS_PER_MS - 1) / NS_PER_MS);
	*full_at_ns = next_ns;
	return 0;
}

uint32_t quota_take(struct quota_account *a, enum quota_bucket bucket, uint32_t tokens,
                    int64_t now_us)
{
	if (a == NULL || a->limits->token_ns[bucket] == 0)
		return 0;
	return take(&a->full_at_ns[bucket], a->limits->token_ns[bucket] * tokens,
	            a->limits->capacity_ns[bucket], now_us);
}

/* The pair has an account of its own, whose name is no principal's. */
uint32_t quota_take_for_server(struct quota_table *t, const char *principal, const char *server,
                               uint32_t per_minute, int64_t now_us)
{
	const int64_t minute_ns = (int64_t)60000 * NS_PER_MS;
	char *name =
	    xasprintf("\n%zu:%s%s", strlen(server), server, principal == NULL ? "" : principal);
	struct quota_account *a = open_account(t, name, &t->shared);
	const uint32_t retry_ms =
	    take(&a->full_at_ns[QUOTA_BUCKET_WORK], minute_ns / per_minute, minute_ns, now_us);

	quota_unref(a);
	free(name);
	return retry_ms;
}

void quota_refund(struct quota_account *a, enum quota_bucket bucket)
{
	if (a != NULL)
		a->full_at_ns[bucket] -= a->limits->token_ns[bucket];
}
