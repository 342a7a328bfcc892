#include "auth/sign_in/user.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "auth/identity/allow_list.h"
#include "auth/identity/user.h"
#include "lib/base/array.h"
#include "lib/base/json_text.h"

/* Some providers send booleans as strings. */
static bool is_true(const json_t *claim)
{
	const char *text = json_string_value(claim);

	return json_is_true(claim) ||
	       (text != NULL && (strcmp(text, "true") == 0 || strcmp(text, "1") == 0));
}

/* Microsoft Entra ID has no email_verified. Its optional claim xms_edov says that the owner of the
 * address's domain has been verified. */
static const json_t *find_verification(const json_t *claims)
{
	const json_t *standard = json_object_get(claims, "email_verified");

	return standard != NULL ? standard : json_object_get(claims, "xms_edov");
}

/* Anyone can create a personal Google account with a company's address, and keep it after leaving.
 * Only the accounts that the company manages have its domain in "hd". */
static bool is_managed_domain(const struct sign_in_settings *settings, const json_t *claims,
                              const char *domain)
{
	const char *hosted = json_opt_str(claims, "hd");

	if (hosted != NULL)
		return strcasecmp(hosted, domain) == 0;
	return !oauth_issuers_match(settings->issuer, OAUTH_GOOGLE_ISSUER) ||
	       strcasecmp(domain, "gmail.com") == 0;
}

static void read_email(const struct sign_in_settings *settings, const json_t *claims,
                       char ret[OIDC_NAME_SIZE])
{
	const char *email = json_opt_str(claims, "email");
	const char *at_sign = email == NULL ? NULL : strchr(email, '@');

	if (email == NULL || (find_verification(claims) == NULL && strcasecmp(email, ret) == 0))
		return;
	memset(ret, 0, OIDC_NAME_SIZE);
	if (at_sign == NULL || at_sign == email || strchr(at_sign + 1, '@') != NULL ||
	    strlen(email) >= OIDC_NAME_SIZE || !is_true(find_verification(claims)) ||
	    !is_managed_domain(settings, claims, at_sign + 1))
		return;
	for (size_t i = 0; email[i] != '\0'; i++)
		ret[i] = (char)tolower((unsigned char)email[i]);
}

/* Entra replaces a long list of groups with a reference to Microsoft Graph, or with a flag. */
static bool has_group_overage(const struct sign_in_settings *settings, const json_t *claims)
{
	return json_object_get(json_object_get(claims, "_claim_names"), settings->groups_claim) !=
	           NULL ||
	       (strcmp(settings->groups_claim, "groups") == 0 &&
	        is_true(json_object_get(claims, "hasgroups")));
}

bool oidc_claims_are_incomplete(const struct sign_in_settings *settings, json_t *claims)
{
	return oauth_find_claim(claims, settings->user_claim) == NULL ||
	       find_verification(claims) == NULL ||
	       (settings->groups_claim[0] != '\0' &&
	        oauth_find_claim(claims, settings->groups_claim) == NULL);
}

bool oidc_claims_suffice(const struct sign_in_settings *settings, const json_t *allow,
                         json_t *claims)
{
	struct sign_in_user user = {.groups = NULL};
	const bool lacks_email =
	    find_verification(claims) == NULL &&
	    (allow_list_uses(allow, "domain:") || allow_list_uses(allow, "user:"));
	const bool lacks_groups = oauth_find_claim(claims, settings->groups_claim) == NULL &&
	                          settings->groups_claim[0] != '\0' &&
	                          allow_list_uses(allow, "group:");
	const bool suffice = sign_in_user_read(settings, claims, &user) == NULL &&
	                     ((!lacks_email && !lacks_groups) ||
	                      allow_list_admits(allow, user.name, user.email, user.groups));

	json_decref(user.groups);
	return suffice;
}

bool oidc_claims_merge(json_t *claims, json_t *userinfo)
{
	static const char *const email_claims[] = {"email", "email_verified", "xms_edov"};
	const bool keep_own =
	    json_object_get(claims, "email") != NULL && find_verification(claims) != NULL;

	/* An address and its verification must come from the same source. */
	for (size_t i = 0; i < ARRAY_LEN(email_claims); i++)
		(void)json_object_del(keep_own ? userinfo : claims, email_claims[i]);
	return json_object_update_missing(claims, userinfo) == 0;
}

static const char *explain_missing_email(const json_t *claims)
{
	if (find_verification(claims) == NULL || json_opt_str(claims, "email") == NULL)
		return "the provider sent no verified email address: have it send email and "
		       "email_verified (in Microsoft Entra ID, the optional claims email and "
		       "xms_edov), or set oidc_user_claim to a claim that users cannot change";
	if (strlen(json_get_str(claims, "email")) >= OIDC_NAME_SIZE)
		return "the email address is longer than 200 bytes";
	if (!is_true(find_verification(claims)))
		return "the provider marks the email address as unverified: verify it there, or "
		       "set oidc_user_claim to a claim that users cannot change";
	return "the provider sent no verified email address of an account that the company manages";
}

const char *sign_in_user_read(const struct sign_in_settings *settings, json_t *claims,
                              struct sign_in_user *ret)
{
	const char *name = json_string_value(oauth_find_claim(claims, settings->user_claim));
	json_t *groups = settings->groups_claim[0] == '\0'
	                     ? NULL
	                     : oauth_find_claim(claims, settings->groups_claim);

	read_email(settings, claims, ret->email);
	if (strcmp(settings->user_claim, "email") == 0) {
		if (ret->email[0] == '\0')
			return explain_missing_email(claims);
		name = ret->email;
	} else if (name == NULL) {
		name = ret->name;
	}
	if (!user_name_is_valid(name) || strlen(name) >= OIDC_NAME_SIZE)
		return "the claim that oidc_user_claim names is missing, or is not a string of 1 "
		       "to "
		       "200 bytes without control characters";
	memmove(ret->name, name, strlen(name) + 1);
	if (has_group_overage(settings, claims))
		return "the provider omitted the groups, as there are too many: limit the groups "
		       "that it includes, or use app roles and set oidc_groups_claim to roles";
	if (groups == NULL && ret->groups != NULL)
		return NULL;
	json_decref(ret->groups);
	ret->groups = oauth_claim_strings(groups, "");
	if (ret->groups == NULL)
		return "the claim that oidc_groups_claim names must be a string or an array of at "
		       "most 256 strings";
	return NULL;
}

bool sign_in_user_identify(const struct sign_in_settings *settings, const char *subject,
                           struct sign_in_user *user)
{
	char toggled[OAUTH_SETTING_MAX + 1];
	const int len = snprintf(toggled, sizeof toggled, "%s/", settings->issuer);

	if (len > 1 && toggled[len - 2] == '/')
		toggled[len - 2] = '\0';
	return oauth_principal_of(settings->issuer, subject, user->principal) &&
	       oauth_principal_of(toggled, subject, user->alias);
}

bool sign_in_user_succeeds(const struct sign_in_settings *settings, const json_t *allow,
                           const struct sign_in_user *user, const json_t *account)
{
	const char *issuer = json_opt_str(account, "issuer"); /* optional */
	const char *email = json_opt_str(account, "email");

	if (settings->previous_issuer[0] == '\0' || email == NULL ||
	    (issuer != NULL && !oauth_issuers_match(issuer, settings->previous_issuer)))
		return false;
	return email[0] == '\0' || strcmp(email, user->email) == 0 ||
	       allow_list_admits(allow, user->name, NULL, NULL);
}
