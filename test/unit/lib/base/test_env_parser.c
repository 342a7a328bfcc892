/* NAME=value lines in both syntaxes. */
#include "lib/base/env_parser.h"

#include "lib/base/buf.h"
#include "testing.h"

struct example {
	const char *text;
	const char *expected; /* <NAME=value> for an assignment, and !LINE for a problem */
};

static void check_examples(enum env_syntax syntax, const struct example *example)
{
	for (; example->text != NULL; example++) {
		struct env_parser parser = {.rest = example->text, .syntax = syntax};
		AUTO_BUF found = buf_with_limit(SIZE_MAX);

		while (env_parser_next(&parser)) {
			if (parser.problem != NULL)
				buf_printf(&found, "!%u", parser.line);
			else
				buf_printf(&found, "<%s=%s>", parser.name, parser.value);
		}
		assert_string_equal(buf_text(&found), example->expected);
	}
}

TEST(both_syntaxes_agree_on_ordinary_lines)
{
	static const struct example examples[] = {
	    {"", ""},
	    {" # A=1\n;B=2\n\n \t", ""},
	    {"A=1\r\n\tB=x y \rhttps_proxy=http://p\nC= ",
	     "<A=1><B=x y><https_proxy=http://p><C=>"},
	    {"A=k9$Qx#1\nB=#1\nC=$2b$12$a/B\nD=pa$SWORD",
	     "<A=k9$Qx#1><B=#1><C=$2b$12$a/B><D=pa$SWORD>"},
	    {"A='${B} #1' \nB=\"pa$SWORD ; #\"\nC='{\"a\": 1}'\nD=it's",
	     "<A=${B} #1><B=pa$SWORD ; #><C={\"a\": 1}><D=it's>"},
	    {"A: true\r\n\r\nB\r=1\n[section]\nURL:http://a?b=c\nC=1", "!1!3!4!5!6<C=1>"},
	    {"A=\"{\"a\": 1}\"\nB='x", "!1!2"},
	    {"A=\"x\nB=\"y\"", "!1<B=y>"},
	    {NULL, NULL}};

	check_examples(ENV_SYNTAX_PLAIN, examples);
	check_examples(ENV_SYNTAX_DOTENV, examples);
}

TEST(plain_syntax_refuses_that_of_its_neighbors)
{
	static const struct example examples[] = {
	    {"A=${file:/run/secret}\nA=a${B}c\nA=$(cat key)\nA=`cat key`\nA=$secret", "!1!2!3!4!5"},
	    {"A=$HOME/data\nA=~/data\nA=node@$HOST\nA=/opt:$PATH\nA=$PATH:/opt", "!1!2!3!4!5"},
	    {"A=/srv  # disk\nA='1' # note\nA= # note\nA=one,\\", "!1!2!3!4"},
	    {"export A=1\nA =1\nA= 1\na-b=1\nA='1\n2'", "!1!2!3!4!5!6"},
	    {"A=\"${file:/run/secret}\"\nA=\"$(cat key)\"\nA=\"$HOME/data\"\nA=\"`id`\"",
	     "!1!2!3!4"},
	    {"A=data B=true\nA=x https_proxy=y\nA=data ; note\nA=data; note\nA=data // note",
	     "!1!2!3!4!5"},
	    {"A=\u201cdata\u201d\nA=\u2018x\nA=data\u00a0\nA=\u200bdata\nA=a\u00a0#b",
	     "!1!2!3!4!5"},
	    {"A='$(a) B=1'\nB=\"a C=1\u00a0\"", "<A=$(a) B=1><B=a C=1\u00a0>"},
	    {"A=k=Basic dXNlcg==\nB=-a --b=c\nC=a;b\nD=it\u2019s\nE=\u00e0",
	     "<A=k=Basic dXNlcg==><B=-a --b=c><C=a;b><D=it\u2019s><E=\u00e0>"},
	    {"A=\"a\\nb\"", "<A=a\\nb>"},
	    {"A=CORP\\svc\nA=\"\\\\host\"\nA=\"a\\$b\"\nA=\"a\\\"\n# C:\\\nB=1", "!1!2!3!4!5<B=1>"},
	    {"A='\\\\host\\'\n# C:\\dir", "<A=\\\\host\\>"},
	    {NULL, NULL}};

	check_examples(ENV_SYNTAX_PLAIN, examples);
}

TEST(dotenv_syntax_has_more_forms)
{
	static const struct example examples[] = {
	    {"export a.b-c = 1 # note\nB= # note\nC=`x` # note", "<a.b-c=1><B=><C=x>"},
	    {"A=\"1\\n\\\"2\\\\\\t\"\nB='\\n'\nC=${A}", "<A=1\n\"2\\\\t><B=\\n><C=${A}>"},
	    {"A='1\r\n2\n'\r\nexport B\nC=3", "<A=1\n2\n>!4<C=3>"},
	    {NULL, NULL}};

	check_examples(ENV_SYNTAX_DOTENV, examples);
}
