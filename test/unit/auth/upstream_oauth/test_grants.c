/* Token responses, the binding of sealed grants, and the steps of a refresh. */
#include "auth/upstream_oauth/grant_refresh.h"
#include "auth/upstream_oauth/grant_settings.h"
#include "auth/vault/keyring.h"
#include "lib/base/json_text.h"
#include "testing.h"

enum { GENERATION = 7, OTHER_CLAIM = 9 };

static const struct grant_timing timing = {
    .send_ms = 3, .request_ms = 10, .claim_ms = 15, .retry_ms = 100};
static const struct grant_origin origin = {
    .token_endpoint = "https://as/token",
    .revocation_endpoint = "https://as/revoke",
    .resource = "https://mcp",
    .client = {.client_id = "a:b", .secret = "c d", .method = OAUTH_SECRET_BASIC}};
static const struct table_row no_row;

static struct grant_refresh refresh;
static struct buf value;
static struct table_row stored;

static void apply(json_t *grant, const char *body, struct grant_row *row)
{
	const struct oauth_response response = oauth_response_read(
	    NULL, 200, (struct bytes_view){(const uint8_t *)body, strlen(body)});

	assert_true(grant_set_tokens(grant, &response, 1000, row));
	json_decref(response.tokens);
}

TEST(configured_secret_goes_only_to_its_issuer)
{
	json_t *options = json_pack("{s:s, s:s, s:s}", "issuer", "https://as/", "clientId", "a:b",
	                            "clientSecret", "rotated");
	json_t *grant = grant_new(&origin);

	assert_false(grant_configure(grant, "https://as/other", options));
	assert_string_equal(json_opt_str(grant, "client_secret"), "c d");
	assert_true(grant_configure(grant, "https://as", options));
	assert_string_equal(json_opt_str(grant, "client_secret"), "rotated");
	json_decref(options);
	json_decref(grant);
}

TEST(configured_secret_goes_only_to_its_client)
{
	json_auto_t *options = json_pack("{s:s, s:s, s:s}", "issuer", "https://as", "clientId",
	                                 "other", "clientSecret", "rotated");
	json_auto_t *grant = grant_new(&origin);

	assert_false(grant_configure(grant, "https://as", options));
	assert_string_equal(json_opt_str(grant, "client_secret"), "c d");
}

TEST(response_without_refresh_token_keeps_the_old_one)
{
	json_t *grant = grant_new(&origin);
	struct oauth_request request = {0};
	struct grant_row row;

	apply(grant, "{\"access_token\":\"a\",\"expires_in\":9}", &row);
	assert_true(row.renew_ms == INT64_MAX);
	apply(grant, "{\"access_token\":\"a\",\"refresh_token\":\"r&\"}", &row);
	apply(grant, "{\"access_token\":\"b\",\"expires_in\":\"3600\"}", &row);
	assert_string_equal(grant_access_token(grant), "b");
	assert_int_equal(row.renew_ms, 1000 + 3540000);
	assert_string_equal(grant_encode_request(grant, GRANT_REFRESH, &request),
	                    origin.token_endpoint);
	assert_string_equal(
	    buf_text(&request.body),
	    "grant_type=refresh_token&refresh_token=r%26&resource=https%3A%2F%2Fmcp");
	assert_non_null(
	    strstr(buf_text(&request.headers), "Authorization: Basic YSUzQWI6YyUyMGQ=\n"));
	oauth_request_close(&request);
	json_decref(grant);
}

TEST(grant_is_bound_to_user_url_and_issuer)
{
	struct grant_row row = {.url_digest = "url", .issuer = "issuer"};
	json_t *grant = grant_new(&origin);
	char key[GRANT_KEY_SIZE];
	struct keyring keyring;
	const char *cause;
	json_t *unsealed;

	assert_int_equal(keyring_generate(&value), ST_OK);
	assert_int_equal(keyring_parse(buf_view(&value), &keyring, &cause), ST_OK);
	buf_reset(&value);
	assert_true(grant_key("alice", "notes", key));
	assert_int_equal(grant_seal(&keyring, key, &row, grant, &value), ST_OK);
	row.sealed = buf_text(&value);
	unsealed = grant_unseal(&keyring, key, &row);
	assert_true(json_equal(unsealed, grant));
	row.url_digest = "other";
	assert_null(grant_unseal(&keyring, key, &row));
	row.url_digest = "url";
	row.issuer = "other";
	assert_null(grant_unseal(&keyring, key, &row));
	row.issuer = "issuer";
	assert_true(grant_key("alice", "other", key));
	assert_null(grant_unseal(&keyring, key, &row));
	assert_true(grant_key("bob", "notes", key));
	assert_null(grant_unseal(&keyring, key, &row));
	json_decref(unsealed);
	json_decref(grant);
}

/* Give the row a new revision with this claim. */
static const struct table_row *store(uint64_t claim)
{
	buf_reset(&value);
	grant_row_encode(&value, &(struct grant_row){.claim = claim,
	                                             .generation = GENERATION,
	                                             .url_digest = "",
	                                             .issuer = "",
	                                             .sealed = "old"});
	stored = (struct table_row){.value = buf_view(&value), .revision = stored.revision + 1};
	return &stored;
}

/* Apply the pending write, and report its success. */
static enum grant_action commit(int64_t now_ms)
{
	assert_true(refresh.request.conditional);
	assert_int_equal(refresh.request.revision, stored.revision);
	if (refresh.request.action == TABLE_PUT) {
		buf_reset(&value);
		buf_bytes(&value, refresh.request.value.at, refresh.request.value.len);
		stored =
		    (struct table_row){.value = buf_view(&value), .revision = stored.revision + 1};
	}
	return grant_refresh_on_row(&refresh, ST_OK, &stored, now_ms);
}

static enum grant_action read_again(int64_t now_ms)
{
	assert_int_equal(grant_refresh_tick(&refresh), GRANT_DO_SUBMIT);
	return grant_refresh_on_row(&refresh, ST_OK, &stored, now_ms);
}

static void propose_claim(void)
{
	assert_int_equal(grant_refresh_start(&refresh, GENERATION, 0), GRANT_DO_SUBMIT);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_OK, store(0), 0), GRANT_DO_SUBMIT);
}

static enum grant_action respond(enum oauth_outcome outcome)
{
	propose_claim();
	assert_int_equal(commit(1), GRANT_DO_SEND);
	return grant_refresh_on_response(&refresh, outcome, &refresh.row, 2);
}

TEST(claim_is_taken_over_only_after_it_expires)
{
	grant_refresh_observe(&refresh, store(OTHER_CLAIM), 100);
	(void)grant_refresh_start(&refresh, GENERATION, 110);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_OK, &stored, 110), GRANT_DO_NOTHING);
	assert_int_equal(read_again(114), GRANT_DO_NOTHING);
	assert_int_equal(read_again(115), GRANT_DO_SUBMIT);
	/* A third node wins, and gets its full time. */
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, store(OTHER_CLAIM + 2), 116),
	                 GRANT_DO_NOTHING);
	assert_int_equal(read_again(130), GRANT_DO_NOTHING);
	assert_int_equal(read_again(131), GRANT_DO_SUBMIT);
	assert_int_equal(commit(132), GRANT_DO_SEND);
}

TEST(slow_claim_is_renewed_before_the_request)
{
	propose_claim();
	assert_int_equal(commit(4), GRANT_DO_NOTHING);
	assert_int_equal(read_again(5), GRANT_DO_SUBMIT);
	assert_int_equal(commit(8), GRANT_DO_SEND);
}

TEST(result_is_written_until_it_is_committed)
{
	assert_int_equal(respond(OAUTH_ISSUED), GRANT_DO_SUBMIT);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_FENCED, &no_row, 3), GRANT_DO_NOTHING);
	assert_int_equal(grant_refresh_tick(&refresh), GRANT_DO_SUBMIT);
	/* The row has changed, but still has the claim. */
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, store(refresh.row.claim), 99),
	                 GRANT_DO_SUBMIT);
	assert_int_equal(commit(99), GRANT_DO_FINISH);
	assert_int_equal(refresh.status, ST_OK);
}

TEST(late_tokens_are_stored_once_no_other_claim_is_live)
{
	(void)respond(OAUTH_ISSUED);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, store(OTHER_CLAIM), 50),
	                 GRANT_DO_NOTHING);
	assert_int_equal(grant_refresh_tick(&refresh), GRANT_DO_SUBMIT);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, store(0), 51), GRANT_DO_SUBMIT);
	assert_int_equal(commit(52), GRANT_DO_FINISH);
	assert_int_equal(refresh.status, ST_OK);
}

TEST(slow_request_extends_only_its_own_claim)
{
	propose_claim();
	assert_int_equal(commit(1), GRANT_DO_SEND);
	assert_false(grant_refresh_extends(&refresh, &stored, 4));
	assert_true(grant_refresh_extends(&refresh, &stored, 5));
	assert_false(grant_refresh_extends(&refresh, &stored, 9));
	assert_false(grant_refresh_extends(&refresh, store(OTHER_CLAIM), 20));
}

TEST(result_does_not_undo_a_disconnect)
{
	(void)respond(OAUTH_ISSUED);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, &no_row, 3), GRANT_DO_FINISH);
	assert_int_equal(refresh.status, ST_NOT_FOUND);
}

TEST(refusal_does_not_delete_another_nodes_row)
{
	assert_int_equal(respond(OAUTH_REFUSED), GRANT_DO_SUBMIT);
	assert_true(refresh.request.action == TABLE_DELETE && refresh.request.conditional);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_REFUSED, store(OTHER_CLAIM), 3),
	                 GRANT_DO_FINISH);
	assert_int_equal(refresh.status, ST_IO);
}

TEST(failure_releases_the_claim_and_delays_the_next_request)
{
	struct grant_row row;

	(void)respond(OAUTH_UNAVAILABLE);
	assert_int_equal(commit(3), GRANT_DO_FINISH);
	assert_true(grant_row_decode(stored.value, &row) && row.claim == 0);
	assert_string_equal(row.sealed, "old");
	assert_int_equal(grant_refresh_start(&refresh, GENERATION, 101), GRANT_DO_FINISH);
	assert_int_equal(refresh.status, ST_IO);
	assert_int_equal(grant_refresh_start(&refresh, GENERATION, 102), GRANT_DO_SUBMIT);
}

TEST(uncertain_request_keeps_its_claim)
{
	assert_int_equal(respond(OAUTH_UNCERTAIN), GRANT_DO_FINISH);
	refresh.retry_at_ms = 0;
	(void)grant_refresh_start(&refresh, GENERATION, 3);
	assert_int_equal(grant_refresh_on_row(&refresh, ST_OK, &stored, 3), GRANT_DO_NOTHING);
}

static int reset(void **state)
{
	(void)state;
	grant_refresh_close(&refresh);
	refresh = (struct grant_refresh){.timing = &timing};
	buf_close(&value);
	buf_init(&value, SIZE_MAX);
	return 0;
}

TEST_FIXTURE(reset, reset);

TEST(grant_without_settings_fits_no_scope)
{
	json_auto_t *options = json_pack("{s:s}", "scope", "read");

	assert_true(grant_settings_are_allowed(NULL, "https://a", "https://a/mcp", NULL));
	assert_false(grant_settings_are_allowed(NULL, "https://a", "https://a/mcp", options));
}

TEST(grant_must_fit_both_the_scope_and_the_issuer)
{
	static const struct {
		const char *granted_scope;
		const char *scope;
		const char *issuer;
		const char *url;
		bool is_allowed;
	} cases[] = {
	    {"read write", "write admin read", "https://as", "https://mcp", true},
	    {"read write", "read", "https://as", "https://mcp", false},
	    {"read write", "write", "https://as", "https://mcp", false},
	    {"read", "reader", "https://as", "https://mcp", false},
	    {"", "read", "https://as", "https://mcp", false}, /* the provider chose the scopes */
	    {"read", "read", "https://as/other", "https://mcp", false},
	    /* Without a named issuer, only the upstream's own host is trusted. */
	    {"read", "read", NULL, "https://mcp", false},
	    {"read", "read", NULL, "https://as/mcp", true},
	};

	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		json_auto_t *former = json_pack("{s:s, s:s}", "scope", cases[i].granted_scope,
		                                "issuer", "https://as");
		json_auto_t *options =
		    json_pack("{s:s, s:s*}", "scope", cases[i].scope, "issuer", cases[i].issuer);
		json_auto_t *settings = grant_settings_new(former);

		if (grant_settings_are_allowed(settings, "https://as", cases[i].url, options) !=
		    cases[i].is_allowed)
			fail_msg("case %zu", i);
	}
}
