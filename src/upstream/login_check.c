#include "upstream/login_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/upstream_oauth/discovery.h"
#include "lib/base/alloc.h"
#include "lib/http/io/fetch.h"
#include "upstream/auth/credentials.h"
#include "upstream/config/config.h"
#include "upstream/config/file.h"
#include "upstream/config/findings.h"
#include "upstream/config/layout.h"

enum { CONCURRENT_MAX = 32 };

/* The check of one upstream. */
struct check {
	const struct upstream_config *config;
	struct error_list warnings;
};

/* All checks. They start in order. */
struct check_run {
	struct upstream_file *file;
	struct check *checks;
	size_t n;
	size_t started;
	size_t finished;
	struct checker *checkers; /* CONCURRENT_MAX of them */
	const struct http_guard *guard;
	struct http_pool *upstream_pool;
	struct http_pool *metadata_pool; /* separate, so that all its connections pass the guard */
};

/* Performs one check after another. */
struct checker {
	struct check_run *run;
	struct check *check;
	struct http_fetch fetch;
	struct discovery discovery;
};

/* Finish the current check, with a warning if problem is not NULL. */
static void finish_check(struct checker *checker, const char *key, const char *fix,
                         const char *problem, const char *cause)
{
	struct check *check = checker->check;
	struct upstream_file *file = checker->run->file;
	struct error_list *warnings = file->warnings;

	file->warnings = &check->warnings;
	if (problem != NULL)
		upstream_config_warn(check->config, UPSTREAM_LOG_WARNING, key, fix, "%s%s", problem,
		                     cause);
	file->warnings = warnings;
	checker->check = NULL;
	checker->run->finished++;
}

static void fail_to_ask(struct checker *checker, const char *cause)
{
	finish_check(checker, "url", "check \"url\" and try again",
	             "cannot check whether it needs a login: ", cause);
}

/* --- Discovery ------------------------------------------------------------------------------- */

static void on_metadata(struct http_fetch *fetch);

static void continue_discovery(struct checker *checker)
{
	struct discovery *discovery = &checker->discovery;
	const struct http_client_request request = {.method = "GET",
	                                            .url = discovery_next_url(discovery),
	                                            .headers = "Accept: application/json\n",
	                                            .guard = checker->run->guard};

	if (request.url != NULL) {
		if (http_fetch_start(&checker->fetch, checker->run->metadata_pool, &request,
		                     OAUTH_DOCUMENT_MAX, on_metadata) == ST_OK)
			return;
		(void)snprintf(discovery->error, sizeof discovery->error,
		               "fetching its OAuth metadata failed: %s", checker->fetch.failure);
	}
	finish_check(checker, "oauth", "see doc/guides/connected-accounts.md",
	             discovery->server == NULL ? "users cannot connect: " : NULL, discovery->error);
	discovery_close(discovery);
}

static void on_metadata(struct http_fetch *fetch)
{
	struct checker *checker = CONTAINER_OF(fetch, struct checker, fetch);
	struct discovery *discovery = &checker->discovery;

	if (fetch->failure[0] != '\0' && fetch->code < 300)
		(void)snprintf(discovery->error, sizeof discovery->error,
		               "fetching its OAuth metadata failed: %s", fetch->failure);
	else if (!discovery_follow_redirect(discovery, fetch->code, fetch->location))
		discovery_on_response(discovery, fetch->code, buf_view(&fetch->body));
	continue_discovery(checker);
}

/* --- The challenge --------------------------------------------------------------------------- */

/* Only the headers of the response matter. */
static void request_challenge(struct checker *checker, const char *method, struct bytes_view body,
                              void (*on_done)(struct http_fetch *fetch))
{
	const struct upstream_config *config = checker->check->config;
	const char *configured = credentials_config(config->credentials)->headers;
	json_auto_t *headers = json_sprintf(
	    "Accept: application/json, text/event-stream\nContent-Type: application/json\n%s",
	    configured == NULL ? "" : configured);
	struct http_client_request request = {.method = method,
	                                      .url = config->url,
	                                      .headers = json_string_value(headers),
	                                      .body = body};

	(void)credentials_check_certificate(config->credentials, 1);
	request.client_pem = credentials_client_pem(config->credentials);
	if (http_fetch_start(&checker->fetch, checker->run->upstream_pool, &request, 1, on_done) !=
	    ST_OK)
		fail_to_ask(checker, checker->fetch.failure);
}

static void on_challenge(struct http_fetch *fetch)
{
	struct checker *checker = CONTAINER_OF(fetch, struct checker, fetch);
	const struct upstream_config *config = checker->check->config;
	const bool offers_login =
	    fetch->code == 401 && strcasestr(fetch->challenge, "Bearer") != NULL;

	if (fetch->code == 0) {
		fail_to_ask(checker, fetch->failure);
	} else if (fetch->code / 100 == 3 || fetch->code == 429 || fetch->code >= 500) {
		fail_to_ask(checker, "it redirects or is unavailable");
	} else if (config->login != NULL || offers_login) {
		discovery_start(&checker->discovery, config->url, fetch->challenge, config->login);
		continue_discovery(checker);
	} else {
		finish_check(checker, "url", "check the credentials in its entry",
		             fetch->code == 401 ? "it responds with HTTP 401 and offers no login"
		                                : NULL,
		             "");
	}
}

/* A server that has only the HTTP+SSE transport rejects a POST. */
static void on_ping_response(struct http_fetch *fetch)
{
	if (fetch->code == 404 || fetch->code == 405)
		request_challenge(CONTAINER_OF(fetch, struct checker, fetch), "GET",
		                  (struct bytes_view){NULL, 0}, on_challenge);
	else
		on_challenge(fetch);
}

/* --- Running the checks ---------------------------------------------------------------------- */

/* A ping creates no session. */
static void keep_busy(struct checker *checker)
{
	static const char ping[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}";
	struct check_run *run = checker->run;

	while (checker->check == NULL && run->started < run->n) {
		checker->check = &run->checks[run->started++];
		if (run->metadata_pool == NULL)
			fail_to_ask(checker, "out of memory or descriptors");
		else
			request_challenge(checker, "POST", text_view(ping), on_ping_response);
	}
}

static bool advance_checks(struct uv_loop_s *loop, void *arg)
{
	struct check_run *run = arg;

	if (run->started == 0 && loop != NULL &&
	    http_pool_open(loop, &run->upstream_pool) == ST_OK &&
	    http_pool_open(loop, &run->metadata_pool) != ST_OK)
		run->metadata_pool = NULL;
	for (size_t i = 0; i < CONCURRENT_MAX; i++) {
		run->checkers[i].run = run;
		keep_busy(&run->checkers[i]);
	}
	if (run->finished < run->n)
		return true;
	for (size_t i = 0; i < CONCURRENT_MAX; i++)
		http_fetch_close(&run->checkers[i].fetch);
	http_pool_close(run->upstream_pool);
	http_pool_close(run->metadata_pool);
	return false;
}

void upstream_check_logins(struct upstream_file *file, const struct http_guard *guard)
{
	struct check_run run = {.file = file, .guard = guard};
	size_t count = 0;

	QUEUE_EACH (const struct upstream_config, config, &file->configs, link)
		count += config->allows_login;
	if (count == 0)
		return;
	run.checks = xcalloc(count, sizeof *run.checks);
	QUEUE_EACH (const struct upstream_config, config, &file->configs, link) {
		if (config->allows_login)
			run.checks[run.n++].config = config;
	}
	run.checkers = xcalloc(CONCURRENT_MAX, sizeof *run.checkers);
	http_fetch_run_loop(advance_checks, &run);
	free(run.checkers);
	for (size_t i = 0; i < run.n; i++) {
		const struct upstream_config *config = run.checks[i].config;
		AUTO_ERROR_LIST found = run.checks[i].warnings;

		upstream_config_add_for_entry(file->warnings, file->json, config->name, NULL,
		                              &found);
	}
	free(run.checks);
}
