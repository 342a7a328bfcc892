/* Diagnostics, which every source of settings adds. See config_internal.h. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "config/config_internal.h"
#include "lib/base/alloc.h"

enum { DIAGNOSTIC_TEXT_MAX = 1536 }; /* fits a path, the invalid value, the rule and the fix */

void config_report(struct config *c, enum config_severity severity, const char *fmt, ...)
{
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
	d->text = xstrdup(text);
	c->n_diagnostics++;
}

void config_snprintf(char *ret, size_t cap, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(ret, cap, fmt, args);
	va_end(args);
}
