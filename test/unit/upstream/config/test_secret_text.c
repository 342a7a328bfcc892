/* Tests for the recognition of secrets in URLs and arguments. */
#include "upstream/config/secret_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "upstream/auth/secrets.h"

#include "lib/base/array.h"
#include "testing.h"

TEST(first_possible_secret_is_found)
{
	static const char *const cases[][2] = {
	    {"pg://u:a/b@db/x", "u:a/b"},
	    {"https://h/?region=us-east-1&b=c", "us-east-1"},
	    {"https://h/#hush", "hush"},
	    {"https://h/0a1b2hush/sse", "0a1b2hush"},
	    {"run --token 'hush'", "hush"},
	    {"${A:-hush}", "hush"},
	    {"https://${USER}:${PASSWORD}@h", ""},
	    {"https://host2025.example:1/@a?key=${KEY}", ""},
	    {"/srv/team2025", ""},
	    {"npm:server@1.2", ""},
	    {"keyring==1.2", ""},
	    {"--port=80", ""},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct secret_span span = secret_text_find(cases[i][0]);
		char found[64] = "";

		if (span.start != NULL)
			(void)snprintf(found, sizeof found, "%.*s", (int)(span.end - span.start),
			               span.start);
		assert_string_equal(found, cases[i][1]);
	}
}

TEST(references_have_no_literal_text)
{
	assert_true(secret_text_has_only_references("Bearer ${A:-${B}}"));
	assert_true(secret_text_has_only_references("${A}:${B:-}"));
	assert_true(secret_text_has_only_references("$TOKEN"));
	assert_false(secret_text_has_only_references("$hush"));
	assert_false(secret_text_has_only_references("${A:-hush}"));
	assert_false(secret_text_has_only_references("${A}hush"));
}

static void assert_redacted(const char *previous, const char *argument, const char *message,
                            const char *expected)
{
	json_auto_t *secrets = NULL;
	char text[256];

	assert_true(secret_text_collect_credentials(&secrets, previous, argument));
	(void)snprintf(text, sizeof text, "%s", message);
	secrets_redact((struct secret_set){.configured = secrets}, text, sizeof text);
	assert_string_equal(text, expected);
}

TEST(credentials_are_redacted)
{
	static const char *const cases[][3] = {
	    {"", "http://h/?r=us-east-1&apiKey=hu/sh&b=main",
	     "http://h/?r=us-east-1&apiKey=[redacted]&b=main"},
	    {"", "http://h/s/0a1b2hush/sse?x=tv7Hq2LmZx91Ka",
	     "http://h/s/[redacted]/sse?x=[redacted]"},
	    {"", "http://h/123e4567-e89b-12d3-a456-426614174000", "http://h/[redacted]"},
	    {"", "http://h?to=a@b&key=hush", "http://h?to=a@b&key=[redacted]"},
	    {"", "pg://admin:a/hush@db01x2y3z/x", "pg://admin:[redacted]@db01x2y3z/x"},
	    {"", "https://0a1b2hush@h/@scope", "https://[redacted]@h/@scope"},
	    {"", "sql://db:1433;password=hu@sh;a=main", "sql://db:1433;password=[redacted];a=main"},
	    {"", "--dsn=root:hush@db", "--dsn=root:[redacted]@db"},
	    {"", "--password=a; hush", "--password=[redacted]"},
	    {"", "run --token 'a hush' fast", "run --token '[redacted]' fast"},
	    {"", "{\"apiKey\": \"a hush\"}", "{\"apiKey\": \"[redacted]\"}"},
	    {"", "/srv/db;Pwd=hush", "/srv/db;Pwd=[redacted]"},
	    {"", "ghp_hushhushhushhush", "[redacted]"},
	    {"", "AbCdEfGhush+xyz/hush", "[redacted]"},
	    {"--header", "Authorization: Basic hush", "Authorization: Basic [redacted]"},
	    {"--api-key", "a hush", "[redacted]"},
	    {"-p", "hush!", "[redacted]"},
	    {"--maps-key", "HU/SH0hushHUSH1hushHUSH2hushHUSH3hush==", "[redacted]"},
	    {"", "Name=a;AccountKey=HU/SH0hush==;X=y", "Name=a;AccountKey=[redacted];X=y"},
	    {"", "http://h/?subscription-key=Hush2024", "http://h/?subscription-key=[redacted]"},
	    {"", "key-123e4567-e89b-12d3-a456-426614174000", "[redacted]"},
	    {"--maps-key", "0a1b2hush", "[redacted]"},
	    {"", "0a1b2c3d4e5f0a1b", "[redacted]"},
	    {"", "123e4567-e89b-12d3-a456-426614174000", "[redacted]"},
	    {"-H", "X-Maps-Key: hush", "X-Maps-Key: [redacted]"},
	    {"--header", "Authorization: ApiKey hush", "Authorization: [redacted]"},
	    {"", "--header=Cookie: a=b; sid=hush", "--header=Cookie: [redacted]"},
	    {"", "x -H 'Cookie: a=b; sid=hush' y", "x -H 'Cookie: [redacted]' y"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_redacted(cases[i][0], cases[i][1], cases[i][1], cases[i][2]);
	assert_redacted("", "http://h/?key=hu%2fsh", "hu/sh hu%2Fsh", "[redacted] [redacted]");
	assert_redacted("", "Authorization: ApiKey hushhush", "ApiKey: hushhush",
	                "ApiKey: [redacted]");
	assert_redacted("", "Cookie: a=dark; sid=hushhush", "dark hushhush", "dark [redacted]");
	assert_redacted("-u", "admin:hush", "admin has hush", "admin has [redacted]");
}

TEST(other_values_stay_readable)
{
	static const char *const cases[][2] = {
	    {"-e", "REGION=us-east-1"},
	    {"", "https://h/team2025?version=2025-06-18&readonly#section"},
	    {"", "pg://postgres@db/orders"},
	    {"", "sqlite:///tmp/a1b2c3d4e5/db"},
	    {"", "--dir=/tmp/a1b2c3d4e5"},
	    {"", "ghcr.io/a/keycloak:latest@sha256:0a1b2c3d4e5f"},
	    {"--model", "gpt-4o-2024-08-06"},
	    {"--header", "Accept: text/plain"},
	    {"--auth-mode", "interactive"},
	    {"--auth-url", "https://login.example/"},
	    {"--token-file", "./token"},
	    {"--max-tokens", "4096"},
	    {"--no-auth", "serve"},
	    {"--use-token", "--verbose"},
	    {"-p", "8080:80"},
	    {"-u", "server.py"},
	    {"-h", "localhost"},
	    {"--sort-key", "name"},
	    {"--keyspace", "users"},
	    {"--project-key", "PROJ"},
	    {"--authentication", "interactive"},
	    {"-p", "default"},
	    {"-p", "mcp-remote"},
	    {"-p", "mcp-remote@0.1.2"},
	    {"-p", "python3.12"},
	    {"", "i18next-mcp-server"},
	    {"", "MyCompanyDocs"},
	    {"-e", "AUTH0_M2M_CLIENT_ID"},
	    {"--model", "Qwen2.5-72B-Instruct"},
	    {"--use-token", "good.example"},
	    {"", "/Users/me/tmpa1b2c3d4"},
	    {"", "/w/lab-a1b2c3d4/x"},
	    {"", "/tmp/n@a1b2c3d4/x"},
	    {"", "tmpa1b2c3d4/db"},
	    {"", "tmp.A1b2C3d4E5"},
	    {"", "lab-a1b2c3d4"},
	    {"", "0a1b2c3d4e5f0a1b2c3d4e5f.json"},
	    {"--key-file", "tmpa1b2c3d4"},
	    {"--key", "./tmpa1b2c3d4"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++)
		assert_redacted(cases[i][0], cases[i][1], cases[i][1], cases[i][1]);
}

static bool is_replaceable(const char *name, const char *value)
{
	char *rest = secret_text_without_credentials(name, value);
	const bool differs = strcmp(rest, value) != 0;

	free(rest);
	return differs;
}

TEST(keys_are_not_mistaken_for_paths_or_hosts)
{
	assert_true(is_replaceable("SECRET_KEY", "/HushHUSHhush0/HUSH1hush+HUSH2hushHUSH"));
	assert_true(is_replaceable("TOKEN", "2/1201234/1205678:0a1b2c3d4e5f0a1b2c3d4e5f0a1b2c3d"));
	assert_false(is_replaceable("SECRET_KEY", "/Users/Alice/Documents/Keys/production"));
	assert_false(is_replaceable("TOKEN", "2001:0db8:0000:0000:0000:0000:0000:0001"));
	assert_false(is_replaceable("--token", "Other.Example"));
}
