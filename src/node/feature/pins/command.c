#include "node/feature/pins/command.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "erlang/term/term.h"
#include "gateway/revision/difference.h"
#include "lib/base/alloc.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "lib/base/printable.h"
#include "node/cli/cli.h"
#include "node/cli/help.h"
#include "node/cli/survey.h"
#include "node/feature/feature.h"
#include "upstream/config/pins.h"

/* The exit codes of diff(1). */
enum { DIFF_SAME, DIFF_DIFFERENT, DIFF_TROUBLE };

struct pin_options {
	const char *upstream;
	const char *path;
	bool has_path; /* --file was given */
	bool adds;
	bool compares;
};

/* --- Definitions, in the form of pin_review_definitions() ------------------------------------- */

static void ask_for_definitions(struct survey *survey, const char *upstream)
{
	AUTO_ARENA arena = arena_with_limit(SIZE_MAX);
	const struct term *name = term_binary(&arena, upstream, strlen(upstream));

	if (arena.failed)
		abort_for_lack_of_memory();
	(void)survey_ask(survey,
	                 &(struct remote_call){.module = "erlmcp_pins",
	                                       .function = "definitions",
	                                       .args = &name,
	                                       .n_args = 1,
	                                       .timeout_ms = 2 * FEATURE_CALL_TIMEOUT_US / 1000});
}

static json_t *parse_reply(const struct survey *survey, const struct survey_member *member)
{
	const char *node = member->name;
	json_t *reply =
	    json_loadb((const char *)member->reply.base, member->reply.len, JSON_ALLOW_NUL, NULL);

	if (reply == NULL)
		survey_report_member(survey, node, "definitions");
	if (json_get_bool(reply, "incomplete"))
		(void)fprintf(stderr,
		              "warning: %s has seen a definition that is too large or ambiguous to "
		              "show. Its log names it. Any change of the server's entry makes it "
		              "check again\n",
		              node);
	return reply;
}

/* Each member knows the lists of the instances that it runs. Sets *ret_is_partial if some
 * definitions are missing. Returns NULL after printing an error. */
static json_t *gather_definitions(struct cli *c, const char *upstream, bool *ret_is_partial)
{
	AUTO_SURVEY survey = survey_of_members(c);
	json_auto_t *all = NULL;
	bool is_listed = false;

	ask_for_definitions(&survey, upstream);
	SURVEY_EACH (member, &survey) {
		json_auto_t *reply = parse_reply(&survey, member);

		if (reply == NULL || json_get_bool(reply, "incomplete"))
			*ret_is_partial = true;
		if (json_object_get(reply, "tools") == NULL)
			continue;
		is_listed = is_listed || json_get_bool(reply, "listed");
		(void)json_object_update(json_object_get(all, "unpinned"),
		                         json_object_get(reply, "unpinned"));
		for (enum pin_kind kind = 0; all != NULL && kind < PIN_KINDS; kind++)
			(void)json_object_update(json_object_get(all, pin_kind_key(kind)),
			                         json_object_get(reply, pin_kind_key(kind)));
		if (all == NULL)
			all = json_incref(reply);
	}
	if (!is_listed)
		(void)fprintf(stderr,
		              "erlmcp-admin: pin: no member has the lists of \"%s\": check its "
		              "name and state with `erlmcp-admin upstreams`. If it needs a login, "
		              "connect an account first\n",
		              upstream);
	return is_listed ? json_incref(all) : NULL;
}

/* --- Writing ---------------------------------------------------------------------------------- */

struct variant {
	const char *digest;
	json_t *definition;
};

static int compare_variants(const void *first, const void *second)
{
	const struct variant *one = first;
	const struct variant *other = second;
	const int order =
	    strcmp(json_get_str(one->definition, "name"), json_get_str(other->definition, "name"));

	return order != 0 ? order : strcmp(one->digest, other->digest);
}

/* Add the array `kept` to by_digest, and return a new array of all, in an order that suits Git. */
static json_t *merge_definitions(json_t *by_digest, const json_t *kept)
{
	struct variant *variants;
	struct variant variant;
	json_t *sorted;
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(kept); i++) {
		const struct pin_digest digest = pin_digest_of(json_array_get(kept, i));

		(void)json_object_set(by_digest, digest.text, json_array_get(kept, i));
	}
	variants = calloc(json_object_size(by_digest) + 1, sizeof *variants);
	if (variants == NULL)
		return NULL;
	json_object_foreach (by_digest, variant.digest, variant.definition)
		variants[n++] = variant;
	qsort(variants, n, sizeof *variants, compare_variants);
	sorted = json_array();
	for (size_t i = 0; i < n; i++)
		(void)json_array_append(sorted, variants[i].definition);
	free(variants);
	return sorted;
}

static bool finish_output(FILE *out, bool is_stdout)
{
	if (is_stdout)
		return fflush(out) == 0;
	return fclose(out) == 0;
}

/* Only ASCII is written, so that invisible characters cannot hide text from the reviewer. */
static int write_pin_file(const struct pin_options *options, const json_t *all, const json_t *kept)
{
	const bool to_stdout = strcmp(options->path, "-") == 0;
	json_auto_t *file = json_object();
	FILE *out;
	bool ok;

	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++) {
		const char *key = pin_kind_key(kind);

		(void)json_object_set_new(
		    file, key,
		    merge_definitions(json_object_get(all, key), json_object_get(kept, key)));
	}
	out = to_stdout ? stdout : fopen(options->path, "we");
	ok = out != NULL &&
	     json_dumpf(file, out, JSON_INDENT(2) | JSON_SORT_KEYS | JSON_ENSURE_ASCII) == 0 &&
	     fputc('\n', out) != EOF;
	if (out == NULL || !finish_output(out, to_stdout) || !ok) {
		(void)fprintf(
		    stderr,
		    "erlmcp-admin: pin: cannot write %s: %s; choose another path with --file\n",
		    options->path, strerror(errno));
		return CLI_FAILED;
	}
	if (!to_stdout)
		(void)printf("wrote %s (tools: %zu, prompts: %zu, instructions: %zu)\nReview it, "
		             "name it in the server's entry as \"pins\": {\"file\": ...}, and run "
		             "`erlmcp-admin apply`.\n",
		             options->path, json_array_size(json_object_get(file, "tools")),
		             json_array_size(json_object_get(file, "prompts")),
		             json_array_size(json_object_get(file, "instructions")));
	return CLI_OK;
}

/* --- Comparing -------------------------------------------------------------------------------- */

/* The file may have been rewritten since it was applied, so only its pinned definitions count. */
static json_t *find_pinned(const json_t *definitions, const json_t *digests)
{
	for (size_t i = 0; i < json_array_size(definitions); i++) {
		const struct pin_digest digest = pin_digest_of(json_array_get(definitions, i));

		if (json_has_str(digests, digest.text))
			return json_array_get(definitions, i);
	}
	return NULL;
}

static void describe_mismatch(enum pin_kind kind, json_t *definition, const json_t *digests,
                              const json_t *file, struct buf *out)
{
	json_t *pinned = find_pinned(json_object_get(file, pin_kind_key(kind)), digests);

	buf_printf(out, "%s%s", pin_kind_key(kind), kind == PIN_INSTRUCTIONS ? "" : ".");
	printable_ascii(out, json_get_str(definition, "name"));
	if (json_array_size(digests) == 0)
		buf_printf(out, ": not pinned\n");
	else
		buf_printf(out, ": changed%s\n",
		           pinned != NULL
		               ? ""
		               : "; to see what it was, give the applied pin file with --file");
	revision_value_difference(pinned, definition, out);
}

static int print_mismatches(const struct pin_options *options, const json_t *all,
                            const json_t *file)
{
	AUTO_BUF out = buf_with_limit(SIZE_MAX);
	const char *digest;
	json_t *definition;

	if (json_object_get(all, "pins") == NULL) {
		(void)fprintf(stderr,
		              "erlmcp-admin: pin: \"%s\" has no pins in force: add \"pins\" to its "
		              "entry, and run `erlmcp-admin apply`\n",
		              options->upstream);
		return DIFF_TROUBLE;
	}
	for (enum pin_kind kind = 0; kind < PIN_KINDS; kind++) {
		json_object_foreach (json_object_get(all, pin_kind_key(kind)), digest, definition) {
			const json_t *digests = pins_find(json_object_get(all, "pins"), kind,
			                                  json_get_str(definition, "name"));

			if (json_object_get(json_object_get(all, "unpinned"), digest) != NULL &&
			    !json_has_str(digests, digest))
				describe_mismatch(kind, definition, digests, file, &out);
		}
	}
	if (buf_text(&out) == NULL || fputs(buf_text(&out), stdout) == EOF)
		return DIFF_TROUBLE;
	return out.len == 0 ? DIFF_SAME : DIFF_DIFFERENT;
}

/* --- The command ------------------------------------------------------------------------------ */

static int write_or_compare(struct cli *c, const struct pin_options *options)
{
	const int failure = options->compares ? DIFF_TROUBLE : CLI_FAILED;
	bool is_partial = false;
	json_auto_t *all = gather_definitions(c, options->upstream, &is_partial);
	json_auto_t *file = NULL;
	char error[CLI_PATH_MAX + 256];
	int code;

	if (all == NULL)
		return failure;
	if (is_partial && !options->adds && !options->compares &&
	    access(options->path, F_OK) == 0) {
		(void)fprintf(stderr,
		              "erlmcp-admin: pin: not replacing %s with incomplete definitions; "
		              "use --add to extend it\n",
		              options->path);
		return failure;
	}
	if (options->adds ||
	    (options->compares && (options->has_path || access(options->path, F_OK) == 0))) {
		AUTO_ERROR cause = {0};

		file = pin_file_load(options->path, &cause);
		if (file == NULL) {
			error_format(&cause, ERROR_FOR_OPERATOR, error, sizeof error);
			(void)fprintf(stderr, "erlmcp-admin: pin: %s\n", error);
			return failure;
		}
	}
	code = options->compares ? print_mismatches(options, all, file)
	                         : write_pin_file(options, all, file);
	return is_partial ? failure : code;
}

static int run_pin(struct cli *c)
{
	struct pin_options options = {.upstream = c->args[0],
	                              .path = cli_flag_value(c, "--file"),
	                              .has_path = cli_flag_is_set(c, "--file"),
	                              .adds = cli_flag_is_set(c, "--add"),
	                              .compares = cli_flag_is_set(c, "--diff")};
	char default_path[CLI_PATH_MAX];
	int code;

	if (options.adds && options.compares) {
		cli_print_usage_error(c, &pin_commands[0]);
		return CLI_USAGE;
	}
	(void)snprintf(default_path, sizeof default_path, "%s.pins.json", options.upstream);
	for (char *slash = default_path; (slash = strchr(slash, '/')) != NULL;)
		*slash = '_';
	if (!options.has_path)
		options.path = default_path;
	code = cli_load_config(c, CLI_LOAD_CONNECT);
	if (code == CLI_OK)
		code = write_or_compare(c, &options);
	return code;
}

static const struct cli_flag pin_flags[] = {
    {"--file", "FILE", "The pin file, by default NAME.pins.json. With -, write to stdout."},
    {"--add", NULL, "Keep the definitions that the file already has."},
    {"--diff", NULL, "Write nothing, and show what differs from the pins in force."},
    {0},
};

const struct cli_command pin_commands[] = {
    {.name = "pin",
     .group = CLI_GROUP_SERVERS,
     .args = "NAME [--file FILE] [--add | --diff]",
     .summary = "Write a server's definitions to a file for review",
     .details =
         "Collects the tools, prompts and instructions from all members. The file takes "
         "effect when you name it in the server's \"pins\" and run `apply`. With --diff, "
         "exits with 0 if every definition is pinned, 1 if not, and 2 or more on errors. "
         "If a member does not respond, it uses the others' definitions, but exits with an error.",
     .example = "github --diff",
     .min_args = 1,
     .max_args = 1,
     .flags = pin_flags,
     .run = run_pin},
    {0},
};
