#include "upstream/config/secret_text.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/reference.h"
#include "lib/base/text.h"
#include "lib/base/url.h"
#include "telemetry/audit/redact.h"
#include "upstream/auth/secrets.h"

/* The lengths from which a word looks randomly generated. */
enum { WITH_DIGITS_MIN = 8, MIXED_CASE_MIN = 12, UNBROKEN_MIN = 22 };

enum { NAME_SIZE = 128, UUID_LENGTH = 36 };

#define SPACES       " \t\r\n"
#define DIGITS       "0123456789"
#define LOWERCASE    "abcdefghijklmnopqrstuvwxyz"
#define UPPERCASE    "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define ALPHANUMERIC LOWERCASE UPPERCASE DIGITS

/* What can stand between a name and its value, also in quoted JSON. */
#define SEPARATORS SPACES "\"'=:\\"

static bool consists_of(const char *text, const char *characters)
{
	return text[strspn(text, characters)] == '\0';
}

/* patterns are ksh wildcards, and end with NULL. Case is ignored. */
static bool matches_any(const char *const *patterns, const char *text)
{
	for (; *patterns != NULL; patterns++) {
		if (fnmatch(*patterns, text, FNM_CASEFOLD | FNM_EXTMATCH) == 0)
			return true;
	}
	return false;
}

static bool starts_with_standard_scheme(const char *text)
{
	return strncasecmp(text, "bearer ", 7) == 0 || strncasecmp(text, "basic ", 6) == 0;
}

/* Return the text after an HTTP authentication scheme, or all of it if it has none. */
static const char *skip_scheme(const char *text)
{
	if (starts_with_standard_scheme(text) || strncasecmp(text, "token ", 6) == 0)
		return text + strcspn(text, " ") + 1;
	return text;
}

/* As in ${NAME:-default}. */
static bool starts_literal_default(const char *at)
{
	return text_starts_with(at, ":-") && at[2] != '}' && at[2] != '$';
}

bool secret_text_is_common_setting(const char *text)
{
	static const char *const settings[] = {
	    "",      "0",          "1",           "true",  "false", "yes",  "no",
	    "on",    "off",        "trace",       "debug", "info",  "warn", "warning",
	    "error", "production", "development", "stdio", NULL};

	return matches_any(settings, text);
}

bool secret_text_may_occur(const json_t *value, const char *wanted)
{
	char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
	const bool found = text == NULL ? value != NULL : strstr(text, wanted) != NULL;

	free(text);
	return found;
}

/* --- What may be a secret -------------------------------------------------------------------- */

bool secret_text_has_only_references(const char *text)
{
	struct reference reference;

	if (skip_scheme(text)[0] != '$')
		return text[0] == '\0';
	text = skip_scheme(text);
	if (consists_of(text + 1, UPPERCASE DIGITS "_")) /* $NAME */
		return true;
	for (const char *at = text; *at != '\0'; at++) {
		if (starts_literal_default(at))
			return false;
	}
	while (reference_at(text, &reference))
		text = reference.close + 1 + strspn(reference.close + 1, " :,/");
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

static bool names_credential(const char *name)
{
	static const char *const more[] = {"*-pat",       "*-pw",     "*-pin",     "*pwd*",
	                                   "*signature*", "*bearer*", "*license*", NULL};

	return redact_is_secret_name(name) || matches_any(more, name);
}

static bool names_secret(const char *word, size_t len)
{
	/* The letters may stand for auth, header, key, password and user. */
	static const char *const ambiguous[] = {"-[ahkpu]", "*-header", "*-headers", NULL};
	char name[NAME_SIZE];

	(void)snprintf(name, sizeof name, "%.*s", (int)len, word);
	return names_credential(name) || matches_any(ambiguous, name);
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
	bool has_mixed_case;

	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)word[i];

		digits += isdigit(c) != 0;
		upper += isupper(c) != 0;
		lower += islower(c) != 0;
		unbroken = isalnum(c) ? unbroken + 1 : 0;
		if (unbroken == UNBROKEN_MIN)
			return true;
	}
	has_mixed_case = upper > 0 && lower > 0;
	if (len >= WITH_DIGITS_MIN && digits > 1)
		return true;
	if (len >= WITH_DIGITS_MIN && digits > 0 && has_mixed_case)
		return true;
	if (len >= MIXED_CASE_MIN && upper > 2 && has_mixed_case)
		return true;
	return redact_is_token(word, len);
}

/* Return whether a word is the user in USER:PASSWORD@HOST, which database drivers accept without a
 * scheme. Versions of packages and digests of images have the same form. */
static bool is_user_with_password(const char *word, size_t len)
{
	const char *after = word + len;
	const char *end = after + strcspn(after, "@/" SPACES);
	const bool has_form = after[0] == ':' && end > after + 1 && end[0] == '@';
	struct reference reference;
	const bool is_variable = has_form && reference_at(after + 1, &reference);
	const bool is_version = text_starts_with(word, "npm:") || text_starts_with(end, "@sha256:");

	return has_form && !is_variable && !is_version;
}

/* Return the start of the secret that a word introduces, or NULL. */
static const char *find_value(const char *word, size_t len)
{
	const char *after = word + len;
	const size_t gap = strspn(after, SEPARATORS);
	const bool is_option = word[0] == '-';
	const bool is_assignment = !is_option && after[0] == '=';
	const bool is_prose = !is_option && gap == strspn(after, SPACES);

	if (gap == 0 || text_starts_with(after, "==")) /* a Python package and its version */
		return NULL;
	if (is_user_with_password(word, len))
		return after + 1;
	if (is_assignment || starts_with_standard_scheme(word))
		return after + gap;
	if (is_prose)
		return NULL;
	return names_secret(word, len) ? after + gap : NULL;
}

/* Return the "@" after a URL's user information, or NULL. People leave slashes in passwords
 * unescaped, so the authority ends at one only if it looks like a host and port. */
static const char *find_user_end(const char *authority)
{
	const char *at = authority + strcspn(authority, ":@/" SPACES);

	if (at[0] == ':' && isdigit((unsigned char)at[1]))
		at += 1 + strspn(at + 1, DIGITS);
	if (strchr("/" SPACES, *at) != NULL)
		return NULL;
	return memrchr(at, '@', strcspn(at, SPACES));
}

/* As in /srv/, and unlike base64 that starts with a slash. */
static bool starts_with_ordinary_directory(const char *text)
{
	const size_t len = text[0] == '/' ? strspn(text + 1, LOWERCASE) : 0;

	return len >= strlen("srv") && text[1 + len] == '/';
}

/* Return the length of the text at `at` that is public however it looks: an image's digest, a host,
 * the name of a variable, or a path that starts with an ordinary directory. */
static size_t public_length(const char *text, const char *at)
{
	struct reference reference;

	if (text_starts_with(at, "@sha256:"))
		return strlen("@sha256:") + strspn(at + strlen("@sha256:"), "0123456789abcdef");
	if (text_starts_with(at, "://"))
		return strlen("://") + strcspn(at + strlen("://"), "/?#;,$=" SPACES);
	if (reference_at(at, &reference))
		return strlen("${") + word_length(at + strlen("${"));
	if (at == text && starts_with_ordinary_directory(at))
		return strcspn(at, "?:;,$" SPACES);
	return 0;
}

static const char *find_start(const char *at, size_t word_len)
{
	const bool starts_query_or_fragment = *at == '?' || *at == '#';

	if (word_len > 0)
		return looks_random(at, word_len) ? at : find_value(at, word_len);
	if (starts_literal_default(at))
		return at + 2;
	/* The name of a parameter stays visible. */
	if (starts_query_or_fragment && at[1 + word_length(at + 1)] != '=')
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

		if (user_end != NULL && !range_has_only_references(at + 3, user_end)) {
			/* An "@" may also be inside a secret in the query. */
			const bool precedes_query = at + strcspn(at, "?=") > user_end;

			return (struct secret_span){at + 3, user_end, precedes_query};
		}
		if (start != NULL && secret_text_has_only_references(start))
			break;
		if (start != NULL)
			return (struct secret_span){
			    start, start + 1 + strcspn(start + 1, SPACES "&;\"'}/"), false};
		at += len > 0 ? len : 1;
	}
	return (struct secret_span){NULL, NULL, false};
}

/* --- Credentials to redact ------------------------------------------------------------------- */

struct collector {
	json_t **secrets;
	const char *text;
	const char *url_end; /* of the last URL with a host, or text */
	bool failed;
	bool is_certain; /* a credential was found by more than its random look */
};

/* A server may quote a value from a URL as it was sent, or decoded. */
static void collect(struct collector *collector, const char *start, size_t len)
{
	char *value = strndup(start, len);
	size_t decoded = 0;

	if (value == NULL || !secrets_add(collector->secrets, "secret", value, false)) {
		collector->failed = true;
		free(value);
		return;
	}
	for (size_t i = 0; i < len; i++) {
		const bool is_escape = start[i] == '%' && i + 2 < len &&
		                       isxdigit((unsigned char)start[i + 1]) &&
		                       isxdigit((unsigned char)start[i + 2]);

		value[decoded] = start[i];
		if (is_escape) {
			value[decoded] = (char)(16 * hex_digit_value(start[i + 1]) +
			                        hex_digit_value(start[i + 2]));
			i += 2;
		}
		decoded++;
	}
	value[decoded] = '\0';
	if (!secrets_add(collector->secrets, "secret", value, false))
		collector->failed = true;
	free(value);
}

/* Return whether len letters and digits divide into few words and short numbers. */
static bool reads_as_words(const char *part, size_t len)
{
	enum { SHORT_MAX = 4, DATE_LENGTH = 8, FEW_WORDS = 3 };
	size_t words = 0;

	if (len <= SHORT_MAX || strspn(part, DIGITS) == len)
		return len <= DATE_LENGTH;
	for (const char *at = part; at < part + len; words++) {
		const size_t digits = strspn(at, DIGITS);
		const size_t upper = strspn(at, UPPERCASE);

		if (digits > SHORT_MAX)
			return false;
		at += digits + upper;
		if (digits == 0 && upper <= 1)
			at += strspn(at, LOWERCASE);
	}
	return len < UNBROKEN_MIN && (words <= FEW_WORDS || words * SHORT_MAX <= len);
}

/* Names such as gpt-4o-2024-08-06 and MyCompanyDocs have enough digits or capitals to look
 * random. */
static bool reads_as_name(const char *word, size_t len)
{
	if (len >= UUID_LENGTH || redact_is_token(word, len))
		return false;
	for (size_t i = 0, part; i < len; i += part + 1) {
		part = strspn(word + i, ALPHANUMERIC);
		if (!reads_as_words(word + i, part))
			return false;
	}
	return true;
}

static bool looks_generated(const char *word, size_t len)
{
	return looks_random(word, len) && !reads_as_name(word, len);
}

/* Outside a URL, text that looks generated may also be the name of a temporary file. mktemp(1) and
 * its relatives choose at most TEMPORARY_MAX characters. */
static bool may_name_file(const char *text, size_t len)
{
	enum { TEMPORARY_MAX = 10, EXTENSION_MAX = 8, KEY_MIN = 16 };
	const char *dot = memrchr(text, '.', len);
	const bool ends_in_uuid = len >= UUID_LENGTH && strspn(text + len - UUID_LENGTH, DIGITS
	                                                       "abcdefABCDEF-") >= UUID_LENGTH;
	bool has_long_part = false;
	bool is_base64;
	size_t upper = 0;

	for (size_t i = 0; i < len; i++) {
		upper += isupper((unsigned char)text[i]) != 0;
		has_long_part = has_long_part || strspn(text + i, ALPHANUMERIC) >= KEY_MIN;
	}
	is_base64 = upper > TEMPORARY_MAX || memchr(text, '+', len) != NULL;
	if (redact_is_token(text, word_length(text)))
		return false;
	if (memchr(text, '/', len) != NULL)
		return !is_base64 || strspn(text, ALPHANUMERIC "+/=") < len;
	if (dot != NULL && text + len - dot <= EXTENSION_MAX)
		return true;
	return !is_base64 && !has_long_part && !ends_in_uuid;
}

static bool is_switch(const char *name)
{
	static const char *const switches[] = {
	    "--@(no|use|with|without|ask|require|enable|disable|skip|allow|show|print)-*", NULL};

	return matches_any(switches, name);
}

/* As opposed to names such as --sort-key and -p, where the value decides. */
static bool surely_names_credential(const char *name)
{
	static const char *const names[] = {
	    "*@(token|secret|credential|cookie)?(s)",
	    "*@(password|passwd|passphrase)*",
	    "*@(pass|pwd|-pw|-pat|-pin|auth|authorization|signature|bearer|basic)",
	    "*@(api|app|access|secret|private|auth|license|master|encryption|signing)?([-_])key",
	    "*@(account|storage|subscription|refresh)?([-_])key",
	    "?(-|--|x-*)key",
	    NULL};

	return matches_any(names, name);
}

/* Return whether a value is a port, version, path, package or other name. */
static bool is_ordinary_value(const char *value)
{
	const bool has_form_of_name =
	    consists_of(value, ALPHANUMERIC "-_.,") || consists_of(value, LOWERCASE DIGITS "-_.@=");

	if (consists_of(value, DIGITS ".:"))
		return true;
	if (strchr(value, '/') != NULL)
		return may_name_file(value, strlen(value));
	return has_form_of_name && reads_as_name(value, strlen(value));
}

static bool is_named_credential(char name[NAME_SIZE], const char *value)
{
	static const char *const more_names[] = {"-[akp]", "basic", NULL};
	static const char *const file_names[] = {"*@(file|dir|path)", NULL};
	static const char *const paths[] = {"@(.|..|~)/*", NULL};
	static const char *const methods[] = {"none", "basic", "bearer", "oauth", "oauth2", NULL};
	const bool is_next_option =
	    text_starts_with(value, "--") && islower((unsigned char)value[2]);
	const bool is_setting = secret_text_is_common_setting(value) || matches_any(methods, value);
	const bool is_url = strstr(value, "://") != NULL; /* which is searched in turn */

	if (is_next_option || is_setting || is_url)
		return false;
	if (!names_credential(name) && !matches_any(more_names, name))
		return false;
	if (matches_any(file_names, name) || matches_any(paths, value))
		return false;
	if ((is_switch(name) || !surely_names_credential(name)) && is_ordinary_value(value))
		return false;
	for (char *dash = name; (dash = strchr(dash, '-')) != NULL;)
		*dash = '_';
	return !secrets_is_ordinary_text(name, value);
}

/* Collect the len bytes at start if the word before them names a credential, and return whether it
 * does. */
static bool collect_named(struct collector *collector, const char *word, const char *start,
                          size_t len)
{
	const char *colon = memchr(start, ':', len);
	char *value = strndup(start, len);
	char name[NAME_SIZE];
	bool is_credential;

	(void)snprintf(name, sizeof name, "%.*s", (int)strcspn(word, SEPARATORS), word);
	if (value == NULL) {
		collector->failed = true;
		return false;
	}
	if (strcmp(name, "-u") == 0) /* USER:PASSWORD, but not UID:GID or a URL */
		is_credential = colon != NULL && !consists_of(value, DIGITS ":") &&
		                strstr(value, "://") == NULL;
	else
		is_credential = is_named_credential(name, value);
	free(value);
	if (!is_credential)
		return false;
	collector->is_certain |= len > 0;
	collect(collector, start, len);
	if (colon != NULL)
		collect(collector, colon + 1, (size_t)(start + len - colon - 1));
	return true;
}

/* As in "NAME: VALUE", "--header=NAME: VALUE" and "curl -H 'NAME: VALUE'". */
static bool names_header(const char *text, const char *word)
{
	if (word[word_length(word)] != ':')
		return false;
	if (word == text || word[-1] == '"' || word[-1] == '\'')
		return true;
	return text[0] == '-' && word == text + word_length(text) + 1;
}

/* A server may quote one cookie or parameter of a header, or a token without its scheme. */
static void collect_header_parts(struct collector *collector, const char *value, size_t len)
{
	enum { PART_MIN = 8 };

	for (size_t i = 0, part; i < len; i += part + 1) {
		const char *end = value + i + strcspn(value + i, SPACES "=;,\"'");
		const bool is_scheme = i == 0 && end[0] == ' ';
		const bool is_name = end[0] == '=' && strchr("=;'", end[1]) == NULL;

		part = (size_t)(end - value) - i;
		if (part >= PART_MIN && !is_scheme && !is_name)
			collect(collector, value + i, part);
	}
}

/* Return the characters that end the value which a word introduces. */
static const char *value_delimiters(const struct collector *collector, const char *word,
                                    const char *value)
{
	if (value[-1] == '"')
		return "\"\\";
	if (value[-1] == '\'')
		return "'";
	if (word < collector->url_end)
		return SPACES "&;#\"'";
	if (names_header(collector->text, word))
		return word == collector->text || word[-1] == '=' ? "\r\n" : "\r\n\"'";
	if (word == collector->text && word[0] == '-') /* the argument is --NAME=VALUE */
		return "";
	return SPACES ";\"'";
}

/* Collect the credential that a word is or introduces, and return where to continue. */
static const char *collect_at_word(struct collector *collector, const char *word, size_t len)
{
	const bool is_in_url = word < collector->url_end;
	const char *value = find_value(word, len);
	size_t whole;

	if (is_user_with_password(word, len)) {
		const char *password = word + len + 1;

		collector->is_certain = true;
		collect(collector, password, strcspn(password, "@"));
		return password + strcspn(password, "@");
	}
	if (value != NULL) {
		const char *start = skip_scheme(value);
		const size_t value_len = strcspn(start, value_delimiters(collector, word, value));

		if (collect_named(collector, word, start, value_len)) {
			if (names_header(collector->text, word))
				collect_header_parts(collector, start, value_len);
			return start + value_len;
		}
	}
	if (!looks_generated(word, len))
		return word + len;
	/* The parts of a JWT or of base64 belong together. */
	whole = strspn(word, is_in_url ? ALPHANUMERIC "_-+%." : ALPHANUMERIC "_-+%./");
	if (!is_in_url && may_name_file(word, whole))
		return word + len;
	collector->is_certain |= redact_is_token(word, len);
	collect(collector, word, whole);
	return word + whole;
}

/* Collect the password or token after the "://" at separator, and return the end of the host. */
static const char *collect_in_authority(struct collector *collector, const char *separator)
{
	const char *user = separator + strlen("://");
	const char *end = user + strcspn(user, SPACES);
	const struct url_span userinfo = url_split(separator, (size_t)(end - separator)).userinfo;
	const char *user_end = userinfo.at != NULL ? user + userinfo.len : find_user_end(user);
	const char *parameters = user + strcspn(user, "?;");
	/* As in //db:1433;password=a@b, where the "@" ends no user information. */
	const bool is_in_parameter =
	    user_end != NULL && parameters + strcspn(parameters, "=") < user_end;
	const char *colon;

	if (user[0] != '/') /* otherwise it names a file */
		collector->url_end = end;
	if (user_end == NULL || is_in_parameter)
		return separator + public_length(collector->text, separator);
	colon = memchr(user, ':', (size_t)(user_end - user));
	if (colon != NULL)
		collect(collector, colon + 1, (size_t)(user_end - colon - 1));
	if ((colon != NULL && colon + 1 < user_end) || redact_is_token(user, word_length(user)))
		collector->is_certain = true;
	if (looks_generated(user, word_length(user)))
		collect(collector, user, strcspn(user, ":@"));
	return user_end + strcspn(user_end, "/?#;" SPACES);
}

/* Errors are of little use without the names of files, packages and images. */
static size_t path_length(const struct collector *collector, const char *at)
{
	const bool may_be_base64 = at == collector->text && !starts_with_ordinary_directory(at);

	if (at[0] != '/' || at < collector->url_end || may_be_base64)
		return 0;
	return strcspn(at, "?:;,=@" SPACES);
}

static void collect_credentials(struct collector *collector, const char *previous)
{
	const char *text = collector->text;
	const char *value = skip_scheme(text);

	if (secret_text_is_option(previous) &&
	    collect_named(collector, previous, value, strlen(value)))
		return;
	for (const char *at = text; *at != '\0';) {
		if (text_starts_with(at, "://"))
			at = collect_in_authority(collector, at);
		else if (public_length(text, at) > 0)
			at += public_length(text, at);
		else if (path_length(collector, at) > 0)
			at += path_length(collector, at);
		else if (word_length(at) > 0)
			at = collect_at_word(collector, at, word_length(at));
		else
			at++;
	}
}

bool secret_text_collect_credentials(json_t **secrets, const char *previous, const char *text)
{
	struct collector collector = {.secrets = secrets, .text = text, .url_end = text};

	collect_credentials(&collector, previous);
	return !collector.failed;
}

/* Append text without its references to variables, but with their defaults. The server itself may
 * be a shell, so $NAME counts as one too. */
static void strip_references(struct buf *b, const char *text)
{
	while (*text != '\0') {
		struct reference reference;

		if (reference_at(text, &reference)) {
			if (reference.fallback != NULL && reference.fallback[0] != '$')
				buf_bytes(b, reference.fallback,
				          (size_t)(reference.close - reference.fallback));
			text = reference.close + 1;
		} else if (text[0] == '$' && isupper((unsigned char)text[1])) {
			text += 1 + strspn(text + 1, UPPERCASE DIGITS "_");
		} else {
			buf_u8(b, (uint8_t)*text++);
		}
	}
}

enum secret_evidence secret_text_judge(const char *previous, const char *text)
{
	AUTO_BUF literal = buf_with_limit(SIZE_MAX);
	json_auto_t *secrets = NULL;
	struct collector collector = {.secrets = &secrets};

	strip_references(&literal, text);
	collector.text = collector.url_end = buf_text(&literal);
	if (collector.text == NULL)
		return SECRET_RECOGNIZED;
	collect_credentials(&collector, previous);
	if (json_object_size(secrets) == 0 && !collector.failed)
		return SECRET_ABSENT;
	return collector.is_certain ? SECRET_RECOGNIZED : SECRET_SUSPECTED;
}

bool secret_text_collect_value(json_t **secrets, const char *name, const char *value)
{
	if (strstr(value, "://") != NULL && !secret_text_collect_credentials(secrets, "", value))
		return false;
	return secrets_add(secrets, name, value, false);
}

bool secret_text_is_plain_name(const char *name, const char *value)
{
	static const char *const more[] = {"*_@(pat|pw|pin)", NULL};

	return !names_credential(name) && !matches_any(more, name) &&
	       consists_of(value, LOWERCASE UPPERCASE "-_.") && reads_as_name(value, strlen(value));
}

/* --- Credentials that can be replaced -------------------------------------------------------- */

bool secret_text_names_credential(const char *word, size_t len)
{
	static const char *const credentials[] = {
	    "*token",    "*secret",  "*password", "*passwd",        "*passphrase", "*authorization",
	    "*cookie",   "key",      "*[-_]key",  "*apikey",        "*accesskey",  "*secretkey",
	    "*[-_]pass", "*[-_]pwd", "*[-_]pat",  "*access_key_id", NULL};
	/* These select something, or decide whom the server trusts. */
	static const char *const exceptions[] = {"*@(public|host|ssh|project|space|sort)?key",
	                                         "*proxy?pass", NULL};
	char name[NAME_SIZE];

	(void)snprintf(name, sizeof name, "%.*s", (int)len, word);
	return len < sizeof name && matches_any(credentials, name) &&
	       !matches_any(exceptions, name) && !is_switch(name);
}

/* These have no meaning to a shell, or within the value of a query parameter. A variable may expand
 * to any others, so it is never replaceable as a part of a text. */
#define INERT ALPHANUMERIC "-._~%+="

/* Keys in base64 or hexadecimal can have slashes and colons too, but no dots. */
static bool is_long_key(const char *value)
{
	enum { KEY_MIN = 30 };
	size_t upper = 0;
	size_t digits = 0;

	for (const char *at = value; *at != '\0'; at++) {
		upper += isupper((unsigned char)*at) != 0;
		digits += isdigit((unsigned char)*at) != 0;
	}
	if (strlen(value) < KEY_MIN)
		return false;
	if (consists_of(value, DIGITS "abcdef-/:"))
		return strspn(value + strlen(value) - KEY_MIN, DIGITS "abcdef") == KEY_MIN;
	return consists_of(value, ALPHANUMERIC "+/=") && 3 * (upper + digits) >= strlen(value);
}

/* The last part of a JWT is much longer than a top-level domain or a file's extension. */
static bool ends_like_host(const char *value)
{
	enum { LABEL_MAX = 12 };
	const char *dot = strrchr(value, '.');

	return dot != NULL && strlen(dot + 1) <= LABEL_MAX &&
	       consists_of(dot + 1, LOWERCASE UPPERCASE);
}

static bool selects_something(const char *value)
{
	const bool is_url = strstr(value, "://") != NULL;
	const bool is_path =
	    strspn(value, "/.~") > 0 || (strchr(value, '/') != NULL && strchr(value, '.') != NULL);
	const bool is_host_or_file =
	    consists_of(value, LOWERCASE DIGITS "-_@./:") && strpbrk(value, "./:") != NULL;
	const bool is_option = text_starts_with(value, "--") && islower((unsigned char)value[2]);

	if (is_long_key(value))
		return false;
	return is_url || is_path || is_host_or_file || ends_like_host(value) || is_option ||
	       secret_text_is_common_setting(value);
}

/* Return whether text is one reference to a variable or file, without a default. */
static bool is_plain_reference(const char *text)
{
	struct reference reference;

	return reference_at(text, &reference) && reference.close[1] == '\0' &&
	       reference.fallback == NULL && isalpha((unsigned char)text[2]) &&
	       reference.name_start + strspn(reference.name_start, ALPHANUMERIC "_-./:") ==
	           reference.close;
}

/* Programs such as ssh pass their arguments to a shell. */
static bool is_inert_argument(const char *value)
{
	return value[0] != '-' && consists_of(value, INERT "/") && !selects_something(value);
}

static bool is_replaceable_value(const char *name, const char *value)
{
	struct reference reference;

	if (!secret_text_names_credential(name, strlen(name)))
		return false;
	if (reference_find(value, &reference))
		return is_plain_reference(skip_scheme(value));
	return name[0] == '-' ? is_inert_argument(value) : !selects_something(value);
}

/* Return whether the len bytes after a name lead to its value, and not past an empty one. */
static bool leads_to_value(const char *gap, size_t len)
{
	static const char *const forms[] = {"[= ]?([\"'])", "?(\"):?( )?(\")", NULL};
	char text[NAME_SIZE];

	(void)snprintf(text, sizeof text, "%.*s", (int)len, gap);
	return matches_any(forms, text);
}

/* Return the credential that the text at `at` introduces, if any. */
static struct secret_span find_replaceable(const char *at)
{
	const size_t len = word_length(at);
	const char *value = len > 0 ? find_value(at, len) : NULL;
	const char *end;
	char *copy;
	bool is_inert;

	if (text_starts_with(at, "://")) {
		value = at + strlen("://");
		end = value + strspn(value, INERT ":");
		is_inert = end[0] == '@' && value[0] != '-';
		return (struct secret_span){is_inert ? value : NULL, end, true};
	}
	if (value == NULL || !secret_text_names_credential(at, len) ||
	    !leads_to_value(at + len, (size_t)(value - at) - len))
		return (struct secret_span){0};
	/* NAME:VALUE may also be a host and port, or an image and its tag. */
	if (at[len] == ':' && skip_scheme(value) == at + len + 1)
		return (struct secret_span){0};
	value = skip_scheme(value);
	end = value + strcspn(value, SPACES "&;\"'");
	copy = strndup(value, (size_t)(end - value));
	is_inert = copy != NULL && is_inert_argument(copy);
	free(copy);
	return (struct secret_span){is_inert ? value : NULL, end, true};
}

char *secret_text_without_credentials(const char *name, const char *text)
{
	AUTO_BUF rest = buf_with_limit(SIZE_MAX);

	if (text == NULL)
		return NULL;
	if (is_replaceable_value(name, text))
		return strdup(SECRET_MASK);
	for (const char *at = text; *at != '\0';) {
		const struct secret_span span = find_replaceable(at);
		size_t kept = word_length(at) > 0 ? word_length(at) : 1;
		struct reference reference;

		if (span.start != NULL) {
			buf_printf(&rest, "%.*s" SECRET_MASK, (int)(span.start - at), at);
			at = span.end;
			continue;
		}
		/* A host, path or variable always selects something, as does text that extends it.
		 */
		if (strchr("/$}", at[0]) != NULL)
			kept = 1 + strcspn(at + 1, "?&;$" SPACES);
		if (reference_at(at, &reference))
			kept = (size_t)(reference.close - at);
		buf_bytes(&rest, at, kept);
		at += kept;
	}
	return buf_text(&rest) == NULL ? NULL : strdup(buf_text(&rest));
}
