/* Inspects and extends the configuration options of a command line, and saves them so that a later
 * command can use them again. */
#ifndef NODE_CLI_OPTIONS_H
#define NODE_CLI_OPTIONS_H

#include "lib/base/status.h"

struct cli;
struct config_key;

/* Return true if c has an option for the same setting as name, such as "--port". */
bool cli_has_option(const struct cli *c, const char *name);

/* Append the option name=value, which overrides earlier ones. Both strings are copied. Returns
 * false if the options are too many or too long. */
bool cli_add_option(struct cli *c, const char *name, const char *value);

/* Remove the option name from c. Returns its last value, which is "" if that is missing, or NULL if
 * c has no such option. */
const char *cli_take_option(struct cli *c, const char *name);

/* Return true if key, which may be NULL, names a file or directory, and value is a relative path.
 */
bool cli_is_relative_path(const struct config_key *key, const char *value);

/* Write the text header and c's options, with paths made absolute, to a file that only this user
 * can read. Returns a file error or ST_LIMIT on failure. */
CHECKED enum status cli_save_options(const struct cli *c, const char *path, const char *header);

/* Add the options saved in a file to c, except for those that c already has, and make c's paths
 * absolute. *ret_header is valid until the process exits.
 *
 * Returns ST_NOT_FOUND if there is no such file, ST_REFUSED if another user owns it or has access
 * to it, and ST_INVALID or ST_LIMIT if its contents are unusable. c is unchanged on failure. */
CHECKED enum status cli_restore_options(struct cli *c, const char *path, const char **ret_header);

#endif
