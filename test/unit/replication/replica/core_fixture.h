/* Test fixture: the replica core of a single node, driven only by the test. */
#ifndef UNIT_REPLICA_CORE_FIXTURE_H
#define UNIT_REPLICA_CORE_FIXTURE_H

#include "../store/steps.h"
#include "replication/replica/core_internal.h"

enum { SELF = 1, SECOND, THIRD, LEARNER, MS = 1000, SENT_MAX = 16, SENT_BYTES = 16384 };

/* One node's replica core in a cluster of three voters and a learner. It runs only when the test
 * calls it, and its messages, alarms and resets are captured here. */
struct core_fixture {
	struct core *core;
	int64_t now_us; /* fake clock, advanced by the test */
	unsigned resets;
	unsigned alarms;
	char alarm[ALARM_TEXT_MAX * 2];     /* text of the last alarm raised */
	char cleared_alarm[ALARM_TEXT_MAX]; /* text of the last alarm cleared */
	char reset_reason[ALARM_TEXT_MAX];  /* reason for the last reset */
	struct {
		char peer[NODE_NAME_MAX];
		uint8_t bytes[SENT_BYTES];
		size_t len;
	} sent[SENT_MAX];
	size_t n_sent;
};

/* Initialize the fixture with a core whose store holds ten sessions and a digest checkpoint.
 * Returns the log index of the checkpoint. Release it with core_fixture_close(). */
uint64_t core_fixture_open(struct core_fixture *o);

/* Close and free the fixture's core. Fails the test unless the core closes synchronously. */
void core_fixture_close(struct core_fixture *o);

#endif
