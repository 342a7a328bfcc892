/* Asks all nodes for a user's files, where the table of homes cannot answer (home_tracker.h).
 *
 * A *search* asks every node for the rank of its home (upstream/sandbox/home_entry.h), and the
 * lowest is the original. A home with nothing but caches has no rank, and then any node will do.
 * Ranks never change, so a home that is made while the original is out of reach never replaces it.
 * A node that is asked also offers its home to the table.
 *
 * A node that is away cannot answer. The searcher therefore sends the result to all nodes as a
 * *claim*, which they store and add to their answers. A claim only lets the model be told that its
 * files are absent; the next search corrects one that is wrong or lost.
 *
 * A search is due again when its result may have changed: the instance has written its first file,
 * another claim has arrived, a node has started or could not read its disk, or the files are
 * elsewhere and a node's capacity has changed.
 *
 * HTTP thread only. */
#ifndef GATEWAY_PLACEMENT_HOME_SEARCH_H
#define GATEWAY_PLACEMENT_HOME_SEARCH_H

#include <stdint.h>

#include "lib/base/cursor.h"
#include "lib/base/status.h"
#include "upstream/homes.h"

struct gateway;
struct home_finder;
struct home_report;
struct home_search;
struct placement_policy;

/* Create the state that a node's searches share. Its arguments are borrowed. on_complete receives
 * the arg of a search for which home_search_start() returned true, once that has its result. */
struct home_finder *home_finder_new(struct gateway *gw, struct placement_policy *policy,
                                    struct home_report *report, void (*on_complete)(void *arg));
/* Free it, after all of its searches. */
void home_finder_free(struct home_finder *finder);
/* End overdue searches. Call it on every tick. */
void home_finder_tick(struct home_finder *finder);
/* Handle a HOME_QUERY, HOME_ANSWER or HOME_CLAIM. A malformed message is ignored. */
void home_finder_on_message(struct home_finder *finder, uint64_t from, struct bytes_view message);

/* Create the search for one placement of an upstream with homes. It is due at first. */
struct home_search *home_search_new(struct home_finder *finder, struct provider *provider,
                                    const char *principal, void *arg);
/* Cancel and free a search. Accepts NULL. */
void home_search_free(struct home_search *search);

/* Ask all nodes. Returns true if on_complete will follow, and false if the result is ready. */
CHECKED bool home_search_start(struct home_search *search);
/* Return whether it waits for answers. */
bool home_search_is_running(const struct home_search *search);
/* Return whether the result may be out of date. */
bool home_search_is_due(const struct home_search *search);
/* Note the present rank of this node's home. */
void home_search_note_rank(struct home_search *search, int64_t rank);

/* Return the rank of the original, or 0 if none was found. */
int64_t home_search_found_rank(const struct home_search *search);
/* Return the process that should run the instance, or 0 if its files make no difference or their
 * nodes cannot take it. If that is `avoid`, it is disregarded until the next search. */
uint64_t home_search_choose(struct home_search *search, uint64_t avoid);
/* Return whether the result names a node with better files than this one has. */
bool home_search_has_better_node(const struct home_search *search);
/* Return where the original is, as seen from this node. */
enum home_presence home_search_presence(const struct home_search *search);

#endif
