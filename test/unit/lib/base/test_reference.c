/* The syntax of ${...}. */
#include "lib/base/reference.h"

#include "lib/base/buf.h"
#include "testing.h"

static void describe(struct buf *b, const struct reference *reference)
{
	static const char *const kinds[] = {"plain", "env", "input", "file", "secret", "user"};

	buf_printf(b, "<%s %s", kinds[reference->kind], reference->name);
	if (reference->fallback != NULL)
		buf_printf(b, " or %.*s", (int)(reference->close - reference->fallback),
		           reference->fallback);
	buf_printf(b, ">");
}

static void check(const char *text, const char *outer, const char *all)
{
	AUTO_BUF found_outer = buf_with_limit(SIZE_MAX);
	AUTO_BUF found_all = buf_with_limit(SIZE_MAX);

	REFERENCE_EACH (reference, text)
		describe(&found_outer, &reference);
	REFERENCE_EACH_NESTED (reference, text)
		describe(&found_all, &reference);
	assert_string_equal(buf_text(&found_outer), outer);
	assert_string_equal(buf_text(&found_all), all == NULL ? outer : all);
}

TEST(each_kind_has_its_name_and_default)
{
	check(NULL, "", NULL);
	check("$A {B} ${C", "", NULL);
	check("${A}${env:B}}${}", "<plain A><env B><plain >", NULL);
	check("${input:a-b:-c} ${file:/x:-}", "<input a-b or c><file /x or >", NULL);
	check("${secret:a} ${command:pick}", "<secret a><plain command:pick>", NULL);
	check("${file:-x}", "<plain file or x>", NULL);
	check("${ ${A}", "<plain A>", NULL);
}

TEST(references_nest)
{
	check("${A:-${B:-c}/d}${E}", "<plain A or ${B:-c}/d><plain E>",
	      "<plain A or ${B:-c}/d><plain B or c><plain E>");
	check("${user:file:${D:-/x}}", "<user file:${D:-/x}>",
	      "<user file:${D:-/x}><plain D or /x>");
}

TEST(names_are_found_in_values_at_any_depth)
{
	json_auto_t *value = json_pack("{s:[s, {s:s}]}", "${secret:key}", "${A:-${secret:a}}", "b",
	                               "${secret:b:-x}");
	json_auto_t *names = reference_names(value, REFERENCE_SECRET);

	assert_int_equal(json_object_size(names), 2);
	assert_true(reference_occurs(value, REFERENCE_SECRET, "a"));
	assert_true(reference_occurs(value, REFERENCE_SECRET, "b"));
	assert_false(reference_occurs(value, REFERENCE_INPUT, NULL));
	assert_false(reference_occurs(NULL, REFERENCE_SECRET, NULL));
}
