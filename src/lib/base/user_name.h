/* Comparing user names. The ASCII case of an email address is ignored; other names are exact. */
#ifndef LIB_BASE_USER_NAME_H
#define LIB_BASE_USER_NAME_H

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* Return whether a name counts as an email address. */
static inline bool user_name_is_address(const char *name)
{
	return strchr(name, '@') != NULL;
}

/* Return whether two names are those of the same user. */
static inline bool user_names_equal(const char *a, const char *b)
{
	return (user_name_is_address(a) ? strcasecmp(a, b) : strcmp(a, b)) == 0;
}

/* Return the spelling that all equal names share: name itself or, for an address, a lowercase copy
 * in buffer, truncated to its size. */
static inline const char *user_name_fold(const char *name, char *buffer, size_t size)
{
	size_t len = 0;

	if (!user_name_is_address(name))
		return name;
	for (; name[len] != '\0' && len + 1 < size; len++)
		buffer[len] = (char)tolower((unsigned char)name[len]);
	buffer[len] = '\0';
	return buffer;
}

#endif
