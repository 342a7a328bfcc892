/* Diagnostics, which every source of settings adds. See config_internal.h. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "config/config_internal.h"
#include "lib/base/alloc.h"
#include "lib/base/json_text.h"

enum { DIAGNOSTIC_TEXT_MAX = 1536 }; /* fits a path, the invalid value, the rule and the fix */

void config_report(struct config *c, enum config_severity severity, const char *fmt, ...)
{
	const struct config_place *place = &c->place;
	char text[DIAGNOSTIC_TEXT_MAX];
	struct config_diagnostic *d;
	va_list args;

	if (severity == DIAGNOSTIC_ERROR)
		c->n_errors++;
	if (c->n_diagnostics == CONFIG_DIAGNOSTICS_MAX) {
		c->n_dropped++;
		return;
	}
	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	d = &c->diagnostics[c->n_diagnostics];
	d->severity = severity;
	d->error =
	    (struct error){.code = ST_INVALID, .message = xstrdup(text), .line = place->line};
	if (place->key != NULL)
		d->error.path = json_pack("[o]", json_text(place->key));
	d->file = place->file == NULL ? NULL : xstrdup(place->file);
	if (place->file == NULL || place->is_in_message)
		d->text = xstrdup(text);
	else if (place->line == 0)
		d->text = xasprintf("%s: %s", place->file, text);
	else
		d->text = xasprintf("%s:%u:%u: %s", place->file, place->line, place->column, text);
	c->n_diagnostics++;
}

void config_report_fix(struct config *c, const char *fmt, ...)
{
	struct config_diagnostic *d = &c->diagnostics[c->n_diagnostics - 1];
	char fix[DIAGNOSTIC_TEXT_MAX];
	char *cause = d->text;
	va_list args;

	if (c->n_dropped > 0)
		return;
	va_start(args, fmt);
	(void)vsnprintf(fix, sizeof fix, fmt, args);
	va_end(args);
	error_set_fix(&d->error, "%s", fix);
	d->text = xasprintf("%s; %s", cause, fix);
	free(cause);
}

void config_snprintf(char *ret, size_t cap, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(ret, cap, fmt, args);
	va_end(args);
}
