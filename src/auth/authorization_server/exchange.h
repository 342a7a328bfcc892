/* One request to the token or revocation endpoint, as a state machine without I/O.
 *
 * Every decision follows a linearizable read of the login, and every write except a revocation is a
 * compare-and-set, so of several requests with one code, at most one receives tokens.
 *
 * A refresh adds a generation whose tokens derive from the presented one. Until EXCHANGE_GRACE_MS
 * after they were sent, any node therefore answers a repetition with the newest tokens, although
 * none is stored. A later repetition, like that of a code, suggests theft and revokes the login
 * (RFC 9700, 4.14.2).
 *
 * If the login has a refresh token of the identity provider, a refresh first commits a claim, so
 * that only one node uses that token. The others wait for the generation that it adds. */
#ifndef AUTH_AUTHORIZATION_SERVER_EXCHANGE_H
#define AUTH_AUTHORIZATION_SERVER_EXCHANGE_H

#include "auth/authorization_server/login.h"
#include "replication/table/request.h"

enum {
	EXCHANGE_GRACE_MS = 60000,
	EXCHANGE_RECHECK_MS = 10000, /* when a recheck is overdue */
	EXCHANGE_CLAIM_MS = 20000,   /* the rest allows for the commits and for clock skew */
	EXCHANGE_OVERDUE_MS = 60000, /* the claim of an overdue recheck lasts this much longer */
	EXCHANGE_WAIT_MS = 8000,     /* for another request's claim */
	EXCHANGE_RANDOM_WORDS = 3,
};

/* The parameters of a request. Strings are borrowed until the exchange is closed, and empty if
 * absent. */
struct token_request {
	struct login_token token; /* the code or token that the client presents */
	bool revoke;              /* RFC 7009; otherwise token must not be an access token */
	const char *client_id;    /* optional only for a revocation */
	const char *redirect_uri;
	const char *code_verifier;
	const char *resource; /* a path, as in struct login_grant */
	/* Only recheck the login token.id, for another login of its user. No tokens are issued. */
	bool on_behalf;
	/* A load balancer has repeated the request, so it must not repeat a recheck that failed. */
	bool is_resend;
};

/* What the caller must do next. */
enum exchange_action {
	EXCHANGE_SUBMIT,  /* execute exchange.submit, and call exchange_on_row() */
	EXCHANGE_RECHECK, /* ask the provider about exchange.login; call exchange_on_recheck() */
	EXCHANGE_OVERDUE, /* keep waiting for the provider; call exchange_on_recheck() */
	EXCHANGE_WAIT,    /* call exchange_read() after a short delay */
	EXCHANGE_DONE,    /* call exchange_close() */
};

/* The response. It may be known before EXCHANGE_DONE, and then does not change. */
enum exchange_outcome {
	OUTCOME_UNDECIDED,
	OUTCOME_ISSUED,         /* exchange.tokens is set */
	OUTCOME_REVOKED,        /* at the client's request */
	OUTCOME_INVALID_GRANT,  /* a revocation request nevertheless gets status 200 */
	OUTCOME_INVALID_TARGET, /* RFC 8707, 2 */
	OUTCOME_UNAVAILABLE,    /* status 503: the client should keep its token and try again */
};

/* The identity provider's claims about the user. Everything is borrowed. */
struct provider_verdict {
	/* ST_OK, ST_REFUSED to delete the login, ST_INVALID to keep it but ask the client for a new
	 * one, or another for no answer. */
	enum status st;
	const char *reason;               /* unless ST_OK */
	const char *identity;             /* with ST_OK, replaces login.identity */
	struct bytes_view provider_token; /* unless empty, replaces login.provider_token */
};

/* An exchange in progress. */
struct exchange {
	/* Read-only. */
	struct table_request submit;
	struct login login; /* as last read; valid while the row given to exchange_on_row() is */
	char user[USER_NAME_MAX]; /* empty until the token is known to be genuine */
	enum exchange_outcome outcome;
	char reason[256]; /* of an outcome other than OUTCOME_ISSUED; has no secrets */
	struct {
		struct login_token access;
		struct login_token refresh;
		int64_t expires_ms; /* Unix time, of the access token */
	} tokens;

	/* Private. */
	struct token_request request;
	enum {
		STEP_READ,
		STEP_CLAIM,
		STEP_EXTEND,
		STEP_ISSUE,
		STEP_CONFIRM,
		STEP_RELEASE,
		STEP_REVOKE
	} step;
	int64_t started_ms;
	uint64_t claim_id;
	uint8_t salt[LOGIN_SALT_LEN];
	bool has_claimed;             /* the login may have this exchange's claim */
	bool is_overdue;              /* between exchange_on_overdue() and the verdict */
	struct login_hash used_token; /* of the sealed provider token that the recheck used */
	enum status verdict; /* as in struct provider_verdict, which the buffers are copied from */
	struct buf identity;
	struct buf provider_token;
	struct buf value; /* of submit */
};

/* Initialize an exchange from unpredictable values. now_ms is always Unix time. Continue with
 * exchange_read(). The exchange must not be moved. */
void exchange_init(struct exchange *exchange, const struct token_request *request,
                   const uint64_t random[EXCHANGE_RANDOM_WORDS], int64_t now_ms);

/* Read the login. Returns EXCHANGE_SUBMIT. */
enum exchange_action exchange_read(struct exchange *exchange);

/* Handle the result of exchange->submit, as passed to a table_done_cb. denial is NULL, or says why
 * the user in row gets no tokens at present, such as a block. */
enum exchange_action exchange_on_row(struct exchange *exchange, enum status st,
                                     const struct table_row *row, const char *denial,
                                     int64_t now_ms);

/* Report that EXCHANGE_RECHECK has taken EXCHANGE_RECHECK_MS. The client gets its response, and the
 * claim is extended, because the provider may have rotated its token already. */
enum exchange_action exchange_on_overdue(struct exchange *exchange);

/* Handle the result of EXCHANGE_RECHECK, which is copied. If it was overdue, first cancel the
 * action in progress. */
enum exchange_action exchange_on_recheck(struct exchange *exchange,
                                         const struct provider_verdict *verdict);

/* Report that the client has disconnected. Its token is then not rotated, unless that has begun.
 * The current action continues. */
void exchange_abandon(struct exchange *exchange);

/* Free what the exchange owns. */
void exchange_close(struct exchange *exchange);

#endif
