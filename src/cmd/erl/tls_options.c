#include "cmd/erl/tls_options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "erlang/eval/eval.h"
#include "erlang/term/term.h"
#include "lib/base/arena.h"
#include "lib/os/text_file.h"

enum { FILE_MAX = 64 * 1024, TERMS_MAX = 16 << 20 };

void tls_options_set(struct tls_options *o, const char *name, const char *value)
{
	char *field = NULL;

	if (strcmp(name, "client_certfile") == 0)
		field = o->cert;
	else if (strcmp(name, "client_keyfile") == 0)
		field = o->key;
	else if (strcmp(name, "client_cacertfile") == 0)
		field = o->ca;
	if (field != NULL && value != NULL)
		(void)snprintf(field, CONFIG_PATH_MAX, "%s", value);
}

void tls_options_from_environment(struct tls_options *o)
{
	tls_options_set(o, "client_certfile", getenv("ERLMCP_DIST_TLS_CERT_FILE"));
	tls_options_set(o, "client_keyfile", getenv("ERLMCP_DIST_TLS_KEY_FILE"));
	tls_options_set(o, "client_cacertfile", getenv("ERLMCP_DIST_TLS_CA_FILE"));
}

/* Return the value of {key, Value} in list, or NULL. list may be NULL or any term. */
static const struct term *find_value(const struct term *list, const char *key)
{
	for (int64_t n = list == NULL ? 0 : term_length(list); n > 0; n--, list = term_tail(list)) {
		const struct term *item = term_head(list);

		if (term_type(item) == TERM_TUPLE && term_tuple_size(item) == 2 &&
		    term_is_atom(term_element(item, 0), key))
			return term_element(item, 1);
	}
	return NULL;
}

static bool copy_path(const struct term *options, const char *key, char ret[CONFIG_PATH_MAX])
{
	const struct term *value = find_value(options, key);
	size_t len;

	return value != NULL && term_text(value, ret, CONFIG_PATH_MAX, &len) == ST_OK;
}

static bool apply_terms(struct tls_options *o, const struct term *terms)
{
	const struct term *client =
	    term_length(terms) == 1 ? find_value(term_head(terms), "client") : NULL;

	if (!copy_path(client, "keyfile", o->key))
		o->key[0] = '\0';
	return copy_path(client, "certfile", o->cert) && copy_path(client, "cacertfile", o->ca);
}

bool tls_options_read_file(struct tls_options *o, const char *path)
{
	AUTO_BUF text = buf_with_limit(FILE_MAX);
	const char *problem = "expected [{client, [{certfile, FILE}, {keyfile, FILE}, "
	                      "{cacertfile, FILE}]}].";
	const char *cause;
	const struct term *terms;
	AUTO_ARENA arena = arena_with_limit(TERMS_MAX);
	unsigned line;
	unsigned column;
	bool ok;

	if (text_file_read(path, &text, &cause) != ST_OK) {
		(void)fprintf(stderr, "erl: cannot read %s: %s\n", path, cause);
		return false;
	}
	ok = eval_consult(&arena, buf_text(&text), text.len, &terms, &line, &column, &cause) ==
	         ST_OK &&
	     apply_terms(o, terms);
	if (!ok)
		(void)fprintf(stderr, "erl: cannot use %s: %s\n", path, problem);
	return ok;
}
