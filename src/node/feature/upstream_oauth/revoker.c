#include "node/feature/upstream_oauth/revoker.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/tables.h"
#include "auth/upstream_oauth/revocation.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/config.h"
#include "upstream/auth/token_response.h"
#include "upstream/core/ops.h"

enum { FIRST_DELAY_US = 6000000, LAST_DELAY_US = 600000000, ATTEMPTS_MAX = 16 };

/* This node's state for one row. */
struct revocation {
	struct queue link;
	struct replica_request write;
	struct oauth_request request;
	struct http_fetch fetch;
	bool is_running;
	int64_t due_us;
	int64_t delay_us;
	int64_t resume_us; /* until when the provider has asked to wait */
	/* While another grant holds it back, the sum of the revisions of the user's grants. */
	uint64_t held_at;
	char key[REVOCATION_KEY_SIZE];
	char grant_key[GRANT_KEY_SIZE];
};

static struct {
	struct frontend *frontend; /* NULL once the service has closed */
	const struct table_mirror *grants;
	revoker_send_fn send;
	struct table_mirror mirror;
	struct table_mirror blocks;
	struct queue pending;
	size_t n_running; /* at most ATTEMPTS_MAX */
} revoker;

static void end_attempt(struct revocation *revocation)
{
	revoker.n_running -= revocation->is_running;
	revocation->is_running = false;
	http_fetch_close(&revocation->fetch);
	oauth_request_close(&revocation->request);
}

static void on_deleted(struct replica_request *write, const struct ipc_reply *reply)
{
	(void)reply;
	end_attempt(CONTAINER_OF(write, struct revocation, write));
}

/* failure is NULL if the grant is no longer valid. */
static void conclude(struct revocation *revocation, const char *failure, bool retry)
{
	if (failure != NULL) {
		frontend_log(revoker.frontend, LOG_WARNING,
		             "cannot revoke a deleted connection to %s: %s; %s",
		             revocation->grant_key + GRANT_DIGEST_SIZE, failure,
		             retry ? "it will be retried" : "revoke it at the provider");
	}
	revocation->write.on_reply = on_deleted;
	if (retry)
		end_attempt(revocation);
	else
		frontend_table_submit(revoker.frontend, &revocation->write,
		                      &(struct table_request){.table = &revocations_table,
		                                              .action = TABLE_DELETE,
		                                              .key = revocation->key});
}

/* Contrary to RFC 7009, some providers report a token that is already invalid as an error. */
static void on_response(struct http_fetch *fetch)
{
	struct revocation *revocation = CONTAINER_OF(fetch, struct revocation, fetch);
	const struct oauth_response response = oauth_response_of_fetch(&revocation->request, fetch);
	const bool is_gone =
	    fetch->code / 100 == 2 || response.outcome == OAUTH_REFUSED ||
	    (fetch->code == 400 && strcmp(response.error.code, "invalid_token") == 0);
	const struct table_row *row = table_mirror_find(&revoker.mirror, revocation->key, 0);

	json_decref(response.tokens);
	revocation->resume_us = frontend_now_us(revoker.frontend) + response.wait_ms * 1000;
	if (response.outcome == OAUTH_BAD_CLIENT && row != NULL &&
	    oauth_request_next_method(&revocation->request) &&
	    revoker.send(revocation->grant_key, row->value, &revocation->request, fetch,
	                 on_response) == ST_OK)
		return;
	conclude(revocation, is_gone ? NULL : response.error.detail,
	         !is_gone && strcmp(response.error.code, "unsupported_token_type") != 0);
}

static void on_claimed(struct replica_request *write, const struct ipc_reply *reply)
{
	struct revocation *revocation = CONTAINER_OF(write, struct revocation, write);
	struct table_row row;
	enum status st = frontend_table_result(reply, &row);

	if (st != ST_OK) {
		end_attempt(revocation);
		return;
	}
	st = revoker.send(revocation->grant_key, row.value, &revocation->request,
	                  &revocation->fetch, on_response);
	if (st == ST_NOT_FOUND)
		conclude(revocation, "its provider has no revocation endpoint", false);
	else if (st != ST_OK)
		conclude(revocation,
		         st == ST_UNSUPPORTED ? "secrets_key_file lacks the key to decrypt it"
		                              : status_text(st),
		         true);
}

/* Return the decrypted grant with this key and value, or NULL. *ret points into it and value. */
static json_t *find_application(const char *key, struct bytes_view value,
                                struct oauth_application *ret)
{
	struct grant_row row = {.issuer = NULL};
	json_t *grant =
	    grant_row_decode(value, &row) ? grant_unseal(secrets_keyring(), key, &row) : NULL;

	*ret = (struct oauth_application){row.issuer, json_opt_str(grant, "client_id")};
	return grant;
}

static bool could_end_grant(const char *key, struct bytes_view value, const struct table_row *other)
{
	struct oauth_application revoked;
	struct oauth_application kept;
	char other_key[GRANT_KEY_SIZE];
	json_auto_t *grant = find_application(key, value, &revoked);
	json_auto_t *other_grant = NULL;

	(void)snprintf(other_key, sizeof other_key, "%.*s", (int)other->key.len,
	               (const char *)other->key.at);
	other_grant = find_application(other_key, other->value, &kept);
	return grant != NULL && revocation_may_spread(revoked, kept);
}

bool revoker_could_end_logins(const char *key, struct bytes_view value)
{
	struct oauth_application revoked;
	json_auto_t *grant = find_application(key, value, &revoked);

	return grant != NULL && sign_in_has_provider() &&
	       revocation_may_spread(revoked,
	                             (struct oauth_application){sign_in_settings()->issuer,
	                                                        sign_in_settings()->client_id});
}

/* A row waits while its user has a connection that the revocation could end too. The grants are
 * decrypted again only after one of them has changed. */
static bool is_held_back(struct revocation *revocation, struct bytes_view value)
{
	const struct table_row *rows = revoker.grants->rows;
	char user_prefix[GRANT_DIGEST_SIZE + 1] = "";
	uint64_t revisions = 0;
	size_t first;
	size_t n;

	if (table_mirror_find(revoker.grants, revocation->grant_key, 0) != NULL)
		return true;
	memcpy(user_prefix, revocation->grant_key, GRANT_DIGEST_SIZE);
	n = table_mirror_range(revoker.grants, user_prefix, &first);
	for (size_t i = first; i < first + n; i++)
		revisions += rows[i].revision;
	if (n > 0 && revisions == revocation->held_at)
		return true;
	for (size_t i = first; i < first + n; i++) {
		if (!could_end_grant(revocation->grant_key, value, &rows[i]))
			continue;
		if (revocation->held_at == 0)
			frontend_log(revoker.frontend, LOG_NOTICE,
			             "the revocation of a deleted connection to %s waits until its "
			             "user's other connections to the same application are deleted",
			             revocation->grant_key + GRANT_DIGEST_SIZE);
		revocation->held_at = revisions;
		return true;
	}
	return false;
}

void revoker_tick(void)
{
	struct frontend *f = revoker.frontend;

	QUEUE_EACH (struct revocation, revocation, &revoker.pending, link) {
		const struct table_row *row = NULL;

		if (!revocation->is_running && revocation->due_us <= frontend_now_us(f) &&
		    revocation->resume_us <= frontend_now_us(f))
			row = table_mirror_find(&revoker.mirror, revocation->key,
			                        frontend_agreed_wall_ms(f));
		if (row == NULL || revoker.n_running == ATTEMPTS_MAX || !frontend_is_serving(f) ||
		    is_held_back(revocation, row->value))
			continue;
		revoker.n_running++;
		revocation->is_running = true;
		revocation->due_us = frontend_now_us(f) + FIRST_DELAY_US;
		revocation->write.on_reply = on_claimed;
		frontend_table_submit(f, &revocation->write,
		                      &(struct table_request){.table = &revocations_table,
		                                              .action = TABLE_PUT,
		                                              .key = revocation->key,
		                                              .value = row->value,
		                                              .expires_ms = row->expires_ms,
		                                              .conditional = true,
		                                              .revision = row->revision});
	}
}

static void revocation_free(struct revocation *revocation)
{
	frontend_cancel_request(revoker.frontend, &revocation->write);
	end_attempt(revocation);
	queue_remove(&revocation->link);
	free(revocation);
}

static struct revocation *get_revocation(struct bytes_view key)
{
	struct revocation *revocation;

	QUEUE_EACH (struct revocation, existing, &revoker.pending, link) {
		if (memcmp(existing->key, key.at, key.len) == 0 && existing->key[key.len] == '\0')
			return existing;
	}
	revocation = xcalloc(1, sizeof *revocation);
	memcpy(revocation->key, key.at, key.len);
	memcpy(revocation->grant_key, key.at, key.len - REVOCATION_SUFFIX_LEN);
	queue_push(&revoker.pending, &revocation->link);
	return revocation;
}

static bool on_revocation_row(struct table_mirror *mirror, const struct table_row *old,
                              const struct table_row *row)
{
	const struct bytes_view key = row != NULL ? row->key : old->key;
	struct revocation *revocation;

	(void)mirror;
	if (revoker.frontend == NULL || key.len < REVOCATION_SUFFIX_LEN ||
	    key.len >= REVOCATION_KEY_SIZE)
		return true;
	revocation = get_revocation(key);
	if (row == NULL) {
		revocation_free(revocation);
	} else if (old != NULL) {
		if (revocation->delay_us < LAST_DELAY_US)
			revocation->delay_us += FIRST_DELAY_US + revocation->delay_us / 4;
		revocation->due_us = frontend_now_us(revoker.frontend) + revocation->delay_us;
	}
	return true;
}

/* `user remove` writes its block again when it is repeated, which ends all waiting. */
static bool on_block_row(struct table_mirror *blocks, const struct table_row *old,
                         const struct table_row *block)
{
	(void)blocks;
	if (old == NULL || !block_is_removal(block))
		return true;
	QUEUE_EACH (struct revocation, revocation, &revoker.pending, link)
		revocation->due_us = 0;
	return true;
}

static void ignore_reply(struct replica_request *write, const struct ipc_reply *reply)
{
	(void)write;
	(void)reply;
}

void revoker_add(const char *key, struct bytes_view value)
{
	char buffer[REVOCATION_KEY_SIZE];
	struct table_request put;
	struct replica_request write = {.on_reply = ignore_reply};

	if (revoker.frontend == NULL || value.len == 0)
		return;
	put = revocation_request(key, value, frontend_agreed_wall_ms(revoker.frontend), buffer);
	frontend_table_submit(revoker.frontend, &write, &put);
	frontend_cancel_request(revoker.frontend, &write); /* which does not stop the write */
}

void revoker_open(struct frontend *f, const struct table_mirror *grants, revoker_send_fn send)
{
	revoker.grants = grants;
	revoker.send = send;
	revoker.frontend = f;
	revoker.mirror =
	    (struct table_mirror){.table = &revocations_table, .on_row = on_revocation_row};
	revoker.blocks =
	    (struct table_mirror){.table = &blocked_users_table, .on_row = on_block_row};
	queue_init(&revoker.pending);
	frontend_mirror_table(f, &revoker.mirror);
	frontend_mirror_table(f, &revoker.blocks);
}

void revoker_close(void)
{
	while (revoker.frontend != NULL && !queue_empty(&revoker.pending))
		revocation_free(CONTAINER_OF(revoker.pending.next, struct revocation, link));
	revoker.frontend = NULL;
}

void revoker_free(void)
{
	table_mirror_close(&revoker.mirror);
	table_mirror_close(&revoker.blocks);
}
