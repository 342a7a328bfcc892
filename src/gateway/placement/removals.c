#include "gateway/placement/removals.h"

#include <stdio.h>

#include "auth/identity/tables.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/placement/home_report.h"
#include "lib/base/json_text.h"
#include "upstream/homes.h"

static_assert(HOME_REMOVAL_KNOWN_MS < REMOVAL_KEPT_MS, "an expired removal must not look lost");

static void remove_homes(const struct removals *removals, const char *owner,
                         const struct table_row *row)
{
	json_auto_t *record = json_parse(row->value);

	upstream_set_remove_homes(removals->gateway->config.upstreams, owner,
	                          json_get_int(record, "created_ms"));
	home_report_recheck(home_report_of(removals->gateway));
}

static bool on_block(struct table_mirror *mirror, const struct table_row *old,
                     const struct table_row *row)
{
	json_auto_t *principals = block_removed_principals(row);
	char owner[HOME_OWNER_SIZE];

	(void)old;
	for (size_t i = 0; i < json_array_size(principals); i++) {
		upstream_home_owner(json_string_value(json_array_get(principals, i)), owner);
		remove_homes(CONTAINER_OF(mirror, struct removals, blocks), owner, row);
	}
	return true;
}

static bool on_lifted_block(struct table_mirror *mirror, const struct table_row *old,
                            const struct table_row *row)
{
	char owner[HOME_OWNER_SIZE];

	(void)old;
	if (row == NULL)
		return true;
	/* This cuts off the time that follows the owner in the key. */
	(void)snprintf(owner, sizeof owner, "%.*s", (int)row->key.len, row->key.at);
	remove_homes(CONTAINER_OF(mirror, struct removals, lifted), owner, row);
	return true;
}

void removals_open(struct removals *removals, struct gateway *gw)
{
	*removals =
	    (struct removals){.gateway = gw,
	                      .blocks = {.table = &blocked_users_table, .on_row = on_block},
	                      .lifted = {.table = &removals_table, .on_row = on_lifted_block}};
	if (gw->config.upstreams == NULL)
		return;
	frontend_mirror_table(gw->frontend, &removals->blocks);
	frontend_mirror_table(gw->frontend, &removals->lifted);
}

void removals_close(struct removals *removals)
{
	table_mirror_close(&removals->blocks);
	table_mirror_close(&removals->lifted);
}
