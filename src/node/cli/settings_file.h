/* Reads erlmcp.env, which gives a node and all commands the same environment variables.
 *
 * The syntax is ENV_SYNTAX_PLAIN, and any other line is an error. As in systemd, the last line for
 * a name applies. A variable that already has a value in the environment keeps it.
 *
 * Loading changes the environment, so do it before any thread uses that. It returns the status of
 * regular_file_read_trusted() or text_file_accept(), and on failure a static description in
 * *ret_cause. */
#ifndef NODE_CLI_SETTINGS_FILE_H
#define NODE_CLI_SETTINGS_FILE_H

#include "lib/base/status.h"

#define SETTINGS_FILE "erlmcp.env"

struct config;

/* Add the variables in ROOT/etc/erlmcp.env to the environment. A relative path starts at that
 * file's directory if its first component exists there, so that a node's directory can be
 * installed. */
CHECKED enum status settings_file_load_installed(const char *root, const char **ret_cause);

/* Add the variables in DIR/erlmcp.env to the environment, and set ERLMCP_DIR to dir's absolute
 * path. So that dir can be moved, it is the base of the file's relative paths, and holds the data
 * and log directories by default. */
CHECKED enum status settings_file_load_directory(const char *dir, const char **ret_cause);

/* Return the value that a variable has in the loaded file now, or "" if it has none. The caller
 * frees it. Returns NULL if no file was loaded, or if it cannot be read or has a malformed line. */
char *settings_file_read_again(const char *name);

/* Return false if the loaded file has a malformed line. */
bool settings_file_is_valid(void);

/* Add an error for each such line to the diagnostics of config, and give those about one of the
 * file's variables their file and line. */
void settings_file_report_errors(struct config *config);

/* Return true if the file that was loaded has the variable's current value, even if systemd or the
 * caller had already set it. */
bool settings_file_supplies(const char *name);

#endif
