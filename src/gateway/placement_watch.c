/* Routes resource subscription changes to the node that owns the upstream instance. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/internal.h"
#include "store/limits.h"
#include "upstream/upstream.h"

struct watching {
	struct placing placing;
	struct mcp *mcp;
	struct placement_of of;
	bool wanted;
	char uri[SESSION_KEY_MAX];
};

static void on_watched(struct placing *p, uint64_t process, enum status why)
{
	struct watching *w = CONTAINER_OF(p, struct watching, placing);
	struct forward f = {.type = w->wanted ? FORWARD_WATCH : FORWARD_UNWATCH, .to = process};

	(void)why; /* on failure, the next call restores the subscription from the session */
	f.text = (struct bytes_view){(const uint8_t *)w->uri, strlen(w->uri)};
	if (process == w->mcp->process && process != 0)
		servers_watch(w->mcp->config.servers, &w->of.owner, w->uri, w->wanted);
	else if (process != 0)
		placement_tell(w->mcp, &w->of, &f);
	free(w);
}

void placement_watch(struct mcp *m, const struct mcp_session *s, uint64_t principal,
                     const char *uri, bool wanted)
{
	const struct offer *offer = mcp_resource(m, uri);
	struct call_owner owner;
	struct watching *w;

	if (m->config.servers == NULL || offer == NULL)
		return;
	owner = mcp_owner(offer->provider, s, principal);
	if (offer->provider->memory == NULL) {
		servers_watch(m->config.servers, &owner, uri, wanted);
		return;
	}
	w = calloc(1, sizeof *w);
	if (w == NULL)
		return;
	w->placing.told = on_watched;
	w->mcp = m;
	w->of = (struct placement_of){offer->provider, *s, owner};
	w->wanted = wanted;
	(void)snprintf(w->uri, sizeof w->uri, "%s", uri);
	placement_find(m, &w->of, 0, &w->placing);
}
