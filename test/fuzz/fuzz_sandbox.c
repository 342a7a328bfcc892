/* Fuzz the parser of the sandbox launcher's policy. Each line of the input is one variable of the
 * launcher's environment. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "upstream/sandbox/network.h"
#include "upstream/sandbox/policy.h"

enum { VARIABLES_MAX = 256 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Check that the values of an item are those of its variables, in order and without omissions. */
static void check_values(const struct sandbox_policy *policy, enum sandbox_item item)
{
	const char prefix[] = {(char)item, '=', '\0'};
	size_t position = 0;
	const char *value;

	for (char *const *entry = policy->environment; *entry != NULL; entry++) {
		if (strncmp(*entry, prefix, 2) != 0)
			continue;
		value = sandbox_policy_next(policy, item, &position);
		assert(value == *entry + 2);
	}
	value = sandbox_policy_next(policy, item, &position);
	assert(value == NULL);
}

/* Check that every occurrence of an item spells the parsed number, apart from leading zeros. */
static void check_number(const struct sandbox_policy *policy, enum sandbox_item item,
                         uint64_t number)
{
	size_t position = 0;
	char expected[32];
	const char *text;

	(void)snprintf(expected, sizeof expected, "%" PRIu64, number);
	while ((text = sandbox_policy_next(policy, item, &position)) != NULL) {
		while (text[0] == '0' && text[1] != '\0')
			text++;
		assert(strcmp(text, expected) == 0);
	}
}

static void check_id(const char *id)
{
	assert(id == NULL || (id[0] != '\0' && strchr(id, '/') == NULL && strcmp(id, ".") != 0 &&
	                      strcmp(id, "..") != 0));
}

static void check_policy(const struct sandbox_policy *policy)
{
	static const enum sandbox_item repeatable[] = {SANDBOX_READ, SANDBOX_WRITE, SANDBOX_PROTECT,
	                                               SANDBOX_HIDE, SANDBOX_VARIABLE};
	static struct network_policy network;
	size_t position = 0;
	const char *rule;

	network = (struct network_policy){0};
	while ((rule = sandbox_policy_next(policy, SANDBOX_NETWORK, &position)) != NULL) {
		(void)network_policy_add_rule(&network, rule);
		network_policy_add_url(&network, rule);
	}
	assert(policy->abi >= 1 && policy->cluster_fd >= 0 && policy->homes != NULL);
	check_number(policy, SANDBOX_ABI, policy->abi);
	check_number(policy, SANDBOX_CLUSTER, (uint64_t)policy->cluster_fd);
	check_number(policy, SANDBOX_MEMORY, policy->memory_max);
	check_id(policy->home_id);
	for (size_t i = 0; i < sizeof repeatable / sizeof repeatable[0]; i++)
		check_values(policy, repeatable[i]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *environment[VARIABLES_MAX + 1] = {NULL};
	struct sandbox_policy policy;
	size_t n = 0;

	/* Separate allocations let AddressSanitizer detect a read beyond any variable. */
	for (size_t start = 0; start < size && n < VARIABLES_MAX; n++) {
		const uint8_t *end = memchr(data + start, '\n', size - start);
		const size_t len = end == NULL ? size - start : (size_t)(end - data) - start;

		environment[n] = strndup((const char *)data + start, len);
		start += len + 1;
	}
	if (sandbox_policy_parse(environment, &policy) == NULL)
		check_policy(&policy);
	while (n > 0)
		free(environment[--n]);
	return 0;
}
