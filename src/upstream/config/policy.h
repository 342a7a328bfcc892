/* The "policy" of an entry: the engine that decides on its calls (doc/guides/policy-hook.md). */
#ifndef UPSTREAM_CONFIG_POLICY_H
#define UPSTREAM_CONFIG_POLICY_H

#include <stdint.h>

#include "lib/base/error_list.h"

struct upstream_config;

/* How to reach an upstream's policy engine. It owns its strings. */
struct upstream_policy {
	char *url;           /* of the AuthZEN evaluation endpoint */
	char *headers;       /* one "Name: value\n" line for each; may be empty */
	int64_t timeout_ms;  /* for one evaluation */
	bool checks_results; /* the engine is asked again, with the result */
};

/* Set config->policy if the entry has a "policy", substituting variables. Errors are added as
 * config/findings.h describes. */
void upstream_read_policy_config(struct upstream_config *config, struct error_list *errors);

#endif
