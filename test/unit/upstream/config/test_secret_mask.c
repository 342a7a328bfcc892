/* Tests for what is derived from the table of an entry's keys. */
#include "upstream/config/secret_mask.h"

#include <stdio.h>
#include <string.h>

#include "upstream/config/literals.h"
#include "upstream/config/mask.h"

#include "lib/base/array.h"
#include "testing.h"

/* Parse JSON that has backticks for double quotes. */
static json_t *parse(const char *text)
{
	char copy[1024];
	json_t *value;

	(void)snprintf(copy, sizeof copy, "%s", text);
	for (char *at = copy; (at = strchr(at, '`')) != NULL;)
		*at = '"';
	value = json_loads(copy, 0, NULL);
	assert_non_null(value);
	return value;
}

static json_t *make_document(const char *entry, const char *secret, const char *input)
{
	json_t *server = parse(entry);

	assert_int_equal(json_object_set_new(server, "discovery", json_pack("{ss}", "A", secret)),
	                 0);
	return json_pack("{s[{ssss}]s{so}}", "inputs", "id", "in", "default", input, "servers", "a",
	                 server);
}

/* Return whether another secret of the entry can stay masked. input is the input's new default. */
static bool keeps_secret(const char *before, const char *after, const char *input)
{
	json_auto_t *current = make_document(before, "hush", "old");
	json_auto_t *edited = make_document(after, SECRET_MASK, input);
	json_auto_t *restored = secret_mask_restore(edited, current);
	char reason[UPSTREAM_REASON_MAX];

	if (secret_mask_check(edited, restored, current, reason) == ST_OK)
		return true;
	assert_non_null(strstr(reason, "cannot keep masked secrets"));
	assert_null(strstr(reason, "hush"));
	return false;
}

TEST(secret_survives_harmless_edits)
{
	static const char *const edits[][2] = {
	    {"{`timeout`: 1}", "{`tools`: [`a`], `disabled`: true}"},
	    {"{`env`: {`URL`: `u`, `A_TOKEN`: `a`}}",
	     "{`env`: {`URL`: `<masked>`, `A_TOKEN`: `b;`}}"},
	    {"{`env`: {`DB`: `pg://u:a@h/x`}}", "{`env`: {`DB`: `pg://u:b@h/x`}}"},
	    {"{`headers`: {`X-Api-Key`: `a`}}", "{`headers`: {`X-Api-Key`: `${file:/k}`}}"},
	    {"{`url`: `http://h/?apiKey=a&r=1`}", "{`url`: `http://h/?apiKey=b&r=1`}"},
	    {"{`args`: [`--token`, `a`]}", "{`args`: [`--token`, `${env:K}`]}"},
	    {"{`args`: [`--token`, `a`, `--key=a`]}", "{`args`: [`--token`, `b`, `--key=b`]}"},
	    {"{`args`: [`Authorization:Bearer a`]}", "{`args`: [`Authorization:Bearer b`]}"},
	    {"{`command`: {`env`: {`KEY`: `a`}}}", "{`command`: {`env`: {`KEY`: `b`}}}"},
	    {"{`oauth`: {`clientSecret`: `a`}}", "{`oauth`: {`clientSecret`: `b`}}"},
	    {"{}", "{`policy`: {`url`: `http://h`, `headers`: {`A`: `b`}}}"},
	};

	for (size_t i = 0; i < ARRAY_LEN(edits); i++) {
		if (!keeps_secret(edits[i][0], edits[i][1], SECRET_MASK))
			fail_msg("%s is rejected", edits[i][1]);
	}
}

TEST(secret_survives_no_other_edit)
{
	static const char *const edits[][2] = {
	    {"{}", "{`futureKey`: true}"},
	    {"{}", "{`cwd`: `/tmp`}"},
	    {"{}", "{`envFile`: `e`}"},
	    {"{}", "{`sandbox`: false}"},
	    {"{}", "{`title`: `${input:in}`}"},
	    {"{`oauth`: {}}", "{`oauth`: {`futureKey`: true}}"},
	    {"{`env`: {}}", "{`env`: {`TRACING_KEY`: `a`}}"},
	    {"{`env`: {}}", "{`env`: {`KEY=hush`: ``}}"},
	    {"{`env`: {`API_URL`: `a`}}", "{`env`: {}}"},
	    {"{`env`: {`API_URL`: `a`}}", "{`env`: {`API_URL`: `b`}}"},
	    {"{`env`: {`TOKEN_HOST`: `a`}}", "{`env`: {`TOKEN_HOST`: `b`}}"},
	    {"{`env`: {`SSH_HOST_KEY`: `a`}}", "{`env`: {`SSH_HOST_KEY`: `b`}}"},
	    {"{`env`: {`LOG_TOKEN`: `false`}}", "{`env`: {`LOG_TOKEN`: `true`}}"},
	    {"{`env`: {`KEY`: `pg://u:a@h`}}", "{`env`: {`KEY`: `pg://u:a@other`}}"},
	    {"{`env`: {`KEY`: `a`}}", "{`env`: {`KEY`: `${input:in}`}}"},
	    {"{`headers`: {`Host`: `a`}}", "{`headers`: {`Host`: `b`}}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other:1/@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://${A:-other/}@h`}"},
	    {"{`url`: `http://my-token:81/a`}", "{`url`: `http://my-token:82/b`}"},
	    {"{`url`: `http://h/token=a/b`}", "{`url`: `http://h/token=a/../c`}"},
	    {"{`url`: `http://h?key=a`}", "{`url`: `http://h?key=a&to=b`}"},
	    {"{`args`: [`-p`, `81`]}", "{`args`: [`-p`, `82`]}"},
	    {"{`args`: [`--token`, `a`]}", "{`args`: [`--token`, `--host=b`]}"},
	    {"{`args`: [`x --token a`]}", "{`args`: [`x --token a;env`]}"},
	    {"{`policy`: {`url`: `a`, `headers`: {`A`: `a`}}}",
	     "{`policy`: {`url`: `b`, `headers`: {`A`: `<masked>`}}}"},
	};

	for (size_t i = 0; i < ARRAY_LEN(edits); i++) {
		if (keeps_secret(edits[i][0], edits[i][1], SECRET_MASK))
			fail_msg("%s is accepted", edits[i][1]);
	}
}

TEST(replacement_cannot_select_anything)
{
	static const char *const edits[][2] = {
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other${/}@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other:443${HOME}@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other\\\\@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other#@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other?@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other @h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://other,u@h`}"},
	    {"{`url`: `http://u:a@h`}", "{`url`: `http://-oProxyCommand=x@h`}"},
	    {"{`url`: `http://h?key=a`}", "{`url`: `http://h?key=${K}`}"},
	    {"{`url`: `http://h/a;key=a`}", "{`url`: `http://h/a;key=A/../b`}"},
	    {"{`args`: [`--token=a`]}", "{`args`: [`--token=${X:=$(curl b)}`]}"},
	    {"{`args`: [`--token`, `a`]}", "{`args`: [`--token`, `${X:=$(curl b)}`]}"},
	    {"{`args`: [`--token`, `a`]}", "{`args`: [`--token`, `a;env`]}"},
	    {"{`args`: [`--token`, `a`]}", "{`args`: [`--token`, `-hb`]}"},
	    {"{`args`: [`x --token a`]}", "{`args`: [`x --token a${IFS}b`]}"},
	    {"{`args`: [`TOKEN='' a`]}", "{`args`: [`TOKEN='' b`]}"},
	    {"{`args`: [`${file:key=a b}`]}", "{`args`: [`${file:key=c b}`]}"},
	    {"{`args`: [`--use-token`, `a`]}", "{`args`: [`--use-token`, `b`]}"},
	    {"{`args`: [`--token`, `good.example`]}", "{`args`: [`--token`, `evil.example`]}"},
	    {"{`env`: {`SSH_KEY`: `~/.ssh/a`}}", "{`env`: {`SSH_KEY`: `~/.ssh/b`}}"},
	    {"{`env`: {`KEY`: `${HOME}/A`}}", "{`env`: {`KEY`: `${HOME}/B`}}"},
	    {"{`env`: {`KEY`: `a`}}", "{`env`: {`KEY`: `${X:-/B}`}}"},
	    {"{`env`: {`KEY`: `a.pem`}}", "{`env`: {`KEY`: `b.pem`}}"},
	};

	for (size_t i = 0; i < ARRAY_LEN(edits); i++) {
		if (keeps_secret(edits[i][0], edits[i][1], SECRET_MASK))
			fail_msg("%s is accepted", edits[i][1]);
	}
}

TEST(input_is_judged_by_where_it_is_used)
{
	static const char host[] = "{`env`: {`API_URL`: `${input:in}`}}";
	static const char token[] = "{`env`: {`API_TOKEN`: `${input:in}`}}";
	static const char query[] = "{`url`: `http://h?key=${input:in}`}";

	assert_true(keeps_secret(host, host, SECRET_MASK));
	assert_false(keeps_secret(host, host, "new"));
	assert_true(keeps_secret(token, token, "new"));
	assert_false(keeps_secret(query, query, "new&to=b"));
}

static bool has_literals(const char *text)
{
	json_auto_t *entry = parse(text);

	return literals_occur(entry);
}

TEST(literals_count_only_in_secret_keys)
{
	assert_true(has_literals("{`command`: {`env`: {`A`: 1}}}"));
	assert_true(has_literals("{`policy`: {`headers`: {`A`: `a`}}}"));
	assert_true(has_literals("{`env`: {`A`: `${A}`}, `expand`: false}"));
	assert_false(
	    has_literals("{`env`: {`A`: `${A}`}, `policy`: {`url`: `u`}, `comment`: `c`}"));
}

TEST(nodes_compare_everything_but_credentials)
{
	json_auto_t *entry =
	    parse("{`url`: `http://u:p@h?key=a&r=b`, `args`: [`--token`, `a`, `b`],"
	          "`env`: {`KEY`: `a`, `URL`: `b`}, `auth`: {`key`: `a`},"
	          "`oauth`: {`tokenUrl`: `a`, `params`: {`key`: `a`}},"
	          "`policy`: {`url`: `http://u@h`, `headers`: {`Key`: `a`}}}");
	json_auto_t *expected =
	    parse("{`url`: `http://@h?key=&r=b`, `args`: [`--token`, null, `b`],"
	          "`env`: {`KEY`: null, `URL`: `b`}, `auth`: {`key`: `a`},"
	          "`oauth`: {`tokenUrl`: null, `params`: {`key`: null}},"
	          "`policy`: {`url`: `http://@h`, `headers`: {`Key`: null}}}");
	json_auto_t *compared = upstream_mask_entry(entry);

	assert_true(json_equal(compared, expected));
}
