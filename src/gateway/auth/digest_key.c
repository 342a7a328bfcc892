#include "gateway/auth/digest_key.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/hmac.h>

#include "frontend/tables.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"

enum { SECRET_WORDS = 4 }; /* 256 bits */

/* Has one row, whose key is empty. */
struct digest_key_loader {
	struct gateway *gateway;
	struct table_mirror secret;
	struct replica_request write; /* of a new secret, unless there is one */
	struct queue waiting;         /* struct authentication */
};

static const struct table secret_table = {
    .name = "digest_secret", .rows_max = 1, .bytes_max = SECRET_WORDS * sizeof(uint64_t)};

static void derive_key(struct gateway *gw, const struct table_row *secret)
{
	gw->digest_key_known =
	    secret != NULL &&
	    HMAC(EVP_sha256(), gw->name_key, sizeof gw->name_key, secret->value.at,
	         secret->value.len, gw->digest_key, NULL) != NULL;
}

static void on_secret_changed(struct table_mirror *mirror)
{
	struct gateway *gw = CONTAINER_OF(mirror, struct digest_key_loader, secret)->gateway;

	derive_key(gw, table_mirror_find(mirror, "", frontend_wall_ms(gw->frontend)));
}

/* If another node's secret has won, the reply has that one. */
static void on_secret_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct gateway *gw = CONTAINER_OF(write, struct digest_key_loader, write)->gateway;
	struct queue *waiting = &gw->digest_key_loader->waiting;
	struct table_row secret;
	enum status st = frontend_table_result(reply, &secret);
	struct queue *pos;
	struct queue *next;

	if (secret.revision != 0) {
		derive_key(gw, &secret);
		st = gw->digest_key_known ? ST_OK : ST_NOMEM;
	} else if (st == ST_UNKNOWN) {
		st = ST_NO_LEADER; /* the waiting requests have not been executed */
	}
	QUEUE_EACH (pos, next, waiting)
		CONTAINER_OF(pos, struct authentication, link)->read_error = st;
	auth_resume_all(waiting);
}

enum status digest_key_open(struct gateway *gw)
{
	struct digest_key_loader *key = calloc(1, sizeof *key);

	if (key == NULL)
		return ST_NOMEM;
	gw->digest_key_loader = key;
	key->gateway = gw;
	queue_init(&key->waiting);
	key->write.on_reply = on_secret_written;
	key->secret = (struct table_mirror){.table = &secret_table, .on_change = on_secret_changed};
	memcpy(gw->digest_key, gw->name_key, sizeof gw->digest_key);
	gw->digest_key_known = !gw->config.secret_is_guessable;
	if (gw->config.secret_is_guessable)
		frontend_mirror_table(gw->frontend, &key->secret);
	return ST_OK;
}

void digest_key_free(struct digest_key_loader *loader)
{
	if (loader != NULL)
		table_mirror_close(&loader->secret);
	free(loader);
}

void digest_key_load(struct gateway *gw)
{
	struct replica_request *write = &gw->digest_key_loader->write;
	uint64_t secret[SECRET_WORDS];
	const struct table_request put_if_absent = {
	    .table = &secret_table,
	    .action = TABLE_PUT,
	    .key = "",
	    .value = {(const uint8_t *)secret, sizeof secret},
	    .conditional = true};

	if (gw->digest_key_known || write->id != 0)
		return;
	for (size_t i = 0; i < SECRET_WORDS; i++)
		secret[i] = frontend_random(gw->frontend);
	frontend_table_submit(gw->frontend, write, &put_if_absent);
}

bool digest_key_require(struct authentication *a)
{
	struct gateway *gw = a->gateway;
	struct digest_key_loader *key = gw->digest_key_loader;

	if (gw->digest_key_known)
		return true;
	if (a->read_error != ST_OK)
		return false;
	auth_release(a); /* its credential is checked again afterward */
	(void)auth_wait(a, &key->waiting);
	digest_key_load(gw);
	return false;
}
