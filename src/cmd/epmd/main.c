/* Standalone server and client for the Erlang port mapper (EPMD). See erlang/dist/epmd.h for the
 * protocol.
 *
 *     epmd -names                 list the local nodes and their ports
 *     epmd [-port N] [-daemon]    run the server
 *     epmd -address IP,...        the same, only on these addresses and loopback
 *     epmd -kill                  stop a server that has no registered nodes
 *     epmd -stop NAME             unregister a name that no live node holds
 *
 * As in Erlang/OTP, the port comes from -port, then ERL_EPMD_PORT, and defaults to 4369. The
 * addresses come from -address, then ERL_EPMD_ADDRESS. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "erlang/dist/epmd.h"
#include "erlang/epmd/daemon.h"
#include "lib/base/address.h"
#include "lib/base/array.h"
#include "lib/base/buf.h"
#include "lib/net/socket.h"

enum { EPMD_PORT = 4369 };

struct options {
	uint16_t port;
	bool daemon;
	const char *addresses;          /* separated by commas or spaces, or NULL for all */
	enum epmd_message_type request; /* request to send, or 0 to run the server */
	const char *name;               /* argument of -stop */
};

static int usage(void)
{
	fprintf(stderr, "usage: epmd [-port N] [-address IP,...] [-daemon]\n"
	                "       epmd [-port N] -names | -kill | -stop NAME\n");
	return 1;
}

static bool port_parse(const char *text, uint16_t *ret)
{
	char *end;
	unsigned long port = strtoul(text, &end, 10);

	if (*text == '\0' || *end != '\0' || port == 0 || port > UINT16_MAX)
		return false;
	*ret = (uint16_t)port;
	return true;
}

/* Options without an argument. Those with request 0 are accepted for compatibility and ignored. */
static const struct {
	const char *name;
	enum epmd_message_type request;
} flags[] = {
    {"-names", EPMD_NAMES}, {"-kill", EPMD_KILL},          {"-d", 0},
    {"-debug", 0},          {"-relaxed_command_check", 0},
};

/* Parse the option at argv[0]. Returns the number of arguments consumed, or 0 if it is invalid. */
static int option_parse(struct options *o, int argc, char **argv)
{
	for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
		if (strcmp(argv[0], flags[i].name) == 0) {
			o->request = flags[i].request != 0 ? flags[i].request : o->request;
			return 1;
		}
	}
	if (strcmp(argv[0], "-daemon") == 0) {
		o->daemon = true;
		return 1;
	}
	if (argc < 2)
		return 0;
	if (strcmp(argv[0], "-port") == 0)
		return port_parse(argv[1], &o->port) ? 2 : 0;
	if (strcmp(argv[0], "-stop") == 0) {
		o->request = EPMD_STOP;
		o->name = argv[1];
		return 2;
	}
	if (strcmp(argv[0], "-address") != 0)
		return 0;
	o->addresses = argv[1];
	return 2;
}

static bool options_parse(struct options *o, int argc, char **argv)
{
	const char *port = getenv("ERL_EPMD_PORT");
	int i = 1;

	memset(o, 0, sizeof *o);
	o->port = EPMD_PORT;
	o->addresses = getenv("ERL_EPMD_ADDRESS");
	if (port != NULL && !port_parse(port, &o->port))
		return false;
	while (i < argc) {
		int n = option_parse(o, argc - i, argv + i);

		if (n == 0)
			return false;
		i += n;
	}
	return o->name == NULL || strlen(o->name) < EPMD_NAME_MAX;
}

/* Connect to the local EPMD, trying IPv4 and IPv6 since it may listen on only one. Returns the
 * socket, or -1 on failure. */
static int connect_local(uint16_t port)
{
	static const char *const loopbacks[] = {"127.0.0.1", "::1"};
	const struct timeval timeout = {.tv_sec = 5};
	union address to;

	for (size_t i = 0; i < 2 && address_parse(loopbacks[i], port, &to); i++) {
		const int fd = socket(to.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

		if (fd >= 0 &&
		    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == 0 &&
		    connect(fd, &to.any, address_len(&to)) == 0)
			return fd;
		if (fd >= 0)
			close(fd);
	}
	return -1;
}

/* Send the request to the local EPMD and read the response until EOF. */
static bool query_epmd(const struct options *o, struct buf *response)
{
	struct epmd_request request = {.type = o->request};
	const int fd = connect_local(o->port);
	AUTO_BUF out = buf_with_limit(EPMD_REQUEST_MAX);
	uint8_t chunk[4096];
	ssize_t n = -1;

	if (fd < 0)
		return false;
	if (o->name != NULL)
		snprintf(request.node.name, sizeof request.node.name, "%s", o->name);
	epmd_request_encode(&out, &request);
	if (buf_status(&out) == ST_OK &&
	    send(fd, out.base, out.len, MSG_NOSIGNAL) == (ssize_t)out.len) {
		while ((n = recv(fd, chunk, sizeof chunk, 0)) > 0)
			buf_bytes(response, chunk, (size_t)n);
	}
	close(fd);
	return n == 0 && buf_status(response) == ST_OK;
}

static int show_names(const struct options *o, const struct buf *response)
{
	if (response->len < 4) {
		printf("epmd: no answer from local epmd\n");
		return 1;
	}
	printf("epmd: up and running on port %u with data:\n", o->port);
	fwrite(response->base + 4, 1, response->len - 4, stdout);
	return 0;
}

static int show_kill(const struct buf *response)
{
	if (response->len == 2 && memcmp(response->base, "OK", 2) == 0) {
		printf("Killed\n");
		return 0;
	}
	printf("Killing not allowed - living nodes in database.\n");
	return 1;
}

static int show_stop(const struct buf *response)
{
	if (response->len > 0)
		printf("%.*s\n", (int)response->len, (const char *)response->base);
	else
		printf("Stopping a live node's name is not allowed.\n");
	return response->len == 7 && memcmp(response->base, "STOPPED", 7) == 0 ? 0 : 1;
}

static int run_client(const struct options *o)
{
	AUTO_BUF response = buf_with_limit(EPMD_RESPONSE_MAX);
	int code = 1;

	if (!query_epmd(o, &response))
		fprintf(stderr, "epmd: Cannot connect to local epmd\n");
	else if (o->request == EPMD_NAMES)
		code = show_names(o, &response);
	else if (o->request == EPMD_KILL)
		code = show_kill(&response);
	else
		code = show_stop(&response);
	return code;
}

/* Split list in place. Returns false, after reporting it, if an address is invalid. */
static bool parse_addresses(char *list, struct epmd_endpoint *ret)
{
	union address parsed;
	const char *address;

	while ((address = strsep(&list, ", ")) != NULL) {
		if (address[0] == '\0')
			continue;
		if (ret->n_addresses == EPMD_ADDRESSES_MAX ||
		    !address_parse(address, ret->port, &parsed)) {
			fprintf(stderr,
			        "epmd: cannot listen on \"%s\": expected at most %d IP addresses\n",
			        address, EPMD_ADDRESSES_MAX);
			return false;
		}
		ret->addresses[ret->n_addresses++] = address;
	}
	return true;
}

static int run_server(const struct options *o)
{
	struct epmd_endpoint at = {.port = o->port};
	char list[1024] = "";
	enum status st;

	if (o->addresses != NULL &&
	    snprintf(list, sizeof list, "%s", o->addresses) >= (int)sizeof list)
		return usage();
	if (!parse_addresses(list, &at))
		return 1;
	if (o->daemon && daemon(0, 0) != 0)
		return 1;
	st = epmd_daemon_run(&at);
	if (st == ST_OK)
		return 0;
	fprintf(stderr, "epmd: port %u: %s\n", o->port,
	        st == ST_EXISTS ? "in use by another epmd" : net_socket_listen_error(st));
	return 1;
}

int main(int argc, char **argv)
{
	struct options o;

	if (!options_parse(&o, argc, argv))
		return usage();
	return o.request != 0 ? run_client(&o) : run_server(&o);
}
