/* Optional session parts, which are allocated on first use and freed when empty. */
#include <stdlib.h>

#include "replication/store/internal.h"
#include "replication/store/stream.h"

void *session_part(const struct session *session, enum part_kind kind)
{
	return session->parts == NULL ? NULL : session->parts[kind];
}

static enum status part_new(enum part_kind kind, void **ret)
{
	struct streams *streams;
	enum status st = ST_INVALID;

	if (kind == PART_STREAMS && (st = streams_new(&streams)) == ST_OK)
		*ret = streams;
	return st;
}

enum status session_ensure_part(struct session *session, enum part_kind kind)
{
	if (session->parts == NULL) {
		session->parts = calloc(PART_KINDS, sizeof(void *));
		if (session->parts == NULL)
			return ST_NOMEM;
	}
	if (session->parts[kind] != NULL)
		return ST_OK;
	return part_new(kind, &session->parts[kind]);
}

void session_free_empty_parts(struct session *session)
{
	bool any = false;
	unsigned i;

	for (i = 0; session->parts != NULL && i < PART_KINDS; i++) {
		if (session->parts[i] == NULL)
			continue;
		if (part_ops_of(i)->bytes(session->parts[i]) > 0) {
			any = true;
			continue;
		}
		part_ops_of(i)->free(session->parts[i]);
		session->parts[i] = NULL;
	}
	if (any)
		return;
	free(session->parts);
	session->parts = NULL;
}
