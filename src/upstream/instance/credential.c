#include "upstream/instance/credential.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/alloc.h"
#include "upstream/config/config.h"
#include "upstream/config/user_values.h"
#include "upstream/core/state.h"
#include "upstream/diagnostics/health.h"
#include "upstream/instance/assignment.h"
#include "upstream/instance/login.h"
#include "upstream/instance/state.h"
#include "upstream/provider/result.h"

struct credential_wait {
	struct queue link; /* in upstream.credential_waits */
	struct upstream *upstream;
	struct user_credential_request request;
	enum user_credential_kind kind;
	char *destination;
	credential_ready_cb on_ready;
};

/* Returns USER_CREDENTIAL_KINDS if the upstream needs none. */
static enum user_credential_kind kind_of(const struct upstream_config *config)
{
	if (config->needs_secret)
		return USER_CREDENTIAL_SECRET;
	return config->needs_login ? USER_CREDENTIAL_TOKEN : USER_CREDENTIAL_KINDS;
}

static void fail_call(const struct upstream *up, struct call *call, const char *cause,
                      const char *fix)
{
	char text[2 * UPSTREAM_REASON_MAX];

	(void)snprintf(text, sizeof text, "%.64s: %s", up->config->name, cause);
	provider_result_refuse(call, text, fix);
}

static void wait_free(struct credential_wait *wait)
{
	queue_remove(&wait->link);
	free(wait->destination);
	free(wait);
}

/* A reload during the wait must not send the credential elsewhere. */
static bool is_current(const struct credential_wait *wait)
{
	const struct upstream *up = wait->upstream;
	char *destination = user_values_destination(up->config);
	const bool current = !up->removed && up->config->login_problem == NULL &&
	                     kind_of(up->config) == wait->kind && destination != NULL &&
	                     strcmp(destination, wait->destination) == 0;

	free(destination);
	return current;
}

static void on_done(struct user_credential_request *request, const char *credential,
                    const struct error *error)
{
	const enum status st = error == NULL ? ST_OK : error->code;
	struct credential_wait *wait = CONTAINER_OF(request, struct credential_wait, request);
	const credential_ready_cb on_ready = wait->on_ready;
	const bool current = is_current(wait);
	struct upstream *up = wait->upstream;
	struct call *call = request->call;
	struct instance *inst = upstream_find_instance(up, &call->affinity_key);

	/* An instance must not keep a credential that its user has deleted. */
	if (st == ST_NOT_FOUND && inst != NULL && inst->role == INSTANCE_ASSIGNED)
		instance_drop_user_values(inst);
	if (st == ST_IO && wait->kind == USER_CREDENTIAL_TOKEN) {
		char text[UPSTREAM_REASON_MAX];

		error_format(error, ERROR_FOR_OPERATOR, text, sizeof text);
		upstream_count_failure(up, call, text);
	}
	if (st == ST_NOT_FOUND)
		call->lacks_credential = true;
	wait_free(wait);
	if (st == ST_OK && current)
		on_ready(up, call, credential);
	else if (st == ST_OK)
		fail_call(up, call, "its settings have changed", "send it again");
	else if (st == ST_NOT_FOUND && current && up->config->needs_login)
		login_send_link(up, call, EFFECT_NONE, "your account is not connected", NULL);
	else
		fail_call(up, call, error->message, error->fix);
}

void credential_await(struct upstream *up, struct call *call, credential_ready_cb on_ready)
{
	const enum user_credential_kind kind = kind_of(up->config);
	const char *user = call->context.caller.identity.user;
	struct credential_wait *wait;
	char *destination;

	if (up->config->login_problem != NULL) {
		fail_call(up, call, up->config->login_problem, NULL);
		return;
	}
	if (kind == USER_CREDENTIAL_KINDS || user == NULL) {
		on_ready(up, call, NULL);
		return;
	}
	if (up->set->ops.is_program != NULL &&
	    up->set->ops.is_program(up->set->ops.arg, &call->context.caller)) {
		fail_call(up, call, "it needs a person's credential, which a program cannot have",
		          NULL);
		return;
	}
	if (up->set->ops.user_credentials[kind] == NULL) {
		fail_call(up, call, "it needs a credential of yours, which this node cannot store",
		          "ask an operator to set account_url and secrets_key_file");
		return;
	}
	destination = user_values_destination(up->config);
	wait = xmalloc(sizeof *wait);
	*wait = (struct credential_wait){.upstream = up,
	                                 .kind = kind,
	                                 .destination = destination,
	                                 .on_ready = on_ready,
	                                 .request = {.user = user,
	                                             .upstream = up->config->name,
	                                             .destination = destination,
	                                             .call = call,
	                                             .done = on_done}};
	queue_push(&up->credential_waits, &wait->link);
	up->set->ops.user_credentials[kind]->get(&wait->request);
}

/* Return the wait of call or, if that is NULL, the first for the instance of key. */
static struct credential_wait *find_wait(const struct upstream *up, const struct call *call,
                                         const struct affinity_key *key)
{
	const struct queue *waits = &up->credential_waits;

	for (struct queue *pos = waits->next; pos != waits; pos = pos->next) {
		struct credential_wait *wait = CONTAINER_OF(pos, struct credential_wait, link);

		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): waits are unlinked first */
		const struct call *waiting = wait->request.call;

		if (call != NULL && waiting == call)
			return wait;
		if (call == NULL && memcmp(&waiting->affinity_key, key, sizeof *key) == 0)
			return wait;
	}
	return NULL;
}

static void cancel_wait(struct credential_wait *wait)
{
	wait->upstream->set->ops.user_credentials[wait->kind]->cancel(&wait->request);
	wait_free(wait);
}

bool credential_cancel(struct upstream *up, const struct call *call)
{
	struct credential_wait *wait = find_wait(up, call, &call->affinity_key);

	if (wait == NULL)
		return false;
	cancel_wait(wait);
	return true;
}

bool credential_is_awaited(const struct upstream *up, const struct affinity_key *key)
{
	return find_wait(up, NULL, key) != NULL;
}

void credential_relocate(struct upstream *up, const struct affinity_key *key)
{
	struct credential_wait *wait;

	while ((wait = find_wait(up, NULL, key)) != NULL) {
		struct call *call = wait->request.call;

		cancel_wait(wait);
		if (!call_reroute(call, REROUTE_MOVED))
			fail_call(up, call, "its instance moved to another node", "send it again");
	}
}
