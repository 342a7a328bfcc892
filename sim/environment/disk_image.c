#include "sim/environment/disk_image.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
	METADATA_FILES = 2,    /* written alternately */
	SEGMENT_ENTRIES = 100, /* small, so that runs cover both open and closed segments */
};

void *disk_image_dup_bytes(const void *bytes, size_t len)
{
	void *copy = raft_malloc(len > 0 ? len : 1);

	assert(copy != NULL);
	if (len > 0)
		memcpy(copy, bytes, len);
	return copy;
}

static void conf_copy(const struct raft_configuration *from, struct raft_configuration *to)
{
	raft_configuration_init(to);
	for (unsigned i = 0; i < from->n; i++) {
		int rv = raft_configuration_add(to, from->servers[i].id, from->servers[i].address,
		                                from->servers[i].role);

		assert(rv == 0);
		(void)rv;
	}
}

void disk_image_copy_snapshot(const struct raft_snapshot *from, struct raft_snapshot *to)
{
	assert(from->n_bufs == 1);
	*to = *from;
	conf_copy(&from->configuration, &to->configuration);
	to->bufs = raft_malloc(sizeof *to->bufs);
	assert(to->bufs != NULL);
	to->bufs[0].len = from->bufs[0].len;
	to->bufs[0].base = disk_image_dup_bytes(from->bufs[0].base, from->bufs[0].len);
}

void disk_image_truncate(struct disk_image *m, raft_index index)
{
	while (m->n > 0 && m->start + m->n - 1 >= index)
		free(m->entries[--m->n].bytes);
	if (m->open_from > m->start + m->n)
		m->open_from = m->start + m->n;
}

void disk_image_drop_snapshot(struct disk_image *m)
{
	if (!m->has_snapshot)
		return;
	raft_configuration_close(&m->snapshot.configuration);
	raft_free(m->snapshot.bufs[0].base);
	raft_free(m->snapshot.bufs);
	m->has_snapshot = false;
}

void disk_image_clear(struct disk_image *m)
{
	disk_image_truncate(m, 0);
	free(m->entries);
	disk_image_drop_snapshot(m);
	memset(m, 0, sizeof *m);
	m->start = 1;
	m->open_from = 1;
}

/* --- Corruption ------------------------------------------------------------------------------ */

/* Mark one log entry as corrupt, unless it belongs to the last write of an open segment. */
static const char *corrupt_entry(struct disk_image *m, uint64_t selector)
{
	struct disk_entry *e;

	if (m->n == 0)
		return NULL;
	e = &m->entries[selector % m->n];
	if (e->batch == m->entries[m->n - 1].batch && m->open_from < m->start + m->n)
		return NULL;
	e->corrupt = true;
	return m->start + selector % m->n < m->open_from ? "closed segment" : "open segment";
}

const char *disk_image_corrupt(struct disk_image *m, enum disk_part part, uint64_t selector)
{
	switch (part) {
	case DISK_IDENTITY:
		m->identity_corrupt = m->has_identity;
		return m->has_identity ? "identity" : NULL;
	case DISK_METADATA:
		m->meta_corrupt = m->term > 0 ? METADATA_FILES : 0;
		return m->term > 0 ? "metadata" : NULL;
	case DISK_SNAPSHOT:
		m->snapshot_corrupt = m->has_snapshot;
		return m->has_snapshot ? "snapshot" : NULL;
	default:
		return corrupt_entry(m, selector);
	}
}

/* Return the array position of the first corrupt entry, or m->n if there is none. */
static size_t first_corrupt_entry(const struct disk_image *m)
{
	size_t i = 0;

	while (i < m->n && !m->entries[i].corrupt)
		i++;
	return i;
}

bool disk_image_is_corrupt(const struct disk_image *m)
{
	return m->identity_corrupt || m->meta_corrupt > 0 || m->snapshot_corrupt ||
	       m->provable_loss || first_corrupt_entry(m) < m->n;
}

struct log_prefix disk_image_last_prefix(const struct disk_image *m)
{
	static const struct log_prefix empty;

	if (m->n > 0)
		return m->entries[m->n - 1].prefix;
	return m->has_snapshot && m->snapshot.index + 1 == m->start ? m->snapshot_prefix : empty;
}

bool disk_image_verify(const struct disk_image *m, char *errmsg, size_t len)
{
	const char *file = NULL;

	if (m->meta_corrupt > 0)
		file = "metadata1";
	else if (m->snapshot_corrupt)
		file = "snapshot";
	else if (m->has_gap)
		file = "open-1";
	else if (first_corrupt_entry(m) < m->n)
		file =
		    m->start + first_corrupt_entry(m) < m->open_from ? "closed segment" : "open-1";
	if (file != NULL)
		(void)snprintf(errmsg, len, "%s: checksum mismatch", file);
	return file == NULL;
}

void disk_image_append(struct disk_image *m, const struct disk_entry *entry)
{
	if (m->n == m->cap) {
		m->cap = m->cap == 0 ? 64 : 2 * m->cap;
		m->entries = realloc(m->entries, m->cap * sizeof *m->entries);
		assert(m->entries != NULL);
	}
	m->entries[m->n] = *entry;
	m->entries[m->n].bytes = malloc(entry->len > 0 ? entry->len : 1);
	assert(m->entries[m->n].bytes != NULL);
	memcpy(m->entries[m->n].bytes, entry->bytes, entry->len);
	m->n++;
	if (m->start + m->n > m->open_from + SEGMENT_ENTRIES)
		m->open_from = m->start + m->n;
}

void disk_image_copy(const struct disk_image *from, struct disk_image *to)
{
	disk_image_clear(to);
	*to = *from;
	to->entries = NULL;
	to->n = 0;
	to->cap = 0;
	for (size_t i = 0; i < from->n; i++)
		disk_image_append(to, &from->entries[i]);
	if (from->has_snapshot)
		disk_image_copy_snapshot(&from->snapshot, &to->snapshot);
}
