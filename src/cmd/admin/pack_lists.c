#include "cmd/admin/pack_lists.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/json_text.h"
#include "lib/os/atomic_file.h"
#include "upstream/sandbox/pack_file.h"

enum { LINE_BYTES_MAX = 1024 };

char *pack_lists_directory(const char *backups, uint64_t cluster_id)
{
	char pattern[sizeof "?(*/)0123456789abcdef.packs*(/)"];

	(void)snprintf(pattern, sizeof pattern, "?(*/)%016" PRIx64 ".packs*(/)", cluster_id);
	if (fnmatch(pattern, backups, FNM_EXTMATCH) == 0)
		return xstrdup(backups);
	return xasprintf("%s/%016" PRIx64 ".packs", backups, cluster_id);
}

static int is_list(const struct dirent *item)
{
	return fnmatch("*.list", item->d_name, 0) == 0;
}

/* Root may be reading a directory of the node's user. Returns NULL with errno set. */
static FILE *open_list(const json_t *list)
{
	const int fd =
	    open(json_get_str(list, "path"), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);

	return fd < 0 ? NULL : require_memory(fdopen(fd, "r"));
}

static bool read_line(FILE *file, char ret[LINE_BYTES_MAX])
{
	if (fgets(ret, LINE_BYTES_MAX, file) == NULL)
		return false;
	*strchrnul(ret, '\n') = '\0';
	return true;
}

/* Returns 0, or an errno value if a read has failed. */
static int close_list(FILE *file)
{
	const int error = ferror(file) ? EIO : 0;

	(void)fclose(file);
	return error;
}

static int read_heading(json_t *list)
{
	FILE *file = open_list(list);
	char line[LINE_BYTES_MAX] = "";
	char *rest = line;
	const char *time_ms;
	const char *node;

	if (file == NULL)
		return errno;
	(void)read_line(file, line);
	time_ms = strsep(&rest, " ");
	node = strsep(&rest, " ");
	if (rest != NULL && strtoll(time_ms, NULL, 10) > 0) {
		(void)json_object_set_new(list, "time_ms",
		                          json_integer(strtoll(time_ms, NULL, 10)));
		(void)json_object_set_new(list, "node", json_text(node));
		(void)json_object_set_new(list, "backup", json_string_nocheck(rest));
	}
	return close_list(file);
}

int pack_lists_find(const char *directory, json_t *ret)
{
	struct dirent **items = NULL;
	const int n = scandir(directory, &items, is_list, alphasort);
	int first_error = n < 0 && errno != ENOENT ? errno : 0;

	for (int i = 0; i < n; i++) {
		char *path = xasprintf("%s/%s", directory, items[i]->d_name);
		json_t *list = json_pack("{s:o}", "path", json_string_nocheck(path));
		const int error = read_heading(list);

		if (first_error == 0)
			first_error = error;
		(void)json_array_append_new(ret, list);
		free(path);
		free(items[i]);
	}
	free((void *)items);
	return first_error;
}

int pack_list_read(const json_t *list, json_t *ret)
{
	const json_int_t time_ms = json_get_int(list, "time_ms");
	FILE *file = open_list(list);
	char line[LINE_BYTES_MAX];

	if (file == NULL)
		return errno;
	while (read_line(file, line)) {
		if (pack_name_is_valid(line) && json_get_int(ret, line) <= time_ms)
			(void)json_object_set_new(ret, line, json_integer(time_ms));
	}
	return close_list(file);
}

int pack_list_write(const char *directory, const json_t *list, json_t *packs)
{
	const char *backup = json_get_str(list, "backup");
	const char *node = json_get_str(list, "node");
	char *path = xasprintf("%s/%s.%s.list", directory, backup, node);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);
	const json_t *ignored;
	const char *name;
	int error = 0;

	buf_printf(&text, "%lld %s %s\n", json_get_int(list, "time_ms"), node, backup);
	json_object_foreach (packs, name, ignored)
		buf_printf(&text, "%s\n", name);
	if (buf_status(&text) != ST_OK)
		error = ENOMEM;
	else if (atomic_file_replace(path, S_IRUSR | S_IWUSR, text.base, text.len) != ST_OK)
		error = errno;
	free(path);
	return error;
}

json_t *pack_lists_nearest(const json_t *lists, int64_t time_ms)
{
	json_t *nearest = json_object();
	json_t *list;
	size_t i;

	json_array_foreach (lists, i, list) {
		const char *node = json_opt_str(list, "node");
		const json_t *rival;

		if (node == NULL)
			continue;
		rival = json_object_get(nearest, node);
		if (rival == NULL || llabs(json_get_int(list, "time_ms") - time_ms) <=
		                         llabs(json_get_int(rival, "time_ms") - time_ms))
			(void)json_object_set(nearest, node, list);
	}
	return nearest;
}
