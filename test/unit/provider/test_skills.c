/* Tests for loading skills from a directory: the resulting catalog entries, and rejection of
 * invalid directories. */
#include "provider/skills.h"

/* Must precede cmocka, whose "fail" macro collides with a struct member. */
#include "provider/provider.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "testing.h"

enum { PATH_BYTES = 256 };

static char folder[] = "/tmp/erlmcp-skills-XXXXXX";

static void write_file(const char *below, const char *text)
{
	char path[PATH_BYTES];
	FILE *file;

	(void)snprintf(path, sizeof path, "%s/%s", folder, below);
	for (char *slash = strchr(path + sizeof folder, '/'); slash != NULL;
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
	(void)snprintf(folder, sizeof folder, "/tmp/erlmcp-skills-XXXXXX");
	return mkdtemp(folder) == NULL;
}

static int tear_down(void **state)
{
	char line[PATH_BYTES];

	(void)state;
	(void)snprintf(line, sizeof line, "rm -r '%s'", folder);
	return system(line); /* NOLINT(cert-env33-c): a name of our own */
}

/* Calling the provider */

static json_t *answered;

static void on_end(struct call *c, struct bytes_view result)
{
	(void)c;
	answered = json_loadb((const char *)result.at, result.len, 0, NULL);
}

static json_t *ask(const struct catalog *c, enum offer_kind kind, const char *uri)
{
	static const struct call_ops ops = {.end = on_end};
	struct call call = {.offer = catalog_find(c, kind, uri), .ops = &ops};

	assert_non_null(call.offer);
	answered = NULL;
	call.offer->provider->begin(call.offer->provider, &call);
	assert_non_null(answered);
	return answered;
}

static void expect_text(const struct catalog *c, const char *uri, const char *key, const char *text)
{
	json_t *result = ask(c, OFFER_RESOURCE, uri);
	const json_t *content = json_array_get(json_object_get(result, "contents"), 0);

	assert_string_equal(json_string_value(json_object_get(content, key)), text);
	json_decref(result);
}

TEST(a_skill_has_all_files_below_it_with_their_digests)
{
	static const char *const files[] = {
	    "skill://team/forms/SKILL.md", "skill://team/forms/a%20b%25.txt",
	    "skill://team/forms/inner/SKILL.md", "skill://team/forms/raw.bin"};
	char why[SKILLS_WHY_MAX] = "";
	struct catalog *c;
	struct skills *s;
	json_t *result;
	json_t *all;

	write_file("team/forms/SKILL.md", "---\nname: forms\ndescription: Fills them in.\n---\n");
	write_file("team/forms/a b%.txt", "abc");
	write_file("team/forms/raw.bin", "\xff\xfe");
	write_file("team/forms/.git/config", "not told");
	write_file("team/forms/inner/SKILL.md", "---\nname: inner\ndescription: One more.\n---\n");
	write_file("team/README.md", "belongs to no skill");
	assert_int_equal(catalog_new(&c), ST_OK);
	if (skills_open(folder, c, &s, why) != ST_OK)
		fail_msg("%s", why);
	assert_int_equal(catalog_count(c, OFFER_SKILL), 2);
	assert_int_equal(catalog_count(c, OFFER_RESOURCE), 4);

	result = ask(c, OFFER_SKILL, files[0]);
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

static void refuse(enum status wanted, const char *place, const char *rule)
{
	char why[SKILLS_WHY_MAX] = "";
	struct catalog *c;
	struct skills *s;

	assert_int_equal(catalog_new(&c), ST_OK);
	assert_int_equal(skills_open(folder, c, &s, why), wanted);
	if (strstr(why, place) == NULL || strstr(why, rule) == NULL)
		fail_msg("\"%s\" names neither \"%s\" nor \"%s\"", why, place, rule);
	catalog_free(c);
}

TEST(a_folder_with_a_mistake_is_refused_by_file_and_rule)
{
	char path[PATH_BYTES];

	refuse(ST_INVALID, folder, "no folder in it has a SKILL.md");
	write_file("forms/SKILL.md", "---\nname: form\ndescription: b\n---\n");
	refuse(ST_INVALID, "forms/SKILL.md", "its folder must have the name that it says");
	write_file("forms/SKILL.md", "---\nname: orms\ndescription: b\n---\n");
	refuse(ST_INVALID, "forms/SKILL.md", "its folder must have the name that it says");
	write_file("forms/SKILL.md", "Fills in forms.");
	refuse(ST_INVALID, "forms/SKILL.md", "must begin with YAML");
	write_file("forms/SKILL.md", "---\nname: forms\ndescription: b\n---\n");
	(void)snprintf(path, sizeof path, "%s/forms/loop", folder);
	assert_int_equal(symlink("..", path), 0);
	refuse(ST_INVALID, "forms/loop", "leads back");
	assert_int_equal(unlink(path), 0);
	assert_int_equal(symlink("/etc/passwd", path), 0);
	refuse(ST_INVALID, "forms/loop", "leads out of the folder");
	assert_int_equal(unlink(path), 0);
	(void)snprintf(path, sizeof path, "%s/forms/large", folder);
	write_file("forms/large", "");
	assert_int_equal(truncate(path, SKILLS_FILE_MAX + 1), 0);
	refuse(ST_INVALID, "forms/large", "8 MiB");
	(void)unlink(path);
	tear_down(NULL);
	refuse(ST_NOT_FOUND, folder, "No such file");
	assert_int_equal(mkdir(folder, 0700), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
	    cmocka_unit_test_setup_teardown(a_skill_has_all_files_below_it_with_their_digests,
	                                    set_up, tear_down),
	    cmocka_unit_test_setup_teardown(a_folder_with_a_mistake_is_refused_by_file_and_rule,
	                                    set_up, tear_down),
	};

	return RUN_TESTS(tests);
}
