/* Asks the members of a cluster a question from the command line, all at the same time.
 *
 *   AUTO_SURVEY survey = survey_of_members(c);
 *
 *   survey_ask(&survey, &(struct remote_call){.module = ..., .function = ..., .timeout_ms = ...});
 *   SURVEY_EACH (member, &survey)
 *           use(member->name, &member->reply);
 *   survey_report_silent(&survey, "calls");
 *
 * A member that is still working answers pings, and has the call's whole timeout. One that sends
 * nothing for REMOTE_SILENCE_MS is silent, and later questions leave it out. So a command that uses
 * one survey throughout waits that long only once, however many members are frozen or cut off. */
#ifndef NODE_CLI_SURVEY_H
#define NODE_CLI_SURVEY_H

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "node/cli/remote.h"

struct arena;
struct cli;

/* What became of the latest question to a member. */
enum survey_outcome {
	SURVEY_NOT_ASKED,
	SURVEY_REPLIED,
	SURVEY_FAILED, /* it returned an error, as a busy node or an earlier release does */
	SURVEY_SILENT, /* to ask it again, set SURVEY_NOT_ASKED */
};

/* One member. The caller may set is_skipped and argument before each question. */
struct survey_member {
	char *name;
	bool is_local;
	bool is_skipped;             /* do not ask it, and keep its outcome and reply */
	const struct term *argument; /* unless NULL, replaces the call's arguments; borrowed */
	enum survey_outcome outcome;
	bool has_timed_out; /* it is silent, and did not simply refuse the connection */
	struct buf reply;   /* the Text of {ok, Text}; empty unless SURVEY_REPLIED */
	int64_t sent_us;    /* CLOCK_BOOTTIME at which the call began */
	int64_t received_us;
	struct dist_client *client; /* private */
};

/* The members to ask, and their latest replies. It owns all of that. */
struct survey {
	struct cli *cli;
	json_t *status; /* of the local node; NULL if that is down or silent, or was not asked */
	struct survey_member *members;
	size_t n;
	/* Later questions reuse the connections, so that each takes one round trip. Set it only if
	 * they follow at once, because nothing serves a connection in between. */
	bool keeps_connections;
};

#define AUTO_SURVEY __attribute__((cleanup(survey_close))) struct survey
#define SURVEY_EACH(member, survey)                               \
	for (struct survey_member * (member) = (survey)->members; \
	     (member) != (survey)->members + (survey)->n; (member)++)

/* Return a survey of the members that the local node lists. If it does not respond, which is
 * reported on stderr, they are the configured ones. Use this instead of remote_local_status(),
 * which would add its own wait for a frozen local node. */
struct survey survey_of_members(struct cli *c);
/* Return a survey of one node, with its full name. */
struct survey survey_of_node(struct cli *c, const char *node);
/* Return false after printing an error if the local node is down or frozen, long before a request
 * to it would time out. For a report that only this node gives. If it has no quorum, also
 * print the members that it cannot reach. */
bool survey_local_responds(struct cli *c);
/* Like cli_load_config() with CLI_LOAD_CONNECT, but return CLI_DOWN unless it responds. */
int survey_connect_local(struct cli *c);
/* Add a node, unless the survey has it, and return it. Earlier pointers to members become invalid.
 */
struct survey_member *survey_add(struct survey *survey, const char *node);
/* Free the survey's contents. It may be zeroed. */
void survey_close(struct survey *survey);

/* Make the call, whose node is ignored, on all members that are neither skipped nor silent, and
 * wait for them. Returns the number of replies. */
size_t survey_ask(struct survey *survey, const struct remote_call *call);

/* Find out which members run. Those that do not, or cannot be reached, become SURVEY_SILENT, and
 * the others SURVEY_FAILED. */
void survey_probe(struct survey *survey);

/* Return the text of value as a binary in arena, which is how functions take a filter. */
const struct term *survey_json_argument(struct arena *arena, const json_t *value);

/* Return whether the member has left its latest question unanswered, for whatever reason. */
bool survey_is_missing(const struct survey_member *member);
/* Return a new array with the names of those members. */
json_t *survey_missing(const struct survey *survey);
/* Print "NODE did not respond, so its WHAT are missing" to stderr. what is a plural noun. */
void survey_report_member(const struct survey *survey, const char *node, const char *what);
/* Print that for each member that is missing, and return their number. */
size_t survey_report_silent(const struct survey *survey, const char *what);

#endif
