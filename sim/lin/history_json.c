/* Reading and writing histories as JSON Lines.
 *
 *   {"process":"writer 1","type":"invoke","f":"write","key":"w1","value":7,"time":1200}
 *
 * "type" is invoke, ok, fail or info, and "f" is read, write, cas, create or delete. "value" is the
 * input of a write or create, the result of a read, or [expected, new] for cas. A response repeats
 * its invocation's "f" and "key", and a missing one counts as info. Only the order of lines
 * matters. To merge histories, sort them by one clock and put invocations first on ties. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "lin/history.h"
#include "lin/limits.h"

enum event_type { EVENT_OK, EVENT_FAIL, EVENT_INFO, EVENT_INVOKE, EVENT_TYPES };

static const char *const type_names[EVENT_TYPES] = {
    [EVENT_INVOKE] = "invoke",
    [EVENT_OK] = "ok",
    [EVENT_FAIL] = "fail",
    [EVENT_INFO] = "info",
};

static const enum history_outcome outcomes[] = {
    [EVENT_OK] = HISTORY_OK,
    [EVENT_FAIL] = HISTORY_FAIL,
    [EVENT_INFO] = HISTORY_INFO,
};

/* A parsed history event, with its values interned. */
struct event {
	enum event_type type;
	struct history_op op; /* only type, process, key, value and expected are set */
	int64_t time;
};

static enum status parse_error(struct parse_error *fault, enum status st, const char *message)
{
	fault->st = st;
	fault->offset = 0;
	fault->reason = message;
	return st;
}

/* Intern a JSON integer or string. A missing value or null yields HISTORY_NULL; any other type is
 * ST_MALFORMED. */
static enum status intern_value(struct history *h, const json_t *value, uint32_t *ret)
{
	enum status st;
	char *text;

	if (value == NULL || json_is_null(value)) {
		*ret = HISTORY_NULL;
		return ST_OK;
	}
	if (json_is_integer(value))
		return history_intern_integer(h, json_integer_value(value), ret);
	if (!json_is_string(value))
		return ST_MALFORMED;
	text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
	if (text == NULL)
		return ST_NOMEM;
	st = history_intern(h, text, ret);
	free(text);
	return st;
}

static enum status parse_identifier(struct history *h, const json_t *object, const char *member,
                                    struct parse_error *fault, uint32_t *ret)
{
	const json_t *value = json_object_get(object, member);
	enum status st = intern_value(h, value, ret);

	if (st == ST_OK && *ret == HISTORY_NULL)
		st = ST_MALFORMED;
	if (st != ST_OK)
		return parse_error(fault, st, "process and key must be integers or strings");
	return ST_OK;
}

/* Return the index i for which name(i) equals the JSON string `value`, or n if there is none. */
static unsigned find_name(const json_t *value, const char *(*name)(unsigned i), unsigned n)
{
	const char *text = json_string_value(value);
	unsigned i = 0;

	while (i < n && (text == NULL || strcmp(text, name(i)) != 0))
		i++;
	return i;
}

static const char *type_name(unsigned i)
{
	return type_names[i];
}

static const char *op_type_name(unsigned i)
{
	return history_op_type_name(i);
}

static enum status parse_values(struct history *h, const json_t *object, struct event *e,
                                struct parse_error *fault)
{
	const json_t *value = json_object_get(object, "value");
	enum status st;

	if (e->op.type == HISTORY_CAS) {
		/* A response need not repeat the arguments of the invocation. */
		if (e->type != EVENT_INVOKE)
			return ST_OK;
		if (json_array_size(value) != 2)
			return parse_error(fault, ST_MALFORMED,
			                   "cas value must be [expected, new]");
		st = intern_value(h, json_array_get(value, 0), &e->op.expected);
		if (st == ST_OK)
			st = intern_value(h, json_array_get(value, 1), &e->op.value);
	} else {
		st = intern_value(h, value, &e->op.value);
	}
	if (st != ST_OK)
		return parse_error(fault, st, "value must be an integer, a string or null");
	if (e->type == EVENT_OK && e->op.type == HISTORY_READ && value == NULL)
		return parse_error(fault, ST_MALFORMED, "a successful read must have a value");
	return ST_OK;
}

static enum status parse_event(struct history *h, const json_t *object, struct parse_error *fault,
                               struct event *ret)
{
	const json_t *time = json_object_get(object, "time");
	struct event e = {.type = EVENT_INVOKE};
	enum status st;

	e.type = find_name(json_object_get(object, "type"), type_name, EVENT_TYPES);
	if (e.type == EVENT_TYPES)
		return parse_error(fault, ST_MALFORMED, "type must be invoke, ok, fail or info");
	e.op.type = find_name(json_object_get(object, "f"), op_type_name, HISTORY_OP_TYPES);
	if (e.op.type == HISTORY_OP_TYPES)
		return parse_error(fault, ST_MALFORMED,
		                   "f must be read, write, cas, create or delete");
	if (!json_is_integer(time))
		return parse_error(fault, ST_MALFORMED, "time must be an integer");
	e.time = json_integer_value(time);
	st = parse_identifier(h, object, "process", fault, &e.op.process);
	if (st == ST_OK)
		st = parse_identifier(h, object, "key", fault, &e.op.key);
	if (st == ST_OK)
		st = parse_values(h, object, &e, fault);
	if (st == ST_OK)
		*ret = e;
	return st;
}

/* Return true if the response `op` has the same type and key as its process's pending operation. */
static bool matches_pending_op(const struct history *h, const struct history_op *op)
{
	uint32_t pending = h->symbols[op->process].pending_op;

	return pending != 0 && h->ops[pending - 1].type == op->type &&
	       h->ops[pending - 1].key == op->key;
}

static enum status event_add(struct history *h, const struct event *e, struct parse_error *fault)
{
	enum status st;

	if (e->type == EVENT_INVOKE) {
		st = history_invoke(h, &e->op, e->time);
		if (st == ST_BUSY)
			return parse_error(fault, ST_MALFORMED,
			                   "the process already has a pending operation");
	} else {
		if (!matches_pending_op(h, &e->op))
			return parse_error(fault, ST_MALFORMED,
			                   "response has no matching invocation");
		st = history_return(h, e->op.process, outcomes[e->type], e->op.value, e->time);
	}
	if (st == ST_INVALID)
		return parse_error(fault, ST_MALFORMED,
		                   e->time < h->time ? "time goes backwards"
		                                     : "cannot write a null value");
	return st == ST_OK ? ST_OK : parse_error(fault, st, status_text(st));
}

enum status history_parse_line(struct history *h, const char *line, size_t len,
                               struct parse_error *fault)
{
	json_t *object = json_loadb(line, len, JSON_REJECT_DUPLICATES, NULL);
	struct event e;
	enum status st;

	if (!json_is_object(object)) {
		json_decref(object);
		return parse_error(fault, ST_MALFORMED, "not one JSON object");
	}
	st = parse_event(h, object, fault, &e);
	if (st == ST_OK)
		st = event_add(h, &e, fault);
	json_decref(object);
	return st;
}

enum status history_load(struct history *h, FILE *file, struct parse_error *fault, size_t *ret_line)
{
	char *line = NULL;
	size_t cap = 0;
	size_t number = 0;
	enum status st = ST_OK;
	ssize_t len = 0;

	while (st == ST_OK && (len = getline(&line, &cap, file)) >= 0) {
		number++;
		if (len > HISTORY_LINE_MAX)
			st = parse_error(fault, ST_LIMIT, "the line is too long");
		else if (strspn(line, " \t\r\n") < (size_t)len)
			st = history_parse_line(h, line, (size_t)len, fault);
	}
	if (st == ST_OK && !feof(file))
		st = parse_error(fault, ST_IO, "reading failed");
	free(line);
	*ret_line = number;
	return st;
}

/* --- Writing --------------------------------------------------------------------------- */

/* An invocation or response event to be written, sortable by its position in the history. */
struct output_event {
	uint32_t position;
	uint32_t op;
	bool is_response;
};

static int compare_positions(const void *a, const void *b)
{
	const struct output_event *x = a;
	const struct output_event *y = b;

	return (x->position > y->position) - (x->position < y->position);
}

static void save_value(const struct history *h, const struct history_op *op, bool is_response,
                       FILE *file)
{
	if (op->type == HISTORY_CAS)
		(void)fprintf(file, "[%s,%s]", history_symbol_text(h, op->expected),
		              history_symbol_text(h, op->value));
	else if (op->type == HISTORY_READ && !is_response)
		(void)fputs("null", file);
	else
		(void)fputs(history_symbol_text(h, op->value), file);
}

static void save_event(const struct history *h, const struct output_event *s, FILE *file)
{
	const struct history_op *op = &h->ops[s->op];
	enum event_type type = EVENT_INFO;

	while (type > EVENT_OK && outcomes[type] != op->outcome)
		type--;
	(void)fprintf(file, "{\"process\":%s,\"type\":\"%s\",\"f\":\"%s\",\"key\":%s,\"value\":",
	              history_symbol_text(h, op->process),
	              type_names[s->is_response ? type : EVENT_INVOKE],
	              history_op_type_name(op->type), history_symbol_text(h, op->key));
	save_value(h, op, s->is_response, file);
	(void)fprintf(file, ",\"time\":%" PRId64 "}\n",
	              s->is_response ? op->return_time : op->invoke_time);
}

enum status history_save(const struct history *h, FILE *file)
{
	struct output_event *events = calloc(2 * h->n_ops + 1, sizeof *events);
	size_t n = 0;

	if (events == NULL)
		return ST_NOMEM;
	for (uint32_t i = 0; i < h->n_ops; i++) {
		events[n++] = (struct output_event){h->ops[i].invoked, i, false};
		if (h->ops[i].returned != HISTORY_NEVER)
			events[n++] = (struct output_event){h->ops[i].returned, i, true};
	}
	qsort(events, n, sizeof *events, compare_positions);
	for (size_t i = 0; i < n; i++)
		save_event(h, &events[i], file);
	free(events);
	return ferror(file) ? ST_IO : ST_OK;
}
