/* Protection of forms against cross-site request forgery. A form's token is derived from an
 * unpredictable value that belongs to one browser, such as its session cookie, so every node can
 * check it without stored state. */
#ifndef LIB_WEB_CSRF_H
#define LIB_WEB_CSRF_H

#include "lib/http/conn.h"

/* The name of the form field that carries the token. */
#define CSRF_FIELD "csrf"

enum { CSRF_TOKEN_SIZE = 65 }; /* including the NUL */

/* Store the token for a browser's secret in ret. The token does not reveal the secret. If secret is
 * empty or memory is exhausted, the token is empty and never accepted. */
void csrf_token(const char *secret, char ret[CSRF_TOKEN_SIZE]);

/* Return true if request is the POST of a form with this token, and the browser does not report in
 * Sec-Fetch-Site that another origin sent it. */
bool csrf_accepts(const struct http_request *request, const char *token);

#endif
