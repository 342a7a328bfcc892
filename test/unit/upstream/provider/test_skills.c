/* Tests for loading skills from a directory: the resulting catalog entries, and rejection of
 * invalid directories. */
#include "upstream/provider/skills.h"

/* Must precede cmocka, whose "fail" macro collides with a struct member. */
#include "upstream/provider/provider.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "testing.h"

enum { PATH_BYTES = 256 };

static char skills_dir[] = "/tmp/erlmcp-skills-XXXXXX";

static void write_file(const char *relative_path, const char *text)
{
	char path[PATH_BYTES];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/%s", skills_dir, relative_path);
	for (char *slash = strchr(path + sizeof skills_dir, '/'); slash != NULL;
	     slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		(void)mkdir(path, 0700);
		*slash = '/';
	}
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

static int set_up(void **state)
{
	(void)state;
	(void)snprintf(skills_dir, sizeof skills_dir, "/tmp/erlmcp-skills-XXXXXX");
	return mkdtemp(skills_dir) == NULL;
}

static int tear_down(void **state)
{
	char line[PATH_BYTES];

	(void)state;
	(void)snprintf(line, sizeof line, "rm -r '%s'", skills_dir);
	return system(line); /* NOLINT(cert-env33-c): a name of our own */
}

/* Calling the provider */

static json_t *last_result;

static void on_end(struct call *c, struct bytes_view result)
{
	(void)c;
	last_result = json_loadb((const char *)result.at, result.len, 0, NULL);
}

static json_t *call_entry(const struct catalog *c, enum catalog_kind kind, const char *uri)
{
	static const struct call_ops ops = {.complete = on_end};
	struct call call = {.entry = catalog_find(c, kind, uri), .ops = &ops};

	assert_non_null(call.entry);
	last_result = NULL;
	call.entry->provider->start(call.entry->provider, &call);
	assert_non_null(last_result);
	return last_result;
}

static void expect_text(const struct catalog *c, const char *uri, const char *key, const char *text)
{
	json_t *result = call_entry(c, CATALOG_RESOURCE, uri);
	const json_t *content = json_array_get(json_object_get(result, "contents"), 0);

	assert_string_equal(json_string_value(json_object_get(content, key)), text);
	json_decref(result);
}

TEST(skill_lists_all_its_files_with_digests)
{
	static const char *const files[] = {
	    "skill://team/forms/SKILL.md", "skill://team/forms/a%20b%25.txt",
	    "skill://team/forms/inner/SKILL.md", "skill://team/forms/raw.bin"};
	char reason[SKILLS_ERROR_MAX] = "";
	struct catalog *c;
	struct skills *s;
	json_t *result;
	json_t *all;

	write_file("team/forms/SKILL.md", "---\nname: forms\ndescription: Fills them in.\n---\n");
	write_file("team/forms/a b%.txt", "abc");
	write_file("team/forms/raw.bin", "\xff\xfe");
	write_file("team/forms/.git/config", "hidden");
	write_file("team/forms/inner/SKILL.md", "---\nname: inner\ndescription: One more.\n---\n");
	write_file("team/README.md", "belongs to no skill");
	assert_int_equal(catalog_new(&c), ST_OK);
	if (skills_open(skills_dir, c, &s, reason) != ST_OK)
		fail_msg("%s", reason);
	assert_int_equal(catalog_count(c, CATALOG_SKILL), 2);
	assert_int_equal(catalog_count(c, CATALOG_RESOURCE), 4);

	result = call_entry(c, CATALOG_SKILL, files[0]);
	all = json_object_get(json_object_get(result, "skill"), "resources");
	assert_int_equal(json_array_size(all), 4);
	for (size_t i = 0; i < 4; i++)
		assert_string_equal(
		    json_string_value(json_object_get(json_array_get(all, i), "uri")), files[i]);
	/* SHA-256 of "abc": FIPS 180-2, appendix B.1. */
	assert_string_equal(
	    json_string_value(json_object_get(json_array_get(all, 1), "digest")),
	    "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
	json_decref(result);
	expect_text(c, files[1], "text", "abc");
	expect_text(c, files[3], "blob", "//4=");
	catalog_free(c);
	skills_free(s);
}

static void assert_rejected(enum status wanted, const char *path, const char *rule)
{
	char reason[SKILLS_ERROR_MAX] = "";
	struct catalog *c;
	struct skills *s;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(skills_open(skills_dir, c, &s, reason), wanted);
	if (strstr(reason, path) == NULL || strstr(reason, rule) == NULL)
		fail_msg("\"%s\" names neither \"%s\" nor \"%s\"", reason, path, rule);
	catalog_free(c);
}

TEST(invalid_directory_is_rejected_with_path_and_reason)
{
	char path[PATH_BYTES];

	assert_rejected(ST_INVALID, skills_dir, "no subdirectory contains a SKILL.md");
	write_file("forms/SKILL.md", "---\nname: form\ndescription: b\n---\n");
	assert_rejected(ST_INVALID, "forms/SKILL.md",
	                "the directory name must match the skill name in the frontmatter");
	write_file("forms/SKILL.md", "---\nname: orms\ndescription: b\n---\n");
	assert_rejected(ST_INVALID, "forms/SKILL.md",
	                "the directory name must match the skill name in the frontmatter");
	write_file("forms/SKILL.md", "Fills in forms.");
	assert_rejected(ST_INVALID, "forms/SKILL.md", "must begin with YAML");
	write_file("forms/SKILL.md", "---\nname: forms\ndescription: b\n---\n");
	(void)snprintf(path, sizeof path, "%s/forms/loop", skills_dir);
	assert_int_equal(symlink("..", path), 0);
	assert_rejected(ST_INVALID, "forms/loop", "creates a directory cycle");
	assert_int_equal(unlink(path), 0);
	assert_int_equal(symlink("/etc/passwd", path), 0);
	assert_rejected(ST_INVALID, "forms/loop", "points outside the skills directory");
	assert_int_equal(unlink(path), 0);
	(void)snprintf(path, sizeof path, "%s/forms/large", skills_dir);
	write_file("forms/large", "");
	assert_int_equal(truncate(path, SKILLS_FILE_MAX + 1), 0);
	assert_rejected(ST_INVALID, "forms/large", "8 MiB");
	(void)unlink(path);
	tear_down(NULL);
	assert_rejected(ST_NOT_FOUND, skills_dir, "No such file");
	assert_int_equal(mkdir(skills_dir, 0700), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test_setup_teardown(skill_lists_all_its_files_with_digests, set_up,
	                                    tear_down),
	    cmocka_unit_test_setup_teardown(invalid_directory_is_rejected_with_path_and_reason,
	                                    set_up, tear_down),
	};

	return RUN_TESTS(tests);
}
