/* Makes servers on Node.js use the node's proxy, as servers in other languages do by default. */
#ifndef UPSTREAM_CONFIG_NODEJS_PROXY_H
#define UPSTREAM_CONFIG_NODEJS_PROXY_H

#include "lib/base/json.h"

/* If the node has a proxy, add NODE_USE_ENV_PROXY to env, an object with all variables of a
 * process, and exempt the local host. Does nothing if env has that variable already. */
void nodejs_proxy_enable(json_t *env);

#endif
