/* Finds out whether a member of 0.11.0 has users' files, so that one without any can be removed.
 *
 * Such a member cannot list its homes, but answers the queries of a search (home_search.h). It is
 * asked about each server for each principal that the cluster knows, one at a time, until it has
 * files. HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_HOME_CENSUS_H
#define GATEWAY_PLACEMENT_HOME_CENSUS_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/json.h"

struct gateway;
struct home_census;

/* Start a census of the member with this name. It takes over principals, an object with a key for
 * each. */
struct home_census *home_census_new(struct gateway *gw, const char *member, json_t *principals);
/* Free a census. Accepts NULL. */
void home_census_free(struct home_census *census);

/* Return whether a census is of this member, and has been polled lately without ending. Accepts
 * NULL. */
bool home_census_is_open(const struct home_census *census, const char *member);
/* Repeat an unanswered query, and return the progress as copies_hand_over() does. The state is ""
 * if the member does not answer. */
json_t *home_census_poll(struct home_census *census);
/* Handle a message of a search. Any but an answer to the census is ignored. Accepts NULL. */
void home_census_on_message(struct home_census *census, struct bytes_view message);

#endif
