#include "upstream/signed_identity.h"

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

bool upstream_document_needs_signing(json_t *document)
{
	const char *name;
	json_t *entry;

	json_object_foreach (upstream_config_entries(document), name, entry) {
		if (!upstream_config_is_disabled(entry) && user_values_need_signing(entry))
			return true;
	}
	return false;
}
