#include "cmd/admin/recover.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/tables.h"
#include "cmd/admin/offline.h"
#include "erlang/net/blocking_client.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"
#include "replication/store/store.h"

/* The result of pinging the cluster's members. */
struct probe_result {
	unsigned voters;
	unsigned alive; /* voters that responded, plus this node if it is a voter */
	bool up[MEMBERS_MAX];
};

/* The lost writes may have revoked any of these. */
static bool withdraw_credentials(const struct cli *c, struct store *s, uint64_t index)
{
	size_t keys = 0;
	size_t logins = 0;
	size_t sessions = 0;

	if (!offline_suspend_keys(c, s, index, &keys))
		return false;
	if (!offline_discard_table(c, s, &logins_table, index, &logins) ||
	    !offline_discard_table(c, s, &browser_sessions_table, index, &sessions))
		return false;
	if (logins + sessions > 0)
		(void)printf(
		    "discards: logins of MCP clients (%zu) and users' browser sessions (%zu).\n"
		    "          Their users must sign in again.\n\n",
		    logins, sessions);
	return true;
}

/* Contact the other members over Erlang distribution, the same path that they use to reach each
 * other. Returns false after printing an error. */
static bool probe_members(struct cli *c, const struct recovery_info *r, struct probe_result *ret)
{
	struct dist_client *client = remote_open(c);
	AUTO_SURVEY survey = {.cli = c};

	/* If this host cannot connect at all, as without its certificate, all would seem lost. */
	if (client == NULL) {
		(void)offline_fail(c, "cannot probe the other members");
		return false;
	}
	dist_client_close(client);
	for (size_t i = 0; i < r->log.n_members; i++) {
		if (r->log.members[i].id != r->identity.raft_id)
			(void)survey_add(&survey, r->log.members[i].name);
	}
	survey_probe(&survey);
	*ret = (struct probe_result){0};
	for (size_t i = 0; i < r->log.n_members; i++) {
		const struct offline_member *m = &r->log.members[i];
		const bool self = m->id == r->identity.raft_id;

		ret->up[i] = !self && survey_add(&survey, m->name)->outcome != SURVEY_SILENT;
		ret->voters += m->voter;
		ret->alive += m->voter && (self || ret->up[i]);
	}
	return true;
}

/* A voter that restarts empty is added again as a standby, before its old entry is removed. */
static bool is_returning_voter(const struct offline_log_info *log, const struct offline_member *m)
{
	for (size_t i = 0; !m->voter && i < log->n_members; i++) {
		if (log->members[i].voter && strcmp(log->members[i].name, m->name) == 0)
			return true;
	}
	return false;
}

static void show_members(const struct recovery_info *r, const struct probe_result *s)
{
	AUTO_TEXT_TABLE table = {.indent = 2, .is_compact = true, .min_widths = {40, 8}};

	(void)printf("members:\n");
	for (size_t i = 0; i < r->log.n_members; i++) {
		const struct offline_member *m = &r->log.members[i];
		const char *state = "NOT RESPONDING: presumed lost";

		if (m->id == r->identity.raft_id)
			state = "this node";
		else if (is_returning_voter(&r->log, m))
			continue;
		else if (s->up[i])
			state = "responding: must rejoin after recovery";
		text_table_add_row(&table, m->name, m->voter ? "voter" : "standby", state);
	}
	text_table_print(&table);
	(void)printf("%u of %u voters are available, quorum is %u\n\n", s->alive, s->voters,
	             s->voters / 2 + 1);
}

static void show_log(const struct recovery_info *r, const struct store *s)
{
	(void)printf("node      %s\ncluster   %016" PRIx64 "\n", r->name, r->identity.cluster_id);
	offline_show_last_entry(&r->log);
	(void)printf("state     %zu sessions and call journals, digest %016" PRIx64 "\n\n",
	             store_session_count(s), store_digest(s));
}

static void show_consequences(const struct recovery_info *r)
{
	(void)printf("kept:     all entries on this node, up to index %" PRIu64
	             ", committed or not\n"
	             "lost:     any later entries that only the lost members stored. Their number\n"
	             "          is unknown. If another survivor has a higher term, or the same\n"
	             "          term and a higher index, recover there instead\n"
	             "          (`cluster recover` on it shows both)\n"
	             "result:   this node becomes a new single-node cluster. Old members that\n"
	             "          return are rejected (split-brain alarm) until they are reset: see\n"
	             "          `cluster resolve`\n\n",
	             r->log.last_index);
	offline_warn_about_revocations("in the lost entries");
}

/* Return why recovery is unnecessary or impossible on this node, or NULL if it can proceed. */
static const char *rejection_reason(const struct recovery_info *r, const struct probe_result *s)
{
	if (s->voters == 1 && s->alive == 1)
		return "recovery is not needed: this node is the only voter. Start it";
	if (s->alive > s->voters / 2)
		return "cannot recover while a majority of the voters is available. If the members "
		       "that respond have lost their data, stop them and repeat this command. "
		       "Otherwise recovery is not needed: start this node, then replace any lost "
		       "member with `cluster replace`";
	if (r->name[0] == '\0')
		return "this node is not a member according to its Raft log: run `cluster recover` "
		       "on a member";
	return NULL;
}

static int bootstrap_recovered(const struct cli *c, const struct recovery_info *r, struct store *s)
{
	const char *data_dir = c->config.values.data_dir;
	/* Suspending the keys has used the index after the log's. */
	const uint64_t index =
	    (store_index(s) > r->log.last_index ? store_index(s) : r->log.last_index) + 1;
	const struct recovery_plan plan = {
	    .name = r->name,
	    .promise_max_ms = r->identity.promise_max_ms,
	    .term = r->log.term + 1,
	    .index = index,
	    .origin = ORIGIN_RECOVERY,
	    .parent_id = r->identity.cluster_id,
	    .parent_index = r->log.last_index,
	};
	char error[OFFLINE_ERRMSG_MAX] = "";
	char old_log_dir[ARCHIVE_NAME_MAX];
	struct identity id;

	if (recovery_bootstrap(data_dir, s, &plan, &id, old_log_dir, error) != ST_OK)
		return offline_fail(c, error);
	offline_note_change(c, "recover", &plan);
	(void)printf(
	    "recovered: cluster %016" PRIx64 " begins at index %" PRIu64 " of cluster %016" PRIx64
	    ".\n"
	    "The old log is kept in %s/%s.\n"
	    "Start this node; it will serve alone. Then start the other members with empty\n"
	    "data directories, and they rejoin (for one with data, see `cluster resolve`).\n"
	    "ERLMCP_QUORUM_SIZE is ignored until the cluster has that many voters again.\n",
	    id.cluster_id, plan.parent_index, plan.parent_id, data_dir, old_log_dir);
	offline_print_how_to_start(c);
	return CLI_OK;
}

static int run_recovery(struct cli *c, struct store *s, bool confirmed)
{
	const char *rejection;
	char error[OFFLINE_ERRMSG_MAX] = "";
	struct probe_result probe;
	struct recovery_info r;

	if (recovery_inspect(c->config.values.data_dir, s, &r, error) != ST_OK)
		return offline_fail(c, error);
	if (!probe_members(c, &r, &probe))
		return CLI_FAILED;
	show_log(&r, s);
	show_members(&r, &probe);
	(void)fflush(stdout);
	rejection = rejection_reason(&r, &probe);
	if (rejection != NULL)
		return offline_fail(c, rejection);
	show_consequences(&r);
	if (!withdraw_credentials(c, s, r.log.last_index + 1))
		return CLI_FAILED;
	if (confirmed)
		return bootstrap_recovered(c, &r, s);
	(void)printf(
	    "Nothing was changed. Make sure that the unresponsive members are permanently\n"
	    "stopped, then run this command again with --yes.\n");
	return CLI_OK;
}

int recover_command(struct cli *c)
{
	const bool confirmed = cli_flag_is_set(c, "--yes");
	struct store *s = NULL;
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);
	int fd;

	if (code != CLI_OK)
		return code;
	code = CLI_FAILED;
	fd = offline_lock(c, c->config.values.data_dir);
	if (fd >= 0)
		code = offline_finish_interrupted(c, confirmed);
	if (code < 0 && store_new(&s) == ST_OK)
		code = run_recovery(c, s, confirmed);
	if (code < 0)
		code = offline_fail(c, "out of memory");
	store_free(s);
	if (fd >= 0)
		(void)close(fd);
	return code;
}
