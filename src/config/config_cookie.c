/* Reads and creates ~/.erlang.cookie as Erlang does (owner-only permissions, letters A to Z), and
 * validates cookies from any source without revealing them. */
#include <errno.h>
#include <fcntl.h>
#include <pwd.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/config_internal.h"
#include "lib/os/atomic_file.h"
#include "lib/os/text_file.h"

enum { COOKIE_LETTERS = 20 }; /* same length as Erlang generates; 94 bits */

static const char *home_directory(const struct config_input *in)
{
	const char *home = config_getenv(in, "HOME");
	const struct passwd *entry;

	if (home != NULL && home[0] == '/')
		return home;
	entry = getpwuid(geteuid());
	return entry == NULL ? NULL : entry->pw_dir;
}

static bool random_letters(char *ret, size_t n)
{
	for (size_t i = 0; i < n;) {
		unsigned char byte;

		if (getrandom(&byte, 1, 0) != 1)
			return false;
		/* Avoid modulo bias: 234 is the largest multiple of 26 that fits in a byte. */
		if (byte < 234)
			ret[i++] = (char)('A' + byte % 26);
	}
	ret[n] = '\0';
	return true;
}

/* Create the cookie file with a random value. On failure, remove any partial file and return false
 * with errno set. */
static bool create_cookie_file(const char *path, char *ret)
{
	const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0400);
	char text[COOKIE_LETTERS + 1];
	bool ok;
	int saved_errno;

	if (fd < 0)
		return false;
	ok = random_letters(text, COOKIE_LETTERS) &&
	     file_write_all(fd, text, COOKIE_LETTERS) == ST_OK && fsync(fd) == 0;
	saved_errno = errno;
	close(fd);
	if (!ok) {
		(void)unlink(path);
		errno = saved_errno;
		return false;
	}
	memcpy(ret, text, sizeof text);
	return true;
}

static void set_cookie_origin(struct config *c, const char *path)
{
	const int k = config_find_key("cookie", 6);

	c->origins[k].source = SOURCE_DERIVED;
	config_snprintf(c->origins[k].location, sizeof c->origins[k].location, "%s", path);
}

static void read_cookie(struct config *c, const char *path, const struct stat *info)
{
	const char *cause;
	AUTO_BUF file = buf_with_limit((size_t)CONFIG_COOKIE_MAX * 2);
	size_t len;

	if ((info->st_mode & (S_IRWXG | S_IRWXO)) != 0) {
		config_report(c, DIAGNOSTIC_ERROR,
		              "%s must be accessible only by its owner: chmod 400 %s", path, path);
		return;
	}
	if (text_file_read(path, &file, &cause) != ST_OK) {
		config_report(c, DIAGNOSTIC_ERROR,
		              "%s cannot be read (%s): set ERLANG_COOKIE instead", path, cause);
	} else {
		len = strcspn((const char *)file.base, "\r\n");
		if (len == 0 || len >= CONFIG_COOKIE_MAX) {
			config_report(c, DIAGNOSTIC_ERROR,
			              "%s must hold one line of 1 to 255 characters", path);
			config_report_fix(c, "write one, or set ERLANG_COOKIE");
		} else {
			memcpy(c->values.cookie, file.base, len);
			c->values.cookie[len] = '\0';
			set_cookie_origin(c, path);
		}
		explicit_bzero(file.base, file.len);
	}
}

void config_load_cookie(const struct config_input *in, struct config *c)
{
	const char *home = home_directory(in);
	char path[CONFIG_PATH_MAX];
	struct stat info;

	if (home == NULL) {
		config_report(c, in->create_cookie ? DIAGNOSTIC_ERROR : DIAGNOSTIC_NOTE,
		              "no cookie is configured and there is no home directory for "
		              ".erlang.cookie");
		config_report_fix(c, "set ERLANG_COOKIE");
		return;
	}
	config_snprintf(path, sizeof path, "%s/.erlang.cookie", home);
	if (stat(path, &info) == 0) {
		read_cookie(c, path, &info);
		return;
	}
	if (!in->create_cookie)
		return;
	if (create_cookie_file(path, c->values.cookie)) {
		set_cookie_origin(c, path);
		config_report(c, DIAGNOSTIC_NOTE,
		              "created %s with a random cookie: give every node and tool the same "
		              "one, or set ERLANG_COOKIE",
		              path);
	} else {
		config_report(c, DIAGNOSTIC_ERROR,
		              "no cookie is configured and %s cannot be created: %s", path,
		              strerror(errno));
		config_report_fix(c, "set ERLANG_COOKIE");
	}
}

void config_check_cookie(struct config *c)
{
	const struct config_origin *origin = &c->origins[config_find_key("cookie", 6)];
	const size_t len = strlen(c->values.cookie);
	const char *last = &c->values.cookie[len == 0 ? 0 : len - 1];

	if (*last == '\0' || strchr(" \t\r\n", *last) == NULL)
		return;
	config_report(c, DIAGNOSTIC_WARNING,
	              "cookie (%s) ends with a %s character, so nodes whose cookie lacks it are "
	              "rejected. Remove it unless all nodes have it",
	              origin->location[0] == '\0' ? config_source_name(origin->source)
	                                          : origin->location,
	              *last == '\r' || *last == '\n' ? "newline" : "whitespace");
}
