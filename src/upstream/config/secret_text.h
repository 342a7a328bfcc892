/* Finds the secrets in a URL or command line, where they are mixed with text that operators need to
 * read. This is a heuristic, which prefers to hide too much.
 *
 * The guess serves three purposes, in which counting too much has different costs:
 *
 *   masks in `show`        whatever may be a secret; the operator merely sees less
 *   redaction              what is named or formed like a credential; errors would become useless
 *   replacing one secret   what can only be a credential; the other secrets would reach a new
 *   host */
#ifndef UPSTREAM_CONFIG_SECRET_TEXT_H
#define UPSTREAM_CONFIG_SECRET_TEXT_H

#include "lib/base/json.h"
#include "lib/base/status.h"

/* Stands for a secret, as a whole string or as part of one. */
#define SECRET_MASK "<masked>"

/* A secret within a text, into which all members point. */
struct secret_span {
	const char *start; /* NULL if there is none */
	const char *end;   /* where it probably ends; greater than start */
	bool is_delimited; /* the end is certain; otherwise, quoting may extend the secret */
};

/* Return the first of the following that is not made of variables: the user information, query or
 * fragment of a URL; the value in NAME=VALUE; what follows a name that suggests a secret; the
 * default of a variable; and a word that looks randomly generated. */
struct secret_span secret_text_find(const char *text);

/* Return whether an argument is an option, such as "--token", whose value is the next argument and
 * is likely to be a secret. */
bool secret_text_is_option(const char *argument);

/* Return whether text consists of references to variables, without literal defaults. An
 * authentication scheme and separators may accompany them. */
bool secret_text_has_only_references(const char *text);

/* Return whether text is a value such as "true" or "debug", which is never a secret. */
bool secret_text_is_common_setting(const char *text);

/* Return whether a variable's value only names something, as in PROJECT=PLATFORM. */
bool secret_text_is_plain_name(const char *name, const char *value);

/* Return whether wanted, such as a mask, occurs anywhere in value, which may be NULL. True if it is
 * not UTF-8. */
bool secret_text_may_occur(const json_t *value, const char *wanted);

/* Add the credentials in a URL or argument to *secrets, as in secrets_add(). They are what
 * secret_text_find() recognizes by a name or by its form, but not what it finds merely by default,
 * as in REGION=us-east-1. Variables must have been expanded. previous is the preceding argument, or
 * "". Returns false if out of memory. */
CHECKED bool secret_text_collect_credentials(json_t **secrets, const char *previous,
                                             const char *text);

/* How surely a text contains a credential, in increasing order. */
enum secret_evidence {
	SECRET_ABSENT,
	SECRET_SUSPECTED,  /* a word looks randomly generated, as an ID does too */
	SECRET_RECOGNIZED, /* by its name, its place in a URL, or the prefix of a well-known token
	                    */
};

/* Judge a URL or argument as secret_text_collect_credentials() does. References to variables that
 * remain in it are no credentials, but their defaults can be. */
enum secret_evidence secret_text_judge(const char *previous, const char *text);

/* Return whether the len bytes at word name a variable, header or option whose value can only be a
 * credential. Only the end of a name says so: TOKEN_URL and KEYCLOAK_HOST are recipients. */
bool secret_text_names_credential(const char *word, size_t len);

/* Add the value of a variable or header to *secrets as secrets_add() does, and also the credentials
 * in it if it has a URL. Returns false if out of memory. */
CHECKED bool secret_text_collect_value(json_t **secrets, const char *name, const char *value);

/* Return a copy of text with a mask for each part that can only be a credential, and therefore
 * selects no host, file or program. Unlike the other functions, this prefers to find too little.
 * name is the variable, header or option that text is the value of, or "". The caller frees the
 * result, which is NULL if text is or memory runs out. */
char *secret_text_without_credentials(const char *name, const char *text);

#endif
