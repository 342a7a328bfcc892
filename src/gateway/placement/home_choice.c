#include "gateway/placement/home_choice.h"

#include <string.h>

#include "gateway/frontend/members.h"

static bool is_better(const struct home_claim *a, const struct home_claim *b)
{
	if (a->rank == 0 || b->rank == 0)
		return a->rank != 0;
	if (a->rank != b->rank)
		return a->rank < b->rank;
	return strcmp(a->node, b->node) < 0;
}

static bool is_away(const char *node, const struct home_answer *answers, size_t n,
                    const struct member_names *members)
{
	for (size_t i = 0; i < n; i++) {
		if (strcmp(answers[i].own.node, node) == 0)
			return false;
	}
	for (size_t i = 0; i < members->n; i++) {
		if (strcmp(members->names[i], node) == 0)
			return true;
	}
	return members->n == 0;
}

struct home_choice home_choose(const struct home_answer *answers, size_t n,
                               const struct member_names *members)
{
	struct home_choice choice = {0};

	for (const struct home_answer *answer = answers; answer < answers + n; answer++) {
		const int64_t rank = answer->own.rank;

		if (is_better(&answer->own, &choice.original))
			choice.original = answer->own;
		if (is_better(&answer->known, &choice.original) &&
		    is_away(answer->known.node, answers, n, members))
			choice.original = answer->known;
		if (answer->can_start && rank != 0 && (choice.process == 0 || rank < choice.rank)) {
			choice.process = answer->process;
			choice.rank = rank;
		}
	}
	for (const struct home_answer *answer = answers; answer < answers + n; answer++) {
		if (is_better(&answer->known, &choice.original) ||
		    is_better(&choice.original, &answer->known))
			choice.is_news = true;
		if (answer->own.rank != 0 && answer->own.rank != choice.original.rank)
			choice.has_copies = true;
	}
	return choice;
}
