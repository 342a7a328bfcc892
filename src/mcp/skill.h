/* The entries of skills, and a parser for the YAML frontmatter between the two "---" lines at the
 * start of a SKILL.md (agentskills.io/specification). Clients compare it field by field with the
 * listed entry ("Frontmatter Verification", github.com/modelcontextprotocol/ext-skills). */
#ifndef MCP_SKILL_H
#define MCP_SKILL_H

#include <stdbool.h>

#include <jansson.h>

#include "lib/base/cursor.h"

/* The end of a skill's URI. What precedes it is the skill's directory. */
#define SKILL_URI_SUFFIX "/SKILL.md"

/* Limits on the YAML frontmatter of a SKILL.md file. */
enum {
	SKILL_NAME_MAX = 64,           /* characters (Agent Skills specification) */
	SKILL_DESCRIPTION_MAX = 1024,  /* characters (Agent Skills specification) */
	SKILL_COMPATIBILITY_MAX = 500, /* characters (Agent Skills specification) */
	SKILL_DEPTH_MAX = 16,          /* YAML nesting limit */
	SKILL_VALUES_MAX = 1000,       /* bounds the expansion of YAML aliases */
	SKILL_REASON_MAX = 256,        /* size of an error message buffer, including the NUL */
};

/* Parse and validate the YAML frontmatter in the contents of a SKILL.md file. Returns a new JSON
 * object with a valid name and description, or NULL with an error message in reason. */
json_t *skill_parse_frontmatter(struct bytes_view file, char reason[SKILL_REASON_MAX]);

/* Return why an entry of a skills/list result is invalid, as a static string, or NULL if it is
 * valid. */
const char *skill_check_entry(const json_t *entry);

/* Return a new object with the members of a skill's entry that hold URIs, "uri" and "resources",
 * in which each URI has the prefix. Returns NULL if out of memory. */
json_t *skill_prefixed_uris(const json_t *entry, const char *prefix);

/* Return whether a server's capabilities include the skills extension. Accepts NULL. */
bool skill_extension_is_declared(const json_t *capabilities);

#endif
