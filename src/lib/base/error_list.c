#include "lib/base/error_list.h"

#include "lib/base/alloc.h"
#include "lib/base/json_text.h"

void error_list_clear(struct error_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		error_clear(&list->items[i]);
	free(list->items);
	error_clear(&list->dropped);
	*list = (struct error_list){.scope = list->scope};
}

/* Return the zeroed place of a new error with this code. */
static struct error *next_slot(struct error_list *list, enum status code)
{
	const size_t n_alike = code == ST_INVALID ? list->n_invalid : list->n - list->n_invalid;

	error_clear(&list->dropped);
	if (n_alike == ERROR_LIST_MAX) {
		list->is_cut = true;
		return &list->dropped;
	}
	if (list->n == 0 || code == ST_INVALID)
		list->status = code;
	list->n_invalid += code == ST_INVALID;
	list->items = xreallocarray(list->items, list->n + 1, sizeof *list->items);
	list->items[list->n] = (struct error){0};
	return &list->items[list->n++];
}

void error_scope_open(const struct error_scope *scope)
{
	scope->list->scope = scope;
}

static void prepend_scopes(struct error *error, const struct error_scope *scope)
{
	if (error->path == NULL)
		error->path = json_array();
	for (; scope != NULL; scope = scope->parent)
		(void)json_array_insert_new(error->path, 0,
		                            scope->key != NULL
		                                ? json_text(scope->key)
		                                : json_integer((json_int_t)scope->index));
}

enum status error_add(struct error_list *list, const char *key, const char *fmt, ...)
{
	const struct error_scope member = {.parent = list->scope, .key = key};
	struct error *error = next_slot(list, ST_INVALID);
	va_list args;

	error->code = ST_INVALID;
	va_start(args, fmt);
	error_replace_text(&error->message, fmt, args);
	va_end(args);
	prepend_scopes(error, key == NULL ? list->scope : &member);
	return ST_INVALID;
}

enum status error_add_fix(struct error_list *list, const char *fmt, ...)
{
	struct error *error =
	    list->dropped.message != NULL ? &list->dropped : &list->items[list->n - 1];
	va_list args;

	va_start(args, fmt);
	error_replace_text(&error->fix, fmt, args);
	va_end(args);
	return error->code;
}

enum status error_add_copy(struct error_list *list, const char *label, const struct error *error)
{
	struct error *copy = next_slot(list, error->code);

	error_copy(copy, error);
	prepend_scopes(copy, list->scope);
	if (label != NULL) {
		free(copy->message);
		copy->message = xasprintf("%.200s: %s", label, error->message);
	}
	return error->code;
}

void error_add_all(struct error_list *list, const char *label, const struct error_list *other)
{
	for (size_t i = 0; i < other->n; i++)
		(void)error_add_copy(list, label, &other->items[i]);
	list->is_cut = list->is_cut || other->is_cut;
}

bool error_list_concerns(const struct error_list *list, const char *key)
{
	for (size_t i = 0; i < list->n; i++) {
		if (json_is_str(json_array_get(list->items[i].path, 0), key))
			return true;
	}
	return false;
}

enum status error_list_format(const struct error_list *list, const char *label, char *text,
                              size_t size)
{
	size_t i = 0;
	char *whole;

	if (list->n == 0)
		return ST_OK;
	while (list->items[i].code != list->status)
		i++;
	whole = error_text(&list->items[i], ERROR_FOR_OPERATOR);
	if (label == NULL)
		(void)snprintf(text, size, "%s", whole);
	else if (list->items[i].line == 0)
		(void)snprintf(text, size, "%s: %s", label, whole);
	else
		(void)snprintf(text, size, "%s, line %u: %s", label, list->items[i].line, whole);
	free(whole);
	return list->status;
}
