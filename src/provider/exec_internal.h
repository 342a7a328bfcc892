/* What the two halves of exec_config.h share:
 *
 *   exec_config.c          the file that names them
 *   exec.c       one at work */
#ifndef PROVIDER_EXEC_INTERNAL_H
#define PROVIDER_EXEC_INTERNAL_H

#include "provider/exec_config.h"
#include "provider/provider.h"

enum { WORDS_MAX = 64 }; /* of a command; variables of its environment */

/* One entry of the file. Texts are those of its JSON. */
struct program {
	struct program *next;
	char *argv[WORDS_MAX + 1]; /* with {{name}} for an argument */
	char *env[WORDS_MAX + 1];  /* owned */
	const char *text;          /* instead of a command */
	const char *dir;           /* where it works; NULL: where the node does */
	int64_t time_ms;
	uint64_t memory;
	bool asks;
};

struct programs {
	struct provider provider; /* first: program_begin() and program_cancel() */
	struct uv_loop_s *loop;
	json_t *files;            /* with the texts of all entries; owned */
	char *dir;                /* of the file that was read; owned */
	const char *instructions; /* in it; or NULL */
	struct program *programs; /* owned */
};

void program_begin(struct provider *provider, struct call *c);
void program_cancel(struct provider *provider, struct call *c);

#endif
