#include "node/cli/names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/base/spelling.h"
#include "lib/base/user_name.h"
#include "node/cli/cli.h"

enum { REQUEST_TIMEOUT_MS = 15000 };

/* Return the local node's JSON response to a control command, or NULL. The caller owns it. */
static json_t *query_local_node(const struct cli *c, const char *command, const char *argument)
{
	const struct control_request request = {c->config.values.data_dir, command, &argument, 1,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};

	if (control_call(&request, &response) != ST_OK || response.exit_code != CLI_OK)
		return NULL;
	return json_parse(buf_view(&response.out));
}

/* End a line on stderr, with the value of key in rows that was probably meant, if there is one. */
static void print_suggestion(const json_t *rows, const char *key, const char *name)
{
	struct spelling_search search = spelling_search_for(name);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const char *meant = NULL;
	const json_t *row;
	size_t i;

	json_array_foreach (rows, i, row) {
		const char *candidate = json_get_str(row, key);
		char local_part[SPELLING_WORD_MAX + 1];

		(void)snprintf(local_part, sizeof local_part, "%.*s", (int)strcspn(candidate, "@"),
		               candidate);
		if (spelling_is_closer(&search, strchr(name, '@') == NULL ? local_part : candidate))
			meant = candidate;
	}
	if (meant != NULL) {
		buf_printf(&text, ". Did you mean ");
		printable_text(&text, meant);
		buf_u8(&text, '?');
	}
	buf_u8(&text, '\n');
	if (buf_text(&text) != NULL)
		(void)fputs(buf_text(&text), stderr);
}

const json_t *names_find_user(const json_t *users, const char *name)
{
	const json_t *user;
	size_t i;

	json_array_foreach (users, i, user) {
		if (user_names_equal(json_get_str(user, "user"), name))
			return user;
	}
	return NULL;
}

void names_report_unknown_user(const struct cli *c, const json_t *users, const char *name)
{
	(void)fprintf(stderr, "%s: %s: no such user; `erlmcp-admin user list` lists them",
	              c->program, name);
	print_suggestion(users, "user", name);
}

bool names_check_user(const struct cli *c, const char *name)
{
	json_auto_t *users = query_local_node(c, "auth", "list_users");

	if (names_find_user(users, name) != NULL)
		return true;
	if (users == NULL)
		(void)fprintf(stderr,
		              "%s: cannot check that %s is a user: the local node is not serving\n",
		              c->program, name);
	else
		names_report_unknown_user(c, users, name);
	return false;
}

static void report_unknown_upstream(const struct cli *c, const json_t *upstreams, const char *name)
{
	(void)fprintf(stderr, "%s: %s: no such upstream; `erlmcp-admin upstreams` lists them",
	              c->program, name);
	print_suggestion(upstreams, "name", name);
}

static const json_t *find_upstream_of_tool(const struct cli *c, const json_t *upstreams,
                                           const char *tool)
{
	json_auto_t *query = json_pack("{s:o}", "upstream_of", json_text(tool));
	char *text = json_dumps(query, JSON_COMPACT);
	json_auto_t *response = text == NULL ? NULL : query_local_node(c, "can-i", text);

	free(text);
	return json_find(upstreams, "name", json_get_str(response, "upstream"));
}

const char *names_resolve_upstream(const struct cli *c, const json_t *upstreams, const char *name)
{
	const json_t *upstream = json_find(upstreams, "name", name);

	if (upstream != NULL)
		return json_get_str(upstream, "name");
	upstream = find_upstream_of_tool(c, upstreams, name);
	if (upstream == NULL) {
		report_unknown_upstream(c, upstreams, name);
		return NULL;
	}
	(void)fprintf(stderr, "%s belongs to upstream %s.\n", name, json_get_str(upstream, "name"));
	return json_get_str(upstream, "name");
}
