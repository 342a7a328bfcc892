/* After the type byte, the messages have these fields. A claim is a u64 rank and a node's name, and
 * each string has a u16 length.
 *
 *   HOME_QUERY   u64 query ID, upstream, principal
 *   HOME_ANSWER  u64 query ID; unless the node cannot tell: u8 can_start, own claim, known claim
 *   HOME_CLAIM   upstream, principal, claim */
#include "gateway/placement/home_search.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/core/session.h"
#include "gateway/core/state.h"
#include "gateway/frontend/members.h"
#include "gateway/frontend/peer_round.h"
#include "gateway/placement/home_choice.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_table.h"
#include "gateway/placement/policy.h"
#include "lib/base/alloc.h"
#include "lib/base/json.h"
#include "lib/base/peer_table.h"
#include "upstream/catalog.h"

enum {
	ANSWER_TIMEOUT_US = 2000000,
	PAUSE_US = 1000000,  /* between two searches that no event calls for */
	RETRY_US = 30000000, /* between searches while the original is elsewhere */
	RETRIES_MAX = 6,     /* of a search in which a node could not tell, with doubling pauses */
	UPSTREAM_NAME_SIZE = 129,
};

/* A member without HTTP counts as serving but never answers, and is waited for only once. */
struct peer {
	struct peer_entry entry;
	int64_t awaited_until_us; /* 0 until it is asked, and INT64_MAX once it has answered */
};

struct home_finder {
	struct gateway *gateway;
	struct placement_policy *policy;
	struct home_report *report;
	void (*on_complete)(void *arg);
	struct queue searches;
	struct queue rounds;
	uint64_t last_query_id;
	struct peer_set serving;
	struct peer_table peers; /* includes all that serve */
	uint64_t arrivals;  /* grows when a node may have more to say than in earlier searches */
	size_t n_members;   /* at the last tick */
	json_t *inheritors; /* see note_original(); owned; may be NULL */
};

/* A search in progress. */
struct round {
	struct peer_round query;
	struct home_search *search;
	struct home_answer answers[MEMBERS_MAX + 1];
	size_t n_answers;
	bool is_incomplete; /* a node could not tell, as when its disk is slow */
};

struct home_search {
	struct queue link;
	struct home_finder *finder;
	struct provider *provider;
	char principal[MCP_PRINCIPAL_MAX];
	void *arg;
	struct round *round; /* owned; NULL unless it waits for answers */

	struct home_choice choice;
	size_t n_answers; /* from which it was made */
	int64_t own_rank;
	bool is_outdated;
	unsigned incomplete_rounds; /* in a row */
	uint64_t arrivals;          /* of the finder, when the last search began */
	uint64_t advertisements;    /* of the policy, likewise */
	int64_t searched_us;        /* when it ended */
};

static struct frontend *frontend_of(const struct home_finder *finder)
{
	return finder->gateway->frontend;
}

/* --- Peers ----------------------------------------------------------------------------------- */

static void update_peers(struct home_finder *finder)
{
	struct frontend *f = frontend_of(finder);
	const struct peer_set before = finder->serving;

	finder->serving.n = frontend_peer_list(f, finder->serving.processes, MEMBERS_MAX);
	for (size_t i = 0; i < finder->serving.n; i++) {
		struct peer *peer = peer_table_touch(&finder->peers, finder->serving.processes[i],
		                                     frontend_now_us(f), sizeof *peer);

		if (peer_set_index(&before, peer->entry.process) == before.n) {
			peer->awaited_until_us = 0;
			finder->arrivals++;
		}
	}
}

static const struct member_names *members_of(const struct home_finder *finder)
{
	return home_table_membership(home_report_table(finder->report));
}

/* --- Messages -------------------------------------------------------------------------------- */

static void put_claim(struct buf *b, const struct home_claim *claim)
{
	buf_u64(b, (uint64_t)claim->rank);
	buf_text16(b, claim->node);
}

static bool take_claim(struct cursor *c, struct home_claim *ret)
{
	uint64_t rank;

	if (cursor_u64(c, &rank) != ST_OK || cursor_text16(c, ret->node, sizeof ret->node) != ST_OK)
		return false;
	ret->rank = (int64_t)rank;
	return true;
}

static void put_subject(struct buf *b, const struct home_search *search)
{
	buf_text16(b, upstream_name(search->provider));
	buf_text16(b, search->principal);
}

/* Returns NULL unless this node has the upstream, with homes of users. */
static struct provider *take_subject(const struct home_finder *finder, struct cursor *c,
                                     char ret_principal[MCP_PRINCIPAL_MAX])
{
	const struct upstream_set *upstreams = finder->gateway->config.upstreams;
	char name[UPSTREAM_NAME_SIZE];
	struct provider *provider;

	if (upstreams == NULL || cursor_text16(c, name, sizeof name) != ST_OK ||
	    cursor_text16(c, ret_principal, MCP_PRINCIPAL_MAX) != ST_OK)
		return NULL;
	provider = upstream_set_find(upstreams, name, strlen(name));
	return provider != NULL && upstream_has_user_homes(provider) ? provider : NULL;
}

static bool send_message(const struct home_finder *finder, uint64_t process, const struct buf *b)
{
	return buf_status(b) == ST_OK &&
	       frontend_peer_send(frontend_of(finder), process, buf_view(b),
	                          (struct bytes_view){NULL, 0}) == ST_OK;
}

/* Returns false if this node's disk fails or does not respond. */
static bool answer_locally(const struct home_finder *finder, const struct provider *provider,
                           const char *principal, struct home_answer *ret)
{
	struct home_use use = {0};

	*ret =
	    (struct home_answer){.process = frontend_process_id(frontend_of(finder)),
	                         .can_start = placement_policy_can_start(finder->policy, provider)};
	(void)snprintf(ret->own.node, sizeof ret->own.node, "%s",
	               upstream_set_node_name(finder->gateway->config.upstreams));
	upstream_home_name(provider, principal, &use.name);
	if (!home_report_probe(finder->report, provider, principal, &use))
		return false;
	(void)home_report_advance(finder->report, &use);
	ret->own.rank = home_report_find_rank(finder->report, &use.name);
	return home_disk_read_claim(provider, principal, &ret->known);
}

static void on_query(const struct home_finder *finder, uint64_t from, struct cursor *c)
{
	AUTO_BUF reply = buf_with_limit(SIZE_MAX);
	char principal[MCP_PRINCIPAL_MAX];
	const struct provider *provider;
	struct home_answer answer;
	uint64_t id;

	if (cursor_u64(c, &id) != ST_OK)
		return;
	buf_u8(&reply, HOME_ANSWER);
	buf_u64(&reply, id);
	provider = take_subject(finder, c, principal);
	if (provider != NULL && answer_locally(finder, provider, principal, &answer)) {
		buf_u8(&reply, answer.can_start);
		put_claim(&reply, &answer.own);
		put_claim(&reply, &answer.known);
	}
	(void)send_message(finder, from, &reply);
}

/* A home with a negative rank is from a release without claims, so it has none until its user
 * returns. An upstream with one such home probably has more. Its name is a key of inheritors. */
static void note_original(struct home_finder *finder, const struct provider *provider,
                          const struct home_claim *original)
{
	if (original->rank >= 0)
		return;
	if (finder->inheritors == NULL)
		finder->inheritors = json_object();
	(void)json_object_set_new(finder->inheritors, upstream_name(provider), json_null());
}

static void accept_claim(const struct home_finder *finder, const struct provider *provider,
                         const char *principal, const struct home_claim *claim)
{
	home_disk_write_claim(provider, principal, claim);
	QUEUE_EACH (struct home_search, search, &finder->searches, link) {
		if (search->provider == provider && search->choice.original.rank != claim->rank &&
		    strcmp(search->principal, principal) == 0)
			search->is_outdated = true;
	}
}

static void on_claim(struct home_finder *finder, struct cursor *c)
{
	char principal[MCP_PRINCIPAL_MAX];
	const struct provider *provider = take_subject(finder, c, principal);
	struct home_claim claim;

	if (provider == NULL || !take_claim(c, &claim))
		return;
	note_original(finder, provider, &claim);
	accept_claim(finder, provider, principal, &claim);
}

static void announce_claim(const struct home_search *search)
{
	const struct home_finder *finder = search->finder;
	const struct home_claim *original = &search->choice.original;
	AUTO_BUF message = buf_with_limit(SIZE_MAX);

	buf_u8(&message, HOME_CLAIM);
	put_subject(&message, search);
	put_claim(&message, original);
	for (size_t i = 0; i < finder->serving.n; i++)
		(void)send_message(finder, finder->serving.processes[i], &message);
	accept_claim(finder, search->provider, search->principal, original);
	if (search->choice.has_copies)
		gateway_log_upstream(gateway_of(frontend_of(finder)), LOG_NOTICE, search->provider,
		                     "%s has files on several nodes; using those on %s. "
		                     "`erlmcp-admin home list` shows the others",
		                     search->principal, original->node);
}

/* --- Rounds ---------------------------------------------------------------------------------- */

static void drop_round(struct home_search *search)
{
	if (search->round != NULL)
		queue_remove(&search->round->query.link);
	free(search->round);
	search->round = NULL;
}

static void conclude(struct home_search *search)
{
	const struct round *round = search->round;

	search->choice = home_choose(round->answers, round->n_answers, members_of(search->finder));
	search->n_answers = round->n_answers;
	note_original(search->finder, search->provider, &search->choice.original);
	search->searched_us = frontend_now_us(frontend_of(search->finder));
	search->incomplete_rounds = round->is_incomplete ? search->incomplete_rounds + 1 : 0;
	drop_round(search);
	if (search->choice.is_news)
		announce_claim(search);
}

static void complete(struct home_search *search)
{
	conclude(search);
	search->finder->on_complete(search->arg);
}

static void on_answer(struct home_finder *finder, uint64_t from, struct cursor *c)
{
	struct home_answer answer = {.process = from};
	struct peer *peer = peer_table_find(&finder->peers, from);
	struct round *round;
	uint8_t can_start = 0;
	bool is_known;
	uint64_t id;

	if (cursor_u64(c, &id) != ST_OK)
		return;
	is_known = cursor_u8(c, &can_start) == ST_OK && take_claim(c, &answer.own) &&
	           take_claim(c, &answer.known);
	answer.can_start = can_start != 0;
	if (peer != NULL)
		peer->awaited_until_us = INT64_MAX;
	round = peer_round_take_reply(&finder->rounds, id, from);
	if (round == NULL) {
		if (is_known && answer.own.rank != 0)
			finder->arrivals++;
		return;
	}
	if (is_known)
		round->answers[round->n_answers++] = answer;
	else
		round->is_incomplete = true;
	if (round->query.awaited.n == 0)
		complete(round->search);
}

void home_finder_on_message(struct home_finder *finder, uint64_t from, struct bytes_view message)
{
	struct cursor c = cursor_of(message.at + 1, message.len - 1);

	if (finder->gateway->closing)
		return;
	if (message.at[0] == HOME_QUERY)
		on_query(finder, from, &c);
	else if (message.at[0] == HOME_ANSWER)
		on_answer(finder, from, &c);
	else if (message.at[0] == HOME_CLAIM)
		on_claim(finder, &c);
}

static void send_queries(struct home_search *search)
{
	const struct home_finder *finder = search->finder;
	AUTO_BUF query = buf_with_limit(SIZE_MAX);
	struct peer_round *round = &search->round->query;

	buf_u8(&query, HOME_QUERY);
	buf_u64(&query, round->id);
	put_subject(&query, search);
	for (size_t i = 0; i < finder->serving.n; i++) {
		const uint64_t process = finder->serving.processes[i];
		struct peer *peer = peer_table_find(&finder->peers, process);

		if (!send_message(finder, process, &query))
			continue;
		if (peer->awaited_until_us == 0)
			peer->awaited_until_us = round->deadline_us;
		if (frontend_now_us(frontend_of(finder)) < peer->awaited_until_us)
			round->awaited.processes[round->awaited.n++] = process;
	}
}

bool home_search_start(struct home_search *search)
{
	struct home_finder *finder = search->finder;
	struct round *round = xcalloc(1, sizeof *round);

	update_peers(finder);
	search->round = round;
	search->is_outdated = false;
	search->arrivals = finder->arrivals;
	search->advertisements = placement_policy_count_advertisements(finder->policy);
	search->choice.process = 0;
	round->search = search;
	round->query.id = ++finder->last_query_id;
	round->query.deadline_us = frontend_now_us(frontend_of(finder)) + ANSWER_TIMEOUT_US;
	queue_push(&finder->rounds, &round->query.link);
	send_queries(search);
	if (answer_locally(finder, search->provider, search->principal, &round->answers[0]))
		search->own_rank = round->answers[round->n_answers++].own.rank;
	else
		round->is_incomplete = true;
	if (round->query.awaited.n > 0)
		return true;
	conclude(search);
	return false;
}

/* --- Searches -------------------------------------------------------------------------------- */

struct home_search *home_search_new(struct home_finder *finder, struct provider *provider,
                                    const char *principal, void *arg)
{
	struct home_search *search = xcalloc(1, sizeof *search);

	*search = (struct home_search){
	    .finder = finder, .provider = provider, .arg = arg, .is_outdated = true};
	(void)snprintf(search->principal, sizeof search->principal, "%s", principal);
	queue_push(&finder->searches, &search->link);
	return search;
}

void home_search_free(struct home_search *search)
{
	if (search == NULL)
		return;
	drop_round(search);
	queue_remove(&search->link);
	free(search);
}

uint64_t home_search_choose(struct home_search *search, uint64_t avoid)
{
	if (search->choice.process == avoid)
		search->choice.process = 0;
	return search->choice.process;
}

bool home_search_has_better_node(const struct home_search *search)
{
	return search->choice.process != 0 &&
	       (search->own_rank == 0 || search->choice.rank < search->own_rank);
}

static bool may_have_missed_files(const struct home_search *search)
{
	const struct home_finder *finder = search->finder;

	return search->n_answers > 0 && search->n_answers < members_of(finder)->n &&
	       json_object_get(finder->inheritors, upstream_name(search->provider)) != NULL;
}

enum home_presence home_search_presence(const struct home_search *search)
{
	if (search->choice.original.rank == 0)
		return may_have_missed_files(search) ? HOME_UNKNOWN : HOME_NOWHERE;
	return search->choice.original.rank == search->own_rank ? HOME_HERE : HOME_ELSEWHERE;
}

bool home_search_is_due(const struct home_search *search)
{
	const struct home_finder *finder = search->finder;
	const int64_t age_us = frontend_now_us(frontend_of(finder)) - search->searched_us;

	if (search->is_outdated)
		return true;
	if (age_us < PAUSE_US)
		return false;
	if (search->arrivals != finder->arrivals)
		return true;
	if (search->incomplete_rounds > 0 && search->incomplete_rounds <= RETRIES_MAX &&
	    age_us >= (int64_t)PAUSE_US << (search->incomplete_rounds - 1))
		return true;
	if (home_search_presence(search) != HOME_ELSEWHERE)
		return false;
	return age_us >= RETRY_US ||
	       search->advertisements != placement_policy_count_advertisements(finder->policy);
}

bool home_search_is_running(const struct home_search *search)
{
	return search->round != NULL;
}

void home_search_note_rank(struct home_search *search, int64_t rank)
{
	if (rank != search->own_rank)
		search->is_outdated = true;
	search->own_rank = rank;
}

int64_t home_search_found_rank(const struct home_search *search)
{
	return search->choice.original.rank;
}

/* --- The finder ------------------------------------------------------------------------------ */

struct home_finder *home_finder_new(struct gateway *gw, struct placement_policy *policy,
                                    struct home_report *report, void (*on_complete)(void *arg))
{
	struct home_finder *finder = xcalloc(1, sizeof *finder);

	finder->gateway = gw;
	finder->policy = policy;
	finder->report = report;
	finder->on_complete = on_complete;
	queue_init(&finder->searches);
	queue_init(&finder->rounds);
	return finder;
}

void home_finder_free(struct home_finder *finder)
{
	peer_table_close(&finder->peers);
	json_decref(finder->inheritors);
	free(finder);
}

void home_finder_tick(struct home_finder *finder)
{
	const int64_t now_us = frontend_now_us(frontend_of(finder));

	if (finder->last_query_id == 0 && finder->inheritors == NULL)
		return;
	update_peers(finder);
	if (members_of(finder)->n < finder->n_members)
		finder->arrivals++;
	finder->n_members = members_of(finder)->n;
	QUEUE_EACH (struct round, round, &finder->rounds, query.link) {
		if (peer_round_is_over(&round->query, &finder->serving, now_us))
			complete(round->search);
	}
}
