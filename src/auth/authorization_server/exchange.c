#include "auth/authorization_server/exchange.h"

#include <stdio.h>
#include <string.h>

enum {
	RETRY_DELAY_MS = 500,    /* between a failed recheck and the next one */
	RESEND_DELAY_MS = 10000, /* added to that for a load balancer's resends */
	SETTLE_MAX_MS = 600000,  /* how long to keep trying to store the result of a recheck */
	VERIFIER_MIN = 43,       /* RFC 7636, 4.1 */
};

/* A login that is not refreshed for this long ends. */
static const int64_t idle_max_ms = (int64_t)30 * 86400 * 1000;

/* --- Outcomes and writes --------------------------------------------------------------------- */

static void set_reason(struct exchange *exchange, const char *reason)
{
	if (exchange->outcome == OUTCOME_UNDECIDED)
		(void)snprintf(exchange->reason, sizeof exchange->reason, "%s", reason);
}

/* Only the first outcome counts. reason is NULL to keep the one that has been set. */
static enum exchange_action finish(struct exchange *exchange, enum exchange_outcome outcome,
                                   const char *reason)
{
	if (reason != NULL)
		set_reason(exchange, reason);
	if (exchange->outcome == OUTCOME_UNDECIDED)
		exchange->outcome = outcome;
	return EXCHANGE_DONE;
}

static enum exchange_action finish_without_memory(struct exchange *exchange)
{
	return finish(exchange, OUTCOME_UNAVAILABLE, status_text(ST_NOMEM));
}

static void prepare_request(struct exchange *exchange, enum table_action action)
{
	exchange->submit = (struct table_request){
	    .table = &logins_table, .action = action, .key = exchange->request.token.id};
}

enum exchange_action exchange_read(struct exchange *exchange)
{
	exchange->step = STEP_READ;
	prepare_request(exchange, TABLE_GET);
	return EXCHANGE_SUBMIT;
}

static enum exchange_action revoke_login(struct exchange *exchange, const char *reason)
{
	if (reason != NULL)
		set_reason(exchange, reason);
	exchange->step = STEP_REVOKE;
	prepare_request(exchange, TABLE_DELETE);
	return EXCHANGE_SUBMIT;
}

/* Replace row with exchange->login, unless it has changed. */
static enum exchange_action write_login(struct exchange *exchange, const struct table_row *row)
{
	const struct login *login = &exchange->login;
	const int64_t refreshed_ms = login_refreshed_ms(login);
	const int64_t left_ms = login->ends_ms - refreshed_ms;
	int64_t idle_ms = refreshed_ms + idle_max_ms;

	buf_reset(&exchange->value);
	login_encode(login, &exchange->value);
	if (buf_status(&exchange->value) != ST_OK)
		return finish_without_memory(exchange);
	prepare_request(exchange, TABLE_PUT);
	(void)snprintf(exchange->submit.user, sizeof exchange->submit.user, "%s", login->user);
	if (exchange->step == STEP_ISSUE)
		exchange->submit.lifetime_ms = left_ms < idle_max_ms ? left_ms : idle_max_ms;
	if (idle_ms < row->expires_ms) /* a clock that is behind must not end the login */
		idle_ms = row->expires_ms;
	exchange->submit.value = buf_view(&exchange->value);
	exchange->submit.expires_ms = idle_ms < login->ends_ms ? idle_ms : login->ends_ms;
	exchange->submit.conditional = true;
	exchange->submit.revision = row->revision;
	return EXCHANGE_SUBMIT;
}

/* --- Generations ----------------------------------------------------------------------------- */

static bool is_in_grace(const struct login_generation *successor, int64_t now_ms)
{
	return successor->sent_ms == 0 || now_ms - successor->sent_ms <= EXCHANGE_GRACE_MS;
}

static struct login_generation *newest_generation(struct login *login)
{
	return &login->generations[login->n_generations - 1];
}

/* Respond with the tokens, and only then start the grace period. If a crash or a partition keeps
 * them from being sent, the client can thus repeat its refresh however much later. */
static enum exchange_action send_tokens(struct exchange *exchange, const struct table_row *row,
                                        int64_t now_ms)
{
	struct login *login = &exchange->login;

	(void)finish(exchange, OUTCOME_ISSUED, NULL);
	if (exchange->outcome != OUTCOME_ISSUED || exchange->request.token.kind == LOGIN_CODE ||
	    !login_decode(row->value, login) || newest_generation(login)->sent_ms != 0)
		return EXCHANGE_DONE;
	newest_generation(login)->sent_ms = now_ms;
	exchange->step = STEP_CONFIRM;
	return write_login(exchange, row);
}

/* Compute the newest tokens from the presented one, whose successor is generations[next]. */
static bool derive_tokens(struct exchange *exchange, size_t next)
{
	const struct login *login = &exchange->login;
	struct login_token *refresh = &exchange->tokens.refresh;

	*refresh = exchange->request.token;
	for (; next < login->n_generations; next++) {
		if (login_token_successor(refresh, login->generations[next].salt, refresh) != ST_OK)
			return false;
	}
	exchange->tokens.expires_ms =
	    login_access_expiry(login, &login->generations[login->n_generations - 1]);
	return login_access_token(refresh, &exchange->tokens.access) == ST_OK;
}

/* Earlier access tokens stay valid, so that a refresh interrupts no request. */
static void drop_old_generations(struct login *login, int64_t now_ms)
{
	while (login->n_generations == LOGIN_GENERATIONS_MAX ||
	       (login->n_generations > 1 && !is_in_grace(&login->generations[1], now_ms) &&
	        login_access_expiry(login, &login->generations[0]) <= now_ms))
		memmove(&login->generations[0], &login->generations[1],
		        --login->n_generations * sizeof login->generations[0]);
}

static enum exchange_action add_generation(struct exchange *exchange, const struct table_row *row,
                                           int64_t now_ms)
{
	const uint8_t *refresh = exchange->tokens.refresh.secret;
	struct login *login = &exchange->login;
	struct login_generation *generation;

	if (login->n_generations > 0 && newest_generation(login)->sent_ms == 0)
		newest_generation(login)->sent_ms = now_ms;
	drop_old_generations(login, now_ms);
	generation = &login->generations[login->n_generations++];
	*generation = (struct login_generation){.issued_ms = now_ms};
	memcpy(generation->salt, exchange->salt, sizeof generation->salt);
	if (!derive_tokens(exchange, login->n_generations - 1) ||
	    login_hash(exchange->tokens.access.secret, LOGIN_SECRET_LEN, &generation->access) !=
	        ST_OK ||
	    login_hash(refresh, LOGIN_SECRET_LEN, &generation->refresh) != ST_OK ||
	    login_hash(refresh, LOGIN_FAMILY_LEN, &login->hashes.family) != ST_OK)
		return finish_without_memory(exchange);
	exchange->step = STEP_ISSUE;
	return write_login(exchange, row);
}

/* --- Checking the request -------------------------------------------------------------------- */

/* What the request is compared with the login by. */
struct request_hashes {
	struct login_hash secret;
	struct login_hash family;
	struct login_hash client_id;
	struct login_hash redirect_uri;
	struct login_hash verifier;
};

static bool hash_text(const char *text, struct login_hash *ret)
{
	return login_hash(text, strlen(text), ret) == ST_OK;
}

static bool hash_request(const struct token_request *request, struct request_hashes *ret)
{
	return login_hash(request->token.secret, LOGIN_SECRET_LEN, &ret->secret) == ST_OK &&
	       login_hash(request->token.secret, LOGIN_FAMILY_LEN, &ret->family) == ST_OK &&
	       hash_text(request->client_id, &ret->client_id) &&
	       hash_text(request->redirect_uri, &ret->redirect_uri) &&
	       hash_text(request->code_verifier, &ret->verifier);
}

/* Return whether the token was issued for this login, however long ago. */
static bool is_genuine(const struct login *login, enum login_token_kind kind,
                       const struct request_hashes *hashes)
{
	if (kind == LOGIN_CODE)
		return login_hash_equals(&hashes->secret, &login->hashes.code);
	if (kind == LOGIN_REFRESH_TOKEN)
		return login_hash_equals(&hashes->family, &login->hashes.family);
	for (size_t i = 0; i < login->n_generations; i++) {
		if (login_hash_equals(&hashes->secret, &login->generations[i].access))
			return true;
	}
	return false;
}

/* Return why a genuine token does not belong to the client that presents it, or NULL. */
static const char *find_mismatch(const struct login *login, const struct token_request *request,
                                 const struct request_hashes *hashes)
{
	if ((!request->revoke || request->client_id[0] != '\0') &&
	    !login_hash_equals(&hashes->client_id, &login->hashes.client_id))
		return "the code or token was issued to another client_id";
	if (request->token.kind != LOGIN_CODE)
		return NULL;
	if (request->redirect_uri[0] != '\0' &&
	    !login_hash_equals(&hashes->redirect_uri, &login->hashes.redirect_uri))
		return "redirect_uri differs from that of the authorization request";
	if (strlen(request->code_verifier) < VERIFIER_MIN ||
	    !login_hash_equals(&hashes->verifier, &login->hashes.verifier))
		return "code_verifier does not match the code_challenge";
	return NULL;
}

/* --- Decisions ------------------------------------------------------------------------------- */

static enum exchange_action claim_provider_token(struct exchange *exchange,
                                                 const struct table_row *row, int64_t now_ms)
{
	enum { CLAIM_AHEAD_MAX_MS = 3600 * 1000 }; /* beyond this, the clocks were set back since */
	struct login *login = &exchange->login;

	if (exchange->request.is_resend && now_ms < login->claim_ends_ms + RESEND_DELAY_MS)
		return finish(
		    exchange, OUTCOME_UNAVAILABLE,
		    "the identity provider has not confirmed this login: try again later");
	if (exchange->has_claimed || now_ms - exchange->started_ms >= EXCHANGE_WAIT_MS)
		return finish(exchange, OUTCOME_UNAVAILABLE,
		              "another refresh of this login is waiting for the identity provider");
	if (now_ms < login->claim_ends_ms && login->claim_ends_ms - now_ms <= CLAIM_AHEAD_MAX_MS)
		return EXCHANGE_WAIT;
	login->claim_id = exchange->claim_id;
	login->claim_ends_ms = now_ms + EXCHANGE_CLAIM_MS;
	exchange->step = STEP_CLAIM;
	return write_login(exchange, row);
}

static enum exchange_action refresh_login(struct exchange *exchange, const struct table_row *row,
                                          const struct login_hash *presented, int64_t now_ms)
{
	const struct login *login = &exchange->login;
	size_t next = login->n_generations;

	while (next > 0 && !login_hash_equals(presented, &login->generations[next - 1].refresh))
		next--;
	if (next == 0 ||
	    (next < login->n_generations && !is_in_grace(&login->generations[next], now_ms)))
		return revoke_login(exchange,
		                    "the refresh token had been replaced, so the login is "
		                    "revoked: sign in again");
	if (next < login->n_generations)
		return derive_tokens(exchange, next) ? send_tokens(exchange, row, now_ms)
		                                     : finish_without_memory(exchange);
	if (next == LOGIN_GENERATIONS_MAX && is_in_grace(&login->generations[1], now_ms))
		return finish(exchange, OUTCOME_UNAVAILABLE,
		              "this login is refreshed too often: try again in a minute");
	return login->provider_token.len > 0 ? claim_provider_token(exchange, row, now_ms)
	                                     : add_generation(exchange, row, now_ms);
}

static bool has_used_token(const struct exchange *exchange)
{
	const struct bytes_view stored = exchange->login.provider_token;
	struct login_hash hash;

	return login_hash(stored.at, stored.len, &hash) == ST_OK &&
	       login_hash_equals(&hash, &exchange->used_token);
}

static enum exchange_action extend_claim(struct exchange *exchange, const struct table_row *row,
                                         int64_t now_ms)
{
	if (exchange->login.claim_id != exchange->claim_id)
		return EXCHANGE_OVERDUE;
	exchange->login.claim_ends_ms = now_ms + EXCHANGE_OVERDUE_MS;
	exchange->step = STEP_EXTEND;
	return write_login(exchange, row);
}

/* The claim was taken over, but nobody else has received a token, so only this one is valid. */
static enum exchange_action store_late_token(struct exchange *exchange, const struct table_row *row)
{
	set_reason(exchange, "the cluster is too slow");
	exchange->login.provider_token = buf_view(&exchange->provider_token);
	exchange->step = STEP_RELEASE;
	return write_login(exchange, row);
}

/* Store the provider's verdict and release the claim. If the client has had its response, it keeps
 * its refresh token, which must stay the newest. */
static enum exchange_action settle_claim(struct exchange *exchange, const struct table_row *row,
                                         int64_t now_ms)
{
	struct login *login = &exchange->login;

	if (exchange->verdict == ST_REFUSED && has_used_token(exchange))
		return revoke_login(exchange, NULL);
	if (exchange->verdict == ST_INVALID && has_used_token(exchange))
		(void)finish(exchange, OUTCOME_INVALID_GRANT, NULL);
	if (exchange->provider_token.len > 0)
		login->provider_token = buf_view(&exchange->provider_token);
	if (exchange->verdict == ST_OK)
		login->identity = buf_text(&exchange->identity);
	login->claim_id = 0;
	login->claim_ends_ms = 0;
	if (exchange->verdict != ST_OK)
		login->claim_ends_ms = now_ms + RETRY_DELAY_MS;
	else if (exchange->outcome == OUTCOME_UNDECIDED && !exchange->request.on_behalf)
		return add_generation(exchange, row, now_ms);
	exchange->step = STEP_RELEASE;
	return write_login(exchange, row);
}

static enum exchange_action decide(struct exchange *exchange, const struct table_row *row,
                                   const char *denial, int64_t now_ms)
{
	const struct token_request *request = &exchange->request;
	struct login *login = &exchange->login;
	struct request_hashes hashes;
	const char *mismatch;

	if (!hash_request(request, &hashes))
		return finish_without_memory(exchange);
	if (!table_row_is_live(row, now_ms) || !login_decode(row->value, login) ||
	    (!request->on_behalf && !is_genuine(login, request->token.kind, &hashes)))
		return finish(exchange, OUTCOME_INVALID_GRANT,
		              "the code or token is wrong, expired or revoked: sign in again");
	(void)snprintf(exchange->user, sizeof exchange->user, "%s", login->user);
	if (exchange->is_overdue)
		return extend_claim(exchange, row, now_ms);
	if (login->claim_id == exchange->claim_id)
		return settle_claim(exchange, row, now_ms);
	if (exchange->provider_token.len > 0 && has_used_token(exchange))
		return store_late_token(exchange, row);
	/* Repeat STEP_CONFIRM, unless a later refresh has started the grace period. */
	if (exchange->outcome == OUTCOME_ISSUED &&
	    exchange->tokens.expires_ms == login_access_expiry(login, newest_generation(login)))
		return send_tokens(exchange, row, now_ms);
	if (exchange->outcome != OUTCOME_UNDECIDED)
		return EXCHANGE_DONE;
	if (request->on_behalf)
		return claim_provider_token(exchange, row, now_ms);
	mismatch = find_mismatch(login, request, &hashes);
	if (mismatch != NULL)
		return finish(exchange, OUTCOME_INVALID_GRANT, mismatch);
	if (request->revoke)
		return revoke_login(exchange, "the client has revoked its login");
	if (denial != NULL)
		return finish(exchange, OUTCOME_INVALID_GRANT, denial);
	if (request->resource[0] != '\0' && !login_covers(login, request->resource))
		return finish(exchange, OUTCOME_INVALID_TARGET,
		              "resource differs from that of the authorization request");
	if (request->token.kind == LOGIN_REFRESH_TOKEN)
		return refresh_login(exchange, row, &hashes.secret, now_ms);
	if (login->n_generations > 0)
		return revoke_login(exchange,
		                    "the code had been redeemed, so the login is revoked: "
		                    "sign in again");
	return add_generation(exchange, row, now_ms);
}

/* --- Events ---------------------------------------------------------------------------------- */

/* The provider may have replaced its token with one that only this exchange has, so it outlives its
 * response until it can store that. */
static enum exchange_action handle_failure(struct exchange *exchange, enum status st,
                                           int64_t now_ms)
{
	/* The user's other requests may hold all of their write slots. */
	if (st == ST_BUSY && exchange->submit.action == TABLE_PUT &&
	    exchange->outcome == OUTCOME_UNDECIDED &&
	    now_ms - exchange->started_ms < EXCHANGE_WAIT_MS)
		return EXCHANGE_WAIT;
	if (st == ST_BUSY && exchange->outcome == OUTCOME_ISSUED &&
	    now_ms - exchange->started_ms < SETTLE_MAX_MS)
		return EXCHANGE_WAIT;
	exchange->has_claimed |= exchange->step == STEP_CLAIM && st == ST_UNKNOWN;
	(void)finish(exchange, OUTCOME_UNAVAILABLE, status_text(st));
	return exchange->has_claimed && st != ST_CLOSED &&
	               now_ms - exchange->started_ms < SETTLE_MAX_MS
	           ? EXCHANGE_WAIT
	           : EXCHANGE_DONE;
}

/* After a slow commit, a recheck could outlast its claim. */
static enum exchange_action start_recheck(struct exchange *exchange, const struct table_row *row,
                                          int64_t now_ms)
{
	exchange->has_claimed = true;
	if (login_decode(row->value, &exchange->login) &&
	    login_hash(exchange->login.provider_token.at, exchange->login.provider_token.len,
	               &exchange->used_token) == ST_OK &&
	    exchange->login.claim_ends_ms - now_ms > (EXCHANGE_CLAIM_MS + EXCHANGE_RECHECK_MS) / 2)
		return EXCHANGE_RECHECK;
	set_reason(exchange, "the cluster is too slow");
	return exchange_read(exchange);
}

enum exchange_action exchange_on_row(struct exchange *exchange, enum status st,
                                     const struct table_row *row, const char *denial,
                                     int64_t now_ms)
{
	if (st != ST_OK && st != ST_NOT_FOUND && st != ST_REFUSED)
		return handle_failure(exchange, st, now_ms);
	if (exchange->step == STEP_REVOKE)
		return finish(exchange,
		              exchange->request.revoke ? OUTCOME_REVOKED : OUTCOME_INVALID_GRANT,
		              NULL);
	if (exchange->step == STEP_READ || st != ST_OK)
		return decide(exchange, row, denial, now_ms);
	if (exchange->step == STEP_CLAIM)
		return start_recheck(exchange, row, now_ms);
	if (exchange->step == STEP_EXTEND)
		return EXCHANGE_OVERDUE;
	if (exchange->step == STEP_ISSUE)
		return send_tokens(exchange, row, now_ms);
	return finish(exchange, OUTCOME_UNAVAILABLE, NULL);
}

enum exchange_action exchange_on_overdue(struct exchange *exchange)
{
	(void)finish(exchange, OUTCOME_UNAVAILABLE,
	             "the identity provider did not respond in time");
	exchange->is_overdue = true;
	return exchange_read(exchange);
}

enum exchange_action exchange_on_recheck(struct exchange *exchange,
                                         const struct provider_verdict *verdict)
{
	exchange->is_overdue = false;
	exchange->verdict = verdict->st;
	buf_bytes(&exchange->provider_token, verdict->provider_token.at,
	          verdict->provider_token.len);
	if (verdict->st != ST_OK) {
		set_reason(exchange, verdict->reason);
	} else {
		buf_printf(&exchange->identity, "%s", verdict->identity);
		exchange->verdict = buf_status(&exchange->identity);
		set_reason(exchange, exchange->verdict == ST_LIMIT
		                         ? "the user's groups exceed 32 KiB"
		                         : status_text(exchange->verdict));
	}
	return exchange_read(exchange);
}

void exchange_abandon(struct exchange *exchange)
{
	(void)finish(exchange, OUTCOME_UNAVAILABLE, "the client has disconnected");
}

void exchange_init(struct exchange *exchange, const struct token_request *request,
                   const uint64_t random[EXCHANGE_RANDOM_WORDS], int64_t now_ms)
{
	*exchange = (struct exchange){.request = *request,
	                              .started_ms = now_ms,
	                              .claim_id = random[0] | 1,
	                              .verdict = ST_AGAIN};
	memcpy(exchange->salt, &random[1], sizeof exchange->salt);
	buf_init(&exchange->identity, 32 << 10);
	buf_init(&exchange->provider_token,
	         LOGIN_RECORD_MAX / 2); /* fits OAUTH_TOKEN_MAX, sealed */
	buf_init(&exchange->value, SIZE_MAX);
}

void exchange_close(struct exchange *exchange)
{
	buf_close(&exchange->identity);
	buf_close(&exchange->provider_token);
	buf_close(&exchange->value);
}
