#include "lib/http/io/ca_cache.h"

#include <stdlib.h>
#include <string.h>

#include "lib/os/regular_file.h"

enum { FILE_BYTES_MAX = 4 << 20, REREAD_MS = 1000 };

static void read_ca_file(struct ca_file *file, uint64_t now_ms)
{
	AUTO_BUF text = buf_with_limit(FILE_BYTES_MAX);
	const char *cause;
	const enum status st = regular_file_read(file->path, &text, &cause);

	file->read_ms = now_ms;
	if (st == ST_TIMEOUT && file->pem != NULL)
		return;
	file->cause = st == ST_OK && text.len == 0 ? "it is empty" : cause;
	if (file->cause != NULL)
		return;
	json_decref(file->pem);
	file->pem = json_stringn_nocheck((const char *)text.base, text.len);
}

const struct ca_file *ca_cache_get(struct queue *cache, const char *path, uint64_t now_ms)
{
	struct ca_file *added;

	QUEUE_EACH (struct ca_file, file, cache, link) {
		if (strcmp(file->path, path) != 0)
			continue;
		if (file->cause != NULL || now_ms - file->read_ms >= REREAD_MS)
			read_ca_file(file, now_ms);
		return file;
	}
	added = calloc(1, sizeof *added + strlen(path) + 1);
	if (added == NULL)
		return NULL;
	memcpy(added->path, path, strlen(path) + 1);
	queue_init(&added->link);
	queue_push(cache, &added->link);
	read_ca_file(added, now_ms);
	return added;
}

void ca_cache_clear(struct queue *cache)
{
	QUEUE_EACH (struct ca_file, file, cache, link) {
		queue_remove(&file->link);
		json_decref(file->pem);
		free(file);
	}
}
