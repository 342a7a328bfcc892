#include "replication/table/list.h"

#include <stdio.h>

#include "lib/base/array.h"
#include "replication/store/store.h"

#define TABLE_DEFINITION(id, rows, bytes) \
	const struct table id##_table = {.name = #id, .rows_max = (rows), .bytes_max = (bytes)};
TABLE_MAP(TABLE_DEFINITION)

size_t table_bytes_max(const struct table *table, uint32_t state_version)
{
	static const struct {
		const struct table *table;
		size_t bytes_max;
	} smaller[] = {
	    {&logins_table, 20 << 20}, {&grants_table, 32 << 20}, {&revocations_table, 6 << 20}};

	for (size_t i = 0; i < ARRAY_LEN(smaller); i++) {
		if (table == smaller[i].table && state_version < STATE_VERSION_0_11)
			return smaller[i].bytes_max;
	}
	return table->bytes_max;
}

const char *table_describe_full(const struct table *table, uint32_t state_version,
                                char ret[TABLE_FULL_SIZE])
{
	const size_t bytes_max = table_bytes_max(table, state_version);

	(void)snprintf(ret, TABLE_FULL_SIZE,
	               "the table %s has reached its limit of %zu rows or %g MiB%s", table->name,
	               table->rows_max, (double)bytes_max / (1 << 20),
	               bytes_max < table->bytes_max ? ", which rises with state version 4" : "");
	return ret;
}
