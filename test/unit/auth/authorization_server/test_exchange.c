/* Logins and the token endpoint, on a table of one row and with a clock that the tests set. */
#include <stdio.h>
#include <string.h>

#include "auth/authorization_server/token_form.h"
#include "support/testing.h"

enum { MAX_AGE_MS = 7200000 };

/* The example of RFC 7636, appendix B. */
#define VERIFIER  "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
#define CHALLENGE "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"

static const struct provider_verdict allowed = {.identity = "{\"user\":\"alice\"}",
                                                .provider_token = {(const uint8_t *)"second", 6}};

static struct table_row row;
static uint8_t stored[LOGIN_RECORD_MAX];
static int64_t now_ms;
static uint64_t counter;
static struct login_token code;

static void store_row(struct bytes_view value, int64_t expires_ms)
{
	memcpy(stored, value.at, value.len);
	row = (struct table_row){{(const uint8_t *)code.id, LOGIN_ID_SIZE - 1},
	                         {stored, value.len},
	                         ++counter,
	                         expires_ms};
}

static void create_login(const char *sealed)
{
	const struct caller caller = caller_of("user:alice", json_pack("{s:s}", "user", "alice"));
	const struct login_grant grant = {&caller,   "client", "Client", "https://c/",
	                                  CHALLENGE, "/mcp/a", NULL};
	struct buf value;

	now_ms = 1000000;
	code = login_code_new((const uint64_t[]){1, 2, 3, 4, 5});
	buf_init(&value, LOGIN_RECORD_MAX);
	assert_int_equal(login_create(&grant, &code,
	                              (struct bytes_view){(const uint8_t *)sealed, strlen(sealed)},
	                              now_ms, MAX_AGE_MS, &value),
	                 ST_OK);
	store_row(buf_view(&value), now_ms + LOGIN_CODE_LIFETIME_MS);
	buf_close(&value);
	json_decref(caller.encoded);
}

static enum status execute(const struct table_request *request)
{
	if (!table_row_is_live(&row, now_ms))
		row = (struct table_row){.revision = 0};
	if (request->conditional && request->revision != row.revision)
		return ST_REFUSED;
	if (request->action == TABLE_PUT)
		store_row(request->value, request->expires_ms);
	else if (row.revision == 0)
		return ST_NOT_FOUND;
	else if (request->action == TABLE_DELETE)
		row.revision = 0;
	return ST_OK;
}

static enum exchange_action run(struct exchange *exchange, enum exchange_action action)
{
	while (action == EXCHANGE_SUBMIT)
		action = exchange_on_row(exchange, execute(&exchange->submit), &row, NULL, now_ms);
	return action;
}

static struct token_request request_with(struct login_token token)
{
	return (struct token_request){token,    false,    "client", "https://c/",
	                              VERIFIER, "/mcp/a", false,    false};
}

static enum exchange_action start(struct exchange *exchange, struct token_request request)
{
	counter += 2;
	exchange_init(exchange, &request, (const uint64_t[]){counter, counter, counter}, now_ms);
	return run(exchange, exchange_read(exchange));
}

/* Run a request that needs no provider. Its tokens stay readable. */
static struct exchange expect(struct token_request request, enum exchange_outcome outcome)
{
	struct exchange exchange;

	assert_int_equal(start(&exchange, request), EXCHANGE_DONE);
	assert_int_equal(exchange.outcome, outcome);
	exchange_close(&exchange);
	return exchange;
}

static struct login_token next_token(struct login_token token)
{
	return expect(request_with(token), OUTCOME_ISSUED).tokens.refresh;
}

static struct login current_login(void)
{
	struct login login;

	assert_true(row.revision != 0);
	assert_true(login_decode(row.value, &login));
	return login;
}

/* Return when an access token expires, or 0 if it is not accepted. */
static int64_t expiry_of(struct login_token token)
{
	const struct login login = current_login();
	json_t *identity = NULL;
	const int64_t expires_ms = login_identify(&login, &token, &identity) == ST_OK
	                               ? user_identity_decode(identity).expires_ms
	                               : 0;

	json_decref(identity);
	return expires_ms;
}

TEST(code_is_bound_to_its_request_and_expires)
{
	struct token_request wrong[6];
	uint64_t revision;

	create_login("");
	revision = row.revision;
	for (size_t i = 0; i < 6; i++)
		wrong[i] = request_with(code);
	wrong[0].token.secret[31] ^= 1;
	wrong[1].client_id = "other";
	wrong[2].redirect_uri = "https://c/other";
	wrong[3].code_verifier = CHALLENGE;
	wrong[4].code_verifier = "";
	wrong[5].resource = "/mcp";
	for (size_t i = 0; i < 6; i++)
		(void)expect(wrong[i], i == 5 ? OUTCOME_INVALID_TARGET : OUTCOME_INVALID_GRANT);
	assert_int_equal(row.revision, revision);
	now_ms += LOGIN_CODE_LIFETIME_MS;
	(void)expect(request_with(code), OUTCOME_INVALID_GRANT);
}

TEST(refresh_token_is_bound_to_its_client_and_resource)
{
	struct token_request request;
	uint64_t revision;

	create_login("");
	request = request_with(next_token(code));
	revision = row.revision;
	request.resource = "/mcp/ab";
	(void)expect(request, OUTCOME_INVALID_TARGET);
	request = request_with(request.token);
	request.client_id = "other";
	(void)expect(request, OUTCOME_INVALID_GRANT);
	request.revoke = true;
	(void)expect(request, OUTCOME_INVALID_GRANT);
	assert_int_equal(row.revision, revision);
	(void)next_token(request.token);
}

TEST(only_an_access_token_identifies_and_none_is_stored)
{
	struct exchange issued;

	create_login("");
	issued = expect(request_with(code), OUTCOME_ISSUED);
	assert_int_equal(expiry_of(issued.tokens.access), now_ms + LOGIN_ACCESS_LIFETIME_MS);
	assert_null(memmem(stored, row.value.len, issued.tokens.access.secret, 8));
	assert_null(memmem(stored, row.value.len, issued.tokens.refresh.secret, 8));
	assert_null(memmem(stored, row.value.len, code.secret, 16));
	issued.tokens.refresh.kind = code.kind = LOGIN_ACCESS_TOKEN;
	assert_int_equal(expiry_of(issued.tokens.refresh), 0);
	assert_int_equal(expiry_of(code), 0);
	issued.tokens.access.kind = LOGIN_REFRESH_TOKEN;
	(void)expect(request_with(issued.tokens.access), OUTCOME_INVALID_GRANT);
}

TEST(repeated_refresh_gets_the_newest_tokens_until_it_counts_as_reuse)
{
	struct login_token first;
	struct login_token third;
	struct login_token forged;

	create_login("");
	forged = first = next_token(code);
	now_ms += 600000;
	third = next_token(next_token(first));
	now_ms += EXCHANGE_GRACE_MS;
	assert_memory_equal(next_token(first).secret, third.secret, LOGIN_SECRET_LEN);
	now_ms++;
	forged.secret[0] ^= 1;
	(void)expect(request_with(forged), OUTCOME_INVALID_GRANT);
	assert_int_not_equal(row.revision, 0);
	(void)expect(request_with(first), OUTCOME_INVALID_GRANT);
	(void)expect(request_with(third), OUTCOME_INVALID_GRANT);
}

TEST(refresh_that_was_committed_but_not_answered_can_be_repeated_later)
{
	struct token_request request;
	struct exchange lost;

	create_login("");
	request = request_with(next_token(code));
	exchange_init(&lost, &request, (const uint64_t[]){7, 8, 9}, now_ms);
	(void)exchange_read(&lost);
	assert_int_equal(exchange_on_row(&lost, ST_OK, &row, NULL, now_ms), EXCHANGE_SUBMIT);
	assert_int_equal(execute(&lost.submit), ST_OK);
	assert_int_equal(exchange_on_row(&lost, ST_UNKNOWN, &row, NULL, now_ms), EXCHANGE_DONE);
	assert_int_equal(lost.outcome, OUTCOME_UNAVAILABLE);
	exchange_close(&lost);
	now_ms += 600000;
	(void)expect(request, OUTCOME_ISSUED);
	now_ms += EXCHANGE_GRACE_MS + 1;
	(void)expect(request, OUTCOME_INVALID_GRANT);
}

TEST(grace_period_starts_although_the_write_slots_were_taken)
{
	struct token_request request;
	struct exchange busy;

	create_login("");
	request = request_with(next_token(code));
	exchange_init(&busy, &request, (const uint64_t[]){7, 8, 9}, now_ms);
	(void)exchange_read(&busy);
	while (busy.outcome != OUTCOME_ISSUED)
		assert_int_equal(exchange_on_row(&busy, execute(&busy.submit), &row, NULL, now_ms),
		                 EXCHANGE_SUBMIT);
	now_ms += EXCHANGE_WAIT_MS;
	assert_int_equal(exchange_on_row(&busy, ST_BUSY, &row, NULL, now_ms), EXCHANGE_WAIT);
	assert_int_equal(run(&busy, exchange_read(&busy)), EXCHANGE_DONE);
	exchange_close(&busy);
	now_ms += EXCHANGE_GRACE_MS + 1;
	(void)expect(request, OUTCOME_INVALID_GRANT);
}

TEST(login_without_a_provider_has_a_maximum_age)
{
	struct exchange last;

	create_login("");
	last = expect(request_with(code), OUTCOME_ISSUED);
	now_ms += MAX_AGE_MS - 1000;
	last = expect(request_with(last.tokens.refresh), OUTCOME_ISSUED);
	assert_int_equal(expiry_of(last.tokens.access), now_ms + 1000);
	now_ms += 1000;
	(void)expect(request_with(last.tokens.refresh), OUTCOME_INVALID_GRANT);
}

TEST(rapid_refreshes_are_delayed_and_old_generations_are_dropped)
{
	struct login_token token;
	struct login_token first;

	create_login("");
	token = first = next_token(code);
	for (int i = 1; i < LOGIN_GENERATIONS_MAX; i++)
		token = next_token(token);
	(void)expect(request_with(token), OUTCOME_UNAVAILABLE);
	now_ms += LOGIN_ACCESS_LIFETIME_MS;
	(void)next_token(token);
	assert_int_equal(current_login().n_generations, 2);
	(void)expect(request_with(first), OUTCOME_INVALID_GRANT);
	assert_int_equal(row.revision, 0);
}

TEST(claim_of_a_failed_node_is_taken_over_when_it_ends)
{
	struct token_request request;
	struct exchange failed;
	struct exchange other;

	create_login("first");
	request = request_with(next_token(code));
	now_ms += MAX_AGE_MS;
	assert_int_equal(start(&failed, request), EXCHANGE_RECHECK);
	assert_int_equal(start(&other, request), EXCHANGE_WAIT);
	now_ms += EXCHANGE_CLAIM_MS - 1;
	assert_int_equal(run(&other, exchange_read(&other)), EXCHANGE_DONE);
	assert_int_equal(other.outcome, OUTCOME_UNAVAILABLE);
	assert_int_equal(start(&other, request), EXCHANGE_WAIT);
	now_ms++;
	assert_int_equal(run(&other, exchange_read(&other)), EXCHANGE_RECHECK);
	(void)run(&failed, exchange_on_recheck(&failed, &(struct provider_verdict){
	                                                    .st = ST_REFUSED, .reason = "late"}));
	assert_int_equal(failed.outcome, OUTCOME_UNAVAILABLE);
	(void)run(&other, exchange_on_recheck(&other, &allowed));
	assert_int_equal(other.outcome, OUTCOME_ISSUED);
	exchange_close(&failed);
	exchange_close(&other);
}

TEST(provider_token_survives_a_lost_quorum_or_client_and_the_client_keeps_its_token)
{
	for (int disconnects = 0; disconnects < 2; disconnects++) {
		struct exchange exchange;

		create_login("first");
		assert_int_equal(start(&exchange, request_with(next_token(code))),
		                 EXCHANGE_RECHECK);
		assert_int_equal(exchange_on_recheck(&exchange, &allowed), EXCHANGE_SUBMIT);
		if (disconnects)
			exchange_abandon(&exchange);
		else
			assert_int_equal(exchange_on_row(&exchange, ST_FENCED, &row, NULL, now_ms),
			                 EXCHANGE_WAIT);
		assert_int_equal(exchange.outcome, OUTCOME_UNAVAILABLE);
		now_ms += 120000;
		assert_int_equal(run(&exchange, exchange_read(&exchange)), EXCHANGE_DONE);
		assert_memory_equal(current_login().provider_token.at, "second", 6);
		assert_int_equal(current_login().n_generations, 1);
		assert_int_equal(current_login().claim_id, 0);
		exchange_close(&exchange);
	}
}

/* The node that took over has failed, is about to be refused, or has a newer token. */
TEST(late_provider_token_is_stored_unless_another_has_been)
{
	static const struct provider_verdict verdicts[] = {
	    {.st = ST_AGAIN, .reason = "down"},
	    {.st = ST_REFUSED, .reason = "used"},
	    {.identity = "{}", .provider_token = {(const uint8_t *)"newest", 6}}};

	for (size_t i = 0; i < 3; i++) {
		struct token_request request;
		struct exchange late;
		struct exchange other;

		create_login("first");
		request = request_with(next_token(code));
		assert_int_equal(start(&late, request), EXCHANGE_RECHECK);
		now_ms += EXCHANGE_CLAIM_MS;
		assert_int_equal(start(&other, request), EXCHANGE_RECHECK);
		if (i != 1)
			(void)run(&other, exchange_on_recheck(&other, &verdicts[i]));
		assert_int_equal(run(&late, exchange_on_recheck(&late, &allowed)), EXCHANGE_DONE);
		if (i == 1)
			(void)run(&other, exchange_on_recheck(&other, &verdicts[i]));
		assert_memory_equal(current_login().provider_token.at, i == 2 ? "newest" : "second",
		                    6);
		exchange_close(&late);
		exchange_close(&other);
	}
}

static void count_excess(void *count, const struct table_row *excess)
{
	assert_true(excess->revision <= 2);
	++*(int *)count;
}

TEST(oldest_logins_of_a_user_are_excess)
{
	struct table_row rows[LOGINS_PER_USER_MAX + 2];
	const struct table_row *list[LOGINS_PER_USER_MAX + 2];
	int count = 0;

	create_login("");
	for (size_t i = 0; i < LOGINS_PER_USER_MAX + 2; i++) {
		rows[i] = (struct table_row){row.key, row.value, i + 1, 0};
		list[i] = &rows[i];
	}
	logins_foreach_excess(list, LOGIN_CODES_PER_USER_MAX + 1, count_excess, &count);
	assert_int_equal(count, 1);
	(void)next_token(code);
	for (size_t i = 0; i < LOGINS_PER_USER_MAX + 2; i++)
		rows[i].value = row.value;
	logins_foreach_excess(list, LOGINS_PER_USER_MAX + 2, count_excess, &count);
	assert_int_equal(count, 3);
}

TEST(forms_are_validated)
{
	static const char *const cases[][2] = {
	    {"grant_type=authorization_code&client_id=c&resource=https://gw/a/mcp/x/&code=", ""},
	    {"grant_type=authorization_code&client_id=c&resource=https://gw/a&code=", ""},
	    {"grant_type=authorization_code&client_id=c&resource=https://gw/ab/mcp&code=",
	     "invalid_target"},
	    {"grant_type=authorization_code&client_id=c&resource=https://other/a/mcp&code=",
	     "invalid_target"},
	    {"grant_type=authorization_code&client_id=c&code=x&code=", "invalid_request"},
	    {"grant_type=authorization_code&client_id=c&resource=https://GW/a/mcp&code=", ""},
	    {"grant_type=authorization_code&client_id=c&resource=https://gw/A/mcp&code=",
	     "invalid_target"},
	    {"grant_type=authorization_code&client_id=c&resource=https://gw/a&resource=https://gw/"
	     "a&code=",
	     ""},
	    {"grant_type=authorization_code&code=", "invalid_request"},
	    {"grant_type=authorization_code&client_id=c&client_id=d&code=", "invalid_request"},
	    {"grant_type=authorization_code&client_id=c&redirect_uri=a&redirect_uri=b&code=",
	     "invalid_request"},
	    {"grant_type=authorization_code&client_id=c&code_verifier=%ff&code=",
	     "invalid_request"},
	    {"grant_type=authorization_code&client_id=c&code=x", "invalid_grant"},
	    {"grant_type=refresh_token&client_id=c&refresh_token=", "invalid_grant"},
	    {"grant_type=urn:ietf:params:oauth:grant-type:jwt-bearer&code=",
	     "unsupported_grant_type"},
	    {"code=", "invalid_request"}};
	static struct token_form form;
	char text[LOGIN_TOKEN_SIZE];

	create_login("");
	login_token_format(&code, text);
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char body[512];
		const int len = snprintf(body, sizeof body, "%s%s", cases[i][0], text);
		const struct token_error error = token_form_parse(
		    (struct http_text){body, (size_t)len}, false, "https://gw/a", &form);

		assert_string_equal(error.code == NULL ? "" : error.code, cases[i][1]);
	}
}

TEST(code_is_not_revoked_like_a_token_and_an_outage_is_not_a_revocation)
{
	static struct token_form form;
	char body[sizeof "token=" + LOGIN_TOKEN_SIZE] = "token=";
	struct token_error error;

	create_login("");
	login_token_format(&code, body + strlen(body));
	error = token_form_parse((struct http_text){body, strlen(body)}, true, "https://gw", &form);
	assert_string_equal(error.code, "invalid_grant");
	assert_int_equal(token_response_status((struct token_error){TOKEN_UNAVAILABLE, ""}, true),
	                 503);
}

TEST(access_token_does_not_identify_under_another_prefix)
{
	struct exchange issued;

	create_login("");
	issued = expect(request_with(code), OUTCOME_ISSUED);
	issued.tokens.access.kind = LOGIN_REFRESH_TOKEN;
	assert_int_equal(expiry_of(issued.tokens.access), 0);
}

TEST(login_needs_a_hash_as_its_challenge_and_ends_with_its_key)
{
	json_auto_t *identity =
	    json_pack("{s:s, s:s, s:i}", "user", "alice", "key_id", "k", "expires_ms", 5000);
	const struct caller caller = caller_of("user:alice", identity);
	struct login_grant grant = {&caller, "client", "Client", "https://c/",
	                            "AAAA",  "/mcp",   NULL};
	const struct bytes_view none = {NULL, 0};
	AUTO_BUF value = buf_with_limit(LOGIN_RECORD_MAX);
	struct login login;

	assert_int_equal(login_create(&grant, &code, none, 0, MAX_AGE_MS, &value), ST_INVALID);
	grant.code_challenge = "not base64";
	assert_int_equal(login_create(&grant, &code, none, 0, MAX_AGE_MS, &value), ST_INVALID);
	grant.code_challenge = CHALLENGE;
	assert_int_equal(login_create(&grant, &code, none, 0, MAX_AGE_MS, &value), ST_OK);
	assert_true(login_decode(buf_view(&value), &login));
	assert_int_equal(login.ends_ms, 5000);
}

TEST(damaged_login_grants_nothing)
{
	struct login_token refresh;
	struct login login;
	size_t pending_len;

	create_login("sealed");
	pending_len = row.value.len;
	refresh = next_token(code);
	for (size_t len = 0; len < row.value.len; len++)
		assert_int_equal(login_decode((struct bytes_view){stored, len}, &login),
		                 len == pending_len);
	stored[row.value.len - 8] = 0x7f; /* a time whose sums would overflow */
	assert_false(login_decode(row.value, &login));
	stored[row.value.len - 8] = 0;
	assert_true(login_decode(row.value, &login));
	stored[0]++; /* an unknown format */
	(void)expect(request_with(refresh), OUTCOME_INVALID_GRANT);
	assert_null(login_describe(&row, "alice"));
}

TEST(login_with_too_many_generations_is_not_decoded)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	static const uint8_t generation[2 * sizeof(struct login_hash) + LOGIN_SALT_LEN + 16];
	struct login login;

	create_login("");
	buf_bytes(&value, row.value.at, row.value.len);
	for (size_t n = 1; n <= LOGIN_GENERATIONS_MAX + 1; n++) {
		buf_bytes(&value, generation, sizeof generation);
		assert_int_equal(login_decode(buf_view(&value), &login),
		                 n <= LOGIN_GENERATIONS_MAX);
	}
}

TEST(login_is_described_only_to_its_user)
{
	json_auto_t *own = NULL;

	create_login("");
	own = login_describe(&row, "alice");
	assert_non_null(own);
	assert_null(login_describe(&row, "bob"));
}

TEST(provider_token_is_bound_to_its_login_and_user)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	struct login login = {.user = "alice"};
	struct keyring keyring;
	const char *cause;

	assert_int_equal(keyring_generate(&text), ST_OK);
	assert_int_equal(keyring_parse(buf_view(&text), &keyring, &cause), ST_OK);
	assert_int_equal(login_seal(&keyring, "1", "alice", "token", &sealed), ST_OK);
	login.provider_token = buf_view(&sealed);
	assert_int_equal(login_unseal(&keyring, "1", &login, &text), ST_OK);
	assert_int_equal(login_unseal(&keyring, "2", &login, &text), ST_MALFORMED);
	login.user = "bob";
	assert_int_equal(login_unseal(&keyring, "1", &login, &text), ST_MALFORMED);
}

TEST(user_who_may_not_sign_in_gets_no_tokens_but_keeps_the_login)
{
	const struct provider_verdict verdict = {.st = ST_INVALID, .reason = "not allowed"};
	struct token_request request;
	struct exchange exchange;

	create_login("first");
	request = request_with(next_token(code));
	assert_int_equal(start(&exchange, request), EXCHANGE_RECHECK);
	assert_int_equal(run(&exchange, exchange_on_recheck(&exchange, &verdict)), EXCHANGE_DONE);
	assert_int_equal(exchange.outcome, OUTCOME_INVALID_GRANT);
	assert_int_equal(current_login().n_generations, 1);
	exchange_close(&exchange);
}

TEST(overdue_provider_issues_no_tokens_and_keeps_its_claim)
{
	struct token_request request;
	struct exchange overdue;
	struct exchange other;

	create_login("first");
	request = request_with(next_token(code));
	assert_int_equal(start(&overdue, request), EXCHANGE_RECHECK);
	now_ms += EXCHANGE_RECHECK_MS;
	assert_int_equal(run(&overdue, exchange_on_overdue(&overdue)), EXCHANGE_OVERDUE);
	now_ms += EXCHANGE_OVERDUE_MS - 1;
	assert_int_equal(start(&other, request), EXCHANGE_WAIT);
	assert_int_equal(run(&overdue, exchange_on_recheck(&overdue, &allowed)), EXCHANGE_DONE);
	assert_int_equal(overdue.outcome, OUTCOME_UNAVAILABLE);
	assert_int_equal(current_login().n_generations, 1);
	exchange_close(&overdue);
	exchange_close(&other);
}

/* Another node could take the claim over during the recheck, and use the same provider token. */
TEST(claim_that_was_committed_too_late_is_not_used)
{
	struct token_request request;
	struct exchange slow;
	enum status st;

	create_login("first");
	request = request_with(next_token(code));
	exchange_init(&slow, &request, (const uint64_t[]){7, 8, 9}, now_ms);
	(void)exchange_read(&slow);
	assert_int_equal(exchange_on_row(&slow, ST_OK, &row, NULL, now_ms), EXCHANGE_SUBMIT);
	st = execute(&slow.submit);
	now_ms += EXCHANGE_CLAIM_MS - 1;
	assert_int_equal(run(&slow, exchange_on_row(&slow, st, &row, NULL, now_ms)), EXCHANGE_DONE);
	assert_int_equal(slow.outcome, OUTCOME_UNAVAILABLE);
	assert_int_equal(current_login().claim_id, 0);
	exchange_close(&slow);
}

TEST(exchange_gives_up_while_the_write_slots_stay_taken)
{
	struct token_request request;
	struct exchange busy;

	create_login("");
	request = request_with(code);
	exchange_init(&busy, &request, (const uint64_t[]){7, 8, 9}, now_ms);
	(void)exchange_read(&busy);
	assert_int_equal(exchange_on_row(&busy, ST_OK, &row, NULL, now_ms), EXCHANGE_SUBMIT);
	assert_int_equal(exchange_on_row(&busy, ST_BUSY, &row, NULL, now_ms), EXCHANGE_WAIT);
	now_ms += EXCHANGE_WAIT_MS;
	assert_int_equal(exchange_on_row(&busy, ST_BUSY, &row, NULL, now_ms), EXCHANGE_DONE);
	assert_int_equal(busy.outcome, OUTCOME_UNAVAILABLE);
	exchange_close(&busy);
}

/* Return whether a login is resealed whose provider token was sealed with the older key for id. */
static bool is_resealed(const char *id)
{
	static const char keys[] = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n"
	                           "BBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBBA";
	AUTO_BUF sealed = buf_with_limit(SIZE_MAX);
	char resealed_id[LOGIN_ID_SIZE];
	struct keyring keyring;
	const char *cause;

	assert_int_equal(keyring_parse(text_view(keys), &keyring, &cause), ST_OK);
	keyring.sealing = 0;
	if (id != NULL)
		assert_int_equal(login_seal(&keyring, id, "alice", "token", &sealed), ST_OK);
	create_login(id != NULL ? buf_text(&sealed) : "sealed with a removed key");
	keyring.sealing = 1;
	return login_reseal(&keyring, &row, resealed_id, &sealed);
}

TEST(rotation_does_not_adopt_the_provider_token_of_another_login)
{
	assert_true(is_resealed("0000000000000001"));
	assert_false(is_resealed("0000000000000002"));
	assert_false(is_resealed(NULL));
}

TEST(overdue_recheck_does_not_take_its_claim_back)
{
	struct token_request request;
	struct exchange overdue;
	struct exchange other;

	create_login("first");
	request = request_with(next_token(code));
	assert_int_equal(start(&overdue, request), EXCHANGE_RECHECK);
	now_ms += EXCHANGE_CLAIM_MS;
	assert_int_equal(start(&other, request), EXCHANGE_RECHECK);
	assert_int_equal(exchange_on_overdue(&overdue), EXCHANGE_SUBMIT);
	assert_int_equal(exchange_on_row(&overdue, ST_OK, &row, NULL, now_ms), EXCHANGE_OVERDUE);
	assert_int_equal(current_login().claim_id, other.claim_id);
	exchange_close(&overdue);
	exchange_close(&other);
}

TEST(result_of_a_recheck_is_given_up_at_shutdown_or_after_ten_minutes)
{
	struct exchange exchange;

	create_login("first");
	assert_int_equal(start(&exchange, request_with(next_token(code))), EXCHANGE_RECHECK);
	assert_int_equal(exchange_on_recheck(&exchange, &allowed), EXCHANGE_SUBMIT);
	assert_int_equal(exchange_on_row(&exchange, ST_CLOSED, &row, NULL, now_ms), EXCHANGE_DONE);
	assert_int_equal(exchange_on_row(&exchange, ST_FENCED, &row, NULL, now_ms + 599999),
	                 EXCHANGE_WAIT);
	assert_int_equal(exchange_on_row(&exchange, ST_FENCED, &row, NULL, now_ms + 600000),
	                 EXCHANGE_DONE);
	exchange_close(&exchange);
}
