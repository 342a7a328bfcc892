/* Fuzz the vm.args parser, and the values of the per-principal limits. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "config/config_internal.h"
#include "config/vmargs.h"
#include "lib/base/arena.h"
#include "node/feature/list.h"

enum { MEMORY_MAX = 8 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Check that each per-principal limit either rejects text with a reason or stays in its range. */
static void fuzz_limits(const char *text)
{
	static struct node_config values;

	for (const struct config_key *key = config_keys; key < config_keys + config_n_keys; key++) {
		const void *field = (const char *)&values + key->offset;
		char reason[256] = "";
		int64_t value;

		if (strstr(key->name, "principal_") == NULL)
			continue;
		if (config_parse(key, text, &values, reason, sizeof reason) != ST_OK) {
			assert(reason[0] != '\0');
			continue;
		}
		value =
		    key->type == CONFIG_SIZE ? *(const int64_t *)field : *(const uint32_t *)field;
		assert(value >= key->min && value <= key->max);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct vmargs_error fault = {0};
	struct vmargs args;
	struct arena a;

	if (feature_at(0) == NULL)
		feature_register(&limits_feature);
	arena_init(&a, MEMORY_MAX);
	if (vmargs_parse(&a, (const char *)data, size, &args, &fault) == ST_OK) {
		for (size_t i = 0; i < args.n;) {
			size_t next = vmargs_next_flag(&args, i);

			assert(next > i && next <= args.n);
			fuzz_limits(args.words[next - 1].text);
			i = next;
		}
	} else {
		assert(fault.message != NULL);
	}
	arena_close(&a);
	return 0;
}
