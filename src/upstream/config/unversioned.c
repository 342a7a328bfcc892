#include "upstream/config/unversioned.h"

#include <fnmatch.h>
#include <regex.h>
#include <string.h>

#include "lib/base/array.h"

#define NAME "[A-Za-z0-9][A-Za-z0-9._-]*"

/* The command line of a family of launchers. Options are patterns for fnmatch(). */
struct syntax {
	const char *flags;      /* options without a value */
	const char *settings;   /* options with a value that is kept */
	const char *package;    /* options that name the package; the operand is then a program */
	const char *dependency; /* options that name another package */
	const char *versioned;  /* a regular expression whose first group precedes the version */
};

static const struct syntax npm = {
    "@(-[yqs]|--@(yes|quiet|silent|bun|offline|prefer-o@(ff|n)line|ignore-scripts|no-install))",
    "--@(registry|cache|userconfig|loglevel|node-options)", "@(-p|--package)", "",
    "^((@" NAME "/)?" NAME ")@[A-Za-z0-9^~<>=*][A-Za-z0-9^~<>=*|.+ -]*$"};

static const struct syntax python = {
    "@(-+([qvnU])|--@(quiet|verbose|isolated|offline|refresh|upgrade|native-tls|"
    "no-@(cache|config|progress|build)))",
    "@(-[pifc]|--@(python|?(default-)index|?(extra-)index-url|index-strategy|find-links|env-file|"
    "constraints|prerelease|exclude-newer|cache-dir|directory|pip-args))",
    "--@(from|spec)", "@(-w|--with)",
    "^(" NAME "(\\[[A-Za-z0-9,._-]+])?)(@latest|@v?[0-9]+((\\.|a|b|rc|\\.post|\\.dev)[0-9]+)*|"
    " *[<>=~!][A-Za-z0-9<>=~!*,.+ -]+)$"};

static const struct syntax image = {
    "@(-+([itdqP])|--@(rm|interactive|tty|init|quiet|read-only|privileged|remote|replace))",
    "@(-*([it])[evpuwlmhcaH]|--@(env?(-file)|volume?(s-from)|mount|tmpfs|name|net?(work)|publish|"
    "expose|user?(ns)|group-add|workdir|label|entrypoint|pull|platform|memory?(-swap)|cpus|gpus|"
    "pids-limit|shm-size|ulimit|cap-@(add|drop)|security-opt|add-host|dns|host?(name)|device|ipc|"
    "pid|runtime|restart|log-@(driver|opt|level)|stop-@(signal|timeout)|secret|context|config))",
    "", "", "^(([^./].*/)?" NAME ")(:[A-Za-z0-9_][A-Za-z0-9._-]*)?(@sha256:[0-9a-f]{64})?$"};

static const struct launcher {
	const char *words[4]; /* patterns for the program and its subcommands */
	const struct syntax *syntax;
} launchers[] = {
    {{"?(*/)@(npx|pnpx|bunx)"}, &npm},
    {{"?(*/)@(pnpm|yarn)", "dlx"}, &npm},
    {{"?(*/)npm", "@(exec|x)"}, &npm},
    {{"?(*/)bun", "x"}, &npm},
    {{"?(*/)uvx"}, &python},
    {{"?(*/)uv", "tool", "run"}, &python},
    {{"?(*/)pipx", "run"}, &python},
    {{"?(*/)@(docker|podman?(-remote)|nerdctl)", "run"}, &image},
    {{"?(*/)@(docker|podman?(-remote)|nerdctl)", "container", "run"}, &image},
};

static bool matches(const char *word, const char *pattern)
{
	return word != NULL && fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

/* The package or image starts at offset in word, which may be NULL. */
static void remove_version(const struct syntax *syntax, json_t *word, size_t offset)
{
	/* Archives, image IDs and Podman's transports only resemble names in a registry. */
	static const char local[] = "@(*.@(tgz|tar|gz|bz2|xz|zip|whl|py)?([@=<>~!]*)|"
	                            "@(sha256|dir|oci|sif|tarball|ostree|@(oci|docker)-@(archive|"
	                            "daemon)|containers-storage):*)";
	const char *text = json_string_value(word);
	regmatch_t groups[2];
	regex_t versioned;

	if (text == NULL ||
	    fnmatch(local, text + offset, FNM_EXTMATCH | FNM_CASEFOLD) != FNM_NOMATCH ||
	    regcomp(&versioned, syntax->versioned, REG_EXTENDED) != 0)
		return;
	if (regexec(&versioned, text + offset, 2, groups, 0) == 0)
		(void)json_string_setn(word, text, offset + (size_t)groups[1].rm_eo);
	regfree(&versioned);
}

static void apply_launcher(const struct launcher *launcher, json_t *words, size_t at)
{
	const struct syntax *syntax = launcher->syntax;
	const char *const *expected = launcher->words;
	bool has_package = false;
	const char *word;

	for (; (word = json_string_value(json_array_get(words, at))) != NULL; at++) {
		const size_t len = strcspn(word, "=");
		const size_t value_offset = word[len] == '=' ? len + 1 : 0;
		char option[32] = "";

		if (word[0] != '-' && *expected == NULL)
			break;
		if ((word[0] != '-' || expected == launcher->words) && !matches(word, *expected++))
			return;
		if (word[0] != '-' || strcmp(word, "--") == 0 || matches(word, syntax->flags))
			continue;
		memcpy(option, word, len < sizeof option ? len : sizeof option - 1);
		at += value_offset == 0;
		has_package = has_package || matches(option, syntax->package);
		if (matches(option, syntax->package) || matches(option, syntax->dependency))
			remove_version(syntax, json_array_get(words, at), value_offset);
		else if (value_offset == 0 && !matches(option, syntax->settings))
			return;
	}
	if (!has_package)
		remove_version(syntax, json_array_get(words, at), 0);
}

void command_remove_versions(json_t *words)
{
	size_t at = 0;

	while (
	    matches(json_string_value(json_array_get(words, at)), "@(?(*/)@(env|sudo)|[A-Z]*=*)"))
		at++;
	for (size_t i = 0; i < ARRAY_LEN(launchers); i++)
		apply_launcher(&launchers[i], words, at);
}
