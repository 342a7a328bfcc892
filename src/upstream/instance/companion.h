/* The second process of a "shared" stdio upstream, which serves its 2026-07-28 clients.
 *
 * The official SDKs serve both generations on stdio, but fix the generation of a process with its
 * first request. Such a server looks like an older one, short of opening another process
 * with server/discover. That is done once, when the first 2026-07-28 client arrives. If it works,
 * the catalog records "companion": true. Other states never have a companion. */
#ifndef UPSTREAM_INSTANCE_COMPANION_H
#define UPSTREAM_INSTANCE_COMPANION_H

#include "lib/base/json.h"

struct instance;
struct upstream;

/* Record what the handshake of any instance shows about the upstream's generations. `result` is
 * the borrowed value of CLIENT_EV_READY. */
void companion_on_ready(struct instance *inst, const json_t *result);
/* Record that the upstream has no companion, because one could not start. */
void companion_on_failed_start(struct upstream *up);
/* Return whether a companion should be started now, to find out if it works. */
bool companion_is_due(const struct upstream *up);
/* Return whether the calls of 2026-07-28 clients go to the companion. */
bool companion_serves_calls(const struct upstream *up);

#endif
