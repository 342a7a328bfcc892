#include "testing.h"

#include <stdio.h>
#include <string.h>

#include "gateway/limits/quota.h"
#include "mcp/jsonrpc.h"

enum { SECOND_US = 1000000 };

static unsigned drain(struct quota_account *a, enum quota_bucket bucket, int64_t now_us)
{
	unsigned n = 0;

	while (n < 100000 && quota_take(a, bucket, 1, now_us) == 0)
		n++;
	return n;
}

TEST(only_users_have_default_limits)
{
	struct quota_table *t = quota_table_new(&(struct quota_config){.node_connections = 40});
	struct quota_account *a = quota_open(t, "oauth:1f");

	assert_null(quota_open(t, "anonymous"));
	assert_null(quota_open(t, "token"));
	assert_int_equal(drain(a, QUOTA_BUCKET_WORK, 0), 2 * QUOTA_USER_RATE);
	quota_add(a, QUOTA_CONNECTIONS, 10);
	assert_true(quota_within(a, QUOTA_CONNECTIONS, 1));
	quota_add(a, QUOTA_CONNECTIONS, 16);
	assert_false(quota_within(a, QUOTA_CONNECTIONS, 1));
	assert_true(quota_within_connection_reserve(a));
	quota_add(a, QUOTA_CONNECTIONS, 1);
	assert_false(quota_within_connection_reserve(a));
	quota_table_free(t);
}

TEST(defaults_admit_32_parallel_calls_of_150_ms)
{
	struct quota_table *t = quota_table_new(&(struct quota_config){0});
	struct quota_account *a = quota_open(t, "user:a");

	quota_add(a, QUOTA_CALLS, 32);
	assert_true(quota_within(a, QUOTA_CALLS, 1));
	for (int64_t round = 0; round < 1000; round++) {
		for (unsigned i = 0; i < 32; i++)
			assert_int_equal(quota_take(a, QUOTA_BUCKET_WORK, 1, round * 150000), 0);
	}
	quota_table_free(t);
}

TEST(retry_delay_is_exact_and_buckets_are_independent)
{
	struct quota_table *t = quota_table_new(&(struct quota_config){.rate = 4, .burst = 3});
	struct quota_account *a = quota_open(t, "token");

	assert_int_equal(drain(a, QUOTA_BUCKET_WORK, SECOND_US), 3);
	quota_unref(a);
	a = quota_open(t, "token"); /* reconnecting gains nothing */
	assert_int_equal(quota_take(a, QUOTA_BUCKET_WORK, 1, SECOND_US), 250);
	assert_int_equal(quota_take(a, QUOTA_BUCKET_WORK, 1, SECOND_US + 249999), 1);
	assert_int_equal(drain(a, QUOTA_BUCKET_WORK, SECOND_US + 250000), 1);
	assert_int_equal(drain(a, QUOTA_BUCKET_CONTROL, SECOND_US), 2 * QUOTA_AUXILIARY_RATE_MIN);
	assert_int_equal(drain(quota_open(t, "user:b"), QUOTA_BUCKET_WORK, SECOND_US), 3);
	assert_int_equal(drain(a, QUOTA_BUCKET_WORK, (int64_t)100 * SECOND_US), 3);
	quota_table_free(t);
}

TEST(one_request_may_exceed_the_share_of_memory)
{
	struct quota_table *t = quota_table_new(&(struct quota_config){.node_request_bytes = 3200});
	struct quota_account *a = quota_open(t, "user:a");

	quota_add(a, QUOTA_REQUEST_BYTES, 1000);
	assert_true(quota_within(a, QUOTA_REQUEST_BYTES, 1000));
	quota_add(a, QUOTA_REQUEST_BYTES, 1);
	assert_false(quota_within(a, QUOTA_REQUEST_BYTES, 1));
	quota_table_free(t);
}

TEST(idle_accounts_are_bounded_and_active_ones_are_kept)
{
	struct quota_table *t = quota_table_new(&(struct quota_config){.rate = 0});
	struct quota_account *active = quota_open(t, "user:active");
	char name[32];

	/* Usage beyond any limit marks an account, until the table forgets it. */
	for (unsigned i = 0; i < QUOTA_IDLE_ACCOUNTS_MAX + 100; i++) {
		struct quota_account *account;

		(void)snprintf(name, sizeof name, "user:%u", i);
		account = quota_open(t, name);
		quota_add(account, QUOTA_CALLS, INT32_MAX);
		quota_unref(account);
	}
	assert_true(quota_within(quota_open(t, "user:99"), QUOTA_CALLS, 0));
	assert_false(quota_within(quota_open(t, "user:100"), QUOTA_CALLS, 0));
	assert_ptr_equal(quota_open(t, "user:active"), active);
	quota_table_free(t);
}

TEST(limit_error_is_recognized_but_a_result_that_imitates_it_is_not)
{
	static const char result[] = "{\"result\":{\"error\":{\"code\":-32000,\"data\":"
	                             "{\"limit\":\"principal_calls\",\"retryAfterMs\":7}}}}";
	json_t *error = limit_error_new((struct limit_rejection){PRINCIPAL_LIMIT_CALLS, 7},
	                                EFFECT_NONE, NULL, "id-1");
	struct limit_rejection parsed;
	struct buf text;

	buf_init(&text, SIZE_MAX);
	rpc_put_error_object(&text, NULL, error);
	json_decref(error);
	error = limit_error_parse(buf_view(&text), &parsed);
	assert_non_null(error);
	assert_int_equal(parsed.limit, PRINCIPAL_LIMIT_CALLS);
	assert_int_equal(parsed.retry_ms, 7);
	assert_null(limit_error_parse((struct bytes_view){(const uint8_t *)result, strlen(result)},
	                              &parsed));
	json_decref(error);
	buf_close(&text);
}
