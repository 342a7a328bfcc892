#include "sim/workloads/retirement.h"

#include <string.h>

#include "gateway/placement/copy_service.h"
#include "gateway/placement/home_table.h"
#include "lib/base/json_text.h"
#include "sim/checkers/notes.h"
#include "sim/environment/endpoint.h"
#include "sim/environment/homes.h"
#include "sim/environment/member.h"
#include "sim/environment/process.h"
#include "sim/workloads/mcp_client.h"

enum { HANDOVER_US = 8000000 }; /* longest wait without faults */

bool retirement_prepare(struct retirement *retirement, struct node *member)
{
	if (!member_is_current(member->world, member->index))
		return true;
	if (retirement->member == NULL)
		*retirement =
		    (struct retirement){.member = member, .unexcused_us = member->world->now_us};
	return retirement->member == member && retirement->step == RETIREMENT_REMOVING;
}

static bool responds(const struct node *node)
{
	return node->state != PROCESS_DOWN && !node->paused && !process_is_stalled(node);
}

static void accept_loss(struct node *member)
{
	struct sim_home_disk *disk = sim_homes_disk(member);

	if (disk->is_forsaken)
		return;
	world_trace(member->world, member, "operator", "accepts the loss of its homes");
	disk->is_forsaken = true;
	notes_on_lost_disk(member->world, disk);
}

static void await_handover(struct retirement *retirement, const json_t *progress)
{
	struct node *member = retirement->member;
	struct world *w = member->world;
	const char *state = json_get_str(progress, "state");
	char text[SIM_FAILURE_MAX / 2] = "";

	(void)json_dumpb(progress, text, sizeof text - 1, JSON_COMPACT);
	if (!check_all_nodes_healthy(w) || sim_homes_are_impaired(w))
		retirement->unexcused_us = w->now_us;
	if (strcmp(state, "waiting") == 0) {
		if (w->now_us - retirement->unexcused_us > HANDOVER_US)
			world_fail(w, CHECK_HOME_COPIED, "the handover of %s does not end: %s",
			           member->name, text);
		return;
	}
	world_trace(w, member, "operator", "handover: %s", text);
	if (strcmp(state, "done") == 0)
		w->stats.calls[SIM_CALL_HANDOVER]++;
	else
		accept_loss(member);
	retirement->generation = member->generation;
	retirement->step = RETIREMENT_MARKING;
}

/* A member that restarts after its handover may take homes again. */
static void follow_member(struct retirement *retirement)
{
	struct node *member = retirement->member;
	json_auto_t *progress = NULL;

	if (responds(member)) {
		progress = copies_hand_over(endpoint_gateway(member));
		process_wake(member);
	}
	if (retirement->step != RETIREMENT_HANDING_OVER) {
		if (member->state != PROCESS_DOWN && member->generation != retirement->generation)
			accept_loss(member);
	} else if (member->state == PROCESS_DOWN) {
		accept_loss(member);
		retirement->step = RETIREMENT_MARKING;
	} else if (progress != NULL) {
		await_handover(retirement, progress);
	}
}

static void on_marked(void *arg, enum status st)
{
	struct retirement *retirement = arg;
	const bool has_succeeded = st == ST_OK && !retirement->writer->dead;

	retirement->writer = NULL;
	if (!has_succeeded)
		return;
	if (retirement->step == RETIREMENT_MARKING) {
		retirement->step = RETIREMENT_REMOVING;
		return;
	}
	sim_homes_disk(retirement->member)->is_forsaken = false;
	retirement->member = NULL;
}

void retirement_tick(struct retirement *retirement, struct node *serving, bool is_wanted)
{
	struct node *member = retirement->member;
	bool is_member;

	if (member == NULL)
		return;
	is_member = member_is_current(member->world, member->index);
	if (retirement->writer != NULL &&
	    retirement->writer->generation != retirement->writer_generation)
		retirement->writer = NULL;
	if (retirement->writer == NULL && (!is_wanted || !is_member))
		retirement->step = RETIREMENT_ENDING;
	if (retirement->step != RETIREMENT_ENDING)
		follow_member(retirement);
	else if (is_member && responds(member))
		copies_cancel_handover(endpoint_gateway(member));
	if (retirement->writer != NULL || serving == NULL ||
	    (retirement->step != RETIREMENT_MARKING && retirement->step != RETIREMENT_ENDING))
		return;
	retirement->writer = serving;
	retirement->writer_generation = serving->generation;
	home_table_retire(home_table_of(endpoint_gateway(serving)), member->name,
	                  retirement->step == RETIREMENT_MARKING || !is_member, on_marked,
	                  retirement);
	process_wake(serving);
}
