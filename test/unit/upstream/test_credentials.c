/* Tests for upstream credentials: static headers, token file rotation and the OAuth token request
 * form. Token renewal is covered by the lab test test_gateway_http.py. */
#include "upstream/credentials.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "testing.h"

struct scene {
	struct credentials *c;
	int64_t now_ms;
	char path[64];
	char why[CREDENTIALS_WHY_MAX];
};

/* Replace the token file atomically with a new file, as Kubernetes does. */
static void write_token(const struct scene *s, const char *text)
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

static void begin(struct scene *s)
{
	*s = (struct scene){.now_ms = 5000, .path = "/tmp/erlmcp-token-XXXXXX"};
	assert_true(close(mkstemp(s->path)) == 0);
	s->c = credentials_new();
	assert_non_null(s->c);
}

static void end(struct scene *s)
{
	credentials_free(s->c);
	(void)unlink(s->path);
}

/* Build the credential headers and assert the expected status. Returns them in a static buffer,
 * which is empty unless the status is ST_OK. */
static const char *put(struct scene *s, enum status expected)
{
	static char text[256];
	struct buf b;

	buf_init(&b, SIZE_MAX);
	assert_int_equal(credentials_put(s->c, NULL, s->now_ms, &b, s->why), expected);
	(void)snprintf(text, sizeof text, "%s", expected == ST_OK ? buf_text(&b) : "");
	buf_close(&b);
	return text;
}

TEST(a_file_with_a_token_is_read_again_when_it_is_another_one)
{
	struct scene s;

	begin(&s);
	credentials_config(s.c)->headers = strdup("A: b\n");
	assert_string_equal(put(&s, ST_OK), "A: b\n");
	credentials_config(s.c)->token_file = strdup(s.path);
	write_token(&s, "one\n");
	assert_string_equal(put(&s, ST_OK), "A: b\nAuthorization: Bearer one\n");
	write_token(&s, "two");
	assert_string_equal(put(&s, ST_OK), "A: b\nAuthorization: Bearer one\n");
	s.now_ms += CREDENTIALS_LOOK_MS;
	assert_string_equal(put(&s, ST_OK), "A: b\nAuthorization: Bearer two\n");
	/* While the file is temporarily missing, the last valid token is used. */
	assert_int_equal(unlink(s.path), 0);
	s.now_ms += CREDENTIALS_LOOK_MS;
	assert_string_equal(put(&s, ST_OK), "A: b\nAuthorization: Bearer two\n");
	end(&s);
}

TEST(what_is_no_token_is_not_shown_to_anybody)
{
	static const char *const texts[] = {"", " \n", "a\nb", "a\001"};
	struct scene s;

	begin(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
		write_token(&s, texts[i]);
		s.now_ms += CREDENTIALS_LOOK_MS;
		(void)put(&s, ST_REFUSED);
		assert_string_equal(s.why, "what should be its token has a place in no header");
	}
	assert_int_equal(unlink(s.path), 0);
	s.now_ms += CREDENTIALS_LOOK_MS;
	(void)put(&s, ST_REFUSED);
	assert_non_null(strstr(s.why, "No such file"));
	end(&s);
}

TEST(a_token_that_is_refused_is_read_again_unless_it_is_new)
{
	struct scene s;

	begin(&s);
	credentials_config(s.c)->token_file = strdup(s.path);
	write_token(&s, "one");
	(void)put(&s, ST_OK);
	write_token(&s, "two");
	credentials_denied(s.c, s.now_ms);
	assert_string_equal(put(&s, ST_OK), "Authorization: Bearer one\n");
	s.now_ms += CREDENTIALS_AGAIN_MS;
	credentials_denied(s.c, s.now_ms);
	assert_string_equal(put(&s, ST_OK), "Authorization: Bearer two\n");
	end(&s);
}

TEST(the_form_says_who_asks_for_what)
{
	char id[] = "me & you";
	char secret[] = "a+b=\xc3\xa4";
	char resource[] = "https://a/mcp";
	const struct credentials_config config = {
	    .client_id = id, .client_secret = secret, .resource = resource};
	struct buf b;

	buf_init(&b, SIZE_MAX);
	credentials_put_form(&b, &config);
	assert_string_equal(buf_text(&b),
	                    "grant_type=client_credentials&client_id=me%20%26%20you&client_secret="
	                    "a%2Bb%3D%C3%A4&resource=https%3A%2F%2Fa%2Fmcp");
	buf_close(&b);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test(a_file_with_a_token_is_read_again_when_it_is_another_one),
	    cmocka_unit_test(what_is_no_token_is_not_shown_to_anybody),
	    cmocka_unit_test(a_token_that_is_refused_is_read_again_unless_it_is_new),
	    cmocka_unit_test(the_form_says_who_asks_for_what),
	};

	return RUN_TESTS(tests);
}
