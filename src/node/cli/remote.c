#include "node/cli/remote.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "erlang/net/blocking_client.h"
#include "erlang/term/term.h"
#include "lib/base/address.h"
#include "lib/base/arena.h"
#include "lib/base/json_text.h"
#include "node/cli/cli.h"

enum { RESPONSE_MAX = 64 << 20 }; /* maximum size of a node's response, in bytes */
enum { STATUS_TIMEOUT_MS = 3000 };

/* Only the local node can be trusted to say whether every member encrypts. One that hangs or is
 * loading has not denied it. A node of 0.11.0 rejects the request, which is the right answer. */
static bool requires_encryption(const void *data_dir)
{
	enum { ANSWER_NO = 1 };
	const struct control_request request = {data_dir, "requires-encryption", NULL, 0,
	                                        STATUS_TIMEOUT_MS};
	AUTO_CONTROL_RESULT result = {0};
	const enum status st = control_call(&request, &result);

	return st == ST_OK ? result.exit_code != ANSWER_NO : st == ST_TIMEOUT;
}

enum status remote_open_named(const struct node_config *v, const char *name,
                              struct dist_client **ret, char *error, size_t error_cap)
{
	const struct dist_client_config config = {
	    .name = name,
	    .short_names = v->short_names,
	    .cookie = v->cookie,
	    .previous_cookie = v->previous_cookie,
	    .epmd_port = (uint16_t)v->epmd_port,
	    .tls = {v->dist_tls_cert_file, v->dist_tls_key_file, v->dist_tls_ca_file, NULL},
	    .node_port = (uint16_t)v->dist_listen_min,
	    .requires_encryption = requires_encryption,
	    .arg = v->data_dir};

	return dist_client_open(&config, ret, error, error_cap);
}

/* The client's own name has the same host as the node name `like`. */
static struct dist_client *open_client(const struct cli *c, const char *like)
{
	const struct node_config *v = &c->config.values;
	const char *at = strchr(like, '@');
	char name[NODE_NAME_MAX + 32];
	struct dist_client *client = NULL;
	char reason[512] = "";

	(void)snprintf(name, sizeof name, "admin%ld%s", (long)getpid(), at == NULL ? "@" : at);
	if (remote_open_named(v, name, &client, reason, sizeof reason) == ST_OK)
		return client;
	(void)fprintf(stderr, "%s: %s\n", c->program, reason);
	return NULL;
}

struct dist_client *remote_open(const struct cli *c)
{
	return open_client(c, c->config.values.node_name);
}

static bool has_loopback_host(const char *node)
{
	const char *at = strchr(node, '@');
	union address address;

	return at != NULL && address_parse(at + 1, 0, &address) && address_is_loopback(&address);
}

/* A node presents itself to a client that has a loopback name with the client's host. */
struct dist_client *remote_open_for(const struct cli *c, const char *node)
{
	return open_client(c, has_loopback_host(node) ? node : c->config.values.node_name);
}

static bool is_ok_tuple(const struct term *t)
{
	return term_type(t) == TERM_TUPLE && term_tuple_size(t) == 2 &&
	       term_is_atom(term_element(t, 0), "ok");
}

enum status remote_call_text(struct dist_client *client, const struct remote_call *call,
                             struct buf *ret)
{
	struct dist_client_call rpc = {.node = call->node,
	                               .module = call->module,
	                               .function = call->function,
	                               .timeout_ms = (unsigned)call->timeout_ms};
	const struct term *result = NULL;
	AUTO_ARENA arena = arena_with_limit(RESPONSE_MAX);
	enum status st;

	rpc.args = term_list(&arena, call->args, call->n_args);
	st = dist_client_rpc(client, &rpc, &arena, &result);
	if (st == ST_OK && is_ok_tuple(result) &&
	    term_type(term_element(result, 1)) == TERM_BINARY) {
		const struct term_bytes bytes = term_binary_bytes(term_element(result, 1));

		buf_bytes(ret, bytes.base, bytes.len);
		st = buf_status(ret);
	} else if (st == ST_OK) {
		st = ST_UNSUPPORTED;
	}
	return st;
}

json_t *remote_local_status(struct cli *c)
{
	const struct control_request request = {c->config.values.data_dir, "cluster-status", NULL,
	                                        0, STATUS_TIMEOUT_MS};
	AUTO_CONTROL_RESULT a = {0};

	if (cli_request(c, &request, &a) != CLI_OK)
		return NULL;
	return json_parse(buf_view(&a.out));
}

void remote_node_name(const struct cli *c, const char *name, char *ret, size_t cap)
{
	const char *self = c->config.values.node_name;
	const int prefix_len = (int)strcspn(self, "@");

	if (strchr(name, '@') != NULL)
		(void)snprintf(ret, cap, "%s", name);
	else
		(void)snprintf(ret, cap, "%.*s@%s", prefix_len, self, name);
}
