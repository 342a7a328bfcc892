/* The names by which clients know a node's upstreams and their entries. Audit records have the
 * upstreams' own names instead, so the commands that search them need the mapping. */
#ifndef NODE_FEATURE_AUDIT_CATALOG_NAMES_H
#define NODE_FEATURE_AUDIT_CATALOG_NAMES_H

struct frontend_request;

/* Handle TO_FRONTEND_LIST_NAMES, which has no payload. The reply is a JSON object with two arrays:
 *
 *   upstreams  {"name", "prefix"} for each upstream
 *   entries    {"upstream", "name", "client_name"} for each tool, prompt and resource of /mcp and
 *              of each tool set; the node's own entries have no upstream */
void catalog_names_on_request(struct frontend_request *request);

#endif
