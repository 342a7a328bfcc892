/* Unicode case folding, for finding JSON keys that a decoder may treat as equal. */
#ifndef MCP_CASE_FOLD_H
#define MCP_CASE_FOLD_H

#include <stdint.h>

/* Return the same code point for all that differ only in case; for ASCII, the lowercase letter.
 * This covers simple case folding, as in Go, which equates the Kelvin sign with k, and also the
 * dotted and dotless i, which Java equates with i. It does not depend on the locale. */
uint32_t case_fold(uint32_t code);

#endif
