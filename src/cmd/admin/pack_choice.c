#include "cmd/admin/pack_choice.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "auth/identity/tables.h"
#include "cmd/admin/backup.h"
#include "cmd/admin/pack_lists.h"
#include "gateway/placement/home_row.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "node/cli/format.h"
#include "replication/store/archive.h"
#include "replication/store/store.h"
#include "replication/table/list.h"
#include "upstream/homes.h"

enum { LABEL_SIZE = PACK_USER_SIZE + PACK_SERVER_SIZE + 64 };

/* The state of pack_choice_make(). */
struct chooser {
	const struct pack_choice_input *input;
	struct pack_choice *choice;
	size_t capacity;       /* of choice->packs */
	const char *directory; /* that is being listed */
	json_t *listed;        /* a set of packs */
	json_t *sources;       /* by source, the name of the latest of those */
	json_t *removals;      /* by owner, the time of the latest removal in the backup */
	json_t *seen_removals; /* likewise, but wherever it shows */
	json_t *deletions;     /* by home_row_key(), the generation up to which packs are deleted */
	json_t *covered;       /* a set of home_row_key(), for homes that have a pack or are here */
	json_t *indexes;       /* by home_row_key(), an array of indexes in choice->packs */
};

/* The set takes text, which is a new string. */
static void add_text(json_t *set, char *text)
{
	(void)json_object_set_new_nocheck(set, text, json_true());
	free(text);
}

static void raise_to(json_t *numbers, const char *key, int64_t value)
{
	if (value > json_get_int(numbers, key))
		(void)json_object_set_new_nocheck(numbers, key, json_integer(value));
}

static const char *make_key(const char *owner, const char *server, char ret[HOME_KEY_SIZE])
{
	struct home_name name;

	(void)snprintf(name.owner, sizeof name.owner, "%.*s", HOME_OWNER_SIZE - 1, owner);
	(void)snprintf(name.server, sizeof name.server, "%.*s", HOME_SERVER_SIZE - 1, server);
	return home_row_key(&name, ret);
}

static const char *make_label(const char *user, const char *server, char ret[LABEL_SIZE])
{
	(void)snprintf(ret, LABEL_SIZE, "%s (%s)", user[0] == '\0' ? "-" : user,
	               server[0] == '\0' ? "-" : server);
	return ret;
}

bool pack_belongs_to_node(const struct pack_info *info)
{
	return info->kind == PACK_KIND_SHARED || info->kind == PACK_KIND_ASIDE;
}

/* --- Removals and deletions ------------------------------------------------------------------ */

static void add_block(void *removals, const struct table_row *row)
{
	json_auto_t *principals = block_removed_principals(row);
	json_auto_t *record = json_parse(row->value);
	char owner[HOME_OWNER_SIZE];

	for (size_t i = 0; i < json_array_size(principals); i++) {
		upstream_home_owner(json_string_value(json_array_get(principals, i)), owner);
		raise_to(removals, owner, json_get_int(record, "created_ms"));
	}
}

static void add_lifted_block(void *removals, const struct table_row *row)
{
	json_auto_t *record = json_parse(row->value);
	char owner[HOME_OWNER_SIZE];

	/* This cuts off the time that follows the owner in the key. */
	(void)snprintf(owner, sizeof owner, "%.*s", (int)row->key.len, row->key.at);
	raise_to(removals, owner, json_get_int(record, "created_ms"));
}

static void add_removals(json_t *removals, const struct store *s)
{
	table_foreach(s, &blocked_users_table, 0, add_block, removals);
	table_foreach(s, &removals_table, 0, add_lifted_block, removals);
}

static void add_deletion(void *deletions, const struct table_row *row)
{
	const uint8_t *slash = memrchr(row->key.at, '/', row->key.len);
	struct home_deletion deletion;
	char key[HOME_KEY_SIZE];

	if (slash == NULL || !home_deletion_decode(row, &deletion))
		return;
	(void)snprintf(key, sizeof key, "%.*s", (int)(slash - row->key.at), row->key.at);
	raise_to(deletions, key, (int64_t)deletion.generation);
}

/* Returns false if the file is not an intact backup of this cluster. */
static bool read_other_backup(struct chooser *chooser, const char *directory, const char *name)
{
	char *path = xasprintf("%s/%s", directory, name);
	struct archive_header header;
	struct store *s = NULL;
	const bool is_read = store_new(&s) == ST_OK && backup_try_load(path, s, &header) &&
	                     header.cluster_id == chooser->input->header->cluster_id;

	if (is_read)
		add_removals(chooser->seen_removals, s);
	store_free(s);
	free(path);
	return is_read;
}

/* The names of scheduled backups begin with their time. */
static void read_newest_backup(struct chooser *chooser, const char *directory)
{
	char *pattern = xasprintf("*-%016" PRIx64 ".backup", chooser->input->header->cluster_id);
	struct dirent **items = NULL;
	bool is_read = false;

	for (int i = scandir(directory, &items, NULL, alphasort) - 1; i >= 0; i--) {
		if (!is_read && fnmatch(pattern, items[i]->d_name, 0) == 0)
			is_read = read_other_backup(chooser, directory, items[i]->d_name);
		free(items[i]);
	}
	free((void *)items);
	free(pattern);
}

/* A cluster forgets a removal in time, so only one that the backup should have counts. */
static void note_removal(struct chooser *chooser, const char *owner, int64_t removal_ms)
{
	if (removal_ms > chooser->input->header->created_ms - HOME_REMOVAL_KNOWN_MS)
		raise_to(chooser->seen_removals, owner, removal_ms);
}

static void read_entry(struct chooser *chooser, const char *entry)
{
	char server[HOME_FACT_SIZE];
	char owner[HOME_FACT_SIZE];
	char value[HOME_FACT_SIZE];
	char key[HOME_KEY_SIZE];

	if (home_fact_read(entry, HOME_FACT_OWNER, owner) != 0)
		return;
	(void)home_fact_read(entry, HOME_FACT_REMOVAL, value);
	note_removal(chooser, owner, strtoll(value, NULL, 10));
	(void)home_fact_read(entry, HOME_FACT_SERVER, server);
	if (home_fact_read(entry, HOME_FACT_RANK, value) == 0)
		add_text(chooser->covered, xstrdup(make_key(owner, server, key)));
}

static void read_own_pack(void *arg, const struct pack_info *info, int error)
{
	struct chooser *chooser = arg;
	char key[HOME_KEY_SIZE];

	if (error == 0 && info->has_removal)
		note_removal(chooser, info->owner, info->removal_ms);
	if (error == 0 && !pack_belongs_to_node(info))
		add_text(chooser->covered, xstrdup(make_key(info->owner, info->server, key)));
}

static void read_own_disk(struct chooser *chooser)
{
	const char *homes = chooser->input->homes;
	char *packs = xasprintf("%s/" PACK_DIRECTORY, homes);
	struct dirent **items = NULL;

	for (int i = scandir(homes, &items, NULL, NULL) - 1; i >= 0; i--) {
		char *entry = xasprintf("%s/%s", homes, items[i]->d_name);

		read_entry(chooser, entry);
		free(entry);
		free(items[i]);
	}
	free((void *)items);
	(void)pack_directory_list(packs, read_own_pack, chooser);
	free(packs);
}

static bool has_later_removal(const struct chooser *chooser, const char *owner)
{
	return json_get_int(chooser->seen_removals, owner) > json_get_int(chooser->removals, owner);
}

static bool is_deleted(const struct chooser *chooser, const struct pack_info *info)
{
	char key[HOME_KEY_SIZE];
	const json_int_t generation =
	    json_get_int(chooser->deletions, make_key(info->owner, info->server, key));

	if (pack_info_predates(info, json_get_int(chooser->removals, info->owner)))
		return true;
	return !pack_belongs_to_node(info) && info->generation != 0 &&
	       info->generation <= (uint64_t)generation;
}

/* --- Finding packs --------------------------------------------------------------------------- */

static void warn(const struct chooser *chooser, const char *path, int error)
{
	add_text(chooser->choice->warnings,
	         xasprintf("%s: %s", path, error == EBADMSG ? "damaged" : strerror(error)));
}

static void add_found(void *arg, const struct pack_info *info, int error)
{
	struct chooser *chooser = arg;
	struct pack_choice *choice = chooser->choice;
	char *path = xasprintf("%s/%s", chooser->directory, info->name);

	if (error != 0) {
		warn(chooser, path, error);
		free(path);
		return;
	}
	if (choice->n_packs == chooser->capacity) {
		chooser->capacity = 2 * chooser->capacity + 16;
		choice->packs =
		    xreallocarray(choice->packs, chooser->capacity, sizeof *choice->packs);
	}
	choice->packs[choice->n_packs++] = (struct found_pack){.info = *info, .path = path};
	if (info->has_removal)
		note_removal(chooser, info->owner, info->removal_ms);
}

static void read_directory(struct chooser *chooser, const char *backups, json_t *lists)
{
	char *directory = pack_lists_directory(backups, chooser->input->header->cluster_id);
	int error = pack_lists_find(directory, lists);

	if (error != 0)
		warn(chooser, directory, error);
	chooser->directory = directory;
	error = pack_directory_list(directory, add_found, chooser);
	chooser->directory = NULL;
	if (error != 0)
		warn(chooser, directory, error);
	free(directory);
}

static void read_lists(struct chooser *chooser, const json_t *lists)
{
	json_auto_t *nearest = pack_lists_nearest(lists, chooser->input->header->created_ms);
	const json_t *item;
	const char *name;

	json_object_foreach (nearest, name, item) {
		const int error = pack_list_read(item, chooser->listed);

		if (error != 0)
			warn(chooser, json_get_str(item, "path"), error);
	}
	json_object_foreach (chooser->listed, name, item) {
		char source[PACK_SOURCE_SIZE];

		/* The time follows the source, with as many digits for centuries. */
		(void)snprintf(source, sizeof source, "%.*s", PACK_SOURCE_SIZE - 1, name);
		if (strcmp(name, json_get_str(chooser->sources, source)) > 0)
			(void)json_object_set_new(chooser->sources, source, json_string(name));
	}
}

/* By source, and within one in the order of preference. */
static int compare_found(const void *a, const void *b)
{
	const struct found_pack *first = a;
	const struct found_pack *second = b;
	const int order = strcmp(first->info.source, second->info.source);

	if (order != 0)
		return order;
	if (first->is_listed != second->is_listed)
		return first->is_listed ? -1 : 1;
	return (first->info.time_ms < second->info.time_ms) -
	       (first->info.time_ms > second->info.time_ms);
}

static void index_packs(struct chooser *chooser)
{
	struct pack_choice *choice = chooser->choice;
	json_auto_t *absent = json_copy(chooser->listed);
	const json_t *ignored;
	const char *name;

	for (size_t i = 0; i < choice->n_packs; i++) {
		name = choice->packs[i].info.name;
		choice->packs[i].is_listed = json_object_get(chooser->listed, name) != NULL;
		(void)json_object_del(absent, name);
	}
	json_object_foreach (absent, name, ignored)
		add_text(choice->warnings, xasprintf("%s: listed, but not found intact", name));
	if (choice->n_packs > 0)
		qsort(choice->packs, choice->n_packs, sizeof *choice->packs, compare_found);
	for (size_t i = 0; i < choice->n_packs; i++) {
		const struct pack_info *info = &choice->packs[i].info;
		char key[HOME_KEY_SIZE];

		if (json_object_get(chooser->indexes, make_key(info->owner, info->server, key)) ==
		    NULL)
			(void)json_object_set_new_nocheck(chooser->indexes, key, json_array());
		(void)json_array_append_new(json_object_get(chooser->indexes, key),
		                            json_integer((json_int_t)i));
	}
}

/* --- Choosing -------------------------------------------------------------------------------- */

/* Return whether this node may have the pack, and otherwise note why not. */
static bool is_eligible(const struct chooser *chooser, const struct pack_info *info)
{
	const bool is_own = strcmp(info->node, chooser->input->node) == 0;
	/* Such a home returns as it was: nobody gets it, and no removal deletes it. */
	const bool was_withheld =
	    info->kind == PACK_KIND_ASIDE && text_starts_with(info->entry, HOME_WITHHELD_PREFIX);
	char label[LABEL_SIZE];

	if (chooser->input->is_own_only && !is_own)
		return false;
	if (!was_withheld && is_deleted(chooser, info))
		return false;
	if (!was_withheld && has_later_removal(chooser, info->owner)) {
		add_text(chooser->choice->withheld,
		         xstrdup(make_label(info->user, info->server, label)));
		return false;
	}
	if (pack_belongs_to_node(info) && !is_own) {
		add_text(chooser->choice->other_nodes, xstrdup(info->node));
		return false;
	}
	return true;
}

/* Choose the pack if it is intact, and return whether it is. */
static bool try_pack(const struct chooser *chooser, struct found_pack *pack)
{
	const int fd = open(pack->path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct pack_info info;
	const int error = fd < 0 ? errno : pack_file_verify(fd, &info);

	if (fd >= 0)
		(void)close(fd);
	if (error != 0)
		warn(chooser, pack->path, error);
	pack->state = error == 0 ? FOUND_CHOSEN : FOUND_DAMAGED;
	return error == 0;
}

static void note_choice(const struct chooser *chooser, const struct pack_info *info,
                        bool is_substitute)
{
	char label[LABEL_SIZE];
	char key[HOME_KEY_SIZE];
	char time[32];

	if (!pack_belongs_to_node(info))
		add_text(chooser->covered, xstrdup(make_key(info->owner, info->server, key)));
	if (is_substitute)
		add_text(chooser->choice->substituted,
		         xasprintf("%s as of %s", make_label(info->user, info->server, label),
		                   format_minute(info->time_ms, time, sizeof time)));
}

/* The chosen pack is a substitute unless it is the latest that the lists name. */
static bool is_substitute(const struct chooser *chooser, const struct found_pack *pack)
{
	const char *latest = json_get_str(chooser->sources, pack->info.source);

	return latest[0] != '\0' && strcmp(latest, pack->info.name) != 0;
}

static void choose_from_source(const struct chooser *chooser, struct found_pack *packs, size_t n)
{
	const struct found_pack *chosen = NULL;
	char label[LABEL_SIZE];

	for (struct found_pack *pack = packs; pack < packs + n; pack++) {
		if (chosen != NULL && !(pack->is_listed && pack->info.is_stopped))
			continue;
		if (chosen == NULL && !is_eligible(chooser, &pack->info))
			return;
		if (!try_pack(chooser, pack))
			continue;
		if (chosen == NULL)
			note_choice(chooser, &pack->info, is_substitute(chooser, pack));
		if (pack->info.is_stopped || pack_belongs_to_node(&pack->info))
			return;
		chosen = pack;
	}
	/* The others have a row, and perhaps a pack from another source. */
	if (chosen == NULL && pack_belongs_to_node(&packs->info))
		add_text(chooser->choice->missing,
		         xstrdup(make_label(packs->info.user, packs->info.server, label)));
}

static void choose_listed(const struct chooser *chooser, bool has_lists)
{
	const struct pack_choice *choice = chooser->choice;
	size_t end;

	for (size_t first = 0; first < choice->n_packs; first = end) {
		const char *source = choice->packs[first].info.source;

		for (end = first; end < choice->n_packs; end++) {
			if (strcmp(choice->packs[end].info.source, source) != 0)
				break;
		}
		if (!has_lists || json_object_get(chooser->sources, source) != NULL)
			choose_from_source(chooser, &choice->packs[first], end - first);
	}
}

/* Return the latest pack of a home that has not been tried, or NULL. */
static struct found_pack *find_untried(const struct chooser *chooser, const char *key)
{
	struct found_pack *latest = NULL;
	const json_t *index;
	size_t i;

	json_array_foreach (json_object_get(chooser->indexes, key), i, index) {
		struct found_pack *pack = &chooser->choice->packs[json_integer_value(index)];

		if (pack->state != FOUND_UNTRIED || pack_belongs_to_node(&pack->info) ||
		    is_deleted(chooser, &pack->info))
			continue;
		if (latest == NULL || pack->info.time_ms > latest->info.time_ms)
			latest = pack;
	}
	return latest;
}

/* A home that the backup knows, and that the lists do not have, takes a pack from any backup. */
static void cover_row(void *arg, const struct table_row *stored)
{
	const struct chooser *chooser = arg;
	struct found_pack *pack;
	char label[LABEL_SIZE];
	char key[HOME_KEY_SIZE];
	struct home_row row;

	if (!home_row_decode(stored, &row) || row.original.disk == 0)
		return;
	(void)home_row_key(&row.name, key);
	if (row.removal_ms < json_get_int(chooser->removals, row.name.owner) ||
	    row.generation <= (uint64_t)json_get_int(chooser->deletions, key))
		return;
	if (has_later_removal(chooser, row.name.owner)) {
		add_text(chooser->choice->withheld,
		         xstrdup(make_label(row.user, row.name.server, label)));
		return;
	}
	if (json_object_get(chooser->covered, key) != NULL)
		return;
	while ((pack = find_untried(chooser, key)) != NULL && !try_pack(chooser, pack))
		continue;
	if (pack != NULL)
		note_choice(chooser, &pack->info, true);
	else
		add_text(chooser->choice->missing,
		         xstrdup(make_label(row.user, row.name.server, label)));
}

void pack_choice_make(const struct pack_choice_input *input, struct pack_choice *ret)
{
	json_auto_t *lists = json_array();
	json_auto_t *listed = json_object();
	json_auto_t *sources = json_object();
	json_auto_t *removals = json_object();
	json_auto_t *seen_removals = json_object();
	json_auto_t *deletions = json_object();
	json_auto_t *covered = json_object();
	json_auto_t *indexes = json_object();
	struct chooser chooser = {.input = input,
	                          .choice = ret,
	                          .listed = listed,
	                          .sources = sources,
	                          .removals = removals,
	                          .seen_removals = seen_removals,
	                          .deletions = deletions,
	                          .covered = covered,
	                          .indexes = indexes};

	*ret = (struct pack_choice){.warnings = json_object(),
	                            .missing = json_object(),
	                            .substituted = json_object(),
	                            .withheld = json_object(),
	                            .other_nodes = json_object()};
	add_removals(removals, input->store);
	table_foreach(input->store, &home_deletions_table, 0, add_deletion, deletions);
	for (size_t i = 0; input->directories[i] != NULL; i++)
		read_directory(&chooser, input->directories[i], lists);
	for (size_t i = 0; ret->n_packs > 0 && input->directories[i] != NULL; i++)
		read_newest_backup(&chooser, input->directories[i]);
	read_own_disk(&chooser);
	read_lists(&chooser, lists);
	index_packs(&chooser);
	choose_listed(&chooser, json_array_size(lists) > 0);
	if (!input->is_own_only)
		table_foreach(input->store, &homes_table, 0, cover_row, &chooser);
}

void pack_choice_close(struct pack_choice *choice)
{
	for (size_t i = 0; i < choice->n_packs; i++)
		free(choice->packs[i].path);
	free(choice->packs);
	json_decref(choice->warnings);
	json_decref(choice->missing);
	json_decref(choice->substituted);
	json_decref(choice->withheld);
	json_decref(choice->other_nodes);
}
