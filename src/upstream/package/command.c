#include "upstream/package/command.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "lib/base/array.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum option_kind {
	OPTION_IGNORED,     /* has no value, and no effect on what is installed */
	OPTION_REQUIREMENT, /* its value is the package */
	OPTION_DEPENDENCY,  /* passed on; its value is another package */
	OPTION_SETTING,     /* passed on with its value */
};

static const struct known_option {
	const char *name;
	enum package_manager manager;
	enum option_kind kind;
} known_options[] = {
    {"-y", PACKAGE_NPM, OPTION_IGNORED},
    {"--yes", PACKAGE_NPM, OPTION_IGNORED},
    {"-q", PACKAGE_NPM, OPTION_IGNORED},
    {"--quiet", PACKAGE_NPM, OPTION_IGNORED},
    {"--silent", PACKAGE_NPM, OPTION_IGNORED},
    {"-p", PACKAGE_NPM, OPTION_REQUIREMENT},
    {"--package", PACKAGE_NPM, OPTION_REQUIREMENT},
    {"--registry", PACKAGE_NPM, OPTION_SETTING},
    {"-q", PACKAGE_UV, OPTION_IGNORED},
    {"--quiet", PACKAGE_UV, OPTION_IGNORED},
    {"--from", PACKAGE_UV, OPTION_REQUIREMENT},
    {"--with", PACKAGE_UV, OPTION_DEPENDENCY},
    {"-p", PACKAGE_UV, OPTION_SETTING},
    {"--python", PACKAGE_UV, OPTION_SETTING},
    {"--index", PACKAGE_UV, OPTION_SETTING},
    {"--default-index", PACKAGE_UV, OPTION_SETTING},
    {"--index-url", PACKAGE_UV, OPTION_SETTING},
    {"--extra-index-url", PACKAGE_UV, OPTION_SETTING},
};

/* Whether the first len bytes of text are name. */
static bool is_named(const char *text, size_t len, const char *name)
{
	return strlen(name) == len && strncmp(text, name, len) == 0;
}

/* Return the length of the package or program name that text starts with, or 0. */
static size_t name_length(const char *text)
{
	return isalnum((unsigned char)text[0]) ? strspn(text, NAME_CHARACTERS) : 0;
}

static bool copy_name(const char *text, size_t len, char ret[PACKAGE_NAME_MAX])
{
	if (len == 0 || len >= PACKAGE_NAME_MAX)
		return false;
	(void)snprintf(ret, PACKAGE_NAME_MAX, "%.*s", (int)len, text);
	return true;
}

/* Whether text is neither a path, a URL, an alias nor an archive. */
static bool is_in_registry(const char *text)
{
	return strpbrk(text, "/:") == NULL && strstr(text, "@.") == NULL &&
	       fnmatch("*.@(tgz|tar|gz|zip|whl|py)", text, FNM_EXTMATCH) != 0;
}

static bool is_python_requirement(const char *text)
{
	return strncmp(text, "git+https://", 12) == 0 ||
	       (name_length(text) > 0 && is_in_registry(text));
}

static bool parse_npm_requirement(struct package_command *command)
{
	const char *text = command->requirement;
	const char *unscoped = text;
	const char *end;

	if (text[0] == '@') {
		unscoped = text + 1 + name_length(text + 1);
		if (unscoped == text + 1 || *unscoped++ != '/')
			return false;
	}
	end = unscoped + name_length(unscoped);
	return end != unscoped && (*end == '\0' || *end == '@') && is_in_registry(unscoped) &&
	       copy_name(text, (size_t)(end - text), command->name);
}

static const struct known_option *find_option(enum package_manager manager, const char *word)
{
	for (size_t i = 0; i < ARRAY_LEN(known_options); i++) {
		if (known_options[i].manager == manager &&
		    is_named(word, strcspn(word, "="), known_options[i].name))
			return &known_options[i];
	}
	return NULL;
}

/* Consume the option at command->args, with its value. */
static bool parse_option(struct package_command *command)
{
	const char *word = *command->args++;
	const struct known_option *option = find_option(command->manager, word);
	const char *value = strchr(word, '=');

	if (option == NULL || option->kind == OPTION_IGNORED)
		return option != NULL && value == NULL;
	value = value != NULL ? value + 1 : *command->args++;
	if (value == NULL || value[0] == '-' || value[0] == '.')
		return false;
	if (option->kind == OPTION_REQUIREMENT) {
		const bool is_first = command->requirement == NULL;

		command->requirement = value;
		return is_first;
	}
	if (command->n_options + 2 > PACKAGE_OPTIONS_MAX)
		return false;
	command->options[command->n_options++] = option->name;
	command->options[command->n_options++] = value;
	return option->kind != OPTION_DEPENDENCY || is_python_requirement(value);
}

/* Parse the word after the options, which is the package unless an option has named that. */
static bool parse_target(struct package_command *command, const char *word)
{
	if (command->requirement != NULL) {
		if (name_length(word) != strlen(word) ||
		    !copy_name(word, strlen(word), command->program))
			return false;
	} else {
		command->requirement = word;
		if (command->manager == PACKAGE_UV &&
		    !copy_name(word, name_length(word), command->program))
			return false;
	}
	if (command->manager == PACKAGE_NPM)
		return parse_npm_requirement(command);
	/* `uvx python` runs an interpreter, not a package of that name. */
	return is_python_requirement(command->requirement) &&
	       fnmatch("@(python|pypy)*([0-9.])", command->program, FNM_EXTMATCH) != 0;
}

bool package_command_parse(char *const *argv, struct package_command *ret)
{
	const char *slash = strrchr(argv[0], '/');
	const char *launcher = slash == NULL ? argv[0] : slash + 1;

	*ret = (struct package_command){
	    .manager = strcmp(launcher, "npx") == 0 ? PACKAGE_NPM : PACKAGE_UV, .args = argv + 1};
	if ((ret->manager == PACKAGE_UV && strcmp(launcher, "uvx") != 0) ||
	    (slash != NULL && argv[0][0] != '/'))
		return false;
	while (*ret->args != NULL && (*ret->args)[0] == '-') {
		if (strcmp(*ret->args, "--") == 0) {
			ret->args++;
			break;
		}
		if (!parse_option(ret))
			return false;
	}
	return *ret->args != NULL && parse_target(ret, *ret->args++);
}

bool package_variable_is_setting(const char *variable)
{
	return strncasecmp(variable, "npm_config_", 11) == 0 || strncmp(variable, "UV_", 3) == 0;
}

bool package_variable_is_location(const char *variable)
{
	const size_t len = strcspn(variable, "=");

	return is_named(variable, len, "HOME") || is_named(variable, len, "UV_CACHE_DIR") ||
	       is_named(variable, len, "UV_TOOL_DIR") ||
	       (len == 16 && strncasecmp(variable, "npm_config_cache", len) == 0);
}
