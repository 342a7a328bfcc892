#include "gateway/revision/lockout.h"

#include "auth/authorization_server/login.h"
#include "auth/identity/allow_list.h"
#include "gateway/access/rules.h"
#include "gateway/access/trimmed_rules.h"
#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/revision/checks.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/base/printable.h"

enum {
	ACTIVE_DAYS = 30,
	LOCKED_OUT_MIN = 3,
	NAMES_MAX = 5,     /* in the message */
	SAMPLE_MAX = 1000, /* users; bounds the time for which the HTTP thread is busy */
};

/* Whom the current or the proposed configuration admits. */
struct policy {
	bool is_valid;
	struct access_rules *rules; /* NULL if there are none */
	const json_t *sign_in;
	size_t n_rules;
	bool grants[ACCESS_RULES_MAX]; /* whether each rule grants anything */
};

/* What one user can do under a policy, with any of their credentials. */
struct standing {
	bool signs_in;
	bool has_grant;
};

struct tally {
	size_t with_access;
	size_t lose_sign_in;
	size_t lose_grants; /* but not their sign-in */
	struct buf names;
};

/* --- Policies -------------------------------------------------------------------------------- */

static bool grants_some_kind(const json_t *rule)
{
	static const char *const kinds[] = {"tools", "prompts", "resources"};
	bool is_restricted = false;

	for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
		const json_t *patterns = json_object_get(rule, kinds[i]);

		if (json_array_size(patterns) > 0 && !json_has_str(patterns, "!*"))
			return true;
		is_restricted = is_restricted || patterns != NULL;
	}
	return !is_restricted;
}

static bool grants_anything(const json_t *rule, const json_t *servers)
{
	const json_t *upstreams = json_object_get(rule, "upstreams");
	bool names_server = false;

	for (size_t i = 0; !names_server && i < json_array_size(servers); i++)
		names_server =
		    patterns_match(upstreams, json_string_value(json_array_get(servers, i)));
	return json_get_bool(rule, "operator") || (names_server && grants_some_kind(rule));
}

/* Return a new object for open_policy(). */
static json_t *pack_configuration(json_t *const parts[REVISION_PARTS])
{
	return json_pack("{s:o, s:o*}", "servers", revision_server_names(parts[REVISION_SERVERS]),
	                 "rules", trimmed_rules(parts[REVISION_RULES]));
}

static void open_policy(struct policy *policy, const json_t *configuration,
                        const json_t *default_sign_in)
{
	json_t *rules = json_object_get(configuration, "rules");
	const json_t *list = json_object_get(rules, "rules");
	const json_t *names = json_object_get(configuration, "servers");
	char error[ACCESS_ERROR_MAX];

	*policy = (struct policy){.sign_in = json_object_get(rules, "signIn")};
	if (policy->sign_in == NULL)
		policy->sign_in = default_sign_in;
	policy->is_valid =
	    json_is_null(rules) || access_rules_parse(rules, &policy->rules, error) == ST_OK;
	policy->n_rules = policy->is_valid ? json_array_size(list) : 0;
	for (size_t i = 0; i < policy->n_rules; i++)
		policy->grants[i] = grants_anything(json_array_get(list, i), names);
}

static bool has_grant(const struct policy *policy, const struct caller *caller)
{
	for (size_t i = 0; i < policy->n_rules; i++) {
		if (policy->grants[i] && access_rules_apply_to(policy->rules, i, caller))
			return true;
	}
	return policy->rules == NULL;
}

/* credentials are encoded identities. Those that depend on sign-in also have an "email". */
static struct standing find_standing(const struct policy *policy, const json_t *credentials)
{
	struct standing standing = {false, false};

	for (size_t i = 0; policy->is_valid && i < json_array_size(credentials); i++) {
		const struct caller caller = caller_of("", json_array_get(credentials, i));
		const char *email = json_opt_str(caller.encoded, "email");

		if (email != NULL) {
			json_auto_t *groups =
			    access_rules_list_groups(policy->rules, &caller.identity);

			if (!allow_list_admits(policy->sign_in, caller.identity.user, email,
			                       groups))
				continue;
			standing.signs_in = true;
		}
		standing.has_grant = standing.has_grant || has_grant(policy, &caller);
	}
	return standing;
}

/* --- Users ----------------------------------------------------------------------------------- */

/* A refresh updates the groups of a login, but not those of its account. */
static json_t *describe_account(const struct gateway *gw, const char *user, const json_t *account)
{
	const struct table_row *rows[LOGINS_PER_USER_MAX];
	int64_t newest_ms = json_get_int(account, "signed_in_ms");
	json_t *credential =
	    json_pack("{s:s, s:s, s:O*}", "user", user, "email", json_get_str(account, "email"),
	              "groups", json_object_get(account, "groups"));

	for (size_t n = auth_find_logins(gw, user, rows, LOGINS_PER_USER_MAX); n > 0; n--) {
		json_auto_t *identity = NULL;
		struct login login;

		if (!login_decode(rows[n - 1]->value, &login) ||
		    login_refreshed_ms(&login) < newest_ms)
			continue;
		identity = json_loads(login.identity, 0, NULL);
		if (user_identity_decode(identity).key_id != NULL)
			continue;
		newest_ms = login_refreshed_ms(&login);
		(void)json_object_update(credential, identity);
	}
	return credential;
}

/* Return a new array for find_standing(). use is the user's row of last_use_table. */
static json_t *list_credentials(struct gateway *gw, const char *user, const json_t *use)
{
	const json_t *account = auth_find_provider_user(gw, user);
	json_auto_t *keys = auth_list_keys(gw, user);
	json_t *credentials = json_array();
	json_t *key;
	size_t i;

	if (auth_is_blocked(gw, json_get_str(account, "principal"), user))
		return credentials;
	json_array_foreach (keys, i, key) {
		const int64_t expires_ms = user_identity_decode(key).expires_ms;

		if (expires_ms == 0 || expires_ms > frontend_agreed_wall_ms(gw->frontend))
			(void)json_array_append(credentials, key);
	}
	if (account != NULL && gw->config.admit != NULL)
		(void)json_array_append_new(credentials, describe_account(gw, user, account));
	if (gw->config.oauth != NULL && json_get_bool(use, "jwt"))
		(void)json_array_append_new(credentials,
		                            json_pack("{s:s, s:O*, s:O*}", "user", user, "groups",
		                                      json_object_get(use, "jwt_groups"), "scopes",
		                                      json_object_get(use, "jwt_scopes")));
	return credentials;
}

/* Return a new object with the recent rows of last_use_table by user, or NULL if its mirror is
 * lost. */
static json_t *list_active_users(const struct gateway *gw)
{
	const int64_t since_ms = frontend_agreed_wall_ms(gw->frontend) - ACTIVE_DAYS * 86400000LL;
	const struct table_mirror *uses = auth_last_uses(gw);
	json_t *users = uses->lost ? NULL : json_object();

	for (size_t i = 0; i < uses->n_rows; i++) {
		const struct table_row *row = &uses->rows[i];
		json_auto_t *use = json_parse(row->value);

		if (json_get_int(use, "used_ms") >= since_ms)
			(void)json_object_setn(users, (const char *)row->key.at, row->key.len, use);
	}
	return users;
}

/* --- Comparison ------------------------------------------------------------------------------ */

static void count_user(struct tally *tally, const char *user, struct standing before,
                       struct standing after)
{
	const size_t earlier = tally->lose_sign_in + tally->lose_grants;

	tally->with_access += before.signs_in || before.has_grant;
	if (before.signs_in && !after.signs_in)
		tally->lose_sign_in++;
	else if (before.has_grant && !after.has_grant)
		tally->lose_grants++;
	else
		return;
	if (earlier > NAMES_MAX)
		return;
	buf_printf(&tally->names, "%s", earlier == 0 ? "" : ", ");
	printable_text(&tally->names, earlier < NAMES_MAX ? user : "...");
}

static enum lockout summarize_tally(struct tally *tally, bool is_sample, struct buf *ret)
{
	const size_t n = tally->lose_sign_in + tally->lose_grants;

	if (n == 0)
		return LOCKOUT_NONE;
	buf_printf(
	    ret,
	    "the change locks out %zu of %zu %susers who were active in the last %d days (%.200s):",
	    n, tally->with_access, is_sample ? "sampled " : "", ACTIVE_DAYS,
	    buf_status(&tally->names) == ST_OK ? buf_text(&tally->names) : "...");
	if (tally->lose_sign_in > 0)
		buf_printf(ret, " %zu could not sign in%s", tally->lose_sign_in,
		           tally->lose_grants > 0 ? ", and" : "");
	if (tally->lose_grants > 0)
		buf_printf(ret, " %zu would have no grant", tally->lose_grants);
	return n >= LOCKED_OUT_MIN && 2 * n > tally->with_access ? LOCKOUT_MOST : LOCKOUT_SOME;
}

json_t *lockout_collect(struct gateway *gw, json_t *const current[REVISION_PARTS],
                        json_t *const proposed[REVISION_PARTS], const char *oidc_allow)
{
	json_auto_t *users = list_active_users(gw);
	const size_t stride = json_object_size(users) / SAMPLE_MAX + 1;
	json_auto_t *sample = json_object();
	json_auto_t *shared = NULL;
	json_t *next[REVISION_PARTS];
	const char *user;
	size_t seen = 0;
	json_t *use;

	if (users == NULL)
		return NULL;
	for (size_t part = 0; part < REVISION_PARTS; part++)
		next[part] = proposed[part] != NULL ? proposed[part] : current[part];
	json_object_foreach (users, user, use) {
		if (seen++ % stride == 0)
			(void)json_object_set_new(sample, user, list_credentials(gw, user, use));
	}
	shared =
	    json_pack("{s:o, s:o, s:O, s:b, s:o}", "before", pack_configuration(current), "after",
	              pack_configuration(next), "users", sample, "is_sample", stride > 1, "sign_in",
	              allow_list_split(oidc_allow == NULL ? "" : oidc_allow));
	return json_deep_copy(shared);
}

enum lockout lockout_check(const json_t *input, struct buf *ret)
{
	const json_t *default_sign_in = json_object_get(input, "sign_in");
	struct tally tally = {.names = buf_with_limit(SIZE_MAX)};
	struct policy before;
	struct policy after;
	enum lockout result;
	json_t *credentials;
	const char *user;

	if (input == NULL) {
		buf_printf(ret, "cannot check whom the change locks out: out of memory");
		return LOCKOUT_UNKNOWN;
	}
	open_policy(&before, json_object_get(input, "before"), default_sign_in);
	open_policy(&after, json_object_get(input, "after"), default_sign_in);
	json_object_foreach (json_object_get(input, "users"), user, credentials)
		count_user(&tally, user, find_standing(&before, credentials),
		           find_standing(&after, credentials));
	result = summarize_tally(&tally, json_get_bool(input, "is_sample"), ret);
	access_rules_free(before.rules);
	access_rules_free(after.rules);
	buf_close(&tally.names);
	return result;
}
