#include "upstream/config/arguments.h"

#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/reference.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/layout.h"
#include "upstream/core/state.h"

/* If the node's process is hidden from this one, the host's /proc hides processes. */
static FILE *open_mounts(pid_t node)
{
	char path[64];
	FILE *mounts;

	(void)snprintf(path, sizeof path, "/proc/%d/mounts", (int)node);
	mounts = node == 0 ? NULL : setmntent(path, "re");
	return mounts != NULL ? mounts : setmntent("/proc/self/mounts", "re");
}

/* A later mount on /proc covers the earlier ones. */
static bool are_processes_hidden(pid_t node)
{
	FILE *mounts = open_mounts(node);
	struct mntent mount;
	char line[4096];
	bool is_hidden = false;

	if (mounts == NULL)
		return false;
	while (getmntent_r(mounts, &mount, line, sizeof line) != NULL) {
		if (strcmp(mount.mnt_dir, "/proc") == 0)
			is_hidden = hasmntopt(&mount, "hidepid=ptraceable") != NULL;
	}
	(void)endmntent(mounts);
	return is_hidden;
}

/* A server outside the sandbox can read the others' environment too, so nothing would be gained. */
static bool has_sandboxed_server(const struct upstream_file *file)
{
	const char *name;
	json_t *entry;

	if (file->set->options.sandbox.by_default)
		return true;
	json_object_foreach (upstream_config_entries(file->json), name, entry) {
		const json_t *sandbox = json_object_get(entry, "sandbox");

		if (sandbox != NULL && !json_is_false(sandbox))
			return true;
	}
	return false;
}

static bool is_in_env(const struct upstream_config *config, const struct reference *reference)
{
	return (reference->kind == REFERENCE_PLAIN || reference->kind == REFERENCE_ENV) &&
	       json_object_get(json_object_get(config->entry, "env"), reference->name) != NULL;
}

static bool yields_literal_default(const struct reference *reference)
{
	return reference->fallback != NULL && getenv(reference->name) == NULL &&
	       memchr(reference->fallback, '$', (size_t)(reference->close - reference->fallback)) ==
	           NULL;
}

static const char *written_argument(const struct upstream_config *config, size_t position)
{
	return json_string_value(json_array_get(json_object_get(config->entry, "args"), position));
}

/* As with ${API_TOKEN}, ${input:api-key} and ${secret:NAME}. written may be NULL. */
static bool has_substituted_credential(const struct upstream_config *config, const char *written,
                                       const char *expanded)
{
	REFERENCE_EACH (reference, written) {
		const size_t len = (size_t)(reference.close + 1 - reference.start);

		if (memmem(expanded, strlen(expanded), reference.start, len) != NULL)
			continue; /* it is left to the program */
		if (is_in_env(config, &reference) && yields_literal_default(&reference))
			continue; /* the credential is only in "env" */
		if (reference.kind == REFERENCE_SECRET ||
		    secret_text_names_credential(reference.name, strlen(reference.name)))
			return true;
	}
	return false;
}

/* index is that of an argument in config->argv, and at least 1. */
static enum secret_evidence judge_argument(const struct upstream_config *config, size_t index)
{
	const char *written = written_argument(config, index - 1);
	const char *expanded = config->argv[index];

	if (expanded[0] != '\0' && has_substituted_credential(config, written, expanded))
		return SECRET_RECOGNIZED;
	return secret_text_judge(config->argv[index - 1], expanded);
}

static void report_exposure(const struct upstream_config *config, size_t position,
                            enum secret_evidence evidence, struct error_list *errors)
{
	const char *remedy = "move it to \"env\"";
	ERRORS_IN_MEMBER(errors, "args");
	ERRORS_IN_ELEMENT(errors, position);

	REFERENCE_EACH (reference, written_argument(config, position)) {
		if (is_in_env(config, &reference))
			remedy = "remove it from \"args\" and let the program read it from \"env\"";
	}
	error_add(errors, NULL, "args[%zu] %s a secret, which other servers can read in /proc",
	          position, evidence == SECRET_RECOGNIZED ? "contains" : "may contain");
	error_add_fix(errors, "%s, or mount the node's /proc with hidepid=ptraceable", remedy);
}

enum secret_evidence arguments_check_exposure(const struct upstream_config *config, pid_t node,
                                              struct error_list *errors)
{
	enum secret_evidence worst = SECRET_ABSENT;
	size_t position = 0;

	if (config->url != NULL || config->file->set->options.local)
		return SECRET_ABSENT;
	for (size_t i = 1; config->argv[i] != NULL; i++) {
		const enum secret_evidence evidence = judge_argument(config, i);

		if (evidence > worst) {
			worst = evidence;
			position = i - 1;
		}
	}
	if (worst == SECRET_ABSENT || !has_sandboxed_server(config->file) ||
	    are_processes_hidden(node))
		return SECRET_ABSENT;
	report_exposure(config, position, worst, errors);
	return worst;
}
