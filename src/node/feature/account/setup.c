#include "node/feature/account/setup.h"

#include <string.h>

#include "lib/base/array.h"
#include "lib/web/html.h"

#define NODE_TRUST    "export NODE_EXTRA_CA_CERTS=\"$HOME/ca.pem\""
#define IN_A_TERMINAL "With ca.pem, run this first, and add it to your shell's profile:"
#define IN_AN_EDITOR  "With ca.pem, first add it to the certificates that your system trusts."

struct client_setup {
	const char *name;
	const char *trust_hint;    /* what to do if the gateway has a private CA */
	const char *trust_command; /* or NULL */
	const char *hint;
	const char *before_url;
	const char *after_url;
};

static const struct client_setup clients[] = {
    {"Claude Code", IN_A_TERMINAL, NODE_TRUST,
     "Run this, then enter /mcp in Claude Code to sign in.",
     "claude mcp add --scope user --transport http erlmcp ", ""},
    {"Codex", IN_A_TERMINAL, "export CODEX_CA_CERTIFICATE=\"$HOME/ca.pem\"",
     "Run this. To sign in again later, run: codex mcp login erlmcp", "codex mcp add erlmcp --url ",
     ""},
    {"Gemini CLI", IN_A_TERMINAL, NODE_TRUST,
     "Run this, then enter /mcp auth erlmcp in Gemini CLI.",
     "gemini mcp add --scope user --transport http erlmcp ", ""},
    {"Cursor", IN_AN_EDITOR, NULL, "Add this to ~/.cursor/mcp.json.",
     "{\"mcpServers\": {\"erlmcp\": {\"url\": \"", "\"}}}"},
    {"VS Code", IN_AN_EDITOR, NULL, "Add this to .vscode/mcp.json.",
     "{\"servers\": {\"erlmcp\": {\"type\": \"http\", \"url\": \"", "\"}}}"},
    {"claude.ai and ChatGPT", "These cannot use a gateway that needs ca.pem.", NULL,
     "Add a custom connector with this URL. It must be reachable from the internet.", "", ""},
};

/* A load balancer may present any certificate, so the node cannot know whether clients trust it. */
void account_render_setup(struct buf *html, const char *base_url)
{
	const bool has_tls = strncmp(base_url, "https:", strlen("https:")) == 0;

	html_printf(html,
	            "<p>Add this URL to your MCP client. It opens a browser for you to sign in.</p>"
	            "<pre>%s/mcp</pre>\n",
	            base_url);
	if (has_tls)
		html_printf(
		    html,
		    "<p class=\"muted\">If this gateway has its own certificate authority, "
		    "your client needs the file ca.pem, or it reports a certificate error. "
		    "Get the file from an operator, and save it in your home directory.</p>\n");
	for (size_t i = 0; i < ARRAY_LEN(clients); i++) {
		const struct client_setup *client = &clients[i];

		html_printf(html, "<details><summary>%s</summary>", client->name);
		if (has_tls)
			html_printf(html, "<p class=\"muted\">%s</p>", client->trust_hint);
		if (has_tls && client->trust_command != NULL)
			html_printf(html, "<pre>%s</pre>", client->trust_command);
		html_printf(html, "<p class=\"muted\">%s</p><pre>%s%s/mcp%s</pre></details>\n",
		            client->hint, client->before_url, base_url, client->after_url);
	}
}
