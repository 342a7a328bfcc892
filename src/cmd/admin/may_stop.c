#include "cmd/admin/may_stop.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/cli.h"
#include "cli/format.h"
#include "cli/remote.h"
#include "control/server.h"

enum {
	ASK_MS = 5000,
	LATE_MS = 100,     /* several heartbeats; a longer gap suggests a failing member */
	AGAIN_MS = 100,    /* while a member's heartbeat is late */
	AGAIN_MAX = 20,    /* enough for that member to respond or time out */
	WAIT_MS = 1000,    /* polling interval of --wait */
	WAIT_MAX_S = 3600, /* a hook that waits longer is stuck */
	WHY_MAX = 4096,
	TEXT_MAX = 8192, /* the reason after line wrapping */
};

/* --- Evaluation ------------------------------------------------------------------------------ */

/* Return true if the member is serving and lags by no more than it can apply quickly. */
static bool keeps_up(const json_t *m)
{
	enum { LAG_MAX = 256 };
	const char *state = page_text(m, "state");

	return (strcmp(state, "serving") == 0 || strcmp(state, "degraded") == 0) &&
	       page_integer(m, "lag") <= LAG_MAX;
}

/* Return true if the member reports a stalled disk or a missing data directory. It detects this
 * several seconds before its peers do. */
static bool has_no_disk(const json_t *m)
{
	const json_t *alarm;
	size_t i;

	json_array_foreach (json_object_get(json_object_get(m, "said"), "alarms"), i, alarm) {
		const char *word = page_text(alarm, "word");

		if (strcmp(word, "disk_hangs") == 0 || strcmp(word, "data_directory_gone") == 0)
			return true;
	}
	return false;
}

/* Return why a voter cannot be counted toward the quorum, or NULL if it is healthy. */
static const char *failing(const json_t *m)
{
	if (!page_truth(m, "heard") && !page_truth(m, "self"))
		return "is not heard";
	if (!page_truth(m, "hears_us"))
		return "does not hear this node";
	if (page_truth(json_object_get(m, "said"), "stopping"))
		return "is stopping";
	if (json_is_false(json_object_get(m, "storing")) || has_no_disk(m))
		return "stores nothing";
	return keeps_up(m) ? NULL : "is not in step yet";
}

static bool is_late(const json_t *m)
{
	return json_number_value(json_object_get(m, "last_contact_ms")) > LATE_MS;
}

/* The voters that would remain after the node is stopped. */
struct rest {
	long long voters; /* total in the cluster */
	const json_t *sound[MEMBERS_MAX];
	size_t n;            /* entries in healthy[] */
	const char *unknown; /* a member that reaches a voter this node cannot, or NULL */
	bool late;           /* a healthy voter's heartbeat is late */
};

/* Return the name of a member that receives m's heartbeats, or NULL if there is none. */
static const char *heard_at(const json_t *status, const json_t *m)
{
	const json_t *e;
	size_t i;

	json_array_foreach (json_object_get(status, "edges"), i, e) {
		if (strcmp(page_text(e, "from"), page_text(m, "name")) == 0 && page_truth(e, "up"))
			return page_text(e, "to");
	}
	return NULL;
}

static void find_rest(const json_t *status, const char *node, struct rest *ret, struct buf *trouble)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		const char *why = failing(m);

		if (!page_truth(m, "voter"))
			continue;
		ret->voters++;
		if (strcmp(page_text(m, "name"), node) == 0)
			continue;
		if (why != NULL)
			buf_printf(trouble, "; %s %s", page_text(m, "name"), why);
		if (why != NULL && !page_truth(m, "heard") && heard_at(status, m) != NULL)
			ret->unknown = heard_at(status, m);
		if (why == NULL && ret->n < MEMBERS_MAX)
			ret->sound[ret->n++] = m;
		ret->late |= why == NULL && is_late(m);
	}
}

/* Return true if connectivity between a and b is down in either direction. */
static bool is_cut(const json_t *status, const json_t *a, const json_t *b)
{
	const char *const names[] = {page_text(a, "name"), page_text(b, "name")};
	const json_t *e;
	size_t i;

	json_array_foreach (json_object_get(status, "edges"), i, e) {
		const char *from = page_text(e, "from");
		const char *to = page_text(e, "to");

		if (json_is_false(json_object_get(e, "up")) &&
		    ((strcmp(from, names[0]) == 0 && strcmp(to, names[1]) == 0) ||
		     (strcmp(from, names[1]) == 0 && strcmp(to, names[0]) == 0)))
			return true;
	}
	return false;
}

/* Return the number of healthy voters that the best connected one could lead, including itself.
 * Broken links are appended to problems. */
static long long count_together(const json_t *status, const struct rest *rest, struct buf *trouble)
{
	long long most = 0;

	for (size_t i = 0; i < rest->n; i++) {
		long long together = 1;

		for (size_t j = 0; j < rest->n; j++) {
			const bool cut = i != j && is_cut(status, rest->sound[i], rest->sound[j]);

			together += i != j && !cut;
			if (cut && i < j)
				buf_printf(trouble, "; %s and %s do not hear each other",
				           page_text(rest->sound[i], "name"),
				           page_text(rest->sound[j], "name"));
		}
		most = together > most ? together : most;
	}
	return most;
}

static const json_t *find_member(const json_t *status, const char *node)
{
	const json_t *m;
	size_t i;

	json_array_foreach (json_object_get(status, "members"), i, m) {
		if (strcmp(page_text(m, "name"), node) == 0)
			return m;
	}
	return NULL;
}

/* Return the number of voters required both to serve and to commit writes. */
static long long needed(const json_t *status, long long voters)
{
	const long long serve = page_integer(status, "needed");

	return serve > voters / 2 + 1 ? serve : voters / 2 + 1;
}

static enum may_stop_verdict judge_rest(const struct rest *rest, long long together, long long need)
{
	if (together < need)
		return together == rest->voters - 1 ? MAY_STOP_NEVER : MAY_STOP_NO;
	return rest->late ? MAY_STOP_SOON : MAY_STOP_YES;
}

enum may_stop_verdict may_stop_judge(const json_t *status, const char *node, struct buf *why)
{
	const json_t *m = find_member(status, node);
	enum may_stop_verdict verdict = MAY_STOP_NO;
	struct rest rest = {0};
	struct buf trouble;
	long long together;
	long long need;

	if (m == NULL || !page_truth(m, "voter")) {
		buf_printf(why, "%s has no vote: the cluster does not need it", node);
		return MAY_STOP_YES;
	}
	buf_init(&trouble, WHY_MAX);
	find_rest(status, node, &rest, &trouble);
	together = count_together(status, &rest, &trouble);
	need = needed(status, rest.voters);
	if (!page_truth(status, "serving")) {
		buf_printf(why,
		           "this node does not serve now, and cannot tell; ask another one: %s",
		           page_text(status, "why"));
	} else if (page_text(status, "change")[0] != '\0') {
		buf_printf(why, "the members are being changed: %s", page_text(status, "change"));
	} else if (together < need && rest.unknown != NULL) {
		buf_printf(why, "this node cannot tell%s here, but at %s: ask there",
		           buf_text(&trouble), rest.unknown);
	} else {
		verdict = judge_rest(&rest, together, need);
		buf_printf(why, "without %s %lld of %lld voters would serve, %lld %s needed%s",
		           node, together, rest.voters, need, need == 1 ? "is" : "are",
		           buf_text(&trouble) == NULL ? "" : buf_text(&trouble));
	}
	buf_close(&trouble);
	return verdict;
}

/* --- Querying the node ----------------------------------------------------------------------- */

static void pause_ms(long ms)
{
	const struct timespec span = {ms / 1000, (ms % 1000) * 1000000L};

	(void)nanosleep(&span, NULL);
}

static int ask(struct cli *c, const char *node, enum may_stop_verdict *ret, struct buf *why)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, ASK_MS};
	struct control_answer a;
	json_t *status;

	if (cli_ask(c, &request, &a) != CLI_OK)
		return CLI_DOWN;
	status = json_loadb((const char *)a.out.base, a.out.len, 0, NULL);
	buf_reset(why);
	if (json_is_object(status))
		*ret = may_stop_judge(status, node, why);
	else
		(void)fprintf(stderr, "%s: the node's answer is not a status\n", c->program);
	buf_close(&a.out);
	buf_close(&a.err);
	json_decref(status);
	return buf_text(why) == NULL || why->len == 0 ? CLI_DOWN : CLI_OK;
}

/* Evaluate the status, retrying for a limited time while a voter's heartbeat is late. */
static int ask_surely(struct cli *c, const char *node, enum may_stop_verdict *ret, struct buf *why)
{
	int code = ask(c, node, ret, why);

	for (int i = 0; i < AGAIN_MAX && code == CLI_OK && *ret == MAY_STOP_SOON; i++) {
		pause_ms(AGAIN_MS);
		code = ask(c, node, ret, why);
	}
	return code;
}

static void print(bool yes, const char *why)
{
	struct buf b;
	const struct page p = {NULL, &b, false};

	buf_init(&b, TEXT_MAX);
	buf_printf(&b, yes ? "yes:" : "no: ");
	page_sentence(&p, why, 4, 1);
	(void)fwrite(b.base, 1, b.len, stdout);
	buf_close(&b);
}

static int answer(struct cli *c, const char *node, long wait_s)
{
	const time_t until = time(NULL) + wait_s;
	enum may_stop_verdict verdict = MAY_STOP_NO;
	struct buf why;
	int code;

	buf_init(&why, WHY_MAX);
	code = ask_surely(c, node, &verdict, &why);
	while (code == CLI_OK && verdict != MAY_STOP_YES && verdict != MAY_STOP_NEVER &&
	       time(NULL) < until) {
		pause_ms(WAIT_MS);
		code = ask_surely(c, node, &verdict, &why);
	}
	if (code == CLI_OK) {
		print(verdict == MAY_STOP_YES, buf_text(&why));
		code = verdict == MAY_STOP_YES ? CLI_OK : CLI_FAILED;
	}
	buf_close(&why);
	return code;
}

int may_stop(struct cli *c, int argc, char **argv)
{
	const char *word = NULL;
	char node[NODE_NAME_MAX];
	long wait_s = 0;
	char *end = NULL;
	int code;

	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], "--wait") != 0) {
			word = argv[i];
			continue;
		}
		wait_s = i + 1 < argc ? strtol(argv[++i], &end, 10) : -1;
		if (wait_s < 0 || wait_s > WAIT_MAX_S || end == NULL || *end != '\0') {
			(void)fprintf(stderr, "%s: --wait needs seconds, at most %d\n", c->program,
			              WAIT_MAX_S);
			return CLI_USAGE;
		}
	}
	code = cli_load(c, CLI_ASK);
	remote_name(c, word == NULL ? c->config.values.node_name : word, node, sizeof node);
	if (code == CLI_OK)
		code = answer(c, node, wait_s);
	config_close(&c->config);
	return code;
}
