#include "node/feature/readiness/prerequisites.h"

#include <stdio.h>
#include <string.h>

#include "gateway/access/access.h"
#include "gateway/audit/log.h"
#include "gateway/auth/resource_server.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "gateway/revision/store.h"
#include "node/feature/list.h"
#include "node/feature/readiness/key_rotation.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/config.h"
#include "node/feature/sign_in/monitor.h"

enum { CLOCK_WAIT_US = 5000000 }; /* for the first comparison of the clocks */

struct readiness {
	int64_t began_us; /* monotonic time of the first check */
	struct prerequisites reported;
	struct key_rotation rotation;
};

/* problem is NULL if the prerequisite is met, and "" if that is not known yet. */
static void record(struct prerequisites *all, enum prerequisite which, const char *problem)
{
	if (problem == NULL) {
		all->met |= 1U << which;
		return;
	}
	all->unmet |= 1U << which;
	if (problem[0] == '\0')
		all->met &= ~(1U << PREREQUISITE_CHECKED);
	(void)snprintf(all->problems[which], sizeof all->problems[which], "%s", problem);
}

static const char *find_rules_problem(const struct gateway *gw)
{
	const json_t *rules = access_document(gw);

	if (rules == NULL)
		return "the access rules cannot be loaded: run `erlmcp validate`";
	if (json_is_object(rules) && json_array_size(json_object_get(rules, "rules")) == 0)
		return "the list of access rules is empty";
	return NULL;
}

static const char *find_clock_problem(const struct gateway *gw, int64_t began_us)
{
	if (frontend_clocks_agree(gw->frontend))
		return NULL;
	if (frontend_now_us(gw->frontend) - began_us < CLOCK_WAIT_US)
		return "";
	return "the members have not agreed on the time since it started: correct their clocks, or "
	       "start the members that are down";
}

static void check_all(const struct gateway *gw, int64_t began_us, struct prerequisites *all)
{
	const bool admits_nobody =
	    sign_in_has_provider() && json_array_size(idp_allow_list(gw)) == 0;

	record(all, PREREQUISITE_CHECKED, NULL);
	record(all, PREREQUISITE_KEY_FILE,
	       secrets_are_enabled() && secrets_keyring() == NULL ? key_file_problem() : NULL);
	record(all, PREREQUISITE_ALL_KEYS, key_file_problem());
	record(all, PREREQUISITE_REVISION, revision_load_error(gw));
	record(all, PREREQUISITE_RULES, find_rules_problem(gw));
	if (sign_in_has_provider()) {
		record(all, PREREQUISITE_ALLOW_LIST,
		       admits_nobody ? "nobody may sign in: fill in \"signIn\" in the access rules"
		                     : NULL);
		record(all, PREREQUISITE_SIGN_IN, idp_monitor_problem());
	}
	if (gw->config.oauth != NULL)
		record(all, PREREQUISITE_SIGNING_KEYS, resource_server_problem(gw->config.oauth));
	record(all, PREREQUISITE_AUDIT_LOG,
	       audit_log_rejects_calls(gw->audit) ? "the file is not writable" : NULL);
	if (sign_in_has_provider() || gw->config.oauth != NULL || gw->config.api_keys)
		record(all, PREREQUISITE_AGREED_TIME, find_clock_problem(gw, began_us));
}

static void tick_service(void *arg)
{
	const struct feature_context *self = arg;
	struct gateway *gw = self->host->gateway;
	struct readiness *readiness = self->state;
	struct prerequisites *reported = &readiness->reported;
	struct prerequisites all = {0};
	const char *denial = NULL;

	if (!revision_is_confirmed(gw))
		return;
	if (readiness->began_us == 0)
		readiness->began_us = frontend_now_us(gw->frontend);
	all.awaits_files = revision_withholds_files(gw);
	if (!all.awaits_files)
		check_all(gw, readiness->began_us, &all);
	key_rotation_update(&readiness->rotation, gw);
	(void)snprintf(all.key_rotation, sizeof all.key_rotation, "%s", readiness->rotation.text);
	if (memcmp(&all, reported, sizeof all) == 0)
		return;
	*reported = all;
	frontend_notify_node(gw->frontend, TO_NODE_PREREQUISITES, &all, sizeof all);
	gw->stats_reports = 0; /* the node now waits for new statistics of the upstreams */
	for (unsigned i = PREREQUISITE_REVISION; denial == NULL && i <= PREREQUISITE_ALLOW_LIST;
	     i++)
		denial = all.problems[i][0] != '\0' ? all.problems[i] : NULL;
	frontend_set_alarm(gw->frontend, ALARM_ACCESS_DENIED, denial);
}

static enum status start_readiness(struct feature_context *self)
{
	static const struct frontend_service_ops ops = {.name = "readiness", .tick = tick_service};

	self->service = (struct frontend_service){&ops, self};
	return ST_OK;
}

const struct feature readiness_feature = {.state_size = sizeof(struct readiness),
                                          .start = start_readiness};
