#include "node/feature/keys/offboarding.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "auth/identity/tables.h"
#include "auth/upstream_oauth/revocation.h"
#include "lib/base/json_text.h"
#include "lib/base/user_name.h"
#include "node/api/api_state.h"
#include "node/api/host.h"
#include "node/feature/keys/query.h"
#include "upstream/homes.h"

enum { MESSAGE_MAX = 512 };

/* A planned write. */
struct step {
	struct queue link;
	enum user_table_id id;
	struct table_request request;
};

/* Allocated in the call's arena, like its steps. A removal searches the tables again after every
 * round of steps, in case a request that was admitted before the block has written a row since. */
struct offboarding {
	struct api_call *call;
	enum offboarding_action action;
	const char *user;
	json_t *names; /* its keys have been blocked or unblocked, or will be by `steps`; owned */
	struct directory_query search;
	struct queue steps; /* the first is in flight */
	size_t deleted[USER_TABLES];
	char summary[MESSAGE_MAX];
	char limit[TABLE_FULL_SIZE]; /* explains ST_LIMIT */
};

static int64_t wall_ms(const struct offboarding *job)
{
	return job->call->host->ops->wall_ms(job->call->host->arg);
}

/* --- Planning -------------------------------------------------------------------------------- */

/* Copies the request, whose table is that of id unless it is set. If out of memory, the arena is
 * marked as failed. */
static void add_step(struct offboarding *job, enum user_table_id id, struct table_request request)
{
	const size_t key_size = strlen(request.key) + 1;
	struct step *step =
	    arena_alloc(&job->call->arena, sizeof *step + key_size + request.value.len);

	if (step == NULL)
		return;
	if (request.table == NULL)
		request.table = user_tables[id].table;
	request.key = memcpy(step + 1, request.key, key_size);
	if (request.value.len > 0)
		request.value.at =
		    memcpy((char *)(step + 1) + key_size, request.value.at, request.value.len);
	*step = (struct step){.id = id, .request = request};
	queue_push(&job->steps, &step->link);
}

/* Returns NULL if out of memory. The caller frees the text. */
static char *encode_block(int64_t created_ms, bool removes, json_t *account)
{
	json_auto_t *record =
	    json_pack("{s:I, s:b}", "created_ms", (json_int_t)created_ms, "removed", removes);

	return json_object_update(record, account) == 0 ? json_dumps(record, JSON_COMPACT) : NULL;
}

/* Homes tell the holders of a name apart by the times of their removals. Those must therefore grow,
 * even if this node's clock is behind that of an earlier one. */
static int64_t choose_removal_time(const struct offboarding *job, const struct directory *directory,
                                   const char *name, json_t *account)
{
	char *text = encode_block(0, true, account);
	const struct table_row block = {.key = text_view(name),
	                                .value = text_view(text == NULL ? "" : text)};
	json_auto_t *principals = block_removed_principals(&block);

	free(text);
	return MAX(job->search.now_ms, directory_find_removal(directory, principals) + 1);
}

/* The block names the account, so that it still holds if the account is renamed. Only a removal
 * replaces an existing block. */
static void plan_block(struct offboarding *job, const struct directory *directory, const char *name,
                       json_t *account)
{
	const bool removes = job->action == OFFBOARDING_REMOVE;
	const int64_t created_ms =
	    removes ? choose_removal_time(job, directory, name, account) : job->search.now_ms;
	char *text = encode_block(created_ms, removes, account);

	if (text == NULL || json_object_set_new(job->names, name, json_null()) != 0)
		job->call->arena.failed = true;
	else
		add_step(job, USER_BLOCKS,
		         (struct table_request){.action = TABLE_PUT,
		                                .key = name,
		                                .value = {(const uint8_t *)text, strlen(text)},
		                                .conditional = !removes});
	free(text);
}

/* A node that is down must still learn of a removal whose block is about to be lifted. Each
 * removal has its own row, so that a node can tell which ones a restore has lost. */
static void plan_lasting_removal(struct offboarding *job, const struct table_row *block)
{
	json_auto_t *principals = block_removed_principals(block);
	json_auto_t *record = json_parse(block->value);
	char owner[HOME_OWNER_SIZE];
	char key[HOME_OWNER_SIZE + 32];
	char value[64];

	(void)snprintf(value, sizeof value, "{\"created_ms\":%lld}",
	               json_get_int(record, "created_ms"));
	for (size_t i = 0; i < json_array_size(principals); i++) {
		upstream_home_owner(json_string_value(json_array_get(principals, i)), owner);
		(void)snprintf(key, sizeof key, "%s%llx", owner,
		               (unsigned long long)json_get_int(record, "created_ms"));
		add_step(job, USER_BLOCKS,
		         (struct table_request){.table = &removals_table,
		                                .action = TABLE_PUT,
		                                .key = key,
		                                .value = text_view(value),
		                                .expires_ms = job->search.now_ms + REMOVAL_KEPT_MS,
		                                .lifetime_ms = REMOVAL_KEPT_MS});
	}
}

static bool deletes_from_table(enum offboarding_action action, enum user_table_id id)
{
	if (action == OFFBOARDING_UNBLOCK)
		return id == USER_SESSIONS || id == USER_BLOCKS;
	return id != USER_BLOCKS && id != USER_REVOCATIONS;
}

/* Browser sessions are rejected during a block, and deleted before it so that they do not resume. A
 * grant is deleted only if it still has the tokens that were queued for revocation. */
static void plan_deletion(void *arg, enum user_table_id id, const struct table_row *row,
                          const char *user)
{
	struct offboarding *job = arg;
	char key[SESSION_KEY_MAX + 1];
	char revocation_key[REVOCATION_KEY_SIZE];

	if (!deletes_from_table(job->action, id))
		return;
	(void)snprintf(key, sizeof key, "%.*s", (int)row->key.len, row->key.at);
	if (id == USER_BLOCKS) {
		(void)json_object_set_new(job->names, user, json_null());
		plan_lasting_removal(job, row);
	}
	if (id == USER_GRANTS)
		add_step(job, USER_REVOCATIONS,
		         revocation_request(key, row->value, job->search.now_ms, revocation_key));
	add_step(job, id,
	         (struct table_request){.action = TABLE_DELETE,
	                                .key = key,
	                                .conditional = id == USER_GRANTS,
	                                .revision = row->revision});
}

static void plan_steps(struct api_call *call, const struct directory *directory)
{
	struct offboarding *job = call->handler_data;
	json_auto_t *names = directory_find_names(directory, job->user);
	char folded[USER_NAME_MAX];
	const char *name;
	json_t *account;

	if (job->action == OFFBOARDING_BLOCK_IN_ADVANCE && json_object_size(names) == 0)
		(void)json_object_set_new(names, user_name_fold(job->user, folded, sizeof folded),
		                          json_object());
	json_object_foreach (names, name, account) {
		if (job->action != OFFBOARDING_UNBLOCK && json_object_get(job->names, name) == NULL)
			plan_block(job, directory, name, account);
	}
	/* Rows that have expired by this node's clock may be live on the others. */
	if (job->action == OFFBOARDING_UNBLOCK || job->action == OFFBOARDING_REMOVE)
		directory_foreach(directory, names, INT64_MIN, plan_deletion, job);
}

/* --- Executing ------------------------------------------------------------------------------- */

static void describe_success(const struct offboarding *job, struct buf *text)
{
	const char *separator =
	    job->action == OFFBOARDING_UNBLOCK ? "unblocked user " : "blocked user ";
	const char *name;
	json_t *unused;

	json_object_foreach (job->names, name, unused) {
		buf_printf(text, "%s%s", separator, name);
		separator = " as well as ";
	}
	if (job->action == OFFBOARDING_REMOVE)
		buf_printf(text, " and deleted: %s", job->summary);
	if (job->deleted[USER_SECRETS] + job->deleted[USER_GRANTS] > 0)
		buf_printf(text, "\nPersonal tokens stay valid where they were issued, as do "
		                 "connections whose provider has no means to withdraw them.");
}

static const char *rejection_tag(enum status st)
{
	if (st == ST_NOT_FOUND)
		return "not_found";
	return st == ST_LIMIT ? "limit" : "unknown";
}

static void finish(struct offboarding *job, enum status st)
{
	struct api_call *call = job->call;
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	(void)snprintf(job->summary, sizeof job->summary,
	               "keys %zu, clients %zu, connections %zu, secrets %zu",
	               job->deleted[USER_KEYS], job->deleted[USER_LOGINS],
	               job->deleted[USER_GRANTS], job->deleted[USER_SECRETS]);
	call->subject = job->action == OFFBOARDING_REMOVE ? job->summary : NULL;
	if (st == ST_OK)
		describe_success(job, &text);
	else if (st != ST_NOT_FOUND)
		buf_printf(&text, "the change to user %s is incomplete (%s): %s", job->user,
		           status_text(st),
		           st == ST_LIMIT ? job->limit : "repeat it on a serving node");
	else if (job->action == OFFBOARDING_UNBLOCK)
		buf_printf(&text, "user %s is not blocked", job->user);
	else if (job->action == OFFBOARDING_REMOVE)
		buf_printf(
		    &text,
		    DIRECTORY_UNKNOWN
		    ". To delete the home directories of a user whom a restore has lost, run "
		    "`erlmcp-admin user block --in-advance NAME` and then repeat this command",
		    job->user);
	else
		buf_printf(&text,
		           DIRECTORY_UNKNOWN
		           ", and `user block --in-advance` blocks a name before its first use",
		           job->user);
	json_decref(job->names);
	if (buf_text(&text) == NULL)
		api_raise(call, NULL);
	else if (st == ST_OK)
		api_reply(call, api_ok_term(&call->arena,
		                            term_binary(&call->arena, text.base, text.len)));
	else
		api_reject(call, rejection_tag(st), buf_text(&text));
}

static struct step *first_step(struct offboarding *job)
{
	return CONTAINER_OF(job->steps.next, struct step, link);
}

static void on_written(void *arg, enum status st, const struct table_row *row)
{
	struct offboarding *job = arg;
	const struct api_host *host = job->call->host;
	struct step *step = first_step(job);
	const bool has_changed = st == ST_REFUSED && step->request.conditional &&
	                         row->revision != step->request.revision;

	queue_remove(&step->link);
	if (st == ST_LIMIT)
		(void)table_describe_full(step->request.table,
		                          store_version(state_store(host->state)), job->limit);
	job->deleted[step->id] += st == ST_OK && step->request.action == TABLE_DELETE;
	if (st != ST_OK && st != ST_NOT_FOUND && !has_changed)
		finish(job, st);
	else if (!queue_empty(&job->steps))
		table_submit(host->tables, &first_step(job)->request, wall_ms(job), on_written,
		             job);
	else if (job->action == OFFBOARDING_REMOVE)
		directory_query_start(&job->search);
	else
		finish(job, ST_OK);
}

static void on_planned(struct api_call *call, enum status st)
{
	struct offboarding *job = call->handler_data;

	if (st == ST_OK && job->call->arena.failed)
		st = ST_NOMEM;
	if (st != ST_OK && json_object_size(job->names) == 0) { /* nothing has been written */
		json_decref(job->names);
		api_reject_status(job->call, st);
	} else if (json_object_size(job->names) == 0) {
		finish(job, ST_NOT_FOUND);
	} else if (st != ST_OK || queue_empty(&job->steps)) {
		finish(job, st);
	} else {
		table_submit(job->call->host->tables, &first_step(job)->request, wall_ms(job),
		             on_written, job);
	}
}

void offboarding_start(struct api_call *call, enum offboarding_action action, const char *user)
{
	struct offboarding *job = arena_alloc(&call->arena, sizeof *job);

	if (job == NULL) {
		api_raise(call, NULL);
		return;
	}
	*job = (struct offboarding){
	    .call = call,
	    .action = action,
	    .user = user,
	    .names = json_object(),
	    .search = {.call = call, .search = plan_steps, .done = on_planned}};
	queue_init(&job->steps);
	call->handler_data = job;
	directory_query_start(&job->search);
}
