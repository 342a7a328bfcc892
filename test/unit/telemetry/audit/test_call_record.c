#include "testing.h"

#include <string.h>

#include "lib/base/address_range.h"
#include "lib/base/calendar.h"
#include "telemetry/audit/allowance.h"
#include "telemetry/audit/call_record.h"
#include "telemetry/audit/recent_calls.h"
#include "telemetry/audit/redact.h"

static void assert_redacted(const char *text, const char *expected)
{
	struct buf b;

	buf_init(&b, SIZE_MAX);
	redact_arguments(&b, (struct bytes_view){(const uint8_t *)text, strlen(text)}, NULL, NULL);
	assert_string_equal(buf_text(&b), expected);
	buf_close(&b);
}

/* Remove each "secret", as if a run of them had been replaced with something short. */
static void remove_secrets(const void *arg, char *text, size_t cap)
{
	char *out = text;

	(void)arg, (void)cap;
	while (*text != '\0') {
		if (strncmp(text, "secret", 6) == 0)
			text += 6;
		else
			*out++ = *text++;
	}
	*out = '\0';
}

TEST(excerpts_never_end_in_part_of_a_secret)
{
	static char text[6 * 20000];
	char excerpt[8];

	redact_excerpt(remove_secrets, NULL, "1234secret56789", 15, excerpt, sizeof excerpt);
	assert_string_equal(excerpt, "1234567");
	for (size_t i = 0; i < sizeof text; i++)
		text[i] = "secret"[i % 6];
	redact_excerpt(remove_secrets, NULL, text, sizeof text, excerpt, sizeof excerpt);
	assert_string_equal(excerpt, "");
}

TEST(secrets_are_redacted_by_name_and_form)
{
	assert_redacted("{\"a\": [1e400, {\"Api\\u004bey\": {\"x\": 1}}], \"b\": {}}",
	                "{\"a\":[1e400,{\"ApiKey\":\"[redacted]\"}],\"b\":{}}");
	assert_redacted("\"curl -H 'Authorization: Bearer abc' https://me:pw@host/?token=t&x=1\"",
	                "\"curl -H 'Authorization: [redacted]' "
	                "https://[redacted]@host/?token=[redacted]&x=1\"");
	assert_redacted("[\"run --password p q\", \"is \\u0065rlmcp_0123456789ab_cd ok\"]",
	                "[\"run --password [redacted] q\",\"is [redacted] ok\"]");
	assert_redacted("\"{\\\"secret\\\": \\\"a b\\\"} -----BEGIN X\\nY\"",
	                "\"{\\\"secret\\\": \\\"[redacted]\\\"} [redacted]\"");
	assert_redacted("[[[[[[[[[1]]]]]]]],2]", "[[[[[[[[\"...\"]]]]]]],2]");
}

static void add_record(struct recent_calls *calls, enum record_class class, const char *id,
                       const char *user)
{
	struct buf b;

	buf_init(&b, SIZE_MAX);
	call_record_begin_json(&b, &(struct call_record){.request_id = id, .user = user});
	buf_printf(&b, ",\"arguments\":{\"x\":1,\"tool\":\"decoy\"}}\n");
	recent_calls_add(calls, class, buf_view(&b));
	buf_close(&b);
}

static size_t count_matches(const struct recent_calls *calls, const char *name, const char *value)
{
	json_t *filter = json_pack("{s:s}", name, value);
	size_t n = 0;
	struct buf b;

	buf_init(&b, SIZE_MAX);
	recent_calls_find(calls, filter, &b);
	for (size_t i = 0; i < b.len; i++)
		n += b.base[i] == '\n';
	buf_close(&b);
	json_decref(filter);
	return n;
}

TEST(filters_are_exact_and_denials_displace_nothing_else)
{
	struct recent_calls calls;

	recent_calls_init(&calls);
	add_record(&calls, RECORD_MUTATING, "a-1.2", "ann");
	add_record(&calls, RECORD_READ, "a-12", "ann.x");
	add_record(&calls, RECORD_READ, "a-3", "x\",\"user\":\"ann");
	for (int i = 0; i < 9000; i++)
		add_record(&calls, RECORD_NOT_EXECUTED, "b-1", NULL);
	assert_int_equal(count_matches(&calls, "user", "ann"), 1);
	assert_int_equal(count_matches(&calls, "request_id", "a-1"), 1);
	assert_int_equal(count_matches(&calls, "tool", "decoy"), 0);
	assert_in_range(count_matches(&calls, "request_id", "b-1"), 1000, 8000);
	recent_calls_close(&calls);
}

TEST(recovered_records_are_no_failures)
{
	json_auto_t *failures = json_pack("{s:b}", "failures", true);
	json_auto_t *unsuccessful = json_pack("{s:b}", "unsuccessful", true);
	AUTO_BUF line = buf_with_limit(SIZE_MAX);
	AUTO_BUF found = buf_with_limit(SIZE_MAX);
	struct recent_calls calls;

	recent_calls_init(&calls);
	call_record_begin_json(&line, &(struct call_record){.method = "tools/call",
	                                                    .outcome = CALL_OUTCOME_UNKNOWN,
	                                                    .recovered = true});
	buf_printf(&line, "}\n");
	recent_calls_add(&calls, RECORD_MUTATING, buf_view(&line));
	recent_calls_find(&calls, failures, &found);
	recent_calls_find(&calls, unsuccessful, &found);
	assert_int_equal(found.len, 0);
	assert_int_equal(count_matches(&calls, "outcome", "unknown"), 1);
	recent_calls_close(&calls);
}

TEST(failures_outlast_successful_calls)
{
	json_t *filter = json_pack("{s:b}", "failures", true);
	struct recent_calls calls;
	size_t lines = 0;
	struct buf b;

	recent_calls_init(&calls);
	for (enum call_outcome outcome = 0; outcome < CALL_OUTCOME_COUNT; outcome++) {
		buf_init(&b, SIZE_MAX);
		call_record_begin_json(&b, &(struct call_record){.outcome = outcome});
		buf_printf(&b, ",\"arguments\":{\"x\":\"secret\",\"outcome\":\"error\"}}\n");
		recent_calls_add(&calls, RECORD_READ, buf_view(&b));
		buf_close(&b);
	}
	for (int i = 0; i < 9000; i++)
		add_record(&calls, RECORD_READ, "b-1", "x\",\"outcome\":\"error");
	assert_int_equal(count_matches(&calls, "outcome", "error"), 0);
	buf_init(&b, SIZE_MAX);
	recent_calls_find(&calls, filter, &b);
	for (size_t i = 1; i < b.len; i++)
		lines += b.base[i - 1] == '}' && b.base[i] == '\n';
	assert_int_equal(lines, 4);
	assert_null(memmem(b.base, b.len, "secret", 6));
	buf_close(&b);
	json_decref(filter);
	recent_calls_close(&calls);
}

TEST(timestamps_round_trip)
{
	char text[TIMESTAMP_SIZE];
	int64_t ms;

	timestamp_format(1709251199999, text);
	assert_string_equal(text, "2024-02-29T23:59:59.999Z");
	assert_true(timestamp_parse(text, &ms));
	assert_int_equal(ms, 1709251199999);
	assert_false(timestamp_parse("2023-02-29T23:59:59.999Z", &ms));
}

static void assert_client(const char *peer, const char *header, const char *expected)
{
	struct address_ranges trusted;
	char client[ADDRESS_TEXT_MAX];

	assert_true(address_ranges_parse("10.0.0.0/9, fd00::1", &trusted));
	memcpy(client, peer, strlen(peer) + 1);
	(void)address_follow_forwarded(&trusted, header, strlen(header), client);
	assert_string_equal(client, expected);
}

TEST(only_trusted_proxies_report_the_client)
{
	struct address_ranges ranges;

	assert_client("10.128.0.1", "192.0.2.7", "10.128.0.1");
	assert_client("10.127.0.1", "1.1.1.1, 192.0.2.7:80 ,10.0.0.2", "192.0.2.7");
	assert_client("fd00::1", "[2001:db8::1]:80", "2001:db8::1");
	assert_client("10.0.0.1", "192.0.2.7, unknown", "10.0.0.1");
	assert_false(address_ranges_parse("10.0.0.0/33", &ranges));
	assert_false(address_ranges_parse("10.0.0.0/", &ranges));
	assert_false(address_ranges_parse("proxy.example", &ranges));
}

TEST(allowances_are_separate_and_refill)
{
	static struct allowance allowance = {.capacity = 100, .refill_us = 1000};

	assert_true(allowance_take(&allowance, allowance_key("bob", 0), 100, 5000));
	assert_false(allowance_take(&allowance, allowance_key("bob", 0), 1, 5000));
	assert_true(allowance_take(&allowance, allowance_key("bob", 1), 100, 5000));
	assert_true(allowance_take(&allowance, allowance_key("alice", 0), 100, 5000));
	assert_false(allowance_take(&allowance, allowance_key("bob", 0), 60, 5500));
	assert_true(allowance_take(&allowance, allowance_key("bob", 0), 50, 5500));
	assert_false(allowance_take(&allowance, allowance_key("bob", 0), 101, 99000));
}
