/* Lets commands find this user's running `erlmcp serve`.
 *
 * Each instance has a private directory erlmcp-serve-XXXXXX in TMPDIR or /tmp, with one numbered
 * data directory per node. A node records its cookie and options there. Directories and records of
 * other users are ignored, even by root. */
#ifndef NODE_CLI_SERVE_INSTANCE_H
#define NODE_CLI_SERVE_INSTANCE_H

struct cli;

/* Record the loaded configuration of a node of `erlmcp serve` in its data directory, which must
 * exist. url is the instance's MCP endpoint. Returns false on failure. */
bool serve_instance_record(const struct cli *c, const char *url);

enum serve_instance_result {
	SERVE_INSTANCE_NONE,     /* c is unchanged */
	SERVE_INSTANCE_SELECTED, /* load the configuration again to address the instance */
	SERVE_INSTANCE_SEVERAL,  /* the candidates have been printed to stderr */
};

/* Decide whether a command is meant for a running `erlmcp serve`, given its loaded configuration.
 * It is if data_dir belongs to one, or if the configuration identifies no node and none runs in the
 * default data directory. If so, add the instance's options to c and set ERLANG_COOKIE. */
enum serve_instance_result serve_instance_select(struct cli *c);

/* Return whether the command refers to a running `erlmcp serve`: its data directory belongs to one,
 * or it identifies no other node and one is running. */
bool serve_instance_is_addressed(const struct cli *c);

#endif
