/* Skills from a folder: github.com/modelcontextprotocol/ext-skills, agentskills.io/specification.
 *
 * Each folder with a SKILL.md is one, at any depth. Its files are read once, at the start, so that
 * what clients read is what they were told the digest of. */
#ifndef PROVIDER_SKILLS_H
#define PROVIDER_SKILLS_H

#include "base/status.h"
#include "mcp/catalog.h"

struct skills;

enum {
	SKILL_FILES_MAX = 512,       /* of one skill; these two by the specification */
	SKILL_BYTES_MAX = 16 << 20,  /* of one skill */
	SKILLS_FILE_MAX = 8 << 20,   /* bytes of one file: its answer fits into a message */
	SKILLS_BYTES_MAX = 64 << 20, /* of all: they stay in memory */
	SKILLS_WHY_MAX = 1024,
};

/* Read the folder and add its skills and their files to the catalog, which borrows them.
 * ST_INVALID, ST_NOT_FOUND, ST_LIMIT, ST_NOMEM: why names the file and the rule. */
CHECKED enum status skills_open(const char *folder, struct catalog *into, struct skills **ret,
                                char why[SKILLS_WHY_MAX]);
/* Works on NULL. */
void skills_free(struct skills *s);

#endif
