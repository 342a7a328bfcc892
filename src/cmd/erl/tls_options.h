/* The flags with which Erlang's `erl` configures TLS for the distribution. bin/erl only opens
 * connections, so it uses the client's certfile, keyfile and cacertfile and ignores the rest. It
 * always verifies the node's certificate. */
#ifndef CMD_ERL_TLS_OPTIONS_H
#define CMD_ERL_TLS_OPTIONS_H

#include "config/limits.h"

/* Paths of the client's PEM files; "" if not given. */
struct tls_options {
	char cert[CONFIG_PATH_MAX];
	char key[CONFIG_PATH_MAX];
	char ca[CONFIG_PATH_MAX];
};

/* Take the paths from the ERLMCP_DIST_TLS_* variables, which a node's environment has. */
void tls_options_from_environment(struct tls_options *o);
/* Apply one pair of -ssl_dist_opt, such as client_certfile FILE. */
void tls_options_set(struct tls_options *o, const char *name, const char *value);
/* Apply the file of -ssl_dist_optfile: [{server, Options}, {client, Options}]. Returns false after
 * printing an error. */
bool tls_options_read_file(struct tls_options *o, const char *path);

#endif
