#include "node/cli/survey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "lib/os/thread.h"
#include "node/cli/cli.h"
#include "node/cli/status.h"

enum { PROMPT_STATUS_MS = 150, PROBE_TIMEOUT_MS = 10000 };

/* A call to one member, on a thread of its own. */
struct question {
	const struct survey *survey;
	struct survey_member *member;
	struct remote_call call;
	pthread_t thread;
	bool has_thread;
};

/* --- Asking ---------------------------------------------------------------------------------- */

static void *ask_member(void *arg)
{
	const struct question *question = arg;
	struct survey_member *member = question->member;
	enum status st = ST_CLOSED;

	if (member->client == NULL)
		member->client = remote_open_for(question->survey->cli, member->name);
	member->sent_us = clock_us(CLOCK_BOOTTIME);
	if (member->client != NULL) {
		dist_client_limit_silence(member->client, REMOTE_SILENCE_MS);
		st = remote_call_text(member->client, &question->call, &member->reply);
	}
	member->received_us = clock_us(CLOCK_BOOTTIME);
	if (st != ST_OK || !question->survey->keeps_connections) {
		dist_client_close(member->client);
		member->client = NULL;
	}
	member->has_timed_out = st == ST_TIMEOUT;
	if (st == ST_OK)
		member->outcome = SURVEY_REPLIED;
	else if (st == ST_CLOSED || st == ST_TIMEOUT)
		member->outcome = SURVEY_SILENT;
	else
		member->outcome = SURVEY_FAILED;
	return NULL;
}

size_t survey_ask(struct survey *survey, const struct remote_call *call)
{
	struct question *questions = xcalloc(survey->n + 1, sizeof *questions);
	size_t n_asked = 0;
	size_t n_replies = 0;

	SURVEY_EACH (member, survey) {
		struct question *question = &questions[n_asked];

		if (member->is_skipped || member->outcome == SURVEY_SILENT)
			continue;
		n_asked++;
		buf_reset(&member->reply);
		*question = (struct question){.survey = survey, .member = member, .call = *call};
		question->call.node = member->name;
		if (member->argument != NULL) {
			question->call.args = &member->argument;
			question->call.n_args = 1;
		}
		question->has_thread = thread_start(&question->thread, ask_member, question) == 0;
	}
	for (size_t i = 0; i < n_asked; i++) {
		if (questions[i].has_thread)
			(void)pthread_join(questions[i].thread, NULL);
		else
			(void)ask_member(&questions[i]);
		n_replies += questions[i].member->outcome == SURVEY_REPLIED;
	}
	free(questions);
	return n_replies;
}

void survey_probe(struct survey *survey)
{
	(void)survey_ask(survey, &(struct remote_call){.module = "erlang",
	                                               .function = "node",
	                                               .timeout_ms = PROBE_TIMEOUT_MS});
}

const struct term *survey_json_argument(struct arena *arena, const json_t *value)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	json_write(&text, json_deep_copy(value));
	return term_binary(arena, text.base, text.len);
}

/* --- The members ----------------------------------------------------------------------------- */

static struct survey_member *find_member(const struct survey *survey, const char *node)
{
	for (size_t i = 0; i < survey->n; i++) {
		if (strcmp(survey->members[i].name, node) == 0)
			return &survey->members[i];
	}
	return NULL;
}

struct survey_member *survey_add(struct survey *survey, const char *node)
{
	struct survey_member *member = find_member(survey, node);
	const char *local = json_opt_str(survey->status, "node");

	if (member != NULL)
		return member;
	if (local == NULL)
		local = survey->cli->config.values.node_name;
	survey->members = xreallocarray(survey->members, survey->n + 1, sizeof *member);
	member = &survey->members[survey->n++];
	*member = (struct survey_member){.name = xstrdup(node),
	                                 .is_local = strcmp(node, local) == 0,
	                                 .reply = buf_with_limit(SIZE_MAX)};
	return member;
}

static void add_configured(struct survey *survey)
{
	const struct node_config *values = &survey->cli->config.values;

	for (size_t i = 0; i < values->n_expected; i++)
		(void)survey_add(survey, values->expected[i]);
}

struct survey survey_of_node(struct cli *c, const char *node)
{
	struct survey survey = {.cli = c};

	(void)survey_add(&survey, node);
	return survey;
}

/* Return the local node's status, or NULL without a word. Sets *ret_is_slow if time ran out. */
static json_t *fetch_prompt_status(const struct cli *c, bool *ret_is_slow)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, PROMPT_STATUS_MS};
	AUTO_CONTROL_RESULT response = {0};
	const enum status st = control_call(&request, &response);

	*ret_is_slow = st == ST_TIMEOUT;
	return st == ST_OK ? json_parse(buf_view(&response.out)) : NULL;
}

/* Find out whether a slow local node is frozen. The other members are tested meanwhile, because a
 * second wait for those that are frozen too would take too long. */
static struct survey probe_members(struct cli *c)
{
	struct survey probe = survey_of_node(c, c->config.values.node_name);

	add_configured(&probe);
	survey_probe(&probe);
	return probe;
}

struct survey survey_of_members(struct cli *c)
{
	bool is_slow;
	struct survey survey = {.cli = c, .status = fetch_prompt_status(c, &is_slow)};
	AUTO_SURVEY probe = is_slow ? probe_members(c) : (struct survey){0};
	const json_t *listed;
	size_t i;

	if (is_slow && probe.members[0].has_timed_out) {
		(void)fprintf(stderr,
		              "%s: node %s did not respond: it is suspended or overloaded\n",
		              c->program, probe.members[0].name);
		(void)survey_add(&survey, probe.members[0].name);
	} else if (survey.status == NULL) {
		survey.status = remote_local_status(c);
	}
	json_array_foreach (json_object_get(survey.status, "members"), i, listed)
		(void)survey_add(&survey, json_get_str(listed, "name"));
	if (i == 0)
		add_configured(&survey);
	for (i = 0; i < probe.n; i++) {
		struct survey_member *member = find_member(&survey, probe.members[i].name);

		if (member != NULL && probe.members[i].outcome == SURVEY_SILENT) {
			member->outcome = SURVEY_SILENT;
			member->has_timed_out = probe.members[i].has_timed_out;
		}
	}
	return survey;
}

bool survey_local_responds(struct cli *c)
{
	json_auto_t *status = cli_ping(c) == CLI_OK ? remote_local_status(c) : NULL;
	const bool has_quorum = cli_status_has_quorum(status);
	const json_t *member;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, member) {
		if (!has_quorum && !json_get_bool(member, "self") &&
		    !json_get_bool(member, "heard"))
			(void)fprintf(stderr, "%s: this node cannot reach %s\n", c->program,
			              json_get_str(member, "name"));
	}
	return status != NULL;
}

int survey_connect_local(struct cli *c)
{
	const int code = cli_load_config(c, CLI_LOAD_CONNECT);

	return code == CLI_OK && !survey_local_responds(c) ? CLI_DOWN : code;
}

void survey_close(struct survey *survey)
{
	for (size_t i = 0; i < survey->n; i++) {
		dist_client_close(survey->members[i].client);
		free(survey->members[i].name);
		buf_close(&survey->members[i].reply);
	}
	free(survey->members);
	json_decref(survey->status);
	*survey = (struct survey){0};
}

/* --- Members that did not reply -------------------------------------------------------------- */

bool survey_is_missing(const struct survey_member *member)
{
	return member->outcome == SURVEY_FAILED || member->outcome == SURVEY_SILENT;
}

json_t *survey_missing(const struct survey *survey)
{
	json_t *names = json_array();

	SURVEY_EACH (member, survey) {
		if (survey_is_missing(member))
			(void)json_array_append_new(names, json_text(member->name));
	}
	return names;
}

void survey_report_member(const struct survey *survey, const char *node, const char *what)
{
	(void)fflush(stdout);
	(void)fprintf(stderr, "%s: %s did not respond, so its %s are missing\n",
	              survey->cli->program, node, what);
}

size_t survey_report_silent(const struct survey *survey, const char *what)
{
	size_t n = 0;

	SURVEY_EACH (member, survey) {
		if (survey_is_missing(member)) {
			survey_report_member(survey, member->name, what);
			n++;
		}
	}
	return n;
}
