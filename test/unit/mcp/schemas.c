/* Differential test of the JSON Schema validator. It reads the cases that schemas.mjs prints and
 * reports every result that differs from ajv's. */
#include <stdio.h>
#include <stdlib.h>

#include "mcp/schema.h"

int main(void)
{
	char reason[SCHEMA_REASON_MAX];
	unsigned mismatches = 0;
	unsigned pairs = 0;
	char *line = NULL;
	size_t cap = 0;

	while (getline(&line, &cap, stdin) > 0) {
		json_t *pair = json_loads(line, 0, NULL);
		struct schema *s = NULL;
		bool valid = false;

		pairs++;
		if (schema_new(json_object_get(pair, "schema"), &s, reason) == ST_OK)
			valid = schema_validate(s, json_object_get(pair, "value"), reason);
		if (s == NULL || valid != json_is_true(json_object_get(pair, "valid"))) {
			mismatches++;
			(void)printf("# erlmcp: %s %s\n# %s",
			             valid ? "valid" : "not valid:", reason, line);
		}
		schema_free(s);
		json_decref(pair);
	}
	free(line);
	(void)printf("%sok 1 - %u schemas and values: results match ajv\n1..1\n",
	             pairs > 0 && mismatches == 0 ? "" : "not ", pairs);
	return pairs > 0 && mismatches == 0 ? 0 : 1;
}
