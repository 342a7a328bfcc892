/* Fuzz consistency check messages: decode the input and pass it to a check in progress. */
#include <stdlib.h>

#include "replication/replica/consistency.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct consistency_check *create_round(const struct consistency_message *m)
{
	static const char *const names[] = {"a@host", "b@host"};
	struct consistency_check *r = consistency_check_new(m->round);

	for (size_t i = 0; r != NULL && i < 2; i++) {
		r->index = m->index;
		consistency_check_add_node(r, names[i], true)->voter = true;
	}
	return r;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct consistency_message m;
	struct consistency_check *r;

	if (consistency_decode(data, size, &m) != ST_OK)
		return 0;
	r = create_round(&m);
	if (r == NULL)
		return 0;
	if (m.type == CONSISTENCY_MSG_REPORT &&
	    consistency_check_add_report(r, "b@host", &m) == ST_OK) {
		consistency_check_evaluate(r);
		if (r->majority || r->n_findings > CONSISTENCY_FINDINGS_MAX)
			abort(); /* one report from two voters is not a majority */
	}
	if (m.type == CONSISTENCY_MSG_OBJECTS &&
	    consistency_check_add_objects(r, "b@host", &m) == ST_OK)
		abort(); /* objects must be rejected before the report */
	consistency_check_free(r);
	return 0;
}
