#include "upstream/provider/skills.h"

#include <errno.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/evp.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/regular_file.h"
#include "mcp/jsonrpc.h"
#include "mcp/skill.h"
#include "upstream/provider/provider.h"

static const char manifest[] = "SKILL.md";

/* A file loaded from the skills directory. */
struct skill_file {
	char *path;          /* relative to the skills directory; owned */
	json_t *frontmatter; /* NULL unless the file is a SKILL.md; owned */
	json_t *entry;       /* URI, digest and size for the skill's resource list; owned */
	struct buf content;  /* owned */
	bool registered;
};

struct skills {
	struct provider provider;
	struct skill_file *files; /* in directory traversal order; owned */
	size_t n;
	size_t bytes; /* total size of all files */
};

/* --- Call execution -------------------------------------------------------------------------- */

/* Encode content as a JSON string in standard base64. Returns NULL if out of memory. */
static json_t *encode_base64(struct bytes_view content)
{
	const size_t len = (content.len + 2) / 3 * 4;
	char *text = malloc(len + 1);
	json_t *blob;

	if (text == NULL)
		return NULL;
	(void)EVP_EncodeBlock((uint8_t *)text, content.at, (int)content.len);
	blob = json_stringn(text, len);
	free(text);
	return blob;
}

static json_t *build_read_result(const struct catalog_entry *o)
{
	const struct skill_file *file = o->provider_data;
	const struct bytes_view content = buf_view(&file->content);
	json_t *text = json_stringn(content.len == 0 ? "" : (const char *)content.at, content.len);
	const char *key = text == NULL ? "blob" : "text"; /* invalid UTF-8 is sent as a blob */

	if (text == NULL)
		text = encode_base64(content);
	return json_pack("{s:[{s:s, s:O, s:o}]}", "contents", "uri", o->name, "mimeType",
	                 json_object_get(o->definition, "mimeType"), key, text);
}

static void start_call(struct provider *p, struct call *c)
{
	json_auto_t *result = c->entry->kind == CATALOG_SKILL
	                          ? json_pack("{s:O}", "skill", c->entry->definition)
	                          : build_read_result(c->entry);
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	(void)p;
	if (result != NULL)
		rpc_put_value(&text, result);
	if (result != NULL && buf_status(&text) == ST_OK)
		call_complete(c, buf_view(&text));
	else
		call_fail(c, RPC_INTERNAL_ERROR, status_text(ST_NOMEM));
}

/* There is nothing to cancel, because every call finishes before start_call() returns. */
static void cancel_call(struct provider *p, struct call *c)
{
	(void)p;
	(void)c;
}

/* --- Catalog entries ------------------------------------------------------------------------- */

static const char *path_basename(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash == NULL ? path : slash + 1;
}

/* Append skill://PATH, percent-encoding characters not allowed in a URI path (RFC 3986, section
 * 3.3). */
static void append_skill_uri(struct buf *b, const char *path)
{
	static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	                              "0123456789-._~!$&'()*+,;=:@/";

	buf_printf(b, "skill://");
	for (; *path != '\0'; path++) {
		if (strchr(allowed, *path) != NULL)
			buf_u8(b, (uint8_t)*path);
		else
			buf_printf(b, "%%%02X", (unsigned)(uint8_t)*path);
	}
}

static json_t *format_sha256(struct bytes_view content)
{
	uint8_t hash[EVP_MAX_MD_SIZE];
	char text[sizeof "sha256:" + (size_t)2 * EVP_MAX_MD_SIZE] = "sha256:";
	unsigned len = 0;

	if (EVP_Digest(content.at, content.len, hash, &len, EVP_sha256(), NULL) != 1)
		return NULL;
	hex_encode(hash, len, text + strlen(text));
	return json_string(text);
}

static const char *guess_mime_type(const struct skill_file *f)
{
	static const char *const known[][2] = {
	    {".md", "text/markdown"},  {".json", "application/json"}, {".html", "text/html"},
	    {".csv", "text/csv"},      {".png", "image/png"},         {".jpg", "image/jpeg"},
	    {".svg", "image/svg+xml"}, {".pdf", "application/pdf"},
	};
	const char *dot = strrchr(path_basename(f->path), '.');

	for (size_t i = 0; dot != NULL && i < sizeof known / sizeof known[0]; i++) {
		if (strcmp(dot, known[i][0]) == 0)
			return known[i][1];
	}
	return f->content.len > 0 && memchr(f->content.base, '\0', f->content.len) != NULL
	           ? "application/octet-stream"
	           : "text/plain";
}

/* Add a file to the catalog as a resource. A file shared by nested skills is added only once. */
static enum status register_file(struct skills *s, struct skill_file *f, struct catalog *catalog,
                                 char *error)
{
	struct catalog_entry_spec o = {
	    .kind = CATALOG_RESOURCE, .provider = &s->provider, .provider_data = f};
	json_t *name = json_object_get(f->frontmatter, "name");
	enum status st;

	if (f->registered)
		return ST_OK;
	f->registered = true;
	o.definition =
	    json_pack("{s:O, s:o, s:O*, s:s, s:O}", "uri", json_object_get(f->entry, "uri"), "name",
	              name == NULL ? json_string(path_basename(f->path)) : json_incref(name),
	              "description", json_object_get(f->frontmatter, "description"), "mimeType",
	              guess_mime_type(f), "size", json_object_get(f->entry, "size"));
	st = o.definition == NULL ? ST_NOMEM : catalog_add(catalog, &o, error);
	json_decref(o.definition);
	return st;
}

static enum status validation_error(char *error, const char *message)
{
	(void)snprintf(error, SCHEMA_REASON_MAX, "%s", message);
	return ST_INVALID;
}

/* Add the skill defined by the SKILL.md file f to the catalog, with all files in its directory
 * tree. */
static enum status register_skill(struct skills *s, struct skill_file *f, struct catalog *catalog,
                                  char *error)
{
	struct catalog_entry_spec o = {
	    .kind = CATALOG_SKILL, .provider = &s->provider, .provider_data = f};
	const size_t dir_len = strlen(f->path) - strlen(manifest); /* includes the slash */
	const char *name = json_opt_str(f->frontmatter, "name");
	const size_t len = strlen(name);
	json_auto_t *files = json_array();
	enum status st = ST_OK;
	size_t bytes = 0;

	if (dir_len < len + 1 || strncmp(f->path + dir_len - 1 - len, name, len) != 0 ||
	    (dir_len > len + 1 && f->path[dir_len - 2 - len] != '/'))
		st = validation_error(
		    error, "the directory name must match the skill name in the frontmatter");
	for (size_t i = 0; st == ST_OK && i < s->n; i++) {
		if (strncmp(s->files[i].path, f->path, dir_len) != 0)
			continue;
		bytes += s->files[i].content.len;
		st = register_file(s, &s->files[i], catalog, error);
		if (st == ST_OK && json_array_append(files, s->files[i].entry) != 0)
			st = ST_NOMEM;
	}
	if (st == ST_OK && (json_array_size(files) > SKILL_FILES_MAX || bytes > SKILL_BYTES_MAX))
		st = validation_error(error, "skill exceeds the limit of 512 files or 16 MiB");
	o.definition = json_pack("{s:O, s:O, s:O}", "uri", json_object_get(f->entry, "uri"),
	                         "frontmatter", f->frontmatter, "resources", files);
	if (st == ST_OK)
		st = o.definition == NULL ? ST_NOMEM : catalog_add(catalog, &o, error);
	json_decref(o.definition);
	return st;
}

/* --- Directory scanning ---------------------------------------------------------------------- */

static enum status read_content(const char *path, struct buf *ret, char *error)
{
	const char *cause;
	enum status st;

	buf_init(ret, SKILLS_FILE_MAX);
	st = regular_file_read(path, ret, &cause);
	if (st == ST_LIMIT)
		return validation_error(error, "file exceeds the 8 MiB limit");
	if (st != ST_OK)
		(void)snprintf(error, SCHEMA_REASON_MAX, "%s", cause);
	return st == ST_NOT_FOUND ? ST_IO : st; /* the directory itself exists */
}

static enum status build_file_metadata(struct skill_file *f, char *error)
{
	char reason[SKILL_REASON_MAX];
	json_t *text = NULL;
	AUTO_BUF uri = buf_with_limit(CATALOG_NAME_MAX);

	if (strcmp(path_basename(f->path), manifest) == 0) {
		f->frontmatter = skill_parse_frontmatter(buf_view(&f->content), reason);
		if (f->frontmatter == NULL)
			return validation_error(error, reason);
	}
	append_skill_uri(&uri, f->path);
	if (buf_status(&uri) == ST_OK)
		text = json_stringn((const char *)uri.base, uri.len);
	f->entry =
	    json_pack("{s:o, s:o, s:I}", "uri", text, "digest",
	              format_sha256(buf_view(&f->content)), "size", (json_int_t)f->content.len);
	return f->entry == NULL ? ST_NOMEM : ST_OK;
}

static enum status add_file(struct skills *s, const char *path, const char *relative_path,
                            char *error)
{
	struct skill_file *files = realloc(s->files, (s->n + 1) * sizeof *files);
	struct skill_file *f;
	enum status st;

	if (files == NULL)
		return ST_NOMEM;
	s->files = files;
	f = &files[s->n++];
	*f = (struct skill_file){.path = strdup(relative_path)};
	if (f->path == NULL)
		return ST_NOMEM;
	st = read_content(path, &f->content, error);
	s->bytes += f->content.len;
	if (st == ST_OK && s->bytes > SKILLS_BYTES_MAX)
		st = validation_error(error, "total size of skill files exceeds the 64 MiB limit");
	return st == ST_OK ? build_file_metadata(f, error) : st;
}

/* Return true if path resolves to a file under root. Skills come from third parties, so their
 * symbolic links must not expose other files on this host. */
static bool is_under_root(const char *path, const char *root)
{
	char *file = realpath(path, NULL);
	char *dir = realpath(root, NULL);
	const size_t len = dir == NULL ? 0 : strlen(dir);
	const bool inside = file != NULL && len > 0 && strncmp(file, dir, len) == 0 &&
	                    (file[len] == '/' || len == 1);

	free(file);
	free(dir);
	return inside;
}

/* Process one entry of the directory traversal: load a regular file, skip a hidden one or report an
 * error. */
static enum status visit_entry(struct skills *s, FTS *tree, FTSENT *entry, const char *root,
                               char *error)
{
	if (entry->fts_level > 0 && entry->fts_name[0] == '.') {
		(void)fts_set(tree, entry, FTS_SKIP); /* editor and version control files */
		return ST_OK;
	}
	switch (entry->fts_info) {
	case FTS_F:
		if (entry->fts_level == 0)
			return validation_error(error, "not a directory");
		if (!is_under_root(entry->fts_path, root))
			return validation_error(
			    error, "symbolic link points outside the skills directory");
		return add_file(s, entry->fts_path, entry->fts_path + strlen(root) + 1, error);
	case FTS_DNR:
	case FTS_ERR:
	case FTS_NS:
		(void)validation_error(error, strerror(entry->fts_errno));
		return entry->fts_errno == ENOENT ? ST_NOT_FOUND : ST_INVALID;
	case FTS_SLNONE:
		return validation_error(error, "broken symbolic link");
	case FTS_DC:
		return validation_error(error, "symbolic link creates a directory cycle");
	default:
		return ST_OK;
	}
}

static int compare_names(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

static enum status scan_directory(struct skills *s, const char *dir, char error[SKILLS_ERROR_MAX])
{
	char *path = strdup(dir);
	char *const paths[] = {path, NULL};
	char reason[SCHEMA_REASON_MAX] = "";
	enum status st = ST_OK;
	FTS *tree;
	FTSENT *entry;

	if (path == NULL)
		return ST_NOMEM;
	while (strlen(path) > 1 && path[strlen(path) - 1] == '/')
		path[strlen(path) - 1] = '\0';
	tree = fts_open(paths, FTS_LOGICAL | FTS_NOCHDIR, compare_names);
	if (tree == NULL)
		st = ST_NOMEM;
	while (st == ST_OK && (entry = fts_read(tree)) != NULL) {
		st = visit_entry(s, tree, entry, path, reason);
		if (st != ST_OK)
			(void)snprintf(error, SKILLS_ERROR_MAX, "%s: %s", entry->fts_path,
			               reason[0] == '\0' ? status_text(st) : reason);
	}
	if (tree != NULL)
		(void)fts_close(tree);
	free(path);
	return st;
}

enum status skills_open(const char *dir, struct catalog *catalog, struct skills **ret,
                        char error[SKILLS_ERROR_MAX])
{
	const size_t before = catalog_count(catalog, CATALOG_SKILL);
	struct skills *s = calloc(1, sizeof *s);
	char reason[SCHEMA_REASON_MAX] = "";
	enum status st;

	(void)snprintf(error, SKILLS_ERROR_MAX, "%s: %s", dir, status_text(ST_NOMEM));
	if (s == NULL)
		return ST_NOMEM;
	s->provider = (struct provider){.start = start_call, .cancel = cancel_call};
	st = scan_directory(s, dir, error);
	for (size_t i = 0; st == ST_OK && i < s->n; i++) {
		if (s->files[i].frontmatter == NULL)
			continue;
		st = register_skill(s, &s->files[i], catalog, reason);
		if (st != ST_OK)
			(void)snprintf(error, SKILLS_ERROR_MAX, "%s/%s: %s", dir, s->files[i].path,
			               reason[0] == '\0' ? status_text(st) : reason);
	}
	if (st == ST_OK && catalog_count(catalog, CATALOG_SKILL) == before) {
		(void)snprintf(error, SKILLS_ERROR_MAX,
		               "%s: no skills found: no subdirectory contains a %s", dir, manifest);
		st = ST_INVALID;
	}
	if (st == ST_OK)
		*ret = s;
	else
		skills_free(s);
	return st;
}

void skills_free(struct skills *s)
{
	if (s == NULL)
		return;
	for (size_t i = 0; i < s->n; i++) {
		json_decref(s->files[i].entry);
		json_decref(s->files[i].frontmatter);
		buf_close(&s->files[i].content);
		free(s->files[i].path);
	}
	free(s->files);
	free(s);
}
