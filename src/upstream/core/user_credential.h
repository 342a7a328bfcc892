/* How an upstream obtains the credential that a user has stored for it. HTTP thread only.
 *
 * Before each call, the instance's owner asks the source of that kind of credential, and the call
 * waits for the answer. A source is registered in gateway_config.user_credentials. */
#ifndef UPSTREAM_CORE_USER_CREDENTIAL_H
#define UPSTREAM_CORE_USER_CREDENTIAL_H

#include <stddef.h>

#include "lib/base/error.h"
#include "lib/base/status.h"

struct call;
struct upstream_set;

enum user_credential_kind {
	/* A JSON object with each ${user:secret:NAME}. A change restarts the user's instance. */
	USER_CREDENTIAL_SECRET,
	/* An OAuth access token, for an upstream whose needs_login is set. It is sent as
	 * "Authorization: Bearer", and a change keeps the upstream's session. */
	USER_CREDENTIAL_TOKEN,
	USER_CREDENTIAL_KINDS
};

struct user_credential_request;

/* See user_credential_request.done. */
typedef void (*user_credential_cb)(struct user_credential_request *request, const char *credential,
                                   const struct error *error);

/* A request for a credential. It and its strings stay valid until it is done or canceled. */
struct user_credential_request {
	const char *user;
	const char *upstream;    /* its name */
	const char *destination; /* its URL, or its command and arguments */
	struct call *call;       /* the call that waits; NULL if an instance needs a token */
	const char *rejected;    /* a token that the upstream has answered with 401, or NULL */
	/* The source calls this once, possibly before get() returns, with the credential or an
	 * error; the other is NULL. Both are borrowed. After an error, the call fails without
	 * running. Its code is ST_NOT_FOUND if the user must supply the credential. For a token,
	 * ST_IO means that the upstream's login provider has failed. */
	user_credential_cb done;
	void *source_data; /* for the source */
};

struct user_credential_source {
	void (*get)(struct user_credential_request *request);
	/* The call was canceled: do not call done, and do not use request any more. */
	void (*cancel)(struct user_credential_request *request);
	/* Count the stored credentials for the named upstream that work now, but would not with the
	 * proposed upstreams. */
	size_t (*count_lost)(const char *upstream, const struct upstream_set *proposed);
};

#endif
