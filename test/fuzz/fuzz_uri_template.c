/* Fuzz the matching of URI templates. The input is a template, a newline and a URI. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "mcp/uri_template.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BUDGET = 1 << 16 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	char *pattern = next_string(&input);
	size_t budget = BUDGET;
	const bool matches =
	    uri_template_match(pattern, (const char *)input.at, input.len, &budget);

	assert(budget <= BUDGET);
	if (matches && strchr(pattern, '{') == NULL)
		assert(strlen(pattern) == input.len);
	free(pattern);
	return 0;
}
