#include "node/feature/audit/usage_sums.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/user_name.h"

/* Clients can invent the names of tools, and the command may share the node's memory limit. */
enum { ROWS_MAX = 1000000, NAMES_MAX = 200000 };

/* The columns of a node's row that follow the names. */
enum { CALLS = USAGE_KEYS, ERRORS, DENIED, LAST_USE };

static const char *intern_name(struct usage_sums *sums, const char *name)
{
	if (sums->names == NULL)
		sums->names = json_object();
	(void)json_object_set_new_nocheck(sums->names, name, json_null());
	return json_object_iter_key(json_object_iter_at(sums->names, name));
}

/* Users stay apart until usage_sums_finish() has counted them. */
static struct usage_sum decode_row(struct usage_sums *sums, const json_t *row)
{
	struct usage_sum sum = {.names = {"", "", ""},
	                        .calls = json_integer_value(json_array_get(row, CALLS)),
	                        .errors = json_integer_value(json_array_get(row, ERRORS)),
	                        .denied = json_integer_value(json_array_get(row, DENIED)),
	                        .last_use_ms = json_integer_value(json_array_get(row, LAST_USE))};
	char folded[1024];

	for (size_t key = 0; key < USAGE_KEYS; key++) {
		const char *name = json_string_value(json_array_get(row, key));

		if (name != NULL && key == USAGE_USER)
			sum.names[key] =
			    intern_name(sums, user_name_fold(name, folded, sizeof folded));
		else if (name != NULL && sums->by[key])
			sum.names[key] = intern_name(sums, name);
	}
	return sum;
}

static int compare_names(const void *a, const void *b)
{
	const struct usage_sum *x = a;
	const struct usage_sum *y = b;
	int order = 0;

	for (size_t key = 0; order == 0 && key < USAGE_KEYS; key++) {
		if (x->names[key] != y->names[key])
			order = strcmp(x->names[key], y->names[key]);
	}
	return order;
}

static int compare_calls(const void *a, const void *b)
{
	const struct usage_sum *x = a;
	const struct usage_sum *y = b;

	if (x->calls == y->calls)
		return compare_names(a, b);
	return x->calls > y->calls ? -1 : 1;
}

/* Combine the rows that have the same names. There must be at least one row. */
static void merge_rows(struct usage_sums *sums)
{
	struct usage_sum *sum = sums->rows;

	qsort(sums->rows, sums->n, sizeof *sum, compare_names);
	for (size_t i = 1; i < sums->n; i++) {
		const struct usage_sum row = sums->rows[i];

		if (compare_names(sum, &row) != 0) {
			*++sum = row;
			continue;
		}
		sum->users += row.users;
		sum->calls += row.calls;
		sum->errors += row.errors;
		sum->denied += row.denied;
		if (row.last_use_ms > sum->last_use_ms)
			sum->last_use_ms = row.last_use_ms;
	}
	sums->n = sums->n_merged = (size_t)(sum - sums->rows) + 1;
}

bool usage_sums_add(struct usage_sums *sums, const json_t *rows)
{
	const size_t n = json_array_size(rows);
	struct usage_sum *grown;

	if (n == 0)
		return true;
	if (sums->n > ROWS_MAX || json_object_size(sums->names) > NAMES_MAX)
		return false;
	grown = reallocarray(sums->rows, sums->n + n, sizeof *grown);
	if (grown == NULL)
		return false;
	sums->rows = grown;
	for (size_t i = 0; i < n; i++)
		grown[sums->n + i] = decode_row(sums, json_array_get(rows, i));
	sums->n += n;
	/* Merging after every page would take quadratic time. */
	if (sums->n >= 2 * sums->n_merged || sums->n > ROWS_MAX)
		merge_rows(sums);
	return true;
}

void usage_sums_finish(struct usage_sums *sums)
{
	if (sums->n == 0)
		return;
	merge_rows(sums);
	for (size_t i = 0; i < sums->n; i++) {
		struct usage_sum *row = &sums->rows[i];

		row->users = row->calls > row->denied;
		if (!sums->by[USAGE_USER])
			row->names[USAGE_USER] = "";
	}
	if (!sums->by[USAGE_USER])
		merge_rows(sums);
	qsort(sums->rows, sums->n, sizeof *sums->rows, compare_calls);
}

void usage_sums_close(struct usage_sums *sums)
{
	free(sums->rows);
	json_decref(sums->names);
}
