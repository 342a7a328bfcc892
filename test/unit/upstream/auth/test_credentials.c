/* Tests for upstream credentials: static headers and token file rotation.
 * Token renewal is covered by the lab test test_http_upstreams.py. */
#include "upstream/auth/credentials.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "testing.h"

struct fixture {
	struct credentials *c;
	int64_t now_ms;
	char path[64];
	char error[CREDENTIALS_REASON_MAX];
};

/* Replace the token file atomically with a new file, as Kubernetes does. */
static void write_token(const struct fixture *s, const char *text)
{
	char path[80];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s.new", s->path);
	file = fopen(path, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(rename(path, s->path), 0);
}

static void setup(struct fixture *s)
{
	*s = (struct fixture){.now_ms = 5000, .path = "/tmp/erlmcp-token-XXXXXX"};
	assert_true(close(mkstemp(s->path)) == 0);
	s->c = credentials_new();
	assert_non_null(s->c);
}

static void teardown(struct fixture *s)
{
	credentials_unref(s->c);
	(void)unlink(s->path);
}

/* Build the credential headers and assert the expected status. Returns them in a static buffer,
 * which is empty unless the status is ST_OK. */
static const char *build_headers(struct fixture *s, enum status expected)
{
	static char text[256];
	struct buf b;

	buf_init(&b, SIZE_MAX);
	assert_int_equal(credentials_append_headers(s->c, NULL, s->now_ms, &b, s->error), expected);
	(void)snprintf(text, sizeof text, "%s", expected == ST_OK ? buf_text(&b) : "");
	buf_close(&b);
	return text;
}

TEST(token_file_is_reloaded_when_replaced)
{
	struct fixture s;

	setup(&s);
	credentials_config(s.c)->headers = strdup("A: b\n");
	assert_string_equal(build_headers(&s, ST_OK), "A: b\n");
	credentials_config(s.c)->token_file = strdup(s.path);
	write_token(&s, "one\n");
	assert_string_equal(build_headers(&s, ST_OK), "A: b\nAuthorization: Bearer one\n");
	write_token(&s, "two");
	assert_string_equal(build_headers(&s, ST_OK), "A: b\nAuthorization: Bearer one\n");
	s.now_ms += CREDENTIALS_POLL_MS;
	assert_string_equal(build_headers(&s, ST_OK), "A: b\nAuthorization: Bearer two\n");
	/* While the file is temporarily empty or missing, the last valid token is used. */
	write_token(&s, "");
	s.now_ms += CREDENTIALS_POLL_MS;
	assert_string_equal(build_headers(&s, ST_OK), "A: b\nAuthorization: Bearer two\n");
	assert_non_null(credentials_check_token_file(s.c, s.now_ms));
	assert_int_equal(unlink(s.path), 0);
	s.now_ms += CREDENTIALS_POLL_MS;
	assert_string_equal(build_headers(&s, ST_OK), "A: b\nAuthorization: Bearer two\n");
	teardown(&s);
}

static void set_modification_time(const struct fixture *s, struct timespec time)
{
	assert_int_equal(utimensat(AT_FDCWD, s->path, (const struct timespec[]){time, time}, 0), 0);
}

TEST(either_the_inode_or_the_time_reveals_a_new_token)
{
	struct fixture s;
	int fd;

	setup(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	write_token(&s, "one");
	set_modification_time(&s, (struct timespec){.tv_sec = 1});
	(void)build_headers(&s, ST_OK);

	write_token(&s, "two");
	set_modification_time(&s, (struct timespec){.tv_sec = 1});
	s.now_ms += CREDENTIALS_POLL_MS;
	assert_string_equal(build_headers(&s, ST_OK), "Authorization: Bearer two\n");

	fd = open(s.path, O_WRONLY | O_CLOEXEC);
	assert_int_equal(write(fd, "new", 3), 3);
	assert_int_equal(close(fd), 0);
	set_modification_time(&s, (struct timespec){.tv_sec = 2});
	s.now_ms += CREDENTIALS_POLL_MS;
	assert_string_equal(build_headers(&s, ST_OK), "Authorization: Bearer new\n");
	teardown(&s);
}

TEST(invalid_token_is_never_sent)
{
	static const char *const texts[] = {"", " \n", "a\nb", "a\001"};
	struct fixture s;

	setup(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		write_token(&s, texts[i]);
		s.now_ms += CREDENTIALS_POLL_MS;
		(void)build_headers(&s, ST_REFUSED);
		assert_string_equal(s.error,
		                    "bearer token is empty or not valid in an HTTP header");
	}
	assert_int_equal(unlink(s.path), 0);
	s.now_ms += CREDENTIALS_POLL_MS;
	(void)build_headers(&s, ST_REFUSED);
	assert_non_null(strstr(s.error, "No such file"));
	teardown(&s);
}

TEST(rejected_token_is_reloaded_but_never_lost)
{
	struct fixture s;

	setup(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	write_token(&s, "one");
	(void)build_headers(&s, ST_OK);
	write_token(&s, "two");
	credentials_invalidate(s.c, s.now_ms);
	assert_string_equal(build_headers(&s, ST_OK), "Authorization: Bearer two\n");
	write_token(&s, "");
	s.now_ms += CREDENTIALS_RETRY_MS;
	credentials_invalidate(s.c, s.now_ms);
	assert_string_equal(build_headers(&s, ST_OK), "Authorization: Bearer two\n");
	teardown(&s);
}

static const char *refuse_reload(const struct upstream_set *set, const char *path)
{
	(void)set;
	(void)path;
	return "untrusted";
}

TEST(token_that_appears_later_counts_as_a_reload)
{
	struct fixture s;

	setup(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	credentials_config(s.c)->check_reload = refuse_reload;
	write_token(&s, "");
	(void)build_headers(&s, ST_REFUSED);
	write_token(&s, "planted");
	s.now_ms += CREDENTIALS_POLL_MS;
	(void)build_headers(&s, ST_REFUSED);
	assert_non_null(strstr(s.error, "untrusted"));
	teardown(&s);
}
