/* Fuzz the summary of an upstream's standard error, and the advice that is derived from it. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/advice.h"
#include "upstream/diagnostics/crash_summary.h"

#include "lines.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LINES_MAX = 64, TEXT_MAX = 200 };

static void check_advice(struct bytes_view output)
{
	char name[] = "server";
	static struct upstream_set set;
	struct upstream_file file = {.set = &set};
	json_auto_t *entry = json_object();
	const struct upstream_config config = {
	    .name = name, .file = &file, .argv = {name}, .entry = entry};
	const struct advice_evidence evidence = {
	    .config = &config, .text = (const char *)output.at, .len = output.len};
	char advice[TEXT_MAX];

	if (advice_find(&evidence, advice, sizeof advice))
		assert(strlen(advice) > 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct bytes_view input = {data, size};
	char *owned[LINES_MAX];
	const char *lines[LINES_MAX] = {NULL};
	char summary[TEXT_MAX];
	size_t n = 0;
	size_t first;

	check_advice(input);
	while (input.len > 0 && n < LINES_MAX) {
		char *line = next_string(&input);

		if (line[strspn(line, " \t\r")] == '\0') {
			free(line);
			continue;
		}
		owned[n] = line;
		lines[n++] = line;
	}
	first = crash_summarize(lines, n, summary, sizeof summary);
	assert(n == 0 || first < n);
	assert(strlen(summary) < sizeof summary);
	while (n > 0)
		free(owned[--n]);
	return 0;
}
