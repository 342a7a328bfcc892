#include "replication/consensus/snapshot_record.h"

#include <assert.h>
#include <string.h>

static enum status copy_contents(const struct raft_snapshot *from, struct raft_snapshot *to)
{
	to->index = from->index;
	to->term = from->term;
	to->configuration_index = from->configuration_index;
	raft_configuration_init(&to->configuration);
	for (unsigned i = 0; i < from->configuration.n; i++) {
		const struct raft_server *server = &from->configuration.servers[i];

		if (raft_configuration_add(&to->configuration, server->id, server->address,
		                           server->role) != 0)
			return ST_NOMEM;
	}
	to->bufs = raft_malloc(sizeof *to->bufs);
	if (to->bufs == NULL)
		return ST_NOMEM;
	to->bufs[0].base = raft_malloc(from->bufs[0].len);
	if (to->bufs[0].base == NULL)
		return ST_NOMEM;
	memcpy(to->bufs[0].base, from->bufs[0].base, from->bufs[0].len);
	to->bufs[0].len = from->bufs[0].len;
	to->n_bufs = 1;
	return ST_OK;
}

enum status snapshot_record_copy(const struct raft_snapshot *from, struct raft_snapshot **to)
{
	struct raft_snapshot *copy = raft_calloc(1, sizeof *copy);

	assert(from->n_bufs == 1);
	if (copy == NULL || copy_contents(from, copy) != ST_OK) {
		snapshot_record_free(copy);
		return ST_NOMEM;
	}
	snapshot_record_free(*to);
	*to = copy;
	return ST_OK;
}

void snapshot_record_free(struct raft_snapshot *record)
{
	if (record == NULL)
		return;
	raft_configuration_close(&record->configuration);
	for (unsigned i = 0; i < record->n_bufs; i++)
		raft_free(record->bufs[i].base);
	raft_free(record->bufs);
	raft_free(record);
}
