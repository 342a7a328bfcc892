#include "upstream/config/needs.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/text.h"
#include "lib/os/path_io.h"
#include "lib/os/subprocess_spawn.h"
#include "lib/os/text_file.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/config.h"
#include "upstream/config/entry.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/grants.h"
#include "upstream/config/secret_mask.h"
#include "upstream/config/variables.h"
#include "upstream/core/options.h"
#include "upstream/core/state.h"

static void add_missing_path(const struct upstream_config *config, const char *key,
                             const char *path, const char *cause, struct error_list *errors)
{
	char text[PATH_MAX + UPSTREAM_REASON_MAX];

	(void)snprintf(text, sizeof text, "%.*s: %s", PATH_MAX, variables_as_written(config, path),
	               cause);
	upstream_redact(config, text, sizeof text);
	upstream_config_add_missing(errors, key, text);
}

/* A file that does not respond may well exist. */
static bool may_be_accessible(const char *path)
{
	const int error = path_io_access(path, X_OK);

	return error == 0 || error == ETIMEDOUT;
}

static bool is_in_path(const char *program, const char *search_path)
{
	char path[PATH_MAX];

	/* NOLINTNEXTLINE(clang-analyzer-security.ArrayBound): strcspn() stays in the string */
	for (const char *at = search_path; at != NULL && *at != '\0'; at += *at == ':') {
		const size_t len = strcspn(at, ":");

		(void)snprintf(path, sizeof path, "%.*s/%s", (int)len, at, program);
		if (at[0] != '/' || may_be_accessible(path)) /* it may be relative to "cwd" */
			return true;
		at += len;
	}
	return false;
}

static bool may_find_program(const struct upstream_config *config)
{
	const char *program = config->argv[0];

	if (json_object_get(config->user_templates, "PATH") != NULL)
		return true;
	for (char *const *variable = config->env; *variable != NULL; variable++) {
		if (!text_starts_with(*variable, "PATH="))
			continue;
		if (strstr(*variable, VARIABLE_PLACEHOLDER) != NULL ||
		    is_in_path(program, *variable + strlen("PATH=")))
			return true;
	}
	return is_in_path(program, getenv("PATH")) || is_in_path(program, "/bin:/usr/bin");
}

void needs_check_program(const struct upstream_config *config, struct error_list *errors)
{
	const char *program = config->argv[0];

	if (program == NULL || program[0] == '\0' || error_list_concerns(errors, "command"))
		return;
	if (strchr(program, '/') == NULL && !may_find_program(config)) {
		const char *advice = subprocess_install_advice(program);

		add_missing_path(config, "command", program, SUBPROCESS_NOT_IN_PATH, errors);
		error_add_fix(errors, "%s",
		              advice != NULL ? advice : "install it, or give its full path");
	} else if (program[0] == '/' && !may_be_accessible(program)) {
		const bool exists = path_io_access(program, F_OK) != ENOENT;

		add_missing_path(config, "command", program,
		                 exists ? "the node cannot execute it" : "no such program", errors);
		error_add_fix(errors, "install it, and let the node's user execute it");
	}
}

static void check_directory(const struct upstream_config *config, struct error_list *errors)
{
	if (config->cwd == NULL || config->cwd[0] != '/' || error_list_concerns(errors, "cwd") ||
	    may_be_accessible(config->cwd))
		return;
	add_missing_path(config, "cwd", config->cwd, "cannot enter the working directory", errors);
	error_add_fix(errors, "create it, and give it to the node's user");
}

static bool has_other_encoding(const char *path)
{
	AUTO_BUF text = buf_with_limit(CREDENTIALS_TOKEN_MAX);
	const char *cause;

	return text_file_read(path, &text, &cause) == ST_INVALID;
}

void needs_check_credentials(struct credentials *credentials, int64_t now_ms,
                             struct error_list *errors)
{
	const uint64_t timeouts = path_io_history()->timeouts;
	char message[UPSTREAM_REASON_MAX];
	const char *problem = NULL;

	if (!error_list_concerns(errors, "tokenFile"))
		problem = credentials_check_token_file(credentials, now_ms);
	if (problem != NULL) {
		(void)snprintf(message, sizeof message, "\"tokenFile\": %.512s", problem);
		if (path_io_history()->timeouts == timeouts &&
		    has_other_encoding(credentials_config(credentials)->token_file))
			error_add(errors, "tokenFile", "%s", message);
		else
			upstream_config_add_missing(errors, "tokenFile", message);
	}
	if (error_list_concerns(errors, "clientCertFile") ||
	    error_list_concerns(errors, "clientKeyFile"))
		return;
	problem = credentials_check_certificate(credentials, now_ms);
	if (problem != NULL)
		upstream_config_add_missing(errors, "clientCertFile", problem);
}

/* An excluded entry needs nothing, and one file that hangs is enough to wait for. */
static bool can_check_host(const struct error_list *errors)
{
	return errors->status != ST_REFUSED && errors->status != ST_TIMEOUT;
}

void needs_check_host(const struct upstream_config *config, int64_t now_ms,
                      struct error_list *errors)
{
	if (!can_check_host(errors))
		return;
	needs_check_program(config, errors);
	check_directory(config, errors);
	if (config->credentials != NULL)
		needs_check_credentials(config->credentials, now_ms, errors);
	/* All else that can be missing comes with its own fix. */
	for (size_t i = 0; i < errors->n; i++) {
		if (errors->items[i].code == ST_NOT_FOUND && errors->items[i].fix == NULL)
			error_set_fix(&errors->items[i],
			              "install the file, and let the node's user read it");
	}
}

json_t *needs_check_entry(const struct upstream_file *file, const char *name, json_t *entry,
                          struct error_list *errors)
{
	struct upstream_config *config = upstream_config_parse(file, name, entry, errors);
	json_t *unusable = NULL;

	if (upstream_set_is_trial(file->set)) /* its messages reach deployment logs */
		upstream_config_require(errors, secret_mask_collect(entry, &config->secrets));
	needs_check_host(config, 1, errors);
	if (can_check_host(errors) && !error_list_concerns(errors, "sandbox"))
		unusable = grants_describe_unusable(config);
	upstream_config_free(config);
	return unusable;
}
