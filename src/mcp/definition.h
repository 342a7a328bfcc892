/* Validation and repair of the definitions in list results: tools, resources, resource templates
 * and prompts (MCP specification, "Schema Reference").
 *
 * The official clients reject a whole list if one definition is invalid, so one upstream could hide
 * the tools of all others. */
#ifndef MCP_DEFINITION_H
#define MCP_DEFINITION_H

#include "lib/base/json.h"

/* Return the member that identifies a definition, such as "name" or "uri", borrowed from it.
 * Returns NULL unless it is a nonempty string without a NUL. definition may be NULL or of any type.
 */
const char *definition_name(const json_t *definition, const char *key);

/* Check the optional members of a definition. Returns a static message about the first one that is
 * invalid in every protocol version, or NULL if there is none. */
const char *definition_check(json_t *definition);

/* Remove the optional members that definition_check() rejects, in place. Returns the message for
 * the first of them, or NULL if nothing was removed. */
const char *definition_repair(json_t *definition);

/* Give a tool an inputSchema that clients accept, in place, unless it has one of a type other than
 * "object". Returns a static description of the defect, or NULL if nothing was changed. */
const char *definition_repair_input_schema(json_t *tool);

/* Adapt a tool to clients of MCP 2025-11-25 and earlier, which accept fewer schemas. Boolean
 * property schemas are replaced with equivalent objects. An outputSchema is removed if it does not
 * have the type "object". Otherwise, it loses only the keywords that might not compile in Ajv, the
 * validator of the TypeScript SDK.
 *
 * Returns a new reference, which is to tool itself if nothing differs. */
json_t *definition_for_session_clients(json_t *tool);

#endif
