#include "lib/web/page.h"

#include <openssl/evp.h>
#include <openssl/sha.h>

#include "lib/web/html.h"

/* The colors are those of the status page. */
static const char style[] =
    ":root{color-scheme:light dark;--back:#f4f5f7;--card:#fff;--line:#dde1e7;--text:#1b1f26;"
    "--muted:#59626f;--link:#0b57b0;--good:#166b39;--good-soft:#e3f4e8;--bad:#b3261e;"
    "--bad-soft:#fde7e4}"
    "@media(prefers-color-scheme:dark){:root{--back:#101317;--card:#1a1e24;--line:#313741;"
    "--text:#e7eaee;--muted:#a7b0bd;--link:#8ab8f5;--good:#6fcf91;--good-soft:#16301f;"
    "--bad:#ff9d94;--bad-soft:#3d1a17}}"
    "*{box-sizing:border-box}"
    "body{margin:0;background:var(--back);color:var(--text);font:1rem/1.5 system-ui,sans-serif;"
    "overflow-wrap:anywhere}"
    "main{max-width:48rem;margin:auto;padding:1.5rem 1rem}"
    "h1{font-size:1.6rem;margin:0 0 .5rem}h2{font-size:1.15rem;margin:0}"
    "p,dl,ul{margin:.5rem 0}a{color:var(--link)}dt,.muted{color:var(--muted)}dd{margin:0 0 .5rem}"
    "section{background:var(--card);border:1px solid var(--line);border-radius:.6rem;"
    "padding:1rem 1.1rem .6rem;margin:1rem 0}"
    "code,pre{font:.875rem/1.5 ui-monospace,monospace}"
    "pre{background:var(--back);border-radius:.4rem;padding:.7rem;margin:0 0 .7rem;"
    "white-space:pre-wrap;user-select:all}"
    "summary{cursor:pointer;padding:.6rem 0}details>p{margin-top:.3rem}"
    "details,.item{border-top:1px solid var(--line)}h2+*{margin-top:.6rem}"
    ".tools dt{color:inherit}.tools dd{color:var(--muted)}"
    ".row{display:flex;flex-wrap:wrap;gap:.5rem;align-items:center;justify-content:space-between;"
    "margin:.5rem 0}"
    ".row>div{flex:1 1 10rem}section>.item{margin:0;padding:.7rem "
    "0}h2+.item{margin-top:.6rem!important}"
    ".row>.entry{flex-basis:100%}.entry form{display:flex;gap:.5rem;align-items:end}"
    ".entry label{flex:1;font-size:.875rem}"
    "input,button,.button{font:inherit;color:inherit;min-height:2.75rem;padding:.55rem .9rem;"
    "border:1px solid var(--muted);border-radius:.4rem;background:var(--card)}"
    "input{width:100%;font-size:1rem}label{display:block}"
    "button,.button{display:inline-block;cursor:pointer;text-decoration:none;white-space:nowrap}"
    ".primary{background:var(--link);border-color:var(--link);color:var(--card);font-weight:600}"
    ":focus-visible{outline:3px solid var(--link);outline-offset:2px}"
    ".notice,.error{padding:.6rem .9rem;border-radius:.4rem;background:var(--good-soft)}"
    ".error{background:var(--bad-soft)}";

void page_begin(struct buf *html, const char *title)
{
	buf_init(html, PAGE_BYTES_MAX);
	html_printf(html,
	            "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">"
	            "<meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">"
	            "<link rel=\"icon\" href=\"data:,\"><title>%s - erlmcp</title><style>",
	            title);
	buf_bytes(html, style, sizeof style - 1);
	html_printf(html, "</style></head>\n<body><main><h1>%s</h1>\n", title);
}

void page_end(struct buf *html)
{
	html_printf(html, "</main></body></html>\n");
}

void page_security_policy(struct buf *header)
{
	unsigned char digest[SHA256_DIGEST_LENGTH] = {0};
	unsigned char encoded[2 * SHA256_DIGEST_LENGTH];

	/* If hashing fails, the page loses its style and nothing else. */
	(void)SHA256((const unsigned char *)style, sizeof style - 1, digest);
	(void)EVP_EncodeBlock(encoded, digest, sizeof digest);
	buf_printf(header,
	           "default-src 'none'; style-src 'sha256-%s'; img-src data:; base-uri 'none'; "
	           "frame-ancestors 'none'",
	           (const char *)encoded);
}
