/* A file of saved options is a sequence of NUL-terminated strings: the header, then one
 * "--name=value" for each option. */
#include "node/cli/options.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/options.h"
#include "lib/os/atomic_file.h"
#include "node/cli/cli.h"

enum { SAVED_MAX = 32 * 1024 }; /* bytes in a file of saved options */

/* Return len bytes that, like argv, last until the process exits, or NULL if none are left. */
static char *allocate_text(size_t len)
{
	static char pool[4 * SAVED_MAX];
	static size_t used;

	if (len > sizeof pool - used)
		return NULL;
	used += len;
	return pool + used - len;
}

/* Return the number of entries in c->options that the option at index i occupies. */
static size_t option_width(const struct cli *c, size_t i)
{
	return strchr(c->options[i], '=') != NULL || i + 1 == c->n_options ? 1 : 2;
}

static const char *option_value(const struct cli *c, size_t i)
{
	const char *equals = strchr(c->options[i], '=');

	if (equals != NULL)
		return equals + 1;
	return i + 1 < c->n_options ? c->options[i + 1] : "";
}

static bool is_same_option(const char *a, const char *b)
{
	const struct config_key *key = config_option_key(a);
	const size_t len = strcspn(a, "=");

	if (key != NULL)
		return key == config_option_key(b);
	return len == strcspn(b, "=") && strncmp(a, b, len) == 0;
}

bool cli_has_option(const struct cli *c, const char *name)
{
	for (size_t i = 0; i < c->n_options; i += option_width(c, i)) {
		if (is_same_option(name, c->options[i]))
			return true;
	}
	return false;
}

bool cli_add_option(struct cli *c, const char *name, const char *value)
{
	const size_t size = strlen(name) + strlen(value) + 2;
	char *option = c->n_options < CLI_OPTIONS_MAX ? allocate_text(size) : NULL;

	if (option == NULL)
		return false;
	(void)snprintf(option, size, "%s=%s", name, value);
	c->options[c->n_options++] = option;
	return true;
}

const char *cli_take_option(struct cli *c, const char *name)
{
	const char *value = NULL;

	for (size_t i = 0; i < c->n_options;) {
		const size_t width = option_width(c, i);

		if (!is_same_option(name, c->options[i])) {
			i += width;
			continue;
		}
		value = option_value(c, i);
		c->n_options -= width;
		memmove(c->options + i, c->options + i + width,
		        (c->n_options - i) * sizeof c->options[0]);
	}
	return value;
}

bool cli_is_relative_path(const struct config_key *key, const char *value)
{
	if (key == NULL || value[0] == '/' || value[0] == '\0')
		return false;
	if (strcmp(key->name, "audit_log") == 0)
		return strcmp(value, "stdout") != 0;
	return fnmatch("@(*_file|*_dir)", key->name, FNM_EXTMATCH) == 0;
}

/* Append c's options to b in the file format. */
static void encode_options(const struct cli *c, struct buf *b)
{
	char cwd[CLI_PATH_MAX];
	const bool has_cwd = getcwd(cwd, sizeof cwd) != NULL;

	for (size_t i = 0; i < c->n_options; i += option_width(c, i)) {
		const char *option = c->options[i];
		const size_t len = strcspn(option, "=");
		const char *value = option_value(c, i);

		buf_printf(b, "%.*s=", (int)len, option);
		if (has_cwd && cli_is_relative_path(config_option_key(option), value))
			buf_printf(b, "%s/", cwd);
		buf_bytes(b, value, strlen(value) + 1);
	}
}

enum status cli_save_options(const struct cli *c, const char *path, const char *header)
{
	AUTO_BUF b = buf_with_limit(SAVED_MAX);
	enum status st;

	buf_bytes(&b, header, strlen(header) + 1);
	encode_options(c, &b);
	st = buf_status(&b);
	if (st == ST_OK)
		st = atomic_file_replace(path, 0600, b.base, b.len);
	return st;
}

/* Options can name programs to run, so only this user's own file is trusted. */
static enum status read_private_file(const char *path, char ret[SAVED_MAX], size_t *ret_len)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	struct stat info;
	bool trusted;
	ssize_t n;

	if (fd < 0)
		return errno == ENOENT || errno == ENOTDIR ? ST_NOT_FOUND : ST_REFUSED;
	trusted = fstat(fd, &info) == 0 && S_ISREG(info.st_mode) && info.st_uid == geteuid() &&
	          (info.st_mode & S_IRWXO) == 0;
	n = trusted ? read(fd, ret, SAVED_MAX) : 0;
	(void)close(fd);
	if (!trusted)
		return ST_REFUSED;
	if (n <= 0 || n != info.st_size || ret[n - 1] != '\0')
		return ST_INVALID;
	*ret_len = (size_t)n;
	return ST_OK;
}

/* Replace c's options with those in text, which holds a file's saved_len bytes and then c's encoded
 * options, len bytes in total. */
static enum status merge_options(struct cli *c, char *text, size_t saved_len, size_t len)
{
	char *options[CLI_OPTIONS_MAX];
	size_t n = 0;

	for (size_t at = strlen(text) + 1; at < len; at += strlen(text + at) + 1) {
		if (at < saved_len && cli_has_option(c, text + at))
			continue;
		if (n == CLI_OPTIONS_MAX)
			return ST_LIMIT;
		options[n++] = text + at;
	}
	memcpy(c->options, options, n * sizeof options[0]);
	c->n_options = n;
	return ST_OK;
}

enum status cli_restore_options(struct cli *c, const char *path, const char **ret_header)
{
	char saved[SAVED_MAX];
	size_t saved_len = 0;
	enum status st = read_private_file(path, saved, &saved_len);
	AUTO_BUF b = buf_with_limit((size_t)2 * SAVED_MAX);
	char *text;

	if (st != ST_OK)
		return st;
	buf_bytes(&b, saved, saved_len);
	encode_options(c, &b);
	text = buf_status(&b) == ST_OK ? allocate_text(b.len) : NULL;
	st = ST_LIMIT;
	if (text != NULL) {
		memcpy(text, b.base, b.len);
		*ret_header = text;
		st = merge_options(c, text, saved_len, b.len);
	}
	return st;
}
