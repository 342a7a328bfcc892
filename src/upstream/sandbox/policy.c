#include "upstream/sandbox/policy.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

char *sandbox_policy_next(const struct sandbox_policy *policy, enum sandbox_item item,
                          size_t *position)
{
	while (policy->environment[*position] != NULL) {
		char *entry = policy->environment[(*position)++];

		if (entry[0] == (char)item && entry[1] == '=')
			return entry + 2;
	}
	return NULL;
}

/* Store the value of an item in *ret, or NULL if it is absent. Returns false if it is repeated. */
static bool find_text(const struct sandbox_policy *policy, enum sandbox_item item, const char **ret)
{
	size_t position = 0;

	*ret = sandbox_policy_next(policy, item, &position);
	return sandbox_policy_next(policy, item, &position) == NULL;
}

/* A lenient conversion would turn a malformed limit into no limit. */
static bool find_number(const struct sandbox_policy *policy, enum sandbox_item item, uint64_t max,
                        uint64_t *ret)
{
	const char *text;

	*ret = 0;
	if (!find_text(policy, item, &text))
		return false;
	if (text == NULL)
		return true;
	if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0')
		return false;
	errno = 0;
	*ret = strtoull(text, NULL, 10);
	return errno == 0 && *ret <= max;
}

/* The launcher grants access to the entry that an ID names, so it must stay in SANDBOX_HOMES. */
static bool find_id(const struct sandbox_policy *policy, enum sandbox_item item, const char **ret)
{
	return find_text(policy, item, ret) &&
	       (*ret == NULL || ((*ret)[strspn(*ret, ".")] != '\0' && strchr(*ret, '/') == NULL));
}

const char *sandbox_policy_parse(char *const *environment, struct sandbox_policy *ret)
{
	uint64_t cluster_fd;
	uint64_t abi;

	*ret = (struct sandbox_policy){.environment = environment};
	if (!find_number(ret, SANDBOX_ABI, UINT_MAX, &abi) ||
	    !find_number(ret, SANDBOX_TASKS, UINT64_MAX, &ret->tasks_max) ||
	    !find_number(ret, SANDBOX_CGROUP_MEMORY, UINT64_MAX, &ret->cgroup_memory) ||
	    !find_number(ret, SANDBOX_CGROUP_TASKS, UINT32_MAX, &ret->cgroup_tasks) ||
	    !find_number(ret, SANDBOX_REMOVAL, INT64_MAX, &ret->removal_ms) ||
	    !find_number(ret, SANDBOX_CLUSTER, INT_MAX, &cluster_fd) ||
	    !find_number(ret, SANDBOX_MEMORY, UINT64_MAX, &ret->memory_max))
		return "a number is malformed or repeated";
	ret->abi = (unsigned)abi;
	ret->cluster_fd = (int)cluster_fd;
	if (!find_text(ret, SANDBOX_DIRECTORY, &ret->directory) ||
	    !find_text(ret, SANDBOX_CGROUP, &ret->cgroup) ||
	    !find_text(ret, SANDBOX_ORIGIN, &ret->origin) ||
	    !find_text(ret, SANDBOX_HOMES, &ret->homes))
		return "a directory is repeated";
	if (!find_text(ret, SANDBOX_PACKAGE, &ret->package) ||
	    !find_text(ret, SANDBOX_PACKAGE_EXECUTABLE, &ret->package_executable))
		return "a package is repeated";
	if (!find_text(ret, SANDBOX_SERVER_NAME, &ret->server_name) ||
	    !find_text(ret, SANDBOX_USER_NAME, &ret->user_name))
		return "a name is repeated";
	if (!find_id(ret, SANDBOX_HOME_ID, &ret->home_id) ||
	    !find_id(ret, SANDBOX_OWNER_ID, &ret->owner_id))
		return "the ID of a home directory is malformed or repeated";
	return ret->abi == 0 || ret->homes == NULL ? "a required item is missing" : NULL;
}
