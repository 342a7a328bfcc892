/* The account page's instructions for connecting a client. */
#ifndef NODE_FEATURE_ACCOUNT_SETUP_H
#define NODE_FEATURE_ACCOUNT_SETUP_H

#include "lib/base/buf.h"

/* Append the instructions for the gateway at base_url to a page. */
void account_render_setup(struct buf *html, const char *base_url);

#endif
