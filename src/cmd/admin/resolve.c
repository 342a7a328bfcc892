#include "cmd/admin/resolve.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "node/cli/survey.h"
#include "replication/cluster/identity.h"
#include "replication/store/store.h"

enum {
	RPC_TIMEOUT_MS = 10000,
	KEYS_TIMEOUT_MS = 60000,
	SHOWN_MAX = 10,            /* IDs listed per kind of difference */
	PAGE_MEMORY_MAX = 8 << 20, /* arena limit for one reply */
	HEX_TEXT_SIZE = 17,
};

enum difference_kind { ONLY_THIS, ONLY_THAT, DIFFERS, DIFFERENCE_KINDS };

/* One of the two clusters being compared. */
struct compared_cluster {
	const char *label; /* "THIS" or "THAT" */
	const char *node;  /* the member to query */
	char cluster[HEX_TEXT_SIZE];
	char digest[HEX_TEXT_SIZE];
	int64_t index;
	int64_t sessions;
	size_t n_members;
	char members[MEMBERS_MAX][NODE_NAME_MAX];
	/* The page of its sessions that is being compared. */
	struct arena arena;
	const struct term *remaining;      /* list of {Id, Digest} not compared yet */
	char last_id[SESSION_ID_STR_SIZE]; /* last ID consumed, or "" at the start */
	bool exhausted;                    /* there are no more pages */
};

/* Sessions that exist in only one cluster, or whose content differs. */
struct difference {
	uint64_t n;
	char ids[SHOWN_MAX][SESSION_ID_STR_SIZE];
};

struct resolve {
	struct cli *cli;
	struct dist_client *client;
	struct compared_cluster clusters[2];
	struct difference differences[DIFFERENCE_KINDS];
};

/* Call erlmcp_recovery:function(args...) on node. Returns Value for {ok, Value}, or the atom ok. On
 * failure, prints an error and returns NULL. */
static const struct term *recovery_rpc(struct resolve *r, const char *node, const char *function,
                                       const struct term *args, struct arena *arena)
{
	const struct dist_client_call call = {node, "erlmcp_recovery", function, args,
	                                      RPC_TIMEOUT_MS};
	const struct term *reply = NULL;

	if (dist_client_rpc(r->client, &call, arena, &reply) != ST_OK) {
		(void)fprintf(stderr, "%s: %s is not responding\n", r->cli->program, node);
		return NULL;
	}
	if (term_is_atom(reply, "ok"))
		return reply;
	if (term_type(reply) == TERM_TUPLE && term_tuple_size(reply) == 2 &&
	    term_is_atom(term_element(reply, 0), "ok"))
		return term_element(reply, 1);
	(void)fprintf(stderr, "%s: %s rejected the request\n", r->cli->program, node);
	return NULL;
}

static bool copy_text(const struct term *t, char *ret, size_t cap)
{
	size_t len;

	return term_text(t, ret, cap, &len) == ST_OK;
}

static bool fetch_summary(struct resolve *r, struct compared_cluster *s)
{
	AUTO_ARENA arena = arena_with_limit(PAGE_MEMORY_MAX);
	bool ok = false;
	const struct term *reply = recovery_rpc(r, s->node, "summary", term_nil(&arena), &arena);

	if (reply != NULL && term_type(reply) == TERM_TUPLE && term_tuple_size(reply) == 5) {
		const struct term *rest = term_element(reply, 4);

		s->index = term_int_value(term_element(reply, 1));
		s->sessions = term_int_value(term_element(reply, 2));
		ok = copy_text(term_element(reply, 0), s->cluster, sizeof s->cluster) &&
		     copy_text(term_element(reply, 3), s->digest, sizeof s->digest);
		for (; term_length(rest) > 0 && s->n_members < MEMBERS_MAX; rest = term_tail(rest))
			ok = ok &&
			     copy_text(term_head(rest), s->members[s->n_members++], NODE_NAME_MAX);
	}
	return ok;
}

/* --- Comparison ------------------------------------------------------------------------------ */

/* Fetch the next page if the current one is used up. Returns false if the call fails. */
static bool fetch_page(struct resolve *r, struct compared_cluster *s)
{
	const struct term *args[2];
	const struct term *reply;

	if (s->exhausted || (s->remaining != NULL && term_length(s->remaining) > 0))
		return true;
	arena_close(&s->arena);
	arena_init(&s->arena, PAGE_MEMORY_MAX);
	args[0] = term_atom(&s->arena, "sessions");
	args[1] = s->last_id[0] == '\0' ? term_atom(&s->arena, "first")
	                                : term_binary(&s->arena, s->last_id, strlen(s->last_id));
	reply = recovery_rpc(r, s->node, "contents", term_list(&s->arena, args, 2), &s->arena);
	if (reply == NULL)
		return false;
	s->remaining = reply;
	s->exhausted = term_length(reply) <= 0;
	return true;
}

/* Read the ID and digest of the next object without consuming it. IDs are ordered bytewise. Returns
 * false at the end of the list or if the entry is malformed. */
static bool peek_entry(const struct compared_cluster *s, char ret_id[SESSION_ID_STR_SIZE],
                       char ret_digest[HEX_TEXT_SIZE])
{
	const struct term *pair;

	if (s->exhausted)
		return false;
	pair = term_head(s->remaining);
	return term_type(pair) == TERM_TUPLE && term_tuple_size(pair) == 2 &&
	       copy_text(term_element(pair, 0), ret_id, SESSION_ID_STR_SIZE) &&
	       copy_text(term_element(pair, 1), ret_digest, HEX_TEXT_SIZE);
}

static void consume_entry(struct compared_cluster *s, const char *id)
{
	memcpy(s->last_id, id, SESSION_ID_STR_SIZE);
	s->remaining = term_tail(s->remaining);
}

static void add_difference(struct difference *d, const char *id)
{
	if (d->n < SHOWN_MAX)
		memcpy(d->ids[d->n], id, SESSION_ID_STR_SIZE);
	d->n++;
}

/* Compare the objects of one kind by merging the two lists, which are sorted by ID. */
static bool compare_clusters(struct resolve *r)
{
	struct difference *differences = r->differences;
	struct compared_cluster *a = &r->clusters[0];
	struct compared_cluster *b = &r->clusters[1];
	char id[2][SESSION_ID_STR_SIZE];
	char digest[2][HEX_TEXT_SIZE];

	for (;;) {
		bool have[2];
		int order;

		if (!fetch_page(r, a) || !fetch_page(r, b))
			return false;
		have[0] = peek_entry(a, id[0], digest[0]);
		have[1] = peek_entry(b, id[1], digest[1]);
		if (!have[0] && !have[1])
			return a->exhausted && b->exhausted;
		if (have[0] && have[1])
			order = strcmp(id[0], id[1]);
		else
			order = have[0] ? -1 : 1;
		if (order < 0)
			add_difference(&differences[ONLY_THIS], id[0]);
		else if (order > 0)
			add_difference(&differences[ONLY_THAT], id[1]);
		else if (strcmp(digest[0], digest[1]) != 0)
			add_difference(&differences[DIFFERS], id[0]);
		if (order <= 0)
			consume_entry(a, id[0]);
		if (order >= 0)
			consume_entry(b, id[1]);
	}
}

static void show_differences(const struct resolve *r)
{
	static const char *const labels[DIFFERENCE_KINDS] = {"only in THIS", "only in THAT",
	                                                     "that differ"};

	for (size_t i = 0; i < DIFFERENCE_KINDS; i++) {
		const struct difference *d = &r->differences[i];
		char heading[32];

		(void)snprintf(heading, sizeof heading, "sessions %s", labels[i]);
		(void)printf("%-22s %" PRIu64 "\n", heading, d->n);
		for (uint64_t k = 0; k < d->n && k < SHOWN_MAX; k++)
			(void)printf("        %s\n", d->ids[k]);
		if (d->n > SHOWN_MAX)
			(void)printf("        and %" PRIu64 " more\n", d->n - SHOWN_MAX);
	}
}

static void show_comparison(const struct resolve *r)
{
	for (size_t i = 0; i < 2; i++) {
		const struct compared_cluster *s = &r->clusters[i];

		(void)printf("%s  cluster %s, queried through %s:\n"
		             "      index %" PRId64 ", %" PRId64
		             " sessions and call journals, digest %s\n",
		             s->label, s->cluster, s->node, s->index, s->sessions, s->digest);
		for (size_t k = 0; k < s->n_members; k++)
			(void)printf("        %s\n", s->members[k]);
	}
	show_differences(r);
	(void)fflush(stdout);
}

/* --- API keys -------------------------------------------------------------------------------- */

/* Return the new array of a cluster's keys, or NULL if it has no quorum to list them. */
static json_t *fetch_keys(struct resolve *r, const struct compared_cluster *s)
{
	const struct remote_call call = {s->node, "erlmcp_auth",  "list_keys", NULL,
	                                 0,       KEYS_TIMEOUT_MS};
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	return remote_call_text(r->client, &call, &text) == ST_OK ? json_parse(buf_view(&text))
	                                                          : NULL;
}

/* Append to ret the IDs of the keys that are active in both clusters, and return the number of the
 * kept one's other active keys. theirs is NULL if the discarded cluster cannot vouch for any. */
static size_t compare_keys(const json_t *theirs, const json_t *ours, struct buf *ret)
{
	json_auto_t *active = json_object();
	const json_t *key;
	size_t n_doubtful = 0;
	size_t i;

	json_array_foreach (theirs, i, key) {
		if (!json_get_bool(key, "suspended"))
			(void)json_object_set_new(active, json_get_str(key, "id"), json_true());
	}
	json_array_foreach (ours, i, key) {
		const char *id = json_get_str(key, "id");

		if (json_get_bool(key, "suspended"))
			continue;
		if (json_object_get(active, id) != NULL)
			buf_printf(ret, "%s,", id);
		else
			n_doubtful++;
	}
	return n_doubtful;
}

/* Returns false after printing an error. */
static bool suspend_keys(struct resolve *r, const struct compared_cluster *kept,
                         const struct buf *except)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *argument = term_binary(&arena, except->base, except->len);
	const struct remote_call call = {kept->node, "erlmcp_auth",  "suspend_keys", &argument,
	                                 1,          KEYS_TIMEOUT_MS};
	AUTO_BUF reply = buf_with_limit(SIZE_MAX);

	if (buf_status(except) == ST_OK && !arena.failed &&
	    remote_call_text(r->client, &call, &reply) == ST_OK)
		return true;
	(void)fprintf(stderr,
	              "%s: %s did not suspend the keys, so no cluster was discarded: check that it "
	              "serves and runs this release, and repeat the command\n",
	              r->cli->program, kept->node);
	return false;
}

/* Say what the discarded cluster may have withdrawn, and if confirmed, withdraw the credentials
 * among that. Returns false after printing an error. */
static bool handle_withdrawals(struct resolve *r, const struct compared_cluster *discarded,
                               const struct compared_cluster *kept, bool confirmed)
{
	AUTO_BUF except = buf_with_limit(SIZE_MAX);
	json_auto_t *theirs = fetch_keys(r, discarded);
	json_auto_t *ours = fetch_keys(r, kept);
	const size_t n_keys = compare_keys(theirs, ours, &except);

	(void)printf(
	    "\nwarning: users blocked and permissions withdrawn only in %s stay valid in the "
	    "kept cluster:\ncompare `erlmcp-admin user list` and `erlmcp-admin show --no-base` "
	    "on both.\n",
	    discarded->label);
	if (ours == NULL) {
		(void)fprintf(
		    stderr,
		    "%s: %s is not responding with a quorum, so its cluster cannot be kept "
		    "yet: start its other members, and repeat the command\n",
		    r->cli->program, kept->node);
		return !confirmed;
	}
	(void)printf("\nends:     all logins and browser sessions, which %s may have revoked.\n",
	             discarded->label);
	if (n_keys > 0)
		(void)printf(
		    "suspends: the API keys that %s may have revoked (%zu). On the kept\n"
		    "          cluster, make them work again with `erlmcp-admin key reinstate`\n"
		    "          and add --except ID,USER,... to leave out those that it has.\n",
		    discarded->label, n_keys);
	return !confirmed || suspend_keys(r, kept, &except);
}

/* --- Discarding a cluster -------------------------------------------------------------------- */

static bool is_member(const struct compared_cluster *s, const char *name)
{
	for (size_t i = 0; i < s->n_members; i++) {
		if (strcmp(s->members[i], name) == 0)
			return true;
	}
	return false;
}

/* Returns false after printing an error. */
static bool discard_member(struct resolve *r, const struct compared_cluster *discarded,
                           const struct survey_member *member)
{
	AUTO_ARENA arena = arena_with_limit(PAGE_MEMORY_MAX);
	const struct term *id = term_binary(&arena, discarded->cluster, strlen(discarded->cluster));

	if (member->outcome == SURVEY_SILENT) {
		(void)fprintf(stderr, "%s: %s is not responding\n", r->cli->program, member->name);
		return false;
	}
	if (recovery_rpc(r, member->name, "give_up", term_list(&arena, &id, 1), &arena) == NULL)
		return false;
	(void)printf("%s is moving its data aside; next, run on the kept cluster:\n"
	             "      erlmcp-admin cluster join %s\n",
	             member->name, member->name);
	return true;
}

/* Instruct each member of the discarded cluster to move its data aside, except those that have
 * already joined the kept one. The operator must repeat the command for members that do not
 * respond. */
static int discard_cluster(struct resolve *r, const struct compared_cluster *discarded,
                           const struct compared_cluster *kept)
{
	AUTO_SURVEY survey = {.cli = r->cli};
	int code = CLI_OK;

	for (size_t i = 0; i < discarded->n_members; i++) {
		if (!is_member(kept, discarded->members[i]))
			(void)survey_add(&survey, discarded->members[i]);
	}
	survey_probe(&survey);
	SURVEY_EACH (member, &survey) {
		if (!discard_member(r, discarded, member))
			code = CLI_FAILED;
	}
	if (code != CLI_OK)
		(void)fprintf(stderr,
		              "%s: members that did not respond still belong to cluster %s: repeat "
		              "this command for each of them once it is reachable\n",
		              r->cli->program, discarded->cluster);
	return code;
}

/* Return true if the clusters are distinct and have a common origin. Otherwise print an error. */
static bool is_resolvable(const struct resolve *r)
{
	const struct compared_cluster *a = &r->clusters[0];
	const struct compared_cluster *b = &r->clusters[1];

	if (strcmp(a->cluster, b->cluster) == 0) {
		(void)fprintf(
		    stderr,
		    "%s: %s and %s belong to the same cluster: there is nothing to resolve\n",
		    r->cli->program, a->node, b->node);
		return false;
	}
	if (identity_same_lineage(strtoull(a->cluster, NULL, 16), strtoull(b->cluster, NULL, 16)))
		return true;
	(void)fprintf(
	    stderr,
	    "%s: cluster %s of %s and cluster %s of %s are unrelated: neither was recovered or "
	    "restored from the other. Nothing was changed. If one lists a node of the other, "
	    "remove it with `erlmcp-admin cluster leave NAME` and from ERLMCP_SEED_NODES\n",
	    r->cli->program, a->cluster, a->node, b->cluster, b->node);
	return false;
}

static int resolve_split_brain(struct resolve *r, const char *keep, bool confirmed)
{
	const size_t kept = strcmp(keep, "THIS") == 0 ? 0 : 1;
	const struct compared_cluster *discarded = &r->clusters[1 - kept];

	if (!fetch_summary(r, &r->clusters[0]) || !fetch_summary(r, &r->clusters[1]) ||
	    !is_resolvable(r) || !compare_clusters(r))
		return CLI_FAILED;
	show_comparison(r);
	if (!handle_withdrawals(r, discarded, &r->clusters[kept], confirmed))
		return CLI_FAILED;
	if (confirmed)
		return discard_cluster(r, discarded, &r->clusters[kept]);
	(void)printf(
	    "\n"
	    "Nothing was changed. With --yes the members of %s (cluster %s)\n"
	    "move their data aside and wait to join the other cluster. Data that only they\n"
	    "hold will no longer be served; back it up first if you need it.\n",
	    discarded->label, discarded->cluster);
	return CLI_OK;
}

static int open_and_resolve(struct cli *c, const char *node, const char *keep, bool confirmed)
{
	struct resolve r = {.cli = c};
	const struct node_config *v = &c->config.values;
	const char *at = strchr(v->node_name, '@');
	char name[NODE_NAME_MAX + 32];
	char error[512] = "";
	int code;

	(void)snprintf(name, sizeof name, "resolve%ld%s", (long)getpid(), at);
	r.clusters[0] = (struct compared_cluster){.label = "THIS", .node = v->node_name};
	r.clusters[1] = (struct compared_cluster){.label = "THAT", .node = node};
	arena_init(&r.clusters[0].arena, PAGE_MEMORY_MAX);
	arena_init(&r.clusters[1].arena, PAGE_MEMORY_MAX);
	if (remote_open_named(v, name, &r.client, error, sizeof error) != ST_OK) {
		(void)fprintf(stderr, "%s: %s\n", c->program, error);
		return CLI_FAILED;
	}
	code = resolve_split_brain(&r, keep, confirmed);
	dist_client_close(r.client);
	arena_close(&r.clusters[0].arena);
	arena_close(&r.clusters[1].arena);
	return code;
}

int resolve_command(struct cli *c)
{
	const bool confirmed = cli_flag_is_set(c, "--yes");
	const char *keep = cli_flag_value(c, "--keep");
	const char *node = c->args[0];
	int code;

	if (cli_flag_count(c, "--keep") != 1 || strchr(node, '@') == NULL ||
	    (strcmp(keep, "THIS") != 0 && strcmp(keep, "THAT") != 0)) {
		(void)fprintf(
		    stderr,
		    "usage: %s cluster resolve NODE --keep THIS|THAT [--yes]\n  NODE is a "
		    "member of the other cluster\n",
		    c->program);
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = open_and_resolve(c, node, keep, confirmed);
	return code;
}
