/* The node's TLS certificates: loads them, reloads them on a worker thread when their files change,
 * and raises alarms if that fails or they are about to expire. It also watches the expiry of
 * public_cert_file, which the node does not use itself. */
#ifndef NODE_WATCH_TLS_WATCH_H
#define NODE_WATCH_TLS_WATCH_H

#include "lib/net/tls.h"

struct node;
struct node_config;

/* The ports that can use TLS, each with its own certificate. The public one is the load
 * balancer's. */
enum tls_port { TLS_PORT_HTTP, TLS_PORT_DIST, TLS_PORT_PUBLIC, TLS_PORT_COUNT };

enum { TLS_ALARM_DETAIL_MAX = TLS_ERROR_MAX + 200 };

/* The certificate of one port. */
struct tls_watch_port {
	struct tls_context *context; /* NULL if the port is public or does not use TLS */
	struct tls_chain chain;      /* empty if the certificate is not known */
	enum status result;          /* of the latest reload, as from tls_context_reload() */
	char error[TLS_ERROR_MAX];
	unsigned failures;                       /* consecutive failed reloads */
	char reload_alarm[TLS_ALARM_DETAIL_MAX]; /* the end of the active alarm's text, or "" */
	char expiry_alarm[TLS_ALARM_DETAIL_MAX]; /* likewise */
};

/* The certificates of all ports. */
struct tls_watch {
	struct tls_watch_port ports[TLS_PORT_COUNT];
	struct tls_chain public_chain; /* as last read */
	bool reloading; /* a worker thread owns that, and each port's result and error */
};

/* Load the node's own certificates. Logs the error and returns false if one is unusable. */
bool tls_watch_open(struct node *n);
/* Start a check of the files and expiry dates. Call it about once per second, on the node's loop.
 */
void tls_watch_check(struct node *n);
/* Return the Unix time in seconds at which the port's certificate or one of its issuers expires, or
 * NAN if it has no known certificate. */
double tls_watch_expiry(const struct node *n, enum tls_port port);
/* Free the certificates after the node's loop has ended. */
void tls_watch_close(struct node *n);

/* Return the host in the node's name, which peers expect in its certificate. It points into c. */
const char *tls_watch_peer_host(const struct node_config *c);

#endif
