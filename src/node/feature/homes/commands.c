#include "node/feature/homes/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "lib/os/clock.h"
#include "node/cli/cli.h"
#include "node/cli/survey.h"
#include "node/feature/homes/handover.h"
#include "node/feature/homes/listing.h"
#include "node/feature/homes/requests.h"
#include "upstream/sandbox/home_entry.h"

enum { REQUEST_TIMEOUT_MS = 10000, WRITE_TIMEOUT_MS = 25000, HANDOVER_POLL_MS = 500 };

/* --- Listing --------------------------------------------------------------------------------- */

static int print_list(struct cli *c, json_t *homes)
{
	AUTO_BUF line = buf_with_limit(SIZE_MAX);
	char directory[PATH_MAX];
	int code;

	if (cli_flag_is_set(c, "--json")) {
		json_write_line(&line, json_incref(homes));
		(void)fwrite(line.base, 1, line.len, stdout);
		return buf_status(&line) == ST_OK ? CLI_OK : CLI_FAILED;
	}
	homes_print(homes);
	code = homes_find_directory(c, directory);
	if (code == CLI_OK)
		(void)printf("This node's files are in %s/ID/home.\n", directory);
	return code;
}

static int list_command(struct cli *c)
{
	json_auto_t *homes = NULL;
	int code = cli_load_config(c, CLI_LOAD_CONNECT);

	if (code == CLI_OK)
		code = homes_list(c, c->args[0], &homes);
	if (code == CLI_OK)
		code = print_list(c, homes);
	config_close(&c->config);
	return code;
}

/* --- Changing one home ----------------------------------------------------------------------- */

static int fail(const struct cli *c, const char *verb, const char *cause)
{
	AUTO_BUF id = buf_with_limit(SIZE_MAX);

	printable_text(&id, c->args[0]);
	(void)fprintf(stderr, "%s: cannot %s the home %s: %s\n", c->program, verb,
	              id.len > 0 ? buf_text(&id) : "\"\"", cause);
	return CLI_FAILED;
}

/* Print and audit what has been done to a home. Returns an exit code. */
static int report_change(struct cli *c, const char *action, const char *done, const json_t *home)
{
	const char *user = json_get_str(home, "user");
	const char *server = json_get_str(home, "server");
	char detail[4 * HOME_FACT_SIZE];
	const struct control_request request = {c->config.values.data_dir, HOMES_AUDIT_REQUEST,
	                                        (const char *const[]){detail, action}, 2,
	                                        REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	AUTO_BUF shown = buf_with_limit(SIZE_MAX);

	(void)snprintf(detail, sizeof detail, "%s (user %s, server %s)", json_get_str(home, "id"),
	               user[0] == '\0' ? "-" : user, server[0] == '\0' ? "-" : server);
	printable_text(&shown, detail);
	(void)printf("%s the home %s\n", done, buf_text(&shown));
	return cli_request(c, &request, &response);
}

/* Have the local node write to the table. Returns a new string with the cause of a failure, or
 * NULL. */
static json_t *write_record(const struct cli *c, const char *op, json_t *home)
{
	json_auto_t *reply = NULL;

	(void)json_object_set(home, "member", json_object_get(home, "node"));
	reply = homes_ask_local(c, op, home, WRITE_TIMEOUT_MS);
	if (reply == NULL)
		return json_string("the node did not respond");
	return json_incref(json_object_get(reply, "error"));
}

static bool is_withheld(const json_t *home)
{
	return json_is_str(json_object_get(home, "status"), "withheld");
}

/* Only 0.10.0 has used such a home, so no other node knows it. */
static bool lacks_server(const json_t *home)
{
	return json_get_str(home, "server")[0] == '\0';
}

/* Only a home with files can have a row or a pack. */
static bool can_be_on_record(const json_t *home)
{
	const bool is_row = json_get_str(home, "path")[0] == '\0';

	return json_get_bool(home, "has_table") && (is_row || json_get_int(home, "rank") != 0);
}

/* Delete an entry that is open and locked as fd. Its node may have been quicker. Returns 0 or an
 * errno value. */
static int delete_locked(const char *entry, int fd)
{
	char discarded[PATH_MAX];
	struct stat locked;
	struct stat named;
	int error;

	if (fstat(fd, &locked) != 0 || lstat(entry, &named) != 0)
		return errno == ENOENT ? 0 : errno;
	if (locked.st_ino != named.st_ino)
		return 0;
	error = home_entry_discard(entry, discarded);
	if (error == 0)
		error = home_entry_delete(discarded);
	return error == ENOENT ? 0 : error;
}

/* The lock keeps a process from starting in the entry meanwhile. The entry is deleted even if that
 * cannot be recorded, because a full disk may be the reason for both. */
static int clear_entry(struct cli *c, json_t *home, const char *entry, int fd)
{
	json_auto_t *failure = NULL;
	int error;
	int code;

	if (flock(fd, LOCK_EX | LOCK_NB) != 0)
		return fail(c, "delete",
		            errno == EWOULDBLOCK
		                ? "a server is using it; `erlmcp-admin user block` "
		                  "stops a user's servers"
		                : strerror(errno));
	if (can_be_on_record(home))
		failure = write_record(c, HOMES_DELETE, home);
	error = delete_locked(entry, fd);
	if (error != 0)
		return fail(c, "delete", strerror(error));
	code = report_change(c, "clear_home", "deleted", home);
	if (failure == NULL)
		return code;
	(void)fprintf(
	    stderr,
	    "%s: the deletion was not recorded (%s), so a copy may take the home's place; "
	    "check `erlmcp-admin home list` once this node serves\n",
	    c->program, json_string_value(failure));
	return CLI_FAILED;
}

static int clear_local(struct cli *c, json_t *home)
{
	const char *path = json_get_str(home, "path");
	char entry[PATH_MAX];
	int code;
	int fd;

	(void)snprintf(entry, sizeof entry, "%.*s", (int)(strrchr(path, '/') - path), path);
	fd = open(entry, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return fail(c, "delete", strerror(errno));
	code = clear_entry(c, home, entry, fd);
	(void)close(fd);
	return code;
}

static int clear_home(struct cli *c, json_t *home)
{
	const bool is_local =
	    json_get_str(home, "path")[0] != '\0' && strchr(json_get_str(home, "id"), '/') == NULL;
	json_auto_t *failure = NULL;

	if (is_local)
		return clear_local(c, home);
	if (!can_be_on_record(home) || is_withheld(home) || lacks_server(home) ||
	    json_is_str(json_object_get(home, "status"), "no user"))
		return fail(c, "delete", "only its own node can; run the command there");
	failure = write_record(c, HOMES_DELETE, home);
	if (failure != NULL)
		return fail(c, "delete", json_string_value(failure));
	return report_change(c, "clear_home", "deleted", home);
}

static int promote_home(struct cli *c, json_t *home)
{
	json_auto_t *failure = NULL;

	if (json_get_bool(home, "is_original"))
		return fail(c, "promote", "it is the original already");
	if (!json_get_bool(home, "has_table"))
		return fail(c, "promote", "that is possible only once all members are upgraded");
	if (!can_be_on_record(home) || is_withheld(home) || lacks_server(home))
		return fail(c, "promote", "it is not set aside; see `erlmcp-admin home list`");
	failure = write_record(c, HOMES_PROMOTE, home);
	if (failure != NULL)
		return fail(c, "promote", json_string_value(failure));
	return report_change(c, "promote_home", "promoted", home);
}

static int change_home(struct cli *c, const char *verb, int (*change)(struct cli *c, json_t *home))
{
	json_auto_t *home = NULL;
	int code = survey_connect_local(c);

	if (code == CLI_OK)
		code = homes_find(c, c->args[0], &home);
	if (code == CLI_OK && home == NULL)
		code = fail(c, verb, "there is no such home; see `erlmcp-admin home list`");
	else if (code == CLI_OK)
		code = change(c, home);
	config_close(&c->config);
	return code;
}

static int clear_command(struct cli *c)
{
	return change_home(c, "delete", clear_home);
}

static int promote_command(struct cli *c)
{
	return change_home(c, "promote", promote_home);
}

/* --- Handing over ---------------------------------------------------------------------------- */

/* Print a member's progress unless `printed` has the same text for it, and return its state. */
static enum handover_state print_progress(const struct survey_member *member, json_t *printed)
{
	json_auto_t *progress = json_parse(buf_view(&member->reply));
	const enum handover_state state = handover_state(progress);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	if (state != HANDOVER_UNKNOWN)
		handover_describe(member->name, progress, &text);
	else if (member->outcome == SURVEY_SILENT)
		buf_printf(&text, "%s did not respond, so it keeps its users' files", member->name);
	else
		buf_printf(&text,
		           "%s cannot hand over its users' files: it has an earlier release, or is "
		           "overloaded",
		           member->name);
	if (state != HANDOVER_IMPOSSIBLE)
		buf_u8(&text, '\n');
	if (!json_is_str(json_object_get(printed, member->name), buf_text(&text)))
		(void)fputs(buf_text(&text), stdout);
	(void)fflush(stdout);
	(void)json_object_set_new(printed, member->name, json_text(buf_text(&text)));
	return state;
}

/* All nodes are polled to the end, so that none takes the homes of another. A node that is down
 * from the start does not keep the others from finishing. */
static int await_handovers(struct survey *survey)
{
	json_auto_t *printed = json_object();
	bool is_waiting = true;
	int code = CLI_OK;

	for (bool is_first = true; is_waiting && code != CLI_FAILED; is_first = false) {
		if (!is_first)
			sleep_ms(HANDOVER_POLL_MS);
		homes_ask_members(survey, HOMES_HAND_OVER, NULL, REQUEST_TIMEOUT_MS);
		is_waiting = false;
		SURVEY_EACH (member, survey) {
			const enum handover_state state = print_progress(member, printed);

			if (is_first && member->outcome == SURVEY_SILENT)
				member->is_skipped = true;
			if (member->is_skipped && code == CLI_OK)
				code = CLI_DOWN;
			if (state == HANDOVER_WAITING)
				is_waiting = true;
			else if (state != HANDOVER_DONE && !member->is_skipped)
				code = CLI_FAILED;
		}
	}
	if (code == CLI_FAILED)
		homes_ask_members(survey, HOMES_END_HANDOVER, NULL, REQUEST_TIMEOUT_MS);
	return code;
}

static int hand_over_command(struct cli *c)
{
	AUTO_SURVEY survey = {.cli = c};
	int code = cli_load_config(c, CLI_LOAD_CONNECT);
	char node[NODE_NAME_MAX];

	for (size_t i = 0; code == CLI_OK && i < c->n_args; i++) {
		remote_node_name(c, c->args[i], node, sizeof node);
		(void)survey_add(&survey, node);
	}
	if (code == CLI_OK)
		code = await_handovers(&survey);
	config_close(&c->config);
	return code;
}

const struct cli_command home_commands[] = {
    {.name = "home list",
     .group = CLI_GROUP_USERS,
     .args = "[USER] [--json]",
     .summary = "List the servers' home directories and their copies",
     .example = "alice",
     .max_args = 1,
     .flags = cli_json_flags,
     .run = list_command},
    {.name = "home promote",
     .group = CLI_GROUP_USERS,
     .args = "ID",
     .summary = "Make a home that was set aside the original",
     .details = "The present original is set aside.",
     .example = "a9ada7fc9a8be2a1e7c50acc",
     .min_args = 1,
     .max_args = 1,
     .run = promote_command},
    {.name = "home clear",
     .group = CLI_GROUP_USERS,
     .args = "ID",
     .summary = "Delete a home directory and its copies",
     .details = "Only backups keep its files.",
     .example = "a9ada7fc9a8be2a1e7c50acc",
     .min_args = 1,
     .max_args = 1,
     .run = clear_command},
    {.name = "home hand-over",
     .group = CLI_GROUP_MEMBERS,
     .args = "NODE...",
     .summary = "Move all homes off nodes that will be erased",
     .details = "Stop them within 30 seconds. Exits with 2 if one is down.",
     .example = "erlmcp@node3",
     .min_args = 1,
     .max_args = MEMBERS_MAX,
     .run = hand_over_command},
    {0},
};
