#include "node/feature/problems.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/os/regular_file.h"
#include "upstream/config/pins.h"
#include "upstream/provider/jsonc.h"

enum {
	ENTRY_ERRORS_MAX = 32,
	PROBLEMS_MAX = 1000,
	KEY_MAX = 128, /* longer keys are truncated in messages */
};

static const char did_you_mean[] = "did you mean ";

/* --- Messages -------------------------------------------------------------------------------- */

/* Skip "FILE: " or "FILE, line N: ", and store N in *line. */
static const char *skip_position(const char *file, const char *message, unsigned *line)
{
	static const char line_label[] = ", line ";
	const char *rest = message;
	char *end;

	if (file == NULL || !text_starts_with(message, file))
		return message;
	rest += strlen(file);
	if (text_starts_with(rest, line_label)) {
		const long number = strtol(rest + strlen(line_label), &end, 10);

		*line = number > 0 ? (unsigned)number : 1;
		rest = end;
	}
	return strncmp(rest, ": ", 2) == 0 ? rest + 2 : message;
}

/* Cut the fix off the end of text and return it, or return NULL if there is none. */
static const char *split_suggestion(char *text)
{
	char *fix = strstr(text, did_you_mean);
	char *question = fix == NULL ? NULL : strchr(fix, '?');

	if (question != NULL && fix - text > 2) {
		fix[-2] = question[1] = '\0'; /* " (", ": " or "; " precedes it */
		return fix;
	}
	fix = NULL;
	for (char *at = text; (at = strstr(at, "; ")) != NULL; at++)
		fix = at;
	if (fix == NULL)
		return NULL;
	*fix = '\0';
	return fix + 2;
}

static json_t *text_or_null(const char *text)
{
	return text == NULL ? json_null() : json_text(text);
}

void config_problems_add(const struct config_problems *p, enum config_problem_kind kind,
                         unsigned line, const char *message)
{
	char text[2 * CONFIG_MESSAGE_MAX];
	const char *suggestion;

	if (json_array_size(p->list) >= PROBLEMS_MAX && kind == PROBLEM_WARNING)
		return;
	(void)snprintf(text, sizeof text, "%s", skip_position(p->file, message, &line));
	suggestion = split_suggestion(text);
	(void)json_array_append_new(
	    p->list,
	    json_pack("{s:s, s:s?, s:o, s:o, s:o, s:o, s:b}", "severity",
	              kind == PROBLEM_WARNING ? "warning" : "error", "setting", p->setting, "file",
	              text_or_null(p->file), "line", line == 0 ? json_null() : json_integer(line),
	              "message", json_text(text), "suggestion",
	              text_or_null(suggestion == NULL ? p->suggestion : suggestion), "unresolved",
	              kind == PROBLEM_UNRESOLVED));
}

/* --- Finding the member at fault ------------------------------------------------------------- */

/* A member of an entry, or of an object in it. The names are borrowed from the entry. */
struct culprit {
	const char *key; /* NULL if there is none */
	const char *nested_key;
};

static const char *find_quoted(const char *message, const char *key)
{
	char quoted[KEY_MAX];

	(void)snprintf(quoted, sizeof quoted, "\"%.64s\"", key);
	return strstr(message, quoted);
}

/* Return true if a string, or one in an array, is a path or has a variable that message names. */
static bool is_value_mentioned(const json_t *value, const char *message)
{
	const size_t n = json_is_array(value) ? json_array_size(value) : 1;

	for (size_t i = 0; i < n; i++) {
		const char *text =
		    json_string_value(json_is_array(value) ? json_array_get(value, i) : value);

		if (text == NULL)
			continue;
		if (strpbrk(text, "/.") != NULL && strlen(text) > 3 &&
		    strstr(message, text) != NULL)
			return true;
		for (const char *at = strstr(text, "${"); at != NULL; at = strstr(at + 2, "${")) {
			const size_t scheme = strspn(at + 2, "abcdefghijklmnopqrstuvwxyz");
			const char *name = at + 2 + (at[2 + scheme] == ':' ? scheme + 1 : 0);
			const size_t len = strcspn(name, ":}");

			if (len > 0 && memmem(message, strlen(message), name, len) != NULL)
				return true;
		}
	}
	return false;
}

static bool starts_with_word(const char *message, const char *word)
{
	return text_starts_with(message, word) && message[strlen(word)] == ' ';
}

static bool ends_with_word(const char *message, const char *word)
{
	const char *space = strrchr(message, ' ');

	return space != NULL && strcmp(space + 1, word) == 0;
}

static struct culprit find_by_value(json_t *entry, const char *message)
{
	const char *nested_key;
	const char *key;
	json_t *nested;
	json_t *value;

	json_object_foreach (entry, key, value) {
		if (ends_with_word(message, key) || is_value_mentioned(value, message))
			return (struct culprit){key, NULL};
		json_object_foreach (value, nested_key, nested) {
			if (ends_with_word(message, nested_key) ||
			    find_quoted(message, nested_key) != NULL ||
			    is_value_mentioned(nested, message))
				return (struct culprit){key, nested_key};
		}
	}
	return (struct culprit){NULL, NULL};
}

/* Loaders name the member first, and often others in the fix. */
static struct culprit find_culprit(json_t *entry, const char *message)
{
	struct culprit found = {NULL, NULL};
	const char *first = NULL;
	const char *key;
	json_t *value;

	json_object_foreach (entry, key, value) {
		const char *at =
		    starts_with_word(message, key) ? message : find_quoted(message, key);

		if (at != NULL && (first == NULL || at < first)) {
			first = at;
			found.key = key;
		}
	}
	return found.key != NULL ? found : find_by_value(entry, message);
}

static unsigned find_line(const struct config_problems *p, const struct config_entry *entry,
                          struct culprit culprit)
{
	json_auto_t *path = json_deep_copy(entry->path);

	if (culprit.key != NULL)
		(void)json_array_append_new(path, json_string(culprit.key));
	if (culprit.nested_key != NULL)
		(void)json_array_append_new(path, json_string(culprit.nested_key));
	return jsonc_find_line(p->file, path);
}

unsigned config_problems_locate(const struct config_problems *p, const struct config_entry *entry,
                                const char *message)
{
	return find_line(p, entry, find_culprit(entry->value, message));
}

/* --- Checking an entry ----------------------------------------------------------------------- */

/* Rename the culprit as the message suggests, or else remove it and add its key to removed. */
static void work_around(json_t *entry, struct culprit culprit, const char *message, json_t *removed)
{
	const char *suggested = strstr(message, did_you_mean);
	char key[KEY_MAX];

	if (culprit.nested_key != NULL) {
		(void)json_object_del(json_object_get(entry, culprit.key), culprit.nested_key);
		return;
	}
	if (suggested != NULL && sscanf(suggested + strlen(did_you_mean), "\"%64[^\"]", key) == 1 &&
	    json_object_get(entry, key) == NULL)
		(void)json_object_set(entry, key, json_object_get(entry, culprit.key));
	else
		(void)json_object_set_new(removed, culprit.key, json_true());
	(void)json_object_del(entry, culprit.key);
}

void config_problems_check_entry(const struct config_problems *p, const struct config_entry *entry)
{
	json_auto_t *copy = json_deep_copy(entry->value);
	json_auto_t *removed = json_object();
	char text[CONFIG_MESSAGE_MAX + KEY_MAX];
	char message[CONFIG_MESSAGE_MAX];

	for (size_t i = 0; i < ENTRY_ERRORS_MAX && json_array_size(p->list) < PROBLEMS_MAX; i++) {
		const enum status st = entry->load(entry->arg, copy, message);
		struct culprit culprit;

		if (st == ST_OK)
			break;
		culprit = find_culprit(copy, message);
		/* The removal of a member may have caused this error. */
		if (i > 0 && (culprit.key == NULL || find_culprit(removed, message).key != NULL))
			break;
		(void)snprintf(text, sizeof text, "%.100s: %s", entry->label, message);
		config_problems_add(p, st == ST_NOT_FOUND ? PROBLEM_UNRESOLVED : PROBLEM_ERROR,
		                    find_line(p, entry, culprit), text);
		if (culprit.key == NULL)
			break;
		work_around(copy, culprit, message, removed);
	}
}

/* --- Whole files ----------------------------------------------------------------------------- */

/* Return the fix for an error message from jsonc_load_file(). */
static const char *suggest_for_load_error(const char *error)
{
	if (strstr(error, "duplicate object key") != NULL)
		return "remove or rename one of the two keys";
	if (strstr(error, "contains a NUL character") != NULL)
		return "remove that character";
	if (strstr(error, JSONC_OTHER_FORMAT) != NULL)
		return "write the same entries in JSON, enclosed in { and }";
	if (strstr(error, ", line ") != NULL)
		return "look for a missing or extra comma, quote or bracket here or just before";
	if (strstr(error, "the file is empty") != NULL)
		return "restore its contents, which must be a JSON object";
	if (strstr(error, REGULAR_FILE_WRONG_TYPE) != NULL)
		return "save the contents in a file; pipes and devices are not supported";
	return "correct the path, or make the file readable by the node's user";
}

void config_problems_add_for_file(const struct config_problems *p, const char *message)
{
	char error[CONFIG_MESSAGE_MAX] = "";
	json_auto_t *top = json_array();
	const struct config_entry file = {
	    .path = top, .value = pins_load_servers_file(p->file, error, sizeof error)};
	struct config_problems with_fix = *p;

	if (file.value == NULL)
		with_fix.suggestion = suggest_for_load_error(error);
	config_problems_add(&with_fix, PROBLEM_ERROR,
	                    file.value == NULL ? 0 : config_problems_locate(p, &file, message),
	                    message);
	json_decref(file.value);
}

void config_problems_strip_prefix(char *message, const char *prefix)
{
	const size_t len = strlen(prefix);

	if (strncmp(message, prefix, len) == 0)
		memmove(message, message + len, strlen(message + len) + 1);
}
