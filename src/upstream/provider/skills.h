/* Provider that serves skills from a directory. See github.com/modelcontextprotocol/ext-skills and
 * agentskills.io/specification.
 *
 * Each subdirectory that contains a SKILL.md is a skill, at any depth. Files are read once at
 * startup, so that their contents always match the advertised digests. */
#ifndef UPSTREAM_PROVIDER_SKILLS_H
#define UPSTREAM_PROVIDER_SKILLS_H

#include "lib/base/status.h"
#include "mcp/catalog.h"

struct skills;

/* Limits on the contents of the skills directory, and the size of an error message buffer. */
enum {
	SKILL_FILES_MAX = 512,       /* files per skill, as the specification requires */
	SKILL_BYTES_MAX = 16 << 20,  /* bytes per skill, as the specification requires */
	SKILLS_FILE_MAX = 8 << 20,   /* bytes per file, so that a response fits in a message */
	SKILLS_BYTES_MAX = 64 << 20, /* total size of all files, which stay in memory */
	SKILLS_ERROR_MAX = 1024,
};

/* Load the skills under dir and add them and their files to the catalog, which borrows them from
 * *ret. On failure, returns ST_INVALID, ST_NOT_FOUND, ST_IO, ST_LIMIT or ST_NOMEM, and error names
 * the file and the cause. */
CHECKED enum status skills_open(const char *dir, struct catalog *catalog, struct skills **ret,
                                char error[SKILLS_ERROR_MAX]);
/* Free the skills provider and the files it has loaded. Accepts NULL. */
void skills_free(struct skills *s);

#endif
