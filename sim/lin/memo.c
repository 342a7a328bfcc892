#include "lin/memo.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "lin/limits.h"

enum { INITIAL_SLOTS = 256 };

void memo_init(struct memo *m, size_t words)
{
	assert(words > 0);
	memset(m, 0, sizeof *m);
	m->words = words;
	m->records_max = LIN_MEMO_BYTES_MAX / (words * sizeof(uint64_t));
	if (m->records_max > UINT32_MAX - 1)
		m->records_max = UINT32_MAX - 1;
}

void memo_close(struct memo *m)
{
	free(m->records);
	free(m->slots);
	memset(m, 0, sizeof *m);
}

static size_t hash_record(const uint64_t *record, size_t words)
{
	uint64_t hash = words;

	for (size_t i = 0; i < words; i++) {
		hash = (hash ^ record[i]) * 0x9e3779b97f4a7c15U;
		hash ^= hash >> 32;
	}
	return (size_t)hash;
}

/* Return the slot that holds `record`, or the empty slot where it would be inserted. */
static size_t find_slot(const struct memo *m, const uint64_t *record)
{
	size_t slot = hash_record(record, m->words) & (m->n_slots - 1);

	while (m->slots[slot] != 0 && memcmp(&m->records[(m->slots[slot] - 1) * m->words], record,
	                                     m->words * sizeof *record) != 0)
		slot = (slot + 1) & (m->n_slots - 1);
	return slot;
}

static enum status memo_grow(struct memo *m)
{
	size_t n_slots = m->n_slots == 0 ? INITIAL_SLOTS : 2 * m->n_slots;
	uint64_t *records = realloc(m->records, n_slots / 2 * m->words * sizeof *records);
	uint32_t *slots;

	if (records == NULL)
		return ST_NOMEM;
	m->records = records;
	slots = calloc(n_slots, sizeof *slots);
	if (slots == NULL)
		return ST_NOMEM;
	free(m->slots);
	m->slots = slots;
	m->n_slots = n_slots;
	m->cap = n_slots / 2;
	for (size_t i = 0; i < m->n; i++)
		m->slots[find_slot(m, &m->records[i * m->words])] = (uint32_t)i + 1;
	return ST_OK;
}

enum status memo_add(struct memo *m, const uint64_t *record, bool *ret_added)
{
	size_t slot;

	if (m->n == m->cap) {
		enum status st = m->n >= m->records_max ? ST_LIMIT : memo_grow(m);

		if (st != ST_OK)
			return st;
	}
	slot = find_slot(m, record);
	*ret_added = m->slots[slot] == 0;
	if (*ret_added) {
		memcpy(&m->records[m->n * m->words], record, m->words * sizeof *record);
		m->slots[slot] = (uint32_t)++m->n;
	}
	return ST_OK;
}
