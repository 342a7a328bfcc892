/* Reference model of retry deduplication: which commands a client has already sent, and which
 * result a retry receives. */
#include <string.h>

#include "model.h"
#include "replication/store/snapshot.h"
#include "testing.h"

enum {
	RETRY_SESSIONS = 6,      /* few enough that some sequence numbers fall out of the window */
	REUSE_DEPTH = 40,        /* a reused key comes from this many recent commands */
	SEQUENCE_SPREAD = 48,    /* width of the range of random sequence numbers */
	STEPS_PER_SEQUENCE = 12, /* steps after which that range advances by one */
};

/* A copy of the parts of the model that a step can modify, for rollback. */
struct saved_state {
	struct model_session sessions[MODEL_SESSIONS];
	struct model_upload uploads[MODEL_UPLOADS];
	size_t sessions_max;
	size_t principal_sessions_max;
};

static void save_state(const struct model *m, struct saved_state *ret)
{
	memcpy(ret->sessions, m->sessions, sizeof ret->sessions);
	memcpy(ret->uploads, m->uploads, sizeof ret->uploads);
	ret->sessions_max = m->sessions_max;
	ret->principal_sessions_max = m->principal_sessions_max;
}

/* Roll back a step. An upload that the command referenced stays consumed. */
static void restore_state(struct model *m, const struct saved_state *saved,
                          const struct command *cmd)
{
	if (cmd->head.upload_id == NULL)
		memcpy(m->uploads, saved->uploads, sizeof m->uploads);
	memcpy(m->sessions, saved->sessions, sizeof m->sessions);
	m->sessions_max = saved->sessions_max;
	m->principal_sessions_max = saved->principal_sessions_max;
}

/* The session that a command's ID refers to. */
struct target {
	uint64_t create_index; /* 0 if the session does not exist */
	const char *principal;
};

static struct target find_target(const struct model_session *sessions, const struct session_id *id)
{
	struct target none = {.create_index = 0};

	for (unsigned i = 0; i < MODEL_SESSIONS; i++) {
		const struct session_id one = model_id(i);

		if (memcmp(&one, id, sizeof one) != 0)
			continue;
		return sessions[i].exists ? (struct target){sessions[i].create_index,
		                                            model_principals[sessions[i].principal]}
		                          : none;
	}
	return none;
}

static bool is_permitted(const struct target *o, const struct command_header *h)
{
	return o->create_index == 0 || (h->guards & GUARD_PRINCIPAL) == 0 ||
	       (strlen(o->principal) == h->principal_len &&
	        memcmp(o->principal, h->principal, h->principal_len) == 0);
}

static bool is_create(const struct command *cmd)
{
	return cmd->type == COMMAND_CREATE;
}

/* Return true for upload commands. They are idempotent, so their retry key is ignored. */
static bool is_upload(const struct command *cmd)
{
	return cmd->type == COMMAND_UPLOAD || cmd->type == COMMAND_UPLOAD_DELETE;
}

static bool is_delete(const struct command *cmd)
{
	return cmd->type == COMMAND_DELETE;
}

/* Return the checksum used to detect reuse of a retry key. It covers the whole command body, or
 * only the principal for a create. */
static uint64_t body_checksum(const struct command *cmd)
{
	if (cmd->type == COMMAND_CREATE)
		return chunk_checksum(cmd->attrs.principal, cmd->attrs.principal_len);
	return chunk_checksum(cmd->body.at, cmd->body.left) + cmd->type + cmd->head.upload_checksum;
}

static bool same_retry_key(const struct model_retry_key *a, const struct model_retry_key *b)
{
	return a->sequence == b->sequence && a->request_id_len == b->request_id_len &&
	       memcmp(a->request_id, b->request_id, a->request_id_len) == 0;
}

/* Return the newest cached request with the same retry key, target and create_index as *query, or
 * NULL if there is none. */
static const struct model_request *find_cached(const struct model *m,
                                               const struct model_request *query)
{
	for (size_t i = m->n_history; i > 0; i--) {
		const struct model_request *k = &m->history[i - 1];

		if (k->cached && k->create_index == query->create_index &&
		    k->create_type == query->create_type &&
		    (query->create_type != 0 || memcmp(&k->id, &query->id, sizeof k->id) == 0) &&
		    same_retry_key(&k->key, &query->key))
			return k;
	}
	return NULL;
}

static uint64_t highest_sequence(const struct model *m, uint64_t create_index)
{
	uint64_t newest = 0;

	for (size_t i = 0; i < m->n_history; i++) {
		if (m->history[i].cached && m->history[i].create_index == create_index &&
		    m->history[i].key.sequence > newest)
			newest = m->history[i].key.sequence;
	}
	return newest;
}

static void replay_result(const struct model_request *first, uint64_t body, struct store_reply *ret)
{
	*ret = first->reply;
	if (first->body_checksum != body)
		*ret = (struct store_reply){.result = RESULT_REUSED};
}

/* Return true if the store replies to cmd without executing it, and put that reply in *ret. request
 * describes cmd, and target is its session before the step. */
static bool reply_without_executing(const struct model *m, const struct command *cmd,
                                    const struct model_request *request,
                                    const struct target *target, struct store_reply *ret)
{
	const struct model_request *first;
	struct model_request query = *request;

	if (is_upload(cmd))
		return false;
	if (!command_has_id(cmd->type) ||
	    (is_create(cmd) && request->key.request_id_len != CREATE_REQUEST_ID_BYTES)) {
		*ret = (struct store_reply){.result = RESULT_BAD_REQUEST_ID};
		return true;
	}
	if (!is_create(cmd) && !is_permitted(target, &cmd->head))
		return false;
	if (request->key.sequence == 0 || is_delete(cmd)) {
		query.create_index = 0;
		first = find_cached(m, &query);
		if (first != NULL && m->now_ms - first->time_ms <= REQUEST_ID_TTL_MS) {
			replay_result(first, request->body_checksum, ret);
			return true;
		}
	}
	if (request->key.sequence == 0 || target->create_index == 0)
		return false;
	query.create_index = target->create_index;
	first = find_cached(m, &query);
	if (request->key.sequence + SEQUENCE_WINDOW <= highest_sequence(m, target->create_index))
		*ret = (struct store_reply){.result = RESULT_TOO_OLD};
	else if (first != NULL)
		replay_result(first, request->body_checksum, ret);
	else
		return false;
	return true;
}

/* Choose a retry key and seed: either those of a recent command, which may now generate a different
 * command, or random ones, which may collide with an earlier key. */
static void choose_retry_key(struct model *m, struct model_request *ret)
{
	const uint64_t number =
	    m->index / STEPS_PER_SEQUENCE + 1 + model_random(m, SEQUENCE_SPREAD);

	memset(ret, 0, sizeof *ret);
	if (m->n_history > 0 && model_random(m, 2) == 0) {
		const size_t back =
		    model_random(m, m->n_history < REUSE_DEPTH ? m->n_history : REUSE_DEPTH);

		ret->seed = m->history[m->n_history - 1 - back].seed;
		ret->key = m->history[m->n_history - 1 - back].key;
	} else {
		ret->seed = prng_next(&m->prng);
		if (model_random(m, 2) == 0) {
			ret->key.sequence = number;
		} else {
			ret->key.request_id_len =
			    model_random(m, 4) == 0 ? 1 : CREATE_REQUEST_ID_BYTES;
			memset(ret->key.request_id, (int)(number % 256), ret->key.request_id_len);
		}
	}
}

/* Record the result of an executed command, and whether the store caches it for retries. */
static void record_result(struct model *m, const struct command *cmd, struct model_request *request,
                          const struct store_reply *reply)
{
	request->reply = *reply;
	request->time_ms = m->now_ms;
	request->cached =
	    reply->result != RESULT_NOT_FOUND && reply->result != RESULT_WRONG_PRINCIPAL &&
	    reply->result != RESULT_STALE_EPOCH && reply->result != RESULT_NO_UPLOAD &&
	    reply->result != RESULT_UPLOAD_INCOMPLETE && !is_upload(cmd);
	if (request->key.sequence != 0)
		request->create_index = find_target(m->sessions, &cmd->id).create_index;
}

void model_retry_step(struct model *m, struct buf *b, struct store_reply *ret)
{
	static struct saved_state saved;
	struct model_request request;
	struct command cmd;
	struct target target;
	struct parse_error fault;
	struct prng prng;

	choose_retry_key(m, &request);
	save_state(m, &saved);
	m->retry_key = request.key;
	prng = m->prng;
	m->prng.state = request.seed;
	model_any_step(m, b, RETRY_SESSIONS, ret);
	m->prng = prng;
	m->retry_key = (struct model_retry_key){.sequence = 0};

	assert_int_equal(command_decode(b->base, b->len, &cmd, &fault), ST_OK);
	request.id = cmd.id;
	request.create_type = is_create(&cmd) ? cmd.type : 0;
	request.body_checksum = body_checksum(&cmd);
	target = find_target(saved.sessions, &cmd.id);
	if (reply_without_executing(m, &cmd, &request, &target, ret))
		restore_state(m, &saved, &cmd);
	else
		record_result(m, &cmd, &request, ret);
	assert_true(m->n_history < MODEL_HISTORY_MAX);
	m->history[m->n_history++] = request;
}
