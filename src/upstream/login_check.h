/* Finds out whether users could connect their accounts at an upstream, without a running node. */
#ifndef UPSTREAM_LOGIN_CHECK_H
#define UPSTREAM_LOGIN_CHECK_H

struct http_guard;
struct upstream_config;

/* If the HTTP upstream asks for a login, discover its authorization server as a node would, and log
 * a warning if that fails. guard applies to the URLs in its metadata. Blocks on the network. */
void upstream_check_login(const struct upstream_config *config, const struct http_guard *guard);

#endif
