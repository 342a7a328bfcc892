/* Connects auth/oauth_client/token_request.h to the HTTP client. */
#ifndef UPSTREAM_AUTH_TOKEN_RESPONSE_H
#define UPSTREAM_AUTH_TOKEN_RESPONSE_H

#include "auth/oauth_client/token_request.h"
#include "lib/http/io/fetch.h"

/* Interpret the finished fetch of a request to an authorization server. If the server is
 * unavailable and sent Retry-After, the delay is in wait_ms and in the error's texts. */
struct oauth_response oauth_response_of_fetch(const struct oauth_request *request,
                                              const struct http_fetch *fetch);

#endif
