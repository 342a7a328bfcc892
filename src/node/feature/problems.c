#include "node/feature/problems.h"

#include "lib/base/json_text.h"
#include "upstream/provider/jsonc.h"

static json_t *text_or_null(const char *text)
{
	return text == NULL ? json_null() : json_text(text);
}

void config_problems_add(const struct config_problems *p, enum config_problem_kind kind,
                         unsigned line, const char *message)
{
	const bool is_warning = kind == PROBLEM_WARNING || kind == PROBLEM_DEFERRED;
	const bool is_unresolved = kind == PROBLEM_UNRESOLVED || kind == PROBLEM_DEFERRED;

	if (json_array_size(p->list) >= ERROR_LIST_MAX && is_warning)
		return;
	(void)json_array_append_new(
	    p->list,
	    json_pack("{s:s, s:s?, s:o, s:o, s:o, s:o, s:b}", "severity",
	              is_warning ? "warning" : "error", "setting", p->setting, "file",
	              text_or_null(p->file), "line", line == 0 ? json_null() : json_integer(line),
	              "message", json_text(message), "suggestion", text_or_null(p->suggestion),
	              "unresolved", is_unresolved));
}

void config_problems_add_error(const struct config_problems *p, enum config_problem_kind kind,
                               const struct error *error)
{
	struct config_problems with_fix = *p;

	if (error->fix != NULL)
		with_fix.suggestion = error->fix;
	config_problems_add(&with_fix, kind, error->line, error->message);
}

static enum config_problem_kind kind_of_code(enum status code)
{
	if (code == ST_AGAIN)
		return PROBLEM_DEFERRED;
	return code == ST_NOT_FOUND || code == ST_TIMEOUT ? PROBLEM_UNRESOLVED : PROBLEM_ERROR;
}

void config_problems_add_errors(const struct config_problems *p, struct error_list *errors)
{
	if (p->file != NULL)
		jsonc_locate_errors(p->file, errors);
	for (size_t i = 0; i < errors->n; i++)
		config_problems_add_error(p, kind_of_code(errors->items[i].code),
		                          &errors->items[i]);
	if (errors->is_cut) {
		const struct config_problems rest = {p->list, p->setting, p->file,
		                                     "fix these and check again"};

		config_problems_add(
		    &rest, errors->status == ST_INVALID ? PROBLEM_ERROR : PROBLEM_UNRESOLVED, 0,
		    "the file has more errors than can be listed");
	}
}

void config_problems_add_warnings(const struct config_problems *p, struct error_list *warnings)
{
	json_auto_t *seen = json_object();

	jsonc_locate_errors(p->file, warnings);
	for (size_t i = 0; i < warnings->n; i++) {
		const struct error *warning = &warnings->items[i];

		if (json_object_get(seen, warning->message) == NULL)
			config_problems_add_error(p, PROBLEM_WARNING, warning);
		(void)json_object_set_new_nocheck(seen, warning->message, json_true());
	}
}
