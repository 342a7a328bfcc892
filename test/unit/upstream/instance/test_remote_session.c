/* Tests for the record with which an instance's HTTP session is continued on another node. */
#include <string.h>

#include "auth/vault/keyring.h"
#include "mcp/client/client.h"
#include "upstream/config/config.h"
#include "upstream/instance/state.h"
#include "upstream/upstream.h"

#include "testing.h" /* must follow headers with a struct member named "fail" */

enum { BLOCK = REMOTE_SESSION_ID_BLOCK };

struct fixture {
	struct upstream_set set;
	struct upstream_config config;
	struct upstream up;
	struct instance inst;
	char url[32];
	json_t *stored; /* owned */
	unsigned writes;
	int64_t now_ms;
};

static json_t *load_record(void *arg, struct provider *p, const struct affinity_key *owner)
{
	(void)p;
	(void)owner;
	return ((struct fixture *)arg)->stored;
}

static bool store_record(void *arg, struct provider *p, const struct affinity_key *owner,
                         json_t *record)
{
	struct fixture *f = arg;

	(void)p;
	(void)owner;
	json_decref(f->stored);
	f->stored = json_deep_copy(record);
	f->writes++;
	return true;
}

static int64_t now_us(void *arg)
{
	return ((struct fixture *)arg)->now_ms * 1000;
}

/* Set up a stopped instance that has inherited a session. The members of patch replace those of its
 * record. */
static void setup(struct fixture *f, const char *patch)
{
	json_t *changes = json_loads(patch, 0, NULL);

	*f = (struct fixture){.url = "http://a/mcp", .now_ms = 1000};
	f->set.ops = (struct upstream_set_ops){
	    .arg = f, .load_record = load_record, .store_record = store_record, .now_us = now_us};
	f->config = (struct upstream_config){.url = f->url, .entry = json_object()};
	f->up = (struct upstream){.set = &f->set, .config = &f->config};
	f->inst = (struct instance){.upstream = &f->up, .role = INSTANCE_ASSIGNED};
	queue_init(&f->up.by_owner[0]);
	queue_init(&f->inst.calls);
	queue_push(&f->up.by_owner[0], &f->inst.owner_link); /* its key is zero */
	assert_int_equal(remote_session_start(&f->inst), 0); /* computes the identity */
	f->stored = json_pack("{s:{s:s, s:s, s:s}, s:i}", "session", "identity",
	                      f->inst.remote.identity, "id", "s", "version", "v", "lastId", BLOCK);
	assert_int_equal(json_object_update_recursive(f->stored, changes), 0);
	json_decref(changes);
	remote_session_load(&f->inst);
}

static void teardown(struct fixture *f)
{
	remote_session_free(&f->inst.remote);
	mcp_client_free(f->inst.client);
	json_decref(f->config.entry);
	json_decref(f->stored);
}

static json_int_t stored_last_id(const struct fixture *f)
{
	return json_integer_value(json_object_get(f->stored, "lastId"));
}

static void report_write(struct fixture *f, const json_t *record, enum status st)
{
	f->inst.processing = true; /* it has no transport to send events to */
	upstream_record_stored(&f->up.provider, &f->inst.owner, record, st);
}

TEST(session_is_used_only_after_its_request_ids_are_committed)
{
	struct fixture f;
	json_t *inherited;

	setup(&f, "{}");
	inherited = json_deep_copy(f.stored);
	assert_false(f.inst.state_lost);
	assert_int_equal(remote_session_start(&f.inst), BLOCK);
	assert_int_equal(stored_last_id(&f), 2 * BLOCK);
	f.inst.client = mcp_client_new(&(struct mcp_client_config){.resume_after_id = BLOCK}, 0);
	report_write(&f, NULL, ST_UNKNOWN);
	report_write(&f, inherited, ST_OK);
	assert_false(remote_session_advance(&f.inst));
	remote_session_tick(&f.inst, f.now_ms + 1000);
	assert_int_equal(f.writes, 2);
	report_write(&f, f.stored, ST_OK);
	assert_true(remote_session_advance(&f.inst));
	assert_int_equal(mcp_client_last_id(f.inst.client), BLOCK + 1);
	json_decref(inherited);
	teardown(&f);
}

TEST(calls_wait_for_more_request_ids_before_the_range_is_used_up)
{
	const struct mcp_client_config config = {.resume_after_id = BLOCK / 2};
	struct fixture f;

	setup(&f, "{}");
	f.inst.client = mcp_client_new(&config, 0);
	f.inst.state = INSTANCE_READY;
	f.inst.remote.phase = REMOTE_SESSION_OPEN;
	assert_false(remote_session_holds_call(&f.inst));
	assert_int_not_equal(mcp_client_request(f.inst.client, "ping", json_object(), 0), 0);
	assert_true(remote_session_holds_call(&f.inst));
	assert_int_equal(stored_last_id(&f), 2 * BLOCK);
	report_write(&f, f.stored, ST_OK);
	assert_false(remote_session_holds_call(&f.inst));
	teardown(&f);
}

TEST(unusable_session_is_reported_as_lost)
{
	static const char *const patches[] = {
	    "{\"session\": 1}",
	    "{\"session\": {\"id\": \"s\\r\\nX-Injected: 1\"}}",
	    "{\"session\": {\"version\": null}}",
	    "{\"session\": {\"identity\": \"of another server\"}}",
	    "{\"lastId\": 0}",
	    "{\"lastId\": 9007199254740992}",
	};
	struct fixture f;

	for (size_t i = 0; i < sizeof patches / sizeof patches[0]; i++) {
		setup(&f, patches[i]);
		assert_int_equal(remote_session_start(&f.inst), 0);
		assert_null(remote_session_get(&f.inst).id);
		assert_true(f.inst.state_lost);
		teardown(&f);
	}
}

TEST(session_belongs_to_its_url_entry_and_user_values)
{
	enum { URL, ENTRY, USER_VALUES, PARTS };
	json_auto_t *values = json_pack("{s:s}", "Authorization", "other");
	struct fixture f;

	for (int part = 0; part < PARTS; part++) {
		setup(&f, "{}");
		f.config.user_templates = values;
		assert_true(remote_session_is_current(&f.inst));
		if (part == URL) /* a variable can change it without the entry */
			strcpy(f.url, "http://b/mcp");
		if (part == ENTRY)
			assert_int_equal(json_object_set(f.config.entry, "headers", values), 0);
		if (part == USER_VALUES)
			f.inst.user_values = values;
		assert_false(remote_session_is_current(&f.inst));
		teardown(&f);
	}
}

static const struct keyring *get_keyring(void)
{
	static const struct keyring keyring = {.keys = {{{1}, "test-key"}}, .n_keys = 1};

	return &keyring;
}

/* Record a cookie, and return how many the next owner gets once a member of the session has been
 * replaced. */
static size_t inherit_cookies(const char *member)
{
	struct fixture f;
	size_t n_cookies;

	setup(&f, "{}");
	f.set.ops.keyring = get_keyring;
	assert_int_equal(json_object_set_new(f.inst.remote.cookies, "name", json_string("value")),
	                 0);
	assert_int_equal(remote_session_start(&f.inst), BLOCK);
	remote_session_free(&f.inst.remote);
	assert_int_equal(
	    json_object_set_new(json_object_get(f.stored, "session"), member, json_string("other")),
	    0);
	remote_session_load(&f.inst);
	n_cookies = json_object_size(f.inst.remote.cookies);
	teardown(&f);
	return n_cookies;
}

TEST(cookies_are_bound_to_the_identity_and_id_of_their_session)
{
	assert_int_equal(inherit_cookies("version"), 1);
	assert_int_equal(inherit_cookies("identity"), 0);
	assert_int_equal(inherit_cookies("id"), 0);
}

TEST(unreported_loss_is_passed_on)
{
	struct fixture f;

	setup(&f, "{\"lost\": true}");
	assert_int_equal(remote_session_start(&f.inst), BLOCK);
	assert_true(f.inst.state_lost);
	assert_true(json_is_true(json_object_get(f.stored, "lost")));
	teardown(&f);
}

TEST(detached_instance_leaves_the_record_alone)
{
	struct fixture f;

	setup(&f, "{}");
	f.inst.disposal = INSTANCE_DISCARD;
	assert_true(remote_session_stop(&f.inst));
	assert_int_equal(f.writes, 0);
	teardown(&f);
}
