/* Names that are no longer settings. Each is recognized as a key, as a command-line option without
 * its leading dashes, and as an environment variable. */
#ifndef CONFIG_REMOVED_H
#define CONFIG_REMOVED_H

#include <stdbool.h>

struct config;

/* Return whether name belongs to a setting that was removed or renamed. */
bool config_is_removed(const char *name);

/* If name belongs to such a setting, add a diagnostic to c and return true. It is an error for a
 * renamed setting, and otherwise a warning. location says where name was used. */
bool config_report_removed(struct config *c, const char *name, const char *location);

#endif
