#include "gateway/auth/digest_key.h"

#include <string.h>

#include <openssl/hmac.h>

#include "gateway/auth/auth.h"
#include "gateway/auth/credential_table.h"
#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/transport/response.h"
#include "replica/credentials.h"

enum { SECRET_WORDS = 4 }; /* 256 bits */

static void finish(struct gateway *gw, enum status st)
{
	struct digest_key *key = &gw->digest_key_loader;
	struct queue *pos;
	struct queue *next;

	key->loading = key->created = false;
	QUEUE_EACH (pos, next, &key->waiting)
		CONTAINER_OF(pos, struct authentication, link)->read_error = st;
	auth_resume_all(&key->waiting);
}

/* The reply needs no entries, because any change of the table precedes it. */
static void read_table(struct gateway *gw)
{
	const struct session_id nonexistent = {{0}};

	frontend_read_session(gw->frontend, &gw->digest_key_loader.read, &nonexistent,
	                      MCP_KEY_PREFIX, 0);
}

/* Another node's secret may have won, so the outcome is read back in any case. */
static void on_secret_written(struct state_write *write, enum status st,
                              const struct store_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(write, struct gateway, digest_key_loader.write);

	(void)reply;
	if (st == ST_OK || st == ST_UNKNOWN)
		read_table(gw);
	else
		finish(gw, st);
}

static void on_table_created(struct state_write *write, enum status st,
                             const struct store_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(write, struct gateway, digest_key_loader.write);
	const struct command_key if_absent = {.bytes = (const uint8_t *)CREDENTIALS_SECRET,
	                                      .len = sizeof CREDENTIALS_SECRET - 1,
	                                      .conditional = true};
	uint64_t secret[SECRET_WORDS];

	(void)reply;
	if (st != ST_OK) {
		finish(gw, st == ST_UNKNOWN ? ST_NO_LEADER : st);
		return;
	}
	for (size_t i = 0; i < SECRET_WORDS; i++)
		secret[i] = frontend_random(gw->frontend);
	*write = (struct state_write){.id = credentials_session(), .done = on_secret_written};
	state_put(frontend_state(gw->frontend), write, &if_absent,
	          (struct bytes_view){(const uint8_t *)secret, sizeof secret});
}

static void on_table_read(struct replica_request *read, const struct ipc_reply *reply)
{
	static const struct session_attrs attrs = {
	    .principal = (const uint8_t *)CREDENTIALS_PRINCIPAL,
	    .principal_len = sizeof CREDENTIALS_PRINCIPAL - 1};
	struct gateway *gw = CONTAINER_OF(read, struct gateway, digest_key_loader.read);
	struct digest_key *key = &gw->digest_key_loader;

	if (reply->outcome == IPC_REJECTED) {
		finish(gw, reply->st);
	} else if (gw->digest_key_known || key->created) {
		finish(gw, gw->digest_key_known ? ST_OK : ST_NO_SPACE);
	} else {
		key->created = true;
		key->write =
		    (struct state_write){.id = credentials_session(), .done = on_table_created};
		state_create(frontend_state(gw->frontend), &key->write, &attrs);
	}
}

void digest_key_init(struct gateway *gw)
{
	struct digest_key *key = &gw->digest_key_loader;

	queue_init(&key->waiting);
	key->read.on_reply = on_table_read;
	memcpy(gw->digest_key, gw->name_key, sizeof gw->digest_key);
	gw->digest_key_known = !gw->config.secret_is_guessable;
}

void digest_key_update(struct gateway *gw)
{
	const struct credential_entry *secret =
	    credential_table_find(gw->auth.table, "", CREDENTIALS_SECRET);

	if (gw->config.secret_is_guessable)
		gw->digest_key_known =
		    secret != NULL &&
		    HMAC(EVP_sha256(), gw->name_key, sizeof gw->name_key, secret->value.at,
		         secret->value.len, gw->digest_key, NULL) != NULL;
}

void digest_key_load(struct gateway *gw)
{
	struct digest_key *key = &gw->digest_key_loader;

	if (!gw->digest_key_known && !key->loading) {
		key->loading = true;
		read_table(gw);
	}
}

bool digest_key_require(struct authentication *a)
{
	struct gateway *gw = a->gateway;
	struct digest_key *key = &gw->digest_key_loader;

	if (gw->digest_key_known)
		return true;
	if (a->read_error != ST_OK) {
		gateway_send_unavailable(gw, a->connection, NULL, a->read_error);
		return false;
	}
	auth_release(a); /* its credential is checked again afterward */
	(void)auth_wait(a, &key->waiting);
	digest_key_load(gw);
	return false;
}
