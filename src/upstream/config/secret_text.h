/* Finds the secrets in a URL or command line, where they are mixed with text that operators need to
 * read. This is a heuristic, which prefers to hide too much. No I/O. */
#ifndef UPSTREAM_CONFIG_SECRET_TEXT_H
#define UPSTREAM_CONFIG_SECRET_TEXT_H

#include <stdbool.h>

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

#endif
