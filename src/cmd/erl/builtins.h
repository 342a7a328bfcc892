/* Built-in functions that bin/erl adds to the evaluator's side-effect-free ones, such as
 * net_adm:ping/1 and rpc:call/4. */
#ifndef CMD_ERL_BUILTINS_H
#define CMD_ERL_BUILTINS_H

#include <stdint.h>

#include "erlang/eval/eval.h"
#include "erlang/net/blocking_client.h"
#include "lib/base/status.h"

/* State used by the built-in functions of bin/erl: node identity, distribution client and exit
 * status. */
struct erl_host {
	const char *name; /* nonode@nohost when not distributed */
	const char *cookie;
	bool distributed; /* -name or -sname was given */
	uint16_t epmd_port;
	struct tls_files tls;       /* see struct dist_client_config */
	struct dist_client *client; /* opened by erl_host_open() when distributed */
	bool halted;                /* halt() was called: nothing more is evaluated */
	bool stopping; /* init:stop() was called: exit after the remaining expressions */
	int exit_code; /* status passed to halt() or init:stop() */
};

/* Open the Erlang distribution client if h->distributed is set. The caller must first set name,
 * cookie, distributed and epmd_port. On failure, returns the status of dist_client_open() and
 * writes a message to error. Release the client with erl_host_close(). */
CHECKED enum status erl_host_open(struct erl_host *h, char *error, size_t error_cap);

/* Close the Erlang distribution client, if one is open. */
void erl_host_close(struct erl_host *h);

/* Evaluator callback that runs the built-in module:function(args). arg is the struct erl_host.
 * Returns HOST_VALUE or HOST_RAISE with the result or exception reason in *ret, allocated from
 * arena; HOST_PENDING after halt(); or HOST_UNDEFINED for an unknown function. */
enum host_call_result erl_host_call(void *arg, uint32_t call, const char *module,
                                    const char *function, const struct term *const args[],
                                    size_t n_args, struct arena *arena, const struct term **ret);

#endif
