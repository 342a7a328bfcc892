/* Tags of the Erlang external term format (ETF). Most come from libei's header, so that the values
 * stay in sync.
 *
 * libei's decoders are not used: they take no input length, and read past the end of a message with
 * invalid size fields. This module reads all input through a bounds-checked cursor. */
#ifndef ERLANG_TERM_ETF_H
#define ERLANG_TERM_ETF_H

#include <ei.h>

enum {
	ETF_VERSION = 131,
	ETF_COMPRESSED = 'P',
	ETF_NEW_FLOAT = 'F',
};

#endif
