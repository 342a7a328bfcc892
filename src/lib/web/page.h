/* The frame, style and security policy of server-rendered pages. They run no scripts and load
 * nothing, so they work under any path prefix. gateway/frontend/browser.h sends them.
 *
 * The style covers plain elements, and these classes:
 *   section          with an ID, a card that starts with h2; a page without any is one card
 *   .muted           secondary text
 *   .notice          a paragraph that reports success; likewise .warning and .error
 *   .state           the state of an item, with .good, .warn or .muted
 *   code, pre        a value, which one click selects
 *   .row             a line whose children are spread out, and wrap on a phone
 *   .item            an entry of a list, below a line; .entry in it is a field with its button
 *   button.primary   the main action; a.button is a link that looks like a button */
#ifndef LIB_WEB_PAGE_H
#define LIB_WEB_PAGE_H

#include "lib/base/buf.h"

enum { PAGE_BYTES_MAX = 4 * 1024 * 1024 };

/* Set the company's name, or "" for the host of base_url, before the HTTP thread starts. base_url
 * is account_url, which must stay valid, or NULL if sign-in is off. */
void page_configure(const char *company, const char *base_url);

/* Append the names of the company and the product. */
void page_put_brand(struct buf *html);

/* Append a button that leads to the account page, if there is one. */
void page_put_account_link(struct buf *html);

/* Initialize html and start a page, with title as its heading. Continue with html_printf(). The
 * caller must close the buffer, which frontend_send_page() does. */
void page_begin(struct buf *html, const char *title);

/* Append the end of a page. */
void page_end(struct buf *html);

/* Append the value of the Content-Security-Policy header, which allows only the page's own style
 * and forbids framing. It has no form-action, because browsers apply that to redirects too, and
 * forms lead to identity providers and clients. */
void page_security_policy(struct buf *header);

#endif
