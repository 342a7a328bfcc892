#include "mcp/client/memory.h"

#include <string.h>

#include "mcp/client/internal.h"
#include "mcp/footprint.h"

/* The params of a call are its client's, and count against the budget for requests. Those of a list
 * hold the server's cursor, and input responses have the server's keys. */
static size_t request_kept_bytes(const struct request *r)
{
	/* It can outlast its call, and an HTTP transport has a copy of the task's ID. */
	if (r->kind == REQUEST_TASK)
		return sizeof *r + footprint_of(r->params) + footprint_of(r->capabilities) +
		       footprint_of(r->state) + (r->headers == NULL ? 0 : strlen(r->headers)) +
		       CLIENT_TASK_ID_MAX;
	return (r->kind == REQUEST_LIST ? footprint_of(r->params) : 0) +
	       (r->input_rounds > 0 ? footprint_of(r->input_responses) : 0) +
	       footprint_of(r->state) + footprint_of(r->task.id) +
	       footprint_of(r->task.status_message) + footprint_of(r->task.inputs) +
	       footprint_of(r->task.responses);
}

size_t mcp_client_kept_bytes(const struct mcp_client *c)
{
	size_t bytes = footprint_of(c->initialize_result) + footprint_of(c->discovery);

	for (size_t i = 0; i < CATALOG_KINDS; i++)
		bytes += mcp_list_kept_bytes(&c->lists[MCP_GENERATION_SESSION][i]) +
		         mcp_list_kept_bytes(&c->lists[MCP_GENERATION_SESSIONLESS][i]);
	for (size_t i = 0; i < c->input_slots; i++) {
		const struct client_input_request *input = &c->input_requests[i];

		bytes += footprint_of(input->id) + (input->name == NULL ? 0 : strlen(input->name));
	}
	QUEUE_EACH (const struct request, request, &c->requests, link)
		bytes += request_kept_bytes(request);
	return bytes;
}

size_t mcp_client_shed_lists(struct mcp_client *c)
{
	size_t bytes = 0;

	for (size_t i = 0; i < CATALOG_KINDS; i++)
		bytes += mcp_list_shed(&c->lists[MCP_GENERATION_SESSION][i]) +
		         mcp_list_shed(&c->lists[MCP_GENERATION_SESSIONLESS][i]);
	return bytes;
}

enum mcp_request_waiter mcp_client_request_waiter(struct mcp_client *c, uint64_t id)
{
	const struct request *r = client_find_request_by_id(c, id);

	if (r == NULL)
		return MCP_WAITER_NONE;
	return r->kind == REQUEST_CALL ? MCP_WAITER_CALL : MCP_WAITER_CLIENT;
}
