#include "replication/table/list.h"

#define TABLE_DEFINITION(id, rows, bytes) \
	const struct table id##_table = {.name = #id, .rows_max = (rows), .bytes_max = (bytes)};
TABLE_MAP(TABLE_DEFINITION)
