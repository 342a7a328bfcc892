#include "upstream/signed_identity.h"

#include <string.h>

#include "upstream/config/entry.h"
#include "upstream/config/layout.h"
#include "upstream/config/user_values.h"
#include "upstream/core/state.h"

void upstream_set_enable_signing(struct upstream_set *set, identity_token_cb sign)
{
	set->sign_identity = sign;
}

bool upstream_set_can_sign(const struct upstream_set *set)
{
	return set != NULL && set->sign_identity != NULL;
}

static bool entry_needs_signing(json_t *entry)
{
	const char *name;
	json_t *value;

	if (upstream_config_is_disabled(entry) || json_is_false(json_object_get(entry, "expand")))
		return false;
	json_object_foreach (json_object_get(entry, "headers"), name, value) {
		if (json_is_string(value) &&
		    strstr(json_string_value(value), USER_JWT_REFERENCE) != NULL)
			return true;
	}
	return false;
}

bool upstream_document_needs_signing(json_t *document)
{
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (entry_needs_signing(entry))
			return true;
	}
	return false;
}
