#include <stdint.h>
#include <string.h>

#include "testing.h"

#include "mcp/ambiguity.h"
#include "mcp/payload.h"

/* Return an opaque value for JSON that is written with single quotes. */
static json_t *opaque(const char *text)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	json_t *value;

	for (; *text != '\0'; text++)
		buf_u8(&b, (uint8_t)(*text == '\'' ? '"' : *text));
	value = payload_new(buf_view(&b));
	assert_non_null(value);
	return value;
}

static void expect(const char *schema_text, const char *text, const char *problem)
{
	char reason[AMBIGUITY_REASON_MAX] = "";
	json_auto_t *raw_schema = opaque(schema_text);
	json_auto_t *schema = payload_decode(raw_schema, NULL);
	json_auto_t *raw = opaque(text);
	json_auto_t *decoded = ambiguity_decode(raw, reason);
	const bool ok = decoded != NULL && ambiguity_check_names(decoded, schema, reason);

	if (problem == NULL ? !ok : ok || strstr(reason, problem) == NULL)
		fail_msg("%s: %s", text, ok ? "accepted" : reason);
}

TEST(ordinary_arguments_pass)
{
	expect("{}", "null", NULL);
	expect("{}",
	       "{'':[],'id':{'ID':{}},'_id':'\\ud83d\\ude00\\n','\\u540d':true,'\\u524d':null}",
	       NULL);
	expect("{}", "{'n':[0,-0.0,0e9,1.50,1E3,0.30000000000000004,-9007199254740991,1e-300]}",
	       NULL);
}

TEST(values_that_decoders_disagree_on_are_rejected)
{
	expect("{}", "['prod']", "must be an object");
	expect("{}", "{'a':1,'\\u0061':2}", "duplicate");
	expect("{}", "{'x':[{'repo':1,'Repo':2}]}", "only in case");
	expect("{}", "{'ski':1,'\\u017f\\u212a\\u0130':2}", "only in case");
	expect("{}", "{'\\u03c2\\u0101\\u00df':1,'\\u03a3\\u0100\\u1e9e':2}", "only in case");
	expect("{}", "{'\\u0390\\u03b0\\ufb05i':1,'\\u1fd3\\u1fe3\\ufb06\\u0131':2}",
	       "only in case");
	expect("{}", "{'a\\u0000':1}", "NUL");
	expect("{}", "{'a':[[],'prod\\u0000-test']}", "NUL");
	expect("{}", "{'a\\ud800':1}", "surrogate");
	expect("{}", "{'a':'\\udc00'}", "surrogate");
	expect("{}", "{'a':9007199254740992}", "number");
	expect("{}", "{'a':1e400}", "number");
	expect("{}", "{'a':-1e-400}", "number");
	expect("{}", "{'a':1.0000000000000001}", "number");
	expect("{}", "{'a':0.99999999999999999999}", "number");
}

TEST(other_spellings_of_a_property_are_rejected)
{
	const char *schema = "{'properties':{'dry_run':{},'all':{'items':{'$ref':'#'}}},'not':{'"
	                     "anyOf':[{'required':['force']}]}}";

	expect(schema, "{'dry_run':1,'other':{'DryRun':1}}", NULL);
	expect(schema, "{'dry_run':1,'dryRun':0}", "could be read as \"dry_run\"");
	expect(schema, "{'all':[{},{'FORCE':1}]}", "could be read as \"force\"");
	expect("{'required':['id','_id']}", "{'id':1,'_id':2}", NULL);
	expect("{'$ref':'#'}", "{}", "work limit");
}

static void expect_repeated(const char *before, const char *item, size_t count, const char *after,
                            const char *problem)
{
	AUTO_BUF text = buf_with_limit(SIZE_MAX);

	buf_printf(&text, "%s", before);
	for (size_t i = 0; i < count; i++)
		buf_bytes(&text, item, strlen(item));
	buf_printf(&text, "%s", after);
	expect("{}", buf_text(&text), problem);
}

TEST(values_are_limited_in_number_but_not_in_length)
{
	expect_repeated("{'a':'", "0123456789", 200000, "'}", NULL);
	expect_repeated("{'a':[", "1,", 40000, "1]}", NULL);
	expect_repeated("{'a':[", "'',", 20000, "1]}", NULL);
	expect_repeated("{'a':[", "1.5,", 20000, "1]}", NULL);
	expect_repeated("{'a':[", "1.5,", 22000, "1]}", "too many JSON values to check");
	expect_repeated("{'a':[", "0.30000000000000004,", 11000, "1]}",
	                "too many JSON values to check");
	expect_repeated("{'a':[", "1,", 44000, "1]}", "too many JSON values to check");
	expect_repeated("{'a':[", "true,", 44000, "1]}", "too many JSON values to check");
	expect_repeated("{'a':[", "1e-300,", 2000, "1]}", "too many JSON values to check");
	expect_repeated("{'", "0123456789", 30000, "':1}", "keys are too long");
}
