#include "node/feature/access/can_i.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "auth/identity/user.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/user_name.h"
#include "mcp/catalog.h"
#include "mcp/payload.h"
#include "node/cli/names.h"
#include "node/cli/node_lines.h"
#include "node/cli/survey.h"
#include "node/feature/audit/query.h"
#include "telemetry/audit/line_filter.h"

enum { REQUEST_TIMEOUT_MS = 15000 };

/* The command line. Strings are borrowed from argv, and NULL if absent. */
struct question {
	const char *user;
	const char *principal; /* instead of user: "anonymous" or "token" */
	const char *groups;    /* comma-separated */
	const char *scopes;
	const char *tool_set;
	const char *arguments; /* JSON text, passed on as written so that duplicate keys are seen */
	const char *name;      /* NULL to list all that is allowed */
	enum catalog_kind kind;
};

static bool parse_arguments(const struct cli *c, struct question *q)
{
	*q = (struct question){.groups = cli_flag_value(c, "--groups"),
	                       .scopes = cli_flag_value(c, "--scopes"),
	                       .tool_set = cli_flag_value(c, "--tool-set"),
	                       .arguments = cli_flag_value(c, "--arguments"),
	                       .kind = CATALOG_TOOL};
	if (cli_flag_is_set(c, "--prompt") && cli_flag_is_set(c, "--resource"))
		return false;
	if (cli_flag_is_set(c, "--anonymous") && cli_flag_is_set(c, "--token"))
		return false;
	if (cli_flag_is_set(c, "--prompt"))
		q->kind = CATALOG_PROMPT;
	if (cli_flag_is_set(c, "--resource"))
		q->kind = CATALOG_RESOURCE;
	if (cli_flag_is_set(c, "--anonymous") || cli_flag_is_set(c, "--token")) {
		q->principal = cli_flag_is_set(c, "--token") ? "token" : "anonymous";
		q->name = c->args[0];
		return c->n_args <= 1 && q->groups == NULL && q->scopes == NULL;
	}
	if (c->n_args == 0)
		return false;
	q->user = c->args[0];
	q->name = c->args[1];
	return user_name_is_valid(q->user);
}

/* Return the items of a comma-separated list, which may be NULL, as a new array. */
static json_t *split_list(const char *text)
{
	json_t *items = json_array();

	while (text != NULL && *text != '\0') {
		const size_t len = strcspn(text, ",");

		if (len > 0)
			(void)json_array_append_new(items, json_stringn(text, len));
		text += len + (text[len] == ',');
	}
	return items;
}

static void print_list(const char *label, const json_t *items)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	for (size_t i = 0; i < json_array_size(items); i++) {
		const char *item = json_string_value(json_array_get(items, i));

		buf_printf(&text, "%s", i == 0 ? label : ",");
		printable_text(&text, item != NULL ? item : "");
	}
	if (buf_text(&text) != NULL)
		(void)fputs(buf_text(&text), stdout);
}

static const char *describe_caller(const struct question *q)
{
	if (q->user != NULL)
		return q->user;
	return strcmp(q->principal, "token") == 0 ? "the shared token" : "an anonymous caller";
}

static void print_answer(const struct question *q, const struct user_identity *identity,
                         const struct control_result *response)
{
	const bool allowed = response->exit_code == CLI_OK;

	if (q->name != NULL)
		(void)printf("%s: ", allowed ? "yes" : "no");
	(void)printf("%s", describe_caller(q));
	if (identity->key_id != NULL)
		(void)printf(" with key %s", identity->key_id);
	print_list(" in groups ", identity->groups);
	print_list(" with scopes ", identity->scopes);
	if (q->name == NULL)
		(void)printf(" may use:\n");
	else
		(void)printf(" may%s use %s\n", allowed ? "" : " not", q->name);
	(void)fwrite(response->out.base, 1, response->out.len, stdout);
}

/* Ask the node about one credential and print its answer. Returns an exit code. */
static int ask(struct cli *c, const struct question *q, const struct user_identity *identity)
{
	json_auto_t *query =
	    json_pack("{s:s, s:o*, s:i, s:s*, s:s*, s:s*}", "principal",
	              q->principal == NULL ? "user" : q->principal, "identity",
	              q->user == NULL ? NULL : user_identity_encode(identity), "kind", (int)q->kind,
	              "name", q->name, "tool_set", q->tool_set, "arguments", q->arguments);
	const bool lacks_identity = q->user != NULL && json_object_get(query, "identity") == NULL;
	const bool lacks_name = q->name != NULL && json_object_get(query, "name") == NULL;
	char *text = json_dumps(query, JSON_COMPACT);
	const struct control_request request = {c->config.values.data_dir, "can-i",
	                                        (const char *const[]){text}, 1, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	int code = CLI_USAGE;

	if (text == NULL || lacks_identity || lacks_name)
		(void)fprintf(stderr, "%s: can-i: the arguments must be UTF-8\n", c->program);
	else
		code = cli_request(c, &request, &response);
	free(text);
	if (code != CLI_OK)
		return code;
	code = response.out.len == 0 ? CLI_DOWN : response.exit_code;
	if (response.out.len > 0)
		print_answer(q, identity, &response);
	else
		(void)fprintf(stderr, "%s: %s", c->program, buf_text(&response.err));
	return code;
}

/* Return the array that an `auth` function of the node lists, or NULL after printing the error. */
static json_t *fetch_list(struct cli *c, const char *function)
{
	const struct control_request request = {c->config.values.data_dir, "auth", &function, 1,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	json_t *list;

	if (cli_request(c, &request, &response) != CLI_OK)
		return NULL;
	list = json_parse(buf_view(&response.out));
	if (list == NULL)
		(void)fprintf(stderr, "%s: cannot look up the user: %s", c->program,
		              buf_text(&response.err));
	return list;
}

static bool is_current_key_of(const json_t *key, const char *user)
{
	const long long expires_ms = json_get_int(key, "expires_ms");

	return user_names_equal(json_get_str(key, "user"), user) &&
	       !json_get_bool(key, "suspended") &&
	       (expires_ms == 0 || expires_ms / 1000 >= time(NULL));
}

static int ask_with_given_groups(struct cli *c, const struct question *q)
{
	const struct user_identity identity = {
	    .user = q->user, .groups = split_list(q->groups), .scopes = split_list(q->scopes)};
	const int code = ask(c, q, &identity);

	json_decref(identity.groups);
	json_decref(identity.scopes);
	return code;
}

/* Return the audit record of the latest OAuth login of a user on any node, or NULL. *ret_complete
 * is false after a warning that a member did not respond. */
static json_t *fetch_latest_login(struct cli *c, const char *user, bool *ret_complete)
{
	json_auto_t *filter = json_pack("{s:s, s:s, s:i, s:b}", "user", user, "method",
	                                RECORD_METHOD_LOGIN, "limit", 1, "files", true);
	AUTO_SURVEY survey = survey_of_members(c);
	struct node_lines list;
	json_t *login = NULL;

	node_lines_init(&list);
	query_records(&list, &survey, filter);
	node_lines_sort(&list);
	for (size_t i = list.n; login == NULL && i > 0; i--) {
		if (audit_line_has(audit_line_fields(list.lines[i - 1]), "method",
		                   RECORD_METHOD_LOGIN))
			login = audit_line_parse(list.lines[i - 1]);
	}
	*ret_complete = survey_report_silent(&survey, "logins") == 0;
	if (!*ret_complete)
		(void)fprintf(stderr,
		              "%s: can-i: %s may have a later login: pass --groups and --scopes\n",
		              c->program, user);
	node_lines_close(&list);
	return login;
}

static int ask_for_latest_token(struct cli *c, const struct question *q, const json_t *users)
{
	bool complete;
	json_auto_t *login = fetch_latest_login(c, q->user, &complete);
	const struct user_identity identity = {.user = q->user,
	                                       .groups = json_object_get(login, "groups"),
	                                       .scopes = json_object_get(login, "scopes")};
	const bool is_known = login != NULL || names_find_user(users, q->user) != NULL;
	int code = CLI_FAILED;

	if (!is_known)
		names_report_unknown_user(c, users, q->user);
	/* The rules may name someone who has not connected yet. */
	if (is_known || q->name != NULL)
		code = ask(c, q, &identity);
	if (login == NULL)
		(void)printf("  %s has no valid API key or recorded OAuth login: pass --groups and "
		             "--scopes\n",
		             q->user);
	else
		(void)printf("  according to the OAuth token of %s, which has %zu group(s)\n",
		             json_get_str(login, "time"), json_array_size(identity.groups));
	return complete ? code : CLI_DOWN;
}

static int ask_for_each_key(struct cli *c, const struct question *q, const json_t *users)
{
	json_auto_t *keys = fetch_list(c, "list_keys");
	int code = keys == NULL ? CLI_DOWN : CLI_FAILED;
	bool found = false;

	for (size_t i = 0; code <= CLI_FAILED && i < json_array_size(keys); i++) {
		const json_t *key = json_array_get(keys, i);
		const struct user_identity identity = {.user = q->user,
		                                       .groups = json_object_get(key, "groups"),
		                                       .scopes = json_object_get(key, "scopes"),
		                                       .key_id = json_get_str(key, "id")};
		int result;

		if (!is_current_key_of(key, q->user))
			continue;
		found = true;
		result = ask(c, q, &identity);
		code = result == CLI_FAILED ? code : result;
	}
	if (keys != NULL && !found)
		code = ask_for_latest_token(c, q, users);
	return code;
}

static int ask_for_user(struct cli *c, const struct question *q)
{
	json_auto_t *users = fetch_list(c, "list_users");

	if (users == NULL)
		return CLI_DOWN;
	if (json_get_bool(names_find_user(users, q->user), "blocked")) {
		(void)printf("no: %s is blocked, whatever the rules grant\n", q->user);
		return CLI_FAILED;
	}
	return q->groups != NULL || q->scopes != NULL ? ask_with_given_groups(c, q)
	                                              : ask_for_each_key(c, q, users);
}

static bool is_json_object(const char *text)
{
	json_auto_t *value = payload_new((struct bytes_view){(const uint8_t *)text, strlen(text)});

	return payload_is_object(value);
}

static int can_i_command(struct cli *c)
{
	struct question q;
	int code;

	if (!parse_arguments(c, &q)) {
		(void)fprintf(stderr,
		              "usage: %s can-i USER [--prompt|--resource] [NAME] [--groups A,B] "
		              "[--scopes A,B] [--tool-set SET] [--arguments JSON]\n"
		              "       %s can-i --anonymous|--token [--prompt|--resource] [NAME]\n",
		              c->program, c->program);
		return CLI_USAGE;
	}
	if (q.arguments != NULL &&
	    (q.name == NULL || q.kind != CATALOG_TOOL || !is_json_object(q.arguments))) {
		(void)fprintf(stderr,
		              "%s: can-i: --arguments needs a tool and a JSON object, such as "
		              "'{\"repo\": \"docs\"}'\n",
		              c->program);
		return CLI_USAGE;
	}
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = q.user == NULL ? ask_with_given_groups(c, &q) : ask_for_user(c, &q);
	return code;
}

static const struct cli_flag can_i_flags[] = {
    {"--arguments", "JSON", "Check a call of the tool with these arguments."},
    {"--prompt", NULL, "NAME is a prompt."},
    {"--resource", NULL, "NAME is the URI of a resource."},
    {"--groups", "A,B", "Assume that the user is in these groups."},
    {"--scopes", "A,B", "Assume that the user has these scopes."},
    {"--anonymous", NULL, "Check a client without credentials instead of USER."},
    {"--token", NULL, "Check the shared token instead of USER."},
    {"--tool-set", "SET", "Look NAME up on /mcp/SET."},
    {0},
};

const struct cli_command can_i_commands[] = {
    {.name = "can-i",
     .group = CLI_GROUP_USERS,
     .args = "USER [NAME] [OPTION...]",
     .summary = "List a user's tools, or explain the access to one",
     .details = "Shows which of the local node's access rules grants NAME to USER, or why none "
                "does. Groups and scopes default to those of the user's API keys or latest OAuth "
                "login. Exits with 0 for yes and 1 for no. Without NAME, lists the tools that USER "
                "may use.",
     .example = "bob github_delete_branch --groups dev",
     .max_args = 2,
     .flags = can_i_flags,
     .only_reports = true,
     .run = can_i_command},
    {0},
};
