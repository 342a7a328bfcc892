/* Recognizes Erlang cookies that an attacker could guess, for the alarm, `validate` and `doctor`.
 */
#ifndef CONFIG_WEAK_COOKIE_H
#define CONFIG_WEAK_COOKIE_H

struct node_config;

/* A finding. Its texts do not quote the cookie, and its pointers are static. */
struct weak_cookie {
	const char *setting; /* "cookie" or "previous_cookie" */
	char problem[160];
	const char *remedy;
	bool is_exposed; /* the distribution port is not limited to a loopback address */
};

/* Return whether the cookie, or else the previous cookie, is short, repetitive or a published
 * example. If so, describe it in *ret. A cookie that is not set is not weak. */
bool weak_cookie_find(const struct node_config *config, struct weak_cookie *ret);

#endif
