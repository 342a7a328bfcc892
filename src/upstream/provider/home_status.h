/* What the model must be told about the files of an instance's home (instance/state_loss.h). */
#ifndef UPSTREAM_PROVIDER_HOME_STATUS_H
#define UPSTREAM_PROVIDER_HOME_STATUS_H

#include <stdint.h>

/* How long results repeat what has happened to a home. */
enum { HOME_HISTORY_MS = 24 * 3600 * 1000 };

/* Where the files are. */
enum home_presence {
	HOME_NOWHERE, /* no node is known to have any */
	HOME_HERE,
	HOME_ELSEWHERE,
	HOME_UNKNOWN, /* a member that could not be asked may have some */
};

/* What has happened to them. The values are stored. */
enum home_loss {
	HOME_LOSS_NONE,
	HOME_LOSS_RESTORED, /* they come from a pack that was made at loss_ms */
	HOME_LOSS_TOTAL,    /* they were found to be lost at loss_ms */
	HOME_LOSS_UNDONE,   /* the model was told of one of those, and then the original returned */
};

/* It is zero if there is nothing to tell. */
struct home_status {
	enum home_presence presence;
	enum home_loss loss;
	int64_t loss_ms;    /* Unix time */
	bool has_set_aside; /* files that the model may expect were set aside */
	bool has_moved;     /* the home has come from another node, and nothing stayed behind */
};

/* Return whether a status has something to tell apart from its presence. */
static inline bool home_status_has_history(const struct home_status *status)
{
	return status->loss != HOME_LOSS_NONE || status->has_set_aside;
}

/* Return whether two statuses tell the same, apart from their presence. */
static inline bool home_status_has_same_history(const struct home_status *a,
                                                const struct home_status *b)
{
	return a->loss == b->loss && a->loss_ms == b->loss_ms &&
	       a->has_set_aside == b->has_set_aside;
}

/* An instance's status, and how far the model knows it. */
struct home_notes {
	struct home_status status;
	int64_t presence_ms; /* Unix time at which the presence last changed, or 0 */
	int64_t until_ms; /* "shared": Unix time at which its history ends, or 0 if it is unread */
	bool is_told;     /* a result has carried this history */
};

#endif
