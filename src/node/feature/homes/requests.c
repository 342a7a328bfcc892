#include "node/feature/homes/requests.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/auth/auth.h"
#include "gateway/core/state.h"
#include "gateway/placement/copy_rules.h"
#include "gateway/placement/copy_service.h"
#include "gateway/placement/home_report.h"
#include "gateway/placement/home_table.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/base/user_name.h"
#include "node/api/api.h"
#include "upstream/homes.h"

enum { PAGE_ROWS = 2000 };

static void reply(struct frontend_request *request, json_t *result)
{
	AUTO_BUF text = buf_with_limit(API_MEMORY_MAX);

	json_write(&text, result);
	frontend_reply(request, ST_OK, &text);
}

/* --- Reading --------------------------------------------------------------------------------- */

static const char *name_at(const struct home_table *table, struct home_place place)
{
	const struct home_member *member = home_table_find_member(table, place.member);

	return member == NULL || home_table_is_gone(table, place.disk) ? "" : member->name;
}

static json_t *encode_disk(uint64_t disk)
{
	return json_sprintf("%016" PRIx64, disk);
}

/* Return the disk of the node with this name, or 0 if another node has it too. */
static uint64_t find_own_disk(const struct home_table *table, const char *name)
{
	const struct home_member *member = home_table_find_member(table, home_member_id(name));
	size_t n;
	const struct home_member *members = home_table_members(table, &n);

	for (size_t i = 0; member != NULL && i < n; i++) {
		if (members[i].id != member->id && members[i].disk == member->disk &&
		    !members[i].is_retired)
			return 0;
	}
	return member == NULL ? 0 : member->disk;
}

/* The rows that a query selects; see HOMES_RECORDS. */
struct selection {
	const struct home_table *table;
	const char *user; /* or NULL */
	const char *owner;
	bool has_member;
	uint64_t disk; /* of that member, or 0 */
	size_t position;
	size_t end;
};

static struct selection select_rows(const struct home_table *table, const json_t *query)
{
	const char *member = json_opt_str(query, "member");
	const size_t first = (size_t)json_get_int(query, "page") * PAGE_ROWS;

	return (struct selection){
	    .table = table,
	    .user = json_opt_str(query, "user"),
	    .owner = json_get_str(query, "owner"),
	    .has_member = member != NULL,
	    .disk = member == NULL ? 0 : find_own_disk(table, member),
	    .position = first,
	    .end = json_object_get(query, "page") == NULL ? SIZE_MAX : first + PAGE_ROWS};
}

static bool next_row(struct selection *selection, struct home_row *ret)
{
	while (home_table_next(selection->table, &selection->position, ret) &&
	       selection->position <= selection->end) {
		if (selection->has_member &&
		    (selection->disk == 0 || ret->original.disk != selection->disk))
			continue;
		if (selection->user != NULL && !user_names_equal(selection->user, ret->user))
			continue;
		if (text_starts_with(ret->name.owner, selection->owner))
			return true;
	}
	return false;
}

static json_t *encode_row(const struct home_table *table, const struct home_row *row)
{
	return json_pack("{s:o, s:o, s:o, s:I, s:o, s:b, s:o, s:o}", "owner",
	                 json_text(row->name.owner), "server", json_text(row->name.server), "user",
	                 json_text(row->user), "rank", (json_int_t)row->rank, "disk",
	                 encode_disk(row->original.disk), "is_packed", row->is_packed, "node",
	                 json_text(name_at(table, row->original)), "copy_node",
	                 json_text(name_at(table, row->copy)));
}

static json_t *read_records(struct gateway *gw, const json_t *query)
{
	const struct home_table *table = home_table_of(gw);
	size_t n;
	const struct home_member *members = home_table_members(table, &n);
	const bool has_servers =
	    gw->config.upstreams != NULL && upstream_set_has_homes(gw->config.upstreams);
	struct selection selection = select_rows(table, query);
	json_t *disks = json_object();
	json_t *rows = json_array();
	struct home_row row;

	for (size_t i = 0; i < n; i++) {
		if (!home_table_is_gone(table, members[i].disk))
			(void)json_object_set_new(disks, members[i].name,
			                          encode_disk(members[i].disk));
	}
	while (next_row(&selection, &row))
		(void)json_array_append_new(rows, encode_row(table, &row));
	return json_pack("{s:b, s:b, s:o, s:o, s:b}", "has_table", home_table_is_used(table),
	                 "has_servers", has_servers, "disks", disks, "rows", rows, "has_more",
	                 selection.position > selection.end);
}

static json_t *read_copies(struct gateway *gw, const json_t *query)
{
	struct selection selection = select_rows(home_table_of(gw), query);
	json_t *copies = json_array();
	struct home_row row;

	while (next_row(&selection, &row)) {
		const json_int_t time_ms = copies_find_time(gw, &row);

		if (time_ms != 0)
			(void)json_array_append_new(
			    copies,
			    json_pack("{s:o, s:o, s:I}", "owner", json_text(row.name.owner),
			              "server", json_text(row.name.server), "time_ms", time_ms));
	}
	return json_pack("{s:o}", "copies", copies);
}

static json_t *read_counts(struct gateway *gw, const json_t *)
{
	const struct home_report *report = home_report_of(gw);
	const struct copy_counts counts = copies_count(gw);
	const struct home_entry *entry;
	json_t *larger = json_array();

	for (size_t position = 0; (entry = home_report_next(report, &position)) != NULL;) {
		if (home_report_hides_larger(report, entry))
			(void)json_array_append_new(
			    larger, json_text(entry->user[0] != '\0' ? entry->user : entry->id));
	}
	return json_pack("{s:I, s:I, s:I, s:o}", "homes", (json_int_t)counts.homes, "uncopied",
	                 (json_int_t)counts.uncopied, "too_large", (json_int_t)counts.too_large,
	                 "larger", larger);
}

static json_t *hand_over(struct gateway *gw, const json_t *)
{
	return copies_hand_over(gw);
}

static json_t *poll_census(struct gateway *gw, const json_t *query)
{
	return copies_poll_census(gw, json_get_str(query, "member"), auth_list_principals);
}

static json_t *prepare_backup(struct gateway *gw, const json_t *query)
{
	const int64_t age_ms = MIN(MAX(json_get_int(query, "age_ms"), 0), INT32_MAX);
	const struct copy_backlog backlog = copies_prepare_backup(gw, age_ms * 1000);

	return json_pack("{s:I, s:b}", "homes", (json_int_t)backlog.homes, "is_shrinking",
	                 backlog.is_shrinking);
}

static json_t *prolong_handover(struct gateway *gw, const json_t *)
{
	copies_prolong_handover(gw);
	return json_object();
}

static json_t *end_handover(struct gateway *gw, const json_t *)
{
	copies_cancel_handover(gw);
	return json_object();
}

/* --- Writing --------------------------------------------------------------------------------- */

static void refuse(struct frontend_request *request, const char *cause)
{
	reply(request, json_pack("{s:s}", "error", cause));
}

static void on_written(void *arg, enum status st)
{
	if (st == ST_OK)
		reply(arg, json_object());
	else if (st == ST_REFUSED)
		refuse(arg, "the record has just changed; repeat the command");
	else
		refuse(arg, status_text(st));
}

static struct home_name parse_name(const json_t *query)
{
	struct home_name name = {0};

	(void)snprintf(name.owner, sizeof name.owner, "%s", json_get_str(query, "owner"));
	(void)snprintf(name.server, sizeof name.server, "%s", json_get_str(query, "server"));
	return name;
}

static void retire_member(struct home_table *table, const json_t *query,
                          struct frontend_request *request)
{
	home_table_retire(table, json_get_str(query, "member"), json_get_bool(query, "is_retired"),
	                  on_written, request);
}

static void delete_entry(struct home_table *table, const json_t *query,
                         struct frontend_request *request)
{
	struct home_name name = parse_name(query);

	if (name.server[0] == '\0')
		memcpy(name.server, COPY_UNKNOWN_SERVER, sizeof COPY_UNKNOWN_SERVER);
	home_table_delete(table, &name, json_get_int(query, "rank"), on_written, request);
}

static void promote_entry(struct home_table *table, const json_t *query,
                          struct frontend_request *request)
{
	const struct home_member *member =
	    home_table_find_member(table, home_member_id(json_get_str(query, "member")));
	const json_t *removal = json_object_get(query, "removal_ms");
	const struct home_name name = parse_name(query);
	const int64_t rank = json_get_int(query, "rank");
	struct home_row row;

	if (member == NULL || !home_table_find(table, &name, &row))
		refuse(request, "the cluster has no record of an original for it to replace");
	else if (home_table_covers_entry(table, &name, rank))
		refuse(request, "it is being deleted");
	else if (home_table_withholds(table, name.owner, rank) ||
	         (removal != NULL && json_integer_value(removal) != row.removal_ms))
		refuse(request, "it belongs to another holder of the user's name");
	else
		home_table_make_original(table, &row, (struct home_place){member->id, member->disk},
		                         rank, on_written, request);
}

/* --- Dispatch -------------------------------------------------------------------------------- */

/* Each has one of the two functions. */
static const struct operation {
	const char *name;
	json_t *(*answer)(struct gateway *gw, const json_t *query);
	void (*write)(struct home_table *table, const json_t *query,
	              struct frontend_request *request);
} operations[] = {
    {HOMES_RECORDS, .answer = read_records},
    {HOMES_COPIES, .answer = read_copies},
    {HOMES_COUNTS, .answer = read_counts},
    {HOMES_PREPARE_BACKUP, .answer = prepare_backup},
    {HOMES_HAND_OVER, .answer = hand_over},
    {HOMES_CENSUS, .answer = poll_census},
    {HOMES_PROLONG_HANDOVER, .answer = prolong_handover},
    {HOMES_END_HANDOVER, .answer = end_handover},
    {HOMES_RETIRE, .write = retire_member},
    {HOMES_DELETE, .write = delete_entry},
    {HOMES_PROMOTE, .write = promote_entry},
};

static const struct operation *find_operation(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
		if (strcmp(operations[i].name, name) == 0)
			return &operations[i];
	}
	return NULL;
}

bool homes_request_writes(const char *op)
{
	const struct operation *operation = find_operation(op);

	return operation != NULL && operation->write != NULL;
}

void homes_on_request(struct frontend_request *request)
{
	json_auto_t *query = json_parse((struct bytes_view){request->payload, request->len});
	const struct operation *operation = find_operation(json_get_str(query, "op"));
	struct gateway *gw = gateway_of(request->frontend);

	if (operation == NULL || gw == NULL)
		frontend_reply(request, ST_NOT_FOUND, NULL);
	else if (operation->answer != NULL)
		reply(request, operation->answer(gw, query));
	else if (!home_table_is_current(home_table_of(gw)))
		refuse(request, "this node does not serve");
	else
		operation->write(home_table_of(gw), query, request);
}
