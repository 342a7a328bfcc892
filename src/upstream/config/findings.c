#include "upstream/config/findings.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/os/public_log.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"

void upstream_config_warn(const struct upstream_config *config, enum upstream_log_level level,
                          const char *key, const char *fix, const char *fmt, ...)
{
	struct error_list *warnings = config->file->warnings;
	AUTO_BUF public_text = buf_with_limit(SIZE_MAX);
	char message[2 * UPSTREAM_REASON_MAX];
	char advice[UPSTREAM_REASON_MAX];
	va_list args;

	va_start(args, fmt);
	public_vprintf(&public_text, fmt, args);
	(void)vsnprintf(message, sizeof message, fmt, args);
	va_end(args);
	(void)snprintf(advice, sizeof advice, "%s", fix == NULL ? "" : fix);
	if (warnings == NULL) {
		char *text = error_text(&(struct error){.message = message, .fix = advice},
		                        ERROR_FOR_OPERATOR);

		upstream_log_private(config, level, buf_text(&public_text), "%s", text);
		free(text);
		return;
	}
	upstream_redact(config, message, sizeof message);
	upstream_redact(config, advice, sizeof advice);
	error_add(warnings, key, "%.64s: %s", config->name, message);
	if (fix != NULL)
		error_add_fix(warnings, "%s", advice);
}

static void add_with_code(struct error_list *errors, enum status code, const char *message)
{
	AUTO_ERROR error = {0};

	error_set(&error, code, "%s", message);
	error_add_copy(errors, NULL, &error);
}

void upstream_config_require(struct error_list *errors, bool has_succeeded)
{
	if (!has_succeeded)
		add_with_code(errors, ST_NOMEM, status_text(ST_NOMEM));
}

void upstream_config_add_missing(struct error_list *errors, const char *key, const char *message)
{
	ERRORS_IN_MEMBER(errors, key);

	add_with_code(errors, ST_NOT_FOUND, message);
}
