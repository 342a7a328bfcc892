#include "node/feature/sign_in/result.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "gateway/frontend/browser.h"
#include "lib/base/json_text.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "lib/web/page.h"
#include "node/feature/secrets/key_file.h"
#include "node/feature/sign_in/config.h"
#include "replication/store/store.h"

#define RESULT_COOKIE "erlmcp-result"
#define ID_PARAMETER  "result"

enum { RESULT_LIFETIME_S = 3600, ID_SIZE = 17 };

/* --- Pages ----------------------------------------------------------------------------------- */

void result_render(struct buf *html, const struct page_result *result)
{
	if (result->status >= 400)
		html_printf(html, "<p class=\"error\" role=\"alert\">%s</p>", result->message);
	else
		html_printf(html, "<p class=\"%s\" role=\"status\">%s</p>",
		            result->is_warning ? "warning" : "notice", result->message);
	if (result->detail != NULL)
		html_printf(
		    html, "<details><summary>Details for an operator</summary><p>%s</p></details>",
		    result->detail);
	if (result->sign_in != NULL)
		html_printf(html, "<p><a class=\"button\" href=\"%s/sign-in\">%s</a></p>",
		            sign_in_base_url(), result->sign_in);
}

void result_send_page(struct frontend *f, uint64_t connection, const struct page_result *result,
                      const struct cookie *cookies)
{
	struct buf html;

	page_begin(&html, result->title);
	result_render(&html, result);
	if (result->sign_in == NULL)
		page_put_account_link(&html);
	frontend_send_page(f, connection, result->status, &html, cookies);
}

/* --- The cookie ------------------------------------------------------------------------------ */

static json_t *encode_text(const char *text)
{
	return text != NULL ? json_text(text) : NULL;
}

static bool seal_result(const struct page_result *result, const char *id, struct buf *out)
{
	AUTO_BUF plain = buf_with_limit(COOKIE_VALUE_MAX);

	json_write(&plain,
	           json_pack("{s:i, s:i, s:o*, s:I, s:o*, s:o*, s:o*, s:o*, s:b}", "status",
	                     (int)result->status, "claim", (int)result->claim, "upstream",
	                     encode_text(result->upstream), "since_ms",
	                     (json_int_t)result->since_ms, "title", encode_text(result->title),
	                     "message", encode_text(result->message), "detail",
	                     encode_text(result->detail), "sign_in", encode_text(result->sign_in),
	                     "warning", result->is_warning));
	return buf_status(&plain) == ST_OK &&
	       keyring_seal(secrets_keyring(), KEYRING_BINDING("result", id), buf_view(&plain),
	                    out) == ST_OK &&
	       buf_text(out) != NULL;
}

bool result_is_requested(const struct http_head *head)
{
	char id[ID_SIZE];

	return form_field(form_of_query(head), ID_PARAMETER, id, sizeof id) != ST_NOT_FOUND;
}

json_t *result_read(const struct http_head *head, struct page_result *ret)
{
	char sealed[COOKIE_VALUE_MAX + 1];
	char id[ID_SIZE];
	AUTO_BUF plain = buf_with_limit(COOKIE_VALUE_MAX);
	json_t *json = NULL;

	if (form_field(form_of_query(head), ID_PARAMETER, id, sizeof id) == ST_OK &&
	    cookie_value(head, RESULT_COOKIE, sealed, sizeof sealed) == ST_OK &&
	    keyring_unseal(secrets_keyring(), KEYRING_BINDING("result", id), text_view(sealed),
	                   &plain) == ST_OK)
		json = json_parse(buf_view(&plain));
	*ret = (struct page_result){.status = (unsigned)json_get_int(json, "status"),
	                            .claim = (enum result_claim)json_get_int(json, "claim"),
	                            .upstream = json_opt_str(json, "upstream"),
	                            .since_ms = json_get_int(json, "since_ms"),
	                            .title = json_opt_str(json, "title"),
	                            .message = json_opt_str(json, "message"),
	                            .detail = json_opt_str(json, "detail"),
	                            .sign_in = json_opt_str(json, "sign_in"),
	                            .is_warning = json_get_bool(json, "warning")};
	return json;
}

/* --- Responding ------------------------------------------------------------------------------ */

/* A node of an earlier release ignores the result. The state that it shows stands in for a notice,
 * but it would hide a failure, and sign a user in who has just signed out. */
static bool needs_direct_response(const struct frontend *f, const struct page_result *result)
{
	return result->status == 503 ||
	       (result->title != NULL && frontend_state_version(f) < STATE_VERSION_0_12);
}

void result_send(struct frontend *f, uint64_t connection, const struct page_result *result,
                 const struct cookie *cookies)
{
	struct cookie all[BROWSER_COOKIES_MAX + 1] = {};
	AUTO_BUF sealed = buf_with_limit(COOKIE_VALUE_MAX);
	AUTO_BUF url = buf_with_limit(HTTP_TARGET_MAX);
	char id[ID_SIZE];
	size_t n = 0;

	(void)snprintf(id, sizeof id, "%016" PRIx64, frontend_random(f));
	for (; cookies != NULL && cookies[n].name != NULL; n++)
		all[n] = cookies[n];
	assert(n < BROWSER_COOKIES_MAX);
	if (!needs_direct_response(f, result) && seal_result(result, id, &sealed)) {
		all[n] = (struct cookie){RESULT_COOKIE, buf_text(&sealed), RESULT_LIFETIME_S};
	} else if (result->title != NULL) {
		result_send_page(f, connection, result, cookies);
		return;
	}
	buf_printf(&url, "%s" ACCOUNT_PATH "?" ID_PARAMETER "=%s", sign_in_base_url(), id);
	frontend_redirect(f, connection, buf_text(&url), all);
}
