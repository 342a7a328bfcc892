/* The requests that auth_check() rejects, and the open requests that it ends. The tests play the
 * replica, so they can produce what a healthy cluster does not: damaged rows, lost mirrors, failed
 * reads and clocks that disagree. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/tables.h"
#include "gateway/access/access.h"
#include "gateway/access/lost_access.h"
#include "gateway/auth/auth.h"
#include "gateway/auth/digest_key.h"
#include "gateway/auth/resource_server.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/array.h"
#include "lib/base/base64.h"
#include "lib/http/forwarding.h"
#include "testing.h"

enum { NOW_MS = 1000000, MIRRORS_MAX = 8, HEAD_MAX = 4096 };

#define X64        "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"
#define LONG_LABEL X64 X64 X64 X64 /* longer than any host name */

static const struct resource_server_settings oauth_settings = {.issuer = "https://idp",
                                                               .resource = "https://gw/mcp",
                                                               .algorithms = "ES256",
                                                               .user_claim = "sub"};

static struct fixture {
	struct gateway gateway;
	struct authentication request;
	struct table_mirror *mirrors[MIRRORS_MAX];
	size_t n_mirrors;
	uint64_t revision;
	struct replica_request *read;  /* the pending confirmed read, or NULL */
	struct replica_request *write; /* the latest write to a table, or NULL */
	int64_t now_us;
	int64_t elapsed_ms; /* on the agreed clock, since NOW_MS */
	bool is_fenced;
	bool is_local;
	bool is_page;
	bool clocks_agree;
	bool alarms[ALARM_COUNT];
	enum status admission; /* what the list of who may sign in says */
	enum auth_lapse lapse; /* of the open request */
	char key[API_KEY_SIZE];
	char key_id[API_KEY_ID_SIZE];
	char token[LOGIN_TOKEN_SIZE]; /* an access token of a login */
	char login_id[LOGIN_ID_SIZE];
} fixture;

/* --- The environment, to which the linker redirects the gateway (--wrap) --------------------- */

int64_t __wrap_frontend_now_us(const struct frontend *f);
int64_t __wrap_frontend_agreed_wall_ms(const struct frontend *f);
int64_t __wrap_frontend_wall_ms(const struct frontend *f);
uint64_t __wrap_frontend_random(const struct frontend *f);
void __wrap_frontend_table_submit(struct frontend *f, struct replica_request *req,
                                  const struct table_request *request);
uint32_t __wrap_frontend_state_version(const struct frontend *f);
bool __wrap_frontend_clocks_agree(const struct frontend *f);
bool __wrap_frontend_is_local(const struct frontend *f, uint64_t connection);
bool __wrap_frontend_is_remote(const struct frontend *f, uint64_t connection,
                               const struct http_head *head);
bool __wrap_frontend_is_serving(const struct frontend *f);
void __wrap_frontend_mirror_table(struct frontend *f, struct table_mirror *mirror);
void __wrap_frontend_confirm(struct frontend *f, struct replica_request *req);
void __wrap_frontend_defer_admission(struct frontend *f, uint64_t connection);
void __wrap_frontend_resume_admission(struct frontend *f, uint64_t connection);
void __wrap_frontend_set_alarm(struct frontend *f, enum alarm alarm, const char *detail);

int64_t __wrap_frontend_now_us(const struct frontend *f)
{
	(void)f;
	return fixture.now_us;
}

int64_t __wrap_frontend_agreed_wall_ms(const struct frontend *f)
{
	(void)f;
	return NOW_MS + fixture.elapsed_ms;
}

int64_t __wrap_frontend_wall_ms(const struct frontend *f)
{
	(void)f;
	return NOW_MS;
}

uint64_t __wrap_frontend_random(const struct frontend *f)
{
	(void)f;
	return 1;
}

void __wrap_frontend_table_submit(struct frontend *f, struct replica_request *req,
                                  const struct table_request *request)
{
	(void)f;
	(void)request;
	req->id = 1;
	fixture.write = req;
}

uint32_t __wrap_frontend_state_version(const struct frontend *f)
{
	(void)f;
	return STATE_VERSION_0_12;
}

bool __wrap_frontend_clocks_agree(const struct frontend *f)
{
	(void)f;
	return fixture.clocks_agree;
}

bool __wrap_frontend_is_local(const struct frontend *f, uint64_t connection)
{
	(void)f;
	(void)connection;
	return fixture.is_local;
}

bool __wrap_frontend_is_remote(const struct frontend *f, uint64_t connection,
                               const struct http_head *head)
{
	return !__wrap_frontend_is_local(f, connection) || http_is_forwarded_from_remote(head);
}

bool __wrap_frontend_is_serving(const struct frontend *f)
{
	(void)f;
	return !fixture.is_fenced;
}

void __wrap_frontend_mirror_table(struct frontend *f, struct table_mirror *mirror)
{
	(void)f;
	assert_true(fixture.n_mirrors < MIRRORS_MAX);
	fixture.mirrors[fixture.n_mirrors++] = mirror;
}

void __wrap_frontend_confirm(struct frontend *f, struct replica_request *req)
{
	(void)f;
	req->id = 1;
	fixture.read = req;
}

void __wrap_frontend_defer_admission(struct frontend *f, uint64_t connection)
{
	(void)f;
	(void)connection;
}

void __wrap_frontend_resume_admission(struct frontend *f, uint64_t connection)
{
	(void)f;
	(void)connection;
}

void __wrap_frontend_set_alarm(struct frontend *f, enum alarm alarm, const char *detail)
{
	(void)f;
	fixture.alarms[alarm] = detail != NULL;
}

static enum status admit(const struct gateway *gw, const struct user_identity *identity,
                         const char *email, const char **ret_reason)
{
	(void)gw;
	(void)identity;
	(void)email;
	*ret_reason = "not admitted";
	return fixture.admission;
}

/* --- The tables ------------------------------------------------------------------------------ */

static struct table_mirror *mirror_of(const struct table *table)
{
	size_t i = 0;

	while (fixture.mirrors[i]->table != table)
		assert_true(++i < fixture.n_mirrors);
	return fixture.mirrors[i];
}

static void put_row(const struct table *table, const char *key, struct bytes_view value)
{
	AUTO_BUF update = buf_with_limit(SIZE_MAX);
	struct bytes_view bytes;

	buf_u8(&update, 0); /* only the rows that have changed follow */
	table_row_encode(&update,
	                 &(struct table_row){text_view(key), value, ++fixture.revision, 0});
	bytes = buf_view(&update);
	table_mirror_update(mirror_of(table), &bytes);
}

static void lose_mirror(const struct table *table)
{
	table_mirror_update(mirror_of(table), NULL);
}

static void put_key(void)
{
	const struct user_identity identity = {.user = "alice", .key_id = fixture.key_id};
	json_auto_t *record = api_key_record_new(fixture.key, &identity, NOW_MS);
	char text[IDENTITY_RECORD_MAX] = "";

	(void)json_dumpb(record, text, sizeof text - 1, JSON_COMPACT);
	put_row(&api_keys_table, fixture.key_id, text_view(text));
}

static void put_login(void)
{
	struct login_token token = login_code_new((const uint64_t[]){1, 2, 3, 4, 5});
	struct login login = {.user = "bob",
	                      .principal = "oauth:bob",
	                      .identity = "{\"user\":\"bob\"}",
	                      .client_name = "Client",
	                      .resource = "/mcp",
	                      .ends_ms = 2 * NOW_MS,
	                      .n_generations = 1,
	                      .generations = {{.issued_ms = NOW_MS}}};
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	token.kind = LOGIN_ACCESS_TOKEN;
	login_token_format(&token, fixture.token);
	memcpy(fixture.login_id, token.id, sizeof fixture.login_id);
	assert_int_equal(
	    login_hash(token.secret, sizeof token.secret, &login.generations[0].access), ST_OK);
	login_encode(&login, &value);
	put_row(&logins_table, token.id, buf_view(&value));
}

static void finish_read(enum status st)
{
	const struct ipc_reply reply = {.outcome = st == ST_OK ? IPC_CONFIRMED : IPC_REJECTED,
	                                .st = st};
	struct replica_request *read = fixture.read;

	assert_non_null(read);
	fixture.read = NULL;
	read->id = 0;
	read->on_reply(read, &reply);
}

/* --- Requests -------------------------------------------------------------------------------- */

static void on_lapse(struct authentication *request, enum auth_lapse lapse)
{
	(void)request;
	fixture.lapse = lapse;
}

/* Return the head of a request, which is valid until the next call. Each header ends with a
 * newline. */
static const struct http_head *head_of(const char *headers)
{
	static char text[HEAD_MAX];
	static struct http_head head;

	assert_true(strlen(headers) < sizeof text);
	(void)snprintf(text, sizeof text, "%s", headers);
	head = (struct http_head){.method = HTTP_METHOD_GET, .path = {"/mcp", 4}};
	for (const char *line = text; *line != '\0'; line = strchr(line, '\n') + 1) {
		const char *value = strchr(line, ' ') + 1;

		head.headers[head.n_headers++] =
		    (struct http_header){{line, strcspn(line, ":")}, {value, strcspn(value, "\n")}};
	}
	return &head;
}

/* Check a new request. If it waits for a confirmed read, that ends with read_result. */
static enum auth_result check_with_read(const char *headers, enum status read_result)
{
	enum auth_result result;

	auth_release(&fixture.request);
	auth_init(&fixture.request, &fixture.gateway, 1, on_lapse);
	fixture.request.is_page = fixture.is_page;
	fixture.lapse = LAPSE_NONE;
	result = auth_check(&fixture.request, head_of(headers));
	if (result != AUTH_PENDING)
		return result;
	finish_read(read_result);
	return auth_check(&fixture.request, head_of(headers));
}

static enum auth_result check(const char *headers)
{
	return check_with_read(headers, ST_OK);
}

static const char *bearer(const char *credential)
{
	static char header[HEAD_MAX];

	(void)snprintf(header, sizeof header, "Authorization: Bearer %s\n", credential);
	return header;
}

static const char *basic(const char *plain)
{
	static char header[HEAD_MAX];
	unsigned char encoded[HEAD_MAX / 2];

	(void)EVP_EncodeBlock(encoded, (const unsigned char *)plain, (int)strlen(plain));
	(void)snprintf(header, sizeof header, "Authorization: Basic %s\n", (const char *)encoded);
	return header;
}

/* Return a JWT whose claims are acceptable, but whose key no provider has published. */
static const char *unknown_jwt(void)
{
	static const char header[] = "{\"alg\":\"ES256\",\"typ\":\"at+jwt\",\"kid\":\"unknown\"}";
	static const char claims[] = "{\"iss\":\"https://idp\",\"sub\":\"a\",\"exp\":2000}";
	static char text[256];
	AUTO_BUF token = buf_with_limit(sizeof text - 1);

	base64url_encode(&token, header, strlen(header));
	buf_u8(&token, '.');
	base64url_encode(&token, claims, strlen(claims));
	(void)snprintf(text, sizeof text, "%s.AA", buf_text(&token));
	return text;
}

static void enable_oauth(void)
{
	assert_int_equal(
	    resource_server_new(&oauth_settings, "/nonexistent", &fixture.gateway.config.oauth),
	    ST_OK);
	fixture.gateway.config.jwt_use = JWT_FOR_EVERYONE;
}

static void require_no_credentials(void)
{
	fixture.gateway.config =
	    (struct gateway_config){.token = "", .allowed_hosts = "", .allow_anonymous = true};
}

static int setup(void **state)
{
	(void)state;
	fixture = (struct fixture){.gateway.config = {.token = "secret",
	                                              .allowed_hosts = "",
	                                              .api_keys = true,
	                                              .account_url = "https://gw",
	                                              .admit = admit},
	                           .now_us = 1,
	                           .clocks_agree = true};
	gateway_digests_open(&fixture.gateway);
	auth_init(&fixture.request, &fixture.gateway, 1, on_lapse);
	auth_state_open(&fixture.gateway);
	api_key_format((const uint64_t[]){1 << 16, 2, 3, 4, 5}, fixture.key, fixture.key_id);
	put_key();
	put_login();
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	auth_release(&fixture.request);
	auth_state_free(fixture.gateway.auth);
	access_free(fixture.gateway.access);
	digest_key_free(fixture.gateway.digest_key_loader);
	resource_server_free(fixture.gateway.config.oauth);
	gateway_digests_close(&fixture.gateway);
	return 0;
}

TEST_FIXTURE(setup, teardown);

/* --- Host and Origin ------------------------------------------------------------------------- */

struct header_case {
	const char *headers;
	enum auth_result result;
};

static void check_cases(const struct header_case *cases, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const enum auth_result result = check(cases[i].headers);

		if (result != cases[i].result)
			fail_msg("expected %d, got %d for %s", cases[i].result, result,
			         cases[i].headers);
	}
}

TEST(local_clients_must_name_an_allowed_host)
{
	static const struct header_case cases[] = {
	    {"", AUTH_ANONYMOUS},
	    {"Host: [::1]\n", AUTH_ANONYMOUS},
	    {"Host: [::1]:80\n", AUTH_ANONYMOUS},
	    {"Host: 127.1.2.3:80\n", AUTH_ANONYMOUS},
	    {"Host: 127.\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: 128.0.0.1\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: 127.0.0.1.evil.example\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: 127.0.0.1-1\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: single-label\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: :80\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: " LONG_LABEL "\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Origin: http://localhost:1\n", AUTH_ANONYMOUS},
	    {"Origin: null\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Origin: localhost\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Origin: file://\n", AUTH_BAD_HOST_OR_ORIGIN},
	};

	require_no_credentials();
	fixture.is_local = true;
	check_cases(cases, ARRAY_LEN(cases));
}

TEST(anonymous_remote_clients_must_name_a_host_that_cannot_be_rebound)
{
	static const struct header_case cases[] = {
	    {"Host: gateway:80\n", AUTH_ANONYMOUS},
	    {"Host: 10.0.0.1\n", AUTH_ANONYMOUS},
	    {"Host: [::ffff:10.0.0.1]\n", AUTH_ANONYMOUS},
	    {"Host: gw.ns.svc.cluster.local.\n", AUTH_ANONYMOUS},
	    {"Host: gw.my-namespace\n", AUTH_ANONYMOUS},
	    {"Host: evil.example\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: evil.XN--p1ai\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: a.internal.evil-site.example\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: tld.\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: :80\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Host: " LONG_LABEL "\n", AUTH_BAD_HOST_OR_ORIGIN},
	};

	require_no_credentials();
	check_cases(cases, ARRAY_LEN(cases));
	fixture.gateway.config.allowed_hosts = "listed.example";
	assert_int_equal(check("Host: listed.example\n"), AUTH_ANONYMOUS);
	assert_int_equal(check("Host: gateway\n"), AUTH_BAD_HOST_OR_ORIGIN);
}

TEST(only_the_whole_host_of_the_account_url_is_an_allowed_origin)
{
	static const struct header_case cases[] = {
	    {"Origin: https://[2001:db8::1]\n", AUTH_BAD_TOKEN},
	    {"Origin: https://[2001:db8:\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Origin: https://[2001:db8::2]\n", AUTH_BAD_HOST_OR_ORIGIN},
	};

	assert_int_equal(check("Origin: https://gw\n"), AUTH_BAD_TOKEN);
	assert_int_equal(check("Origin: https://g\n"), AUTH_BAD_HOST_OR_ORIGIN);
	fixture.gateway.config.account_url = "https://[2001:db8::1]:8443";
	check_cases(cases, ARRAY_LEN(cases));
}

TEST(other_sites_may_only_link_to_pages)
{
	static const char link[] = "Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate\n";
	static const struct header_case pages[] = {
	    {link, AUTH_ANONYMOUS},
	    {"Sec-Fetch-Site: same-origin\n", AUTH_ANONYMOUS},
	    {"Sec-Fetch-Site: cross-site\n", AUTH_BAD_HOST_OR_ORIGIN},
	    {"Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: no-cors\n", AUTH_BAD_HOST_OR_ORIGIN},
	};

	require_no_credentials();
	assert_int_equal(check(link), AUTH_BAD_HOST_OR_ORIGIN);
	assert_non_null(
	    strstr(auth_explain_forbidden(AUTH_BAD_HOST_OR_ORIGIN, head_of(link)), "cross-site"));
	fixture.is_page = true;
	check_cases(pages, ARRAY_LEN(pages));
}

TEST(remote_clients_are_denied_unless_anonymous_access_is_allowed)
{
	require_no_credentials();
	fixture.gateway.config.allow_anonymous = false;
	assert_int_equal(check(""), AUTH_REMOTE_DENIED);
	fixture.is_local = true;
	assert_int_equal(check(""), AUTH_ANONYMOUS);
	assert_int_equal(check("X-Forwarded-For: 192.0.2.1\n"), AUTH_REMOTE_DENIED);
}

/* --- Credentials ----------------------------------------------------------------------------- */

TEST(only_a_preflight_request_for_an_endpoint_needs_no_credential)
{
	const struct http_head preflight = {.method = HTTP_METHOD_OPTIONS, .path = {"/", 1}};

	assert_int_equal(auth_check(&fixture.request, &preflight), AUTH_ANONYMOUS);
	fixture.request.is_page = true;
	assert_int_equal(auth_check(&fixture.request, &preflight), AUTH_BAD_TOKEN);
}

TEST(shared_token_must_be_the_only_credential)
{
	static const struct header_case cases[] = {
	    {"Authorization: bearer   secret\n", AUTH_VALID_TOKEN},
	    {"Authorization: Bearer secre\n", AUTH_BAD_TOKEN},
	    {"Authorization: Bearer secretsecret\n", AUTH_BAD_TOKEN},
	    {"Authorization: Bearer\n", AUTH_BAD_TOKEN},
	    {"Authorization: Digest secret\n", AUTH_BAD_TOKEN},
	    {"Authorization: Bearer secret\nAuthorization: Bearer secret\n", AUTH_BAD_TOKEN},
	};

	check_cases(cases, ARRAY_LEN(cases));
	assert_null(auth_find_syntax_error(head_of(bearer("wrong"))));
	assert_non_null(auth_find_syntax_error(head_of(bearer("a b"))));
	assert_non_null(auth_find_syntax_error(head_of(bearer("a\tb"))));
}

TEST(only_pages_accept_a_well_formed_password)
{
	char long_pair[1200];

	assert_int_equal(check(basic("user:secret")), AUTH_BAD_TOKEN);
	fixture.is_page = true;
	assert_int_equal(check(basic("user:secret")), AUTH_VALID_TOKEN);
	assert_int_equal(check(basic("secret")), AUTH_BAD_TOKEN);
	assert_int_equal(check(basic("secret:")), AUTH_BAD_TOKEN);
	assert_int_equal(check("Authorization: Basic user:secret\n"), AUTH_BAD_TOKEN);
	assert_int_equal(check("Authorization: Basic ====\n"), AUTH_BAD_TOKEN);
	(void)snprintf(long_pair, sizeof long_pair, "%1100s:secret", "user");
	assert_int_equal(check(basic(long_pair)), AUTH_VALID_TOKEN);
}

/* Replace each character of a valid credential in turn. */
static void assert_every_character_counts(char *credential)
{
	assert_int_equal(check(bearer(credential)), AUTH_VALID_USER);
	for (char *at = credential; *at != '\0'; at++) {
		const char original = *at;

		for (const char *other = "/9:fg"; *other != '\0'; other++) {
			*at = *other;
			if (*other != original)
				assert_int_equal(check(bearer(credential)), AUTH_BAD_TOKEN);
		}
		*at = original;
	}
}

TEST(altered_keys_and_tokens_are_rejected)
{
	assert_every_character_counts(fixture.key);
	assert_every_character_counts(fixture.token);
}

TEST(stored_credentials_do_not_count_while_their_feature_is_off)
{
	fixture.gateway.config.api_keys = false;
	assert_int_equal(check(bearer(fixture.key)), AUTH_BAD_TOKEN);
	fixture.gateway.config.account_url = NULL;
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
	fixture.gateway.config.account_url = "https://gw";
	enable_oauth();
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
}

TEST(access_token_of_a_client_opens_no_page)
{
	fixture.is_page = true;
	assert_int_equal(check(bearer(fixture.key)), AUTH_VALID_USER);
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
}

TEST(damaged_rows_authenticate_nobody)
{
	static const char *const members[] = {"\"user\":\"alice\"", "\"key_id\":\"1\"",
	                                      "\"user\":\"a\\nb\",\"key_id\":\"1\"",
	                                      "\"user\":\"" X64 "\",\"key_id\":\"1\"", "\"user\":"};
	char hash[API_KEY_HASH_SIZE];
	char record[IDENTITY_RECORD_MAX];

	assert_true(api_key_hash(fixture.key, strlen(fixture.key), hash));
	for (size_t i = 0; i < ARRAY_LEN(members); i++) {
		(void)snprintf(record, sizeof record, "{\"sha256\":\"%s\",%s}", hash, members[i]);
		put_row(&api_keys_table, fixture.key_id, text_view(record));
		assert_int_equal(check(bearer(fixture.key)), AUTH_BAD_TOKEN);
	}
	put_row(&logins_table, fixture.login_id, text_view("damaged"));
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
}

TEST(login_must_be_intact_beyond_the_hash_of_its_token)
{
	const struct table_row *row =
	    table_mirror_find(mirror_of(&logins_table), fixture.login_id, NOW_MS);
	AUTO_BUF value = buf_with_limit(SIZE_MAX);

	assert_int_equal(check(bearer(fixture.token)), AUTH_VALID_USER);
	buf_bytes(&value, row->value.at, row->value.len - 1);
	put_row(&logins_table, fixture.login_id, buf_view(&value));
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
}

/* --- A node that cannot verify a credential -------------------------------------------------- */

/* A lost mirror is empty, so trusting it would lift every block and revoke every credential. */
static void assert_loss_fails_closed(const struct table *table, const char *credential)
{
	assert_int_equal(check(bearer(credential)), AUTH_VALID_USER);
	lose_mirror(table);
	assert_int_equal(fixture.lapse, LAPSE_UNVERIFIABLE);
	assert_int_equal(check(bearer(credential)), AUTH_UNAVAILABLE);
}

TEST(lost_keys_fail_closed)
{
	assert_loss_fails_closed(&api_keys_table, fixture.key);
}

TEST(lost_blocks_fail_closed)
{
	assert_loss_fails_closed(&blocked_users_table, fixture.key);
}

TEST(lost_accounts_fail_closed)
{
	assert_loss_fails_closed(&provider_users_table, fixture.token);
}

TEST(lost_logins_fail_closed)
{
	assert_loss_fails_closed(&logins_table, fixture.token);
	assert_int_equal(check(bearer(fixture.key)), AUTH_VALID_USER);
}

TEST(lost_record_of_a_restore_fails_closed)
{
	lose_mirror(&restored_table);
	assert_int_equal(check(bearer(fixture.key)), AUTH_UNAVAILABLE);
}

TEST(restored_cluster_admits_nobody)
{
	put_row(&restored_table, RESTORED_KEY, text_view(""));
	auth_state_tick(&fixture.gateway);
	assert_true(fixture.alarms[ALARM_RESTORED]);
	assert_int_equal(check(""), AUTH_UNAVAILABLE);
	assert_int_equal(check(bearer(fixture.token)), AUTH_UNAVAILABLE);
	assert_int_equal(check_with_read(bearer(fixture.key), ST_FENCED), AUTH_UNAVAILABLE);
	assert_string_equal(fixture.request.reason, AUTH_CLOSED);
	fixture.is_page = true;
	assert_int_equal(check(bearer(fixture.key)), AUTH_UNAVAILABLE);
}

TEST(expiry_is_not_judged_before_the_clocks_agree)
{
	fixture.clocks_agree = false;
	assert_int_equal(check(bearer(fixture.token)), AUTH_UNAVAILABLE);
	assert_int_equal(check(bearer(fixture.key)), AUTH_VALID_USER); /* it never expires */
}

TEST(login_needs_a_verdict_on_who_may_sign_in)
{
	fixture.admission = ST_REFUSED;
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
	fixture.admission = ST_AGAIN;
	assert_int_equal(check(bearer(fixture.token)), AUTH_UNAVAILABLE);
}

TEST(stale_tables_neither_open_a_page_nor_confirm_a_block)
{
	fixture.is_page = true;
	assert_int_equal(check_with_read(bearer(fixture.key), ST_FENCED), AUTH_UNAVAILABLE);
	fixture.is_page = false;
	put_row(&blocked_users_table, "alice", text_view("{}"));
	assert_int_equal(check_with_read(bearer(fixture.key), ST_FENCED), AUTH_UNAVAILABLE);
	assert_int_equal(check(bearer(fixture.key)), AUTH_BLOCKED);
}

TEST(damaged_account_keeps_its_name)
{
	put_row(&provider_users_table, "bob", text_view("{\"principal\":\"oauth:bob\"}"));
	assert_int_equal(check(bearer(fixture.token)), AUTH_VALID_USER);
	put_row(&provider_users_table, "bob", text_view("damaged"));
	assert_int_equal(fixture.lapse, LAPSE_REVOKED);
	assert_int_equal(check(bearer(fixture.token)), AUTH_BAD_TOKEN);
}

TEST(block_outlasts_the_account_of_a_former_name)
{
	assert_int_equal(check(bearer(fixture.token)), AUTH_VALID_USER);
	put_row(&blocked_users_table, "robert", text_view("{\"principal\":\"oauth:bob\"}"));
	assert_int_equal(fixture.lapse, LAPSE_BLOCKED);
	assert_int_equal(check(bearer(fixture.token)), AUTH_BLOCKED);
}

TEST(login_takes_groups_only_from_a_later_sign_in_of_its_own_account)
{
	static const struct {
		const char *account;
		bool is_taken;
	} cases[] = {
	    {"{\"principal\":\"oauth:bob\",\"signed_in_ms\":2,\"groups\":[]}", true},
	    {"{\"principal\":\"oauth:bob\",\"signed_in_ms\":1,\"groups\":[]}", false},
	    {"{\"principal\":\"oauth:namesake\",\"signed_in_ms\":2,\"groups\":[]}", false},
	};
	const struct login login = {.user = "bob", .principal = "oauth:bob", .created_ms = 1};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		json_auto_t *identity = json_object();

		put_row(&provider_users_table, "bob", text_view(cases[i].account));
		assert_true(auth_update_groups(&fixture.gateway, &login, identity));
		assert_int_equal(json_object_get(identity, "groups") != NULL, cases[i].is_taken);
	}
}

/* Check all requests lead_ms before the token expires, and then pass its expiration. */
static void assert_expires_after_check(int64_t lead_ms)
{
	int64_t lifetime_ms;

	assert_int_equal(check(bearer(fixture.token)), AUTH_VALID_USER);
	lifetime_ms = fixture.request.caller.identity.expires_ms - NOW_MS;
	fixture.elapsed_ms = lifetime_ms - lead_ms;
	auth_schedule_recheck(&fixture.gateway);
	auth_state_tick(&fixture.gateway);
	fixture.elapsed_ms = lifetime_ms - 1;
	auth_state_tick(&fixture.gateway);
	assert_int_equal(fixture.lapse, LAPSE_NONE);
	fixture.elapsed_ms++;
	auth_state_tick(&fixture.gateway);
	assert_int_equal(fixture.lapse, LAPSE_EXPIRED);
}

TEST(open_request_expires_soon_after_a_check)
{
	assert_expires_after_check(2000);
}

TEST(open_request_expires_long_after_a_check)
{
	assert_expires_after_check(600000);
}

TEST(open_request_ends_without_a_quorum)
{
	assert_int_equal(check(bearer(fixture.key)), AUTH_VALID_USER);
	auth_state_tick(&fixture.gateway);
	fixture.is_fenced = true;
	fixture.now_us += 2999999;
	auth_state_tick(&fixture.gateway);
	assert_int_equal(fixture.lapse, LAPSE_NONE);
	fixture.now_us++;
	auth_state_tick(&fixture.gateway);
	assert_int_equal(fixture.lapse, LAPSE_UNVERIFIABLE);
	put_row(&blocked_users_table, "alice", text_view("{}"));
	assert_int_equal(fixture.lapse, LAPSE_BLOCKED); /* another node would not help */
}

TEST(request_is_rejected_without_the_digest_key)
{
	fixture.gateway.config.secret = "cookie";
	fixture.gateway.config.secret_is_guessable = true;
	assert_int_equal(digest_key_open(&fixture.gateway), ST_OK);
	put_row(&digest_secret_table, "", text_view("secret"));
	put_row(&digest_secret_table, "/name", text_view("too short"));
	assert_false(digest_key_require(&fixture.request));

	fixture.write->id = 0;
	fixture.write->on_reply(fixture.write, &(struct ipc_reply){.st = ST_UNKNOWN});
	assert_false(digest_key_require(&fixture.request));
	assert_int_equal(fixture.request.read_error, ST_NO_LEADER); /* it was not executed */
	assert_int_equal(fixture.write->id, 0);
}

TEST(waits_of_a_request_share_one_timeout)
{
	struct authentication *request = &fixture.request;

	fixture.gateway.config.request_timeout_ms = 5000;
	fixture.gateway.config.secret = "cookie";
	fixture.gateway.config.secret_is_guessable = true;
	assert_int_equal(digest_key_open(&fixture.gateway), ST_OK);
	assert_int_equal(auth_wait_for_table(request), AUTH_PENDING);
	fixture.now_us += 4400000;
	finish_read(ST_OK);
	fixture.now_us += 60000000; /* it is not waiting for the cluster */

	assert_false(digest_key_require(request));
	fixture.now_us += 599999;
	digest_key_tick(&fixture.gateway);
	assert_int_equal(request->read_error, ST_OK);
	fixture.now_us++;
	digest_key_tick(&fixture.gateway);
	assert_int_equal(request->read_error, ST_NO_LEADER);
}

/* Return how many reads of read_us a parked request can make, up to 1000. */
static unsigned count_parked_reads(int64_t read_us)
{
	struct cluster_wait wait = {0};
	unsigned reads = 0;

	for (; reads < 1000; reads++) {
		cluster_wait_begin(&wait, 0);
		if (cluster_wait_is_overdue(&wait, read_us, 5000))
			break;
		cluster_wait_end(&wait, read_us);
		cluster_wait_refund_read(&wait, 5000);
	}
	return reads;
}

TEST(only_slow_reads_of_a_parked_request_add_up)
{
	assert_int_equal(count_parked_reads(1250000), 1000);
	assert_int_equal(count_parked_reads(4400000), 1);
}

/* login_id is that of the latest call to bob's instance. */
static bool bob_has_lost_access(const char *principal, const char *login_id)
{
	json_auto_t *identity = json_pack("{s:s, s:s}", "user", "bob", "login_id", login_id);
	const struct caller owner = caller_of(principal, identity);

	return owner_has_lost_access(&fixture.gateway, &owner, "web");
}

TEST(instance_needs_a_valid_login_of_its_owner)
{
	assert_int_equal(access_open(&fixture.gateway), ST_OK);
	assert_false(bob_has_lost_access("oauth:bob", fixture.login_id));
	assert_false(bob_has_lost_access("oauth:bob", "revoked"));
	assert_true(bob_has_lost_access("oauth:namesake", "revoked"));
	fixture.admission = ST_REFUSED;
	assert_true(bob_has_lost_access("oauth:bob", fixture.login_id));
	fixture.admission = ST_OK;
	put_row(&logins_table, fixture.login_id, text_view("damaged"));
	assert_true(bob_has_lost_access("oauth:bob", fixture.login_id));
	lose_mirror(&logins_table);
	assert_false(bob_has_lost_access("oauth:bob", fixture.login_id)); /* it cannot tell */
}

TEST(requests_that_wait_for_signing_keys_are_limited)
{
	enum { WAITING_MAX = 256 };
	static struct authentication requests[WAITING_MAX + 1];
	const struct http_head *head = head_of(bearer(unknown_jwt()));

	enable_oauth();
	for (size_t i = 0; i <= WAITING_MAX; i++) {
		auth_init(&requests[i], &fixture.gateway, i, on_lapse);
		assert_int_equal(auth_check(&requests[i], head),
		                 i < WAITING_MAX ? AUTH_PENDING : AUTH_UNAVAILABLE);
	}
	for (size_t i = 0; i <= WAITING_MAX; i++)
		auth_release(&requests[i]);
}

TEST(ca_file_without_a_certificate_is_rejected)
{
	static const char *const paths[] = {"/nonexistent", "/", "/proc/self/cmdline"};
	struct resource_server_settings settings = oauth_settings;
	struct resource_server *server;

	for (size_t i = 0; i < ARRAY_LEN(paths); i++) {
		(void)snprintf(settings.ca_file, sizeof settings.ca_file, "%s", paths[i]);
		assert_int_equal(resource_server_new(&settings, "/nonexistent", &server),
		                 ST_INVALID);
	}
}
