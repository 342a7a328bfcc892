#include "gateway/revision/review.h"

#include <unistd.h>

#include "gateway/revision/preview.h"
#include "lib/os/hold_point.h"

void review_run(struct review *review)
{
	while (HOLD_POINT("in_change_review"))
		(void)usleep(10000);
	review->has_run = true;
	buf_init(&review->problem, SIZE_MAX);
	buf_init(&review->description, SIZE_MAX);
	buf_init(&review->warnings, SIZE_MAX);
	if (review->checks_confinement &&
	    revision_preview_find_ineffective(review->preview, &review->problem)) {
		review->has_ineffective_rule = true;
		return;
	}
	review->lockout = lockout_check(review->lockout_input, &review->problem);
	if (review->wants_description)
		revision_preview_describe(review->preview, &review->description, &review->warnings);
}

void review_close(struct review *review)
{
	revision_preview_free(review->preview);
	json_decref(review->lockout_input);
	buf_close(&review->problem);
	buf_close(&review->description);
	buf_close(&review->warnings);
	*review = (struct review){0};
}
