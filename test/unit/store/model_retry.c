/* Reference model of retry deduplication: which commands a client has already sent, and which
 * result a retry receives. */
#include <string.h>

#include "model.h"
#include "store/snapshot.h"
#include "testing.h"

enum {
	FEW = 6,       /* few enough that some sequence numbers fall out of the window */
	BACK = 40,     /* a reused key comes from this many recent commands */
	NUMBERS = 48,  /* width of the range of random sequence numbers */
	A_NUMBER = 12, /* steps after which that range advances by one */
};

/* A copy of the parts of the model that a step can modify, for rollback. */
struct before {
	struct model_session sessions[MODEL_SESSIONS];
	struct model_upload uploads[MODEL_UPLOADS];
	size_t sessions_max;
	size_t principal_sessions_max;
};

static void save(const struct model *m, struct before *ret)
{
	memcpy(ret->sessions, m->sessions, sizeof ret->sessions);
	memcpy(ret->uploads, m->uploads, sizeof ret->uploads);
	ret->sessions_max = m->sessions_max;
	ret->principal_sessions_max = m->principal_sessions_max;
}

/* Roll back a step. An upload that the command referenced stays consumed. */
static void undo(struct model *m, const struct before *was, const struct command *cmd)
{
	if (cmd->head.upload == NULL)
		memcpy(m->uploads, was->uploads, sizeof m->uploads);
	memcpy(m->sessions, was->sessions, sizeof m->sessions);
	m->sessions_max = was->sessions_max;
	m->principal_sessions_max = was->principal_sessions_max;
}

/* The session that a command's ID refers to. */
struct owner {
	uint64_t born; /* 0 if the session does not exist */
	const char *principal;
};

static struct owner owner_of(const struct model_session *sessions, const struct session_id *id)
{
	struct owner none = {.born = 0};

	for (unsigned i = 0; i < MODEL_SESSIONS; i++) {
		const struct session_id one = model_id(i);

		if (memcmp(&one, id, sizeof one) != 0)
			continue;
		return sessions[i].there ? (struct owner){sessions[i].born,
		                                          model_principals[sessions[i].principal]}
		                         : none;
	}
	return none;
}

static bool permitted(const struct owner *o, const struct command_head *h)
{
	return o->born == 0 || (h->guards & GUARD_PRINCIPAL) == 0 ||
	       (strlen(o->principal) == h->principal_len &&
	        memcmp(o->principal, h->principal, h->principal_len) == 0);
}

static bool creates(const struct command *cmd)
{
	return cmd->type == COMMAND_CREATE;
}

/* Return true for upload commands. They are idempotent, so their retry key is ignored. */
static bool uploads(const struct command *cmd)
{
	return cmd->type == COMMAND_UPLOAD || cmd->type == COMMAND_UPLOAD_DELETE;
}

static bool deletes(const struct command *cmd)
{
	return cmd->type == COMMAND_DELETE;
}

/* Return the checksum used to detect reuse of a retry key. It covers the whole command body, or
 * only the principal for a create. */
static uint64_t body_of(const struct command *cmd)
{
	if (cmd->type == COMMAND_CREATE)
		return chunk_checksum(cmd->attrs.principal, cmd->attrs.principal_len);
	return chunk_checksum(cmd->body.at, cmd->body.left) + cmd->type + cmd->head.upload_sum;
}

static bool same_name(const struct model_name *a, const struct model_name *b)
{
	return a->sequence == b->sequence && a->request_id_len == b->request_id_len &&
	       memcmp(a->request_id, b->request_id, a->request_id_len) == 0;
}

/* Return the newest cached request with the same retry key, target and create_index as *query, or
 * NULL if there is none. */
static const struct model_known *find(const struct model *m, const struct model_known *like)
{
	for (size_t i = m->n_known; i > 0; i--) {
		const struct model_known *k = &m->known[i - 1];

		if (k->kept && k->born == like->born && k->creates == like->creates &&
		    (like->creates != 0 || memcmp(&k->id, &like->id, sizeof k->id) == 0) &&
		    same_name(&k->name, &like->name))
			return k;
	}
	return NULL;
}

static uint64_t newest_number(const struct model *m, uint64_t born)
{
	uint64_t newest = 0;

	for (size_t i = 0; i < m->n_known; i++) {
		if (m->known[i].kept && m->known[i].born == born &&
		    m->known[i].name.sequence > newest)
			newest = m->known[i].name.sequence;
	}
	return newest;
}

static void told(const struct model_known *first, uint64_t body, struct store_answer *ret)
{
	*ret = first->answer;
	if (first->body != body)
		*ret = (struct store_answer){.result = RESULT_REUSED};
}

/* Return true if the store replies to cmd without executing it, and put that reply in *ret. request
 * describes cmd, and target is its session before the step. */
static bool answered(const struct model *m, const struct command *cmd,
                     const struct model_known *now, const struct owner *owner,
                     struct store_answer *ret)
{
	const struct model_known *first;
	struct model_known like = *now;

	if (uploads(cmd))
		return false;
	if (!command_has_id(cmd->type) ||
	    (creates(cmd) && now->name.request_id_len != CREATE_ID_BYTES)) {
		*ret = (struct store_answer){.result = RESULT_REQUEST_ID};
		return true;
	}
	if (!creates(cmd) && !permitted(owner, &cmd->head))
		return false;
	if (now->name.sequence == 0 || deletes(cmd)) {
		like.born = 0;
		first = find(m, &like);
		if (first != NULL && m->now_ms - first->time_ms <= RETRY_ID_MS) {
			told(first, now->body, ret);
			return true;
		}
	}
	if (now->name.sequence == 0 || owner->born == 0)
		return false;
	like.born = owner->born;
	first = find(m, &like);
	if (now->name.sequence + SEQUENCE_WINDOW <= newest_number(m, owner->born))
		*ret = (struct store_answer){.result = RESULT_TOO_OLD};
	else if (first != NULL)
		told(first, now->body, ret);
	else
		return false;
	return true;
}

/* Choose a retry key and seed: either those of a recent command, which may now generate a different
 * command, or random ones, which may collide with an earlier key. */
static void choose(struct model *m, struct model_known *ret)
{
	const uint64_t number = m->index / A_NUMBER + 1 + model_pick(m, NUMBERS);

	memset(ret, 0, sizeof *ret);
	if (m->n_known > 0 && model_pick(m, 2) == 0) {
		const size_t back = model_pick(m, m->n_known < BACK ? m->n_known : BACK);

		ret->draw = m->known[m->n_known - 1 - back].draw;
		ret->name = m->known[m->n_known - 1 - back].name;
	} else {
		ret->draw = prng_next(&m->prng);
		if (model_pick(m, 2) == 0) {
			ret->name.sequence = number;
		} else {
			ret->name.request_id_len = model_pick(m, 4) == 0 ? 1 : CREATE_ID_BYTES;
			memset(ret->name.request_id, (int)(number % 256), ret->name.request_id_len);
		}
	}
}

/* Record the result of an executed command, and whether the store caches it for retries. */
static void remember(struct model *m, const struct command *cmd, struct model_known *now,
                     const struct store_answer *answer)
{
	now->answer = *answer;
	now->time_ms = m->now_ms;
	now->kept = answer->result != RESULT_NOT_FOUND && answer->result != RESULT_PRINCIPAL &&
	            answer->result != RESULT_STALE_EPOCH && answer->result != RESULT_NO_UPLOAD &&
	            answer->result != RESULT_UPLOAD_PARTS && !uploads(cmd);
	if (now->name.sequence != 0)
		now->born = owner_of(m->sessions, &cmd->id).born;
}

void model_named_step(struct model *m, struct buf *b, struct store_answer *ret)
{
	static struct before was;
	struct model_known now;
	struct command cmd;
	struct owner owner;
	struct fault fault;
	struct prng prng;

	choose(m, &now);
	save(m, &was);
	m->name = now.name;
	prng = m->prng;
	m->prng.state = now.draw;
	model_any_step(m, b, FEW, ret);
	m->prng = prng;
	m->name = (struct model_name){.sequence = 0};

	assert_int_equal(command_decode(b->base, b->len, &cmd, &fault), ST_OK);
	now.id = cmd.id;
	now.creates = creates(&cmd) ? cmd.type : 0;
	now.body = body_of(&cmd);
	owner = owner_of(was.sessions, &cmd.id);
	if (answered(m, &cmd, &now, &owner, ret))
		undo(m, &was, &cmd);
	else
		remember(m, &cmd, &now, ret);
	assert_true(m->n_known < MODEL_KNOWN);
	m->known[m->n_known++] = now;
}
