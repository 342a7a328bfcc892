/* Fuzz the parser for what-if partition descriptions. Rejected input must produce an error
 * message. */
#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "cluster/whatif.h"

enum { SPEC_MAX = 4096, NODES = 4 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct whatif_input q = {.n = NODES};
	struct whatif_faults partition;
	char text[SPEC_MAX];
	char reason[WHATIF_TEXT_MAX] = "";

	if (size >= sizeof text)
		return 0;
	memcpy(text, data, size);
	text[size] = '\0';
	for (size_t i = 0; i < NODES; i++)
		(void)snprintf(q.members[i].name, sizeof q.members[i].name, "erlmcp@host-%zu.lan",
		               i);
	if (whatif_parse(&q, text, &partition, reason) != ST_OK)
		assert(reason[0] != '\0');
	else
		for (size_t i = 0; i < NODES; i++)
			assert(!partition.blocked[i][i]);
	return 0;
}
