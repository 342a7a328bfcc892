/* Whose input a thread is handling, so that a crash has a suspect.
 *
 * Code that takes up the input of a client or an upstream opens a scope, which ends with its block.
 * The innermost scope counts. Each thread has its own scopes, and outside them there is no suspect.
 * quarantine.h describes what happens to a suspect. */
#ifndef LIB_BASE_INPUT_SOURCE_H
#define LIB_BASE_INPUT_SOURCE_H

enum { INPUT_SCOPES_MAX = 16 }; /* deeper scopes have no suspect */

/* Where input comes from. Strings are borrowed, and NULL if they are unknown or do not apply. A
 * user together with an upstream stands for that user's instances of the upstream. */
struct input_source {
	const char *user; /* NULL for anonymous clients and holders of the shared token */
	const char *upstream;
	const char *address;
	const char *request_id; /* assigned by a node; it appears in bug reports */
	const char *method;     /* a string constant, for the same reason */
	bool is_trial;          /* an operator is testing a new definition of the upstream */
};

/* A copy of an input_source, which outlives the request. Absent strings are empty. */
struct suspect {
	char user[256];
	char upstream[132];
	char address[64];
	char request_id[48];
	const char *method; /* may be NULL */
	bool is_trial;
};

/* Attribute the rest of the enclosing block to a struct input_source, which is copied. */
#define INPUT_SCOPE(...)                                                                 \
	__attribute__((cleanup(input_scope_leave), unused)) const unsigned input_scope = \
	    input_scope_enter(__VA_ARGS__)

/* Open a scope, and return the value for input_scope_leave(). Use INPUT_SCOPE() instead. */
unsigned input_scope_enter(struct input_source source);

/* Close the scope for which input_scope_enter() has returned *outer_depth. */
void input_scope_leave(const unsigned *outer_depth);

/* Name the user who has just been authenticated, which may be NULL. It has no effect unless the
 * innermost scope has only an address. */
void input_scope_set_user(const char *user);

/* Set the method of the innermost scope, if there is one, to a string constant or NULL. */
void input_scope_set_method(const char *method);

/* Return the source of this thread's innermost scope, or NULL. Async-signal-safe. */
const struct suspect *input_scope_suspect(void);

/* Copy source to *ret, cutting off strings that do not fit. */
void suspect_init(struct suspect *ret, struct input_source source);

#endif
