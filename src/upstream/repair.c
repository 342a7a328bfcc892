#include "upstream/repair.h"

#include <unistd.h>

#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/config/grants.h"
#include "upstream/config/needs.h"
#include "upstream/config/rotation.h"
#include "upstream/core/state.h"
#include "upstream/instance/rotation.h"
#include "upstream/package/package.h"

void repair_note_absent_grants(struct upstream_set *set)
{
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (!up->removed && up->config->absent_grants == NULL)
			up->config->absent_grants = grants_find_absent(up->config);
	}
}

static void check_grants(struct upstream *up)
{
	json_t *absent = up->config->absent_grants;
	const size_t before = json_array_size(absent);

	for (size_t i = before; i-- > 0;) {
		if (path_io_access(json_string_value(json_array_get(absent, i)), F_OK) == 0)
			(void)json_array_remove(absent, i);
	}
	if (json_array_size(absent) == before)
		return;
	upstream_log(up->config, UPSTREAM_LOG_NOTICE,
	             "a path in \"sandbox\" has appeared; restarting");
	up->config->rotation.changes |= ROTATED_VALUES;
	upstream_follow_rotation(up);
}

static void check_failing_upstream(struct upstream *up)
{
	AUTO_ERROR_LIST errors = {0};

	needs_check_host(up->config, upstream_set_now_ms(up->set), &errors);
	if (up->config->has_unmet_need && errors.n == 0) {
		up->backoff.retry_at_ms = 0;
		package_retry(up->package);
	}
	up->config->has_unmet_need = errors.n > 0;
}

void repair_check(struct upstream_set *set)
{
	QUEUE_EACH (struct upstream, up, &set->upstreams, link) {
		if (up->removed)
			continue;
		check_grants(up);
		if (up->backoff.failures > 0 || !package_is_ready(up->package))
			check_failing_upstream(up);
	}
}
