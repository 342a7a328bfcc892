/* The operator's settings for an OAuth client (doc/guides/connected-accounts.md).
 *
 * Parsed options are a JSON object with the keys of the configuration. "params" and "tokenParams"
 * are objects of strings, with null for a parameter to omit, and "resource" and "audience" have
 * moved into them. "shareDescriptions" is a boolean, and the others are strings. Every function
 * that takes options accepts NULL. */
#ifndef AUTH_OAUTH_CLIENT_OPTIONS_H
#define AUTH_OAUTH_CLIENT_OPTIONS_H

#include "lib/base/error_list.h"
#include "lib/base/json.h"

/* What a client is for. It decides which keys apply. */
enum oauth_use { OAUTH_SIGN_IN = 1, OAUTH_CONNECTION = 2, OAUTH_CLIENT_CREDENTIALS = 4 };

/* The context of oauth_options_parse(). Messages never contain a value. */
struct oauth_options_parser {
	enum oauth_use use;
	const char *name;                                     /* of the setting, for messages */
	void (*warn)(void *arg, const struct error *warning); /* a key is ignored; may be NULL */
	void *arg;
	struct error_list *errors;
};

/* Parse a borrowed value, and add its errors to parser->errors. Returns a new reference to the
 * options, which lacks those that are invalid. */
json_t *oauth_options_parse(const struct oauth_options_parser *parser, json_t *value);

/* Replace the endpoints in a server's metadata with those that the options name. */
void oauth_options_override_endpoints(const json_t *options, json_t *metadata);

#endif
