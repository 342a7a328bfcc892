#include "node/feature/homes/listing.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/placement/home_row.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/fnv.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"
#include "node/cli/format.h"
#include "node/cli/status.h"
#include "node/cli/survey.h"
#include "node/cli/text_table.h"
#include "node/feature/homes/entries.h"
#include "node/feature/homes/handover.h"
#include "node/feature/homes/requests.h"

enum {
	REQUEST_TIMEOUT_MS = 10000,
	LIST_TIMEOUT_MS = 120000, /* a member measures every file */
	COUNTS_TIMEOUT_MS = 1000, /* `status` must stay quick */
	ROW_ID_OWNER_DIGITS = 16,
	USERS_SHOWN_MAX = 20,
	MIB = 1 << 20,
};

/* What the members have told so far. All of it is owned. */
struct listing {
	json_t *records; /* the last reply to HOMES_RECORDS, or NULL */
	int n_pages;
	json_t *rows;   /* all rows, by handover_key(); one whose entry is listed has "is_listed" */
	json_t *copies; /* see handover_add_copies() */
	json_t *seen;   /* has the key DISK/ID for each entry, because members can share a disk */
	json_t *homes;
};

/* --- Asking ---------------------------------------------------------------------------------- */

int homes_find_directory(struct cli *c, char ret[PATH_MAX])
{
	const struct control_request request = {c->config.values.data_dir, HOMES_DIRECTORY_REQUEST,
	                                        NULL, 0, REQUEST_TIMEOUT_MS};
	AUTO_CONTROL_RESULT response = {0};
	const int code = cli_request(c, &request, &response);

	if (code != CLI_OK)
		return code;
	(void)snprintf(ret, PATH_MAX, "%s", response.out.len > 0 ? buf_text(&response.out) : "");
	if (response.err.len > 0)
		(void)fprintf(stderr, "%s: %s", c->program, buf_text(&response.err));
	return response.exit_code;
}

static json_t *make_request(const char *op, const json_t *query)
{
	json_t *request = query == NULL ? json_object() : json_deep_copy(query);

	(void)json_object_set_new(request, "op", json_string(op));
	return request;
}

json_t *homes_ask_local(const struct cli *c, const char *op, const json_t *query, int timeout_ms)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	AUTO_CONTROL_RESULT response = {0};
	const char *argument;
	const struct control_request request = {c->config.values.data_dir, HOMES_THREAD_REQUEST,
	                                        &argument, 1, timeout_ms};

	json_write(&text, make_request(op, query));
	argument = buf_text(&text);
	if (argument == NULL || control_call(&request, &response) != ST_OK)
		return NULL;
	return json_parse(buf_view(&response.out));
}

static void call_members(struct survey *survey, const char *function, const json_t *value,
                         int timeout_ms)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *argument = survey_json_argument(&arena, value);

	(void)survey_ask(survey, &(struct remote_call){.module = "erlmcp_homes",
	                                               .function = function,
	                                               .args = &argument,
	                                               .n_args = 1,
	                                               .timeout_ms = timeout_ms});
}

void homes_ask_members(struct survey *survey, const char *op, const json_t *query, int timeout_ms)
{
	json_auto_t *request = make_request(op, query);

	call_members(survey, "request", request, timeout_ms);
}

/* --- Merging --------------------------------------------------------------------------------- */

/* A row has no entry's name, so its ID is made to look like one. */
static json_t *make_row_id(const json_t *row)
{
	return json_sprintf("%.*s%08" PRIx32, ROW_ID_OWNER_DIGITS, json_get_str(row, "owner"),
	                    fnv32_text(FNV32_BASIS, json_get_str(row, "server")));
}

/* Only a query that selects every row needs pages. */
static json_t *make_page_query(const json_t *query, int page)
{
	return json_object_size(query) > 0 ? json_deep_copy(query)
	                                   : json_pack("{s:i}", "page", page);
}

static struct listing open_listing(const struct cli *c, const json_t *query)
{
	struct listing listing = {.rows = json_object(),
	                          .copies = json_object(),
	                          .seen = json_object(),
	                          .homes = json_array()};
	char key[HOME_KEY_SIZE];
	json_t *row;
	size_t i;

	do {
		json_auto_t *page = make_page_query(query, listing.n_pages++);

		json_decref(listing.records);
		listing.records = homes_ask_local(c, HOMES_RECORDS, page, REQUEST_TIMEOUT_MS);
		json_array_foreach (json_object_get(listing.records, "rows"), i, row)
			(void)json_object_set(listing.rows, handover_key(row, key), row);
	} while (json_get_bool(listing.records, "has_more"));
	return listing;
}

static void close_listing(struct listing *listing)
{
	json_decref(listing->records);
	json_decref(listing->rows);
	json_decref(listing->copies);
	json_decref(listing->seen);
	json_decref(listing->homes);
}

static void add_original(const struct listing *listing, const json_t *row, json_t *home)
{
	const json_t *copy = handover_find_copy(listing->copies, row);

	if (json_get_str(row, "node")[0] != '\0')
		(void)json_object_set(home, "original_node", json_object_get(row, "node"));
	if (copy == NULL || !json_get_bool(home, "is_original"))
		return;
	(void)json_object_set(home, "copy_node", json_object_get(copy, "node"));
	(void)json_object_set(home, "copy_ms", json_object_get(copy, "time_ms"));
}

/* The table overrules the claims, where it has a row. */
static void apply_row(const struct listing *listing, const char *disk, json_t *entry)
{
	char key[HOME_KEY_SIZE];
	json_t *row = json_object_get(listing->rows, handover_key(entry, key));
	const char *status = json_get_str(entry, "status");
	const bool is_original = json_is_str(json_object_get(row, "disk"), disk) &&
	                         json_get_int(row, "rank") == json_get_int(entry, "rank") &&
	                         !json_get_bool(row, "is_packed");

	if (row == NULL || strcmp(status, "withheld") == 0)
		return;
	(void)json_object_set_new(entry, "is_original", json_boolean(is_original));
	if (is_original)
		(void)json_object_set_new(row, "is_listed", json_true());
	if (json_get_int(entry, "rank") != 0 && strcmp(status, "over quota") != 0)
		(void)json_object_set_new(entry, "status",
		                          json_string(is_original ? "original" : "set aside"));
	add_original(listing, row, entry);
}

static void add_entries(struct listing *listing, const struct survey_member *member,
                        const json_t *entries)
{
	const char *disk = json_get_str(json_object_get(listing->records, "disks"), member->name);
	char key[NODE_NAME_MAX + HOME_ENTRY_ID_SIZE];
	json_t *entry;
	size_t i;

	json_array_foreach (entries, i, entry) {
		const char *id = json_get_str(entry, "id");

		(void)snprintf(key, sizeof key, "%s/%s", disk[0] != '\0' ? disk : member->name, id);
		if (json_object_get(listing->seen, key) != NULL)
			continue;
		(void)json_object_set_new(listing->seen, key, json_true());
		/* Two members can have the same name for different files of one user. */
		if (!member->is_local)
			(void)json_object_set_new(entry, "id",
			                          json_sprintf("%s/%s", member->name, id));
		(void)json_object_set_new(entry, "node", json_text(member->name));
		apply_row(listing, disk, entry);
		(void)json_array_append(listing->homes, entry);
	}
}

static const char *describe_row(const json_t *row)
{
	if (json_get_str(row, "node")[0] == '\0')
		return json_get_str(row, "copy_node")[0] == '\0' ? "lost" : "away";
	return json_get_bool(row, "is_packed") ? "packed" : "away";
}

static void add_unlisted_rows(struct listing *listing)
{
	const char *key;
	json_t *row;

	json_object_foreach (listing->rows, key, row) {
		json_t *home;

		if (json_get_bool(row, "is_listed"))
			continue;
		home = json_pack("{s:o, s:s, s:s, s:s, s:i, s:i, s:s, s:s, s:s, s:I, s:b}", "id",
		                 make_row_id(row), "user", json_get_str(row, "user"), "server",
		                 json_get_str(row, "server"), "path", "", "bytes", 0, "written_ms",
		                 0, "status", describe_row(row), "node", json_get_str(row, "node"),
		                 "owner", json_get_str(row, "owner"), "rank",
		                 json_get_int(row, "rank"), "is_original", true);
		add_original(listing, row, home);
		(void)json_array_append_new(listing->homes, home);
	}
}

/* --- Listing --------------------------------------------------------------------------------- */

/* Returns a new array, or NULL after printing the cause. */
static json_t *list_local_entries(struct cli *c, const json_t *filter)
{
	char directory[PATH_MAX];
	json_t *entries;

	if (homes_find_directory(c, directory) != CLI_OK)
		return NULL;
	entries = homes_list_entries(directory, filter);
	if (entries == NULL)
		(void)fprintf(stderr, "%s: cannot list %s: %s\n", c->program, directory,
		              strerror(errno));
	return entries;
}

/* Ask all members, and the local one through its control socket, which always exists. */
static void ask_all(struct survey *survey, const char *op, const json_t *query, int timeout_ms)
{
	SURVEY_EACH (member, survey) {
		json_t *reply;

		if (!member->is_local)
			continue;
		reply = homes_ask_local(survey->cli, op, query, timeout_ms);
		member->is_skipped = true;
		member->outcome = reply == NULL ? SURVEY_FAILED : SURVEY_REPLIED;
		buf_reset(&member->reply);
		if (reply != NULL)
			json_write(&member->reply, reply);
	}
	homes_ask_members(survey, op, query, timeout_ms);
}

static void collect_copies(struct listing *listing, struct survey *survey, const json_t *filter)
{
	for (int i = 0; i < listing->n_pages; i++) {
		json_auto_t *page = make_page_query(filter, i);

		ask_all(survey, HOMES_COPIES, page, REQUEST_TIMEOUT_MS);
		SURVEY_EACH (member, survey) {
			json_auto_t *reply = json_parse(buf_view(&member->reply));

			handover_add_copies(listing->copies, member->name, reply);
		}
	}
}

static void collect_entries(struct listing *listing, struct survey *survey, const json_t *filter,
                            const json_t *local_entries)
{
	call_members(survey, "list", filter, LIST_TIMEOUT_MS);
	SURVEY_EACH (member, survey) {
		if (member->is_local)
			add_entries(listing, member, local_entries);
	}
	SURVEY_EACH (member, survey) {
		json_auto_t *entries = json_parse(buf_view(&member->reply));

		if (member->is_local)
			continue;
		if (entries == NULL && member->outcome == SURVEY_REPLIED)
			member->outcome = SURVEY_FAILED;
		add_entries(listing, member, entries);
	}
	(void)survey_report_silent(survey, "homes");
}

static void remove_internal_fields(json_t *homes)
{
	static const char *const fields[] = {"owner", "rank", "removal_ms", "is_original"};

	for (size_t i = 0; i < json_array_size(homes); i++) {
		for (size_t field = 0; field < ARRAY_LEN(fields); field++)
			(void)json_object_del(json_array_get(homes, i), fields[field]);
	}
}

int homes_list(struct cli *c, const char *user, json_t **ret)
{
	AUTO_SURVEY survey = survey_of_members(c);
	json_auto_t *filter =
	    user == NULL ? json_object() : json_pack("{s:o}", "user", json_text(user));
	json_auto_t *entries = survey.status == NULL ? NULL : list_local_entries(c, filter);
	struct listing listing;

	*ret = NULL;
	if (entries == NULL)
		return survey.status == NULL ? CLI_DOWN : CLI_FAILED;
	SURVEY_EACH (member, &survey)
		member->is_skipped = member->is_local;
	listing = open_listing(c, filter);
	if (json_object_size(listing.rows) > 0)
		collect_copies(&listing, &survey, filter);
	collect_entries(&listing, &survey, filter, entries);
	add_unlisted_rows(&listing);
	remove_internal_fields(listing.homes);
	*ret = json_incref(listing.homes);
	close_listing(&listing);
	return CLI_OK;
}

/* Returns a new array, or NULL after printing the cause. */
static json_t *find_entries(struct survey *survey, const char *name)
{
	json_auto_t *filter = json_pack("{s:s}", "id", name);
	json_t *entries;

	if (survey->members[0].is_local)
		return list_local_entries(survey->cli, filter);
	call_members(survey, "list", filter, LIST_TIMEOUT_MS);
	entries = json_parse(buf_view(&survey->members[0].reply));
	if (entries == NULL)
		survey_report_member(survey, survey->members[0].name, "homes");
	return entries;
}

int homes_find(struct cli *c, const char *id, json_t **ret)
{
	const char *slash = strrchr(id, '/');
	const char *name = slash == NULL ? id : slash + 1;
	char *node = slash == NULL ? xstrdup(c->config.values.node_name)
	                           : xstrndup(id, (size_t)(slash - id));
	AUTO_SURVEY survey = survey_of_node(c, node);
	json_auto_t *entries = NULL;
	json_auto_t *query = NULL;
	struct listing listing;

	free(node);
	*ret = NULL;
	if (!homes_is_id(name))
		return CLI_OK;
	entries = find_entries(&survey, name);
	if (entries == NULL)
		return CLI_FAILED;
	query = json_array_size(entries) > 0
	            ? json_pack("{s:s}", "owner", json_get_str(json_array_get(entries, 0), "owner"))
	            : json_pack("{s:s#}", "owner", name, ROW_ID_OWNER_DIGITS);
	listing = open_listing(c, query);
	add_entries(&listing, &survey.members[0], entries);
	add_unlisted_rows(&listing);
	*ret = json_incref(json_find(listing.homes, "id", survey.members[0].is_local ? name : id));
	(void)json_object_set(*ret, "has_table", json_object_get(listing.records, "has_table"));
	close_listing(&listing);
	return CLI_OK;
}

/* --- Printing -------------------------------------------------------------------------------- */

static void add_time_cell(struct text_table *table, const json_t *home, const char *field)
{
	const long long time_ms = json_get_int(home, field);
	char minute[32];

	text_table_add_cell(table,
	                    time_ms == 0 ? NULL : format_minute(time_ms, minute, sizeof minute));
}

void homes_print(const json_t *homes)
{
	AUTO_TEXT_TABLE table = {.width_max = NODE_NAME_MAX + HOME_ENTRY_ID_SIZE};
	const json_t *home;
	size_t i;

	text_table_add_row(&table, "ID", "USER", "SERVER", "WRITTEN", "SIZE", "STATUS",
	                   "ORIGINAL ON", "COPY ON", "COPIED");
	json_array_foreach (homes, i, home) {
		text_table_add_row(&table, json_opt_str(home, "id"), json_opt_str(home, "user"),
		                   json_opt_str(home, "server"));
		add_time_cell(&table, home, "written_ms");
		if (json_get_str(home, "path")[0] == '\0')
			text_table_add_cell(&table, NULL);
		else
			text_table_add_cellf(&table, "%lld MiB",
			                     (json_get_int(home, "bytes") + MIB - 1) / MIB);
		text_table_add_cell(&table, json_opt_str(home, "status"));
		text_table_add_cell(&table, json_opt_str(home, "original_node"));
		text_table_add_cell(&table, json_opt_str(home, "copy_node"));
		add_time_cell(&table, home, "copy_ms");
	}
	text_table_print(&table);
}

/* --- The status ------------------------------------------------------------------------------ */

/* The sums of the replies to HOMES_COUNTS. */
struct totals {
	long long homes;
	long long uncopied;
	long long too_large;
	json_t *larger; /* has a key for each user */
};

/* The members are asked only if there is something to count, and only those that will answer. */
static bool has_homes(const json_t *status)
{
	const json_t *rows =
	    json_find(json_object_get(status, "limits"), "name", "table_homes_rows");

	return json_get_int(rows, "in_use") > 0 ||
	       json_get_int(json_object_get(status, "homes"), "count") > 0;
}

static void add_counts(struct totals *totals, const json_t *counts)
{
	const json_t *user;
	size_t i;

	totals->homes += json_get_int(counts, "homes");
	totals->uncopied += json_get_int(counts, "uncopied");
	totals->too_large += json_get_int(counts, "too_large");
	json_array_foreach (json_object_get(counts, "larger"), i, user)
		(void)json_object_set_new(totals->larger, json_string_value(user), json_true());
}

static void describe_larger(json_t *users, struct buf *b)
{
	const char *user;
	json_t *unused;
	size_t n = 0;

	buf_printf(b, "These users have a larger home set aside:");
	json_object_foreach (users, user, unused) {
		if (n < USERS_SHOWN_MAX)
			buf_printf(b, "%s %s", n == 0 ? "" : ",", user);
		n++;
	}
	if (n > USERS_SHOWN_MAX)
		buf_printf(b, " and %zu more", n - USERS_SHOWN_MAX);
	buf_printf(b,
	           ". See `erlmcp-admin home list USER`, and then `home promote` or `home clear`.");
}

static void print_totals(const struct totals *totals, const json_t *missing)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const struct formatter formatter = {.out = &out};

	buf_printf(&text, "%lld with files, %lld without a current copy", totals->homes,
	           totals->uncopied);
	if (totals->too_large > 0)
		buf_printf(&text, ", %lld too large to copy", totals->too_large);
	if (json_array_size(missing) > 0)
		buf_printf(&text, "; not counting those on ");
	format_joined(missing, ", ", &text);
	buf_printf(&out, "\nHomes   ");
	format_wrapped(&formatter, buf_text(&text), 9, 8);
	if (json_object_size(totals->larger) > 0) {
		buf_reset(&text);
		describe_larger(totals->larger, &text);
		format_wrapped(&formatter, buf_text(&text), 9, 0);
	}
	(void)fputs(buf_text(&out), stdout);
	(void)fflush(stdout);
}

void homes_print_status(struct cli *c, json_t *status)
{
	AUTO_SURVEY survey = {.cli = c, .status = json_incref(status)};
	json_auto_t *larger = json_object();
	json_auto_t *missing = NULL;
	struct totals totals = {.larger = larger};
	const json_t *listed;
	size_t i;

	if (!has_homes(status))
		return;
	json_array_foreach (json_object_get(status, "members"), i, listed) {
		if (!json_get_bool(listed, "member"))
			continue;
		if (json_get_bool(listed, "self") || json_get_bool(listed, "heard"))
			(void)survey_add(&survey, json_get_str(listed, "name"));
		else
			survey_add(&survey, json_get_str(listed, "name"))->outcome = SURVEY_SILENT;
	}
	ask_all(&survey, HOMES_COUNTS, NULL, COUNTS_TIMEOUT_MS);
	SURVEY_EACH (member, &survey) {
		json_auto_t *counts = json_parse(buf_view(&member->reply));

		add_counts(&totals, counts);
	}
	missing = survey_missing(&survey);
	print_totals(&totals, missing);
}
