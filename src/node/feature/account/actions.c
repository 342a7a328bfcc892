#include "node/feature/account/actions.h"

#include <stdio.h>
#include <stdlib.h>

#include "auth/identity/tables.h"
#include "gateway/access/access.h"
#include "gateway/audit/audit.h"
#include "gateway/audit/client.h"
#include "gateway/auth/auth.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/user_name.h"
#include "lib/web/csrf.h"
#include "lib/web/form.h"
#include "node/feature/authorization_server/logins.h"
#include "node/feature/secrets/personal.h"
#include "node/feature/sign_in/result.h"
#include "node/feature/sign_in/sign_in.h"
#include "node/feature/upstream_oauth/grants.h"

enum { ACTION_NAME_SIZE = 32, TARGET_SIZE = 256 };

/* A change in progress. It is not tied to its connection, so that it is audited even if the browser
 * disconnects. */
struct change {
	struct replica_request write;
	struct gateway *gateway;
	uint64_t connection;
	const struct action *action; /* NULL if the form is invalid */
	char user[USER_NAME_MAX];
	char address[ADDRESS_TEXT_MAX];
	char target[TARGET_SIZE];
	bool ends_session; /* if it succeeds */
};

struct action {
	const char *name;
	enum result_claim claim; /* of a success */
	const char *if_done;
	const char *if_lost;   /* for a user without a session */
	const char *if_absent; /* replaces if_done if the target might be another user's, or NULL */
	/* Start the change, which ends with finish_change(). */
	void (*start)(struct change *change, const struct caller *caller, struct http_text form);
};

/* How a change that was not made is reported. A removal that finds nothing, such as the second of
 * two clicks, has the code 200, because the user has what they asked for. So does that of another
 * user's key or client, which must not show that it exists. ST_EXISTS stands for a server that the
 * user cannot save a token for. */
struct failure {
	enum status st;
	unsigned code;
	enum call_outcome outcome;
	const char *message;
};

static const struct failure *find_failure(enum status st)
{
	static const struct failure failures[] = {
	    {ST_REFUSED, 403, CALL_OUTCOME_FORBIDDEN,
	     "The form has expired or came from another site. Nothing was changed."},
	    {ST_MALFORMED, 400, CALL_OUTCOME_INVALID, "The form is invalid. Nothing was changed."},
	    {ST_INVALID, 400, CALL_OUTCOME_INVALID,
	     "The token was not saved: each field needs one line of ASCII text, with up to 4096 "
	     "characters in total."},
	    {ST_NOT_FOUND, 200, CALL_OUTCOME_INVALID, "The item was gone, or is not the user's."},
	    {ST_EXISTS, 404, CALL_OUTCOME_INVALID, "Your account has no such item."},
	    {ST_UNSUPPORTED, 503, CALL_OUTCOME_UNAVAILABLE,
	     "The token cannot be encrypted. Ask an operator to check the key file."},
	    {ST_BUSY, 503, CALL_OUTCOME_UNAVAILABLE,
	     "Too many changes are in progress. Nothing was changed; try again."},
	    {ST_OK, 500, CALL_OUTCOME_UNKNOWN, /* any other status */
	     "The cluster did not confirm the change. Check your account, and try again."}};
	const struct failure *failure = failures;

	while (failure->st != st && failure->st != ST_OK)
		failure++;
	return failure;
}

/* The target of a failed change is arbitrary text, perhaps a secret, so it is not recorded. */
static void audit_change(const struct change *change, const struct failure *failure)
{
	struct gateway *gw = change->gateway;
	struct call_record record =
	    gateway_describe_call(gw, NULL, NULL, frontend_now_us(gw->frontend));
	char id[REQUEST_ID_SIZE];

	gateway_next_request_id(gw, id);
	record.request_id = id;
	record.user = change->user;
	record.address = change->address;
	record.method = "(PAGE)";
	record.tool = change->action != NULL ? change->action->name : NULL;
	record.outcome = failure != NULL ? failure->outcome : CALL_OUTCOME_OK;
	record.reason = failure != NULL ? failure->message : change->target;
	record.mutating = true;
	record.executed =
	    record.outcome == CALL_OUTCOME_OK || record.outcome == CALL_OUTCOME_UNKNOWN;
	(void)audit_log_record(gw->audit, &record);
}

/* The account page would only ask for a key, without saying why. */
static const struct page_result session_key_revoked = {
    .status = 200,
    .claim = CLAIM_SIGNED_OUT,
    .title = "You are signed out",
    .message = "The key is revoked.\nYou had signed in with it. Clients that use it no longer "
               "work. If you have no other key, ask an operator for a new one.",
    .sign_in = "Sign in with another key"};

static const char *describe_success(const struct action *action, const struct failure *failure)
{
	return failure != NULL && action->if_absent != NULL ? action->if_absent : action->if_done;
}

static void send_outcome(const struct change *change, const struct failure *failure)
{
	struct page_result result = session_key_revoked;

	if (failure != NULL && failure->code != 200)
		result = (struct page_result){
		    .status = failure->code, .title = "Your account", .message = failure->message};
	else if (!change->ends_session)
		result = (struct page_result){.status = 200,
		                              .claim = change->action->claim,
		                              .upstream = change->target,
		                              .message = describe_success(change->action, failure)};
	result_send(change->gateway->frontend, change->connection, &result, NULL);
}

/* Audit the outcome of a struct change, respond and free it. */
static void finish_change(void *arg, enum status st)
{
	const struct change *change = arg;
	const uint32_t version = frontend_state_version(change->gateway->frontend);
	const struct failure *failure = st == ST_OK ? NULL : find_failure(st);
	char limit[TABLE_FULL_SIZE];
	char message[2 * TABLE_FULL_SIZE];
	const struct failure full = {ST_LIMIT, 500, CALL_OUTCOME_UNAVAILABLE, message};

	if (st == ST_LIMIT) {
		(void)snprintf(
		    message, sizeof message,
		    "The token was not saved: %s. Ask an operator to remove former users.",
		    table_describe_full(&personal_secrets_table, version, limit));
		failure = &full;
	}
	audit_change(arg, failure);
	if (st != ST_CLOSED)
		send_outcome(arg, failure);
	free(arg);
}

static void on_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct table_row row;

	finish_change(CONTAINER_OF(write, struct change, write),
	              frontend_table_result(reply, &row));
}

/* --- Actions --------------------------------------------------------------------------------- */

static void save_secret(struct change *change, const struct caller *caller, struct http_text form)
{
	enum status st = ST_NOT_FOUND;

	if (access_allows_some(change->gateway, caller, change->target))
		st = personal_secret_put(change->gateway->frontend, &change->write, change->user,
		                         change->target, form);
	if (st != ST_OK)
		finish_change(change, st == ST_NOT_FOUND ? ST_EXISTS : st);
}

static void delete_secret(struct change *change, const struct caller *caller, struct http_text form)
{
	(void)caller;
	(void)form;
	personal_secret_delete(change->gateway->frontend, &change->write, change->user,
	                       change->target);
}

static void disconnect(struct change *change, const struct caller *caller, struct http_text form)
{
	(void)caller;
	(void)form;
	grants_delete(change->user, change->target, finish_change, change);
}

static void on_client_revoked(void *arg, enum status st, const char *code)
{
	(void)code;
	finish_change(arg, st);
}

static void revoke_client(struct change *change, const struct caller *caller, struct http_text form)
{
	(void)caller;
	(void)form;
	logins_revoke(change->gateway, change->user, change->target, on_client_revoked, change);
}

/* The ID of a key is random and never reused, so its user cannot change before it is deleted. */
static void revoke_key(struct change *change, const struct caller *caller, struct http_text form)
{
	const struct known_key *key = NULL;
	enum status st = auth_find_key(change->gateway, change->target, &key);

	(void)form;
	if (st == ST_OK &&
	    (key == NULL ||
	     !user_names_equal(user_identity_decode(key->identity).user, caller->identity.user)))
		st = ST_NOT_FOUND;
	if (st != ST_OK) {
		finish_change(change, st);
		return;
	}
	change->ends_session =
	    caller->identity.key_id != NULL && strcmp(caller->identity.key_id, change->target) == 0;
	frontend_table_submit(change->gateway->frontend, &change->write,
	                      &(struct table_request){.table = &api_keys_table,
	                                              .action = TABLE_DELETE,
	                                              .key = change->target});
}

/* Return the action that a form names, or NULL. */
static const struct action *find_action(struct http_text form)
{
	static const struct action actions[] = {
	    {"save_secret", CLAIM_TOKEN_SAVED,
	     "Your token is saved, and applies from your next call.", "Your token was not saved.",
	     NULL, save_secret},
	    {"delete_secret", CLAIM_NO_TOKEN, "Your token is deleted.",
	     "This request deleted no token.", NULL, delete_secret},
	    {"disconnect", CLAIM_NOT_CONNECTED, "The account is disconnected.",
	     "This request disconnected no account.", NULL, disconnect},
	    {"revoke_client", CLAIM_NOTHING, "The client is signed out.",
	     "This request signed no client out.", "The client is signed out, or was never yours.",
	     revoke_client},
	    {"revoke_key", CLAIM_NOTHING, "The key is revoked.", "This request revoked no key.",
	     "The key is revoked, or was never yours.", revoke_key}};
	char name[ACTION_NAME_SIZE];

	if (form_field(form, "action", name, sizeof name) != ST_OK)
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(actions); i++) {
		if (strcmp(actions[i].name, name) == 0)
			return &actions[i];
	}
	return NULL;
}

static void start_change(struct frontend *f, uint64_t connection,
                         const struct http_request *request, const struct browser_session *session)
{
	const struct http_text form = form_of_body(request);
	struct change *change = xcalloc(1, sizeof *change);
	char token[CSRF_TOKEN_SIZE];

	change->write.on_reply = on_written;
	change->gateway = gateway_of(f);
	change->connection = connection;
	change->action = find_action(form);
	(void)snprintf(change->user, sizeof change->user, "%s", session->caller.identity.user);
	gateway_client_address(change->gateway, connection, &request->head, change->address);
	csrf_token(session->id, token);
	if (!csrf_accepts(request, token))
		finish_change(change, ST_REFUSED);
	else if (change->action == NULL ||
	         form_field(form, "target", change->target, sizeof change->target) != ST_OK)
		finish_change(change, ST_MALFORMED);
	else
		change->action->start(change, &session->caller, form);
}

/* Return whether a form repeats the revocation that has ended its own session. */
static bool repeats_revocation(struct frontend *f, const struct http_request *request,
                               const struct action *action)
{
	char target[TARGET_SIZE];

	return action != NULL && action->start == revoke_key &&
	       form_field(form_of_body(request), "target", target, sizeof target) == ST_OK &&
	       browser_session_lost_key(f, &request->head, target);
}

void account_run_action(struct frontend *f, uint64_t connection, const struct http_request *request)
{
	const struct action *action = find_action(form_of_body(request));
	const struct browser_session *session;

	if (repeats_revocation(f, request, action)) {
		result_send(f, connection, &session_key_revoked, NULL);
		return;
	}
	session = sign_in_require(f, connection, request,
	                          action != NULL ? action->if_lost : "Nothing was changed.");
	if (session != NULL)
		start_change(f, connection, request, session);
}
