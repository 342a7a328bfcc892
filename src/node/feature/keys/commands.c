#include "node/feature/keys/commands.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "auth/identity/user.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/os/clock.h"
#include "lib/os/text_file.h"
#include "node/cli/format.h"
#include "node/cli/remote.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"
#include "node/feature/homes/listing.h"
#include "node/feature/keys/directory.h"
#include "node/feature/keys/functions.h"

enum {
	COMMAND_TIMEOUT_MS = 35000, /* the node waits up to 10 s for each of three steps */
	QUORUM_WAIT_MS = 15000,     /* a restored node first listens to its seeds */
	QUORUM_POLL_MS = 100,
	COLUMNS = 8,
	REVOCATION_POLL_MAX_MS = 3200, /* the pauses double, and together outlast one attempt */
};

/* Send a command to the local node. If ret is NULL, print its output; otherwise parse it. */
static int send_command(struct cli *c, const char *command, const char *const *args, size_t n_args,
                        json_t **ret)
{
	const struct control_request request = {c->config.values.data_dir, command, args, n_args,
	                                        COMMAND_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	const int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	if (ret != NULL)
		*ret = json_parse(buf_view(&response.out));
	else if (response.out.len > 0)
		(void)fwrite(response.out.base, 1, response.out.len, stdout);
	if (response.err.len > 0)
		(void)fprintf(stderr, "%s: %s", c->program, buf_text(&response.err));
	return response.exit_code;
}

/* Load the configuration, and send `auth ARGS` with send_command(). */
static int call_node(struct cli *c, const char *const *args, size_t n_args, json_t **ret)
{
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = send_command(c, "auth", args, n_args, ret);
	config_close(&c->config);
	return code;
}

/* A mistyped group gives a valid key whose client lists no tools. The rule may still be to come, so
 * the key is created all the same. */
static void warn_if_no_rule_applies(struct cli *c)
{
	json_auto_t *groups = keys_split_names(cli_flag_value(c, "--groups"));
	json_auto_t *scopes = keys_split_names(cli_flag_value(c, "--scopes"));
	const struct user_identity identity = {
	    .user = cli_flag_value(c, "--user"), .groups = groups, .scopes = scopes};
	json_auto_t *query = json_pack("{s:o}", "has_rule_for", user_identity_encode(&identity));
	char *text = json_dumps(query, JSON_COMPACT);
	const struct control_request request = {c->config.values.data_dir, "can-i",
	                                        (const char *const[]){text}, 1, COMMAND_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	json_auto_t *answer = NULL;

	if (text != NULL && cli_request(c, &request, &response) == CLI_OK)
		answer = json_parse(buf_view(&response.out));
	free(text);
	if (json_is_false(json_object_get(answer, "has_rule")))
		(void)fprintf(stderr,
		              "%s: warning: no access rule applies to this key's user, groups or "
		              "scopes, so it can use nothing. Compare their spelling with "
		              "`erlmcp-admin show --rules`\n",
		              c->program);
}

static int key_create_command(struct cli *c)
{
	static const char *const options[] = {"--groups", "--scopes", "--expires"};
	const char *args[2 + 2 * ARRAY_LEN(options)] = {"create_key", cli_flag_value(c, "--user")};
	bool valid = cli_flag_count(c, "--user") == 1;
	size_t n = 2;
	int code;

	for (size_t i = 0; i < ARRAY_LEN(options); i++) {
		if (!cli_flag_is_set(c, options[i]))
			continue;
		valid = valid && cli_flag_count(c, options[i]) == 1;
		args[n++] = options[i] + 2;
		args[n++] = cli_flag_value(c, options[i]);
	}
	if (!valid) {
		(void)fprintf(stderr, "usage: erlmcp-admin key create --user NAME [--groups A,B] "
		                      "[--scopes A,B] [--expires 90d]\n");
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = send_command(c, "auth", args, n, NULL);
	if (code == CLI_OK)
		warn_if_no_rule_applies(c);
	config_close(&c->config);
	return code;
}

/* Give a node that has just started time to serve. Returns CLI_DOWN if it does not respond. */
static int await_quorum(struct cli *c)
{
	for (int waited = 0; waited < QUORUM_WAIT_MS; waited += QUORUM_POLL_MS) {
		json_auto_t *status = remote_local_status(c);

		if (status == NULL)
			return CLI_DOWN;
		if (cli_status_has_quorum(status))
			break;
		if (waited == 0)
			(void)fprintf(stderr, "waiting: this node does not serve yet: %s\n",
			              json_get_str(status, "why"));
		sleep_ms(QUORUM_POLL_MS);
	}
	return CLI_OK;
}

static int key_reinstate_command(struct cli *c)
{
	const char *exceptions = cli_flag_value(c, "--except");
	const char *const args[] = {"reinstate_keys", exceptions != NULL ? exceptions : ""};
	int code;

	/* To use only the last list would reinstate the keys in the others. */
	if (cli_flag_count(c, "--except") > 1) {
		(void)fprintf(stderr, "usage: erlmcp-admin key reinstate [--except ID,USER,...]\n");
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = await_quorum(c);
	if (code == CLI_OK)
		code = send_command(c, "auth", args, 2, NULL);
	config_close(&c->config);
	return code;
}

static int change_access(struct cli *c)
{
	char function[32] = "block_in_advance";

	if (!cli_flag_is_set(c, "--in-advance"))
		(void)snprintf(function, sizeof function, "%s_%s", c->subcommand, c->command);
	return call_node(c, (const char *const[]){function, c->args[0]}, 2, NULL);
}

static int access_change_command(struct cli *c)
{
	return change_access(c);
}

/* --- Tables ---------------------------------------------------------------------------------- */

struct column {
	const char *heading; /* NULL ends the list */
	const char *field;
};

static const char *describe_status(const json_t *row)
{
	const long long expires_ms = json_get_int(row, "expires_ms");

	if (json_get_bool(row, "blocked"))
		return "blocked";
	if (expires_ms != 0 && expires_ms / 1000 < time(NULL))
		return "expired";
	if (json_get_bool(row, "suspended"))
		return "suspended";
	return json_get_bool(row, "expiring") ? "expiring" : "active";
}

static void add_field(struct text_table *table, const json_t *row, const char *field)
{
	const json_t *value = json_object_get(row, field);
	const long long number = json_integer_value(value);
	AUTO_BUF items = buf_with_limit(SIZE_MAX);
	char minute[32];

	format_joined(value, ",", &items);
	if (json_is_array(value))
		text_table_add_cell(table, buf_text(&items));
	else if (json_is_boolean(value))
		text_table_add_cell(table, describe_status(row));
	else if (!json_is_integer(value))
		text_table_add_cell(table, json_string_value(value));
	else if (strstr(field, "_ms") == NULL)
		text_table_add_cellf(table, "%lld", number);
	else
		text_table_add_cell(
		    table, number == 0 ? "never" : format_minute(number, minute, sizeof minute));
}

static void print_rows(const struct column *columns, const json_t *rows)
{
	AUTO_TEXT_TABLE table = {0};

	for (const struct column *column = columns; column->heading != NULL; column++)
		text_table_add_cell(&table, column->heading);
	for (size_t i = 0; i < json_array_size(rows); i++) {
		text_table_add_row_of(&table, NULL, 0);
		for (const struct column *column = columns; column->heading != NULL; column++)
			add_field(&table, json_array_get(rows, i), column->field);
	}
	text_table_print(&table);
}

/* Return a new array of the rows, ordered by user. */
static json_t *sort_by_user(const json_t *rows)
{
	json_t *sorted = json_array();
	json_t *row;
	size_t i;

	json_array_foreach (rows, i, row) {
		const char *user = json_get_str(row, "user");
		size_t low = 0;

		for (size_t high = i; low < high;) {
			const size_t middle = (low + high) / 2;

			if (strcmp(json_get_str(json_array_get(sorted, middle), "user"), user) <= 0)
				low = middle + 1;
			else
				high = middle;
		}
		(void)json_array_insert(sorted, low, row);
	}
	return sorted;
}

static bool has_suspended_key(const json_t *rows)
{
	for (size_t i = 0; i < json_array_size(rows); i++) {
		if (json_get_bool(json_array_get(rows, i), "suspended"))
			return true;
	}
	return false;
}

static int print_listing(struct cli *c, const char *function, const struct column *columns)
{
	json_auto_t *rows = NULL;
	json_auto_t *sorted = NULL;
	int code = survey_connect_local(c);

	if (code == CLI_OK)
		code = send_command(c, "auth", &function, 1,
		                    cli_flag_is_set(c, "--json") ? NULL : &rows);
	config_close(&c->config);
	sorted = sort_by_user(rows);
	if (rows != NULL)
		print_rows(columns, sorted);
	if (has_suspended_key(rows)) {
		(void)fflush(stdout);
		(void)fprintf(stderr,
		              "Suspended keys work again after `erlmcp-admin key reinstate`.\n");
	}
	return code;
}

static int key_list_command(struct cli *c)
{
	static const struct column columns[COLUMNS + 1] = {{"ID", "id"},
	                                                   {"USER", "user"},
	                                                   {"STATUS", "blocked"},
	                                                   {"GROUPS", "groups"},
	                                                   {"SCOPES", "scopes"},
	                                                   {"CREATED", "created_ms"},
	                                                   {"EXPIRES", "expires_ms"}};

	return print_listing(c, "list_keys", columns);
}

static int user_list_command(struct cli *c)
{
	static const struct column columns[COLUMNS + 1] = {{"USER", "user"},
	                                                   {"STATUS", "blocked"},
	                                                   {"LAST USE", "last_used_ms"},
	                                                   {"CLIENTS", "clients"},
	                                                   {"CONNECTIONS", "connections"},
	                                                   {"TOKENS", "secrets"},
	                                                   {"UNREVOKED", "revocations"},
	                                                   {"KEYS", "keys"}};

	return print_listing(c, "list_users", columns);
}

static void print_section(const char *title, const struct column *columns, const json_t *rows)
{
	(void)printf("\n%s:%s\n", title, json_array_size(rows) == 0 ? " none" : "");
	if (json_array_size(rows) > 0)
		print_rows(columns, rows);
}

static void print_revocations(const json_t *user)
{
	static const struct column columns[COLUMNS + 1] = {{"UPSTREAM", "upstream"},
	                                                   {"PROVIDER", "issuer"}};

	if (json_object_get(user, "revocations") != NULL)
		print_section("Deleted connections that are not yet revoked", columns,
		              json_object_get(user, "revocations"));
}

/* Add the groups that the node's rules file gives a user to the user's description. Returns an exit
 * code. */
static int add_local_groups(struct cli *c, json_t *user)
{
	json_auto_t *query = json_pack("{s:s}", "groups_of", json_get_str(user, "user"));
	char *text = json_dumps(query, JSON_COMPACT);
	json_auto_t *local = NULL;
	int code = CLI_FAILED;

	if (text != NULL)
		code = send_command(c, "can-i", (const char *const[]){text}, 1, &local);
	if (code == CLI_OK)
		directory_add_groups(json_object_get(user, "groups"), local);
	else
		(void)fprintf(stderr, "%s: the groups of the rules file are not shown\n",
		              c->program);
	free(text);
	return code;
}

/* Add the user's homes to the description. If they cannot be listed, the cause has been printed,
 * and the rest is still valid. */
static void add_homes(struct cli *c, json_t *user)
{
	json_t *homes;

	if (homes_list(c, json_get_str(user, "user"), &homes) == CLI_OK)
		(void)json_object_set_new(user, "homes", homes);
}

static void print_homes(const json_t *homes)
{
	if (homes != NULL)
		(void)printf("\nHomes:%s\n", json_array_size(homes) == 0 ? " none" : "");
	if (json_array_size(homes) > 0)
		homes_print(homes);
}

/* Store a new description of a user in *ret, even if it is incomplete. Returns an exit code. */
static int fetch_user(struct cli *c, const char *name, json_t **ret)
{
	const char *args[] = {"show_user", name};
	int code = survey_connect_local(c);

	if (code == CLI_OK)
		code = send_command(c, "auth", args, 2, ret);
	/* A node without HTTP reads no rules. */
	if (*ret != NULL && c->config.values.http_port != 0)
		code = add_local_groups(c, *ret);
	if (*ret != NULL)
		add_homes(c, *ret);
	config_close(&c->config);
	return code;
}

static int user_show_command(struct cli *c)
{
	static const struct column summary[COLUMNS + 1] = {{"USER", "user"},
	                                                   {"STATUS", "blocked"},
	                                                   {"LAST USE", "last_used_ms"},
	                                                   {"OTHER NAMES", "other_names"},
	                                                   {"GROUPS", "groups"}};
	static const struct column keys[COLUMNS + 1] = {{"ID", "id"},
	                                                {"GROUPS", "groups"},
	                                                {"CREATED", "created_ms"},
	                                                {"EXPIRES", "expires_ms"}};
	static const struct column clients[COLUMNS + 1] = {{"RESOURCE", "resource"},
	                                                   {"CREATED", "created_ms"},
	                                                   {"REFRESHED", "refreshed_ms"},
	                                                   {"NAME", "client"}};
	static const struct column upstreams[COLUMNS + 1] = {{"UPSTREAM", "upstream"},
	                                                     {"CREATED", "created_ms"}};
	const bool json = cli_flag_is_set(c, "--json");
	json_t *user = NULL;
	const int code = fetch_user(c, c->args[0], &user);
	json_auto_t *rows = json_pack("[o]", user);

	if (rows != NULL && json) {
		(void)json_dumpf(user, stdout, JSON_COMPACT | JSON_ENSURE_ASCII);
		(void)putchar('\n');
	} else if (rows != NULL) {
		print_rows(summary, rows);
		print_section("API keys", keys, json_object_get(user, "keys"));
		print_section("Clients", clients, json_object_get(user, "clients"));
		print_section("Connections", upstreams, json_object_get(user, "connections"));
		print_section("Personal tokens", upstreams, json_object_get(user, "secrets"));
		print_homes(json_object_get(user, "homes"));
		print_revocations(user);
	}
	return code;
}

/* The stamp of scripts/scheduled-backup.sh has the number of backups that are kept, and the seconds
 * between the last two. Returns for how long a backup is kept, or 0 if that is unknown. */
static double find_retention_ms(struct cli *c)
{
	enum { STAMP_BYTES_MAX = 4096 };
	char path[PATH_MAX];
	AUTO_BUF stamp = buf_with_limit(STAMP_BYTES_MAX);
	enum status st = ST_NOT_FOUND;
	const char *cause;
	char *rest;
	double kept;

	if (cli_load_config(c, CLI_LOAD_CONNECT) == CLI_OK) {
		(void)snprintf(path, sizeof path, "%s/last-backup", c->config.values.data_dir);
		st = text_file_read(path, &stamp, &cause);
	}
	config_close(&c->config);
	if (st != ST_OK || buf_text(&stamp) == NULL)
		return 0;
	kept = (double)strtol(buf_text(&stamp), &rest, 10);
	return kept * (double)strtol(rest, NULL, 10) * 1000;
}

static void print_retention(struct cli *c)
{
	const double retention_ms = find_retention_ms(c);
	char duration[32];

	(void)printf("Their homes and the copies of those are deleted on all members.\n");
	if (retention_ms > 0)
		(void)printf("Scheduled backups keep the files for about %s.\n",
		             format_duration_ms(retention_ms, duration, sizeof duration));
	else
		(void)printf(
		    "Scheduled backups keep the files until they expire, by default for 48 "
		    "hours.\n");
	(void)printf("Other backups keep them until you delete those.\n");
}

/* The nodes revoke connections in the background, so wait for their first attempt. */
static int user_remove_command(struct cli *c)
{
	int code = change_access(c);
	json_auto_t *user = NULL;
	bool pending = true;

	if (code == CLI_OK)
		print_retention(c);
	for (int ms = 100; code == CLI_OK && pending && ms <= REVOCATION_POLL_MAX_MS; ms *= 2) {
		(void)poll(NULL, 0, ms);
		json_decref(user);
		user = NULL;
		code = call_node(c, (const char *const[]){"show_user", c->args[0]}, 2, &user);
		pending = json_object_get(user, "revocations") != NULL;
	}
	print_revocations(user);
	if (code != CLI_OK || !pending)
		return code;
	(void)printf(
	    "\nThe gateway no longer uses them. It retries for 30 days, and logs why it fails.\n"
	    "Repeat this command to retry now, or revoke them at the provider.\n");
	return CLI_FAILED;
}

/* Waits for as long as the provider keeps confirming revocations. */
static int connections_revoke_command(struct cli *c)
{
	const char *upstream = c->args[0];
	int code = call_node(c, (const char *const[]){"revoke_connections", upstream}, 2, NULL);
	long long pending = -1;
	int pause_ms = 100;

	while (code == CLI_OK && pending != 0 && pause_ms <= REVOCATION_POLL_MAX_MS) {
		json_auto_t *count = NULL;

		(void)poll(NULL, 0, pause_ms);
		code = call_node(c, (const char *const[]){"count_unrevoked", upstream}, 2, &count);
		pause_ms = json_get_int(count, "pending") < pending ? 100 : 2 * pause_ms;
		pending = json_get_int(count, "pending");
	}
	if (code != CLI_OK)
		return code;
	if (pending == 0) {
		(void)printf(
		    "No revocation is pending. If the provider does not support revocation, "
		    "the nodes log that,\nand the tokens stay valid there.\n");
		return CLI_OK;
	}
	(void)printf("Not yet revoked at the provider: %lld. The gateway no longer uses them.\n"
	             "It retries for 30 days, and logs why it fails.\n",
	             pending);
	return CLI_FAILED;
}

/* --- Commands -------------------------------------------------------------------------------- */

static const struct cli_flag create_flags[] = {
    {"--user", "NAME", "The user whom the key identifies."},
    {"--groups", "A,B", "The groups of the key, for access rules."},
    {"--scopes", "A,B", "The scopes of the key, for access rules."},
    {"--expires", "DURATION", "The lifetime of the key, such as 90d."},
    {0},
};

static const struct cli_flag reinstate_flags[] = {
    {"--except", "ID,USER,...", "Leave these keys, and those of these users, suspended."},
    {0},
};

static const struct cli_flag block_flags[] = {
    {"--in-advance", NULL, "Accept a name that matches nobody yet."},
    {0},
};

const struct cli_command key_commands[] = {
    {.name = "key create",
     .group = CLI_GROUP_USERS,
     .args = "--user NAME [OPTION...]",
     .summary = "Create an API key and print it",
     .details = "Only its hash is stored, so it cannot be shown again.",
     .example = "--user alice --groups dev --expires 90d",
     .flags = create_flags,
     .run = key_create_command},
    {.name = "key list",
     .group = CLI_GROUP_USERS,
     .args = "[--json]",
     .summary = "List the API keys with their IDs, users and expiry",
     .flags = cli_json_flags,
     .run = key_list_command},
    {.name = "key revoke",
     .group = CLI_GROUP_USERS,
     .args = "ID|KEY",
     .summary = "Revoke an API key",
     .details = "Once this returns, no node serves a request with the key, and its streams close. "
                "`key list` shows the IDs.",
     .example = "\"$leaked_key\"",
     .min_args = 1,
     .max_args = 1,
     .run = access_change_command},
    {.name = "key reinstate",
     .group = CLI_GROUP_USERS,
     .args = "[--except ID,USER,...]",
     .summary = "Make suspended API keys work again",
     .details =
         "A restore or recovery suspends all keys, because it can lose revocations. Leave out "
         "those that you had revoked. A restored cluster refuses all clients until you run this, "
         "so "
         "first repeat any later blocks and rules.",
     .example = "--except 63c5c6d78aa8,mallory",
     .flags = reinstate_flags,
     .run = key_reinstate_command},
    {.name = "user list",
     .group = CLI_GROUP_USERS,
     .args = "[--json]",
     .summary = "List all users, their stored data and last use",
     .flags = cli_json_flags,
     .run = user_list_command},
    {.name = "user show",
     .group = CLI_GROUP_USERS,
     .args = "NAME [--json]",
     .summary = "List a user's groups, keys, connections and homes",
     .example = "alice",
     .min_args = 1,
     .max_args = 1,
     .flags = cli_json_flags,
     .run = user_show_command},
    {.name = "user block",
     .group = CLI_GROUP_USERS,
     .args = "NAME [--in-advance]",
     .summary = "Reject all API keys and OAuth tokens of a user",
     .details =
         "This has the same guarantee as `key revoke`, and stops the user's upstream instances.",
     .example = "alice",
     .min_args = 1,
     .max_args = 1,
     .flags = block_flags,
     .run = access_change_command},
    {.name = "user unblock",
     .group = CLI_GROUP_USERS,
     .args = "NAME",
     .summary = "Accept a blocked user's credentials again",
     .example = "alice",
     .min_args = 1,
     .max_args = 1,
     .run = access_change_command},
    {.name = "user remove",
     .group = CLI_GROUP_USERS,
     .args = "NAME",
     .summary = "Block a user and delete their data",
     .details = "Deletes their keys, clients, connections, secrets and servers' files, and stops "
                "their processes.",
     .example = "alice",
     .min_args = 1,
     .max_args = 1,
     .run = user_remove_command},
    {.name = "connections revoke",
     .group = CLI_GROUP_USERS,
     .args = "UPSTREAM",
     .summary = "Disconnect all users' accounts at an upstream",
     .details = "Also asks the provider to revoke their tokens, and exits with 1 if it has not yet "
                "done so. "
                "Users can connect again, unless you remove the upstream first.",
     .example = "notion",
     .min_args = 1,
     .max_args = 1,
     .run = connections_revoke_command},
    {0},
};
