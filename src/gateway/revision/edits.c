#include "gateway/revision/edits.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "gateway/access/access.h"
#include "gateway/core/digest.h"
#include "gateway/core/state.h"
#include "gateway/revision/agreement.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/os/async_writer.h"
#include "lib/os/atomic_file.h"
#include "lib/os/path_io.h"
#include "lib/os/regular_file.h"
#include "upstream/config/layout.h"
#include "upstream/config/secret_mask.h"
#include "upstream/document.h"

#define RESTORE_NOTE "restored" /* in the data directory; holds the time of the backup */

enum {
	ROLLOUT_GRACE_US =
	    300000000, /* for a deployment tool to apply the files it has installed */
	RECORDS_FORMAT = 2,
	RECORDS_BYTES_MAX = 64,
};

/* The latest contents of a file that have been in force. All zeros if none are known. */
struct file_record {
	uint64_t revision; /* the latest that the node knew while the file had these contents */
	uint64_t digest;
};

struct records {
	struct file_record parts[REVISION_PARTS];
	uint64_t cluster_id;
};

enum verdict { VERDICT_UNKNOWN, VERDICT_IN_FORCE, VERDICT_OUTDATED, VERDICT_EDITED };

/* When a file was last written, as the first start after a restore finds it. */
enum file_age { AGE_NEW, AGE_BEFORE_RESTORE, AGE_BEFORE_BACKUP };

/* The latest comparison of a file's contents with a revision. */
struct comparison {
	uint64_t revision;
	uint64_t digest;
	enum verdict verdict;
	bool logged;
	int64_t alarm_due_us; /* 0 while there is nothing to report */
};

struct file_edits {
	struct gateway *gw;
	struct comparison comparisons[REVISION_PARTS];
	enum file_age ages[REVISION_PARTS]; /* AGE_NEW after the first check */
	struct records records;
	char records_path[PATH_MAX];
	struct async_writer *writer; /* started by the first write */
	atomic_bool unsaved;
	char alarm[ALARM_TEXT_MAX]; /* as last sent to the node */
};

/* --- Records --------------------------------------------------------------------------------- */

static struct records load_records(const char *data_dir, char ret_path[PATH_MAX])
{
	AUTO_BUF b = buf_with_limit(RECORDS_BYTES_MAX);
	struct records records = {0};
	const char *cause;
	struct cursor c;
	uint8_t format;
	bool valid;

	(void)snprintf(ret_path, PATH_MAX, "%s/config_files", data_dir);
	valid = regular_file_read(ret_path, &b, &cause) == ST_OK;
	c = cursor_of(b.base, b.len);
	valid = valid && cursor_u8(&c, &format) == ST_OK && format == RECORDS_FORMAT;
	for (enum revision_part p = 0; p < REVISION_PARTS; p++)
		valid = valid && cursor_u64(&c, &records.parts[p].revision) == ST_OK &&
		        cursor_u64(&c, &records.parts[p].digest) == ST_OK;
	valid = valid && cursor_u64(&c, &records.cluster_id) == ST_OK;
	return valid ? records : (struct records){0};
}

/* Runs on the writer's thread. */
static void write_records(void *arg, const void *bytes, size_t len)
{
	struct file_edits *edits = arg;

	if (atomic_file_replace(edits->records_path, 0600, bytes, len) != ST_OK)
		edits->unsaved = true;
}

static void save_records(struct file_edits *edits)
{
	AUTO_BUF b = buf_with_limit(RECORDS_BYTES_MAX);

	if (!atomic_exchange(&edits->unsaved, false))
		return;
	buf_u8(&b, RECORDS_FORMAT);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		buf_u64(&b, edits->records.parts[p].revision);
		buf_u64(&b, edits->records.parts[p].digest);
	}
	buf_u64(&b, edits->records.cluster_id);
	if (buf_status(&b) != ST_OK ||
	    (edits->writer == NULL &&
	     async_writer_new(write_records, edits, &edits->writer) != ST_OK) ||
	    async_writer_enqueue(edits->writer, b.base, b.len) != ST_OK)
		edits->unsaved = true;
}

static void record_contents(struct file_edits *edits, enum revision_part part, uint64_t number,
                            uint64_t digest)
{
	struct file_record *record = &edits->records.parts[part];

	if (record->revision != number || record->digest != digest)
		edits->unsaved = true;
	*record = (struct file_record){number, digest};
}

/* After a restore, contents that were once in force may be newer than the revision. */
static void enter_cluster(struct file_edits *edits, uint64_t cluster_id)
{
	if (edits->records.cluster_id == cluster_id)
		return;
	edits->records = (struct records){.cluster_id = cluster_id};
	edits->unsaved = true;
}

bool file_edits_has_served(const struct file_edits *edits, uint64_t cluster_id)
{
	return edits->records.cluster_id == cluster_id;
}

void file_edits_mark_served(struct file_edits *edits, uint64_t cluster_id)
{
	enter_cluster(edits, cluster_id);
	save_records(edits);
}

/* --- After a restore ------------------------------------------------------------------------- */

bool file_edits_note_restore(const char *data_dir, int64_t backup_ms)
{
	AUTO_BUF b = buf_with_limit(RECORDS_BYTES_MAX);
	char path[PATH_MAX];

	(void)snprintf(path, sizeof path, "%s/" RESTORE_NOTE, data_dir);
	buf_u64(&b, (uint64_t)backup_ms);
	return buf_status(&b) == ST_OK && atomic_file_replace(path, 0600, b.base, b.len) == ST_OK;
}

static uint64_t modified_ms(const struct stat *file)
{
	return (uint64_t)file->st_mtim.tv_sec * 1000 + (uint64_t)file->st_mtim.tv_nsec / 1000000;
}

static enum file_age find_age(const char *data_dir, const char *path)
{
	AUTO_BUF b = buf_with_limit(RECORDS_BYTES_MAX);
	char note_path[PATH_MAX];
	uint64_t backup_ms;
	struct stat note;
	struct stat file;
	const char *cause;
	struct cursor c;

	(void)snprintf(note_path, sizeof note_path, "%s/" RESTORE_NOTE, data_dir);
	if (path == NULL || regular_file_read(note_path, &b, &cause) != ST_OK)
		return AGE_NEW;
	c = cursor_of(b.base, b.len);
	if (cursor_u64(&c, &backup_ms) != ST_OK || path_io_stat(note_path, &note) != 0 ||
	    path_io_stat(path, &file) != 0)
		return AGE_NEW;
	if (modified_ms(&file) <= backup_ms)
		return AGE_BEFORE_BACKUP;
	return modified_ms(&file) < modified_ms(&note) ? AGE_BEFORE_RESTORE : AGE_NEW;
}

/* --- Comparing ------------------------------------------------------------------------------- */

uint64_t file_edits_digest(const struct gateway *gw, json_t *document)
{
	const size_t flags = JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY;
	const size_t len = json_dumpb(document, NULL, 0, flags);
	char *text = len == 0 ? NULL : malloc(len);
	json_auto_t *list = NULL;
	const char *name;
	json_t *entry;

	if (text != NULL && json_dumpb(document, text, len, flags) == len)
		list = json_pack("[s, s%]", "configuration file", text, len);
	free(text);
	if (list == NULL)
		return 0;
	json_object_foreach (upstream_config_entries(document), name, entry)
		(void)json_array_append_new(list, json_string(name));
	return gateway_json_digest(gw, list) | 1;
}

/* Return VERDICT_IN_FORCE if a file has the contents of the given revision, VERDICT_EDITED if it
 * has others, or VERDICT_UNKNOWN if the revision cannot be read. */
static enum verdict compare_with_revision(const struct gateway *gw, uint64_t number,
                                          enum revision_part part, const struct file_contents *file)
{
	json_auto_t *stored = NULL;
	json_auto_t *own = NULL;

	if (revision_read(gw, number, part, &stored) != ST_OK)
		return VERDICT_UNKNOWN;
	if (part == REVISION_RULES)
		return json_equal(file->document, stored) ? VERDICT_IN_FORCE : VERDICT_EDITED;
	/* The file may be the output of `erlmcp-admin show`. */
	own = secret_mask_restore(file->document, stored);
	if (own == NULL)
		return VERDICT_UNKNOWN;
	return upstream_document_equal(own, stored) ? VERDICT_IN_FORCE : VERDICT_EDITED;
}

static bool began_with_adoption(const struct gateway *gw)
{
	json_auto_t *history = revision_history(gw);
	const json_t *oldest = json_array_get(history, json_array_size(history) - 1);

	return strcmp(json_get_str(oldest, "via"), "file") == 0;
}

/* A restored node has lost its records, and the history may no longer have the first day's files.
 * One that was written after the backup can be a mere copy. It is an edit only if the history goes
 * back to the adoption of the files, and so has all contents that were ever in force. */
static bool is_left_from_before_restore(const struct file_edits *edits, enum revision_part part)
{
	if (edits->ages[part] == AGE_BEFORE_RESTORE)
		return !began_with_adoption(edits->gw);
	return edits->ages[part] == AGE_BEFORE_BACKUP;
}

static enum verdict judge_contents(const struct file_edits *edits, enum revision_part part,
                                   const struct file_contents *file)
{
	const struct file_record *record = &edits->records.parts[part];
	uint64_t number = revision_current(edits->gw).number;
	enum verdict verdict = compare_with_revision(edits->gw, number, part, file);

	if (verdict != VERDICT_EDITED) /* an unreadable revision raises another alarm */
		return verdict;
	/* An adoption may have missed an edit that the node had just begun to serve. */
	if (file->digest == record->digest &&
	    (record->revision > 0 || !began_with_adoption(edits->gw)))
		return VERDICT_OUTDATED;
	/* The edit may have been applied and then replaced while this node was stopped. Earlier
	 * revisions do not count: going back to one of them is an edit like any other. */
	while (--number > record->revision && verdict == VERDICT_EDITED) {
		verdict = compare_with_revision(edits->gw, number, part, file);
		if (verdict == VERDICT_IN_FORCE)
			return VERDICT_OUTDATED;
	}
	return VERDICT_EDITED;
}

static void compare_file(struct file_edits *edits, enum revision_part part,
                         const struct file_contents *file)
{
	const uint64_t digest = file->digest;
	const uint64_t number = revision_current(edits->gw).number;
	struct comparison *last = &edits->comparisons[part];

	if (last->revision == number && last->digest == digest && last->verdict != VERDICT_UNKNOWN)
		return;
	last->logged = last->logged && last->digest == digest;
	last->revision = number;
	last->digest = digest;
	last->verdict = digest == 0 ? VERDICT_UNKNOWN : judge_contents(edits, part, file);
	if (last->verdict == VERDICT_IN_FORCE || last->verdict == VERDICT_OUTDATED)
		record_contents(edits, part, number, digest);
}

/* --- Reporting ------------------------------------------------------------------------------- */

/* Return what the operator must be told about a file, or NULL. */
static const char *find_problem(const struct file_edits *edits, enum revision_part part,
                                const struct file_contents *file)
{
	const enum verdict verdict = edits->comparisons[part].verdict;

	/* Whoever has set mcp_rules_file expects access control, unless they removed the rules. */
	if (part == REVISION_RULES && verdict != VERDICT_IN_FORCE && !access_has_rules(edits->gw) &&
	    (file->missing || revision_current(edits->gw).changed[part] == 1))
		return "the revision has no rules, so every accepted client may use all upstreams";
	if (!file->missing && file->error[0] != '\0')
		return file->error;
	return verdict == VERDICT_EDITED ? "edits take effect only when they are applied" : NULL;
}

static const char *describe_deviation(const struct file_contents *file, const char *problem)
{
	if (file->missing)
		return "is missing";
	if (problem != NULL)
		return "has an edit that is not in force";
	return "is older than the revision in force";
}

/* A file may lack later revisions, so applying it could give withdrawn access back. That cannot
 * happen while no rules are in force. */
static void describe_problem(const struct file_edits *edits, enum revision_part part,
                             const struct file_contents *file, const char *problem,
                             char ret[ALARM_TEXT_MAX])
{
	const char *name = agreement_part_name(part);

	if (part == REVISION_RULES && !access_has_rules(edits->gw))
		(void)snprintf(ret, ALARM_TEXT_MAX,
		               "the rules file is not in force: %.200s. Run `erlmcp-admin apply "
		               "--rules %.512s`",
		               problem, file->path);
	else
		(void)snprintf(
		    ret, ALARM_TEXT_MAX,
		    "the %s file is not in force: %.200s. Do not apply it, because it may "
		    "be outdated. Repeat any edit in the output of `erlmcp-admin show --%s`, "
		    "and apply that. Then replace %.200s with the output of "
		    "`erlmcp-admin show --no-base --%s`",
		    name, problem, name, file->path, name);
}

static void report_file(struct file_edits *edits, enum revision_part part,
                        const struct file_contents *file, struct buf *status, struct buf *alarm)
{
	const int64_t now_us = frontend_now_us(edits->gw->frontend);
	struct comparison *last = &edits->comparisons[part];
	const char *problem = find_problem(edits, part, file);
	const char *name = agreement_part_name(part);
	char text[ALARM_TEXT_MAX];

	if (file->missing || problem != NULL || last->verdict == VERDICT_OUTDATED)
		buf_printf(status, "%sthe %s file %s", status->len == 0 ? "" : "; ", name,
		           describe_deviation(file, problem));
	if (problem == NULL) {
		last->alarm_due_us = 0;
		last->logged = false;
		return;
	}
	describe_problem(edits, part, file, problem, text);
	if (!last->logged)
		frontend_log_forms(edits->gw->frontend, LOG_WARNING, text,
		                   "an edited servers or rules file is not in force");
	last->logged = true;
	if (last->alarm_due_us == 0)
		last->alarm_due_us =
		    now_us + (edits->gw->config.files_seed_only ? ROLLOUT_GRACE_US : 0);
	if (now_us >= last->alarm_due_us)
		buf_printf(alarm, "%s%s", alarm->len == 0 ? "" : "; ", text);
}

static void update_alarm(struct file_edits *edits, const char *text)
{
	if (text == NULL || strncmp(edits->alarm, text, sizeof edits->alarm - 1) == 0)
		return;
	(void)snprintf(edits->alarm, sizeof edits->alarm, "%s", text);
	/* An active alarm would keep its text. */
	frontend_set_alarm(edits->gw->frontend, ALARM_EDIT_NOT_APPLIED, NULL);
	if (text[0] != '\0')
		frontend_set_alarm(edits->gw->frontend, ALARM_EDIT_NOT_APPLIED, text);
}

void file_edits_check(struct file_edits *edits, uint64_t cluster_id,
                      const struct file_contents files[REVISION_PARTS], struct buf *status)
{
	AUTO_BUF alarm = buf_with_limit(SIZE_MAX);

	enter_cluster(edits, cluster_id);
	for (enum revision_part p = 0; p < REVISION_PARTS; p++) {
		/* Nobody has edited it here, and applying it could give withdrawn access back. */
		if (files[p].brought || is_left_from_before_restore(edits, p))
			record_contents(edits, p, revision_current(edits->gw).number,
			                files[p].digest);
		edits->ages[p] = AGE_NEW;
		if (files[p].followed && edits->records.parts[p].revision == 0)
			record_contents(edits, p, 0, files[p].digest);
		if (files[p].path == NULL || revision_current(edits->gw).number == 0)
			continue;
		compare_file(edits, p, &files[p]);
		report_file(edits, p, &files[p], status, &alarm);
	}
	save_records(edits);
	update_alarm(edits, buf_text(&alarm));
}

struct file_edits *file_edits_new(struct gateway *gw)
{
	struct file_edits *edits = xcalloc(1, sizeof *edits);

	edits->gw = gw;
	edits->records = load_records(gw->config.data_dir, edits->records_path);
	if (edits->records.cluster_id == 0) {
		edits->ages[REVISION_SERVERS] =
		    find_age(gw->config.data_dir, gw->config.servers_file);
		edits->ages[REVISION_RULES] = find_age(gw->config.data_dir, gw->config.rules_file);
	}
	return edits;
}

void file_edits_free(struct file_edits *edits)
{
	if (edits == NULL)
		return;
	async_writer_free(edits->writer);
	free(edits);
}
