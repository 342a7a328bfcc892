#include "auth/identity/user.h"

#include <string.h>

#include "lib/base/json_text.h"

bool user_name_is_valid(const char *name)
{
	const size_t len = strnlen(name, USER_NAME_MAX);

	for (size_t i = 0; i < len; i++) {
		if ((unsigned char)name[i] < 0x20 || name[i] == 0x7f)
			return false;
	}
	return len > 0 && len < USER_NAME_MAX;
}

json_t *user_identity_encode(const struct user_identity *identity)
{
	if (identity->user == NULL || !user_name_is_valid(identity->user))
		return NULL;
	return json_pack("{s:s, s:O*, s:O*, s:s*, s:s*, s:I}", "user", identity->user, "groups",
	                 identity->groups, "scopes", identity->scopes, "key_id", identity->key_id,
	                 "login_id", identity->login_id, "expires_ms",
	                 (json_int_t)identity->expires_ms);
}

struct user_identity user_identity_decode(const json_t *json)
{
	return (struct user_identity){
	    .user = json_opt_str(json, "user"),
	    .groups = json_object_get(json, "groups"),
	    .scopes = json_object_get(json, "scopes"),
	    .key_id = json_opt_str(json, "key_id"),
	    .login_id = json_opt_str(json, "login_id"),
	    .expires_ms = json_get_int(json, "expires_ms"),
	};
}
