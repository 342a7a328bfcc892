#include "cmd/admin/restore.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/authorization_server/login.h"
#include "auth/identity/tables.h"
#include "auth/upstream_oauth/grant.h"
#include "cmd/admin/backup.h"
#include "cmd/admin/offline.h"
#include "cmd/admin/pack_restore.h"
#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "gateway/revision/edits.h"
#include "gateway/revision/store.h"
#include "lib/base/arena.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/backup_check.h"
#include "node/cli/cli.h"
#include "node/cli/remote.h"
#include "node/cli/service.h"
#include "node/cli/survey.h"
#include "replication/cluster/quorum.h"
#include "replication/store/archive.h"
#include "replication/store/store.h"
#include "replication/table/discard.h"
#include "replication/table/list.h"

enum { PROBE_TIMEOUT_MS = 5000, SUMMARY_BYTES_MAX = 1 << 20, CLUSTER_ID_SIZE = 17 };

/* Since the backup, these may have been revoked, and their refresh tokens have been replaced. The
 * store is only in memory. Returns false after printing an error. */
static bool discard_sign_ins(const struct cli *c, struct store *s)
{
	static const struct table *const tables[] = {&logins_table, &browser_sessions_table,
	                                             &grants_table};
	const uint64_t index = store_index(s) + 1;
	size_t rows[ARRAY_LEN(tables)];

	for (size_t i = 0; i < ARRAY_LEN(tables); i++) {
		if (!offline_discard_table(c, s, tables[i], index, &rows[i]))
			return false;
	}
	(void)printf(
	    "discards: logins of MCP clients (%zu), users' browser sessions (%zu) and grants\n"
	    "          for upstreams (%zu). Their users must sign in and connect again.\n\n",
	    rows[0], rows[1], rows[2]);
	return true;
}

/* No disk is then on record until its node starts, so packs can take the place of the lost ones. */
static bool forget_disks(const struct cli *c, struct store *s)
{
	size_t n_rows;

	return offline_discard_table(c, s, &home_members_table, store_index(s) + 1, &n_rows);
}

static bool close_to_clients(const struct cli *c, struct store *s)
{
	const enum status st =
	    table_insert(s, &restored_table, store_index(s) + 1, RESTORED_KEY, text_view(""));

	if (st != ST_OK)
		(void)fprintf(stderr, "%s: cannot close the cluster to clients: %s\n", c->program,
		              status_text(st));
	return st == ST_OK;
}

static void print_next_steps(const struct node_config *v)
{
	if (v->n_expected == 1 || v->quorum_size == 1)
		(void)printf("Start this node; it will serve alone.\n");
	else
		(void)printf("Start this node, and the other seeds with empty data directories. "
		             "The cluster\n"
		             "serves once %u of its %zu seeds have joined, or alone with "
		             "ERLMCP_QUORUM_SIZE=1.\n",
		             quorum_needed(1, v->n_expected), v->n_expected);
	(void)printf(
	    "Clients get 503 until you have repeated later blocks and rules, and then run\n"
	    "`erlmcp-admin key reinstate`.\n");
}

static int bootstrap_restored(const struct cli *c, const struct archive_header *header,
                              struct store *s)
{
	const struct node_config *v = &c->config.values;
	const struct recovery_plan plan = {
	    .name = v->node_name,
	    .promise_max_ms = header->promise_max_ms,
	    .term = 1,
	    .index = store_index(s) + 1,
	    .origin = ORIGIN_RESTORE,
	    .parent_id = header->cluster_id,
	    .parent_index = header->index,
	};
	char error[OFFLINE_ERRMSG_MAX] = "";
	char old_log_dir[ARCHIVE_NAME_MAX];
	struct identity id;

	if (recovery_bootstrap(v->data_dir, s, &plan, &id, old_log_dir, error) != ST_OK)
		return offline_fail(c, error);
	offline_note_change(c, "restore", &plan);
	if (!file_edits_note_restore(v->data_dir, header->created_ms))
		(void)fprintf(stderr,
		              "%s: warning: cannot write to %s, so the node may take its servers "
		              "and rules for edits\n",
		              c->program, v->data_dir);
	(void)printf("restored: %s now forms cluster %016" PRIx64 ".\n", v->node_name,
	             id.cluster_id);
	print_next_steps(v);
	offline_print_how_to_start(c);
	return CLI_OK;
}

/* Return true if the data directory has no Raft log or identity, which a restore must never
 * overwrite. Otherwise print an error. */
static bool check_data_dir_empty(const struct cli *c)
{
	static const char *const parts[] = {"raft", "identity"};
	const char *data_dir = c->config.values.data_dir;
	const char *fix = "Move everything out of it except homes, which has users' files";
	char path[CONFIG_PATH_MAX + 16];
	struct stat info;

	/* The service's user could not create the directory again. */
	if (service_is_addressed(c))
		fix =
		    "Move everything but homes out of it, and keep the directory itself. Also "
		    "stop the other members and empty theirs, or they continue as the old cluster";
	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		(void)snprintf(path, sizeof path, "%s/%s", data_dir, parts[i]);
		if (stat(path, &info) != 0)
			continue;
		(void)fprintf(stderr,
		              "%s: %s already exists: restore requires an empty data directory. "
		              "%s\n",
		              c->program, path, fix);
		return false;
	}
	return true;
}

/* Ask a node for the ID of its cluster, which is all zeros if it has none. Returns false if it does
 * not respond. */
static bool fetch_cluster_id(const struct cli *c, const char *node, char ret[CLUSTER_ID_SIZE])
{
	AUTO_ARENA arena = arena_with_limit(SUMMARY_BYTES_MAX);
	const struct dist_client_call call = {node, "erlmcp_recovery", "summary", term_nil(&arena),
	                                      PROBE_TIMEOUT_MS};
	struct dist_client *client = remote_open_for(c, node);
	const struct term *reply = NULL;
	const bool responded =
	    client != NULL && dist_client_rpc(client, &call, &arena, &reply) == ST_OK;
	size_t len;

	dist_client_close(client);
	/* The reply is {ok, {Cluster, ...}}. */
	if (!responded || term_type(reply) != TERM_TUPLE || term_tuple_size(reply) != 2)
		return false;
	reply = term_element(reply, 1);
	return term_type(reply) == TERM_TUPLE && term_tuple_size(reply) > 0 &&
	       term_text(term_element(reply, 0), ret, CLUSTER_ID_SIZE, &len) == ST_OK;
}

/* Return true, after printing an error, if the node runs and has a cluster's data. */
static bool report_running_member(const struct cli *c, const struct survey_member *seed)
{
	const char *node = seed->name;
	char cluster[CLUSTER_ID_SIZE];

	if (seed->outcome == SURVEY_SILENT || !fetch_cluster_id(c, node, cluster)) {
		(void)printf("%s does not respond. Start it only with an empty data directory.\n",
		             node);
		return false;
	}
	if (cluster[strspn(cluster, "0")] == '\0')
		return false;
	(void)fprintf(
	    stderr,
	    "%s: cannot restore while %s runs as a member of cluster %s, which would "
	    "compete with the restored one. If its data is newer than the backup, see "
	    "doc/operations/recovery.md. Otherwise stop it, and empty its data directory\n",
	    c->program, node, cluster);
	return true;
}

/* Seeds that were all started empty have formed a cluster, and a majority of them would go on
 * serving it. From now on they cannot form one, because that needs this node to be empty too. A
 * member that returns later with its data is rejected, and raises the split-brain alarm. */
static bool check_no_other_cluster(struct cli *c)
{
	const struct node_config *v = &c->config.values;
	AUTO_SURVEY seeds = {.cli = c};
	bool found = false;

	for (size_t i = 0; i < v->n_expected; i++) {
		if (strcmp(v->expected[i], v->node_name) != 0)
			(void)survey_add(&seeds, v->expected[i]);
	}
	survey_probe(&seeds);
	SURVEY_EACH (seed, &seeds)
		found |= report_running_member(c, seed);
	return !found;
}

static void print_obstacle(const struct cli *c, const char *label, const char *problem,
                           const char *fix)
{
	AUTO_BUF line = buf_with_limit(SIZE_MAX);

	printable_text(&line, label);
	printable_text(&line, problem);
	buf_printf(&line, "%s", fix[0] == '\0' ? "" : "; ");
	printable_text(&line, fix);
	(void)fprintf(stderr, "%s: %s\n", c->program, buf_text(&line));
}

/* A missing key would leave the whole node unusable. What a server lacks costs only that server,
 * and can be installed later, so it must not delay the restore. */
static bool check_needs(const struct cli *c, const struct store *s, size_t *ret_warnings)
{
	AUTO_ERROR_LIST errors = {0};
	json_auto_t *needs = backup_check(&c->config.values, s, &errors);
	const json_t *need;
	size_t i;

	for (i = 0; i < errors.n; i++)
		print_obstacle(c, "", errors.items[i].message, errors.items[i].fix);
	json_array_foreach (needs, i, need) {
		const char *upstream = json_opt_str(need, "upstream");
		char label[256] = "warning: ";

		if (upstream != NULL)
			(void)snprintf(label, sizeof label, "warning: upstream \"%s\": ", upstream);
		print_obstacle(c, label, json_get_str(need, "problem"), json_get_str(need, "fix"));
	}
	*ret_warnings = json_array_size(needs);
	return errors.n == 0;
}

/* Run all checks, so that one attempt names every obstacle. */
static bool check_restorable(struct cli *c, const struct store *s, size_t *ret_warnings)
{
	const bool is_empty = check_data_dir_empty(c);
	const bool is_alone = check_no_other_cluster(c);

	return check_needs(c, s, ret_warnings) && is_empty && is_alone;
}

static int restore_locked(struct cli *c, const struct archive_header *header, struct store *s,
                          struct pack_restore *packs, bool dry_run)
{
	const int code = offline_finish_interrupted(c, !dry_run);
	size_t n_warnings;
	size_t n_keys;

	if (code >= 0)
		return code;
	if (!check_restorable(c, s, &n_warnings) || !forget_disks(c, s) ||
	    !close_to_clients(c, s) || !discard_sign_ins(c, s) ||
	    !offline_suspend_keys(c, s, store_index(s) + 1, &n_keys))
		return CLI_FAILED;
	offline_warn_about_revocations("after the backup");
	if (revision_of_backup(s) > 0)
		(void)printf("This brings back revision %" PRIu64
		             " of the servers and rules. Before admitting\n"
		             "clients, repeat later changes with `erlmcp-admin apply`. The node's\n"
		             "own files may be older than this revision.\n\n",
		             revision_of_backup(s));
	if (n_warnings > 0)
		(void)printf(
		    "Some servers may not work until you act on the warnings above, on every\n"
		    "member. You can do that after the restore.\n\n");
	pack_restore_show(packs);
	/* The packs come first, so that the command can be repeated if they fail. */
	if (!dry_run)
		return pack_restore_run(packs) ? bootstrap_restored(c, header, s) : CLI_FAILED;
	(void)printf("The backup can be restored into %s, for %s. Nothing was changed.\n",
	             c->config.values.data_dir, c->config.values.node_name);
	return CLI_OK;
}

static int restore_packs_only(const struct cli *c, struct pack_restore *packs, bool dry_run)
{
	pack_restore_show(packs);
	if (dry_run) {
		(void)printf("Nothing was changed.\n");
		return CLI_OK;
	}
	if (!pack_restore_run(packs))
		return CLI_FAILED;
	(void)printf("%s has its files when it next starts.\n", c->config.values.node_name);
	return CLI_OK;
}

/* The files are read first, because often only root can. */
static int restore_backup(struct cli *c, const char *path, bool dry_run)
{
	struct pack_restore *packs = NULL;
	struct archive_header header;
	struct store *s;
	int code = CLI_FAILED;
	int fd = -1;

	if (store_new(&s) != ST_OK)
		return offline_fail(c, "out of memory");
	if (backup_load(c, path, s, &header))
		packs = pack_restore_open(c, path, &header, s);
	if (packs != NULL && offline_become_owner(c)) {
		backup_show(&header, s);
		(void)fflush(stdout);
		fd = offline_lock(c, c->config.values.data_dir);
	}
	if (fd >= 0) {
		code = cli_flag_is_set(c, "--packs-only")
		           ? restore_packs_only(c, packs, dry_run)
		           : restore_locked(c, &header, s, packs, dry_run);
		(void)close(fd);
	}
	pack_restore_close(packs);
	store_free(s);
	return code;
}

int restore_command(struct cli *c)
{
	const bool dry_run = cli_flag_is_set(c, "--dry-run");
	int code = cli_load_config(c, CLI_LOAD_OFFLINE);

	if (code == CLI_OK)
		code = restore_backup(c, c->args[0], dry_run);
	config_close(&c->config);
	return code;
}
