/* Fuzz the parser for access rules, and decisions under the rules that it accepts. The input is a
 * name, a newline and a rules file. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "auth/identity/caller.h"
#include "gateway/access/rules.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_decision(const struct access_rules *rules, const struct caller *caller,
                           enum catalog_kind kind, const char *name)
{
	const struct access_target one = {kind, "files", name, "files_", NULL, 0, NULL};
	const struct access_target all = {kind, "files", NULL, "files_", NULL, 0, NULL};
	struct buf text;
	bool allowed;

	buf_init(&text, SIZE_MAX);
	allowed = access_rules_explain(rules, caller, &one, &text);
	assert(!allowed || access_rules_allow_some(rules, caller, "files"));
	assert(allowed || !access_rules_allow(rules, caller, &all));
	assert(!access_rules_allow(rules, &(struct caller){.principal = NULL}, &one));
	assert(text.len > 0);
	buf_close(&text);
}

static void check_decisions(const struct access_rules *rules, const struct caller *caller,
                            const char *name)
{
	for (enum catalog_kind kind = 0; kind <= CATALOG_METHOD; kind++)
		check_decision(rules, caller, kind, name);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const uint8_t *newline = size == 0 ? NULL : memchr(data, '\n', size);
	const size_t len = newline == NULL ? 0 : (size_t)(newline - data);
	json_t *file = json_loadb((const char *)data + len, size - len, JSON_ALLOW_NUL, NULL);
	json_t *identity =
	    json_pack("{s:s, s:[s], s:[s]}", "user", "alice", "groups", "dev", "scopes", "read");
	const struct caller alice = caller_of("user:alice", identity);
	char *name = strndup(len == 0 ? "" : (const char *)data, len);
	char error[ACCESS_ERROR_MAX] = "";
	struct access_rules *rules = NULL;

	if (access_rules_parse(file, &rules, error) == ST_OK) {
		check_decisions(rules, &alice, name);
		json_decref(access_rules_list_groups(rules, &alice.identity));
		check_decisions(rules, &(struct caller){.principal = "token"}, name);
	} else {
		assert(error[0] != '\0');
	}
	access_rules_free(rules);
	json_decref(identity);
	json_decref(file);
	free(name);
	return 0;
}
