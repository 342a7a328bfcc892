#include "cluster/whatif.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/internal.h"
#include "cluster/view.h"

enum {
	IN_FLIGHT_MAX = 16 << 20, /* bytes per step: maximum-size messages among 16 members */
	START_US = 1000000,       /* initial virtual time; nonzero because 0 means "never" */
	MARGIN_US = 1000000,      /* added to the longest delay that the settings allow */
	LOG_END = 10,             /* all members have the same short log */
	CLUSTER_ID = 1,
};

struct model_node {
	struct cluster *c;     /* owned */
	struct raft_view view; /* modeled Raft state */
	bool alive;
	int64_t leader_contact_us;       /* last contact with the Raft leader */
	int64_t timeout_us;              /* election timeout */
	int64_t contact_us[MEMBERS_MAX]; /* leader only: last contact with each member */
};

struct whatif {
	const struct whatif_input *input;
	const struct whatif_faults *faults; /* NULL until faults are injected */
	struct whatif_faults all_faults;    /* existing plus requested faults */
	struct whatif_result *result;
	int64_t now_us;
	int64_t injected_us;
	bool links_closed;    /* the affected links have timed out and closed */
	uint64_t term;        /* highest term so far */
	uint64_t random;      /* a counter; real randomness is not needed */
	struct buf in_flight; /* sent in this step: from, to, length, bytes */
	struct buf arrived;   /* sent in the previous step */
	struct model_node nodes[MEMBERS_MAX];
};

/* --- Simulated network ----------------------------------------------------------------------- */

static bool can_send(const struct whatif *w, size_t from, size_t to)
{
	if (!w->nodes[from].alive || !w->nodes[to].alive)
		return false;
	if (w->faults == NULL)
		return true;
	/* Both directions share one connection, which soon closes if either is blocked. */
	if (w->links_closed && w->faults->blocked[to][from])
		return false;
	return !w->faults->blocked[from][to];
}

static bool are_connected(const struct whatif *w, size_t a, size_t b)
{
	return can_send(w, a, b) && can_send(w, b, a);
}

static size_t member_index(const struct whatif *w, const char *name)
{
	size_t i = 0;

	while (i < w->input->n && strcmp(w->input->members[i].name, name) != 0)
		i++;
	return i;
}

static void enqueue_message(struct whatif *w, size_t from, const struct cluster_action *a)
{
	const size_t to = member_index(w, a->peer);

	if (to == w->input->n || !can_send(w, from, to))
		return;
	buf_u8(&w->in_flight, (uint8_t)from);
	buf_u8(&w->in_flight, (uint8_t)to);
	buf_u32(&w->in_flight, (uint32_t)a->len);
	buf_bytes(&w->in_flight, a->bytes, a->len);
}

/* --- Raft election model --------------------------------------------------------------------- */

static unsigned voter_count(const struct whatif *w)
{
	return (unsigned)w->nodes[0].view.n_voters;
}

/* Return true if the node could commit an entry, which a new leader must do before it serves. */
static bool can_commit(const struct whatif *w, size_t index)
{
	unsigned n_writable = 0;

	for (size_t i = 0; i < w->input->n; i++)
		n_writable += w->input->members[i].voter && !w->input->unwritable[i] &&
		              (i == index || are_connected(w, index, i));
	return n_writable > voter_count(w) / 2;
}

static void become_leader(struct whatif *w, size_t index)
{
	struct model_node *p = &w->nodes[index];

	p->view.role = ROLE_LEADER;
	p->view.term = ++w->term;
	p->view.leader_id = p->view.self_id;
	p->view.promise_us = 0;
	p->view.transferring = false;
	p->view.term_committed = w->faults == NULL || can_commit(w, index);
	for (size_t i = 0; i < w->input->n; i++)
		p->contact_us[i] = w->now_us;
	if (w->faults != NULL && w->result->nodes[index].elected_us < 0)
		w->result->nodes[index].elected_us = w->now_us - w->injected_us;
}

static void become_follower(struct whatif *w, size_t index, const struct model_node *leader)
{
	struct model_node *p = &w->nodes[index];

	p->view.role = ROLE_FOLLOWER;
	p->view.term = leader->view.term;
	p->view.leader_id = leader->view.self_id;
	p->view.promise_us = p->timeout_us;
	p->leader_contact_us = w->now_us;
}

static void clear_leader(struct model_node *p)
{
	p->view.role = ROLE_FOLLOWER;
	p->view.leader_id = 0;
	p->view.promise_us = 0;
}

/* Simulate one round of the leader's heartbeats and their replies. */
static void step_leader(struct whatif *w, size_t index)
{
	struct model_node *p = &w->nodes[index];
	unsigned contacts = 0;

	for (size_t i = 0; i < w->input->n; i++) {
		const struct model_node *other = &w->nodes[i];
		const bool accepts_term =
		    !other->view.disk_hung || other->view.term == p->view.term;
		const bool follows = i != index && are_connected(w, index, i) && accepts_term;

		if (i != index && are_connected(w, index, i) && other->view.term > p->view.term) {
			clear_leader(p);
			return;
		}
		if (follows)
			become_follower(w, i, p);
		if (i == index || follows)
			p->contact_us[i] = w->now_us;
		contacts += w->input->members[i].voter &&
		            w->now_us - p->contact_us[i] < w->input->election_us;
	}
	if (contacts <= voter_count(w) / 2)
		clear_leader(p);
}

/* Simulate an election. A voter grants its vote if it has no leader and the candidate's log is at
 * least as up to date as its own. */
static void step_candidate(struct whatif *w, size_t index)
{
	unsigned votes = 0;

	for (size_t i = 0; i < w->input->n; i++)
		votes +=
		    w->input->members[i].voter && !w->nodes[i].view.disk_hung &&
		    (i == index || (are_connected(w, index, i) && w->nodes[i].view.leader_id == 0 &&
		                    (w->input->unwritable[i] || !w->input->unwritable[index])));
	if (votes > voter_count(w) / 2)
		become_leader(w, index);
}

static void step_raft(struct whatif *w)
{
	for (size_t i = 0; i < w->input->n; i++) {
		if (w->nodes[i].alive && w->nodes[i].view.role == ROLE_LEADER)
			step_leader(w, i);
	}
	for (size_t i = 0; i < w->input->n; i++) {
		struct model_node *p = &w->nodes[i];
		const int64_t left = p->leader_contact_us + p->timeout_us - w->now_us;

		if (!p->alive || p->view.role == ROLE_LEADER)
			continue;
		p->view.promise_us = p->view.leader_id != 0 && left > 0 ? left : 0;
		if (left <= 0)
			clear_leader(p);
	}
	/* In Raft the winner among eligible candidates is random; here the first by name wins. */
	for (size_t i = 0; i < w->input->n; i++) {
		const struct model_node *p = &w->nodes[i];

		if (p->alive && p->view.leader_id == 0 && w->input->members[i].voter &&
		    !p->view.disk_hung)
			step_candidate(w, i);
	}
}

/* --- Driving the cluster modules ------------------------------------------------------------- */

static void apply_actions(struct whatif *w, size_t index, const struct cluster_actions *actions)
{
	struct whatif_node *node = &w->result->nodes[index];

	for (size_t i = 0; i < actions->n; i++) {
		const struct cluster_action *a = &actions->items[i];

		if (a->type == CLUSTER_SEND)
			enqueue_message(w, index, a);
		else if (a->type == CLUSTER_STATE && a->to == CLUSTER_FENCED && w->faults != NULL &&
		         node->fenced_us < 0)
			node->fenced_us = w->now_us - w->injected_us;
		else if (a->type == CLUSTER_PLAN && w->result->promotion[0] == '\0')
			(void)snprintf(w->result->promotion, sizeof w->result->promotion, "%s",
			               a->text);
	}
	/* Perform any leadership transfer. The lease is released first. */
	for (size_t i = 0; i < actions->n; i++) {
		const struct cluster_action *a = &actions->items[i];
		const size_t to =
		    a->type == CLUSTER_TRANSFER ? member_index(w, a->peer) : w->input->n;

		if (to == w->input->n || !are_connected(w, index, to) ||
		    w->nodes[to].view.disk_hung)
			continue;
		cluster_release_lease(w->nodes[index].c);
		clear_leader(&w->nodes[index]);
		become_leader(w, to);
		return;
	}
}

static void step_node(struct whatif *w, size_t index, struct cluster_event *ev)
{
	struct cluster_actions actions;

	ev->now_us = w->now_us;
	ev->raft = &w->nodes[index].view;
	ev->random = ++w->random;
	cluster_step(w->nodes[index].c, ev, &actions);
	apply_actions(w, index, &actions);
}

static void send_link_events(struct whatif *w, enum cluster_event_type type)
{
	for (size_t i = 0; i < w->input->n; i++) {
		for (size_t j = 0; j < w->input->n; j++) {
			struct cluster_event ev = {.type = type, .epoch = 1};

			ev.peer = w->input->members[j].name;
			if (i != j && w->nodes[i].alive &&
			    (type == CLUSTER_LINK_UP || !are_connected(w, i, j)))
				step_node(w, i, &ev);
		}
	}
}

static void deliver_messages(struct whatif *w)
{
	struct buf swap = w->arrived;
	struct cursor in;

	w->arrived = w->in_flight;
	w->in_flight = swap;
	buf_reset(&w->in_flight);
	in = cursor_of(w->arrived.base, w->arrived.len);
	while (in.left > 0) {
		struct cluster_event ev = {.type = CLUSTER_MESSAGE, .epoch = 1};
		uint8_t from = 0;
		uint8_t to = 0;
		uint32_t len = 0;

		if (cursor_u8(&in, &from) != ST_OK || cursor_u8(&in, &to) != ST_OK ||
		    cursor_u32(&in, &len) != ST_OK || cursor_bytes(&in, len, &ev.bytes) != ST_OK)
			assert(false && "malformed simulated message");
		ev.peer = w->input->members[from].name;
		ev.len = len;
		if (can_send(w, from, to))
			step_node(w, to, &ev);
	}
}

static void run_for(struct whatif *w, int64_t us)
{
	const int64_t end_us = w->now_us + us;

	while (w->now_us < end_us) {
		w->now_us += WHATIF_STEP_US;
		step_raft(w);
		deliver_messages(w);
		for (size_t i = 0; i < w->input->n; i++) {
			struct cluster_event tick = {.type = CLUSTER_TICK};

			if (w->nodes[i].alive)
				step_node(w, i, &tick);
		}
	}
}

/* --- Setup and results ----------------------------------------------------------------------- */

static void init_raft_view(const struct whatif *w, size_t index, struct raft_view *v)
{
	const struct whatif_input *input = w->input;

	*v = (struct raft_view){
	    .started = true,
	    .role = ROLE_FOLLOWER,
	    .self_id = input->members[index].id,
	    .term = w->term,
	    .commit = LOG_END,
	    .last_stored = LOG_END,
	    .last_applied = LOG_END,
	    .term_committed = true,
	    .election_us = input->election_us,
	    .n_members = input->n,
	    .config_committed = true,
	};
	memcpy(v->members, input->members, sizeof v->members);
	for (size_t i = 0; i < input->n; i++) {
		v->members[i].match = LOG_END;
		v->n_voters += input->members[i].voter;
	}
}

static enum status init_node(struct whatif *w, size_t index, struct parse_error *fault)
{
	const struct whatif_input *input = w->input;
	struct cluster_config config = input->config;
	struct model_node *p = &w->nodes[index];
	const struct identity id = {
	    .state = IDENTITY_BOOTSTRAPPED,
	    .cluster_id = CLUSTER_ID,
	    .raft_id = input->members[index].id,
	    .boot = 1,
	    .log_written = true,
	    .promise_max_ms = (uint32_t)(config.promise_max_us / 1000),
	};

	assert(index < input->n);
	memcpy(config.self, input->members[index].name, sizeof config.self);
	config.n_expected = input->n;
	for (size_t i = 0; i < input->n; i++)
		memcpy(config.expected[i], input->members[i].name, sizeof config.expected[i]);
	config.join = JOIN_NONE;
	config.lost_disk = false;
	p->alive = true;
	p->leader_contact_us = w->now_us;
	/* libraft picks timeouts at random from [base, 2 * base); spread them evenly instead. */
	p->timeout_us =
	    input->election_us + input->election_us * (int64_t)index / (int64_t)input->n;
	init_raft_view(w, index, &p->view);
	return cluster_new(&config, &id, w->now_us, fault, &p->c);
}

static void explain_node(struct whatif *w, size_t index)
{
	struct whatif_node *node = &w->result->nodes[index];
	const struct model_node *p = &w->nodes[index];
	size_t i;

	node->dead = !p->alive;
	if (node->dead)
		return;
	cluster_explain(p->c, &p->view, w->now_us, &node->explanation);
	node->is_leader =
	    p->view.role == ROLE_LEADER && cluster_may_serve(p->c, &p->view, w->now_us);
	for (i = 0; i < w->input->n; i++) {
		const struct member *m = view_find(p->c, w->input->members[i].name);

		node->reaches[i] = i == index || (m != NULL && view_mutually_reachable(p->c, m));
	}
	if (node->is_leader)
		w->result->leader = (int)index;
	w->result->blocked_on_disks |= p->view.role == ROLE_LEADER && !p->view.term_committed;
}

/* For each member that the leader cannot reach, record whether it could be removed from the
 * cluster. */
static void evaluate_removals(struct whatif *w)
{
	const struct model_node *leader = &w->nodes[w->result->leader];

	for (size_t i = 0; i < w->input->n; i++) {
		struct membership_command command = {.type = MEMBERSHIP_CMD_PLAN,
		                                     .kind = PLAN_LEAVE};
		struct membership_decision decision;

		if (w->result->nodes[w->result->leader].reaches[i])
			continue;
		memcpy(command.subject, w->input->members[i].name, sizeof command.subject);
		cluster_validate_command(leader->c, &leader->view, w->now_us, &command, &decision);
		(void)snprintf(w->result->leave_reply[i], sizeof w->result->leave_reply[i], "%s",
		               decision.text);
	}
}

/* Return the time the cluster needs to stabilize after a fault: failure detection, a retried
 * election, and a leadership transfer to a better connected node. */
static int64_t settling_us(const struct whatif_input *input)
{
	return 2 * input->config.detection_us + 2 * input->config.promise_max_us +
	       TRANSFER_DELAY_US + TRANSFER_INTERVAL_US + MARGIN_US;
}

/* Inject the faults and run until the cluster has stabilized. */
static void inject_and_settle(struct whatif *w, const struct whatif_faults *faults)
{
	w->faults = faults;
	w->injected_us = w->now_us;
	w->links_closed = false;
	for (size_t i = 0; i < w->input->n; i++) {
		w->nodes[i].alive = !faults->dead[i];
		w->result->nodes[i].fenced_us = -1;
		w->result->nodes[i].elected_us = -1;
	}
	run_for(w, w->input->config.detection_us + w->input->config.heartbeat_interval_us);
	w->links_closed = true;
	send_link_events(w, CLUSTER_LINK_DOWN);
	run_for(w, settling_us(w->input));
}

/* Combine the requested faults with the existing ones, and return true if there are no existing
 * ones. An existing one-way block counts in both directions, since it has closed the connection by
 * now. */
static bool merge_current_faults(struct whatif *w, const struct whatif_faults *faults)
{
	const struct whatif_faults *current = &w->input->current_faults;
	bool healthy = true;

	w->all_faults = *faults;
	for (size_t i = 0; i < w->input->n; i++) {
		w->all_faults.dead[i] |= current->dead[i];
		healthy &= !current->dead[i];
		for (size_t j = 0; j < w->input->n; j++) {
			w->all_faults.blocked[i][j] |=
			    current->blocked[i][j] || current->blocked[j][i];
			healthy &= !current->blocked[i][j];
		}
	}
	return healthy;
}

/* Determine whether writes can commit. A voter that cannot persist entries still votes and replies,
 * but does not count toward the write quorum. */
static void evaluate_writes(struct whatif *w)
{
	struct whatif_result *result = w->result;

	for (size_t i = 0; i < w->input->n; i++)
		result->n_writable += w->input->members[i].voter && !w->input->unwritable[i] &&
		                      result->nodes[result->leader].reaches[i];
	result->can_write = result->n_writable > voter_count(w) / 2;
}

static bool missed_election(const struct whatif_input *input, size_t index)
{
	return input->disk_stalled[index] && input->fenced[index] &&
	       input->members[index].id != input->leader_id;
}

/* Advance the simulation to the current term. Members that missed its election stay in the previous
 * term. */
static void run_to_current_term(struct whatif *w, size_t leader)
{
	const struct whatif_input *input = w->input;
	bool missed = false;

	for (size_t i = 0; i < input->n; i++)
		missed |= missed_election(input, i);
	if (missed && w->term > 0)
		w->term--;
	become_leader(w, leader);
	send_link_events(w, CLUSTER_LINK_UP);
	run_for(w, 2 * input->config.detection_us + MARGIN_US);
	if (missed) {
		for (size_t i = 0; i < input->n; i++)
			w->nodes[i].view.disk_hung = missed_election(input, i);
		become_leader(w, leader);
		run_for(w, settling_us(input));
	}
	for (size_t i = 0; i < input->n; i++)
		w->nodes[i].view.disk_hung = input->disk_stalled[i];
}

static void run_scenario(struct whatif *w, const struct whatif_faults *faults)
{
	const struct whatif_input *input = w->input;
	struct whatif_result *result = w->result;
	size_t first = 0;

	for (size_t i = 0; i < input->n; i++) {
		if (input->members[i].id == input->leader_id ||
		    (input->leader_id == 0 && input->members[i].voter && !input->disk_stalled[i])) {
			first = i;
			break;
		}
	}
	run_to_current_term(w, first);
	if (!merge_current_faults(w, faults))
		inject_and_settle(w, &input->current_faults);
	inject_and_settle(w, &w->all_faults);
	result->elapsed_us = w->now_us - w->injected_us;
	for (size_t i = 0; i < input->n; i++)
		explain_node(w, i);
	if (result->leader < 0)
		return;
	evaluate_writes(w);
	evaluate_removals(w);
	/* Skip the standby promotion delay. */
	if (input->config.standby_after_us > 0)
		w->nodes[result->leader].c->config.standby_after_us = 1;
	result->promotion[0] = '\0';
	run_for(w, 2 * input->config.detection_us);
}

enum status whatif_run(const struct whatif_input *input, const struct whatif_faults *faults,
                       struct whatif_result *ret, char error[WHATIF_TEXT_MAX])
{
	struct whatif *w = calloc(1, sizeof *w);
	struct parse_error fault = {.reason = "out of memory"};
	enum status st = ST_OK;

	assert(input->n > 0 && input->n <= MEMBERS_MAX);
	if (w == NULL) {
		(void)snprintf(error, WHATIF_TEXT_MAX, "%s", fault.reason);
		return ST_NOMEM;
	}
	memset(ret, 0, sizeof *ret);
	ret->n = input->n;
	ret->leader = -1;
	w->input = input;
	w->result = ret;
	w->now_us = START_US;
	w->term = input->term == 0 ? 0 : input->term - 1; /* the first election increments it */
	buf_init(&w->in_flight, IN_FLIGHT_MAX);
	buf_init(&w->arrived, IN_FLIGHT_MAX);
	for (size_t i = 0; i < input->n && st == ST_OK; i++) {
		ret->nodes[i].fenced_us = -1;
		ret->nodes[i].elected_us = -1;
		st = init_node(w, i, &fault);
	}
	if (st == ST_OK)
		run_scenario(w, faults);
	if (st == ST_OK && buf_status(&w->in_flight) != ST_OK)
		st = ST_NOMEM;
	if (st != ST_OK)
		(void)snprintf(error, WHATIF_TEXT_MAX, "%s", fault.reason);
	for (size_t i = 0; i < input->n; i++)
		cluster_free(w->nodes[i].c);
	buf_close(&w->in_flight);
	buf_close(&w->arrived);
	free(w);
	return st;
}
