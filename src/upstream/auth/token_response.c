#include "upstream/auth/token_response.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void append_wait(char *text, size_t size, int64_t wait_ms)
{
	const size_t len = strlen(text);

	(void)snprintf(text + len, size - len, "; the provider asks to wait %" PRId64 " s",
	               wait_ms / 1000);
}

struct oauth_response oauth_response_of_fetch(const struct oauth_request *request,
                                              const struct http_fetch *fetch)
{
	struct oauth_response response =
	    fetch->failure[0] != '\0'
	        ? oauth_response_missing(fetch->failure, fetch->sent)
	        : oauth_response_read(request, fetch->code, buf_view(&fetch->body));
	struct oauth_error *error = &response.error;

	if (response.outcome == OAUTH_UNAVAILABLE || response.outcome == OAUTH_UNCERTAIN)
		response.wait_ms = oauth_wait_ms(fetch->code, fetch->retry_after_ms);
	if (response.wait_ms > 0) {
		append_wait(error->summary, sizeof error->summary, response.wait_ms);
		append_wait(error->detail, sizeof error->detail, response.wait_ms);
	}
	return response;
}
