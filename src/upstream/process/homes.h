/* What the node knows about upstream_home_dir (upstream/sandbox/home_entry.h): the names of its
 * entries, and which users have been removed. It reaches the directory through lib/os/path_io.h.
 * HTTP thread only. */
#ifndef UPSTREAM_PROCESS_HOMES_H
#define UPSTREAM_PROCESS_HOMES_H

#include <stdint.h>

#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "upstream/sandbox/home_entry.h"

struct upstream;

enum { HOME_ID_SIZE = 25 }; /* of an entry's name, including the NUL */

/* The kind of entry that belongs to a principal. */
#define HOME_KIND_PRINCIPAL "principal"
/* The kind of the entry in which a "shared" or "cluster" server runs. */
#define HOME_KIND_SHARED "shared"

/* It starts zeroed, and its fields are private. */
struct homes {
	char *origin;     /* see SANDBOX_ORIGIN; NULL until it has been read */
	json_t *removals; /* the latest under OWNER, and each under OWNER@TIME; may be NULL */
};

/* Free the memory of homes. */
void homes_close(struct homes *homes);

/* Read the SANDBOX_ORIGIN of directory, unless it is known. Returns 0 or an errno value. */
CHECKED int homes_load_origin(struct homes *homes, const char *directory);

/* Return the SANDBOX_ORIGIN, borrowed, or "" if it has not been loaded. */
const char *homes_origin(const struct homes *homes);

/* Write the name of the server's entry of this kind for owner. The origin must have been loaded.
 * Returns false if memory has run out. */
CHECKED bool homes_compute_id(const struct homes *homes, const char *server, const char *kind,
                              struct bytes_view owner, char ret[HOME_ID_SIZE]);

/* Return the name of a key's holder, or else the principal itself. The result points into it. */
const char *homes_name_of(const char *principal);

/* Note that an operator removed the user with this SANDBOX_OWNER_ID at a Unix time. Returns false
 * if that or a later removal was known. */
bool homes_add_removal(struct homes *homes, const char *owner, int64_t removal_ms);

/* Return the Unix time of the principal's latest removal, or 0. principal may be NULL. */
int64_t homes_find_removal(const struct homes *homes, const char *principal);

/* Return the same for a SANDBOX_OWNER_ID. */
int64_t homes_find_owner_removal(const struct homes *homes, const char *owner);

/* Append all removals to b, as the sweep reads them (sandbox_launcher_main()). */
void homes_list_removals(const struct homes *homes, struct buf *b);

/* Write the name of the principal's entry, or for "" that of a "cluster" server's. Returns 0 or an
 * errno value. */
CHECKED int homes_find_id(struct homes *homes, const struct upstream *up, const char *principal,
                          char ret[HOME_ID_SIZE]);

/* Store the home_entry_rank() of the principal's entry in *ret, or 0 if the entry is of another
 * holder of the name. Returns 0 or an errno value. */
CHECKED int homes_find_rank(struct homes *homes, const struct upstream *up, const char *principal,
                            int64_t *ret);

/* Store the Unix times at which the home of a "shared" server was packed and restored, or 0 if it
 * does not come from a pack. Returns 0 or an errno value. */
CHECKED int homes_find_restore(struct homes *homes, const struct upstream *up,
                               int64_t *ret_packed_ms, int64_t *ret_restored_ms);

/* Read the claim that this node has stored for the principal and upstream, which is zero if there
 * is none. Returns 0 or an errno value. */
CHECKED int homes_read_claim(struct homes *homes, const struct upstream *up, const char *principal,
                             struct home_claim *ret);

/* Store such a claim, or delete it if its rank is 0. Returns 0 or an errno value. */
CHECKED int homes_write_claim(struct homes *homes, const struct upstream *up, const char *principal,
                              const struct home_claim *claim);

#endif
