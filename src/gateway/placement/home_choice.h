/* Decides from the nodes' answers where a user's files are, and where their instance should run.
 * Performs no I/O. home_search.h has the overview. */
#ifndef GATEWAY_PLACEMENT_HOME_CHOICE_H
#define GATEWAY_PLACEMENT_HOME_CHOICE_H

#include <stddef.h>
#include <stdint.h>

#include "upstream/homes.h"

struct member_names;

/* What one node says about a user's files for one upstream. */
struct home_answer {
	uint64_t process;
	struct home_claim own;   /* the node's name, and the rank of its home or 0 */
	struct home_claim known; /* what it was last told about the original */
	bool can_start;          /* it accepts a new instance */
};

/* The conclusion. It is zero if no node is known to have files. */
struct home_choice {
	struct home_claim original; /* its node may be away */
	uint64_t process; /* with the best home of those that can start an instance, or 0 */
	int64_t rank;     /* of that home */
	bool is_news;     /* some node knows of another original, or of none */
	bool has_copies;  /* some node has files that are not the original */
};

/* Choose among n answers. Of equal homes, as on a shared disk, the first that can start wins. A
 * node that has not answered is believed to have what the others know, while it is one of members.
 * If that list is empty, every node counts as a member. */
struct home_choice home_choose(const struct home_answer *answers, size_t n,
                               const struct member_names *members);

#endif
