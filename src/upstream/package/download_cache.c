#include "upstream/package/download_cache.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "lib/base/alloc.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/text.h"
#include "upstream/package/contents.h"

/* --- npm ------------------------------------------------------------------------------------- */

#define KEPT_HEADERS "@(accept?(-charset|-encoding|-language)|cache-control|host)"

/* A line of the index has the SHA-1 of an entry, a tab and the entry. npm ignores other lines. */
static void filter_npm_line(const char *line, struct buf *ret)
{
	json_auto_t *entry = json_loads(line + strcspn(line, "\t"), 0, NULL);
	json_t *headers = json_object_get(json_object_get(entry, "metadata"), "reqHeaders");
	unsigned char hash[EVP_MAX_MD_SIZE];
	char digits[2 * EVP_MAX_MD_SIZE + 1];
	const char *name;
	unsigned len;
	json_t *value;
	void *next;
	char *text;

	json_object_foreach_safe(headers, next, name, value)
	{
		if (fnmatch(KEPT_HEADERS, name, FNM_EXTMATCH) != 0)
			(void)json_object_del(headers, name);
	}
	text = json_dumps(entry, JSON_COMPACT);
	if (text != NULL && EVP_Digest(text, strlen(text), hash, &len, EVP_sha1(), NULL) == 1) {
		hex_encode(hash, len, digits);
		buf_printf(ret, "\n%s\t%s", digits, text);
	}
	free(text);
}

static bool filter_npm_index(const char *path)
{
	AUTO_BUF filtered = buf_with_limit(SIZE_MAX);
	FILE *file = fopen(path, "re");
	char *line = NULL;
	size_t cap = 0;
	bool ok;

	if (file == NULL)
		return false;
	while (getline(&line, &cap, file) > 0)
		filter_npm_line(line, &filtered);
	free(line);
	(void)fclose(file);
	file = fopen(path, "we");
	if (file == NULL)
		return false;
	ok = fputs(buf_text(&filtered), file) >= 0;
	return fclose(file) == 0 && ok;
}

/* --- uv -------------------------------------------------------------------------------------- */

/* uv records only the login of a URL, because it adds other credentials after the cache. The files
 * are binary, with the header's value right after its name, so the value must keep its length. */
static bool overwrite_uv_logins(const char *path, size_t len)
{
	static const char header[] = "authorizationBasic ";
	const int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
	char *data;

	if (fd < 0)
		return false;
	data = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	(void)close(fd);
	if (data == MAP_FAILED)
		return false;
	for (char *at = data;
	     (at = memmem(at, (size_t)(data + len - at), header, strlen(header))) != NULL;) {
		at += strlen(header);
		while (at < data + len && (isalnum((unsigned char)*at) || *at == '+' || *at == '/'))
			*at++ = 'A';
	}
	return munmap(data, len) == 0;
}

/* --- Both ------------------------------------------------------------------------------------ */

/* name is the file's path from the installation's directory. */
static bool filter_file(const FTSENT *file, const char *name)
{
	const size_t len = (size_t)file->fts_statp->st_size;

	if (text_starts_with(name, PACKAGE_CACHE "/_cacache/index-"))
		return filter_npm_index(file->fts_path);
	if (len > 0 && fnmatch(PACKAGE_UV_CACHE "/@(simple|flat-index|wheels|sdists)-*", name,
	                       FNM_EXTMATCH) == 0)
		return overwrite_uv_logins(file->fts_path, len);
	return true;
}

bool package_cache_remove_credentials(const char *staging)
{
	char *roots[] = {xasprintf("%s/" PACKAGE_CACHE, staging), NULL};
	FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
	bool ok = tree != NULL;
	FTSENT *entry;

	while (ok && (entry = fts_read(tree)) != NULL) {
		const char *name = entry->fts_path + strlen(staging) + 1;

		if (entry->fts_info == FTS_F) {
			ok = filter_file(entry, name);
		} else if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR) {
			errno = entry->fts_errno;
			ok = false;
		}
	}
	if (tree != NULL)
		(void)fts_close(tree);
	free(roots[0]);
	return ok;
}
