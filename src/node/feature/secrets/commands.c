#include "node/feature/secrets/commands.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/patterns.h"
#include "lib/os/text_file.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"
#include "node/feature/secrets/requests.h"
#include "upstream/config/shared_secret.h"

enum {
	REQUEST_TIMEOUT_MS = 15000,
	TERMINAL_LINE_MAX = 4095, /* Linux drops the rest of a longer line */
	EXIT_UNCONFIRMED = 3,
};

static int fail(const struct cli *c, const char *action, const char *cause)
{
	(void)fprintf(stderr, "%s: secret %s: %s\n", c->program, action, cause);
	return CLI_FAILED;
}

/* Returns the exit code. With CLI_OK, the caller owns the response in *ret. */
static int send_request(struct cli *c, const char *const *args, size_t n_args, json_t **ret)
{
	const struct control_request request = {c->config.values.data_dir, SECRET_REQUEST, args,
	                                        n_args, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};
	json_auto_t *response = NULL;
	const int code = cli_request(c, &request, &result);

	if (code != CLI_OK)
		return code;
	response = result.exit_code == CLI_OK ? json_parse(buf_view(&result.out)) : NULL;
	if (response == NULL)
		return fail(c, args[0], "the node serves no MCP; use another one");
	if (json_opt_str(response, "error") != NULL)
		return fail(c, args[0], json_opt_str(response, "error"));
	*ret = json_incref(response);
	return CLI_OK;
}

/* --- Reading the value: each function returns NULL, or the cause of its failure -------------- */

static const char *prompt_for_value(struct buf *value)
{
	const char *line = getpass("Value (one line, not shown): ");

	if (line == NULL)
		return strerror(errno);
	if (strlen(line) >= TERMINAL_LINE_MAX)
		return "the value is too long for a terminal; pass it on standard input";
	buf_printf(value, "%s", line);
	return NULL;
}

static const char *read_standard_input(struct buf *value)
{
	char chunk[4096];
	size_t len;

	while (value->len <= SHARED_SECRET_VALUE_MAX &&
	       (len = fread(chunk, 1, sizeof chunk, stdin)) > 0)
		buf_bytes(value, chunk, len);
	if (ferror(stdin))
		return strerror(errno);
	return value->len > SHARED_SECRET_VALUE_MAX ? "the value is longer than 32 KiB" : NULL;
}

static void trim_white_space(struct buf *value)
{
	const char *text = (const char *)value->base;
	size_t start = 0;

	value->len = pattern_trimmed_length(text);
	while (start < value->len && pattern_space_width(text + start) > 0)
		start += pattern_space_width(text + start);
	if (start == 0)
		return;
	value->len -= start;
	memmove(value->base, value->base + start, value->len);
}

/* As with a personal token, surrounding white space is not a part of the value. */
static const char *read_value(struct buf *value)
{
	const char *cause =
	    isatty(STDIN_FILENO) != 0 ? prompt_for_value(value) : read_standard_input(value);

	if (cause != NULL || text_file_accept(value, &cause) != ST_OK)
		return cause;
	trim_white_space(value);
	for (size_t i = 0; i < value->len; i++) {
		if (iscntrl(value->base[i]) && !isspace(value->base[i]))
			return "the value contains a control character";
	}
	return value->len == 0 ? "the value is empty; pass it on standard input" : NULL;
}

/* --- Commands -------------------------------------------------------------------------------- */

/* Print and return whether the secret is in force on a node. response may be NULL. */
static bool report_member(const char *node, const char *name, const json_t *response)
{
	const json_t *secret = json_find(json_object_get(response, "secrets"), "name", name);
	const json_t *problems = json_object_get(secret, "problems");
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (secret == NULL) {
		(void)printf("%s: not confirmed; it gets the value when it serves again\n", node);
		return false;
	}
	format_joined(problems, "; ", &text);
	if (json_array_size(problems) > 0)
		(void)printf("%s: not in force: %s\n", node, buf_text(&text));
	else
		(void)printf("%s: in force\n", node);
	return json_array_size(problems) == 0;
}

/* The local node is asked too, because a follower reports a write before it has applied it. */
static bool confirm_on_members(struct cli *c, const char *name)
{
	AUTO_SURVEY survey = survey_of_members(c);
	bool is_confirmed = survey.status != NULL;

	SURVEY_EACH (member, &survey)
		member->is_skipped = member->is_local && survey.status != NULL;
	(void)survey_ask(&survey, &(struct remote_call){.module = "erlmcp_secrets",
	                                                .function = "list",
	                                                .timeout_ms = REQUEST_TIMEOUT_MS});
	SURVEY_EACH (member, &survey) {
		json_auto_t *response = NULL;

		if (member->is_skipped)
			(void)send_request(c, (const char *const[]){"list"}, 1, &response);
		else
			response = json_parse(buf_view(&member->reply));
		is_confirmed &= report_member(member->name, name, response);
	}
	return is_confirmed;
}

static int set_secret(struct cli *c, const char *name)
{
	AUTO_BUF value = buf_with_limit(SIZE_MAX);
	AUTO_BUF users = buf_with_limit(SIZE_MAX);
	json_auto_t *response = NULL;
	const json_t *secret;
	const char *cause =
	    shared_secret_is_valid_name(name) ? read_value(&value) : SHARED_SECRET_NAME_RULE;
	int code;

	if (cause != NULL)
		return fail(c, "set", cause);
	code = send_request(c, (const char *const[]){"set", name, buf_text(&value)}, 3, &response);
	if (code != CLI_OK)
		return code;
	secret = json_find(json_object_get(response, "secrets"), "name", name);
	format_joined(json_object_get(secret, "used_by"), ", ", &users);
	if (users.len > 0)
		(void)printf("stored the secret %s, which is used by %s\n", name, buf_text(&users));
	else
		(void)printf("stored the secret %s; refer to it as ${secret:%s}\n", name, name);
	(void)fflush(stdout);
	return confirm_on_members(c, name) ? CLI_OK : EXIT_UNCONFIRMED;
}

static int remove_secret(struct cli *c, const char *name)
{
	json_auto_t *response = NULL;
	const int code = send_request(c, (const char *const[]){"remove", name}, 2, &response);

	if (code == CLI_OK)
		(void)printf("removed the secret %s\n", name);
	return code;
}

static void add_row(struct text_table *table, const json_t *secret)
{
	char time[TIMESTAMP_SIZE] = "not set";
	AUTO_BUF users = buf_with_limit(SIZE_MAX);

	if (json_is_integer(json_object_get(secret, "updated_ms")))
		timestamp_format(json_get_int(secret, "updated_ms"), time);
	format_joined(json_object_get(secret, "used_by"), ", ", &users);
	text_table_add_row(table, json_get_str(secret, "name"), time, buf_text(&users));
}

static void format_secrets(const json_t *secrets, struct buf *b)
{
	AUTO_TEXT_TABLE table = {0};
	const json_t *secret;
	size_t i;

	text_table_add_row(&table, "NAME", "UPDATED", "USED BY");
	json_array_foreach (secrets, i, secret)
		add_row(&table, secret);
	text_table_format(&table, b);
	json_array_foreach (secrets, i, secret) {
		if (json_array_size(json_object_get(secret, "problems")) == 0)
			continue;
		buf_printf(b, "%s is not in force on this node: ", json_get_str(secret, "name"));
		format_joined(json_object_get(secret, "problems"), "; ", b);
		buf_u8(b, '\n');
	}
}

static int list_secrets(struct cli *c, bool as_json)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	json_auto_t *response = NULL;
	const int code = send_request(c, (const char *const[]){"list"}, 1, &response);

	if (code != CLI_OK)
		return code;
	if (as_json)
		json_write_line(&out, json_incref(json_object_get(response, "secrets")));
	else
		format_secrets(json_object_get(response, "secrets"), &out);
	(void)fputs(buf_text(&out), stdout);
	return CLI_OK;
}

int secret_command(struct cli *c)
{
	const bool lists = strcmp(c->subcommand, "list") == 0;
	int code = lists ? survey_connect_local(c) : cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK && lists)
		code = list_secrets(c, cli_flag_is_set(c, "--json"));
	else if (code == CLI_OK && strcmp(c->subcommand, "set") == 0)
		code = set_secret(c, c->args[0]);
	else if (code == CLI_OK)
		code = remove_secret(c, c->args[0]);
	return code;
}
