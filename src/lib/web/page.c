#include "lib/web/page.h"

#include <stdio.h>

#include <openssl/sha.h>

#include "lib/base/base64.h"
#include "lib/base/url.h"
#include "lib/web/html.h"

/* The colors are those of the status page. */
static const char style[] =
    ":root{color-scheme:light dark;--back:#f4f5f7;--card:#fff;--line:#dde1e7;--text:#1b1f26;"
    "--muted:#59626f;--link:#0b57b0;--good:#166b39;--good-soft:#e3f4e8;--bad:#b3261e;"
    "--bad-soft:#fde7e4;--warn:#8a5a00;--warn-soft:#fdf0d2}"
    "@media(prefers-color-scheme:dark){:root{--back:#101317;--card:#1a1e24;--line:#313741;"
    "--text:#e7eaee;--muted:#a7b0bd;--link:#8ab8f5;--good:#6fcf91;--good-soft:#16301f;"
    "--bad:#ff9d94;--bad-soft:#3d1a17;--warn:#f0c05a;--warn-soft:#35290e}}"
    "*{box-sizing:border-box}"
    "body{margin:0;background:var(--back);color:var(--text);font:1rem/1.5 system-ui,sans-serif;"
    "overflow-wrap:anywhere}"
    "header{background:var(--card);border-bottom:1px solid var(--line);color:var(--muted);"
    "border-top:4px solid var(--link);padding:.8rem max(1rem,50% - 23rem);display:flex;"
    "flex-wrap:wrap;gap:0 1rem;justify-content:space-between;align-items:baseline}"
    "header b{color:var(--text);font-size:1.15rem}"
    "main{max-width:48rem;margin:auto;padding:1.5rem 1rem}"
    "h1{font-size:1.6rem;margin:0 0 .5rem}h2{font-size:1.15rem;margin:0}"
    "p,dl,ul{margin:.5rem 0}a{color:var(--link)}dt,.muted{color:var(--muted)}dd{margin:0 0 .5rem}"
    "section[id],main:not(:has(h2)){background:var(--card);border:1px solid var(--line);"
    "border-radius:.6rem;padding:1rem 1.1rem .6rem;margin:1rem 0;box-shadow:0 1px 3px #0001}"
    "main:not(:has(h2)){width:min(34rem,100% - 2rem);margin:min(8vw,4rem) auto;"
    "padding:min(5vw,2rem)}main:not(:has(h2)) p{margin:.9rem 0}"
    "code,pre{font:.875rem/1.5 ui-monospace,monospace;background:var(--back);border-radius:.4rem;"
    "padding:.1rem .3rem;-webkit-user-select:all;user-select:all}"
    "pre{border:1px solid var(--line);padding:.7rem;margin:0 0 .7rem;white-space:pre-wrap}"
    "summary{cursor:pointer;padding:.6rem 0}details>p{margin-top:.3rem}"
    "details,.item{border-top:1px solid var(--line)}h2+*{margin-top:.6rem}"
    ".tools dt{color:inherit}.tools dd{color:var(--muted)}"
    ".row{display:flex;flex-wrap:wrap;gap:.5rem;align-items:center;justify-content:space-between;"
    "margin:.5rem 0}"
    ".row>div{flex:1 1 10rem}section>.item{margin:0;padding:.7rem "
    "0}h2+.item{margin-top:.6rem!important}"
    ".row>.entry{flex-basis:100%}.entry form{display:flex;flex-wrap:wrap;gap:.5rem;align-items:end}"
    ".entry label{flex:1 1 17rem;font-size:.875rem}::placeholder{color:var(--muted)}label "
    "a{float:right}"
    ".about{display:block}.state{font-size:.875rem}.good{color:var(--good)}.warn{color:var(--warn)}"
    "input,button,.button{font:inherit;color:inherit;min-height:2.75rem;padding:.55rem .9rem;"
    "border:1px solid var(--muted);border-radius:.4rem;background:var(--card)}"
    "input{width:100%;font-size:1rem}label{display:block}"
    "button,.button{display:inline-block;cursor:pointer;text-decoration:none;white-space:nowrap}"
    ".primary{background:var(--link);border-color:var(--link);color:var(--card);font-weight:600}"
    ".confirm{border:0}.confirm[open]{flex-basis:100%}.confirm>summary{padding:.55rem .9rem}"
    ".confirm[open]>summary>:first-child,.confirm:not([open])>summary>:last-child{display:none}"
    ".confirm>p{margin:.6rem 0}.danger{border-color:var(--bad);color:var(--bad);font-weight:600}"
    ".unseen{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%)}"
    ":focus-visible{outline:3px solid var(--link);outline-offset:2px}"
    ".notice,.warning,.error{--tone:var(--good);background:var(--good-soft);position:relative;"
    "padding:.7rem .9rem .7rem 2.7rem;border:1px solid var(--tone);border-radius:.4rem;"
    "white-space:pre-line}.warning,.warn{--tone:var(--warn)}.warning{background:var(--warn-soft)}"
    ".error{--tone:var(--bad);background:var(--bad-soft)}.good{--tone:var(--good)}"
    ":is(.notice,.warning,.error,.good,.warn):before{content:'!';display:inline-block;width:1.4em;"
    "margin-right:.4em;border-radius:50%;background:var(--tone);color:var(--card);"
    "font:700 .85em/1.4 system-ui,sans-serif;text-align:center}"
    ":is(.notice,.good):before{content:'\\2713'}p:before{position:absolute;left:.85rem;top:.85rem}";

static char company_name[256];
static const char *account_url;

void page_configure(const char *company, const char *base_url)
{
	account_url = base_url;
	(void)snprintf(company_name, sizeof company_name, "%s", company);
	if (company[0] == '\0' && base_url != NULL) {
		const struct url_span host = url_split(base_url, strlen(base_url)).host_and_port;

		(void)snprintf(company_name, sizeof company_name, "%.*s", (int)host.len, host.at);
	}
}

void page_put_brand(struct buf *html)
{
	html_printf(html, "<b>%s</b> <span>MCP gateway &middot; erlmcp</span>", company_name);
}

void page_put_account_link(struct buf *html)
{
	if (account_url != NULL)
		html_printf(html,
		            "<p><a class=\"button\" href=\"%s/account\">Go to your account</a></p>",
		            account_url);
}

void page_begin(struct buf *html, const char *title)
{
	buf_init(html, PAGE_BYTES_MAX);
	html_printf(html,
	            "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">"
	            "<meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">"
	            "<link rel=\"icon\" href=\"data:,\"><title>%s - %s%serlmcp</title><style>",
	            title, company_name, company_name[0] != '\0' ? " - " : "");
	buf_bytes(html, style, sizeof style - 1);
	html_printf(html, "</style></head>\n<body><header>");
	page_put_brand(html);
	html_printf(html, "</header>\n<main><h1>%s</h1>\n", title);
}

void page_end(struct buf *html)
{
	html_printf(html, "</main></body></html>\n");
}

void page_security_policy(struct buf *header)
{
	unsigned char digest[SHA256_DIGEST_LENGTH] = {0};

	/* If hashing fails, the page loses its style and nothing else. */
	(void)SHA256((const unsigned char *)style, sizeof style - 1, digest);
	buf_printf(header, "default-src 'none'; style-src 'sha256-");
	base64_encode(header, digest, sizeof digest);
	buf_printf(header, "'; img-src data:; base-uri 'none'; frame-ancestors 'none'");
}
