/* The name key never changes, because every session, journal and home directory would otherwise
 * have to be found under two names. A backup has both keys, so a node also checks who owns the call
 * that a token names. */
#include "gateway/auth/digest_key.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/hmac.h>

#include "gateway/auth/auth.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/text.h"
#include "mcp/gateway_ids.h"
#include "replication/table/list.h"

enum { SECRET_WORDS = 4 }; /* 256 bits */

/* The keys of the table's two rows, which never change once they are written. */
#define SECRET_ROW   ""
#define NAME_KEY_ROW "/name"

struct digest_key_loader {
	struct gateway *gateway;
	struct table_mirror rows;
	struct replica_request write; /* of a row that is missing from the mirror */
	const char *written_row;      /* its key */
	struct queue waiting;         /* struct authentication */
	char gateway_id[GATEWAY_ID_LENGTH + 1];
};

static const struct table_row *find_row(const struct gateway *gw, const char *key)
{
	return table_mirror_find(&gw->digest_key_loader->rows, key, frontend_wall_ms(gw->frontend));
}

static void derive_gateway_id(struct gateway *gw)
{
	json_auto_t *label = json_pack("[s]", GATEWAY_IDS_KEY);
	const uint64_t digest = gateway_json_digest(gw, label);

	static_assert(GATEWAY_ID_LENGTH == 2 * sizeof digest, "an ID is a digest in hexadecimal");
	if (gw->digest_key_known)
		hex_encode((const uint8_t *)&digest, sizeof digest,
		           gw->digest_key_loader->gateway_id);
}

const char *digest_key_gateway_id(const struct gateway *gw)
{
	return gw->digest_key_loader->gateway_id;
}

static void on_rows_changed(struct table_mirror *mirror)
{
	struct gateway *gw = CONTAINER_OF(mirror, struct digest_key_loader, rows)->gateway;
	const struct table_row *secret = find_row(gw, SECRET_ROW);
	const struct table_row *name_key = find_row(gw, NAME_KEY_ROW);

	gw->digest_key_known = false;
	if (secret == NULL || name_key == NULL || name_key->value.len != sizeof gw->name_key)
		return;
	memcpy(gw->name_key, name_key->value.at, sizeof gw->name_key);
	gw->digest_key_known =
	    HMAC(EVP_sha256(), gw->name_key, sizeof gw->name_key, secret->value.at,
	         secret->value.len, gw->digest_key, NULL) != NULL;
	derive_gateway_id(gw);
}

/* A follower may learn that its write succeeded before it applies it; the confirmed read of the
 * next request then updates the mirror. A row that existed is in the mirror already, unless that
 * ran out of memory. */
static void on_row_written(struct replica_request *write, const struct ipc_reply *reply)
{
	struct digest_key_loader *loader = CONTAINER_OF(write, struct digest_key_loader, write);
	struct gateway *gw = loader->gateway;
	struct table_row row;
	enum status st = frontend_table_result(reply, &row);

	if (gw->digest_key_known) {
		st = ST_OK;
	} else if (row.revision != 0) {
		if (st == ST_OK || (strcmp(loader->written_row, SECRET_ROW) == 0 &&
		                    find_row(gw, SECRET_ROW) != NULL)) {
			digest_key_load(gw);
			return;
		}
		st = ST_NOMEM;
	} else if (st == ST_UNKNOWN) {
		st = ST_NO_LEADER; /* the waiting requests have not been executed */
	}
	QUEUE_EACH (struct authentication, authentication, &loader->waiting, link)
		authentication->read_error = st;
	auth_resume_all(&loader->waiting);
}

enum status digest_key_open(struct gateway *gw)
{
	static const uint8_t label[] = "erlmcp: which request is the same";
	/* If a rotation begins before the name key is stored, sessions still use the old cookie's.
	 */
	const char *cookie =
	    gw->config.previous_secret != NULL ? gw->config.previous_secret : gw->config.secret;
	struct digest_key_loader *loader = xcalloc(1, sizeof *loader);

	gw->digest_key_loader = loader;
	loader->gateway = gw;
	queue_init(&loader->waiting);
	loader->write.on_reply = on_row_written;
	loader->rows =
	    (struct table_mirror){.table = &digest_secret_table, .on_change = on_rows_changed};
	if (HMAC(EVP_sha256(), cookie, (int)strlen(cookie), label, sizeof label - 1, gw->name_key,
	         NULL) == NULL)
		return ST_NOMEM;
	memcpy(gw->digest_key, gw->name_key, sizeof gw->digest_key);
	gw->digest_key_known = !gw->config.secret_is_guessable;
	derive_gateway_id(gw);
	if (gw->config.secret_is_guessable)
		frontend_mirror_table(gw->frontend, &loader->rows);
	return ST_OK;
}

void digest_key_free(struct digest_key_loader *loader)
{
	if (loader != NULL)
		table_mirror_close(&loader->rows);
	free(loader);
}

void digest_key_load(struct gateway *gw)
{
	struct digest_key_loader *loader = gw->digest_key_loader;
	uint64_t secret[SECRET_WORDS];
	struct table_request put_if_absent = {.table = &digest_secret_table,
	                                      .action = TABLE_PUT,
	                                      .key = NAME_KEY_ROW,
	                                      .value = {gw->name_key, sizeof gw->name_key},
	                                      .conditional = true};

	if (gw->digest_key_known || loader->write.id != 0)
		return;
	if (find_row(gw, SECRET_ROW) == NULL) {
		for (size_t i = 0; i < SECRET_WORDS; i++)
			secret[i] = frontend_random(gw->frontend);
		put_if_absent.key = SECRET_ROW;
		put_if_absent.value = (struct bytes_view){(const uint8_t *)secret, sizeof secret};
	}
	loader->written_row = put_if_absent.key;
	frontend_table_submit(gw->frontend, &loader->write, &put_if_absent);
}

void digest_key_tick(struct gateway *gw)
{
	auth_expire_waits(&gw->digest_key_loader->waiting, frontend_now_us(gw->frontend));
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
	(void)auth_wait_for_cluster(a, &key->waiting);
	digest_key_load(gw);
	return false;
}
