#include "node/departures.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "node/api/api.h"
#include "node/feature/homes/handover.h"
#include "node/feature/homes/requests.h"
#include "node/node_internal.h"

enum {
	ANSWER_US = 2000000,    /* how long a caller waits for the handover */
	QUICK_POLL_US = 100000, /* meanwhile */
	POLL_US = 1000000,
	REQUEST_TIMEOUT_MS = 4000,
	SILENCE_US = 15000000,   /* a busy leaver may miss polls, but its handover must not lapse */
	PLAN_DELAY_US = 3000000, /* until this node has seen a plan that the leader has accepted */
	KEPT_US = 60000000,
};

#define ACCEPT_ADVICE \
	"add --accept-data-loss to remove it anyway (in Erlang, the argument accept_data_loss)"

enum phase { HANDING_OVER, COUNTING, SUBMITTING, CHANGING, ENDED };

struct departure {
	struct departure *next;
	struct node *node;
	struct membership_command command;
	const char *leaver; /* points into command */
	enum phase phase;
	unsigned n_pending; /* callbacks to come */
	int64_t due_us;     /* of the next step */
	int64_t started_us;
	int64_t answered_us;  /* when the leaver last reported progress, or 0 */
	int64_t submitted_us; /* when the leader may have accepted the command, or 0 */
	bool has_handed_over;
	bool has_earlier_release; /* so this node takes a census of its homes instead */

	core_membership_cb done; /* NULL once the caller has its answer */
	void *done_arg;
	const char *shown_state; /* for departures_status(), or NULL; static */
	struct buf text;         /* the latest report */
	json_t *records;         /* reply to HOMES_RECORDS, or NULL; owned */
	json_t *copies;          /* see handover_add_copies(); owned */
};

/* Receives the reply of a node, or NULL if it has given none. */
typedef void reply_fn(struct departure *departure, const char *node, json_t *reply);

struct question {
	struct frontend_query query;
	struct departure *departure;
	char node[NODE_NAME_MAX];
	reply_fn *on_reply; /* may be NULL */
};

/* --- Asking members -------------------------------------------------------------------------- */

static void deliver_reply(struct question *question, struct bytes_view text)
{
	json_auto_t *reply = json_parse(text);
	struct departure *departure = question->departure;

	departure->n_pending--;
	if (question->on_reply != NULL && departure->phase != ENDED)
		question->on_reply(departure, question->node, reply);
	free(question);
}

static void on_local_reply(struct frontend_query *query, const struct frontend_reply *reply)
{
	deliver_reply(CONTAINER_OF(query, struct question, query),
	              reply->st == ST_OK ? reply->body : text_view(""));
}

static void on_remote_reply(void *arg, const struct term *result, const char *)
{
	struct term_bytes text = {.base = (const uint8_t *)""};

	if (result != NULL && term_type(result) == TERM_TUPLE && term_tuple_size(result) == 2 &&
	    term_type(term_element(result, 1)) == TERM_BINARY)
		text = term_binary_bytes(term_element(result, 1));
	deliver_reply(arg, (struct bytes_view){text.base, text.len});
}

/* Send a request about the leaver to a node. on_reply may be called before this returns. */
static void send_request(struct departure *departure, const char *node, const char *op,
                         bool is_retired, reply_fn *on_reply)
{
	const struct node *n = departure->node;
	struct question *question = xmalloc(sizeof *question);
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const struct term *argument;

	*question = (struct question){
	    .query = {.on_reply = on_local_reply, .timeout_us = REQUEST_TIMEOUT_MS * INT64_C(1000)},
	    .departure = departure,
	    .on_reply = on_reply};
	(void)snprintf(question->node, sizeof question->node, "%s", node);
	json_write(&text, json_pack("{s:s, s:o, s:b}", "op", op, "member",
	                            json_text(departure->leaver), "is_retired", is_retired));
	argument = term_binary(&arena, text.base, text.len);
	departure->n_pending++;
	if (strcmp(node, n->config->node_name) == 0)
		frontend_send_query(n->frontend, &question->query, TO_FRONTEND_HOMES, text.base,
		                    text.len);
	else
		net_rpc(n->net, node, "erlmcp_homes", "request", term_list(&arena, &argument, 1),
		        REQUEST_TIMEOUT_MS, on_remote_reply, question);
}

static void ask(struct departure *departure, const char *node, const char *op, reply_fn *on_reply)
{
	send_request(departure, node, op, false, on_reply);
}

static void ask_for_records(struct departure *departure, reply_fn *on_reply)
{
	ask(departure, departure->node->config->node_name, HOMES_RECORDS, on_reply);
}

static void record_retirement(struct departure *departure, bool is_retired, reply_fn *on_reply)
{
	send_request(departure, departure->node->config->node_name, HOMES_RETIRE, is_retired,
	             on_reply);
}

/* --- The leaver, as this node sees it -------------------------------------------------------- */

struct standing {
	bool is_member;
	bool is_running; /* some member hears it */
	bool is_in_plan; /* a membership change names it */
};

static struct standing find_standing(struct node *n, const char *name)
{
	const struct cluster_status *cluster = &n->sample.cluster;
	const struct raft_plan *plan = &n->sample.raft.plan;
	struct standing standing = {0};

	core_status(n->core, &n->sample.cluster, &n->sample.raft);
	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *member = &cluster->members[i];

		if (strcmp(member->name, name) != 0)
			continue;
		standing.is_member = member->member;
		standing.is_running = member->self || member->reachable;
		standing.is_in_plan = plan->id != 0 && (plan->subject == member->raft_id ||
		                                        plan->other == member->raft_id);
		/* Its own last report says that it hears itself, even after a crash. */
		for (size_t to = 0; to < cluster->n_members && !member->dead; to++)
			standing.is_running |=
			    to != i && cluster->edges[i][to].known && cluster->edges[i][to].up;
	}
	return standing;
}

/* --- Reporting ------------------------------------------------------------------------------- */

/* Give the text to the caller, or else show it in the status. */
static void report(struct departure *departure, enum status st, const char *state)
{
	const core_membership_cb done = departure->done;

	if (done == NULL || departure->phase == HANDING_OVER)
		departure->shown_state = state;
	departure->done = NULL;
	if (done != NULL)
		done(departure->done_arg, st, buf_text(&departure->text));
}

static void end_departure(struct departure *departure)
{
	departure->phase = ENDED;
	departure->due_us = node_now_us(NULL) + KEPT_US;
}

/* End a departure whose leaver stays, and let that take instances again. */
static void release_leaver(struct departure *departure)
{
	end_departure(departure);
	if (!departure->node->closed &&
	    find_standing(departure->node, departure->leaver).is_running)
		ask(departure, departure->leaver, HOMES_END_HANDOVER, NULL);
}

static void log_refusal(const struct departure *departure)
{
	if (departure->done == NULL)
		log_line(departure->node->log, LOG_WARNING,
		         "%s was not removed after all; repeat the command to see why",
		         departure->leaver);
}

/* Refuse the command, with the text and this after it. */
static void refuse(struct departure *departure, enum status st, const char *ending)
{
	buf_printf(&departure->text, "%s", ending);
	log_refusal(departure);
	release_leaver(departure);
	report(departure, st, "refused");
}

/* --- The membership change ------------------------------------------------------------------- */

static void watch_change(struct departure *departure, int64_t now_us)
{
	const struct standing standing = find_standing(departure->node, departure->leaver);
	const bool may_be_unseen =
	    departure->submitted_us != 0 && now_us - departure->submitted_us < PLAN_DELAY_US;

	departure->due_us = now_us + POLL_US;
	if (!standing.is_member) {
		/* The first record has lapsed if the leaver has started since. */
		end_departure(departure);
		record_retirement(departure, true, NULL);
	} else if (!standing.is_in_plan && !may_be_unseen) {
		release_leaver(departure);
		record_retirement(departure, false, NULL);
	} else if (departure->has_handed_over) {
		ask(departure, departure->leaver, HOMES_HAND_OVER, NULL);
	}
}

static void on_submitted(void *arg, enum status st, const char *text)
{
	struct departure *departure = arg;
	const bool has_started = st == ST_OK || st == ST_EXISTS;

	departure->n_pending--;
	if (departure->phase == ENDED)
		return;
	if (!has_started) {
		log_refusal(departure);
		buf_reset(&departure->text);
	}
	buf_printf(&departure->text, "%s", text);
	departure->phase = CHANGING;
	if (has_started || st == ST_UNKNOWN || st == ST_TIMEOUT)
		departure->submitted_us = node_now_us(NULL);
	if (departure->submitted_us == 0 &&
	    !find_standing(departure->node, departure->leaver).is_member)
		end_departure(departure);
	else
		watch_change(departure, node_now_us(NULL));
	report(departure, st, has_started ? "started" : "refused");
}

static bool has_failed(const json_t *reply)
{
	return reply == NULL || json_object_get(reply, "error") != NULL;
}

static bool is_on_record(const struct departure *departure)
{
	return json_object_get(json_object_get(departure->records, "disks"), departure->leaver) !=
	       NULL;
}

/* A former member that is only away needs nothing but the record. */
static void on_retired(struct departure *departure, const char *, json_t *reply)
{
	const bool is_only_away = departure->command.kind == PLAN_LEAVE &&
	                          is_on_record(departure) &&
	                          !find_standing(departure->node, departure->leaver).is_member;

	if (is_only_away && has_failed(reply)) {
		buf_reset(&departure->text);
		refuse(departure, ST_UNKNOWN,
		       "the removal was not recorded: repeat the command on a serving node");
	} else if (is_only_away) {
		buf_printf(&departure->text, "%s had left already, and is now removed for good",
		           departure->leaver);
		end_departure(departure);
		report(departure, ST_OK, "started");
	} else {
		departure->n_pending++;
		core_change_membership(departure->node->core, &departure->command, on_submitted,
		                       departure);
	}
}

static void submit(struct departure *departure)
{
	departure->phase = SUBMITTING;
	if (is_on_record(departure) || find_standing(departure->node, departure->leaver).is_member)
		record_retirement(departure, true, on_retired);
	else
		on_retired(departure, "", NULL);
}

/* --- A leaver that hands nothing over -------------------------------------------------------- */

static void on_copies(struct departure *departure, const char *node, json_t *reply)
{
	handover_add_copies(departure->copies, node, reply);
	if (departure->n_pending > 0)
		return;
	buf_printf(&departure->text, "%s has not handed over these users' files:\n",
	           departure->leaver);
	handover_describe_loss(json_object_get(departure->records, "rows"), departure->copies,
	                       &departure->text);
	submit(departure);
}

static void ask_for_copies(struct departure *departure)
{
	struct node *n = departure->node;
	struct cluster_status *cluster = xmalloc(sizeof *cluster);

	core_status(n->core, cluster, &n->sample.raft);
	departure->n_pending++; /* no reply is the last until all have been asked */
	for (size_t i = 0; i < cluster->n_members; i++) {
		const struct member_status *member = &cluster->members[i];
		const bool is_up = member->self || member->reachable;

		if (is_up && strcmp(member->name, departure->leaver) != 0)
			ask(departure, member->name, HOMES_COPIES, on_copies);
	}
	free(cluster);
	departure->n_pending--;
	on_copies(departure, "", NULL);
}

static void on_records(struct departure *departure, const char *, json_t *records)
{
	departure->records = json_incref(records);
	if (json_array_size(json_object_get(records, "rows")) > 0) {
		ask_for_copies(departure);
		return;
	}
	if (json_get_bool(records, "has_servers") && !json_get_bool(records, "has_table"))
		buf_printf(
		    &departure->text,
		    "Any users' files on %s are lost, because homes have no copies until all "
		    "members are upgraded.\n",
		    departure->leaver);
	submit(departure);
}

/* --- The handover ---------------------------------------------------------------------------- */

static void refuse_silent(struct departure *departure)
{
	buf_reset(&departure->text);
	buf_printf(&departure->text,
	           "%s runs, and may have users' files, but does not hand them over: it has an "
	           "earlier release, is overloaded, or is cut off from this node. ",
	           departure->leaver);
	refuse(departure, ST_REFUSED, "Correct that, or " ACCEPT_ADVICE);
}

/* A leaver that cannot be asked is removed only if it has no homes. */
static void on_records_of_silent(struct departure *departure, const char *, json_t *records)
{
	const bool may_have_homes = json_get_bool(records, "has_servers") ||
	                            json_array_size(json_object_get(records, "rows")) > 0;
	const bool is_unknown = records == NULL && departure->node->frontend != NULL;

	if (!may_have_homes && !is_unknown)
		submit(departure);
	else if (is_unknown || json_get_bool(records, "has_table"))
		refuse_silent(departure);
	else
		departure->has_earlier_release = true;
}

static void on_silence(struct departure *departure, int64_t now_us)
{
	if (departure->has_earlier_release) {
		refuse_silent(departure);
	} else if (departure->answered_us == 0) {
		ask_for_records(departure, on_records_of_silent);
	} else if (now_us - departure->answered_us >= SILENCE_US) {
		buf_reset(&departure->text);
		buf_printf(&departure->text, "%s stopped responding during its handover. ",
		           departure->leaver);
		refuse(departure, ST_REFUSED,
		       "Start it and repeat the command. If you repeat it while the node is down, "
		       "its users' files go back to their copies");
	}
}

static void refuse_impossible(struct departure *departure)
{
	if (departure->command.kind == PLAN_REPLACE)
		buf_printf(
		    &departure->text,
		    "%s can take homes only after `cluster join`; then use `cluster leave`.\n",
		    departure->command.subject);
	refuse(departure, ST_REFUSED,
	       "Correct that, delete those homes with `home clear`, or " ACCEPT_ADVICE);
}

static void on_progress(struct departure *departure, const char *, json_t *progress)
{
	const char *node = departure->leaver;
	const enum handover_state state = handover_state(progress);
	const int64_t now_us = node_now_us(NULL);
	const bool has_waited = departure->text.len > 0;
	enum status rejection;

	departure->due_us = now_us + (departure->done != NULL ? QUICK_POLL_US : POLL_US);
	if (state == HANDOVER_UNKNOWN) {
		on_silence(departure, now_us);
		return;
	}
	departure->answered_us = now_us;
	buf_reset(&departure->text);
	if (state == HANDOVER_DONE) {
		departure->has_handed_over = !departure->has_earlier_release;
		if (has_waited && departure->has_handed_over) {
			handover_describe(node, progress, &departure->text);
			buf_u8(&departure->text, '\n');
		}
		submit(departure);
	} else if (departure->done != NULL &&
	           core_rejects_requests(departure->node->core, &rejection)) {
		core_status(departure->node->core, &departure->node->sample.cluster,
		            &departure->node->sample.raft);
		refuse(departure, rejection, departure->node->sample.cluster.reason);
	} else if (state == HANDOVER_IMPOSSIBLE) {
		handover_describe(node, progress, &departure->text);
		refuse_impossible(departure);
	} else {
		handover_describe(node, progress, &departure->text);
		if (now_us - departure->started_us >= ANSWER_US)
			report(departure, ST_OK, "waiting");
	}
}

static void poll_handover(struct departure *departure)
{
	if (departure->has_earlier_release)
		ask(departure, departure->node->config->node_name, HOMES_CENSUS, on_progress);
	else
		ask(departure, departure->leaver, HOMES_HAND_OVER, on_progress);
}

/* --- Commands -------------------------------------------------------------------------------- */

static struct departure *find_handover(const struct node *n)
{
	struct departure *departure = n->departures;

	while (departure != NULL && departure->phase != HANDING_OVER)
		departure = departure->next;
	return departure;
}

static void cancel_handover(struct departure *departure, core_membership_cb done, void *done_arg)
{
	buf_reset(&departure->text);
	buf_printf(&departure->text, "canceled: the removal of %s; ", departure->leaver);
	refuse(departure, ST_REFUSED, "homes that have moved stay where they are");
	done(done_arg, ST_OK, buf_text(&departure->text));
}

/* A repeated command takes over from its predecessor. Returns false if that has to go on. */
static bool end_predecessor(struct node *n, const char *leaver)
{
	for (struct departure *earlier = n->departures; earlier != NULL; earlier = earlier->next) {
		if (strcmp(earlier->leaver, leaver) != 0)
			continue;
		if (earlier->done != NULL || earlier->phase == SUBMITTING)
			return false;
		earlier->shown_state = NULL;
		end_departure(earlier);
	}
	return true;
}

static void start_departure(struct node *n, const struct membership_command *command,
                            bool accepts_loss, core_membership_cb done, void *done_arg)
{
	struct departure *departure = xmalloc(sizeof *departure);
	struct standing standing;

	*departure = (struct departure){.next = n->departures,
	                                .node = n,
	                                .command = *command,
	                                .started_us = node_now_us(NULL),
	                                .done = done,
	                                .done_arg = done_arg,
	                                .text = buf_with_limit(SIZE_MAX),
	                                .copies = json_object()};
	departure->leaver =
	    command->kind == PLAN_LEAVE ? departure->command.subject : departure->command.other;
	n->departures = departure;
	standing = find_standing(n, departure->leaver);
	if (standing.is_member && standing.is_running && !accepts_loss) {
		departure->phase = HANDING_OVER;
		poll_handover(departure);
	} else {
		departure->phase = COUNTING;
		ask_for_records(departure, on_records);
	}
}

/* Return whether the leader is certain to refuse a removal, so that no home should move for it. */
static bool is_futile(struct node *n, const struct membership_command *command)
{
	if (command->kind == PLAN_REPLACE)
		return strcmp(command->subject, command->other) == 0 ||
		       !find_standing(n, command->other).is_member;
	return find_standing(n, command->subject).is_member && n->sample.raft.n_members == 1;
}

void departures_on_command(void *arg, const struct membership_command *command, bool accepts_loss,
                           core_membership_cb done, void *done_arg)
{
	struct node *n = arg;
	const bool removes = command->kind == PLAN_LEAVE || command->kind == PLAN_REPLACE;

	if (command->type == MEMBERSHIP_CMD_CANCEL && find_handover(n) != NULL)
		cancel_handover(find_handover(n), done, done_arg);
	else if (!removes || n->closed || is_futile(n, command))
		core_change_membership(n->core, command, done, done_arg);
	else if (end_predecessor(n,
	                         command->kind == PLAN_LEAVE ? command->subject : command->other))
		start_departure(n, command, accepts_loss, done, done_arg);
	else
		done(done_arg, ST_BUSY, "another command is removing that member: try again");
}

const char *departures_describe_handover(void *arg)
{
	struct departure *departure = find_handover(arg);

	return departure == NULL || departure->text.len == 0 ? "" : buf_text(&departure->text);
}

json_t *departures_status(const struct node *n)
{
	json_t *list = json_array();

	for (struct departure *shown = n->departures; shown != NULL; shown = shown->next) {
		if (shown->shown_state == NULL)
			continue;
		(void)json_array_append_new(
		    list, json_pack("{s:o, s:s, s:o}", "node", json_text(shown->leaver), "state",
		                    shown->shown_state, "text", json_text(buf_text(&shown->text))));
	}
	return list;
}

/* --- Lifetime -------------------------------------------------------------------------------- */

static void free_first(struct departure **list)
{
	struct departure *departure = *list;

	*list = departure->next;
	json_decref(departure->records);
	json_decref(departure->copies);
	buf_close(&departure->text);
	free(departure);
}

/* A membership change goes on without the node that has received its command. A home that the
 * leaver made meanwhile would be lost. */
static void prolong_own_handover(struct node *n, int64_t now_us)
{
	static const char request[] = "{\"op\": \"" HOMES_PROLONG_HANDOVER "\"}";
	const struct raft_view *raft = core_raft_view(n->core);
	const struct raft_plan *plan = &raft->plan;
	const bool is_leaver = (plan->kind == PLAN_LEAVE && plan->subject == raft->self_id) ||
	                       (plan->kind == PLAN_REPLACE && plan->other == raft->self_id);

	if (!is_leaver || now_us - n->handover_prolonged_us < POLL_US)
		return;
	n->handover_prolonged_us = now_us;
	frontend_send_notification(n->frontend, TO_FRONTEND_HOMES, request, strlen(request));
}

void departures_tick(struct node *n, int64_t now_us)
{
	prolong_own_handover(n, now_us);
	for (struct departure **link = &n->departures; *link != NULL;) {
		struct departure *departure = *link;
		const bool is_due = departure->n_pending == 0 && departure->due_us <= now_us;

		if (is_due && departure->phase == ENDED) {
			free_first(link);
			continue;
		}
		if (is_due && departure->phase == HANDING_OVER)
			poll_handover(departure);
		else if (is_due && departure->phase == CHANGING)
			watch_change(departure, now_us);
		link = &departure->next;
	}
}

void departures_close(struct node *n)
{
	for (struct departure *open = n->departures; open != NULL; open = open->next) {
		end_departure(open);
		buf_reset(&open->text);
		buf_printf(&open->text, "this node is shutting down");
		report(open, ST_CLOSED, NULL);
	}
}

void departures_free(struct node *n)
{
	while (n->departures != NULL)
		free_first(&n->departures);
}
