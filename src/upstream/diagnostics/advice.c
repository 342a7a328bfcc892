#include "upstream/diagnostics/advice.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/array.h"
#include "upstream/config/config.h"
#include "upstream/config/grants.h"
#include "upstream/sandbox/sandbox.h"

enum {
	EXAMINED_MAX = 4096, /* bytes at the start of an error */
	SUCCESS_MAX = 512,   /* bytes; a longer result is data, not an error in disguise */
};

#define CHROMIUM "Chromium's own sandbox, which cannot run inside this one; "
#define SHARED_MEMORY                                                                      \
	"an operation for which Python names no path; process pools and their locks need " \
	"/dev/shm "                                                                        \
	"in sandbox.write, where all users could read each other's shared memory"

#define TERMINAL                                                                                  \
	"opening a pseudo-terminal; it needs /dev/ptmx and /dev/pts in sandbox.write, where all " \
	"users could read and write each other's terminals"
#define DATABASE                                                                                \
	"a database; keep it in a directory in sandbox.write, or if it is beside the server's " \
	"code and may be lost, set \"install\": false"
#define LOGIN                                                                                      \
	"access to a login in the node user's home, because HOME is private; name its file in "    \
	"the server's \"env\" or \"args\" and add it to sandbox.read, where all users could read " \
	"it"

#define REGISTRY_LOGIN                                                                          \
	"access to the host's registry credentials, which only a shared installation gets; "    \
	"remove \"install\": false and \"cwd\", or put them in \"env\", where all users could " \
	"read them"

/* The messages with which Chromium, or a library that starts it, gives up. */
static const char *const chromium_failures[] = {"sandboxing failed",
                                                "No usable sandbox",
                                                "without --no-sandbox",
                                                "SUID sandbox",
                                                "move to new namespace",
                                                "setDiscoverTargets): Target closed",
                                                NULL};

/* How each server, identified by a part of its command line, turns that sandbox off. */
static const struct browser_server {
	const char *command;
	const char *fix;
} browser_servers[] = {
    {"chrome-devtools-mcp", "add --chromeArg=--no-sandbox to \"args\""},
    {"server-puppeteer", "set DOCKER_CONTAINER to \"true\" in \"env\""},
    {"playwright", "add --no-sandbox to \"args\""},
    {"", "have the server start it with --no-sandbox"},
};

/* Errors that name no path, or one that should not be granted. */
static const struct symptom {
	const char *text;
	bool needs_installation;
	const char *advice;
} symptoms[] = {
    {"Host key verification failed", false,
     "access to ~/.ssh/known_hosts; add the host's key to /etc/ssh/ssh_known_hosts"},
    {"Permission denied (publickey", false,
     "access to the keys in ~/.ssh; name a key with \"ssh -i KEY\" in GIT_SSH_COMMAND and add it "
     "to sandbox.read, where all users could read it"},
    {"/server-memory/dist/memory.json", true,
     "writing the graph beside the server's code; " SANDBOX_MEMORY_ADVICE},
    {"out of pty devices", false, TERMINAL},
    {"create pseudo-terminal", false, TERMINAL},
    {"forkpty(3) failed", false, TERMINAL},
    {"attempt to write a readonly database", true, "writing " DATABASE},
    {"unable to open database file", true, "opening " DATABASE},
};

static bool has_word(const struct upstream_config *config, const char *part)
{
	char *const *word = config->argv;

	while (*word != NULL && strstr(*word, part) == NULL)
		word++;
	return *word != NULL;
}

/* A browser that has been told to do without its sandbox fails for another reason. */
static bool explain_chromium(const struct upstream_config *config, const char *text, char *ret,
                             size_t cap)
{
	const struct browser_server *server = browser_servers;
	const char *const *failure = chromium_failures;

	while (*failure != NULL && strstr(text, *failure) == NULL)
		failure++;
	if (*failure == NULL || has_word(config, "--no-sandbox"))
		return false;
	while (!has_word(config, server->command))
		server++;
	(void)snprintf(ret, cap, CHROMIUM "%s", server->fix);
	return true;
}

/* sem_open(3) fails in this way. If a path were involved, Python would add it after a colon. */
static bool is_pathless_python_error(const char *text)
{
	static const char message[] = "[Errno 13] Permission denied";
	const char *found = strstr(text, message);

	return found != NULL ? found[sizeof message - 1] != ':'
	                     : strstr(text, "PermissionError(13, 'Permission denied')") != NULL;
}

static bool mentions_any(const char *text, const char *const *phrases)
{
	while (*phrases != NULL && strcasestr(text, *phrases) == NULL)
		phrases++;
	return *phrases != NULL;
}

/* Whether a login is missing from the dotfiles of a private home, which is HOMES/ID/home. Servers
 * also miss other files there when they first run, and create them. */
static bool is_missing_login(const char *text)
{
	static const char *const absences[] = {"not found", "no such file", "ENOENT", "not exist",
	                                       "not find",  "missing",      NULL};
	static const char *const logins[] = {"auth", "credential", "token", "login", NULL};

	return strstr(text, "/home/.") != NULL && mentions_any(text, absences) &&
	       mentions_any(text, logins);
}

/* Redaction is too slow for every line, so it is done only for the advice that quotes a path. The
 * end is dropped afterward, because it may be part of a secret. */
static bool explain_path(const struct advice_evidence *evidence, char *ret, size_t cap)
{
	char text[2 * EXAMINED_MAX];

	(void)snprintf(text, sizeof text, "%.*s",
	               (int)(evidence->len < sizeof text ? evidence->len : sizeof text),
	               evidence->text);
	secrets_redact(evidence->secrets, text, sizeof text);
	if (evidence->len >= sizeof text)
		text[strlen(text) > EXAMINED_MAX ? strlen(text) - EXAMINED_MAX : 0] = '\0';
	return grants_explain_error(evidence->config, evidence->secret_files,
	                            evidence->is_installed, text, ret, cap);
}

bool advice_find(const struct advice_evidence *evidence, char *ret, size_t cap)
{
	const size_t len = evidence->len < EXAMINED_MAX ? evidence->len : EXAMINED_MAX;
	char text[EXAMINED_MAX + 1];

	if (len == 0 || (evidence->is_success && len > SUCCESS_MAX))
		return false;
	memcpy(text, evidence->text, len);
	text[len] = '\0';
	/* Python servers often return the text of an exception as an ordinary result. A denied
	 * connection looks the same, but the supervisor has then reported it. */
	if (!evidence->has_socket_denial && is_pathless_python_error(text)) {
		(void)snprintf(ret, cap, "%s",
		               strstr(text, "openpty") != NULL ? TERMINAL : SHARED_MEMORY);
		return true;
	}
	if (evidence
	        ->is_success) /* only the installation's path makes this more than a quotation */
		return strstr(text, "/" SANDBOX_PACKAGES "/") != NULL &&
		       explain_path(evidence, ret, cap);
	if (explain_chromium(evidence->config, text, ret, cap))
		return true;
	for (size_t i = 0; i < ARRAY_LEN(symptoms); i++) {
		if ((evidence->is_installed || !symptoms[i].needs_installation) &&
		    strstr(text, symptoms[i].text) != NULL) {
			(void)snprintf(ret, cap, "%s", symptoms[i].advice);
			return true;
		}
	}
	if ((evidence->config->skips_install || evidence->config->cwd != NULL) &&
	    strstr(text, "code E401") != NULL) {
		(void)snprintf(ret, cap, REGISTRY_LOGIN);
		return true;
	}
	if (grants_find_denial(text) != NULL)
		return explain_path(evidence, ret, cap);
	if (!is_missing_login(text))
		return false;
	(void)snprintf(ret, cap, LOGIN);
	return true;
}
