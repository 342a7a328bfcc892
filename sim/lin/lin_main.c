/* lincheck: check a recorded history for linearizability.
 *
 * Reads JSON Lines (see history_json.c for the format) from a file or standard input. Exit codes: 0
 * linearizable, 1 violation, 2 undecided within the step budget, 64 usage error, 65 invalid input,
 * 70 internal error. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "lin/history.h"
#include "lin/limits.h"
#include "lin/lin.h"

enum { EXIT_OK, EXIT_VIOLATED, EXIT_UNDECIDED, EXIT_USAGE = 64, EXIT_DATA, EXIT_FAILED = 70 };

static int usage(FILE *out, int code)
{
	(void)fprintf(out,
	              "usage: lincheck [--budget STEPS] [FILE]\n"
	              "Checks that a history of client operations (JSON Lines) is linearizable.\n"
	              "exit codes: 0 ok, 1 violated, 2 undecided, 64 usage, 65 invalid input\n");
	return code;
}

static void print_op(const struct history *h, const struct history_op *op)
{
	static const char *const outcomes[] = {"unknown", "ok", "failed"};

	(void)printf("  process %s: %s", history_symbol_text(h, op->process),
	             history_op_type_name(op->type));
	if (op->type == HISTORY_CAS)
		(void)printf(" %s to", history_symbol_text(h, op->expected));
	if (op->type == HISTORY_READ)
		(void)printf(" returned");
	if (op->type != HISTORY_DELETE)
		(void)printf(" %s", history_symbol_text(h, op->value));
	(void)printf(", invoked at %" PRId64 ", ", op->invoke_time);
	if (op->returned == HISTORY_NEVER)
		(void)printf("no response\n");
	else
		(void)printf("%s at %" PRId64 "\n", outcomes[op->outcome], op->return_time);
}

static int print_result(const struct history *h, const struct lin_result *r)
{
	static const char *const verdicts[] = {"ok", "violated", "undecided"};

	(void)printf("%s: %zu operations, %zu keys, %" PRIu64 " steps\n", verdicts[r->verdict],
	             h->n_ops, r->n_keys, r->steps);
	if (r->n_undecided > 0)
		(void)printf("%zu keys were not decided within the budget\n", r->n_undecided);
	if (r->verdict != LIN_VIOLATED)
		return r->verdict == LIN_OK ? EXIT_OK : EXIT_UNDECIDED;
	(void)printf("%zu keys are not linearizable; smallest counterexample, for key %s:\n",
	             r->n_violated, history_symbol_text(h, r->key));
	for (size_t i = 0; i < r->counterexample_len; i++)
		print_op(h, &h->ops[r->counterexample[i]]);
	return EXIT_VIOLATED;
}

static int check_file(FILE *file, const char *name, uint64_t budget)
{
	struct history h;
	struct lin_result r;
	struct parse_error fault;
	size_t line;
	int code = EXIT_FAILED;

	if (history_init(&h) != ST_OK)
		goto out;
	if (history_load(&h, file, &fault, &line) != ST_OK) {
		(void)fprintf(stderr, "lincheck: %s, line %zu: %s\n", name, line, fault.reason);
		code = EXIT_DATA;
		goto out;
	}
	if (lin_check(&h, budget, &r) != ST_OK)
		goto out;
	code = print_result(&h, &r);
	lin_result_close(&r);
out:
	if (code == EXIT_FAILED)
		(void)fprintf(stderr, "lincheck: %s\n", status_text(ST_NOMEM));
	history_close(&h);
	return code;
}

int main(int argc, char **argv)
{
	uint64_t budget = LIN_BUDGET_DEFAULT;
	FILE *file = stdin;
	int arg = 1;
	int code;

	if (arg < argc && strcmp(argv[arg], "--help") == 0)
		return usage(stdout, EXIT_OK);
	if (arg + 1 < argc && strcmp(argv[arg], "--budget") == 0) {
		char *end;

		budget = strtoull(argv[arg + 1], &end, 10);
		if (*end != '\0' || end == argv[arg + 1])
			return usage(stderr, EXIT_USAGE);
		arg += 2;
	}
	if (argc - arg > 1 || (arg < argc && argv[arg][0] == '-'))
		return usage(stderr, EXIT_USAGE);
	if (arg < argc)
		file = fopen(argv[arg], "r");
	if (file == NULL) {
		perror(argv[arg]);
		return EXIT_DATA;
	}
	code = check_file(file, arg < argc ? argv[arg] : "standard input", budget);
	if (file != stdin)
		(void)fclose(file);
	return code;
}
