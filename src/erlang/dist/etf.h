/* Converts terms that follow an Erlang distribution header to standalone external term format
 * (ETF).
 *
 * Such terms have no version byte, and their atoms may be one-byte references into the header's
 * atom list. etf_copy_term() copies a term and expands those references. It validates only the
 * encoded length of each term, and does not recurse. */
#ifndef ERLANG_DIST_ETF_H
#define ERLANG_DIST_ETF_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/cursor.h"
#include "lib/base/status.h"

/* The atoms listed in a distribution header, indexed by ATOM_CACHE_REF value. The strings are
 * borrowed. */
struct etf_atom_refs {
	const char *const *atoms;
	size_t n;
};

/* Copy one Erlang term from c to out, prepending the ETF version byte and replacing atom cache
 * references with atoms from refs. Returns ST_MALFORMED for an invalid term, ST_LIMIT if funs are
 * nested too deeply, or else the status of out. */
CHECKED enum status etf_copy_term(struct cursor *c, const struct etf_atom_refs *refs,
                                  struct buf *out);

#endif
