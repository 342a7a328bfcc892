#include "upstream/config/entry_keys.h"

#include <string.h>

#include "lib/base/array.h"

/* Zed writes "command" as an object. */
static const struct entry_key command_keys[] = {
    {"path", KEY_CUSTOM, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"args", KEY_CUSTOM, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"env", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {0},
};

static const struct entry_key oauth_keys[] = {
    {"issuer", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"authorizationUrl", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"tokenUrl", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"registrationUrl", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"revocationUrl", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"resource", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"audience", KEY_CUSTOM, SECRECY_MIXED, EDIT_UNSAFE, FOR_ANY, NULL},
    {"clientId", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"clientSecret", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"authMethod", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"scope", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"scopes", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"params", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"tokenParams", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"shareDescriptions", KEY_CUSTOM, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {0},
};

static const struct entry_key policy_keys[] = {
    {"url", KEY_CUSTOM, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"headers", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"timeout", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"results", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {0},
};

/* True and false are never masked, so a switch is secret only in case it holds something else. */
const struct entry_key entry_keys[] = {
    {"command", KEY_STRING, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_ANY, command_keys},
    {"args", KEY_CUSTOM, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_COMMAND, NULL},
    {"env", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_COMMAND, NULL},
    {"discovery", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_ANY, NULL},
    {"title", KEY_DISPLAY, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"description", KEY_DISPLAY, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"secrets", KEY_DISPLAY, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"envFile", KEY_STRING, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_COMMAND, NULL},
    {"cwd", KEY_STRING, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_COMMAND, NULL},
    {"sandbox", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_ANY, NULL},
    {"install", KEY_BOOLEAN, SECRECY_SECRET, EDIT_UNSAFE, FOR_COMMAND, NULL},
    {"type", KEY_STRING, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"url", KEY_STRING, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_URL_ITSELF, NULL},
    {"serverUrl", KEY_STRING, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_URL_ITSELF, NULL},
    {"httpUrl", KEY_STRING, SECRECY_MIXED, EDIT_CREDENTIALS, FOR_URL_ITSELF, NULL},
    {"headers", KEY_CUSTOM, SECRECY_SECRET, EDIT_CREDENTIALS, FOR_URL, NULL},
    {"tokenFile", KEY_STRING, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_URL, NULL},
    {"oauth", KEY_CUSTOM, SECRECY_SECRET, EDIT_UNSAFE, FOR_URL, oauth_keys},
    {"clientCertFile", KEY_STRING, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_URL, NULL},
    {"clientKeyFile", KEY_STRING, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_URL, NULL},
    {"disabled", KEY_BOOLEAN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"enabled", KEY_BOOLEAN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"isActive", KEY_BOOLEAN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"active", KEY_BOOLEAN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"expand", KEY_BOOLEAN, SECRECY_SECRET, EDIT_UNSAFE, FOR_ANY, NULL},
    {"forwardHeaders", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_UNSAFE, FOR_ANY, NULL},
    {"forwardRoots", KEY_BOOLEAN, SECRECY_SECRET, EDIT_UNSAFE, FOR_ANY, NULL},
    {"policy", KEY_CUSTOM, SECRECY_BY_MEMBER, EDIT_ISOLATED, FOR_ANY, policy_keys},
    {"prefix", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"timeout", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"memory", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_COMMAND, NULL},
    {"maxProcesses", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"callsPerMinute", KEY_RATE, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"idleTimeout", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"state", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"readOnly", KEY_PATTERNS, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"trustHints", KEY_BOOLEAN, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"pins", KEY_CUSTOM, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"startupWait", KEY_SECONDS, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"instructions", KEY_INSTRUCTIONS, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"prompts", KEY_ENTRY_FILTER, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"resources", KEY_ENTRY_FILTER, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"tools", KEY_ALLOW_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    /* The names that MCP clients use for their tool filters. */
    {"allowedTools", KEY_ALLOW_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"enabledTools", KEY_ALLOW_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"includeTools", KEY_ALLOW_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"disabledTools", KEY_DENY_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"excludeTools", KEY_DENY_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"blockedTools", KEY_DENY_LIST, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    /* Other settings of MCP clients. A string in the first two becomes "type". */
    {"transport", KEY_FOREIGN, SECRECY_MIXED, EDIT_HARMLESS, FOR_ANY, NULL},
    {"transportType", KEY_FOREIGN, SECRECY_MIXED, EDIT_HARMLESS, FOR_ANY, NULL},
    {"alwaysAllow", KEY_FOREIGN, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"autoApprove", KEY_FOREIGN, SECRECY_PUBLIC, EDIT_HARMLESS, FOR_ANY, NULL},
    {"autoAllow", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"auth", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"comment", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"comments", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"serverName", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"initTimeout", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {"callTimeout", KEY_FOREIGN, SECRECY_SECRET, EDIT_HARMLESS, FOR_ANY, NULL},
    {0},
};

const size_t entry_key_count = ARRAY_LEN(entry_keys) - 1;

const struct entry_key *entry_key_find(const struct entry_key *table, const char *name)
{
	static const struct entry_key unknown = {0};

	for (const struct entry_key *key = table; key != NULL && key->name != NULL; key++) {
		if (strcmp(key->name, name) == 0)
			return key;
	}
	return &unknown;
}

const struct entry_key *entry_key_find_own(const struct entry_key *table, const char *name)
{
	const struct entry_key *key = entry_key_find(table, name);

	return key->name == NULL || key->type == KEY_FOREIGN ? NULL : key;
}
