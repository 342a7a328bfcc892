/* Finds out whether users could connect their accounts at an upstream, without a running node. */
#ifndef UPSTREAM_LOGIN_CHECK_H
#define UPSTREAM_LOGIN_CHECK_H

struct http_guard;
struct upstream_file;

/* For each HTTP upstream of the file that asks for a login, discover its authorization server as a
 * node would. The upstreams are asked concurrently, and failures are added to the file's warnings
 * in its order. guard applies to the URLs in their metadata. Blocks on the network. */
void upstream_check_logins(struct upstream_file *file, const struct http_guard *guard);

#endif
