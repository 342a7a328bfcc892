/* The operator's settings for an OAuth client (doc/reference/oauth-options.md).
 *
 * Parsed options are a JSON object with the keys of the configuration. "params" and "tokenParams"
 * are objects of strings, with null for a parameter to omit, and "resource" and "audience" have
 * moved into them. "shareDescriptions" is a boolean, and the others are strings. Every function
 * that takes options accepts NULL. */
#ifndef AUTH_OAUTH_CLIENT_OPTIONS_H
#define AUTH_OAUTH_CLIENT_OPTIONS_H

#include "lib/base/json.h"
#include "lib/base/status.h"

enum { OAUTH_OPTIONS_ERROR_SIZE = 256 };

/* What a client is for. It decides which keys apply. */
enum oauth_use { OAUTH_SIGN_IN = 1, OAUTH_CONNECTION = 2, OAUTH_CLIENT_CREDENTIALS = 4 };

/* The context of oauth_options_parse(). Messages never contain a value. */
struct oauth_options_parser {
	enum oauth_use use;
	const char *name;                             /* of the setting, for messages */
	void (*warn)(void *arg, const char *message); /* a key is ignored; may be NULL */
	void *arg;
	char error[OAUTH_OPTIONS_ERROR_SIZE];
};

/* Parse a borrowed value into *ret, a new reference. Returns ST_OK, ST_NOMEM, or ST_INVALID with a
 * message in parser->error. */
CHECKED enum status oauth_options_parse(struct oauth_options_parser *parser, json_t *value,
                                        json_t **ret);

/* Replace the endpoints in a server's metadata with those that the options name. */
void oauth_options_override_endpoints(const json_t *options, json_t *metadata);

#endif
