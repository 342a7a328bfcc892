#include "upstream/process/homes.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "upstream/config/config.h"
#include "upstream/core/state.h"
#include "upstream/process/disk_quota.h"
#include "upstream/sandbox/pack_scan.h"

/* --- Operations on helper threads ------------------------------------------------------------ */

/* A path_io_fn has one string argument, so the ID of an entry is followed by a space and a value
 * without slashes. All requests are then in one directory, and so cannot take all helpers if it
 * hangs. The operations that write can be repeated, or finish late, without harm. */
static char *split_request(const char *request, char ret_path[PATH_MAX])
{
	char *value;

	(void)snprintf(ret_path, PATH_MAX, "%s", request);
	value = strrchr(ret_path, '/') + HOME_ID_SIZE;
	*value = '\0';
	return value + 1;
}

static const char *split_off_last(char *path)
{
	char *slash = strrchr(path, '/');

	*slash = '\0';
	return slash + 1;
}

static int read_first_line(const char *path, int option, struct buf *b)
{
	FILE *file = fopen(path, "re");
	char line[PATH_MAX];
	bool has_line;

	(void)option;
	if (file == NULL)
		return errno;
	has_line = fgets(line, sizeof line, file) != NULL;
	(void)fclose(file);
	if (!has_line)
		return ENODATA;
	buf_bytes(b, line, strcspn(line, "\n"));
	return 0;
}

/* The value is the time of the user's removal. */
static int read_rank(const char *request, int option, struct buf *b)
{
	char entry[PATH_MAX];
	const int64_t removal_ms = strtoll(split_request(request, entry), NULL, 10);
	int64_t rank = 0;
	int error = 0;

	(void)option;
	if (!home_entry_predates(entry, removal_ms) &&
	    home_entry_recent_removal(entry) <= removal_ms)
		error = home_entry_rank(entry, &rank);
	buf_printf(b, "%" PRId64, rank);
	return error;
}

/* Like read_rank(), after home_entry_rank_by_size(). */
static int read_rank_by_size(const char *request, int option, struct buf *b)
{
	char entry[PATH_MAX];
	int error;

	(void)split_request(request, entry);
	error = home_entry_rank_by_size(entry, false);
	return error == 0 ? read_rank(request, option, b) : error;
}

/* The value is the fact's name, a space and its value. */
static int create_fact(const char *request, int option, struct buf *b)
{
	char entry[PATH_MAX];
	char *value = split_request(request, entry);
	const char *name = strsep(&value, " ");

	(void)option;
	(void)b;
	return home_fact_create(entry, name, value);
}

/* The result is the HOME_FACT_PACKED, a space and the time of its creation, or else empty. */
static int read_restore(const char *request, int option, struct buf *b)
{
	char value[HOME_FACT_SIZE];
	char entry[PATH_MAX];
	char path[PATH_MAX + sizeof HOME_FACT_PACKED];
	struct stat fact;

	(void)option;
	(void)split_request(request, entry);
	(void)snprintf(path, sizeof path, "%s/" HOME_FACT_PACKED, entry);
	if (home_fact_read(entry, HOME_FACT_PACKED, value) == 0 && lstat(path, &fact) == 0)
		buf_printf(b, "%s %" PRId64, value, (int64_t)fact.st_mtime * 1000);
	return 0;
}

/* A missing claim is empty. */
static int read_claim(const char *request, int option, struct buf *b)
{
	char value[HOME_FACT_SIZE];
	char claims[PATH_MAX];
	const char *id;
	int error;

	(void)option;
	(void)split_request(request, claims);
	id = split_off_last(claims);
	error = home_fact_read(claims, id, value);
	buf_printf(b, "%s", value);
	return error == ENOENT ? 0 : error;
}

/* An empty value deletes the claim. */
static int write_claim(const char *request, int option, struct buf *b)
{
	char claims[PATH_MAX];
	const char *value = split_request(request, claims);
	const char *id = split_off_last(claims);
	char root[PATH_MAX];

	(void)option;
	(void)b;
	(void)snprintf(root, sizeof root, "%s", claims);
	(void)split_off_last(root);
	(void)mkdir(root, S_IRWXU);
	(void)mkdir(claims, S_IRWXU);
	return home_fact_replace(claims, id, value[0] == '\0' ? NULL : value);
}

/* An operation on DIRECTORY/ID in upstream_home_dir. directory is empty, or begins with a slash. */
struct operation {
	path_io_fn *fn;
	const char *directory;
	const char *value;
};

static int run_for_principal(struct homes *homes, const struct upstream *up, const char *principal,
                             struct operation operation, char ret[HOME_FACT_SIZE])
{
	const char *root = up->set->options.sandbox.homes;
	AUTO_BUF result = buf_with_limit(HOME_FACT_SIZE);
	char request[PATH_MAX];
	char id[HOME_ID_SIZE];
	int error = homes_find_id(homes, up, principal, id);

	ret[0] = '\0';
	if (error != 0)
		return error;
	if (strchr(operation.value, '/') != NULL)
		return EINVAL;
	if (snprintf(request, sizeof request, "%s%s/%s %s", root, operation.directory, id,
	             operation.value) >= PATH_MAX)
		return ENAMETOOLONG;
	error = path_io_run(operation.fn, request, 0, &result);
	if (error == 0 && result.len > 0)
		(void)snprintf(ret, HOME_FACT_SIZE, "%.*s", (int)result.len, (char *)result.base);
	return error;
}

/* --- Names ----------------------------------------------------------------------------------- */

void homes_close(struct homes *homes)
{
	free(homes->origin);
	json_decref(homes->removals);
}

int homes_load_origin(struct homes *homes, const char *directory)
{
	AUTO_BUF origin = buf_with_limit(SIZE_MAX);
	char path[PATH_MAX];
	int error;

	if (homes->origin != NULL)
		return 0;
	(void)snprintf(path, sizeof path, "%s/" HOME_ORIGIN_FILE, directory);
	error = path_io_run(read_first_line, path, 0, &origin);
	if (error == ENOENT || error == ENOTDIR) {
		homes->origin = xstrdup(directory);
		return 0;
	}
	if (error != 0)
		return error;
	if (buf_text(&origin) == NULL)
		return ENOMEM;
	homes->origin = xstrdup(buf_text(&origin));
	return 0;
}

const char *homes_origin(const struct homes *homes)
{
	return homes->origin == NULL ? "" : homes->origin;
}

/* The names are stored, so a change of this hash would strand every user's files. */
bool homes_compute_id(const struct homes *homes, const char *server, const char *kind,
                      struct bytes_view owner, char ret[HOME_ID_SIZE])
{
	unsigned char hash[EVP_MAX_MD_SIZE] = {0};
	AUTO_BUF key = buf_with_limit(SIZE_MAX);
	bool is_done;

	buf_printf(&key, "%s\n%zu:%s%s\n", homes_origin(homes), strlen(server), server, kind);
	buf_bytes(&key, owner.at, owner.len);
	is_done = buf_status(&key) == ST_OK &&
	          EVP_Digest(key.base, key.len, hash, NULL, EVP_sha256(), NULL) == 1;
	hex_encode(hash, HOME_ID_SIZE / 2, ret);
	return is_done;
}

int homes_find_id(struct homes *homes, const struct upstream *up, const char *principal,
                  char ret[HOME_ID_SIZE])
{
	const char *kind = principal[0] == '\0' ? HOME_KIND_SHARED : HOME_KIND_PRINCIPAL;
	const int error = homes_load_origin(homes, up->set->options.sandbox.homes);

	if (error != 0)
		return error;
	return homes_compute_id(homes, up->config->name, kind, text_view(principal), ret) ? 0
	                                                                                  : ENOMEM;
}

const char *homes_name_of(const char *principal)
{
	return text_starts_with(principal, "user:") ? principal + strlen("user:") : principal;
}

/* --- Removals -------------------------------------------------------------------------------- */

bool homes_add_removal(struct homes *homes, const char *owner, int64_t removal_ms)
{
	char key[HOME_FACT_SIZE];

	if (homes->removals == NULL)
		homes->removals = json_object();
	(void)snprintf(key, sizeof key, "%s@%" PRId64, owner, removal_ms);
	(void)json_object_set_new(homes->removals, key, json_integer(removal_ms));
	if (removal_ms <= json_get_int(homes->removals, owner))
		return false;
	(void)json_object_set_new(homes->removals, owner, json_integer(removal_ms));
	return true;
}

int64_t homes_find_removal(const struct homes *homes, const char *principal)
{
	char owner[HOME_OWNER_SIZE];

	if (principal == NULL || homes->removals == NULL)
		return 0;
	disk_quota_principal_id(principal, owner);
	return homes_find_owner_removal(homes, owner);
}

int64_t homes_find_owner_removal(const struct homes *homes, const char *owner)
{
	return json_get_int(homes->removals, owner);
}

void homes_list_removals(const struct homes *homes, struct buf *b)
{
	const char *owner;
	json_t *removal_ms;

	json_object_foreach (homes->removals, owner, removal_ms)
		buf_printf(b, "%s %lld\n", owner, json_integer_value(removal_ms));
}

/* --- Ranks and claims ------------------------------------------------------------------------ */

/* An operator could not tell otherwise whose home an earlier release has left on this node. */
static void add_name(struct homes *homes, const struct upstream *up, const char *principal,
                     const char *fact, const char *name)
{
	char value[HOME_FACT_SIZE];
	char ignored[HOME_FACT_SIZE];

	(void)snprintf(value, sizeof value, "%s %s", fact, name);
	(void)run_for_principal(homes, up, principal, (struct operation){create_fact, "", value},
	                        ignored);
}

int homes_find_rank(struct homes *homes, const struct upstream *up, const char *principal,
                    int64_t *ret)
{
	const struct upstream_set_ops *ops = &up->set->ops;
	const bool is_by_size = ops->may_rank_by_size != NULL && ops->may_rank_by_size(ops->arg);
	path_io_fn *read_fn = is_by_size ? read_rank_by_size : read_rank;
	char value[HOME_FACT_SIZE];
	char removal[32];
	int error;

	(void)snprintf(removal, sizeof removal, "%" PRId64, homes_find_removal(homes, principal));
	error = run_for_principal(homes, up, principal, (struct operation){read_fn, "", removal},
	                          value);
	*ret = strtoll(value, NULL, 10);
	if (*ret < 0 && principal[0] != '\0') {
		add_name(homes, up, principal, HOME_FACT_SERVER, up->config->name);
		add_name(homes, up, principal, HOME_FACT_USER, homes_name_of(principal));
	}
	return error;
}

int homes_find_restore(struct homes *homes, const struct upstream *up, int64_t *ret_packed_ms,
                       int64_t *ret_restored_ms)
{
	char value[HOME_FACT_SIZE];
	const int error =
	    run_for_principal(homes, up, "", (struct operation){read_restore, "", ""}, value);
	char *end;

	*ret_packed_ms = strtoll(value, &end, 10);
	*ret_restored_ms = strtoll(end, NULL, 10);
	return error;
}

int homes_read_claim(struct homes *homes, const struct upstream *up, const char *principal,
                     struct home_claim *ret)
{
	char value[HOME_FACT_SIZE];
	const int error =
	    run_for_principal(homes, up, principal,
	                      (struct operation){read_claim, "/" HOME_CLAIMS_DIRECTORY, ""}, value);

	*ret = home_claim_decode(value, homes_find_removal(homes, principal));
	return error;
}

int homes_write_claim(struct homes *homes, const struct upstream *up, const char *principal,
                      const struct home_claim *claim)
{
	char value[HOME_FACT_SIZE] = "";
	char ignored[HOME_FACT_SIZE];

	if (claim->rank != 0)
		(void)snprintf(value, sizeof value, "%" PRId64 " %" PRId64 " %s",
		               homes_find_removal(homes, principal), claim->rank, claim->node);
	return run_for_principal(homes, up, principal,
	                         (struct operation){write_claim, "/" HOME_CLAIMS_DIRECTORY, value},
	                         ignored);
}
