#include "upstream/config/secret_text.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/text.h"
#include "telemetry/audit/redact.h"
#include "upstream/config/variables.h"

/* The lengths from which a word looks randomly generated. */
enum { WITH_DIGITS_MIN = 8, MIXED_CASE_MIN = 12, UNBROKEN_MIN = 22 };

enum { NAME_SIZE = 128 };

#define SPACES " \t\r\n"

bool secret_text_has_only_references(const char *text)
{
	const char *end;

	if (strncasecmp(text, "bearer $", 8) == 0 || strncasecmp(text, "basic $", 7) == 0 ||
	    strncasecmp(text, "token $", 7) == 0)
		text = strchr(text, '$');
	if (text[0] == '$' &&
	    text[1 + strspn(text + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_")] == '\0')
		return true;
	if (text[0] == '$' && fnmatch("*:-[!}$]*", text, 0) == 0)
		return false;
	while (strncmp(text, "${", 2) == 0 &&
	       (end = variables_find_closing_brace(text + 2)) != NULL)
		text = end + 1 + strspn(end + 1, " :,/");
	return text[0] == '\0';
}

static size_t word_length(const char *text)
{
	size_t len = 0;

	while (isalnum((unsigned char)text[len]) ||
	       (text[len] != '\0' && strchr("_-+%", text[len]) != NULL))
		len++;
	return len;
}

static bool names_secret(const char *word, size_t len)
{
	char name[NAME_SIZE];

	(void)snprintf(name, sizeof name, "%.*s", (int)len, word);
	return redact_is_secret_name(name) ||
	       fnmatch(
	           "@(-[ahkpu]|*-@(pat|pw|pin|header|headers)|*@(pwd|signature|bearer|license)*)",
	           name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

bool secret_text_is_option(const char *argument)
{
	return argument[0] == '-' && strpbrk(argument, "= ") == NULL &&
	       names_secret(argument, strlen(argument));
}

static bool looks_random(const char *word, size_t len)
{
	size_t digits = 0;
	size_t upper = 0;
	size_t lower = 0;
	size_t unbroken = 0;

	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)word[i];

		digits += isdigit(c) != 0;
		upper += isupper(c) != 0;
		lower += islower(c) != 0;
		unbroken = isalnum(c) ? unbroken + 1 : 0;
		if (unbroken == UNBROKEN_MIN)
			return true;
	}
	return (len >= WITH_DIGITS_MIN && (digits > 1 || (digits > 0 && upper > 0 && lower > 0))) ||
	       (len >= MIXED_CASE_MIN && upper > 2 && lower > 0) || redact_is_token(word, len);
}

/* Return whether a word is the user in USER:PASSWORD@HOST, which database drivers accept without a
 * scheme. Versions of packages and digests of images have the same form. */
static bool is_user_with_password(const char *word, size_t len)
{
	const char *after = word + len;
	const char *end = after + strcspn(after, "@/" SPACES);

	return after[0] == ':' && end > after + 1 && end[0] == '@' &&
	       !text_starts_with(after, ":${") && !text_starts_with(word, "npm:") &&
	       !text_starts_with(end, "@sha256:");
}

/* Return the start of the secret that a word introduces, or NULL. */
static const char *find_value(const char *word, size_t len)
{
	const char *after = word + len;
	const size_t gap = strspn(after, SPACES "\"'=:\\");

	if (gap == 0 || text_starts_with(after, "==")) /* a Python package and its version */
		return NULL;
	if (is_user_with_password(word, len))
		return after + 1;
	if ((word[0] != '-' && after[0] == '=') || strncasecmp(word, "bearer ", 7) == 0 ||
	    strncasecmp(word, "basic ", 6) == 0)
		return after + gap;
	if (word[0] != '-' && gap == strspn(after, SPACES))
		return NULL;
	return names_secret(word, len) ? after + gap : NULL;
}

/* Return the "@" after a URL's user information, or NULL. People leave slashes in passwords
 * unescaped, so the authority ends at one only if it looks like a host and port. */
static const char *find_user_end(const char *authority)
{
	const char *at = authority + strcspn(authority, ":@/" SPACES);

	if (at[0] == ':' && isdigit((unsigned char)at[1]))
		at += 1 + strspn(at + 1, "0123456789");
	if (strchr("/" SPACES, *at) != NULL)
		return NULL;
	return memrchr(at, '@', strcspn(at, SPACES));
}

/* Return the length of the text at `at` that is public however it looks: an image's digest, a host,
 * the name of a variable, or a path that starts with an ordinary directory. */
static size_t public_length(const char *text, const char *at)
{
	if (text_starts_with(at, "@sha256:"))
		return strlen("@sha256:") + strspn(at + strlen("@sha256:"), "0123456789abcdef");
	if (text_starts_with(at, "://"))
		return strlen("://") + strcspn(at + strlen("://"), "/?#;,$=" SPACES);
	if (text_starts_with(at, "${"))
		return strlen("${") + word_length(at + strlen("${"));
	if (at == text && fnmatch("/[a-z][a-z][a-z]*", at, 0) == 0 &&
	    at[1 + strspn(at + 1, "abcdefghijklmnopqrstuvwxyz")] == '/')
		return strcspn(at, "?:;,$" SPACES);
	return 0;
}

static const char *find_start(const char *at, size_t word_len)
{
	if (word_len > 0)
		return looks_random(at, word_len) ? at : find_value(at, word_len);
	if (text_starts_with(at, ":-") && at[2] != '}' && at[2] != '$')
		return at + 2;
	if ((*at == '?' || *at == '#') && at[1 + word_length(at + 1)] != '=')
		return at + 1;
	return NULL;
}

static bool range_has_only_references(const char *start, const char *end)
{
	char text[NAME_SIZE];

	return (size_t)snprintf(text, sizeof text, "%.*s", (int)(end - start), start) <
	           sizeof text &&
	       secret_text_has_only_references(text);
}

struct secret_span secret_text_find(const char *text)
{
	for (const char *at = text; *at != '\0';) {
		const char *user_end = text_starts_with(at, "://") ? find_user_end(at + 3) : NULL;
		const size_t skipped = public_length(text, at);
		const size_t len = skipped > 0 ? skipped : word_length(at);
		const char *start = skipped > 0 ? NULL : find_start(at, len);

		/* An "@" may also be inside a secret in the query. */
		if (user_end != NULL && !range_has_only_references(at + 3, user_end))
			return (struct secret_span){at + 3, user_end,
			                            at + strcspn(at, "?=") > user_end};
		if (start != NULL && secret_text_has_only_references(start))
			break;
		if (start != NULL)
			return (struct secret_span){
			    start, start + 1 + strcspn(start + 1, SPACES "&;\"'}/"), false};
		at += len > 0 ? len : 1;
	}
	return (struct secret_span){NULL, NULL, false};
}
