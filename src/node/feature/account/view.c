#include "node/feature/account/view.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "gateway/access/access.h"
#include "gateway/auth/auth.h"
#include "gateway/catalog/endpoint.h"
#include "gateway/catalog/resolve.h"
#include "gateway/core/state.h"
#include "gateway/frontend/tables.h"
#include "lib/base/alloc.h"
#include "lib/base/array.h"
#include "lib/base/calendar.h"
#include "lib/base/json_text.h"
#include "lib/base/text.h"
#include "lib/web/form.h"
#include "lib/web/html.h"
#include "lib/web/page.h"
#include "mcp/capabilities.h"
#include "mcp/selection.h"
#include "mcp/server_url.h"
#include "node/feature/account/failure_search.h"
#include "node/feature/account/setup.h"
#include "node/feature/authorization_server/logins.h"
#include "node/feature/secrets/personal.h"
#include "node/feature/sign_in/sign_in.h"
#include "node/feature/upstream_oauth/grants.h"
#include "node/feature/upstream_oauth/link.h"
#include "telemetry/audit/call_record.h"
#include "upstream/catalog.h"
#include "upstream/login.h"
#include "upstream/provider/limit_error.h"

enum {
	TOOLS_SHOWN_MAX = 300,    /* per server or tool set */
	DESCRIPTION_MAX = 160,    /* bytes shown of a tool's description */
	TOOL_LISTS_MAX = 2 << 20, /* size of the page from which tools are only counted */
	MINUTE_MS = 60000,
	USE_KEPT_MS = 14 * 24 * 60 * MINUTE_MS,
	RECENT_MS = 60 * MINUTE_MS, /* a loss of older failures is not mentioned */
};

/* Append a time in the form of the example, which ends with the minutes or the seconds. */
static void put_time_like(struct buf *html, const char *label, int64_t unix_ms, const char *example)
{
	char text[TIMESTAMP_SIZE];

	timestamp_format(unix_ms, text);
	text[sizeof "2026-01-31" - 1] = ' ';
	text[strlen(example)] = '\0';
	html_printf(html, "%s<time>%s</time> UTC", label, text);
}

/* Append a label and a Unix time, as "2026-01-31 23:59 UTC". */
static void put_time(struct buf *html, const char *label, int64_t unix_ms)
{
	put_time_like(html, label, unix_ms, "2026-01-31 23:59");
}

/* Append the URL of a path on the gateway, followed by an encoded name. */
static void put_url(struct buf *html, const char *path, const char *name)
{
	char *encoded = curl_easy_escape(NULL, name, 0);

	html_printf(html, "%s%s%s", sign_in_base_url(), path, encoded);
	curl_free(encoded);
}

/* Return whether url is the account page, or a link that this gateway has made for the user. */
static bool is_own_link(const char *url, const char *user)
{
	const size_t base_len = strlen(sign_in_base_url());
	const char *path = strncmp(url, sign_in_base_url(), base_len) == 0 ? url + base_len : "";
	char upstream[CALL_RECORD_TEXT_MAX];
	char scope[CONNECT_SCOPE_SIZE];
	char tag[CALL_RECORD_TEXT_MAX];
	struct http_text query;

	if (strncmp(path, CONNECT_PATH "?", sizeof CONNECT_PATH) != 0)
		return strcmp(path, ACCOUNT_PATH) == 0;
	query = (struct http_text){path + sizeof CONNECT_PATH, strlen(path) - sizeof CONNECT_PATH};
	return form_field(query, "upstream", upstream, sizeof upstream) == ST_OK &&
	       form_field(query, "scope", scope, sizeof scope) != ST_MALFORMED &&
	       form_field(query, "for", tag, sizeof tag) == ST_OK &&
	       connect_link_matches(&(struct connect_link){user, upstream, scope}, tag);
}

static bool may_be_link(const char *word, const char *user)
{
	if (user == NULL)
		return url_origin_length(word) > 0;
	return is_own_link(word, user);
}

/* Append text with its URLs as links. user is NULL for the operator's text. Any other text may come
 * from an upstream, so only that user's own links become clickable. */
static void put_linked(struct buf *html, const char *text, const char *user)
{
	for (size_t len; *text != '\0'; text += len) {
		char *word;

		len = strcspn(text, " \n()<>\"");
		while (len > 0 && strchr(".,;:", text[len - 1]) != NULL)
			len--;
		len += len == 0;
		word = xstrndup(text, len);
		if (may_be_link(word, user))
			html_printf(html, "<a href=\"%s\">%s</a>", word, word);
		else
			html_printf(html, "%s", word);
		free(word);
	}
}

static const char *title_of(const struct account_view *view, const char *upstream)
{
	return upstream_set_title(view->gateway->config.upstreams, upstream, upstream);
}

static void put_description(struct buf *html, const struct account_view *view, const char *upstream)
{
	html_printf(html, "<span class=\"about\">");
	put_linked(html, upstream_set_description(view->gateway->config.upstreams, upstream), NULL);
	html_printf(html, "</span>");
}

static void begin_form(struct buf *html, const struct account_view *view, const char *path)
{
	AUTO_BUF url = buf_with_limit(HTTP_TARGET_MAX);

	buf_printf(&url, "%s%s", sign_in_base_url(), path);
	html_begin_form(html, buf_text(&url), view->csrf_token);
}

/* An action (actions.h) that takes something away from the user. */
struct removal {
	const char *action;
	const char *label;
	const char *consequence;
};

/* Append a button that reveals the consequence of a removal, and a form that confirms it. That
 * needs no script. Screen readers announce the label and the title. */
static void put_removal(struct buf *html, const struct account_view *view,
                        const struct removal *removal, const char *target, const char *title)
{
	html_printf(html,
	            "<details class=\"confirm\"><summary class=\"button\"><span>%s"
	            "<span class=\"unseen\"> %s</span></span><span>Cancel</span></summary>"
	            "<p class=\"warning\">%s</p>",
	            removal->label, title, removal->consequence);
	begin_form(html, view, ACCOUNT_PATH);
	html_hidden_field(html, "action", removal->action);
	html_hidden_field(html, "target", target);
	html_printf(html,
	            "<button class=\"danger\">%s now<span class=\"unseen\">: %s</span></button>"
	            "</form></details>",
	            removal->label, title);
}

static void begin_section(struct buf *html, const char *id, const char *title)
{
	html_printf(html, "<section id=\"%s\"><h2>%s</h2>\n", id, title);
}

/* End a section, with a hint if it has no items. */
static void end_section(struct buf *html, size_t n_items, const char *hint)
{
	if (n_items == 0)
		html_printf(html, "<p class=\"muted\">%s</p>", hint);
	html_printf(html, "</section>\n");
}

/* Start an item of a list. Its details follow, then end_details(), its buttons, and "</div>". */
static void begin_item(struct buf *html, const char *title)
{
	html_printf(html, "<div class=\"row item\"><div><b>%s</b><br><span class=\"muted\">",
	            title);
}

static void end_details(struct buf *html)
{
	html_printf(html, "</span></div>");
}

/* --- Sorting --------------------------------------------------------------------------------- */

/* The items of a list, each of which is rendered in place and moved by sort_items(). Zero it. */
struct item_list {
	struct list_item {
		const char *title; /* borrowed */
		size_t start;      /* in the page */
		size_t len;
	} * items;
	size_t n;
	size_t capacity;
};

/* Start an item at the end of the page. It extends to the next one. */
static void add_item(struct item_list *list, const struct buf *html, const char *title)
{
	if (list->n == list->capacity) {
		list->capacity = 2 * list->capacity + 8;
		list->items = xreallocarray(list->items, list->capacity, sizeof *list->items);
	}
	list->items[list->n++] = (struct list_item){.title = title, .start = html->len};
}

static int compare_items(const void *a, const void *b)
{
	const struct list_item *x = a;
	const struct list_item *y = b;
	const int order = strcasecmp(x->title, y->title);

	if (order != 0)
		return order;
	return x->start < y->start ? -1 : 1;
}

/* Sort the items at the end of the page by title, and free the list. Returns their number. */
static size_t sort_items(struct item_list *list, struct buf *html)
{
	AUTO_BUF sorted = buf_with_limit(SIZE_MAX);

	if (list->n == 0)
		return 0;
	for (size_t i = 0; i < list->n; i++) {
		const size_t end = i + 1 < list->n ? list->items[i + 1].start : html->len;

		list->items[i].len = end - list->items[i].start;
	}
	qsort(list->items, list->n, sizeof *list->items, compare_items);
	for (size_t i = 0; i < list->n; i++)
		buf_bytes(&sorted, html->base + list->items[i].start, list->items[i].len);
	if (buf_status(&sorted) == ST_OK && sorted.len > 0)
		memcpy(html->base + html->len - sorted.len, sorted.base, sorted.len);
	free(list->items);
	return list->n;
}

/* --- Identity -------------------------------------------------------------------------------- */

static void render_identity(struct buf *html, const struct account_view *view)
{
	json_auto_t *groups = access_list_groups(view->gateway, &view->caller->identity);

	html_printf(
	    html, "<div class=\"row\"><div>Signed in as <b>%s</b><br><span class=\"muted\">%s",
	    view->caller->identity.user, json_array_size(groups) > 0 ? "Groups: " : "No groups");
	for (size_t i = 0; i < json_array_size(groups); i++)
		html_printf(html, "%s%s", i > 0 ? ", " : "",
		            json_string_value(json_array_get(groups, i)));
	if (access_is_operator(view->gateway, view->caller))
		html_printf(html, "<br><a href=\"%s/\">Status page</a>", sign_in_base_url());
	end_details(html);
	begin_form(html, view, SIGN_OUT_PATH);
	html_printf(html, "<button>Sign out</button></form></div>\n");
}

/* --- Connected accounts ---------------------------------------------------------------------- */

static const char *account_title(const struct account_view *view, const char *upstream)
{
	return access_allows_some(view->gateway, view->caller, upstream) ? title_of(view, upstream)
	                                                                 : upstream;
}

/* Like begin_item(), for an upstream. tone is the class of the details. */
static void begin_account(struct buf *html, const struct account_view *view, const char *upstream,
                          const char *tone)
{
	const bool allowed = access_allows_some(view->gateway, view->caller, upstream);

	html_printf(html, "<div class=\"row item\"><div><b>%s</b>", account_title(view, upstream));
	put_description(html, view, allowed ? upstream : NULL);
	html_printf(html, "<span class=\"state %s\">", tone);
}

/* Return whether the last word of a value's name shows that it only identifies the user. */
static bool is_public_value(const char *name)
{
	static const char *const words[] = {"email", "login", "user", "username"};
	const char *word = name + strlen(name);

	while (word > name && strchr("_-.", word[-1]) == NULL)
		word--;
	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		if (strcasecmp(word, words[i]) == 0)
			return true;
	}
	return false;
}

static void render_secret_form(struct buf *html, const struct account_view *view,
                               const json_t *secret, bool stored)
{
	const char *upstream = json_opt_str(secret, "upstream");
	json_t *fields = json_object_get(secret, "fields");
	const char *name;
	json_t *field;

	html_printf(html, "<div class=\"entry\">");
	begin_form(html, view, ACCOUNT_PATH);
	html_hidden_field(html, "action", "save_secret");
	html_hidden_field(html, "target", upstream);
	json_object_foreach (fields, name, field) {
		const bool saved = json_object_get(json_object_get(secret, "saved"), name) != NULL;
		const char *label = json_opt_str(field, "label");
		char input[PERSONAL_SECRET_FIELD_SIZE];

		personal_secret_field(name, input);
		if (label == NULL && strcmp(name, PERSONAL_SECRET_DEFAULT) == 0)
			html_printf(html, "<label>%s for %s", saved ? "New token" : "Token",
			            title_of(view, upstream));
		else
			html_printf(html, "<label>%s", label != NULL ? label : name);
		if (json_opt_str(field, "helpUrl") != NULL)
			html_printf(html,
			            " <a href=\"%s\" target=\"_blank\" rel=\"noreferrer\">Where to "
			            "get it</a>",
			            json_opt_str(field, "helpUrl"));
		html_printf(
		    html,
		    "<input type=\"%s\" name=\"%s\" autocomplete=\"off\" "
		    "autocapitalize=\"off\" spellcheck=\"false\" placeholder=\"%s\"%s></label>",
		    is_public_value(name) ? "text" : "password", input,
		    saved ? "Saved; type to replace" : "",
		    saved && json_object_size(fields) > 1 ? "" : " required");
	}
	html_printf(html, "<button class=\"%s\">Save</button></form></div>",
	            stored ? "" : "primary");
}

static void render_secret(struct buf *html, const struct account_view *view, const json_t *secret,
                          bool wanted)
{
	static const struct removal deletion = {"delete_secret", "Delete",
	                                        "The token cannot be recovered, and you cannot use "
	                                        "this server until you save another."};
	const char *upstream = json_opt_str(secret, "upstream");
	const char *state = json_opt_str(secret, "state");
	const bool stored = strcmp(state, "stored") == 0;
	const char *style = stored ? "good" : "warn";

	begin_account(html, view, upstream, wanted ? style : "muted");
	if (!wanted)
		html_printf(html, "Your token is no longer used.");
	else if (strcmp(state, "missing") == 0)
		html_printf(html, "Needs %s.",
		            json_object_get(secret, "saved") != NULL ? "another value from you"
		                                                     : "your personal token");
	else if (stored)
		put_time(html, "Token saved ", json_get_int(secret, "updated_ms"));
	else if (strcmp(state, "outdated") == 0)
		html_printf(html,
		            "The server's address or command has changed. Paste your token again.");
	else
		html_printf(
		    html, "Your token cannot be decrypted. Ask an operator to check the key file.");
	end_details(html);
	if (json_object_get(secret, "updated_ms") != NULL)
		put_removal(html, view, &deletion, upstream, upstream);
	if (wanted)
		render_secret_form(html, view, secret, stored);
	html_printf(html, "</div>\n");
}

static void render_secrets(struct buf *html, const struct account_view *view, json_t *secrets,
                           struct item_list *list)
{
	json_t *secret;
	size_t i;

	json_array_foreach (secrets, i, secret) {
		const char *upstream = json_opt_str(secret, "upstream");
		const bool wanted = json_object_get(secret, "fields") != NULL &&
		                    access_allows_some(view->gateway, view->caller, upstream);

		if (wanted || json_object_get(secret, "updated_ms") != NULL) {
			add_item(list, html, account_title(view, upstream));
			render_secret(html, view, secret, wanted);
		}
	}
}

/* Return whether the user may use an upstream that needs a login, and has yet to connect it. */
static bool is_unconnected(const struct account_view *view, const struct upstream_login *login)
{
	const struct grant_name name = {view->caller->identity.user, login->name, login->url};

	return access_allows_some(view->gateway, view->caller, login->name) &&
	       !grants_exists(&name);
}

static void render_unconnected(struct buf *html, const struct account_view *view,
                               const char *upstream)
{
	AUTO_BUF url = buf_with_limit(HTTP_TARGET_MAX);

	connect_link_write(&(struct connect_link){view->caller->identity.user, upstream, ""}, &url);
	begin_account(html, view, upstream, "warn");
	html_printf(html, "Not connected. %s",
	            url.len > 0 ? "It needs your own login."
	                        : "Ask an operator to check the key file.");
	end_details(html);
	if (url.len > 0)
		html_printf(
		    html,
		    "<a class=\"button primary\" aria-label=\"Connect %s\" href=\"%s\">Connect</a>",
		    upstream, buf_text(&url));
	html_printf(html, "</div>\n");
}

/* A grant that is no longer used is listed too, so that the user can delete it. */
static void render_connections(struct buf *html, const struct account_view *view, json_t *grants,
                               struct item_list *list)
{
	static const struct removal disconnection = {
	    "disconnect", "Disconnect", "You cannot use this server until you connect it again."};
	const struct upstream_set *upstreams = view->gateway->config.upstreams;
	struct upstream_login login;
	json_t *grant;
	size_t i;

	for (i = 0; upstream_set_login_at(upstreams, i, &login); i++) {
		if (!is_unconnected(view, &login))
			continue;
		add_item(list, html, account_title(view, login.name));
		render_unconnected(html, view, login.name);
	}
	json_array_foreach (grants, i, grant) {
		const char *upstream = json_opt_str(grant, "upstream");
		const bool has_server = upstream_set_find_login(upstreams, upstream, &login);
		const bool is_former = !has_server || is_unconnected(view, &login);

		add_item(list, html, account_title(view, upstream));
		begin_account(html, view, upstream, is_former ? "muted" : "good");
		if (!has_server)
			html_printf(html,
			            "No longer used: the server was removed, or needs no login. ");
		else if (is_former)
			html_printf(html, "For the server's former address or permissions. ");
		put_time(html, is_former ? "Granted " : "Connected ",
		         json_get_int(grant, "created_ms"));
		html_printf(html, " through %s", json_opt_str(grant, "issuer"));
		end_details(html);
		put_removal(html, view, &disconnection, upstream, upstream);
		html_printf(html, "</div>\n");
	}
}

static void render_accounts(struct buf *html, const struct account_view *view, json_t *secrets)
{
	json_auto_t *grants = grants_list(view->caller->identity.user);
	struct item_list list = {0};

	begin_section(html, "accounts", "Connected accounts");
	render_connections(html, view, grants, &list);
	render_secrets(html, view, secrets, &list);
	end_section(html, sort_items(&list, html),
	            "None of your servers needs an account of your own.");
}

/* --- Servers and tools ----------------------------------------------------------------------- */

static bool is_usable(const struct account_view *view, const struct catalog_item *item)
{
	return item->prefix != NULL && !capabilities_tool_is_app_only(item->entry->definition) &&
	       access_allows(view->gateway, view->caller,
	                     &(struct access_target){.kind = CATALOG_TOOL,
	                                             .upstream = item->source->name,
	                                             .name = item->entry->name});
}

/* Store the tools of a catalog that the user may call in *ret, which the caller frees. Returns
 * their number. */
static size_t find_tools(const struct account_view *view, struct catalog_view *catalog,
                         struct catalog_item **ret)
{
	size_t n_usable = 0;
	size_t n = 0;

	*ret = NULL;
	if (catalog_view_items(catalog, CATALOG_TOOL, ret, &n) != ST_OK)
		return 0;
	for (size_t i = 0; i < n; i++) {
		if (is_usable(view, &(*ret)[i]))
			(*ret)[n_usable++] = (*ret)[i];
	}
	return n_usable;
}

/* Return NULL for a tool that only the user's own instance lists in this form. That instance has
 * the user's secret, and could quote it. */
static const char *tool_description(const struct catalog_item *tool)
{
	const struct catalog_source *source = tool->source;
	const char *name = tool->entry->name;
	const char *replaced =
	    json_opt_str(selection_override(source->selection, CATALOG_TOOL, name), "description");

	if (replaced != NULL || catalog_find(source->catalog, CATALOG_TOOL, name) != tool->entry)
		return replaced;
	return json_opt_str(tool->entry->definition, "description");
}

static void render_tool(struct buf *html, const struct catalog_item *tool)
{
	const char *full = tool_description(tool);
	char description[DESCRIPTION_MAX + 1] = "";
	size_t len = 0;

	if (full != NULL) {
		len = strnlen(full, DESCRIPTION_MAX);
		while (len > 0 && ((uint8_t)full[len] & 0xc0) == 0x80) /* within a character */
			len--;
		memcpy(description, full, len);
	}
	html_printf(html, "<dt><code>%s%s</code></dt><dd>%s%s</dd>\n", tool->prefix, tool->name,
	            description, full != NULL && full[len] != '\0' ? "..." : "");
}

static const char *endpoint_title(const struct account_view *view, const char *endpoint)
{
	return endpoint != NULL ? title_of(view, endpoint) : "This gateway";
}

/* Append a server or tool set with its tools. endpoint is NULL for the node's own providers. */
static void render_endpoint(struct buf *html, const struct account_view *view, const char *endpoint,
                            const char *kind, const struct catalog_item *tools, size_t n)
{
	size_t shown = 0;

	html_printf(
	    html, "<details><summary><b>%s</b> <span class=\"muted\">%s%zu tool%s</span></summary>",
	    endpoint_title(view, endpoint), kind, n, n == 1 ? "" : "s");
	if (endpoint != NULL) {
		put_description(html, view, endpoint);
		html_printf(html, "<p class=\"muted\">To use only this, connect to:</p><pre>");
		put_url(html, MCP_UPSTREAM_PATH, endpoint);
		html_printf(html, "</pre>");
	}
	html_printf(html, "<dl class=\"tools\">");
	while (shown < n && shown < TOOLS_SHOWN_MAX && html->len < TOOL_LISTS_MAX)
		render_tool(html, &tools[shown++]);
	html_printf(html, "</dl>");
	if (shown < n)
		html_printf(html, "<p>Your client lists %zu more.</p>", n - shown);
	html_printf(html, "</details>\n");
}

static struct catalog_view open_catalog(const struct account_view *view, const char *tool_set)
{
	return catalog_open_view(view->gateway, &(struct catalog_client){.caller = view->caller,
	                                                                 .user = view->overrides,
	                                                                 .tool_set = tool_set});
}

static size_t render_upstreams(struct buf *html, const struct account_view *view)
{
	struct catalog_view catalog = open_catalog(view, NULL);
	struct catalog_item *tools;
	const size_t n_tools = find_tools(view, &catalog, &tools);
	struct item_list list = {0};
	size_t end = 0;
	size_t shown;

	for (size_t i = 0; i < catalog.n; i++) {
		const char *name = catalog.sources[i].name;
		const size_t start = end;
		bool is_visible;

		while (end < n_tools && tools[end].source == &catalog.sources[i])
			end++;
		if (name != NULL)
			is_visible = endpoint_is_granted(view->gateway, view->caller, name);
		else
			is_visible = end > start;
		if (is_visible) {
			add_item(&list, html, endpoint_title(view, name));
			render_endpoint(html, view, name, "", end > start ? &tools[start] : NULL,
			                end - start);
		}
	}
	shown = sort_items(&list, html);
	free(tools);
	free(catalog.sources);
	return shown;
}

static void render_servers(struct buf *html, const struct account_view *view)
{
	json_t *tool_sets = upstream_set_tool_sets(view->gateway->config.upstreams);
	const char *name;
	struct item_list list = {0};
	json_t *definition;
	size_t shown;

	begin_section(html, "servers", "Servers and tools");
	shown = render_upstreams(html, view);
	json_object_foreach (tool_sets, name, definition) {
		struct catalog_view catalog;
		struct catalog_item *tools;
		size_t n_tools;

		if (!endpoint_is_granted(view->gateway, view->caller, name))
			continue;
		catalog = open_catalog(view, name);
		n_tools = find_tools(view, &catalog, &tools);
		add_item(&list, html, endpoint_title(view, name));
		render_endpoint(html, view, name, "tool set, ", tools, n_tools);
		free(tools);
		free(catalog.sources);
	}
	(void)sort_items(&list, html);
	end_section(html, shown, "You have no servers yet. Ask an operator for access.");
}

/* --- Recent failures ------------------------------------------------------------------------- */

/* Clients cannot distinguish a denied name from an unknown one, and neither must this page. */
static bool is_denied_or_unknown(const struct call_record *record)
{
	return record->outcome == CALL_OUTCOME_FORBIDDEN || record->unknown_name;
}

/* Return whether the record is about a tool or resource that is known to the user. */
static bool names_own_target(const struct account_view *view, const struct call_record *record)
{
	struct access_target target = {
	    .kind = CATALOG_RESOURCE, .upstream = record->upstream, .name = record->tool};

	if (record->tool == NULL || record->method == NULL)
		return false;
	if (strcmp(record->method, "tools/call") == 0)
		target.kind = CATALOG_TOOL;
	if (strcmp(record->method, "prompts/get") == 0)
		target.kind = CATALOG_PROMPT;
	return (record->upstream != NULL ||
	        catalog_find(view->gateway->config.catalog, target.kind, target.name) != NULL) &&
	       access_allows(view->gateway, view->caller, &target);
}

/* Return a new copy of text without the quotation of the request ID with which it may end. */
static char *without_request_id(const char *text, const char *request_id)
{
	AUTO_BUF b = buf_with_limit(SIZE_MAX);
	const char *ending = call_record_quote_id(&b, "", request_id);
	const size_t len = strlen(text) - MIN(strlen(text), strlen(ending));

	return strcmp(text + len, ending) == 0 ? xstrndup(text, len) : xstrdup(text);
}

static bool has_saved_token(const json_t *secrets, const char *upstream)
{
	return strcmp(json_get_str(json_find(secrets, "upstream", upstream), "state"), "stored") ==
	       0;
}

static bool is_connected(const struct account_view *view, const char *upstream)
{
	struct upstream_login login;

	return upstream_set_find_login(view->gateway->config.upstreams, upstream, &login) &&
	       !is_unconnected(view, &login);
}

/* Say what to do about an error of a server that the user may use. Its text is usually not
 * recorded, and many servers report an expired credential as the error of a tool. Any other
 * error of a connected account may be an outage, and says itself when to connect again. */
static void put_next_step(struct buf *html, const struct account_view *view, const json_t *secrets,
                          const struct call_record *record)
{
	const char *upstream = record->upstream;
	const char *remedy = NULL;

	if (upstream == NULL ||
	    (record->outcome != CALL_OUTCOME_TOOL_ERROR && record->outcome != CALL_OUTCOME_ERROR))
		return;
	if (has_saved_token(secrets, upstream))
		remedy = "check that your token has not expired, and save a new one";
	else if (record->outcome == CALL_OUTCOME_TOOL_ERROR && is_connected(view, upstream))
		remedy = "disconnect your account and connect it again";
	if (remedy != NULL)
		html_printf(
		    html,
		    "<br>If %s keeps failing, %s under <a href=\"#accounts\">Connected "
		    "accounts</a>. If that does not help, send the request ID to an operator.",
		    title_of(view, upstream), remedy);
	else if (record->outcome == CALL_OUTCOME_TOOL_ERROR)
		html_printf(html,
		            "<br>Your client has the tool's message. If that does not explain "
		            "it, send the request ID to an operator.");
	else
		html_printf(html,
		            "<br>If this keeps happening, send the request ID to an operator.");
}

/* Return what a limit restricts, if a record's reason is the name of one, or else NULL. */
static const char *explain_limit(const char *reason)
{
	static const char *const excesses[PRINCIPAL_LIMITS] = {
	    [PRINCIPAL_LIMIT_RATE] = "requests per second",
	    [PRINCIPAL_LIMIT_UPLOAD_RATE] = "bytes sent per second",
	    [PRINCIPAL_LIMIT_CALLS] = "concurrent calls",
	    [PRINCIPAL_LIMIT_CONNECTIONS] = "open requests and streams",
	    [PRINCIPAL_LIMIT_REQUEST_BYTES] = "the size of pending requests",
	    [PRINCIPAL_LIMIT_PROCESSES] = "running servers",
	    [PRINCIPAL_LIMIT_SESSIONS] = "sessions",
	    [PRINCIPAL_LIMIT_STATE_BYTES] = "stored session data",
	    [PRINCIPAL_LIMIT_SERVER_RATE] = "calls per minute to this server"};

	for (enum principal_limit limit = PRINCIPAL_LIMIT_RATE; limit < PRINCIPAL_LIMITS; limit++) {
		if (strcmp(reason, principal_limit_name(limit)) == 0)
			return excesses[limit];
	}
	return NULL;
}

/* Returns false if the record is not shown. */
static bool render_failure(struct buf *html, const struct account_view *view, const json_t *secrets,
                           const json_t *json)
{
	const char *reason = json_opt_str(json, "reason");
	struct call_record record;
	bool is_own;
	bool hidden;
	char *shown;

	if (!call_record_decode(json, &record))
		return false;
	hidden = is_denied_or_unknown(&record);
	if (hidden && record.tool == NULL) /* an unknown endpoint leaves no record */
		return false;
	if (hidden)
		reason = "The name does not exist, or you have no access to it.";
	html_printf(html, "<div class=\"item\"><b>");
	is_own = !hidden && names_own_target(view, &record);
	if (is_own)
		html_printf(html, "%s%s%s", record.upstream, record.upstream != NULL ? ": " : "",
		            record.tool);
	else if (hidden)
		html_printf(html, "%s",
		            record.requested != NULL ? record.requested : "Unknown or denied name");
	else
		html_printf(html, "%s", record.method != NULL ? record.method : "Request");
	html_printf(html, "</b><br>");
	shown = without_request_id(reason != NULL ? reason : call_outcome_name(record.outcome),
	                           record.request_id);
	if (explain_limit(shown) != NULL)
		html_printf(html, "You reached your limit on %s. Try again later.",
		            explain_limit(shown));
	else
		put_linked(html, shown, view->caller->identity.user);
	free(shown);
	if (is_own)
		put_next_step(html, view, secrets, &record);
	html_printf(html, "<br><small class=\"muted\">");
	put_time(html, "", record.time_ms);
	if (record.request_id != NULL)
		html_printf(html, ", request ID <code>%s</code>", record.request_id);
	html_printf(html, "</small></div>\n");
	return true;
}

/* Say so if recent failures may be missing, and return whether that is the case. */
static bool warn_of_missing_failures(struct buf *html, const struct account_view *view)
{
	const struct failure_search *failures = view->failures;

	if (failures->n_silent > 0) {
		html_printf(
		    html, "<p class=\"warning\">A node did not reply, so some may be missing.</p>");
		return true;
	}
	if (failures->gap_before_ms <= frontend_wall_ms(view->gateway->frontend) - RECENT_MS)
		return false;
	html_printf(html, "<p class=\"warning\">");
	put_time_like(html, "Not all records from before ", failures->gap_before_ms + 999,
	              "2026-01-31 23:59:59");
	html_printf(html, " were kept, so some may be missing.</p>");
	return true;
}

static void render_failures(struct buf *html, const struct account_view *view,
                            const json_t *secrets)
{
	const json_t *records = view->failures->records;
	bool is_incomplete;
	size_t shown = 0;

	begin_section(html, "failures", "Recent failures");
	is_incomplete = warn_of_missing_failures(html, view);
	for (size_t i = 0; i < json_array_size(records); i++)
		shown += render_failure(html, view, secrets, json_array_get(records, i));
	if (shown == 0)
		html_printf(
		    html, "<p class=\"muted\">%s</p>",
		    is_incomplete
		        ? "None are known."
		        : "None of your recent requests failed, as far as this list can tell.");
	html_printf(html,
	            "<p class=\"muted\">Requests to an address that does not exist, or with a "
	            "wrong, expired or revoked key, are not listed.</p></section>\n");
}

/* --- Clients and keys ------------------------------------------------------------------------ */

static void render_clients(struct buf *html, const struct account_view *view)
{
	static const struct removal revocation = {
	    "revoke_client", "Revoke", "This client stops working until it signs in again."};
	json_auto_t *logins = logins_list(view->gateway, view->caller->identity.user);
	json_t *login;
	size_t i;

	begin_section(html, "clients", "Signed-in clients");
	json_array_foreach (logins, i, login) {
		const char *client = json_opt_str(login, "client");

		begin_item(html, client);
		put_time(html, "Signed in ", json_get_int(login, "created_ms"));
		if (json_get_int(login, "refreshed_ms") > json_get_int(login, "created_ms"))
			put_time(html, ", renewed ", json_get_int(login, "refreshed_ms"));
		end_details(html);
		put_removal(html, view, &revocation, json_opt_str(login, "id"), client);
		html_printf(html, "</div>\n");
	}
	end_section(html, json_array_size(logins), "No client has signed in as you.");
}

static bool is_suspended(struct gateway *gw, const char *key_id)
{
	const struct known_key *key = NULL;

	return auth_find_key(gw, key_id, &key) == ST_OK && key != NULL &&
	       api_key_is_suspended(key->hash);
}

static void render_keys(struct buf *html, const struct account_view *view)
{
	static const struct removal revocation = {
	    "revoke_key", "Revoke",
	    "Every client and browser that uses this key stops working. This cannot be undone, and "
	    "only an operator can give you a new key."};
	const struct user_identity *own = &view->caller->identity;
	const int64_t now_ms = frontend_agreed_wall_ms(view->gateway->frontend);
	json_auto_t *keys = auth_list_keys(view->gateway, own->user);
	json_t *encoded;
	size_t i;

	begin_section(html, "keys", "API keys");
	json_array_foreach (keys, i, encoded) {
		const struct user_identity key = user_identity_decode(encoded);

		begin_item(html, key.key_id);
		if (is_suspended(view->gateway, key.key_id))
			html_printf(html, "Suspended until an operator reinstates it. ");
		put_time(html, "Created ", json_get_int(encoded, "created_ms"));
		if (json_get_int(encoded, "used_ms") != 0)
			put_time(html, ". Last used around ", json_get_int(encoded, "used_ms"));
		else if (now_ms - json_get_int(encoded, "created_ms") < USE_KEPT_MS)
			html_printf(html, ". No use recorded yet");
		else
			html_printf(html, ". No use recorded in the last 14 days");
		html_printf(html, ".<br>");
		if (key.expires_ms == 0)
			html_printf(html, "Never expires");
		else
			put_time(html, key.expires_ms <= now_ms ? "Expired " : "Expires ",
			         key.expires_ms);
		if (own->key_id != NULL && strcmp(own->key_id, key.key_id) == 0)
			html_printf(html, ". You signed in with this key.");
		end_details(html);
		put_removal(html, view, &revocation, key.key_id, key.key_id);
		html_printf(html, "</div>\n");
	}
	end_section(html, json_array_size(keys),
	            "You have none. Only an operator can create them.");
}

/* --- The page -------------------------------------------------------------------------------- */

static bool has_grant_since(const struct account_view *view, const char *upstream, int64_t since_ms)
{
	json_auto_t *grants = grants_list(view->caller->identity.user);
	const json_t *grant = json_find(grants, "upstream", upstream);

	return grant != NULL && json_get_int(grant, "created_ms") >= since_ms;
}

/* Return whether the current state bears out what the result says. */
static bool is_result_true(const struct account_view *view, const json_t *secrets)
{
	const struct page_result *result = view->result;

	switch (result->claim) {
	case CLAIM_NOTHING:
		return true;
	case CLAIM_SIGNED_OUT:
		return false;
	case CLAIM_NOT_OPERATOR:
		return !access_is_operator(view->gateway, view->caller);
	case CLAIM_TOKEN_SAVED:
		return json_object_get(json_find(secrets, "upstream", result->upstream),
		                       "updated_ms") != NULL;
	case CLAIM_NO_TOKEN:
		return json_object_get(json_find(secrets, "upstream", result->upstream),
		                       "updated_ms") == NULL;
	case CLAIM_CONNECTED:
		return is_connected(view, result->upstream);
	case CLAIM_NOT_CONNECTED:
		return !has_grant_since(view, result->upstream, result->since_ms);
	}
	return false;
}

unsigned account_render(struct buf *html, const struct account_view *view)
{
	json_auto_t *secrets =
	    personal_secrets_list(view->gateway->frontend, view->caller->identity.user);
	const bool shows_result = view->result != NULL && is_result_true(view, secrets);

	page_begin(html, "Your account");
	render_identity(html, view);
	if (shows_result)
		result_render(html, view->result);
	begin_section(html, "setup", "Connect a client");
	account_render_setup(html, sign_in_base_url());
	html_printf(html, "</section>\n");
	render_accounts(html, view, secrets);
	render_servers(html, view);
	render_failures(html, view, secrets);
	render_clients(html, view);
	render_keys(html, view);
	return shows_result ? view->result->status : 200;
}
