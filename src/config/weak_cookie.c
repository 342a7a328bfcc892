#include "config/weak_cookie.h"

#include <stdio.h>
#include <string.h>

#include "config/config.h"
#include "lib/base/address.h"
#include "lib/base/array.h"

enum {
	COOKIE_LENGTH_MIN = 16,  /* 16 random letters provide 75 bits of entropy */
	COOKIE_DISTINCT_MIN = 5, /* 16 random hex digits have fewer once in two million times */
};

/* The values from any release's documentation that are long enough to pass otherwise. */
static const char *const published_cookies[] = {
    "replace-with-your-secret",
    "a-secret-of-yours",
    /* An environment file does not run commands. */
    "$(openssl rand -hex 32)",
};

static size_t count_distinct_characters(const char *text)
{
	size_t count = 0;

	for (; *text != '\0'; text++)
		count += strchr(text + 1, *text) == NULL;
	return count;
}

/* Return what is wrong with a cookie, or NULL. */
static const char *describe_weakness(const char *cookie)
{
	if (cookie[0] == '\0')
		return NULL;
	if (strlen(cookie) < COOKIE_LENGTH_MIN)
		return "has fewer than 16 characters";
	if (count_distinct_characters(cookie) < COOKIE_DISTINCT_MIN)
		return "repeats a few characters";
	for (size_t i = 0; i < ARRAY_LEN(published_cookies); i++) {
		if (strcmp(cookie, published_cookies[i]) == 0)
			return "is a published example";
	}
	return NULL;
}

bool weak_cookie_find(const struct node_config *config, struct weak_cookie *ret)
{
	const char *weakness = describe_weakness(config->cookie);
	const char *subject = "the cookie";
	union address address;

	ret->setting = "cookie";
	ret->remedy = "rotate it to the output of `openssl rand -hex 32` (RB-001, Weak cookie)";
	if (weakness == NULL) {
		weakness = describe_weakness(config->previous_cookie);
		subject = "the previous cookie";
		ret->setting = "previous_cookie";
		ret->remedy = "finish the rotation (RB-001, Rotating the cookie)";
	}
	if (weakness == NULL)
		return false;
	ret->is_exposed =
	    !address_parse(config->dist_interface, 0, &address) || !address_is_loopback(&address);
	(void)snprintf(ret->problem, sizeof ret->problem, "%s %s%s", subject, weakness,
	               ret->is_exposed ? ", and the distribution port is open to other hosts" : "");
	return true;
}
