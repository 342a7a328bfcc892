#include "upstream/sandbox/pack_file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <openssl/evp.h>

#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/text.h"
#include "upstream/sandbox/deletion.h"
#include "upstream/sandbox/disk_monitor.h"

#define FORMAT_NAME "erlmcp-pack "
#define PREAMBLE    FORMAT_NAME "1\nsha256 "
#define HEX_DIGITS  "0123456789abcdef"

enum {
	DIGEST_START = sizeof PREAMBLE - 1,
	COVERED_START = DIGEST_START + PACK_DIGEST_SIZE, /* after the digest's newline */
	NAME_DIGEST_DIGITS = 8,
	NUMBER_SIZE = 21,
	READ_BYTES = 128 << 10,
	SYNC_BYTES = 8 << 20,
	DRAFT_LIFETIME_S = 3600,
};

static const char *const kind_names[] = {[PACK_KIND_USER] = "user",
                                         [PACK_KIND_CLUSTER] = "cluster",
                                         [PACK_KIND_SHARED] = "shared",
                                         [PACK_KIND_ASIDE] = "aside"};

/* The fields of struct pack_info that the header has as they are. */
static const struct text_field {
	const char *key;
	size_t offset;
	size_t size;
} text_fields[] = {
    {"source", offsetof(struct pack_info, source), PACK_SOURCE_SIZE},
    {"server", offsetof(struct pack_info, server), PACK_SERVER_SIZE},
    {"user", offsetof(struct pack_info, user), PACK_USER_SIZE},
    {"owner", offsetof(struct pack_info, owner), HOME_OWNER_SIZE},
    {"node", offsetof(struct pack_info, node), HOME_NODE_SIZE},
    {"disk", offsetof(struct pack_info, disk), PACK_DISK_SIZE},
    {"entry", offsetof(struct pack_info, entry), PACK_ENTRY_SIZE},
};

/* --- Names ----------------------------------------------------------------------------------- */

static bool is_hex(const char *text, size_t digits)
{
	return strspn(text, HEX_DIGITS) == digits && text[digits] == '\0';
}

bool pack_entry_is_valid(const char *text)
{
	return is_hex(text, PACK_ENTRY_SIZE - 1);
}

bool pack_name_is_valid(const char *text)
{
	const size_t source_len = PACK_SOURCE_SIZE - 1;
	size_t time_len;

	if (strspn(text, HEX_DIGITS) != source_len || text[source_len] != '-')
		return false;
	text += source_len + 1;
	time_len = strspn(text, "0123456789");
	if (time_len == 0 || time_len >= NUMBER_SIZE - 1 || text[time_len] != '-')
		return false;
	text += time_len + 1;
	return strspn(text, HEX_DIGITS) == NAME_DIGEST_DIGITS &&
	       strcmp(text + NAME_DIGEST_DIGITS, PACK_SUFFIX) == 0;
}

void pack_info_set_name(struct pack_info *info)
{
	(void)snprintf(info->name, sizeof info->name, "%s-%" PRId64 "-%.*s" PACK_SUFFIX,
	               info->source, info->time_ms, NAME_DIGEST_DIGITS, info->digest);
}

/* A home without the fact keeps its source when its first use adds one of 0. */
/* A home that is not the original may have the entry of one that was or will be, and is renamed. */
void pack_info_set_source(struct pack_info *info)
{
	char key[PACK_DISK_SIZE + HOME_OWNER_SIZE + PACK_SERVER_SIZE + (2 * NUMBER_SIZE)];
	const int64_t removal_ms = info->has_removal ? info->removal_ms : 0;
	unsigned char hash[EVP_MAX_MD_SIZE];

	if (info->kind == PACK_KIND_ASIDE)
		(void)snprintf(key, sizeof key, "%s %s %s %" PRId64 " %" PRId64, info->disk,
		               info->owner, info->server, info->rank, removal_ms);
	else
		(void)snprintf(key, sizeof key, "%s %s %" PRId64, info->disk, info->entry,
		               removal_ms);
	if (EVP_Digest(key, strlen(key), hash, NULL, EVP_sha256(), NULL) != 1)
		abort_for_lack_of_memory();
	hex_encode(hash, PACK_SOURCE_SIZE / 2, info->source);
}

bool pack_info_predates(const struct pack_info *info, int64_t removal_ms)
{
	return info->removal_ms < removal_ms;
}

void pack_copy_text(const char *text, char *ret, size_t size)
{
	enum { CONTINUATION_MASK = 0xc0, CONTINUATION = 0x80, DEL = 0x7f };
	size_t len = strnlen(text, size - 1);

	while (len > 0 && ((uint8_t)text[len] & CONTINUATION_MASK) == CONTINUATION)
		len--;
	memmove(ret, text, len);
	ret[len] = '\0';
	for (size_t i = 0; i < len; i++) {
		if ((uint8_t)ret[i] < ' ' || ret[i] == DEL)
			ret[i] = '?';
	}
}

/* --- The header ------------------------------------------------------------------------------ */

/* The sizes of all fields add up to far less than the header. */
void pack_header_encode(const struct pack_info *info, char ret[PACK_HEADER_BYTES])
{
	FILE *header = require_memory(fmemopen(ret, PACK_HEADER_BYTES, "w"));
	size_t len;

	(void)fprintf(header, PREAMBLE "%-*s\n", PACK_DIGEST_SIZE - 1, info->digest);
	for (size_t i = 0; i < ARRAY_LEN(text_fields); i++) {
		char value[HOME_FACT_SIZE];

		pack_copy_text((const char *)info + text_fields[i].offset, value,
		               text_fields[i].size);
		(void)fprintf(header, "%s %s\n", text_fields[i].key, value);
	}
	(void)fprintf(header,
	              "%s %" PRId64 "\nrank %" PRId64 "\nkind %s\ngeneration %" PRIu64
	              "\ntime %" PRId64 "\nstopped %d\nfingerprint %" PRIu64 "\n",
	              info->has_removal ? "removal" : "created", info->removal_ms, info->rank,
	              kind_names[info->kind], info->generation, info->time_ms, info->is_stopped,
	              info->fingerprint);
	(void)fclose(header);
	len = strlen(ret);
	memset(ret + len, '\n', PACK_HEADER_BYTES - len);
}

/* Returns false if the key is missing, or if its value is too long or has control characters. */
static bool find_text(const char *header, const char *key, char *ret, size_t size)
{
	char pattern[32];
	const char *value;
	size_t len;

	(void)snprintf(pattern, sizeof pattern, "\n%s ", key);
	value = strstr(header, pattern);
	if (value == NULL)
		return false;
	value += strlen(pattern);
	len = strcspn(value, "\n");
	if (len >= size)
		return false;
	pack_copy_text(value, ret, len + 1);
	return strncmp(value, ret, len) == 0;
}

static bool find_number(const char *header, const char *key, uint64_t max, uint64_t *ret)
{
	char text[NUMBER_SIZE];
	char *end;

	if (!find_text(header, key, text, sizeof text) || text[0] < '0' || text[0] > '9')
		return false;
	errno = 0;
	*ret = strtoull(text, &end, 10);
	return errno == 0 && *end == '\0' && *ret <= max;
}

static bool find_rank(const char *header, int64_t *ret)
{
	char text[NUMBER_SIZE];
	char *end;

	if (!find_text(header, "rank", text, sizeof text))
		return false;
	errno = 0;
	*ret = strtoll(text, &end, 10);
	return errno == 0 && end != text && *end == '\0';
}

static bool find_kind(const char *header, enum pack_kind *ret)
{
	char text[NUMBER_SIZE];

	if (!find_text(header, "kind", text, sizeof text))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(kind_names); i++) {
		*ret = (enum pack_kind)i;
		if (strcmp(text, kind_names[i]) == 0)
			return true;
	}
	return false;
}

/* The times leave room for that of a successor. */
static bool find_numbers(const char *header, struct pack_info *info)
{
	const uint64_t time_max = INT64_MAX / 2;
	uint64_t removal_ms = 0;
	uint64_t time_ms;
	uint64_t stopped;

	info->has_removal = find_number(header, "removal", time_max, &removal_ms);
	if (!info->has_removal && !find_number(header, "created", time_max, &removal_ms))
		return false;
	if (!find_number(header, "time", time_max, &time_ms) ||
	    !find_number(header, "stopped", 1, &stopped))
		return false;
	info->removal_ms = (int64_t)removal_ms;
	info->time_ms = (int64_t)time_ms;
	info->is_stopped = stopped == 1;
	return find_number(header, "generation", UINT64_MAX, &info->generation) &&
	       find_number(header, "fingerprint", UINT64_MAX, &info->fingerprint);
}

int pack_header_decode(const char header[PACK_HEADER_BYTES], uint64_t bytes, struct pack_info *ret)
{
	char text[PACK_HEADER_BYTES + 1] = "";

	*ret = (struct pack_info){.bytes = bytes};
	memcpy(text, header, PACK_HEADER_BYTES);
	if (!text_starts_with(text, FORMAT_NAME))
		return EBADMSG;
	if (!text_starts_with(text, FORMAT_NAME "1\n"))
		return EPROTONOSUPPORT;
	if (!text_starts_with(text, PREAMBLE) || bytes < PACK_HEADER_BYTES ||
	    bytes - PACK_HEADER_BYTES > PACK_BYTES_MAX)
		return EBADMSG;
	for (size_t i = 0; i < ARRAY_LEN(text_fields); i++) {
		if (!find_text(text, text_fields[i].key, (char *)ret + text_fields[i].offset,
		               text_fields[i].size))
			return EBADMSG;
	}
	if (!find_text(text, "sha256", ret->digest, sizeof ret->digest) ||
	    !find_kind(text, &ret->kind) || !find_rank(text, &ret->rank) ||
	    !find_numbers(text, ret))
		return EBADMSG;
	if (!is_hex(ret->digest, PACK_DIGEST_SIZE - 1) ||
	    !is_hex(ret->source, PACK_SOURCE_SIZE - 1) ||
	    !is_hex(ret->owner, HOME_OWNER_SIZE - 1) || !pack_entry_is_valid(ret->entry))
		return EBADMSG;
	pack_info_set_name(ret);
	return 0;
}

/* --- Files ----------------------------------------------------------------------------------- */

int pack_file_read_info(int fd, struct pack_info *ret)
{
	char header[PACK_HEADER_BYTES] = "";
	struct stat st;

	if (fstat(fd, &st) != 0 || pread(fd, header, sizeof header, 0) < 0)
		return errno;
	return pack_header_decode(header, (uint64_t)st.st_size, ret);
}

/* Returns 0 or an errno value. */
static int compute_digest(int fd, char ret[PACK_DIGEST_SIZE])
{
	EVP_MD_CTX *context = require_memory(EVP_MD_CTX_new());
	uint8_t *block = xmalloc(READ_BYTES);
	unsigned char hash[EVP_MAX_MD_SIZE] = {0};
	bool is_hashed = EVP_DigestInit(context, EVP_sha256()) == 1;
	ssize_t len = 0;
	int error;

	for (off_t at = COVERED_START; is_hashed && (len = pread(fd, block, READ_BYTES, at)) > 0;
	     at += len)
		is_hashed = EVP_DigestUpdate(context, block, (size_t)len) == 1;
	error = len < 0 ? errno : 0;
	if (!is_hashed || EVP_DigestFinal(context, hash, NULL) != 1)
		error = ENOMEM;
	hex_encode(hash, PACK_DIGEST_SIZE / 2, ret);
	free(block);
	EVP_MD_CTX_free(context);
	return error;
}

int pack_file_verify(int fd, struct pack_info *ret)
{
	char digest[PACK_DIGEST_SIZE];
	int error = pack_file_read_info(fd, ret);

	if (error == 0)
		error = compute_digest(fd, digest);
	if (error == 0 && strcmp(digest, ret->digest) != 0)
		error = EBADMSG;
	return error;
}

int pack_file_write(int fd, const void *bytes, size_t len, uint64_t offset)
{
	for (size_t done = 0; done < len;) {
		const ssize_t n =
		    pwrite(fd, (const char *)bytes + done, len - done, (off_t)(offset + done));

		if (n < 0)
			return errno;
		done += (size_t)n;
	}
	if (offset / SYNC_BYTES != (offset + len) / SYNC_BYTES && fdatasync(fd) != 0)
		return errno;
	return 0;
}

static int read_named_info(int directory_fd, const char *name, struct pack_info *ret)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd() cannot fail on Linux */
	const int fd = openat(directory_fd, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	int error;

	if (fd < 0)
		return errno;
	error = pack_file_read_info(fd, ret);
	(void)close(fd);
	return error == 0 && strcmp(ret->name, name) != 0 ? EBADMSG : error;
}

int pack_directory_list(const char *directory,
                        void (*fn)(void *arg, const struct pack_info *info, int error), void *arg)
{
	DIR *stream = opendir(directory);
	const struct dirent *item;
	int error;

	if (stream == NULL)
		return errno == ENOENT ? 0 : errno;
	for (errno = 0; (item = readdir(stream)) != NULL; errno = 0) {
		struct pack_info info = {0};

		if (!pack_name_is_valid(item->d_name))
			continue;
		error = read_named_info(dirfd(stream), item->d_name, &info);
		if (error != 0) {
			info = (struct pack_info){0};
			pack_copy_text(item->d_name, info.name, sizeof info.name);
		}
		if (error != ENOENT)
			fn(arg, &info, error);
	}
	error = errno;
	(void)closedir(stream);
	return error;
}

/* --- Drafts ---------------------------------------------------------------------------------- */

/* ret is "" if the path is too long, which no system call accepts. */
static char *join(const char *directory, const char *name, char ret[PATH_MAX])
{
	if (snprintf(ret, PATH_MAX, "%s/%s", directory, name) >= PATH_MAX)
		ret[0] = '\0';
	return ret;
}

char *pack_path(const char *homes, const char *name, char ret[PATH_MAX])
{
	char directory[PATH_MAX];

	if (snprintf(ret, PATH_MAX, "%s/%s", join(homes, PACK_DIRECTORY, directory), name) >=
	        PATH_MAX ||
	    directory[0] == '\0')
		ret[0] = '\0';
	return ret;
}

int pack_sync_directory(const char *path)
{
	const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int error;

	if (fd < 0)
		return errno;
	error = fsync(fd) == 0 ? 0 : errno;
	(void)close(fd);
	return error;
}

static int make_directory(const char *path)
{
	char parent[PATH_MAX];

	if (mkdir(path, S_IRWXU) != 0)
		return errno == EEXIST ? 0 : errno;
	return pack_sync_directory(join(path, "..", parent));
}

void pack_draft_delete(const char *draft)
{
	(void)deletion_empty_directory(draft);
	(void)remove(draft);
}

/* A younger draft may be that of another node on shared storage. */
void pack_drafts_expire(const char *homes)
{
	char drafts[PATH_MAX];
	DIR *stream = opendir(pack_path(homes, PACK_DRAFTS, drafts));
	const struct dirent *item;

	while (stream != NULL && (item = readdir(stream)) != NULL) {
		char path[PATH_MAX];
		struct stat st;

		if (strcmp(item->d_name, ".") == 0 || strcmp(item->d_name, "..") == 0)
			continue;
		if (lstat(join(drafts, item->d_name, path), &st) == 0 &&
		    time(NULL) - st.st_mtime > DRAFT_LIFETIME_S)
			pack_draft_delete(path);
	}
	if (stream != NULL)
		(void)closedir(stream);
}

int pack_draft_prepare(const char *homes, const char *name, char ret[PATH_MAX])
{
	char path[PATH_MAX];
	int error = make_directory(homes);

	if (error == 0)
		error = make_directory(join(homes, PACK_DIRECTORY, path));
	if (error == 0)
		error = make_directory(pack_path(homes, PACK_DRAFTS, path));
	if (error != 0)
		return error;
	pack_drafts_expire(homes);
	return join(path, name, ret)[0] == '\0' ? ENAMETOOLONG : 0;
}

static int publish(const char *homes, const char *draft, int fd, const char *name)
{
	char path[PATH_MAX];

	if (fsync(fd) != 0 || rename(draft, pack_path(homes, name, path)) != 0)
		return errno;
	(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	return pack_sync_directory(join(homes, PACK_DIRECTORY, path));
}

int pack_draft_adopt(const char *homes, const char *draft, struct pack_info *ret)
{
	const int fd = open(draft, O_RDONLY | O_CLOEXEC);
	int error;

	if (fd < 0)
		return errno;
	error = pack_file_verify(fd, ret);
	if (error == 0)
		error = publish(homes, draft, fd, ret->name);
	(void)close(fd);
	if (error != 0)
		(void)unlink(draft);
	return error;
}

int pack_draft_seal(const char *homes, const char *draft, int fd, struct pack_info *info)
{
	char header[PACK_HEADER_BYTES];
	int error;

	pack_header_encode(info, header);
	error = pack_file_write(fd, header, sizeof header, 0);
	if (error == 0)
		error = compute_digest(fd, info->digest);
	if (error == 0)
		error = pack_file_write(fd, info->digest, PACK_DIGEST_SIZE - 1, DIGEST_START);
	if (error == 0)
		error = pack_file_read_info(fd, info);
	return error == 0 ? publish(homes, draft, fd, info->name) : error;
}

uint64_t pack_find_room(const char *path)
{
	return disk_monitor_find_room(path);
}
